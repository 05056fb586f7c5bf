/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/database.h"

#include <strings.h>

#include "agent/base/ini.h"
#include "agent/base/util.h"

#define PREFIX "/built-in/"
#define LOGIN " user password host port "
#define TLS "tls tls_ca tls_cert tls_key "

static const struct database databases[] = {
	{"postgres", 750, LOGIN "database "},
	{"patroni", 0, " host port " TLS, true},
	{"redis", 250, LOGIN TLS},
	{"sentinel", 500, LOGIN TLS "sentinels master sentinel_user sentinel_password ", true},
	{"mariadb", 850, LOGIN},
	{"mysql", 850, LOGIN},
	{"galera", 850, LOGIN},
};

/* Returns the database that the first word of `text` names, or NULL. *ret_rest is the text after that word. */
static const struct database *find(const char *text, const char **ret_rest)
{
	size_t n = strcspn(text, " \t");

	for (size_t i = 0; i < ARRAY_SIZE(databases); i++)
		if (strlen(databases[i].name) == n &&
			strncasecmp(text, databases[i].name, n) == 0) {
			*ret_rest = text + n + strspn(text + n, " \t");
			return &databases[i];
		}
	return NULL;
}

bool database_is_named(const char *value)
{
	const char *rest;

	return find(value, &rest) != NULL;
}

char *database_check(const char *value)
{
	const char *rest = "";
	const struct database *d = find(value, &rest);
	AUTO_FREE char *file = xstrdup(rest);

	ini_value(file);
	if (!d || (*file && *file != '/'))
		return NULL;
	return xasprintf(PREFIX "%s%s%s", d->name, *file ? " " : "", file);
}

const struct database *database_of(const char *check, const char **ret_file)
{
	if (!check || strncmp(check, PREFIX, strlen(PREFIX)) != 0)
		return NULL;
	return find(check + strlen(PREFIX), ret_file);
}
