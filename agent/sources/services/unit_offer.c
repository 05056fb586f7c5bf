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

/* An empty line separates the units, and the order of a unit's lines is not fixed. */
bool unit_offer_has_failed(const char *shown, const char *unit)
{
	AUTO_FREE char *id = xasprintf("\nId=%s\n", unit);

	while (*shown) {
		const char *gap = strstr(shown, "\n\n");
		size_t n = gap ? (size_t)(gap - shown) + 2 : strlen(shown);
		AUTO_FREE char *lines = xasprintf("\n%.*s", (int)n, shown);

		if (strstr(lines, id))
			return strstr(lines, "\nResult=") && !strstr(lines, "\nResult=success\n") &&
			       !strstr(lines, "\nType=oneshot\n");
		shown += n;
	}
	return false;
}
