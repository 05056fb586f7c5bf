/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Turns HAProxy's counters for one server into its answers of the last five minutes. Pure. */
#include <stdint.h>

/* A reading comes every 5 s. So a bucket spans 30 s, and all of them span five minutes. */
#define WINDOW_BUCKETS 10
#define WINDOW_READINGS 6

struct answer_count {
	uint64_t n_all, n_5xx;
};

struct answer_window {
	struct answer_count counters; /* HAProxy has these figures now. A reload sets them to 0. */
	uint64_t n_readings;
	struct answer_count buckets[WINDOW_BUCKETS];
	/* This is the sum of the buckets. It stays while only good answers fill a bucket, so that the node does not send
	 * a new report after each reading. */
	struct answer_count sum;
};

/* Takes the next reading. For the first one, only set `counters`: a slot keeps the figures of its former servers. */
void answer_window_add(struct answer_window *r, struct answer_count counters);
