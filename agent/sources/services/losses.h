/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The one rule for crashed containers and units. Pure.
 *
 * A crashed instance stays listed until it runs again, its reading drops it, or a new instance of its VIP works on this
 * node. "New" means that it has appeared after the crash, and has not replaced another one. So an old instance that
 * restarts hides no loss, also after a reboot. An instance that crashes again within LOSSES_CALM of its next start keeps
 * crashing, until it has run for that long.
 *
 * That needs a memory of programs, which outlasts their instances: a container may get another port at each start, and
 * is in no reading while it restarts.
 */
#include "agent/sources/services/instances.h"

/* All times here are in microseconds, and points in time count from 1970. */
constexpr uint64_t LOSSES_CALM = 60'000'000;

/* Initialize it with zeros. */
struct losses {
	size_t n;
	struct runner *list;
};
void losses_done(struct losses *l);

/* Call this when an instance has changed, and at losses_next(). Returns whether that has changed what an instance tells.
 * Instances from the state file need a first call with `now` = 0: they are older than any crash that is not stored. */
bool losses_follow(struct losses *l, const struct instances *all, uint64_t now);
/* Returns when the first instance that keeps crashing has run for long enough, or 0. */
uint64_t losses_next(const struct losses *l);

/* Writes what must survive a restart of vipd, as lines "runner ID VIP APPEARED CRASHED CALM IS_DOWN LOOPS". */
void losses_to_state(const struct losses *l, FILE *f);
/* Takes these lines from a text, and skips all others. */
void losses_from_state(struct losses *l, const char *text);
