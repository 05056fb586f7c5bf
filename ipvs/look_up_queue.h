/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Reads the DNS queries that the rules of look_ups.h have caught, and sends their answers. */
#include "connections.h"

/* A longer query is cut off. That is enough for EDNS with padding. */
#define CAUGHT_QUERY_MAX 1500
/* The most queries that are read at once. If vipd is killed, the clients of so many have to ask again. */
#define CAUGHT_BATCH 32

struct caught_query {
	struct tcp_end client, server;
	unsigned int link; /* The index of the interface between the two. */
	bool is_own;       /* The client is one of this host's own programs. */
	size_t n;
	uint8_t bytes[CAUGHT_QUERY_MAX];
};

struct look_up_queue {
	int fd; /* The queue belongs to this netlink socket for as long as any process has it open. */
	int raw4, raw6; /* The second is -1 if the kernel has no IPv6. */
	uint32_t last;  /* The number of the last packet that was read. */
};

/* Takes the queue. `fd` is the socket that an earlier vipd had for it, or -1. Returns 0 or a negative errno. Call
 * look_up_queue_close() in either case, and close q->fd unless it is -1. */
int look_up_queue_open(struct look_up_queue *q, int fd);
void look_up_queue_close(struct look_up_queue *q);

/* Reads waiting queries in one system call, and returns their number. */
size_t look_up_queue_read(struct look_up_queue *q, struct caught_query ret[static CAUGHT_BATCH]);
/* Lets the kernel free all packets that were read. */
void look_up_queue_release(const struct look_up_queue *q);
/* Sends an answer of at most CAUGHT_QUERY_MAX bytes. Returns 0 or a negative errno. */
int look_up_queue_answer(const struct look_up_queue *q, const struct caught_query *query,
	const uint8_t *answer, size_t n);
/* Sends an empty answer to a socket of its own, as if that had sent the query, which must be `is_own`. Returns whether
 * the host's firewall has dropped it. That takes some 20 ms to find out; otherwise it waits for nothing. */
bool look_up_queue_is_dropped(const struct look_up_queue *q, const struct caught_query *query);
