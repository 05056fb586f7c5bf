/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A name can have an IPv4 and an IPv6 VIP at the same port. These are twins. A twin is unused if
 * this node has an address only in the other family, or if only the other twin has a backend
 * that listens. The IPv6 twin is also unused if the IPv4 twin has a better backend (enum
 * prospect).
 *
 * An unused VIP is no problem, because DNS hides its address and answers with the twin's. This
 * module is pure.
 *
 * If only this node cannot reach an IPv6 backend, the AAAA record stays for 3 s, because the answers may wait in a
 * queue. When a silent host with the only backend answers again, the record can be missing for a moment.
 */
#include "agent/base/node.h"
#include "agent/readiness/judge.h"
#include "agent/table/vip_table.h"

struct desired;

struct families {
	const struct vip_table *table;
	/* Each VIP of the table has an entry that finds its twin. The array is NULL until some
	 * name has an IPv6 address. */
	struct pairing *pairs;
	size_t n_hidden;
	/* DNS hides these addresses. families_hide() updates the list. */
	struct ip_addr *hidden;
	/* The remaining fields let families_hide() look only at changes. They keep the input of
	 * its last call, and in `doubts` the addresses that its next call must check. */
	int node_families;
	size_t n_silent, n_poor[PROSPECT_GOOD], n_doubts;
	struct service_key *silent, *poor[PROSPECT_GOOD];
	struct ip_addr *doubts;
};

/* Call this for each new table. The table must live until the next one is set. */
void families_set_table(
	struct families *f, const struct vip_table *table, const struct vip_table_diff *diff);
void families_done(struct families *f);

/* Returns the VIP's twin, or NULL. Here and in the next two functions, `vip` must be in
 * f->table, and `f` may be NULL. */
const struct vip *families_twin(const struct families *f, const struct vip *vip);
/* Returns whether the VIP is unused because this node has no address in its family. A route for
 * the VIP would be useless, or the kernel would refuse it. */
bool families_node_lacks(const struct families *f, const struct node *node, const struct vip *vip);
/* Returns why the VIP is unused, or NULL if it is used. `desired` may be NULL. */
const char *families_unused(const struct families *f, const struct node *node,
	const struct desired *desired, const struct vip *vip);

/* Returns the sorted addresses that DNS should hide. An address with an unused VIP is hidden,
 * unless another port of the name depends on that address. The caller frees the list. */
struct ip_addr *families_hidden(const struct families *f, const struct node *node,
	const struct desired *desired, size_t *ret_n);
/* Updates f->hidden from what has changed since the last call. Returns whether the list has
 * changed. */
bool families_hide(struct families *f, const struct node *node, const struct desired *desired);
/* Returns how many of the VIPs without a listening backend (desired->silent) are unused. */
size_t families_count_silent(
	const struct families *f, const struct node *node, const struct desired *desired);
