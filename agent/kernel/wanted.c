/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/wanted.h"

#include "agent/base/util.h"

/* Services and their destinations that come in one stage, and that go. */
#define STAGE_SIZE 2000
/* Only so many go while others have yet to come, because deleted destinations make adding slow. */
#define STAGE_EARLY 50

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

/* For services that come, or for those that go. */
struct room {
	int64_t left;
	bool is_exceeded;
};

static bool fits(struct room *room, const struct service *svc)
{
	room->is_exceeded = room->left <= 0;
	room->left -= 1 + (int64_t)svc->n_destinations;
	return !room->is_exceeded;
}

/* Adds the services of the next stage to `stage`, unless that is NULL. */
static void walk_stage(const struct kernel_state *want, const struct kernel_state *have,
	struct room *come, struct room *go, struct kernel_state *stage)
{
	for (size_t i = 0, k = 0; i < have->n_services || k < want->n_services;) {
		struct service *h = i < have->n_services ? have->services[i] : NULL;
		struct service *w = k < want->n_services ? want->services[k] : NULL;
		int c = h == w ? 0 : !h ? 1 : !w ? -1 : service_key_cmp(&h->key, &w->key);
		bool is_in = c == 0 || (c > 0 ? fits(come, w) : !fits(go, h));

		if (stage && is_in && kernel_state_share_service(stage, c < 0 ? h : w) < 0)
			abort(); /* out of memory, as everywhere in agent/ */
		i += c <= 0;
		k += c >= 0;
	}
}

struct wanted *wanted_stage(struct wanted *want, const struct kernel_state *have, bool was_read)
{
	struct room come = {STAGE_SIZE}, go = {was_read ? INT64_MAX : STAGE_SIZE};
	struct kernel_state *stage;

	walk_stage(want->state, have, &come, &go, NULL);
	if (!come.is_exceeded && !go.is_exceeded)
		return wanted_ref(want);
	if (!was_read)
		go.left = come.is_exceeded ? STAGE_EARLY : STAGE_SIZE;
	come.left = STAGE_SIZE;
	stage = xcalloc(1, sizeof(*stage));
	walk_stage(want->state, have, &come, &go, stage);
	if (kernel_state_complete(stage, NULL, NULL) < 0)
		abort();
	return wanted_new(stage);
}
