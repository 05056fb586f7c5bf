/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Named offers get their VIP's address once all names are known, since names may collide. Then the offers are
 * sorted, and runs of one key are a VIP.
 */
#include "agent/table/vip_table.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/epoch.h"
#include "agent/base/strset.h"
#include "agent/base/util.h"
#include "agent/table/names.h"
#include "agent/table/owners.h"
#include "agent/table/reject.h"
#include "agent/table/vip_label.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct builder {
	struct offers *offers;
	struct vip_table_options options;
	struct arena *arena;        /* the table's */
	struct arena *scratch;      /* gone when the table is built */
	const char **dns;           /* by number of name: with the suffix */
	struct owners_basis *basis; /* NULL: these offers are a world of their own */
	size_t n_left;
	struct vip_owner *left;
	size_t n_claims;
	struct offer *claims; /* those of the offers that are still in the running */
};

static const struct offerer *offerer_of(const struct builder *b, const struct offer *c)
{
	return &b->offers->by[c->by];
}

static const struct offering_framework *framework_of(const struct builder *b, const struct offer *c)
{
	return &b->offers->frameworks[offerer_of(b, c)->framework];
}

/* ---- names ---- */

static int entry_cmp(const void *a, const void *b)
{
	return strcmp(((const struct names_entry *)a)->name, ((const struct names_entry *)b)->name);
}

/* The addresses of IP VIPs, which names must keep off. */
static struct ip_addr *taken_addresses(struct builder *b, size_t *ret_n)
{
	struct ip_addr *taken;
	size_t n = 0;

	for (size_t i = 0; i < b->n_claims; i++)
		n += b->claims[i].name == OFFER_NO_NAME;
	taken = arena_array(b->scratch, n, sizeof *taken);
	*ret_n = 0;
	for (size_t i = 0; i < b->n_claims; i++)
		if (b->claims[i].name == OFFER_NO_NAME)
			taken[(*ret_n)++] = b->claims[i].key.address;
	return taken;
}

static void reject_full(struct builder *b, const char *name, uint8_t family)
{
	reject_add(&b->offers->rejects, &(struct rejection){.reason = REJECT_LABEL, .value = name},
		"the %s range of named VIPs is full", family == AF_INET ? "IPv4" : "IPv6");
}

/* Gives the names with backends of one family their addresses. */
static void allocate_family(struct builder *b, const struct address_range *range,
	const struct ip_addr *taken, size_t n_taken)
{
	uint8_t family = range->min.family;
	struct names_entry *entries = arena_array(b->scratch, b->offers->names.n, sizeof *entries);
	bool *wanted = arena_alloc(b->scratch, b->offers->names.n);
	struct ip_addr *found = arena_array(b->scratch, b->offers->names.n, sizeof *found);
	size_t n = 0;

	for (size_t i = 0; i < b->n_claims; i++)
		if (b->claims[i].name != OFFER_NO_NAME && b->claims[i].key.address.family == family)
			wanted[b->claims[i].name] = true;
	for (size_t i = 0; i < b->offers->names.n; i++)
		if (wanted[i])
			entries[n++] = (struct names_entry){
				.name = b->offers->names.strings[i], .number = (uint32_t)i};
	qsort(entries, n, sizeof *entries, entry_cmp);
	names_allocate(entries, n, taken, n_taken, range);
	for (size_t i = 0; i < n; i++) {
		found[entries[i].number] = entries[i].address;
		if (entries[i].address.family == AF_UNSPEC)
			reject_full(b, entries[i].name, family);
	}
	for (size_t i = 0; i < b->n_claims; i++)
		if (b->claims[i].name != OFFER_NO_NAME && b->claims[i].key.address.family == family)
			b->claims[i].key.address = found[b->claims[i].name];
}

/* Names that found no address lose their claims. */
static void drop_unplaced(struct builder *b)
{
	size_t n = 0;

	for (size_t i = 0; i < b->n_claims; i++)
		if (b->claims[i].key.address.family != AF_UNSPEC)
			b->claims[n++] = b->claims[i];
	b->n_claims = n;
}

static void allocate_names(struct builder *b)
{
	size_t n_taken;
	struct ip_addr *taken = taken_addresses(b, &n_taken);

	allocate_family(b, &b->options.range4, taken, n_taken);
	allocate_family(b, &b->options.range6, taken, n_taken);
}

