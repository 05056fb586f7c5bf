/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Whether a VIP works on this node. This is the one place that decides it; everything that shows VIPs asks here. Pure. */
#include "agent/inspect/why/reasons.h"

enum verdict {
	VERDICT_UNUSED, /* its name leads to the other address family (families.h) */
	VERDICT_OK,
	VERDICT_DEGRADED, /* some of its backends have a problem */
	VERDICT_DOWN,     /* new connections fail */
	_VERDICT_N,
};
const char *verdict_text(enum verdict v); /* "unused", "ok", "degraded", "down" */

struct vip_verdict {
	enum verdict verdict;
	const char *
		state; /* in the kernel: "programmed", "pending", "refused", "conflict", "paused", "unused" */
	size_t n_usable;  /* see why_is_usable() */
	size_t n_resting; /* see why_resting() */
	char reason[256]; /* "" if it is ok */
};

/* Of `in` it needs `desired`, `node`, `families`, `healths`, `readiness`, `options`, `conflicts`, `paused` and `have`. */
struct vip_verdict verdict_of(const struct why_input *in, const struct vip *vip);
/* Only the verdict, and several times faster. */
enum verdict verdict_brief(const struct why_input *in, const struct vip *vip, const struct judgement *j);

/* True if IPVS has a service at the VIP's place that vipd did not make. */
bool why_in_conflict(const struct why_input *in, const struct service_key *key);
/* The words for a node that has lost its address of this family, as by ifdown; NULL: it has not. */
const char *why_lost_address(const struct node *n, uint8_t family);
