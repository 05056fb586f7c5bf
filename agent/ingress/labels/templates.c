/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/labels/templates.h"

#include <fnmatch.h>

#include "agent/base/util.h"

#define BLANKS " \t\r"

/* The signs that a line of configuration for HAProxy 1.5 to 2.6 restricts access. All three fields are fnmatch()
 * patterns, and all must match. */
static const struct {
	const char *word;
	const char *line; /* This must match the whole line that contains the word. */
	const char *name; /* This must match the name of the label that contains the line. */
} signs[] = {
	{"*deny", "*", "*"}, /* This also matches old keywords such as reqideny. */
	{"*tarpit", "*", "*"},
	{"reject", "*", "*"},
	{"block", "*", "*"},
	{"silent-drop", "*", "*"},
	{"return", "*", "*"},
	{"auth", "*", "*"},
	{"*http_auth*", "*", "*"},
	{"userlist", "*", "*"},
	{"ssl_c_*", "*", "*"}, /* These fetches examine the client's certificate. */
	{"lua.*", "*", "*"},
	{"use-service", "*", "*"},
	{"src", "*acl[ \t]*", "*"},
	{"src", "*[ \t]if[ \t]*", "*"},
	{"src", "*[ \t]unless[ \t]*", "*"},
	{"ssl", "*bind[ \t]*", "*"},
	{"127.*", "*bind[ \t]*", "*"},
	{"redirect", "*https*", "*_HEAD"},
	{"redirect", "*https*", "*_OPTIONS"},
	{"redirect", "*https*", "*_ACL*"},
	{"redirect", "*https*", "*_GLUE"},
	{"*", "*", "*ALLOWED_ACL"},
	/* A frontend's ACL that tests the path lets only some paths lead to the application. */
	{"path*", "*[ \t]/*", "*FRONTEND_ACL*"},
};

static bool is_sign(const char *name, const char *line, const char *word)
{
	for (size_t i = 0; i < ARRAY_SIZE(signs); i++)
		if (fnmatch(signs[i].word, word, 0) == 0 && fnmatch(signs[i].line, line, 0) == 0 &&
			fnmatch(signs[i].name, name, 0) == 0)
			return true;
	return false;
}

static bool line_restricts(const char *name, const char *line)
{
	AUTO_FREE char *copy = xstrdup(line);
	char *rest = copy, *word;

	while ((word = strsep(&rest, BLANKS)) && *word != '#')
		if (*word && is_sign(name, line, word))
			return true;
	return false;
}

bool template_restricts(const char *name, const char *value)
{
	AUTO_FREE char *copy = xstrdup(value);
	char *rest = copy, *line;

	while ((line = strsep(&rest, "\n")))
		if (line_restricts(name, line))
			return true;
	return false;
}