/* ---- owners ---- */

/* The claims of one owner: those to an IP VIP's address by one framework, or those to one name. */
struct owner_key {
	struct ip_addr address; /* of a name only the family */
	uint8_t unused[3];      /* no padding: it is hashed */
	uint32_t name, framework, framework_id;
};

struct owning {
	struct strset texts, keys;
	struct owner_claim *claims; /* by number of key */
	uint32_t *owner;            /* by claim: number of its key */
};

static uint32_t find_owner(const struct builder *b, struct owning *o, size_t i)
{
	const struct offer *c = &b->claims[i];
	const struct offering_framework *f = framework_of(b, c);
	struct owner_key key = {.address = c->key.address, .name = c->name};

	if (i && !c[-1].refused && c[-1].name == c->name && framework_of(b, c - 1) == f &&
		ip_addr_equal(&c[-1].key.address, &c->key.address))
		return o->owner[i - 1];
	if (c->name == OFFER_NO_NAME)
		key.framework_id = offerer_of(b, c)->framework;
	else
		key.framework = strset_add(&o->texts, f->name, strlen(f->name));
	return strset_add(&o->keys, &key, sizeof key);
}

static void note_owner(struct builder *b, struct owning *o, size_t i)
{
	const struct offer *c = &b->claims[i];
	const struct offering_framework *f = framework_of(b, c);
	uint64_t since = offerer_of(b, c)->since;
	size_t n = o->keys.n;

	o->owner[i] = find_owner(b, o, i);
	if (o->owner[i] < n) {
		struct owner_claim *claim = &o->claims[o->owner[i]];

		claim->since = since < claim->since ? since : claim->since;
		return;
	}
	*ARRAY_ADD(o->claims, n) = (struct owner_claim){
		.name = c->name == OFFER_NO_NAME ? NULL : b->offers->names.strings[c->name],
		.framework = f->name,
		.framework_id = f->id,
		.given = c->given,
		.since = since,
		.address = c->key.address};
}

static struct ip_addr *backends_addresses(struct builder *b, size_t *ret_n)
{
	size_t n = 2 * b->n_claims;
	struct ip_addr *list = arena_array(b->scratch, n + b->offers->n_backends, sizeof *list);

	for (size_t i = 0; i < b->n_claims; i++) {
		list[2 * i] = b->claims[i].address;
		/* All nodes must give out the same addresses, and only one knows a service's container. */
		list[2 * i + 1] = framework_of(b, &b->claims[i])->of_services
					  ? b->claims[i].address
					  : b->claims[i].local_address;
	}
	for (size_t i = 0; i < b->offers->n_backends; i++)
		list[n++] = b->offers->backends[i];
	*ret_n = addresses_sort(list, n);
	return list;
}

/* Masters, members and agents. */
static struct ip_addr *nodes_addresses(struct builder *b, size_t *ret_n)
{
	size_t n = b->offers->n_agents;
	struct ip_addr *list = arena_array(b->scratch, n + b->basis->n_nodes, sizeof *list);

	for (size_t i = 0; i < n; i++)
		list[i] = b->offers->agents[i];
	for (size_t i = 0; i < b->basis->n_nodes; i++)
		list[n++] = b->basis->nodes[i];
	*ret_n = addresses_sort(list, n);
	return list;
}

/* Notes the addresses that the other side has in `t`: services for tasks, and tasks for services. */
static void note_held(struct builder *b, const struct vip_table *t, struct owners_input *in)
{
	struct ip_addr *held = arena_array(b->scratch, t->n_vips, sizeof *held);
	size_t n = 0;

	for (size_t i = 0; i < t->n_vips; i++) {
		const struct vip_backend *first = owners_first_granted(&t->vips[i]);

		if (first &&
			vip_backend_is_service(first, b->options.zone) != b->options.of_services)
			held[n++] = t->vips[i].key.address;
	}
	in->held = held;
	in->n_held = addresses_sort(held, n);
}

/* Also former ones, whose addresses may be kept. */
static bool has_services(const struct builder *b)
{
	size_t n = b->n_claims;

	if (n == 0)
		(void)owners_of_both(NULL, b->basis->in_force, b->options.zone, b->scratch, &n);
	return n > 0;
}

