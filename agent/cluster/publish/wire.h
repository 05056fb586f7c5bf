/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The messages that carry the published table. All numbers are in network order.
 *
 *	every message	format (1 byte, 2) kind (1)
 *	VERSION		term (8) node (8) sequence (8)
 *	ROOT		16 bytes, see store.h
 *
 *	by multicast, from the publisher
 *	ANNOUNCE	VERSION ROOT beat (4) flags (1) [slowness (4)]
 *	DELTA		VERSION ROOT ROOT-before beat (4) part (1) parts (1) changes
 *
 *	to a neighbour, as a request
 *	HAVE		VERSION ROOT					no answer
 *	ASK		nonce (4) ROOT					the answer is SUMMARY
 *	FETCH		nonce (4) VERSION skip (4) buckets (128, a bit each)
 *							the answer is BODY, or SUMMARY if it has another version
 *
 *	to a neighbour, as a response
 *	SUMMARY		nonce (4) VERSION ROOT silence (4) same (1) [digests (1024 * 16)]
 *	BODY		nonce (4) VERSION [bucket (2) whole (1) n (2) [length (2) record] * n] * any
 *
 * `beat` counts a publisher's messages within a term. `silence` says for how many milliseconds the sender has not
 * heard the publisher of that version; UINT32_MAX if it does not count on it. A summary has no digests if `same` says
 * that the asker has that root already. `slowness` says how many milliseconds the publisher's master takes for its state.
 * Receivers ignore additional bytes at the end of a message without a part of
 * variable length, so that later versions can add fields.
 *
 * Nodes with different formats do not understand each other. Each counts the other's messages as malformed, and polls
 * Mesos if it hears no publisher of its own format.
 */
#include "agent/base/bytes.h"
#include "agent/cluster/peer.h"
#include "agent/table/store.h"

enum {
	WIRE_FORMAT = 2,
	WIRE_BITMAP = STORE_BUCKETS / 8,
	WIRE_DIGESTS = STORE_BUCKETS * STORE_DIGEST,
	/* Changes that need more parts are not multicast: all nodes fetch the buckets that differ. */
	WIRE_PARTS_MAX = 4,
	WIRE_PART_MAX = 32000, /* bytes of changes in one part */
};

enum publish_kind {
	PUBLISH_ANNOUNCE = 1,
	PUBLISH_DELTA,
	PUBLISH_HAVE,
	PUBLISH_ASK,
	PUBLISH_FETCH,
	PUBLISH_SUMMARY,
	PUBLISH_BODY,
};

enum {
	ANNOUNCE_FETCH = 1, /* no delta leads to this version: fetch it */
	ANNOUNCE_LAST = 2,  /* the publisher stops: its master does not lead any more */
};

/* Ordered by term, node, sequence; all zero: none. */
struct version {
	uint64_t term, node, seq;
};

int version_cmp(const struct version *a, const struct version *b);
/* By term and node alone: who publishes. */
int version_cmp_epoch(const struct version *a, const struct version *b);

/* A decoded message. The drawing above says which members it has. Pointers are into its bytes. */
struct message {
	enum publish_kind kind;
	struct version version;
	uint8_t root[STORE_DIGEST], before[STORE_DIGEST];
	uint32_t beat, nonce, skip, silence_ms, slowness_ms;
	uint8_t flags, part, n_parts, same;
	const uint8_t *buckets, *digests;
	const uint8_t *rest; /* DELTA: changes. BODY: runs */
	size_t n_rest;
};

/* How messages of this kind are sent. */
enum peer_kind publish_peer_kind(enum publish_kind kind);

/* 0 or -EBADMSG. */
int message_read(const uint8_t *bytes, size_t n, struct message *ret);
/* Returns the length. */
size_t message_write(const struct message *m, uint8_t out[static PEER_MESSAGE_MAX]);
