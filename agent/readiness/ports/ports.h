/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The document "ports": what a node reports about the ports of its own backends. Pure.
 *
 *	1 | n_head n_entry | life n_peers peers ... | groups
 *	peer:	task port family address
 *	group:	family address n | n entries
 *	entry:	port flags task since more ...
 *
 * `n_head` is the number of bytes from `life` to the groups, and `n_entry` that of an entry. Later versions may add
 * fields at the end of each, which older ones skip. `life` (8 bytes) is the incarnation of that node's vipd. `family`
 * is 4 or 6. `n` and `port` have two bytes, `task` four, `since` eight, in network order. In `flags`, bit 0 is UDP,
 * bits 1 to 3 are the state, and bits 4 to 6 the conduct. If bit 7 is set, the port is open on a loopback address only,
 * and bits 4 to 6 are 0 for that of IPv4 and 1 for that of IPv6. Groups and entries are sorted, so that a change of one port changes few bytes.
 *
 * In `more` (one byte), bits 0 and 1 are the queue's time, bit 2 is `strangers`, bit 3 `unclear`, and bits 4 and 5 are the
 * agent's word. `n_peers` has one byte. If it or `more` is missing, it counts as 0.
 */
#include "ipvs/model.h"

/* Whether a backend can take new connections, and if not, why. The numbers are part of the document. */
enum port_state : uint8_t {
	PORT_UNKNOWN,   /* vipd cannot find out: counts as listening */
	PORT_LISTENING, /* or a UDP socket is bound */
	PORT_FULL,      /* it listens, but its accept queue has been full for a while */
	PORT_NOT_YET,   /* a new task that has not listened so far */
	PORT_STOPPED,   /* it has listened before, and does not now */
	PORT_UNHEALTHY, /* it listens, but fails the check of its service */
	PORT_AWAITED, /* new or back from a silence, and its node has not reported it yet; never in a document */
	PORT_DRAINED, /* an operator has drained it (maintenance.h); likewise */
	_PORT_STATE_N,
};
/* "stopped listening" */
const char *port_state_text(enum port_state state);
/* 2: it takes connections, as far as vipd knows; 1: it listens, but has no room; 0: it does not work. */
unsigned int port_state_rank(enum port_state state);
/* Whether nobody listens there; of a new backend that is not known. */
bool port_state_refuses(enum port_state state);
#define PORT_RANK_READY 2

/* How a backend that listens treats its clients (outlier.h). The numbers are part of the document. */
enum conduct : uint8_t {
	CONDUCT_UNKNOWN,
	CONDUCT_ANSWERS,    /* and closes normally */
	CONDUCT_DOUBTFUL,   /* it has failed lately, so it does no better than one that fails */
	CONDUCT_UNANSWERED, /* it has answered none of its last requests */
	CONDUCT_MUTE,       /* nor any before: its protocol may have no answers */
	CONDUCT_RESETS,     /* it has reset its last connections, perhaps after an answer */
	CONDUCT_STUCK,      /* its accept queue does not move */
	_CONDUCT_N,
};

/* For how long a full or stuck accept queue has stood still. The numbers are part of the document. */
enum queue_time : uint8_t {
	QUEUE_UNTIMED, /* its node does not see that queue */
	QUEUE_TIMED,   /* for less than OUTLIER_HALT */
	QUEUE_HALTED,
};

/* What the Mesos agent beside a task says of it (sources/mesos/own_tasks.h). The numbers are part of the document. */
enum agent_word : uint8_t {
	AGENT_UNASKED, /* or it does not list the task as running */
	AGENT_RUNS,    /* and has no result of a health check */
	AGENT_PASSES,
	AGENT_FAILS,
};

/* What is known about one port of one task. */
struct port_word {
	struct ip_addr address; /* as other nodes reach the backend */
	uint16_t port;
	uint8_t protocol; /* IPPROTO_TCP, IPPROTO_UDP */
	enum port_state state;
	uint32_t task;    /* listener_task() of its id */
	uint64_t since;   /* us since 1970, by the clock of the node that found it out */
	enum conduct conduct;
	uint8_t loopback; /* AF_INET, AF_INET6: it is open on that loopback address only; else 0 */
	enum queue_time queue;
	/* If it fails: only peers that it has never answered. Else: it fails such peers, too, and is excused (clients.h). */
	bool strangers;
	bool unclear; /* its check has passed, and has no clear result now (sources/local/holds.h) */
	enum agent_word agent;
	/* Never in a document: */
	bool diverted; /* as in struct listener */
	bool mapped;   /* REASON_MAPPED */
};

/* Orders by address, port, protocol, task. */
int port_word_cmp(const struct port_word *a, const struct port_word *b);

/* A peer whose requests a backend has left unanswered. Only people read it. */
struct failed_peer {
	uint32_t task;
	uint16_t port;
	struct ip_addr address;
};

struct ports {
	uint64_t life;
	size_t n;
	struct port_word *words; /* sorted, unique; owned */
	size_t n_peers;
	struct failed_peer *peers; /* owned; a document has room for the first 22, or 10 of IPv6 */
};

void ports_done(struct ports *p);
/* The entry with this address, port, protocol and task; NULL: none. */
const struct port_word *ports_find(const struct ports *p, const struct port_word *key);
/* Writes the document and returns its length. Leaves out what does not fit into `max` bytes. */
size_t ports_encode(const struct ports *p, uint8_t *bytes, size_t max);
/* 0, or -EINVAL if these bytes are no such document; *ret is untouched then. */
int ports_decode(const uint8_t *bytes, size_t n, struct ports *ret);
