/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Trust: every packet and stream of the overlay is encrypted and authenticated with the cluster's key. Pure: no
 * sockets, time is an argument; randomness is libsodium's.
 *
 * A datagram
 *
 *	0         1        2            10                 22           28
 *	+---------+--------+------------+------------------+------------+---------------+-----+
 *	| version | key id | sender (8) | boot nonce (12)  | counter(6) | ciphertext    | tag |
 *	| | type  |        |            |                  |            |               | (16)|
 *	+---------+--------+------------+------------------+------------+---------------+-----+
 *
 * is sealed with ChaCha20-Poly1305 (RFC 8439) under a key of its sender's and boot's own: BLAKE2b, keyed with the
 * cluster's key, over the cluster's name, the sender and 96 random bits drawn at its start. The counter therefore can
 * be the nonce: nothing is persisted, and no two packets share one. Head, cluster and destination address are
 * authenticated with it.
 *
 * Replays: each sender has a window of 1,024 counters, which only moves if the tag is right. A boot that is new to
 * this node must answer a challenge first, so that packets recorded from an earlier boot, or before a restart of this
 * node, prove nothing. The packet that caused the challenge waits for the answer, and counts if it is among the boot's
 * last 256. So after a restart of this node, one recent packet of each living sender can be replayed. No other data
 * that the boot sent before is accepted.
 *
 * A link (TCP): both sides send a greeting with a random nonce, authenticated with the cluster's key, the dialler's
 * first; to anything else not a byte is answered. The streams' keys come from both greetings, so neither side accepts
 * a replayed one. Then libsodium's secretstream.
 *
 * Without the key nobody can read or change anything. But anybody can see who talks to whom, when and how
 * much. A node with the key is a member, and can lie. Whoever gets the key later can read all that was recorded under
 * it, of any boot. A machine that is restored from a snapshot of its memory repeats nonces until seal_renew().
 */
#include "agent/base/util.h"
#include "agent/cluster/overlay/keys.h"
#include "gossip/gossip.h"

#define SEAL_OVERHEAD 44     /* bytes that a datagram grows by */
#define SEAL_PACKET_MAX 1200 /* bytes of a sealed datagram: fits any path's MTU */
#define SEAL_PEERS_MAX 16384 /* senders remembered; the one silent for longest goes */
#define SEAL_HELD_MAX 256    /* packets that wait for their sender's answer; the oldest goes */

struct seal;

struct seal_stats {
	uint64_t opened;
	uint64_t malformed, unknown_key, forged, replayed, stale; /* dropped */
	uint64_t challenges, echoes;
	size_t n_peers, n_held;
};

/* `cluster`: the cluster's name, authenticated with everything; `id`: this node's. */
struct seal *seal_new(const struct keys *keys, const char *cluster, uint64_t id);
struct seal *seal_free(struct seal *s);
/* Replaces the keys. A removed key opens no further datagram and completes no handshake, even if a new key has its id.
 * The caller must end the open links for which seal_link_is_current() is false. */
void seal_set_keys(struct seal *s, const struct keys *keys);
/* Draws a new boot nonce, and a new secret for challenges. Others take that for a restart, and send a challenge. `now`
 * and `wall` are mixed into both. Links keep their keys, so the caller must replace them. */
void seal_renew(struct seal *s, nsec_t now, uint64_t wall);
const struct seal_stats *seal_stats(const struct seal *s);

/* Seals n bytes (at most GOSSIP_DATAGRAM_MAX) for this destination into out. Returns the
 * length. */
size_t seal_packet(struct seal *s, const struct gossip_addr *to, const void *bytes, size_t n,
	uint8_t out[static SEAL_PACKET_MAX]);

enum seal_verdict {
	SEAL_DROP,      /* not for us, not of us, or seen before */
	SEAL_DATA,      /* `bytes` are a member's */
	SEAL_REPLY,     /* send `bytes` (sealed) back to where it came from; nothing else */
	SEAL_HELD_DATA, /* an earlier packet, which had to wait: `bytes`, from `from` */
};

struct seal_opened {
	enum seal_verdict verdict;
	const uint8_t *bytes; /* until the next call */
	size_t n;
	struct gossip_addr from;
};

/* Opens a datagram that came from `from` to our address `to`. */
struct seal_opened seal_open(struct seal *s, nsec_t now, const struct gossip_addr *from,
	const struct gossip_addr *to, const void *bytes, size_t n);

/* --- links ----------------------------------------------------------------- */

struct seal_link;

#define SEAL_GREETING 73       /* bytes of a greeting */
#define SEAL_FRAME_MAX 16384   /* plaintext bytes of one frame */
#define SEAL_FRAME_OVERHEAD 19 /* length (2) and secretstream (17) */

struct seal_link *seal_link_new(struct seal *s, bool dialler);
struct seal_link *seal_link_free(struct seal_link *l);
/* True once both sides have proved that they have the key. */
bool seal_link_is_open(const struct seal_link *l);
/* Who the other side is; once open. */
uint64_t seal_link_peer(const struct seal_link *l);
/* Returns whether the link's key is still a key of the cluster. An acceptor has no key until it has read a greeting. */
bool seal_link_is_current(const struct seal_link *l);
/* Takes bytes of the stream; plaintext and what has to be sent come out of the two functions
 * below. 0 or -EBADMSG: close. */
int seal_link_receive(struct seal_link *l, const void *bytes, size_t n);
/* What was wrong with the other side's greeting, after -EBADMSG. Nothing proves it: anybody can send such bytes. */
enum seal_mismatch {
	SEAL_MISMATCH_NONE, /* it was right, or no greeting at all */
	SEAL_MISMATCH_KEY,  /* it names a key that this node does not have */
	SEAL_MISMATCH_NAME, /* its tag is wrong: another cluster name, or another key with the same id */
};
enum seal_mismatch seal_link_mismatch(const struct seal_link *l);
/* Encrypts n bytes of our own; only when open. */
void seal_link_send(struct seal_link *l, const void *bytes, size_t n);
/* What is to be written to the stream, and read from it: take what you can, then say how much. */
const uint8_t *seal_link_output(struct seal_link *l, size_t *ret_n);
void seal_link_output_done(struct seal_link *l, size_t n);
const uint8_t *seal_link_input(struct seal_link *l, size_t *ret_n);
void seal_link_input_done(struct seal_link *l, size_t n);
