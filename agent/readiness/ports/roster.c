/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/ports/roster.h"

#include <time.h>

#include "agent/base/strset.h"
#include "agent/base/util.h"

uint32_t listener_task(const char *id)
{
	return strset_hash(0, id, strlen(id));
}

int listener_cmp(const struct listener *a, const struct listener *b)
{
	const struct service_key x = {a->address, a->port, a->protocol},
				 y = {b->address, b->port, b->protocol};

	return service_key_cmp(&x, &y);
}

bool roster_set(struct roster *r, struct entry *e, enum listening state)
{
	struct timespec t;

	if (e->known && e->shown.state == state)
		return false;
	clock_gettime(CLOCK_REALTIME, &t);
	e->shown.state = state;
	e->shown.loopback = 0;
	e->shown.since = (int64_t)t.tv_sec * (int64_t)NSEC_PER_SEC + t.tv_nsec;
	e->known = true;
	r->dirty = true;
	return true;
}

static int compare(const void *a, const void *b)
{
	return listener_cmp(
		&(*(struct entry *const *)a)->shown, &(*(struct entry *const *)b)->shown);
}

static int compare_preferred_first(const void *a, const void *b)
{
	const struct entry *const *x = a, *const *y = b;
	int c = compare(a, b);

	return c ? c : COMPARE((*y)->preferred, (*x)->preferred);
}

void roster_replace(struct roster *r, struct entry **new, size_t n_new)
{
	size_t n = 0, at = 0;

	qsort(new, n_new, sizeof(*new), compare_preferred_first);
	for (size_t i = 0; i < n_new; i++) {
		if (n > 0 && compare(&new[n - 1], &new[i]) == 0) {
			r->free_entry(new[i]);
			continue;
		}
		while (at < r->n && compare(&r->entries[at], &new[i]) < 0)
			r->free_entry(r->entries[at++]);
		new[n] = new[i];
		if (at < r->n && compare(&r->entries[at], &new[i]) == 0 &&
			r->is_same(r->entries[at], new[i])) {
			r->free_entry(new[i]);
			new[n] = r->entries[at++];
		}
		n++;
	}
	while (at < r->n)
		r->free_entry(r->entries[at++]);
	free(r->entries);
	r->entries = new;
	r->n = n;
	r->shown = xrealloc(r->shown, n + 1, sizeof(*r->shown));
	r->dirty = true;
}

bool roster_publish(struct roster *r)
{
	if (!r->dirty)
		return false;
	r->dirty = false;
	r->n_shown = 0;
	for (size_t i = 0; i < r->n; i++)
		if (r->entries[i]->known)
			r->shown[r->n_shown++] = r->entries[i]->shown;
	return true;
}

void roster_done(struct roster *r)
{
	for (size_t i = 0; i < r->n; i++)
		r->free_entry(r->entries[i]);
	free(r->entries);
	free(r->shown);
}
