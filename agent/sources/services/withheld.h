/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The containers that `vipctl rollout` holds out until all of a release are ready. Each has an end, in case the command is
 * killed. Times are in microseconds since 1970, so that they outlast a restart of vipd. Pure.
 */
#include "agent/sources/services/service.h"

/* The longest time for which one request can hold a container. */
constexpr uint64_t WITHHELD_MAX = 600'000'000;

/* Initialize it with zeros. */
struct withheld {
	size_t n;
	struct withheld_container *list;
};
void withheld_done(struct withheld *w);

/* Holds the container with this short id until `until`, or lets it go if that is over. Drops all holds that are over. */
void withheld_set(struct withheld *w, const char *id, uint64_t until, uint64_t now);
/* Returns for how long the container is still held, or 0. */
uint64_t withheld_left(const struct withheld *w, const char *id, uint64_t now);

/* Writes lines "withheld ID UNTIL". */
void withheld_to_state(const struct withheld *w, FILE *f);
/* Takes these lines from a text, and skips all others. */
void withheld_from_state(struct withheld *w, const char *text, uint64_t now);
