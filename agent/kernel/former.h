/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The address of a former VIP stays unreachable for a day. Clients remember addresses, and their packets would otherwise go to the
 * default gateway. The kernel is the only memory: the metric of each barrier (ipvs/fib.h) says when it ends.
 */
#include "ipvs/plan.h"

struct former {
	/* Whether the address may belong to a real host, which must stay reachable. */
	bool (*is_real)(void *userdata, const struct ip_addr *address);
	void *userdata;
	bool none; /* the kernel is known to have no barrier */
};

/* Call this before the steps are applied, so that no packet slips through. */
void former_note(struct former *f, const struct step *steps, size_t n_steps);
/* Removes the barriers that are over, and those of real hosts. */
void former_sweep(struct former *f);
/* Removes all. 0 or a negative errno. */
int former_flush(void);
