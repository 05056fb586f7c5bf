/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The address of a former VIP stays unreachable for a day. Clients remember addresses, and their packets would otherwise go to the
 * default gateway. The metric of each barrier (ipvs/fib.h) says when it ends.
 *
 * For a reboot, the state file `former` has a line "ADDRESS END" for each barrier, in seconds since 1970. It also has the present
 * VIPs, with the end 0, because they may go while the host is off.
 */
#include "agent/base/state_file.h"
#include "ipvs/fib.h"
#include "ipvs/plan.h"

struct barriers {
	size_t n;
	struct fib_route *list;
};

struct former {
	/* Whether the address may belong to a real host, which must stay reachable. */
	bool (*is_real)(void *userdata, const struct ip_addr *address);
	void *userdata;
	bool none; /* the kernel is known to have no barrier */
	struct state_file *file;
	struct barriers known; /* as in the kernel */
	size_t n_present;
	struct ip_addr *present; /* of VIPs; sorted */
	bool has_followed, is_unsaved;
};

/* Reads the file, and puts back the barriers that the kernel has lost. Set `is_real` first. */
void former_open(struct former *f, const char *state_dir);
void former_done(struct former *f);
/* For the boot, before vipd runs: makes all addresses of the file unreachable. 0 or a negative errno. */
int former_bar_all(const char *state_dir);

/* Call this before the steps are applied, so that no packet slips through. */
void former_note(struct former *f, const struct step *steps, size_t n_steps);
/* Call this when all steps are applied. */
void former_follow(struct former *f, const struct kernel_state *have);
/* Those that have a barrier, or get one when their route goes; sorted. Caller frees. */
struct ip_addr *former_addresses(const struct former *f, size_t *ret_n);
/* Removes the barriers that are over, and those of real hosts. */
void former_sweep(struct former *f);
/* Removes all, and the file. `f` may be all zeros. 0 or a negative errno. */
int former_flush(struct former *f, const char *state_dir);
