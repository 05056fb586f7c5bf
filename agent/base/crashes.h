/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds out whether the vipd before this one has crashed or was killed. systemd replaces it within a second, and the
 * kernel forwards meanwhile, so a crash is easy to miss.
 *
 * While vipd runs, the state file "running" has the id of this boot. A clean stop takes the id out. The id of another
 * boot means that the host went down, which says nothing about vipd.
 *
 * On a read-only disk the id stays. So if the file cannot be written, a crash counts only if it has left the control
 * socket behind. Otherwise that proves nothing, because systemd removes the socket's folder when the unit stops. So if
 * the disk is repaired between a stop and the next start, without a reboot, the stop looks like a crash.
 *
 * A crash is missed if the host reboots before the next vipd starts, or if the disk was full all
 * along.
 */
#include "agent/base/state_file.h"

struct crashes {
	struct state_file *file;
	bool found_at_start; /* The vipd right before this one did not end cleanly. */
	/* The number of crashes in the current series. A day without a crash ends a series. */
	uint64_t n;
	uint64_t restarted; /* When vipd started after the last crash, in seconds since 1970. */
};

/* Reads the state file, and notes in it that vipd runs. Call this only when no other vipd can run. */
void crashes_init(struct crashes *c, const char *state_dir, bool socket_was_left);
/* Notes in the state file that vipd has stopped cleanly. `c` may be all zeros. */
void crashes_done(struct crashes *c);

/* Seconds since vipd started after the last crash; negative if there was none within a day. */
int64_t crashes_age(const struct crashes *c);
