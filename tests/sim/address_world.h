/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Three public nodes with one pool, in virtual time. The rules (agent/ingress/pool/rules.h) are the real ones, and are asked only
 * when their input has changed, or at the time that they have named. The overlay, the link and HAProxy are models, with the
 * times of the real ones. All nodes have this release.
 *
 * In a plain world the address moves by ARP, and each node has one interface and a server. In a wide one each has a public and a
 * private interface, the address may float, and the servers may be anywhere.
 */
#include "agent/ingress/pool/rules.h"

#define N_HOSTS 3
#define MS NSEC_PER_MSEC
#define SECOND NSEC_PER_SEC
#define TICK (50 * MS)
#define PAUSE_TIME (3 * SECOND)
#define LEASE (8 * SECOND)
#define SETTLE (3 * SECOND)
/* vipd warns of a server to which HAProxy has got no connection for this time. */
#define UNREACHED (20 * SECOND)

/* NOLINTBEGIN(bugprone-macro-parentheses): `h` is the name that it declares */
#define EACH_NODE(h, w) \
	for (__typeof__(&(w)->hosts[0]) h = (w)->hosts; h < (w)->hosts + N_HOSTS; h++)
/* NOLINTEND(bugprone-macro-parentheses) */

enum fault {
	FAULT_POWER,
	FAULT_GOODBYE, /* the host goes off after it */
	FAULT_PAUSE,
	FAULT_QUEUE,
	FAULT_SPLIT, /* from the others, and from its gateway */
	FAULT_DRAIN,
	FAULT_VIPD_STOPPED,
	FAULT_VIPD_FROZEN,
	FAULT_PROXY_ENDED,
	FAULT_PROXY_HANGS,
	FAULT_PORT_TAKEN, /* an update has added it */
	FAULT_PRIMARY_PORT_TAKEN,
	N_PLAIN_FAULTS,
	FAULT_CARRIER = N_PLAIN_FAULTS, /* of the public interface */
	FAULT_PUBLIC,                   /* that has a carrier, but nothing passes */
	FAULT_GATEWAY,                  /* all hosts have it at once */
	FAULT_PRIVATE,
	FAULT_OVERLAY,  /* a firewall blocks the overlay, but not the servers */
	FAULT_OUTDATED, /* the host boots after months, and cannot join */
	FAULT_WALL,     /* A firewall keeps HAProxy from all servers, and lets the overlay pass. */
	N_FAULTS,
};

/* What a vipd knows of another node. */
struct peer {
	struct candidate seen;
	enum presence contact; /* as it really is */
	nsec_t noticed_at;     /* the overlay tells that then */
	unsigned int serial;   /* of the report that it has; 0: none */
	nsec_t report_at;      /* a newer one arrives then; 0: none is on its way */
};

/* What a restart forgets. */
struct vipd {
	nsec_t started, pulse_at;
	bool has_news;
	struct proxy_record proxy;
	struct uplink_record uplink;
	struct isolation isolation;
	bool is_outdated;
	bool is_asked;
	bool has_unreached;
	nsec_t unreached_for;
	nsec_t call_at; /* when it runs address_command next */
	struct holder_memory memory;
	enum sight sight;
	struct placement place;
	bool holds;
	uint64_t since;
	nsec_t starts_at; /* HAProxy has the pool then; 0: it is not starting it */
	nsec_t leaves_at;
	nsec_t failed_at; /* to start it; 0: it has not */
	/* While it asks for the address: */
	uint64_t answers; /* on their way, a bit for each tick */
	nsec_t unanswered;
	bool was_answered;
	struct peer peers[N_HOSTS];
};

struct host {
	uint64_t id;
	nsec_t began[N_FAULTS], ends[N_FAULTS]; /* of each fault that it has; 0: it has not */
	nsec_t queue;
	bool has_pool; /* in HAProxy's files */
	bool has_server;
	nsec_t reached_server_at;
	nsec_t checks_take; /* until its HAProxy knows that the servers fail */
	/* HAProxy takes all servers for down. That follows the truth once it has been wrong for `checks_take`. */
	bool all_down;
	nsec_t wrong_for;
	nsec_t called_at; /* when it last ran address_command */
	nsec_t lease_ends;
	struct vipd vipd;
	struct candidate report;
	unsigned int serial;
};

struct world {
	nsec_t now;
	unsigned int random;
	bool traces;
	bool is_wide, floats;
	bool has_private_server;   /* on a fourth host, which never fails */
	const struct host *target; /* the provider sends a floating address there */
	size_t count;
	uint64_t version; /* of the pool */
	bool doubts; /* a node that reaches no other takes itself for cut off, as in a larger cluster */
	nsec_t changed; /* when a fault last began or ended, or a node got the pool */
	struct host hosts[N_HOSTS];
};

static inline bool host_has(const struct host *h, enum fault f)
{
	return h->began[f] != 0;
}

static inline bool host_is_awake(const struct host *h)
{
	return !host_has(h, FAULT_POWER) && !host_has(h, FAULT_PAUSE);
}

static inline bool host_runs_vipd(const struct host *h)
{
	return host_is_awake(h) && !host_has(h, FAULT_VIPD_STOPPED) &&
	       !host_has(h, FAULT_VIPD_FROZEN);
}

static inline bool hosts_are_connected(const struct host *a, const struct host *b)
{
	return host_is_awake(a) && host_is_awake(b) &&
	       host_has(a, FAULT_SPLIT) == host_has(b, FAULT_SPLIT);
}

static inline bool host_is_online(const struct host *h)
{
	return !host_has(h, FAULT_CARRIER) && !host_has(h, FAULT_PUBLIC);
}

static inline bool host_is_in_overlay(const struct host *h)
{
	return !host_has(h, FAULT_PRIVATE) && !host_has(h, FAULT_OVERLAY) &&
	       !host_has(h, FAULT_OUTDATED);
}

static inline bool peer_is_heard(const struct peer *p)
{
	return p->contact == PRESENCE_UP && p->seen.presence == PRESENCE_UP;
}

/* In its kernel. */
static inline bool world_has_address(const struct world *w, const struct host *h)
{
	return h->lease_ends > w->now;
}

void world_init(struct world *w, unsigned int seed, bool traces);
/* Makes a new world a wide one. */
void world_widen(struct world *w);
bool world_reaches_server(const struct world *w, const struct host *h);
/* From 0 to n - 1. */
unsigned int world_draw(struct world *w, unsigned int n);
/* It does nothing if the host cannot have that fault now. */
void world_begin_fault(struct world *w, struct host *h, enum fault f, nsec_t duration);
void world_tick(struct world *w);
