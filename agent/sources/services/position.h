/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Reads how far a database has come from its reply to a question of database.sh. Pure. */
#include <stdbool.h>
#include <stdint.h>

/* Each number is 0 if the server does not tell it. */
struct position {
	/* How much of its own log the server has on its disk. Neither a power cut nor a command takes that back. The
	 * numbers of two servers can be compared only with `is_log_copied`. */
	uint64_t stored;
	/* The last write that the server has made or replicated. A standby that has caught up has its primary's number.
	 * A power cut can take back the last half minute, and RESET MASTER all of it. */
	uint64_t applied;
	uint64_t delay; /* By how many seconds a standby says that it lags. */
	/* A standby copies its primary's log byte by byte, and only what the primary has on its disk. */
	bool is_log_copied;
	/* Percona Server's flushed LSN, which is ahead of `stored`. A power cut can take it back, so it is never recorded. */
	uint64_t flushed;
};

/* Returns the number to compare with a recorded `stored`. Records of vipd 0.11.0 have Percona Server's flushed LSN
 * there, which a healthy server's checkpoint can take long to reach. */
static inline uint64_t position_reached(const struct position *p)
{
	return p->flushed > p->stored ? p->flushed : p->stored;
}

/* Any text is safe. */
struct position position_read(const char *reply, bool is_standby);
