/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/unit_offer.h"

#include "agent/base/util.h"

char *unit_offer_owner(const char *path)
{
	const char *at = strchr(str_or(strrchr(path, '/'), path), '@');

	if (!at || !str_ends_with(at, ".conf"))
		return NULL;
	return xasprintf("%.*s.service", (int)(strlen(at) - strlen("@.conf")), at + 1);
}

/* Returns the unit's lines after a line break, or NULL. An empty line separates the units, and the order of a unit's
 * lines is not fixed. Caller frees. */
static char *find_lines(const char *shown, const char *unit)
{
	AUTO_FREE char *id = xasprintf("\nId=%s\n", unit);

	while (*shown) {
		const char *gap = strstr(shown, "\n\n");
		size_t n = gap ? (size_t)(gap - shown) + 2 : strlen(shown);
		AUTO_FREE char *lines = xasprintf("\n%.*s", (int)n, shown);

		if (strstr(lines, id))
			return STEAL(lines);
		shown += n;
	}
	return NULL;
}

bool unit_offer_has_failed(const char *shown, const char *unit)
{
	AUTO_FREE char *lines = find_lines(shown, unit);

	return lines && strstr(lines, "\nResult=") && !strstr(lines, "\nResult=success\n") &&
	       !strstr(lines, "\nType=oneshot\n");
}

/* Returns whether one of the commands with this key has both texts. Each command has a line, such as
 * "ExecStop={ path=/bin/a ; argv[]=/bin/a b ; ... ; code=killed ; status=15/TERM }". */
static bool has_command(const char *lines, const char *key, const char *one, const char *other)
{
	for (const char *at = lines; (at = strstr(at, key)); at++) {
		AUTO_FREE char *line = xstrndup(at + 1, strcspn(at + 1, "\n"));

		if (strstr(line, one) && strstr(line, other))
			return true;
	}
	return false;
}

enum unit_course unit_offer_course(const char *shown, const char *unit, const char *vip)
{
	AUTO_FREE char *lines = find_lines(shown, unit), *word = xasprintf(" %s ", vip);
	bool is_stopped;

	if (!lines)
		return UNIT_UNKNOWN;
	if (strstr(lines, "\nActiveState=activating\n"))
		return UNIT_STARTS;
	if (strstr(lines, "\nActiveState=deactivating\n"))
		return UNIT_STOPS;
	/* A stop kills the ExecStartPost that runs, and systemd counts that as a failure. */
	is_stopped = strstr(lines, "\nActiveState=inactive\n") ||
		     (strstr(lines, "\nResult=signal\n") &&
			     has_command(lines, "\nExecStartPost=", "code=killed", "/TERM"));
	return is_stopped && has_command(lines, "\nExecStop=", " withdraw ", word) ? UNIT_STOPPED
										   : UNIT_SETTLED;
}
