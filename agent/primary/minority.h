/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A holder that may have been replaced takes no writes through its name. That is so while its node is in a minority of
 * the cluster, and cannot reach another server of the name: the majority may have promoted that one.
 *
 * A node that is cut off declares no host down, so it does not know who is on its side. So only the holder's own node
 * tests the other servers' ports, and says the result in its document. That reaches just the nodes on its side.
 *
 * A cluster of two has no minority. A refusal counts as reaching a server, so a split by a firewall that rejects packets
 * goes unnoticed.
 */
#include "agent/cluster/cluster.h"
#include "agent/primary/record.h"

/* ---- this node ---- */

struct minority;
struct minority *minority_new(sd_event *loop, struct cluster *cluster);
struct minority *minority_free(struct minority *m); /* takes NULL; returns NULL */

/* Begins a round. Returns since when this node is in a minority, or 0. */
nsec_t minority_begin(struct minority *m);
/* Returns whether a server's port gives no answer. The test begins with minority_end(), and goes on while each round asks. */
bool minority_misses(struct minority *m, const struct service_key *server);
void minority_end(struct minority *m);

/* ---- one name; pure ---- */

/* Initialize it with zeros. */
struct minority_name {
	nsec_t missed_since;  /* For the holder's own node; 0 while it reaches all servers. */
	nsec_t refuses_until; /* It holds only for `term`. */
	uint32_t term;
	uint32_t joint_term; /* The last term that this node has seen together with a majority. */
};

/* Returns whether the holder's own node is to say that the holder is cut off. `since` is that of minority_begin(). */
bool minority_is_cut_off(struct minority_name *n, nsec_t since, bool misses, nsec_t now);

struct minority_news {
	bool in_minority;
	bool has_company; /* Another node is up, and this vipd is old enough to know who is not. */
	bool is_cut_off;  /* The holder's node says so. */
	const struct primary_entry *holder; /* NULL if there is none. */
};
/* Returns whether this node refuses the name. */
bool minority_refuses(struct minority_name *n, const struct minority_news *news, nsec_t now);
