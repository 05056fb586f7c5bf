/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Who may have an address. A cluster's tasks belong to many people, and any label can name any address, so each
 * address has one owner at a time. docs/reference/names.md has the rules in the words of an operator. In short, the first of
 * these that applies decides:
 *
 *   1. Addresses of nodes (masters, members of the overlay, agents) are nobody's. What the operator's own rules name
 *      (allow.h) is for those that they say.
 *   2. Who had an address keeps it: an IP VIP's framework, or a named VIP. Also for OWNERS_KEPT after its last task
 *      has ended.
 *   3. The range of named VIPs is for named VIPs.
 *   4. A backend's address is for that backend.
 *   5. Of several that come at once, a hash with the cluster's key decides, which nobody can aim at.
 *
 * An IP VIP that does not get its address is refused. A named VIP always gets one: its home (names.h) if that is
 * free, else the next free one. And a name has one owner as well: the framework of just that name. `Marathon!`
 * becomes `marathon` in a DNS name, but the VIPs of `marathon` are not its own: its names get a suffix.
 *
 * A function of its arguments: nodes that know the same previous owners, and have the same key, decide alike.
 *
 * Tasks and services get their addresses in two steps (merge.h). Tasks keep off what services have, and services get
 * what is left.
 *
 * Names that nodes offer themselves have no previous owners, because there may be no publisher who remembers them for all.
 * Of those that collide, the one that has been offered longest comes first. So nodes decide alike whenever they have joined.
 */
#include <stdatomic.h>

#include "agent/table/allow.h"
#include "agent/table/vip_table.h"

/* How long an address is kept for an owner without tasks, in s: longer than a deployment, a fail-over or the
 * start of a whole cluster takes; not so long that a move to another framework is a matter of days. */
#define OWNERS_KEPT 900
/* For how many addresses without tasks that is done, all together and of one framework: more than an honest one has.
 * Who makes new VIPs all the time loses only its own. */
#define OWNERS_KEPT_MAX 100000
#define OWNERS_KEPT_FRAMEWORK_MAX 30000

struct owner_claim {
	const char *
		name; /* "redis.marathon"; NULL: an IP VIP. Another one afterwards, if that is not its own */
	const char *framework, *framework_id;
	struct ip_addr
		address; /* an IP VIP's. Of a named one only the family, and afterwards what it got:
				 * AF_UNSPEC if the range is full */
	bool given;      /* an IP VIP's, by an `allow` rule: to all that claim the address, then */
	/* Since when nodes offer this name themselves, in s since 1970; 0: tasks have it, or it is not known. */
	uint64_t since;
	enum refusal refused; /* afterwards */
};

struct owners_input {
	size_t n_claims; /* each address and framework id, or name, framework and family, once */
	struct owner_claim *claims;
	size_t n_previous;
	const struct vip_owner *previous; /* sorted by address, each once */
	size_t n_nodes, n_backends;
	const struct ip_addr *nodes, *backends; /* sorted */
	size_t n_held;
	const struct ip_addr *held; /* by owners whose claims are not among these; sorted */
	struct address_set others;  /* as in struct vip_table_options */
	struct address_range range4, range6;
	uint8_t key[16];
	uint64_t now;        /* s since 1970 */
	struct arena *arena; /* of new names and of the result */
};

/* Decides all claims. Returns the previous owners that have none any more and whose addresses are kept for them; sorted
 * by address. */
struct vip_owner *owners(const struct owners_input *in, size_t *ret_n);

/* The owners of all addresses of a table, those without tasks included, but not of names that nodes offer; sorted by
 * address, each once. Texts are the table's. */
struct vip_owner *owners_of(const struct vip_table *t, struct arena *arena, size_t *ret_n);

/* The same of two tables: the framework `zone` as `services` has it, and all others as `tasks` has them. Each
 * may be NULL; without a zone `tasks` has all. */
struct vip_owner *owners_of_both(const struct vip_table *tasks, const struct vip_table *services,
	const char *zone, struct arena *arena, size_t *ret_n);
/* With its texts, but without a wish. */
struct vip_owner owners_copy(struct arena *arena, const struct vip_owner *o);
/* Sorts by address, and keeps one owner of each. Returns how many are left. */
size_t owners_sort(struct vip_owner *list, size_t n);
/* A backend of the VIP's owner; NULL: all are refused. */
const struct vip_backend *owners_first_granted(const struct vip *vip);
/* Whether an address that the table (may be NULL) keeps for a former owner is free by now. Somebody may wait for it. */
bool owners_have_expired(const struct vip_table *t, uint64_t now);

/* How much one framework, and all together, can have in the table. A task costs whoever starts it nothing, but each
 * VIP costs every node memory and time. 0: any number. */
struct owners_budget {
	uint64_t vips, backends, framework_vips, framework_backends;
	uint64_t vip_backends; /* of one framework behind one VIP */
	/* For a framework of Mesos, where its budget is 0. The services of all hosts are not one tenant. */
	uint64_t tenant_vips, tenant_backends;
};

/* Whether so many fit into a table, even if one framework has them all. */
bool owners_budget_has_room(const struct owners_budget *max, size_t n_vips, size_t n_backends);

/* What decisions are based on beside the claims. Never changed once it is shared; any thread may hold it. */
struct owners_basis {
	atomic_uint refs;
	struct vip_table *previous; /* the last table of tasks; NULL: none */
	struct vip_table *in_force; /* the last one with the services; a reference, or NULL */
	bool previous_is_merged;    /* the offers will join `previous` in one table */
	struct owners_basis *whose; /* `nodes` and `allow` belong to that one; NULL: to this one */
	size_t n_nodes;
	struct ip_addr *nodes; /* masters and members; sorted */
	uint8_t key[16];
	struct allow *allow; /* NULL: no rules; freed with it */
	uint64_t rules;      /* a checksum of their text */
	struct owners_budget budget;
};

/* Takes over a reference to `previous` (may be NULL), and `nodes`. */
struct owners_basis *owners_basis_new(
	struct vip_table *previous, struct ip_addr *nodes, size_t n_nodes);
/* The same basis for offers that will be merged with `tasks`, after the table `in_force`. Both may be NULL. It takes
 * references of its own. */
struct owners_basis *owners_basis_with(
	struct owners_basis *b, struct vip_table *tasks, struct vip_table *in_force);
struct owners_basis *owners_basis_ref(struct owners_basis *b);   /* takes NULL; returns b */
struct owners_basis *owners_basis_unref(struct owners_basis *b); /* takes NULL; returns NULL */
