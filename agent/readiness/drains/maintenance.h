/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What operators have drained, on all nodes: it gets no new connections until it is undrained. Pure.
 *
 * Each node keeps what is drained there in a file, and tells all others in a document (maintainer.h). Both have
 * this text, with a line for each:
 *
 *	ADDRESS PORT TASK SINCE UNTIL FORCED BY [services] [cut=TIME] [lasting]
 *
 * ADDRESS is "*" for all backends of the node. With "services" it holds for all services at that port: they are one server.
 * Later versions may add words to a line.
 */
#include "agent/base/node.h"
#include "agent/cluster/liveness.h"

#define DRAINED_BY_MAX 63 /* characters */
/* Drains of single backends on one node. Their text fits into a document, beside a drain of the whole node. */
#define DRAINED_MAX 300

struct drained {
	struct ip_addr
		address; /* of a backend, as other nodes reach it; AF_UNSPEC: the whole node */
	uint16_t port;
	uint32_t task;               /* listener_task(): another task at this port is not drained */
	bool all_services;           /* but if the task is a service, the other services are */
	bool forced;                 /* even if no other backend of the VIP takes connections */
	bool lasting;                /* it does not end when the backend leaves the table */
	uint64_t since;              /* us since 1970 */
	uint64_t until;              /* likewise; 0: until it is undrained */
	uint64_t cut;                /* likewise, when its open connections end; 0: never */
	char by[DRAINED_BY_MAX + 1]; /* "root@web1" */
	bool seen;                   /* the backend was in the table; only on its own node */
	bool lingers;                /* it has left the table since; likewise */
	struct {
		struct ip_addr agent; /* AF_UNSPEC: the drained node keeps it */
		uint64_t node;        /* 0: no vipd is known there */
	} proxy;                      /* for whom the other nodes keep it (pending_drains.h) */
};

static inline bool drained_is_by_proxy(const struct drained *d)
{
	return d->proxy.agent.family != AF_UNSPEC;
}

struct drained_list {
	size_t n;
	struct drained *list; /* owned */
};

void drained_list_done(struct drained_list *l);
/* The same node or backend. */
bool drained_is_same(const struct drained *a, const struct drained *b);
/* The entry for the same node or backend; NULL: none. */
struct drained *drained_list_find(struct drained_list l, const struct drained *what);
/* Whether a node with these drains can take this one. */
bool drained_list_has_room(struct drained_list l, const struct drained *what);
/* Reads a line. False if it is none. Whatever `by` contains, the result has only printable characters of ASCII there. */
bool drained_parse(const char *line, struct drained *ret);
/* Writes a line with its end. Caller frees. */
char *drained_format(const struct drained *d);
/* Reads all lines, and skips those that are none. */
struct drained_list drained_list_parse(const uint8_t *bytes, size_t n);
/* "" for an empty list. Caller frees. */
char *drained_list_format(const struct drained_list *l);

/* This node, in the functions below. */
#define MAINTENANCE_SELF 0
/* In place of a node: it has all drains by proxy. */
#define MAINTENANCE_ORDERS UINT64_MAX

struct maintenance;

/* Both must outlive it. */
struct maintenance *maintenance_new(const struct liveness *liveness, const struct node *node);
struct maintenance *maintenance_free(struct maintenance *m); /* takes NULL; returns NULL */

/* What is drained on a node. Takes the list over. */
void maintenance_set(struct maintenance *m, uint64_t node, struct drained_list list);
/* Empty if nothing is. Valid until the next change, like all results here. */
struct drained_list maintenance_get(const struct maintenance *m, uint64_t node);
/* The nodes on which something is drained, from 0; false after the last one. */
bool maintenance_node(const struct maintenance *m, size_t i, uint64_t *ret_node);
/* Removes what has ended by this time (us since 1970), and notes the time for maintenance_cuts(). True if something has
 * ended, or a cut has become due. */
bool maintenance_expire(struct maintenance *m, uint64_t now_us);
/* When maintenance_expire() has something to do; UINT64_MAX: never. */
uint64_t maintenance_deadline(const struct maintenance *m);

/* Whether a drain by proxy is for the node with this address. It is not for a later node there. */
bool maintenance_is_for(
	const struct maintenance *m, const struct drained *order, const struct ip_addr *agent);
/* Whether anything of this agent may be drained. `m` may be NULL. */
bool maintenance_concerns(const struct maintenance *m, const struct ip_addr *agent);
/* Why this backend of this agent is drained; NULL: it is not. `task` is its id. */
const struct drained *maintenance_find(const struct maintenance *m, const struct ip_addr *agent,
	const struct ip_addr *address, uint16_t port, const char *task);
/* Whether the cut of some drain of this backend was due at the last maintenance_expire(). */
bool maintenance_cuts(const struct maintenance *m, const struct ip_addr *agent,
	const struct ip_addr *address, uint16_t port, const char *task);
