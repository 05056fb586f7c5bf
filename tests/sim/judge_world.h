/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Three hosts with backends of two VIPs, and one node that watches them with the real liveness.h and readiness.h. The world
 * knows what is true. The node learns it as vipd does: from the overlay, reports, tables and handshakes, a tick or two later.
 */
#include "agent/readiness/readiness.h"

#define N_HOSTS 3
#define N_VIPS 2
#define TICK (NSEC_PER_SEC / 2)
#define DEAD_CONFIRM (15 * NSEC_PER_SEC)

/* The options of a VIP. */
struct kind {
	const char *name;
	size_t n_backends; /* on the first hosts */
	bool has_backup;   /* the last backend is one */
	bool sticky;
	bool prefers; /* only the first host is in the node's zone */
};

/* A backend. */
struct server {
	bool offered, listens, passes;
	bool full;    /* its accept queue is */
	bool failing; /* it leaves requests unanswered */
};

struct host {
	/* What is true. */
	uint64_t id, incarnation;
	bool on, has_vipd;
	bool said_goodbye;
	int n_absences;   /* pauses and splits that last */
	uint64_t drained; /* since when; 0: it is not */
	struct server programs[N_VIPS];

	/* What has reached the node. */
	struct overlay_node member;      /* id 0: nothing */
	uint64_t report_id, report_life; /* who has written its last report; 0: there is none */
	struct server reported[N_VIPS], tabled[N_VIPS];
	uint64_t drained_there;
	enum port_state handshakes[N_VIPS]; /* PORT_AWAITED: there is no result */
	bool report_is_late, table_is_late; /* it has been held back for a tick */
	nsec_t silent_since;                /* as the other nodes know it; 0: it answers */
};

/* One way to keep the states. */
struct side {
	struct readiness *readiness;
	struct judgement *judgements[N_VIPS];
};

struct table {
	struct vip_table table;
	struct vip vips[N_VIPS];
	struct vip_backend backends[N_VIPS][N_HOSTS];
};

struct world {
	uint64_t random;
	nsec_t now;
	const struct kind *kinds[N_VIPS];
	bool checked[N_VIPS];
	unsigned int handshake_every; /* ticks; many in a large cluster */
	struct host hosts[N_HOSTS];
	bool gossip_blocked; /* at the node, which is cut off then */
	nsec_t deaf_until;   /* its vipd has just started, and has only its memory */

	struct node node;
	struct liveness *liveness;
	struct maintenance *maintenance;
	struct backend_options options[N_VIPS][N_HOSTS];
	struct node_zone zones[2];
	struct table tables[2]; /* used in turn */
	unsigned int n_tables;
	size_t n_unreachable;
	struct unreachable unreachable[N_VIPS * N_HOSTS];
	struct side touched; /* as in vipd: it steps and judges only what has changed */
	struct side all;     /* it steps and judges everything in each tick */
};

/* A random number below `n`. */
unsigned int world_pick(struct world *w, unsigned int n);
/* Needs `random`, `kinds`, `checked` and `handshake_every`. All works at first. */
void world_init(struct world *w);
void world_done(struct world *w);
/* Lets a tick pass, in which the node learns what it can. */
void world_tick(struct world *w);
/* The node's vipd restarts, and finds its last choice in the kernel. */
void world_restart_node(struct world *w);

static inline bool host_answers(const struct host *h)
{
	return h->on && !h->n_absences;
}

/* Whether documents of that host can reach the node. */
bool world_links(const struct world *w, const struct host *h);
/* Whether the node has a report of the vipd that runs there, and is linked to it. */
bool world_has_report(const struct world *w, const struct host *h);
bool world_is_held(const struct world *w, size_t host);
/* What a side gives the backend; NULL: its table lacks it. */
const struct ruling *world_ruling(
	const struct world *w, const struct side *side, size_t vip, size_t host);
