/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The guard's rule for a server that answers errors (guard.h). Pure.
 *
 * A server keeps 1/32 of its weight while over half of its last ten answers were 5xx, and healthy servers have at least
 * its weight together. These had at most a tenth among their last twenty. So one broken page lowers nobody, and a canary
 * does not get the load of a large server. Unless the others are plainly idle, the weight falls in steps. Each good
 * answer in a row makes it four times as large.
 *
 * If the others then get a queue, or fail more requests than the site would without the rule, they cannot carry the
 * load. The server then has its full weight for a while, which doubles with each such try.
 *
 * Known limits:
 * - A try with too few others delays their requests for a moment. If they are over 90 % busy anyway, and queue without a
 *   limit, that delay stays. In models, such a site then serves down to half as many visitors in time.
 * - A server is not lowered while sticky visitors send it most of its requests.
 * - A repaired server must get a request to show it. Among more than about 15 servers, that can take over 35 s at 20
 *   requests a second.
 * - A lowered weight stays from a crash of vipd until its next start.
 */
#include <stddef.h>
#include <stdint.h>

struct guard_server;

/* Other files read only `is_lowered`. */
struct guard_errors {
	bool has_counters;
	uint64_t n_answers, n_5xx, n_bad; /* As the last reading had them. */
	/* The share of 5xx among the last `n` answers. An answer fades with each later one. */
	struct recent_answers {
		double n, share;
	} few, many, bad;     /* The last one also counts 4xx and failed connections. */
	uint64_t n_good;      /* The answers since the last reading with a 5xx. */
	unsigned int n_quiet; /* The readings since then. */
	/* The open requests, and the answers of one reading. */
	struct guard_load {
		double n_open, n_answers;
	} last, usual;
	bool is_lowered;
	double factor;
	/* When it was lowered: the others' share of errors, their open requests, and the sum of all weights. */
	double others_share, others_open, used_weight;
	unsigned int n_tries;
	unsigned int rests_for; /* It is not lowered for so many more readings. */
};

/* Takes one reading of all servers of a site. Returns whether a server has had errors lately. */
bool guard_errors_judge(struct guard_server *servers, size_t n);
/* Returns a fresh state for a server that has no readings for now. Only the pause after a harmful try is kept. */
struct guard_errors guard_errors_forget(const struct guard_errors *e);
/* Returns the part of its weight that the server keeps, from 1/32 to 1. */
double guard_errors_factor(const struct guard_errors *e);
