/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The plain clock of each host's silence. A healthy host may stand still for seconds, so each step that costs its clients more
 * waits longer. Primaries, pools and drains read it. For other backends it is news (readiness/rules.h).
 *
 * up -- down --> silent -- (HEALTH_PAUSE) --> down -- (confirm) --> confirmed -- up --> held or up -- (hold) --> up
 *
 * A node that has often gone down recently is held when it returns, for a time that doubles with each return. Only a
 * return from an absence that the majority saw counts: else this node may have been the absent one. Pure: times are
 * arguments.
 *
 * A round trip of more than 2.25 s counts as a silence. A host that loses 20 to 80 % of its packets
 * is declared down now and then.
 *
 * A host whose packets wait in a queue can be down once more: for seconds if its vipd has stood still, or for a round
 * trip if UDP is blocked or the other nodes restart. Rarely, an isolated node declares a host down that runs without
 * its vipd. A host without a running vipd that is alone on its side of a split has left after ten minutes, because
 * nobody hears its kernel.
 */
#include "agent/base/util.h"
#include "ipvs/model.h"

/* A shorter silence is rather a pause than a death. */
#define HEALTH_PAUSE (3 * NSEC_PER_SEC)
/* After a pause, a cut or a split, a node knows within this time who lives. */
#define HEALTH_RELINK (2 * NSEC_PER_SEC)
/* A timer that is so late shows that this node has stood still. */
#define HEALTH_STOOD_STILL (500 * NSEC_PER_MSEC)

enum health : uint8_t {
	HEALTH_UP,
	HEALTH_DOWN,      /* silent for HEALTH_PAUSE */
	HEALTH_CONFIRMED, /* silent for `confirm`, or shut down */
	HEALTH_HELD,      /* up again, but it flaps */
	HEALTH_SILENT,    /* it may only be pausing */
};

static inline bool health_is_silent(enum health h)
{
	return h != HEALTH_UP && h != HEALTH_HELD;
}

/* For longer than a pause. */
static inline bool health_is_down(enum health h)
{
	return h == HEALTH_DOWN || h == HEALTH_CONFIRMED;
}

enum health_report {
	HEALTH_REPORT_UP,
	HEALTH_REPORT_DOWN,        /* for the majority of the nodes */
	HEALTH_REPORT_UNREACHABLE, /* down as far as this node can tell; others may well use it */
	HEALTH_REPORT_OFF,         /* down after a goodbye, so it is no pause */
};

struct node_health {
	struct ip_addr agent;
	enum health health;
	bool reported_up;     /* the last report */
	bool return_counts;   /* the majority has seen this absence */
	nsec_t since;         /* of the last report */
	nsec_t silent_since;  /* of the last silence; before `since` if this vipd has started in it */
	bool off;             /* that silence has followed a goodbye */
	nsec_t not_before;    /* of its next step down */
	nsec_t until;         /* held until; 0: not held */
	nsec_t hold_ends;     /* the same for the last return that counted; it may be past */
	unsigned int n_flaps; /* returns that are not forgiven yet */
	nsec_t forgiven;      /* when the last one was forgiven */
	bool dropped;         /* it leaves the list with the next tick */
};

struct healths;

struct health_options {
	nsec_t confirm;  /* from down to confirmed */
	nsec_t hold;     /* the first hold; doubles up to hold_max */
	nsec_t hold_max; /* also the time after which one return is forgiven */
};

struct healths *healths_new(const struct health_options *options);
struct healths *healths_free(struct healths *h); /* takes NULL; returns NULL */

/* A node went up or down. True if this changed its health. */
bool healths_report(
	struct healths *h, const struct ip_addr *agent, enum health_report report, nsec_t now);
/* For a node that was reported down: HEALTH_PAUSE counts from `silent`. `confirm` still counts from the report, because it
 * ends connections. True if this changed its health. */
bool healths_backdate(struct healths *h, const struct ip_addr *agent, nsec_t silent, nsec_t now);
/* The next tick forgets this node, unless it is reported before. */
void healths_drop(struct healths *h, const struct ip_addr *agent);
/* This node has heard nobody for a while. No health gets worse before its node has had time to be heard again. */
void healths_postpone(struct healths *h, nsec_t now);
/* Does what is due. True if any health changed. */
bool healths_tick(struct healths *h, nsec_t now);
/* When healths_tick() has something to do; UINT64_MAX: never. */
nsec_t healths_deadline(const struct healths *h);
/* HEALTH_UP for a node that was never reported down. */
enum health healths_get(const struct healths *h, const struct ip_addr *agent);
/* All nodes that are not simply up, sorted by address; valid until the next call. */
const struct node_health *healths_list(const struct healths *h, size_t *ret_n);