static void find_previous(struct builder *b, struct owners_input *in)
{
	const struct owners_basis *basis = b->basis;
	/* Without services there is nothing to decide, and a table of tasks knows its own owners. */
	const struct vip_table *tasks =
		basis->previous_is_merged && !has_services(b) ? NULL : basis->previous;
	const struct vip_table *other = b->options.of_services ? tasks : basis->in_force;

	in->previous = owners_of_both(tasks, basis->in_force,
		basis->in_force ? b->options.zone : NULL, b->scratch, &in->n_previous);
	if (other)
		note_held(b, other, in);
}

static void decide(struct builder *b, struct owning *o)
{
	struct owners_input in = {.n_claims = o->keys.n,
		.claims = o->claims,
		.others = b->options.others,
		.range4 = b->options.range4,
		.range6 = b->options.range6,
		.now = b->offers->now,
		.arena = b->arena};

	find_previous(b, &in);
	in.nodes = nodes_addresses(b, &in.n_nodes);
	for (size_t i = 0; i < in.n_claims && !in.backends; i++)
		if (!in.claims[i].name) /* they matter only to IP VIPs */
			in.backends = backends_addresses(b, &in.n_backends);
	memcpy(in.key, b->basis->key, sizeof in.key);
	b->left = owners(&in, &b->n_left);
}

static void take_decision(struct builder *b, struct offer *c, const struct owner_claim *owner)
{
	c->refused = owner->refused;
	if (c->name == OFFER_NO_NAME)
		return;
	if (owner->name != b->offers->names.strings[c->name])
		c->name = strset_add(&b->offers->names, owner->name, strlen(owner->name));
	c->key.address = owner->refused ? (struct ip_addr){0} : owner->address;
}

static void reject_unplaced(struct builder *b, const struct owner_claim *c)
{
	if (c->name && (c->refused || c->address.family == AF_UNSPEC))
		reject_add(&b->offers->rejects,
			&(struct rejection){.reason = REJECT_LABEL,
				.framework = c->framework,
				.value = c->name},
			"%s",
			c->refused ? "the name belongs to another framework"
				   : "the range of named VIPs is full");
}

/* Gives addresses to those who may have them. */
static void find_owners(struct builder *b)
{
	struct owning o = {.owner = arena_array(b->scratch, b->n_claims, sizeof *o.owner)};

	strset_init(&o.texts, b->scratch);
	strset_init(&o.keys, b->scratch);
	for (size_t i = 0; i < b->n_claims; i++)
		if (!b->claims[i].refused)
			note_owner(b, &o, i);
	decide(b, &o);
	for (size_t i = 0; i < b->n_claims; i++)
		if (!b->claims[i].refused)
			take_decision(b, &b->claims[i], &o.claims[o.owner[i]]);
	for (size_t i = 0; i < o.keys.n; i++)
		reject_unplaced(b, &o.claims[i]);
	strset_done(&o.texts);
	strset_done(&o.keys);
	free(o.claims);
}

static void place_claims(struct builder *b)
{
	if (b->basis)
		find_owners(b);
	else
		allocate_names(b);
	drop_unplaced(b);
	b->dns = arena_array(b->scratch, b->offers->names.n, sizeof *b->dns);
	for (size_t i = 0; i < b->offers->names.n; i++)
		b->dns[i] = names_whole(b->offers->names.strings[i], b->options.zone, b->arena);
}

/* ---- the table ---- */

static int address_port_cmp(
	const struct ip_addr *a, uint16_t a_port, const struct ip_addr *b, uint16_t b_port)
{
	int r = ip_addr_cmp(a, b);

	return r ? r : (int)a_port - (int)b_port;
}

int vip_backend_cmp(const void *pa, const void *pb)
{
	const struct vip_backend *a = pa, *b = pb;

	return address_port_cmp(&a->address, a->port, &b->address, b->port);
}

/* The greater, the less its node knows of the backend. */
static int absence_of(const struct builder *b, const struct offer *c)
{
	const struct backend_notes *n = notes_or_none(offerer_of(b, c)->notes);

	return 2 * n->orphaned + n->stale;
}

