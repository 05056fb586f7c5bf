/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The judge decides which backends of a VIP get connections: those with the best rank (rule 3 of rules.h), or the
 * primary (roles.h). The kernel, HAProxy and the views all use its result. It changes no state. Pure.
 */
#include "agent/readiness/evidence.h"

/* The decision about one backend. The reasons only explain the decision. */
struct ruling {
	/* With weight 0 the backend gets no new connections, and `reasons` says why. */
	uint32_t weight;
	uint32_t reasons; /* The bits of enum reason that keep connections from the backend. */
	/* The bits of enum reason that apply but have no effect, because no other backend does better or the settings
	 * turn them off. */
	uint32_t waived;
	enum weight_reason task; /* The task's health from evidence_task_health(). */
	bool out;                /* Sticky clients and UDP flows leave the backend, too. */
	bool cut;                /* The backend's open connections are ended, too. */
};

/* The best that a new connection to a VIP can expect. It has no meaning if `silent` is set in struct judgement. */
enum prospect {
	PROSPECT_AWAITED,   /* No backend is known to listen. */
	PROSPECT_MAKESHIFT, /* The best backend is drained, fails its check, or does not answer. */
	PROSPECT_GOOD,
};

struct judgement {
	bool all_down; /* No host of a backend is up. */
	bool silent;   /* No backend can take connections, and some refuse them. */
	bool sticky;   /* Each client stays with its backend. */
	enum prospect prospect;
	/* The backend that is the VIP's primary; NULL if there is none. */
	const struct vip_backend *primary;
	struct ruling backends[]; /* One ruling for each backend of the VIP, in the same order. */
};

/* `evidence` has an element for each backend. The caller frees the result with free(). */
struct judgement *judge_vip(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options);

static inline void ruling_waive(struct ruling *r, uint32_t reasons)
{
	r->waived |= r->reasons & reasons;
	r->reasons &= ~reasons;
}
