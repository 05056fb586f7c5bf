/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Reads the counters of IPVS in the auditor's thread: once a second, or less often if that would take more than 1 % of
 * a processor.
 */
#include "agent/kernel/audit.h"

struct counted {
	const struct traffic_table *table; /* NULL: there is none */
	nsec_t at;
};

struct counters;

/* Calls read() after each reading. `before` is the one before it; NULL: none. `device` must outlive it. */
struct counters *counters_new(sd_event *loop, struct auditor *auditor, const char *device,
	void (*read)(void *userdata, const struct traffic_table *before), void *userdata);
/* After auditor_free(). Takes NULL; returns NULL. */
struct counters *counters_free(struct counters *c);

/* The next reading begins at once. Takes NULL. */
void counters_hurry(struct counters *c);
/* Valid until the next turn of the loop. Takes NULL. */
struct counted counters_last(const struct counters *c);