/* By key, then endpoint; of equal endpoints the one that stays comes first. */
static int claim_cmp(const void *pa, const void *pb, void *builder)
{
	const struct offer *a = pa, *b = pb;
	int r;

	if (a->order != b->order)
		return a->order < b->order ? -1 : 1;
	r = service_key_cmp(&a->key, &b->key);
	if (!r)
		r = address_port_cmp(&a->address, a->port, &b->address, b->port);
	if (!r && !a->refused != !b->refused)
		r = a->refused ? 1 : -1;
	if (!r)
		r = COMPARE(absence_of(builder, a), absence_of(builder, b));
	if (!r && a->weight != b->weight)
		r = a->weight > b->weight ? -1 : 1;
	if (!r)
		r = COMPARE(notes_or_none(offerer_of(builder, a)->notes)->crashed,
			notes_or_none(offerer_of(builder, b)->notes)->crashed);
	if (!r)
		r = COMPARE(offerer_of(builder, a)->unconfirmed, offerer_of(builder, b)->unconfirmed);
	if (!r)
		r = COMPARE(offerer_of(builder, a)->failing, offerer_of(builder, b)->failing);
	if (r)
		return r;
	r = strcmp(offerer_of(builder, a)->task, offerer_of(builder, b)->task);
	return r ? r : strcmp(framework_of(builder, a)->name, framework_of(builder, b)->name);
}

static struct vip_backend make_backend(struct builder *b, const struct offer *claim)
{
	const struct offerer *t = offerer_of(b, claim);
	const struct offering_framework *f = framework_of(b, claim);

	return (struct vip_backend){.address = claim->address,
		.port = claim->port,
		.local_address = claim->local_address,
		.local_port = claim->local_port,
		.weight = claim->weight,
		.weight_reason = claim->weight_reason,
		.refused = claim->refused,
		.by_marathon = t->by_marathon,
		.checked = t->checked,
		.unconfirmed = t->unconfirmed,
		.failing = t->failing,
		.remembered = t->remembered,
		.options = t->options,
		.notes = t->notes,
		.agent = *t->agent,
		.task = t->task,
		.framework = f->name,
		.framework_id = f->id};
}

/* How many claims from this one on are to the same VIP. */
static size_t run_length(const struct builder *b, size_t i)
{
	size_t end = i + 1;

	while (end < b->n_claims && service_key_equal(&b->claims[end].key, &b->claims[i].key))
		end++;
	return end - i;
}

static void add_vip(struct builder *b, const struct offer *claims, size_t n, struct vip *vip)
{
	*vip = (struct vip){
		.key = claims->key, .backends = arena_reserve(b->arena, n, sizeof *vip->backends)};
	for (size_t i = 0; i < n; i++) {
		if (claims[i].name != OFFER_NO_NAME) { /* others with this address are refused */
			vip->name = b->dns[claims[i].name];
			vip->wish = b->offers->wishes ? b->offers->wishes[claims[i].name] : NULL;
		}
		if (i && address_port_cmp(&claims[i].address, claims[i].port,
				 &claims[i - 1].address, claims[i - 1].port) == 0)
			continue;
		vip->backends[vip->n_backends++] = make_backend(b, &claims[i]);
	}
}

/* Agents whose tasks may still be missing: those that have just registered, and the recovered ones, but for those at
 * whose address an agent has registered, under a new id perhaps. Names are not resolved: an agent was reached at its pid's address, and a
 * name may have another one, or none yet. `agents` is sorted. */
static void keep_recovered(
	struct builder *b, const struct ip_addr *agents, size_t n_agents, struct vip_table *t)
{
	const struct offers *o = b->offers;

	t->recovered =
		arena_array(b->arena, o->n_returning + o->n_recovered, sizeof(*t->recovered));
	for (size_t i = 0; i < o->n_returning; i++)
		t->recovered[t->n_recovered++] = o->returning[i];
	for (size_t i = 0; i < o->n_recovered; i++) {
		const struct ip_addr *a = &o->recovered[i];

		t->n_recovered_nowhere += a->family == AF_UNSPEC;
		if (!addresses_have(agents, n_agents, a))
			t->recovered[t->n_recovered++] = *a;
	}
	t->n_recovered = addresses_sort(t->recovered, t->n_recovered);
}

