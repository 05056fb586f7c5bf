/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Turns HAProxy's counters for one server into its answers of the last five minutes. Pure. */
#include <stdbool.h>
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
	/* These answers are too few yet to judge by. `fails` says whether too many of those before them were errors. */
	struct answer_count latest;
	bool fails;
	/* How often `fails` has become true. It is reset when at most a fifth of `sum` are errors. */
	unsigned int n_failures;
	uint64_t n_good; /* The answers since the last reading with an error. */
	/* HAProxy's mean time to the headers of the server's last 1,024 answers, in ms. `told_ms` follows it only in
	 * steps, for the same reason as `sum`. */
	uint32_t ms, told_ms;
};

/* Takes the next reading. For the first one, only set `counters` and `ms`: a slot keeps the figures of its former
 * servers. */
void answer_window_add(struct answer_window *r, struct answer_count counters, uint32_t ms);
/* Returns the answers of the last five minutes, up to the last reading. */
struct answer_count answer_window_total(const struct answer_window *r);
