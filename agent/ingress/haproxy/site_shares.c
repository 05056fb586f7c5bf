/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/site_shares.h"

#include <stdio.h>

#include "agent/base/util.h"
#include "agent/ingress/haproxy/folder.h"

#define FILE_NAME "site-shares"

void site_shares_save(const char *folder, const struct slots *sites)
{
	AUTO_FREE char *config = xasprintf("%s/config", folder), *text = NULL;
	char endpoint[ENDPOINT_STRLEN];
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	fputs("# The option `weight` of the servers of sites.\n", out);
	for (size_t i = 0; i < sites->n; i++)
		for (size_t k = 0; k < sites->groups[i].n; k++) {
			const struct slot *s = &sites->groups[i].slots[k];

			if (s->share)
				fprintf(out, "%s %s %u\n", sites->groups[i].name,
					endpoint_format(&s->address, s->port, endpoint), s->share);
		}
	fclose(out);
	(void)folder_write(config, FILE_NAME, text);
}

struct slots *site_shares_load(const char *folder)
{
	AUTO_FREE char *path = xasprintf("%s/config/" FILE_NAME, folder);
	AUTO_FREE char *text = file_content(path);
	struct slots *shares = slots_new();
	char *rest = text, *line;

	while ((line = strsep(&rest, "\n"))) {
		const char *group = strsep(&line, " ");
		const char *endpoint = strsep(&line, " ");
		struct slot s = {0};

		if (!line || endpoint_parse(endpoint, &s.address, &s.port) < 0)
			continue;
		s.share = (uint8_t)strtoul(line, NULL, 10);
		slot_group_add(slots_add_group(shares, group), &s);
	}
	return shares;
}