/* All agents' addresses, for who must know which addresses are nodes. */
static void keep_agents(struct builder *b, struct vip_table *t)
{
	struct offers *o = b->offers;
	size_t n = addresses_sort(o->agents, o->n_agents);

	keep_recovered(b, o->agents, n, t);
	t->agents = arena_array(b->arena, n + t->n_recovered, sizeof(*t->agents));
	for (size_t i = 0; i < n; i++)
		t->agents[i] = o->agents[i];
	for (size_t i = 0; i < t->n_recovered; i++)
		t->agents[n + i] = t->recovered[i];
	t->n_agents = addresses_sort(t->agents, n + t->n_recovered);
}

int unreachable_task_cmp(const void *pa, const void *pb)
{
	const struct unreachable_task *a = pa, *b = pb;
	int r = strcmp(a->framework_id, b->framework_id);

	return r ? r : strcmp(a->task, b->task);
}

/* Protocol, family, 32 bits of the address, and the port if those are all. */
static uint64_t order_of(const struct service_key *key)
{
	const uint8_t *a = key->address.bytes;
	uint32_t high = (uint32_t)a[0] << 24 | (uint32_t)a[1] << 16 | (uint32_t)a[2] << 8 | a[3];

	return (uint64_t)key->protocol << 56 | (uint64_t)key->address.family << 48 |
	       (uint64_t)high << 16 | (key->address.family == AF_INET ? key->port : 0);
}

static void sort_claims(struct builder *b)
{
	bool sorted = true;

	for (size_t i = 0; i < b->n_claims; i++) {
		b->claims[i].order = order_of(&b->claims[i].key);
		sorted = sorted && (i == 0 || claim_cmp(&b->claims[i - 1], &b->claims[i], b) <= 0);
	}
	if (!sorted)
		qsort_r(b->claims, b->n_claims, sizeof *b->claims, claim_cmp, b);
}

/* ---- budgets ---- */

struct spent {
	uint64_t vips, backends;
	size_t run;      /* the VIP that was counted last: the index of its first claim, plus 1 */
	uint64_t in_run; /* backends of that VIP */
};

enum fate : uint8_t { FATE_OLD, FATE_NEW, FATE_KEPT, FATE_OUT };

struct spending {
	struct owners_budget max;
	struct spent all, *by_framework;
	enum fate *fates; /* by claim */
};

static void reject_excess(struct builder *b, const struct offer *c, const char *budget)
{
	const struct offerer *t = offerer_of(b, c);
	char key[SERVICE_KEY_STRLEN];

	reject_add(&b->offers->rejects,
		&(struct rejection){.reason = REJECT_BUDGET,
			.task = t->task,
			.framework = framework_of(b, c)->name,
			.key = "VIP",
			.value = c->name == OFFER_NO_NAME ? service_key_format(&c->key, key)
							  : b->offers->names.strings[c->name]},
		"more than %s in vipd.conf", budget);
}

static struct spent *spent_by(struct builder *b, struct spending *s, const struct offer *c)
{
	return &s->by_framework[offerer_of(b, c)->framework];
}

static bool exceeds(uint64_t spent, uint64_t budget)
{
	return budget && spent >= budget;
}

/* The budget that has no room for one more backend of this VIP; NULL: all have. */
static const char *budget_over(const struct owners_budget *max, const struct spent *own,
	const struct spent *all, size_t run)
{
	if (own->run != run && exceeds(own->vips, max->framework_vips))
		return "max_framework_vips";
	if (all->run != run && exceeds(all->vips, max->vips))
		return "max_vips";
	if (own->run == run && exceeds(own->in_run, max->vip_backends))
		return "max_vip_backends";
	if (exceeds(own->backends, max->framework_backends))
		return "max_framework_backends";
	return exceeds(all->backends, max->backends) ? "max_backends" : NULL;
}

static void count_vip(struct spent *s, size_t run, bool is_new)
{
	s->vips += is_new && s->run != run;
	s->in_run = s->run == run ? s->in_run + 1 : 1;
	s->run = run;
}

/* Counts those claims of a VIP, `n` from `first` on, that have this fate. Each counts for its own framework: others can claim
 * the same address, and are refused, but must not use up what its owner may have. */
