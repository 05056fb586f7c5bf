/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The peers of one backend, and whose unanswered requests say something about it. Pure.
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

/* Peers with failures that are remembered. */
#define CLIENTS_MAX 4

enum blame {
	BLAME_KNOWN,    /* it counts: the backend has answered this peer before */
	BLAME_STRANGER, /* it counts: the backend answers nobody else either */
	BLAME_NONE,     /* excused */
};

struct client_record {
	struct ip_addr address;
	unsigned int n_failures;
	nsec_t failed, excused,
		as_stranger; /* its last failure: of any kind, excused, as a stranger */
	/* Of a probe: */
	nsec_t window;         /* since when requests had to be direct */
	unsigned int n_direct; /* in that window */
	nsec_t pace, spent; /* what an excused failure costs, and the time that they have used up */
};

/* All zero at first. Times are monotonic, and 0 is none. */
struct clients {
	uint64_t answered[16]; /* a Bloom filter */
	nsec_t last_answer;
	nsec_t gap;             /* between two answers: the longest of the last few; 0: not known */
	nsec_t as_stranger;     /* when a stranger was last excused for a further failure */
	unsigned int n_refused; /* failures of answered peers since then */
	unsigned int n_strangers; /* that have failed since then */
	struct client_record failed[CLIENTS_MAX];
};

void clients_answered(struct clients *c, const struct ip_addr *peer, nsec_t when);
/* `window`: the request came after this time, since which all nodes know of the pause; else 0. AF_UNSPEC counts as a known peer. */
enum blame clients_failed(struct clients *c, const struct ip_addr *peer, nsec_t window, nsec_t now);

/* Whether it has lately left several requests of one stranger unanswered, and was excused. */
bool clients_have_strangers(const struct clients *c, nsec_t now);
/* The peers whose requests have failed lately; or only those that were excused, and have failed several times. */
size_t clients_list(
	const struct clients *c, bool only_excused, nsec_t now, struct ip_addr ret[CLIENTS_MAX]);
