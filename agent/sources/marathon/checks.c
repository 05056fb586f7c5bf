/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/marathon/checks.h"

#include <stdio.h>

#include "agent/base/util.h"

/* The most health checks that are read of one application. Few have more than two. */
#define CHECKS_MAX 16
/* Marathon's defaults for a health check. */
#define INTERVAL_S 60
#define TIMEOUT_S 20
#define FAILURES 3

static const char *protocol_of(const struct json_value *check)
{
	return str_or(json_text(json_member(check, "protocol")), "HTTP");
}

/* Returns whether a check's path is safe to put into HAProxy's configuration: it has only characters without a special
 * meaning there. */
static bool is_path(const char *path)
{
	static const char good[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
				   "/-._~%+,=:@?&";

	return *path == '/' && !path[strspn(path, good)] &&
	       strlen(path) < sizeof((struct port_check){0}.path);
}

static int number_or(const struct json_value *v, int otherwise)
{
	int64_t n = json_count(v, UINT16_MAX);

	return n < 0 ? otherwise : (int)n;
}

/* Writes one health check to `out`, unless it is a command. Returns the check's kind as a PORT_CHECK_* value. */
static int write_check(FILE *out, const struct json_value *check)
{
	const char *protocol = protocol_of(check);
	const char *path = str_or(json_text(json_member(check, "path")), "/");
	bool by_number = number_or(json_member(check, "port"), 0) != 0;
	int kind = PORT_CHECK_NONE;

	if (strcmp(protocol, "HTTP") == 0)
		kind = PORT_CHECK_HTTP;
	else if (strstr(protocol, "HTTP"))
		kind = PORT_CHECK_OTHER;
	if (strcmp(protocol, "COMMAND") != 0)
		fprintf(out, " %d,%d,%d,%d,%d,%s",
			by_number ? -1 : number_or(json_member(check, "portIndex"), 0), kind,
			number_or(json_member(check, "intervalSeconds"), INTERVAL_S),
			number_or(json_member(check, "timeoutSeconds"), TIMEOUT_S),
			number_or(json_member(check, "maxConsecutiveFailures"), FAILURES),
			!by_number && is_path(path) ? path : "-");
	return kind;
}

char *checks_write(const struct json_value *app)
{
	AUTO_FREE char *text = NULL;
	size_t n_bytes, n = 0;
	FILE *out = xopen_memstream(&text, &n_bytes);
	bool any = false;

	JSON_EACH (check, json_member(app, "healthChecks"))
		if (check->kind == JSON_OBJECT && n++ < CHECKS_MAX)
			any |= write_check(out, check) != PORT_CHECK_NONE;
	fclose(out);
	return any ? STEAL(text) : NULL;
}

struct port_check checks_find(const char *text, size_t index)
{
	for (; text && (text = strchr(text, ' ')); text++) {
		struct port_check c = {0};
		int of, kind;

		/* NOLINTNEXTLINE(cert-err34-c): five digits cannot overflow */
		if (sscanf(text, " %5d,%1d,%5u,%5u,%5u,%199s", &of, &kind, &c.interval_s,
			    &c.timeout_s, &c.failures, c.path) != 6 ||
			(of >= 0 && (size_t)of != index))
			continue;
		c.kind = kind == PORT_CHECK_HTTP || kind == PORT_CHECK_OTHER ? kind
									     : PORT_CHECK_NONE;
		if (!is_path(c.path))
			*c.path = '\0';
		return c;
	}
	return (struct port_check){0};
}

bool checks_are_marathons(const struct json_value *app)
{
	JSON_EACH (check, json_member(app, "healthChecks")) {
		const char *protocol = protocol_of(check);

		if (check->kind == JSON_OBJECT &&
			(strncmp(protocol, "HTTP", 4) == 0 || strcmp(protocol, "TCP") == 0))
			return true;
	}
	return false;
}
