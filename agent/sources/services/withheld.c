/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/withheld.h"

#include <inttypes.h>

#include "agent/base/array.h"

struct withheld_container {
	char id[LEASE_ID_MAX + 1];
	uint64_t until;
};

void withheld_done(struct withheld *w)
{
	free(w->list);
	*w = (struct withheld){};
}

/* If the clock is set far back, the hold ends, or it would last for that much longer. */
static uint64_t left_of(const struct withheld_container *c, uint64_t now)
{
	return c->until > now && c->until - now <= WITHHELD_MAX ? c->until - now : 0;
}

void withheld_set(struct withheld *w, const char *id, uint64_t until, uint64_t now)
{
	struct withheld_container c = {.until = until};

	snprintf(c.id, sizeof(c.id), "%s", id);
	for (size_t i = w->n; i-- > 0;)
		if (!left_of(&w->list[i], now) || strcmp(w->list[i].id, c.id) == 0)
			w->list[i] = w->list[--w->n];
	if (left_of(&c, now))
		*ARRAY_ADD(w->list, w->n) = c;
}

uint64_t withheld_left(const struct withheld *w, const char *id, uint64_t now)
{
	for (size_t i = 0; i < w->n; i++)
		if (strcmp(w->list[i].id, id) == 0)
			return left_of(&w->list[i], now);
	return 0;
}

void withheld_to_state(const struct withheld *w, FILE *f)
{
	for (size_t i = 0; i < w->n; i++)
		fprintf(f, "withheld %s %" PRIu64 "\n", w->list[i].id, w->list[i].until);
}

void withheld_from_state(struct withheld *w, const char *text, uint64_t now)
{
	struct withheld_container c;

	for (const char *line = text; (line = strstr(line, "\nwithheld ")); line++)
		if (sscanf(line, "\nwithheld %12s %" SCNu64, c.id, &c.until) == 2)
			withheld_set(w, c.id, c.until, now);
}