static void spend(struct builder *b, struct spending *s, size_t first, size_t n, enum fate fate)
{
	const char *over = NULL;

	for (size_t i = first; i < first + n; i++)
		if (s->fates[i] == FATE_KEPT) {
			count_vip(spent_by(b, s, &b->claims[i]), first + 1, false);
			count_vip(&s->all, first + 1, false);
		}
	for (size_t i = first; i < first + n; i++) {
		struct spent *own = spent_by(b, s, &b->claims[i]);
		const char *budget;

		if (s->fates[i] != fate)
			continue;
		budget = budget_over(&s->max, own, &s->all, first + 1);
		s->fates[i] = budget ? FATE_OUT : FATE_KEPT;
		if (budget && !over)
			reject_excess(b, &b->claims[i], over = budget);
		if (budget)
			continue;
		count_vip(own, first + 1, true);
		count_vip(&s->all, first + 1, true);
		own->backends++;
		s->all.backends++;
	}
}

/* Which claims of a VIP were there before. Of equal endpoints only the first counts, as in add_vip(). */
static void find_old(const struct builder *b, struct spending *s, size_t first, size_t n)
{
	const struct vip_table *before =
		b->options.of_services ? b->basis->in_force : b->basis->previous;
	const struct vip *vip = before ? vip_table_find(before, &b->claims[first].key) : NULL;
	size_t k = 0;

	for (size_t i = first; i < first + n; i++) {
		const struct offer *c = &b->claims[i];
		int r = 1;

		while (vip && k < vip->n_backends &&
			(r = address_port_cmp(&vip->backends[k].address, vip->backends[k].port,
				 &c->address, c->port)) < 0)
			k++;
		s->fates[i] = r == 0 ? FATE_OLD : FATE_NEW;
		if (i > first &&
			address_port_cmp(&c->address, c->port, &c[-1].address, c[-1].port) == 0)
			s->fates[i] = FATE_OUT;
	}
}

/* Backends that were there before come first, so the newest are left out. */
static void keep_budgets(struct builder *b)
{
	struct spending s = {.by_framework = arena_array(b->scratch,
				     b->offers->framework_ids.n, sizeof *s.by_framework),
		.fates = arena_array(b->scratch, b->n_claims, sizeof *s.fates),
		.max = b->basis->budget};
	size_t n, n_kept = 0;

	if (!b->options.of_services) {
		s.max.framework_vips = s.max.framework_vips ?: s.max.tenant_vips;
		s.max.framework_backends = s.max.framework_backends ?: s.max.tenant_backends;
	}
	if (!exceeds(b->n_claims, s.max.vip_backends) &&
		owners_budget_has_room(&s.max, b->n_claims, b->n_claims))
		return;
	for (size_t i = 0; i < b->n_claims; i += n) {
		n = run_length(b, i);
		find_old(b, &s, i, n);
		spend(b, &s, i, n, FATE_OLD);
	}
	for (size_t i = 0; i < b->offers->framework_ids.n; i++)
		s.by_framework[i].run = 0;
	for (size_t i = 0; i < b->n_claims; i += n) {
		n = run_length(b, i);
		spend(b, &s, i, n, FATE_NEW);
	}
	for (size_t i = 0; i < b->n_claims; i++)
		if (s.fates[i] == FATE_KEPT)
			b->claims[n_kept++] = b->claims[i];
	b->n_claims = n_kept;
}

static void fill_table(struct builder *b, struct vip_table *t)
{
	struct offers *o = b->offers;

	sort_claims(b);
	if (b->basis)
		keep_budgets(b);
	for (size_t i = 0; i < b->n_claims; i += run_length(b, i))
		t->n_vips++;
	t->vips = arena_array(b->arena, t->n_vips, sizeof *t->vips);
	for (size_t i = 0, k = 0, n; i < b->n_claims; i += n) {
		n = run_length(b, i);
		add_vip(b, b->claims + i, n, &t->vips[k++]);
	}
	keep_agents(b, t);
	t->zones = zones_new(b->arena, o->zones, o->n_zones);
	t->unreachable = o->unreachable;
	t->n_unreachable = o->n_unreachable;
	if (t->n_unreachable)
		qsort(t->unreachable, t->n_unreachable, sizeof *t->unreachable,
			unreachable_task_cmp);
	t->master = o->master;
	t->n_left = b->n_left;
	t->left = b->left;
	t->n_tasks_seen = o->n_tasks_seen;
	t->n_tasks = o->n_tasks;
	t->n_bytes = o->n_bytes;
	memcpy(t->digest, o->digest, sizeof t->digest);
	memcpy(t->n_rejected, o->rejects.n_rejected, sizeof t->n_rejected);
	t->n_rejections = o->rejects.n;
	t->rejections = o->rejects.list;
	t->n_idle = o->n_idle;
	t->idle = o->n_idle ? arena_copy(b->arena, o->idle, o->n_idle * sizeof(*o->idle)) : NULL;
	t->arena = b->arena;
}

