/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Remembers the peers of one backend, and decides whose unanswered requests count against it. A pause is the time in
 * which VIPs send a failing backend no connections (outlier.h). A probe is a program that asks the backend directly.
 * Pure.
 *
 * A peer is an address, so all programs of a node are one. Only answers excuse failures, because a proxy that asks a broken
 * backend directly looks the same as a probe that asks a healthy one wrongly. Two kinds are excused:
 *
 * - Those of a stranger, a peer that the backend has never answered, while it answers others. More than CLIENTS_MAX
 *   strangers between two answers are rather new clients.
 * - Those of a probe, which goes on asking during a pause, while the backend answers about as often as it used to. That
 *   peer may fail twice as often as it did then. What comes on top is from clients at the same address, and counts.
 *
 * The memory is fixed. Among hundreds of answered peers a stranger may pass for one of them; then the second rule remains.
 */
#include "agent/base/util.h"
#include "ipvs/model.h"

/* The most peers with failures that are remembered for a backend. */
#define CLIENTS_MAX 4

enum blame {
	BLAME_KNOWN,    /* The failure counts, and the backend has answered this peer before. */
	BLAME_STRANGER, /* The failure counts, although the backend has never answered this peer. */
	BLAME_NONE,     /* The failure is excused. */
};

struct client_record {
	struct ip_addr address;
	unsigned int n_failures;
	/* When the peer's request last failed, when a failure was last excused, and when one was last excused because
	 * the peer is a stranger. */
	nsec_t failed, excused, as_stranger;
	/* The fields below are set once the peer has turned out to be a probe. */
	/* The time from which all nodes knew of the pause. VIPs sent nothing after it, so later requests came
	 * directly. */
	nsec_t window;
	/* How many of the peer's requests have failed in that pause, since `window`. */
	unsigned int n_direct;
	/* These two are a leaky bucket that limits how many of the probe's failures are excused. Each excused failure
	 * adds `pace` to the time `spent`, which may be only a little in the future. */
	nsec_t pace, spent;
};

/* Initialize this struct with zeros. Its times are monotonic, and 0 means never. */
struct clients {
	uint64_t answered[16]; /* A Bloom filter of the peers that the backend has answered. */
	nsec_t last_answer;
	nsec_t gap; /* The longest of the last few gaps between two answers; 0 if not known. */
	nsec_t as_stranger; /* When a stranger's repeated failure was last excused. */
	/* How many requests of known peers have failed since `last_answer`. */
	unsigned int n_refused;
	unsigned int n_strangers; /* How many strangers have had a failure since `last_answer`. */
	struct client_record failed[CLIENTS_MAX];
};

void clients_answered(struct clients *c, const struct ip_addr *peer, nsec_t when);
/* Notes a failed request, and returns whether it counts. If the request came after all nodes knew of a pause, `window`
 * is the time since which they knew; otherwise it is 0. A peer of family AF_UNSPEC counts as known. */
enum blame clients_failed(struct clients *c, const struct ip_addr *peer, nsec_t window, nsec_t now);

/* Returns whether the backend has lately left several requests of one stranger unanswered, and was excused. */
bool clients_have_strangers(const struct clients *c, nsec_t now);
/* Writes the peers whose requests have failed lately to `ret`, and returns their number. With `only_excused`, it lists
 * only peers that were excused and have had several failures. */
size_t clients_list(
	const struct clients *c, bool only_excused, nsec_t now, struct ip_addr ret[CLIENTS_MAX]);
