/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/restarted.h"

#include "agent/base/array.h"

/*
 * How long a restarted backend stays deleted from IPVS. Within this time, IPVS removes its old connection entries,
 * which could draw back sticky clients that have moved to another backend.
 */
#define ABSENCE (NSEC_PER_SEC / 2)

enum phase {
	PHASE_NONE,
	PHASE_CLOSED, /* The backend's port was closed. */
	PHASE_ABSENT,
	/*
	 * The destination is added to IPVS again, with weight 0 at first. If IPVS still counts its old connections,
	 * sticky.c can then keep that weight, so that these entries draw back no sticky client that has moved to
	 * another backend.
	 */
	PHASE_RETURNING,
};

struct restarted_backend {
	struct drain_key key;
	enum phase phase;
	nsec_t present_at; /* When the kernel was last known to have the destination. */
};

static const struct restarted_backend *find(const struct restarted *r, const struct drain_key *key)
{
	return r ? array_find(r->list, r->n, sizeof(*r->list), key, array_cmp_drain_key) : NULL;
}

bool restarted_is_absent(const struct restarted *r, const struct drain_key *key)
{
	const struct restarted_backend *b = find(r, key);

	return b && b->phase == PHASE_ABSENT;
}

static bool has_no_open_connection(struct kernel *kernel, const struct drain_key *key)
{
	const struct destination *d = NULL;
	struct kernel_state *fresh;
	bool has_none;

	if (kernel_read_services(kernel, &key->service, 1, &fresh) < 0)
		return false;
	if (fresh->n_services == 1)
		d = service_find_destination(fresh->services[0], &key->address, key->port);
	has_none = d && d->n_active == 0;
	kernel_state_free(fresh);
	return has_none;
}

/* Returns whether some destination takes connections, apart from those that are being deleted and added again. */
static bool is_served(
	const struct restarted_input *in, const struct service *want, const struct resting *resting)
{
	for (size_t i = 0; i < want->n_destinations; i++) {
		const struct destination *d = &want->destinations[i];
		const struct drain_key key = {want->key, d->address, d->port};
		const struct restarted_backend *b = find(in->before, &key);

		if (d->weight > 0 && !sticky_rests(resting, &key) &&
			(!b || b->phase == PHASE_CLOSED))
			return true;
	}
	return false;
}

static enum phase next_phase(const struct restarted_input *in, const struct restarted_backend *b,
	bool is_usable, bool rests)
{
	const struct drain_key *key = &b->key;

	switch (b->phase) {
	case PHASE_NONE:
		if (!is_usable &&
			readiness_is_closed(in->readiness, &key->service, &key->address, key->port))
			return PHASE_CLOSED;
		break;
	case PHASE_CLOSED:
		if (rests && has_no_open_connection(in->kernel, key))
			return PHASE_ABSENT;
		return is_usable && !rests ? PHASE_NONE : PHASE_CLOSED;
	case PHASE_ABSENT:
		return in->now < b->present_at + ABSENCE ? PHASE_ABSENT : PHASE_RETURNING;
	case PHASE_RETURNING:
		return b->present_at == in->now ? PHASE_NONE : PHASE_RETURNING;
	}
	return PHASE_NONE;
}

static void add_resting(struct resting *resting, const struct drain_key *key)
{
	size_t at = array_lower_bound(
		resting->list, resting->n, sizeof(*key), key, array_cmp_drain_key);

	if (!sticky_rests(resting, key))
		*ARRAY_INSERT(resting->list, resting->n, at) = *key;
}

bool restarted_follow(struct restarted *r, const struct restarted_input *in,
	const struct service *want, struct resting *resting)
{
	bool can_spare = is_served(in, want, resting);
	size_t n_before = r->n;

	for (size_t i = 0; in->have && i < want->n_destinations; i++) {
		const struct destination *d = &want->destinations[i];
		struct restarted_backend b = {{want->key, d->address, d->port}};
		const struct restarted_backend *old = find(in->before, &b.key);

		if (old)
			b = *old;
		if (service_find_destination(in->have, &d->address, d->port))
			b.present_at = in->now;
		b.phase = next_phase(in, &b, d->weight > 0, sticky_rests(resting, &b.key));
		if (b.phase == PHASE_NONE || (b.phase != PHASE_CLOSED && !can_spare))
			continue;
		*ARRAY_ADD(r->list, r->n) = b;
		if (b.phase != PHASE_CLOSED) {
			add_resting(resting, &b.key);
			r->is_urgent = true;
		}
	}
	return r->n > n_before;
}
