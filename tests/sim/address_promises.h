/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The promises about a pool's address. They go by what is true in the world, not by the rules.
 *
 * 1. Five seconds after all network faults have ended and all vipds have settled, exactly one node
 *    has the address, if any has a rank. After a stopped or frozen vipd, add the time of the lease.
 *    A floating address can take 2 s more. A node that has lost all others follows the rules for a
 *    split (docs/reference/address.md).
 * 2. The address leaves a node only in these cases: another node has a better rank; the node is
 *    silent for the pause time; it loses its rank or its lease; a second node has the address, too;
 *    or it is stranded, and another node asks for the address.
 * 3. Two nodes that hear each other do not both have the address for more than 3 s.
 * 4. A restart of vipd, a reload of HAProxy, and a node that joins or returns do not move the
 *    address. Nor does a restart of the public router or switch, or a firewall that keeps all nodes
 *    from the servers. The exception is a node that has a better rank than the holder.
 * 5. If one node loses one network, and another node reaches a server, visitors are served again
 *    within 20 s. If a firewall keeps one node from all servers, and another node runs the pool,
 *    they are served within 40 s.
 * 6. A stranded node does not run `address_command`, nor does one that is back after a long time.
 */
#include "tests/sim/address_world.h"

enum true_rank { SERVES, LACKS_PORT, DRAINED, LEAVING, HANGS, NO_RANK };

/* All zero at the start of a life. */
struct promises {
	bool is_gentle; /* set by the caller: nothing happens in this life that may move the address */
	size_t n_moves, n_calm_ticks;
	nsec_t wide_fault_at; /* when a host last had a fault that only a wide world has */
	nsec_t held_at;       /* when some node last had the address */
	struct {
		bool had_address;
		nsec_t had_address_at;
		nsec_t proxy_answered_at;
		nsec_t offline_at;
		nsec_t walled_until; /* The node may rank as walled off until this time. */
		nsec_t online_at; /* when its gateway had last answered for long enough to be noticed */
		nsec_t joined_at; /* when its overlay last had another public node */
		nsec_t useless_at; /* when it had last been offline, or stranded, for the pause time */
		nsec_t away_at;    /* its vipd, which has not seen HAProxy hang before that */
		nsec_t at_best[NO_RANK + 1],
			at_worst[NO_RANK +
				 1]; /* when it could last be taken for one of this rank */
		nsec_t heard_since
			[N_HOSTS]; /* by that node, without a break, as the only holder; 0: it is not */
		nsec_t known_to
			[N_HOSTS]; /* the start of that node's vipd, if that knows who has the address */
		nsec_t answers_since[N_HOSTS], answered_at[N_HOSTS]; /* to that node, on the link */
		nsec_t shared_since[N_HOSTS];
	} of[N_HOSTS];
};

/* After each tick. NULL, or the promise that is broken: its number, and how. */
const char *promises_check(struct promises *p, const struct world *w);
