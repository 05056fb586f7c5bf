/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The promises of the rules for backends, checked against what has really happened. It never looks
 * at a backend's state.
 *
 * 1. A backup takes over, or a sticky client moves, only if the backend was closed, unhealthy or
 *    drained, or silent for the pause time while another one answered.
 * 2. vipd cuts a connection only if such a silence has lasted for `dead_confirm`, the backend's
 *    host has shut down, or an operator has asked for it.
 * 3. If another backend works, a backend that vipd sees failing gets no new connections after a
 *    second. With a backup or `affinity`, that takes 4 s.
 * 4. A backend that works and is reported gets connections within a second, unless it is weak or
 *    its options keep it unused, as with a backup.
 * 5. A restart of this node's vipd does not change which backends get connections.
 * 6. If a backend with a check was closed or unhealthy, it must pass that check before it is used
 *    again, as long as a good backend exists.
 * 7. A VIP's verdict matches what its clients get.
 *
 * The simulator leaves out primaries, UDP, a boot of the watching node, and backends on that node.
 */
#include "judge_world.h"

/* What has really happened to a backend. */
struct history {
	nsec_t missed;   /* for how long its host has been silent while another one answered */
	bool dead;       /* that has lasted for DEAD_CONFIRM, and the host has not answered since */
	bool excused;    /* it has given a reason to be left, and was not reported to work since */
	bool hidden;     /* something has changed that only its vipd can tell, and has not told */
	bool seen_bad;   /* the node has heard that it is closed or unhealthy, and no pass since */
	bool was_chosen; /* in the last tick */
};

struct promises {
	struct history of[N_VIPS][N_HOSTS];
	nsec_t changed;     /* when the last event happened */
	bool restart_alone; /* it was a restart of the node's vipd, in a quiet time */
	/* Ticks of a VIP in which this was so. They show that the promises were put to a test. */
	unsigned long long n_backup_works, n_cut, n_weak_avoided;
};

/* Call it after each event. */
void promises_note_event(struct promises *p, const struct world *w, bool is_restart);
/* Call it after each tick. Returns the promise that is broken; NULL: none. */
const char *promises_check(struct promises *p, const struct world *w);