static void builder_init(
	struct builder *b, struct offers *offers, const struct vip_table_options *options)
{
	*b = (struct builder){.offers = offers,
		.arena = offers->arena,
		.scratch = offers->scratch,
		.basis = offers->basis,
		.n_claims = offers->n,
		.claims = offers->list};
	if (options)
		b->options = *options;
	if (b->options.range4.min.family == AF_UNSPEC)
		b->options.range4 = names_default_range(AF_INET);
	if (b->options.range6.min.family == AF_UNSPEC)
		b->options.range6 = names_default_range(AF_INET6);
}

struct vip_table *vip_table_build(struct offers *offers, const struct vip_table_options *options)
{
	struct vip_table *t = xcalloc(1, sizeof *t);
	struct builder b;

	builder_init(&b, offers, options);
	place_claims(&b);
	fill_table(&b, t);
	offers->arena = NULL; /* the table's now */
	offers_free(offers);
	return t;
}

struct vip_table *vip_table_share(struct vip_table *t)
{
	if (t)
		atomic_fetch_add(&t->n_shares, 1);
	return t;
}

struct vip_table *vip_table_free(struct vip_table *t)
{
	if (!t || atomic_fetch_sub(&t->n_shares, 1) > 0)
		return NULL;
	vip_table_free(t->pools);
	vip_table_free(t->tasks);
	vip_table_free(t->lender);
	epoch_free(t->epoch);
	arena_free(t->arena);
	free(t);
	return NULL;
}

/* ---- finding ---- */

size_t vip_table_count_backends(const struct vip_table *t)
{
	size_t n = 0;

	if (t && t->step.number)
		return t->step.n_backends;
	for (size_t i = 0; t && i < t->n_vips; i++)
		n += t->vips[i].n_backends;
	return n;
}

bool vip_table_has_unreachable(const struct vip_table *t)
{
	return t && (t->n_kept[KEPT_UNREACHABLE] > 0 || vip_table_has_unreachable(t->pools));
}

static const struct vip *first_at(
	const struct vip_table *t, const struct ip_addr *a, uint8_t protocol)
{
	const struct service_key key = {*a, 0, protocol};
	size_t i = array_lower_bound(t->vips, t->n_vips, sizeof(*t->vips), &key, array_cmp_service);

	return i < t->n_vips && ip_addr_equal(&t->vips[i].key.address, a) ? &t->vips[i] : NULL;
}

bool vip_table_has_address(const struct vip_table *t, const struct ip_addr *a, uint8_t protocol)
{
	return first_at(t, a, protocol);
}

const struct vip *vip_table_next_at(
	const struct vip_table *t, const struct ip_addr *a, const struct vip *last)
{
	if (!last)
		return first_at(t, a, IPPROTO_TCP) ?: first_at(t, a, IPPROTO_UDP);
	if (last + 1 < t->vips + t->n_vips && ip_addr_equal(&last[1].key.address, a))
		return last + 1;
	return last->key.protocol == IPPROTO_TCP ? first_at(t, a, IPPROTO_UDP) : NULL;
}

const struct vip *vip_table_find(const struct vip_table *t, const struct service_key *key)
{
	return array_find(t->vips, t->n_vips, sizeof *t->vips, key, array_cmp_service);
}

bool vip_backend_is_service(const struct vip_backend *b, const char *zone)
{
	return zone && offers_owner_in(b->framework_id, zone);
}

bool vip_is_in_zone(const struct vip *vip)
{
	return vip->name && !vip->name[names_bare_length(vip->name)];
}

const struct vip_backend *vip_find_backend(
	const struct vip *vip, const struct ip_addr *address, uint16_t port)
{
	struct vip_backend key = {.address = *address, .port = port};
	const struct vip_backend *b =
		array_find(vip->backends, vip->n_backends, sizeof *b, &key, vip_backend_cmp);

	for (size_t i = 0; !b && i < vip->n_backends; i++)
		if (ip_addr_cmp(&vip->backends[i].local_address, address) == 0 &&
			vip->backends[i].local_port == port)
			b = &vip->backends[i];
	return b;
}
