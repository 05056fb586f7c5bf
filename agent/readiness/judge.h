/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Applies rule 3 (rules.h) to a VIP, or the rules for primaries (roles.h). The kernel, HAProxy and the views all read this
 * result. Reading changes nothing. Pure.
 */
#include "agent/readiness/evidence.h"

/* What a backend gets. The reasons only explain it. */
struct ruling {
	uint32_t weight;  /* 0: it gets no new connections, and `reasons` is not 0 */
	uint32_t reasons; /* enum reason: what keeps connections from it */
	uint32_t waived;  /* what would, if another backend did better or the settings let it */
	uint8_t task;     /* enum weight_reason: evidence_task_health() */
	bool out;         /* sticky clients and UDP flows leave it, too */
	bool cut;         /* its open connections end, too */
};

/* What a VIP that is not silent has for a new connection. */
enum prospect {
	PROSPECT_AWAITED,   /* no backend is known to listen */
	PROSPECT_MAKESHIFT, /* only one that is drained, fails its check, or is silent */
	PROSPECT_GOOD,
};

struct judgement {
	bool all_down; /* no host of a backend is up */
	bool silent;   /* no backend can take connections, and some refuse them */
	bool sticky;   /* a client stays with its backend */
	enum prospect prospect;
	const struct vip_backend *primary; /* the one that has the VIP; NULL: none */
	struct ruling backends[];          /* in the order of the VIP's */
};

/* `evidence` has an element for each backend. The caller frees the result with free(). */
struct judgement *judge_vip(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options);

static inline void ruling_waive(struct ruling *r, uint32_t reasons)
{
	r->waived |= r->reasons & reasons;
	r->reasons &= ~reasons;
}
