/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module reads the counters of IPVS in a background thread, the auditor (audit.h). It does so once a second, or
 * less often if that would take more than 1 % of a processor.
 */
#include "agent/kernel/audit.h"

struct counted {
	/* The counters of all services and destinations; NULL if they have not been read. */
	const struct traffic_table *table;
	nsec_t at;
};

struct counters;

/* Starts the readings, and calls read() after each. `before` is the previous reading, or NULL.
 * `device` must outlive the result. */
struct counters *counters_new(sd_event *loop, struct auditor *auditor, const char *device,
	void (*read)(void *userdata, const struct traffic_table *before), void *userdata);
/* Call this after auditor_free(). It accepts NULL, and always returns NULL. */
struct counters *counters_free(struct counters *c);

/* Begins the next reading at once. `c` may be NULL. */
void counters_hurry(struct counters *c);
/* Returns the last reading, which is valid until the next turn of the event loop. `c` may be
 * NULL. */
struct counted counters_last(const struct counters *c);
