/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The address of a former VIP stays unreachable for a day. Clients remember addresses, and their
 * packets would otherwise go to the default gateway. So the address gets a barrier, which is an
 * `unreachable` route (ipvs/fib.h). The route's metric encodes when it expires.
 *
 * For a reboot, the state file `former` has a line "ADDRESS END" for each barrier, with END in
 * seconds since 1970. It also lists the present VIPs, with END 0, because they may go while the
 * host is off.
 *
 * A plan is a list of steps, the commands that bring the kernel to its wanted state.
 */
#include "agent/base/state_file.h"
#include "ipvs/fib.h"
#include "ipvs/plan.h"

struct barriers {
	size_t n;
	struct fib_route *list;
};

struct former {
	/* Returns whether the address may belong to a real host, which must stay reachable. */
	bool (*is_real)(void *userdata, const struct ip_addr *address);
	void *userdata;
	bool has_no_barriers; /* The kernel is known to have no barrier. */
	struct state_file *file;
	struct barriers known; /* These barriers are in the kernel. */
	size_t n_present;
	struct ip_addr *present; /* These are the sorted addresses of the present VIPs. */
	bool has_followed, is_unsaved;
};

/* Reads the file, and puts back the barriers that the kernel has lost. Set `is_real` first. */
void former_open(struct former *f, const char *state_dir);
void former_done(struct former *f);
/* Makes all addresses in the state file unreachable. This runs at boot, before the daemon.
 * Returns 0 or a negative errno. */
[[nodiscard]] int former_bar_all(const char *state_dir);

/* Adds a barrier for each route that the steps delete. Call it before they are applied, so that
 * no packet slips through. */
void former_note(struct former *f, const struct step *steps, size_t n_steps);
/* Saves the addresses of the present VIPs. Call it when all steps of a plan are applied. */
void former_follow(struct former *f, const struct kernel_state *have);
/* Returns the sorted addresses that have a barrier, or will get one when their VIP goes. The
 * caller frees the list. */
struct ip_addr *former_addresses(const struct former *f, size_t *ret_n);
/* Removes the barriers that have expired, and those that block real hosts. */
void former_sweep(struct former *f);
/* Removes all barriers and the state file. `f` may be all zeros. Returns 0 or a negative errno. */
[[nodiscard]] int former_flush(struct former *f, const char *state_dir);
