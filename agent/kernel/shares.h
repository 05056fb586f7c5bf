/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module computes weights that give each destination of a service a certain share of the new
 * connections, however many it already has. The module is pure.
 *
 * Weighted least connection makes the connections that IPVS counts proportional to the weights. So a weight is what
 * IPVS counts now, plus what the destination should get until the next reading. The kernel's totals show what it has
 * really got, and the next weights correct the difference.
 */
#include "agent/kernel/counters.h"

/* This many ended connections weigh as much as an open one: ip_vs_dest_conn_overhead(). */
#define WLC_OPEN_COST 256
/* Seconds for which IPVS counts an ended connection. */
#define WLC_MEMORY_S 120.0
/* No destination gets a greater weight than this. */
#define SHARES_FULL 1000

struct account;

/* Each service has one such state, which starts as all zeros. */
struct shares {
	nsec_t read_at;  /* The counters that were last used were read at this time. */
	nsec_t interval; /* This time passed between the last two readings. */
	double rate;     /* The service gets this many new connections per second. */
	bool measured;   /* `rate` was measured, and is not a guess. */
	double expected; /* This many new connections are expected until the next reading. */
	/* The caller sets this after an operator has changed a weight. A destination with over four times its share of the
	 * counted connections then gets no new ones. It would get one whenever the others are busy, which spoils a rollback. */
	bool is_strict;
	bool has_idle; /* The connections that have stayed open seem to be idle. */
	size_t n;
	/* Each destination with a weight has an account of its connections. The list is sorted. */
	struct account *accounts;
};

void shares_done(struct shares *s);
/* Returns whether IPVS counts any connections for this service. */
bool shares_are_counted(const struct counted *reading, const struct service_key *key);
/* Sets the weights in `svc`. `parts` has a number for each destination, and the shares are
 * proportional to these numbers. A destination with 0 keeps its weight. Nothing changes if IPVS
 * counts no connections. */
void shares_weigh(
	struct shares *s, struct service *svc, const double *parts, const struct counted *reading);
