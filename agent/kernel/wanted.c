/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/wanted.h"

#include "agent/base/util.h"

/* Services and their destinations that come or go in one stage. */
#define STAGE_SIZE 2000

struct wanted *wanted_new(struct kernel_state *state)
{
	struct wanted *w = xcalloc(1, sizeof(*w));

	atomic_init(&w->refs, 1);
	w->state = state;
	return w;
}

struct wanted *wanted_ref(struct wanted *w)
{
	if (w)
		atomic_fetch_add(&w->refs, 1);
	return w;
}

struct wanted *wanted_unref(struct wanted *w)
{
	if (w && atomic_fetch_sub(&w->refs, 1) == 1) {
		kernel_state_free(w->state);
		free(w);
	}
	return NULL;
}

/* Adds the services of the next stage to `stage`, unless that is NULL. True if it is the last one. */
static bool walk_stage(const struct kernel_state *want, const struct kernel_state *have,
	bool was_read, struct kernel_state *stage)
{
	size_t i = 0, k = 0, size = 0;
	bool is_last = true;

	while (i < have->n_services || k < want->n_services) {
		struct service *h = i < have->n_services ? have->services[i] : NULL;
		struct service *w = k < want->n_services ? want->services[k] : NULL;
		int c = h == w ? 0 : !h ? 1 : !w ? -1 : service_key_cmp(&h->key, &w->key);
		bool comes = c > 0, goes = c < 0 && !was_read;
		struct service *next = c >= 0 ? w : NULL;

		i += c <= 0;
		k += c >= 0;
		if ((comes || goes) && size >= STAGE_SIZE) {
			next = goes ? h : NULL;
			is_last = false;
		} else if (comes || goes) {
			size += 1 + (comes ? w : h)->n_destinations;
		}
		if (stage && next && kernel_state_share_service(stage, next) < 0)
			abort(); /* out of memory, as everywhere in agent/ */
	}
	return is_last;
}

struct wanted *wanted_stage(struct wanted *want, const struct kernel_state *have, bool was_read)
{
	struct kernel_state *stage;

	if (walk_stage(want->state, have, was_read, NULL))
		return wanted_ref(want);
	stage = xcalloc(1, sizeof(*stage));
	walk_stage(want->state, have, was_read, stage);
	if (kernel_state_complete(stage, NULL, NULL) < 0)
		abort();
	return wanted_new(stage);
}
