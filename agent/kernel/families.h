/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A name may have a VIP of each address family at a port: twins. One of them is unused if this node has an address only
 * of the other's family, or if only the other has a backend that listens. That of IPv6 also is if the other has the better
 * backend (enum prospect). That is no problem: the name leads to the other.
 * Pure.
 */
#include "agent/base/node.h"
#include "agent/readiness/judge.h"
#include "agent/table/vip_table.h"

struct desired;

struct families {
	const struct vip_table *table;
	struct pairing *pairs; /* beside each VIP; NULL: no name has had an IPv6 address */
	size_t n_hidden;
	struct ip_addr *hidden; /* families_hidden(), as of the last families_hide() */
	/* What that call has seen, and the addresses that the next one must look at. */
	int of_node;
	size_t n_silent, n_poor[PROSPECT_GOOD], n_doubts;
	struct service_key *silent, *poor[PROSPECT_GOOD];
	struct ip_addr *doubts;
};

/* Call this for each table. It must live until the next one is set. */
void families_set_table(
	struct families *f, const struct vip_table *table, const struct vip_table_diff *diff);
void families_done(struct families *f);

/* These take VIPs of that table, and NULL for `f`. */
const struct vip *families_twin(const struct families *f, const struct vip *vip);
/* It is unused because of this node's addresses. Its route would be useless, or refused. */
bool families_node_lacks(const struct families *f, const struct node *node, const struct vip *vip);
/* Why it is unused; NULL: it is not. `desired` may be NULL. */
const char *families_unused(const struct families *f, const struct node *node,
	const struct desired *desired, const struct vip *vip);

/* The addresses that names do not give out: those with an unused VIP, unless another port needs them more.
 * Sorted. Caller frees. */
struct ip_addr *families_hidden(const struct families *f, const struct node *node,
	const struct desired *desired, size_t *ret_n);
/* Brings `hidden` up to date, by what has changed since the last call. True if it is another list now. */
bool families_hide(struct families *f, const struct node *node, const struct desired *desired);
/* How many of the silent VIPs are unused. */
size_t families_count_silent(
	const struct families *f, const struct node *node, const struct desired *desired);
