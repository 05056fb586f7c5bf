/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The guard of one site. HAProxy takes a site's servers in turn, so a slow server would get a queue without end. The
 * guard finds such a server in HAProxy's counters, and says which part of its weight it keeps. It does the same for a
 * server that answers errors (guard_errors.h). The module is pure.
 *
 * A server's busy requests are the open ones above their recent minimum, which leaves idle streams out. Its peers are
 * the servers that have at least its weight, that are not lowered themselves, and that do not mostly answer errors.
 *
 * A server is marked if its busy requests wait for an answer, stay far above its peers' median, and do not get fewer.
 * Then each reading moves its weight so that it is about as busy as the peers. The mark ends when the server has had its
 * full weight for a while, or when the peers get a queue although the server's own has not drained.
 *
 * Known limits, beside those in docs/reference/ingress.md:
 * - It misses a slow server with more weight than any other, an answer that is slow only after its
 *   headers, and a server with fewer workers whose queue stays short.
 * - A slow server gets its full weight back if it was out for a moment, or while all others answer
 *   mostly errors, even 404.
 * - A healthy server can be marked at about 90 % of the site's capacity, or if many long polls
 *   suddenly gather there.
 * - If all fast servers die at once, a request can fail before HAProxy tries the slow one.
 * - A lowered weight stays while vipd is stopped.
 * - If two servers stop at the same moment, a few GETs can use up their three tries on them.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "agent/ingress/haproxy/guard_errors.h"

/* A lowered server keeps this part of its weight, so that its recovery shows. */
#define GUARD_FACTOR_MIN (1.0 / 32)
/* The margin for chance in a queue: so many requests, plus so many standard deviations of the open ones. */
#define GUARD_MARGIN 4
#define GUARD_DEVIATIONS 3
/* Requests that stay open for this many readings count as idle. */
#define GUARD_WINDOW 30

/* HAProxy's figures for one server. A reload sets all of them to 0. */
struct guard_reading {
	uint64_t n_open;
	uint64_t n_requests;
	/* An answer counts when its headers arrive. The bad ones are 4xx, 5xx and failed connections. */
	uint64_t n_good, n_bad;
	uint64_t n_answers, n_5xx;
};

/* Only guard.c uses these fields. */
struct guard_memory {
	/* This ring has the latest readings. `n_waiting` estimates the open requests without an answer. */
	struct guard_sample {
		uint32_t n_open, n_waiting;
		int32_t bad_minus_good;
	} samples[GUARD_WINDOW];
	size_t n_samples;
	struct guard_reading last;
	uint32_t n_busy;
	uint32_t n_queued; /* So many of the busy requests wait for an answer. */
	bool fails;
	unsigned int n_strikes, n_harms;
	unsigned int marked_for; /* The mark ends after this many more readings at full weight. */
	double factor;
	double harm_limit; /* Peers that are busier than this suffer from the mark. */
};

/* A new server begins as zeros. The caller sets the first three fields before each guard_judge(). */
struct guard_server {
	bool is_up;
	unsigned int share; /* The user has given the server this weight, which is at least 1. */
	struct guard_reading reading;
	struct guard_memory memory;
	struct guard_errors errors;
};

/* A busy site has requests or a marked server. An urgent one has errors, too. */
enum guard_need { GUARD_IDLE, GUARD_BUSY, GUARD_URGENT };

/* Takes one reading of all servers of a site, and returns how much it needs the next one in a second. Without
 * `judges_speed`, only errors lower a weight. */
enum guard_need guard_judge(struct guard_server *servers, size_t n, bool judges_speed);
/* Returns the part of its weight that the server keeps, from 1/32 to 1. */
double guard_factor(const struct guard_server *s);
