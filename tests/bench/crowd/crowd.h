/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The program crowd-vipd is vipd with two parts replaced; bench_crowd.py drives it.
 *
 *	hosts.c		implements overlay_thread.h, and plays all other hosts
 *	machine.c	stands before libc and libsystemd: it makes time virtual, and counts what vipd uses
 *
 * Both run in the main thread between two turns of the loop, while the clock stands still.
 */
#include "agent/base/util.h"

#define CROWD_NEVER UINT64_MAX

/* Does what is due, and returns when there is more, or `latest` if that is sooner. */
nsec_t crowd_play(nsec_t latest);
/* Answers what the main loop has asked the overlay's thread. */
void crowd_answer(void);
/* Whether a client is asking vipd, so that the clock must not jump. */
bool crowd_is_live(void);

struct usage {
	nsec_t loop, all;    /* processor time of the main loop, and of all threads */
	nsec_t longest_turn; /* since the last call */
	uint64_t n_written;  /* bytes to files, and a block for each sync */
};

/* What happens between these two takes no time, and is not counted. */
void machine_pause(void);
void machine_resume(void);
/* Only during a pause. */
struct usage machine_usage(void);
