/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/desired.h"

#include "agent/base/array.h"
#include "agent/kernel/leftovers.h"
#include "agent/table/destination.h"

/* Backends that become usable within this time arrive together. */
#define TOGETHER (3 * NSEC_PER_SEC)
/* A node that joins by a slow link can need this long to learn of all backends. */
#define JOINING (60 * NSEC_PER_SEC)

struct builder {
	const struct desired_input *in;
	struct desired *out;
	struct scope scope; /* out->want has only these services, until it is patched */
	struct drain_key *gone; /* on dead nodes: do not drain */
	size_t n_gone;
	struct drain_key *bypassed; /* see struct drains_input */
	size_t n_bypassed;
	struct service_key *young; /* see struct ramps_input */
	size_t n_young;
};

static void must(int r)
{
	if (r < 0)
		abort(); /* out of memory, as everywhere in agent/ */
}

/* The reason if all backends are refused. */
static enum refusal refused_to_all(const struct vip *vip)
{
	for (size_t i = 0; i < vip->n_backends; i++)
		if (!vip->backends[i].refused)
			return REFUSAL_NONE;
	return vip->n_backends ? vip->backends[0].refused : REFUSAL_NONE;
}

/* With a VIP at the port of DNS, the address is the name server on purpose. */
static bool hides_name_server(const struct desired_input *in, const struct ip_addr *a)
{
	return prefixes_cover(in->node->name_servers, in->node->n_name_servers, a) &&
	       !prefixes_cover(in->allowed, in->n_allowed, a) &&
	       !vip_table_find(in->table, &(struct service_key){*a, 53, IPPROTO_UDP});
}

static enum refusal admit(const struct desired_input *in, const struct vip *vip)
{
	const struct ip_addr *a = &vip->key.address;

	if (!ip_addr_is_usable(a))
		return REFUSAL_UNUSABLE;
	if (node_owns(in->node, a) || addresses_have(in->masters, in->n_masters, a) ||
		addresses_have(in->table->agents, in->table->n_agents, a))
		return REFUSAL_OWN_ADDRESS;
	if (node_is_neighbour(in->node, a) && !prefixes_cover(in->allowed, in->n_allowed, a))
		return REFUSAL_SUBNET;
	if (hides_name_server(in, a))
		return REFUSAL_NAME_SERVER;
	return refused_to_all(vip);
}

static void refuse(
	struct builder *b, const struct vip *vip, enum refusal reason, const char *framework_id)
{
	struct desired *d = b->out;

	if (framework_id && desired_refusal(d, vip, framework_id))
		return;
	*ARRAY_ADD(d->refused, d->n_refused) = (struct refused){vip, reason, framework_id};
	*ARRAY_ADD(d->special, d->n_special) = vip->key;
}

static struct destination destination_of(
	const struct desired_input *in, const struct vip_backend *b, uint32_t weight)
{
	const struct service_key to = destination_at(in->node, b);

	return (struct destination){
		.address = to.address,
		.port = to.port,
		.weight = weight,
		.share = weight ?: options_or_none(b->options)->weight,
	};
}

/* An earlier vipd, or this one before it knew the container, may have connections through a proxy at the published port. */
static void note_bypassed(
	struct builder *b, const struct vip *vip, const struct vip_backend *backend, bool cut)
{
	const struct drain_key published = {vip->key, backend->address, backend->port};

	if (cut)
		*ARRAY_ADD(b->gone, b->n_gone) = published;
	else
		*ARRAY_ADD(b->bypassed, b->n_bypassed) = published;
}

/* Weight 0 does not move the flows of UDP. They stay with a backend until it is out. */
static void add_backend(struct builder *b, const struct vip *vip, struct service *svc,
	const struct vip_backend *backend, const struct ruling *r)
{
	struct destination d = destination_of(b->in, backend, r->weight);
	bool udp = vip->key.protocol == IPPROTO_UDP;

	if (d.port != backend->port || !ip_addr_equal(&d.address, &backend->address))
		note_bypassed(b, vip, backend, r->cut);
	if (r->cut || (udp && r->out && r->reasons & REASONS_HOST))
		*ARRAY_ADD(b->gone, b->n_gone) = (struct drain_key){vip->key, d.address, d.port};
	else if (!udp || !r->out)
		must(service_append_destination(svc, &d));
}

static int cmp_destination(const void *pa, const void *pb)
{
	const struct destination *a = pa, *b = pb;

	return destination_cmp(a, b) ?: COMPARE(b->weight, a->weight);
}

/* Backends are sorted, but those of this node may have other addresses here. Of two tasks with the same address and port
 * the healthier one counts. */
static void sort_destinations(struct service *svc)
{
	struct destination *list = svc->destinations;
	size_t n = 1;

	while (n < svc->n_destinations && destination_cmp(&list[n - 1], &list[n]) < 0)
		n++;
	if (n >= svc->n_destinations)
		return;
	qsort(list, svc->n_destinations, sizeof(*list), cmp_destination);
	n = 1;
	for (size_t i = 1; i < svc->n_destinations; i++)
		if (destination_cmp(&list[n - 1], &list[i]) != 0)
			list[n++] = list[i];
	svc->n_destinations = n;
}

/* A vipd that has just started knows only since when the backend listens. */
static bool has_just_arrived(const struct desired_input *in, struct backend_readiness r)
{
	return (r.usable_since && r.usable_since + TOGETHER >= in->now) ||
	       r.since >= in->wall_us - TOGETHER / NSEC_PER_USEC;
}

/* Returns whether the backend is old, and new only to this node, which has begun with an empty kernel. */
static bool was_found_at_join(const struct desired_input *in, struct backend_readiness r)
{
	return !r.changed && r.usable_since && r.usable_since + JOINING >= in->now &&
	       r.since + in->slow_start / NSEC_PER_USEC <= in->wall_us;
}

static bool is_young(
	const struct desired_input *in, const struct vip *vip, const struct judgement *j)
{
	bool arrived = in->wall_us > 0, found = arrived;

	for (size_t i = 0; i < vip->n_backends && (arrived || found); i++) {
		struct backend_readiness r;

		if (j->backends[i].weight == 0)
			continue;
		r = readiness_get(in->readiness, vip, &vip->backends[i]);
		arrived &= has_just_arrived(in, r);
		found &= was_found_at_join(in, r);
	}
	return arrived || found;
}

/* A server that has left the table may still take writes. It does not drain while another one is the primary. */
static void cut_predecessors(
	struct builder *b, const struct vip *vip, const struct vip_backend *primary)
{
	const struct service *had = kernel_state_find(b->in->have, &vip->key);

	for (size_t i = 0; had && i < had->n_destinations; i++) {
		const struct destination *d = &had->destinations[i];

		if (d->port != primary->port || !ip_addr_equal(&d->address, &primary->address))
			*ARRAY_ADD(b->gone, b->n_gone) =
				(struct drain_key){vip->key, d->address, d->port};
	}
}

static void remove_absent(struct builder *b, struct service *svc)
{
	size_t n = 0;

	for (size_t i = 0; i < svc->n_destinations; i++) {
		const struct destination d = svc->destinations[i];
		const struct drain_key key = {svc->key, d.address, d.port};

		if (restarted_is_absent(&b->out->restarted, &key))
			*ARRAY_ADD(b->gone, b->n_gone) = key;
		else
			svc->destinations[n++] = d;
	}
	svc->n_destinations = n;
}

/* For a sticky service. True if some destination rests, or may be restarting. */
static bool let_rest(struct builder *b, struct service *svc)
{
	const struct desired_input *in = b->in;
	const struct restarted_input facts = {in->previous ? &in->previous->restarted : NULL,
		in->readiness, kernel_state_find(in->have, &svc->key), in->kernel, in->now};
	struct resting *r = &b->out->resting;
	size_t first = r->n;
	bool restarts = false;

	sticky_find_resting(r, in->kernel, facts.have, svc);
	/* Beside registered containers there is no reading. They would lose the destination, too, and may have open
	 * connections to it. */
	if (in->readiness && in->reading.table)
		restarts = restarted_follow(&b->out->restarted, &facts, svc, r);
	for (size_t i = first; i < r->n; i++)
		service_find_destination(svc, &r->list[i].address, r->list[i].port)->weight = 0;
	remove_absent(b, svc);
	return restarts || r->n > first;
}

static void add_vip(struct builder *b, const struct vip *vip)
{
	struct service *svc = kernel_state_service(b->out->want, &vip->key);
	AUTO_FREE struct judgement *j = readiness_judge(b->in->readiness, vip);

	must(svc ? service_reserve(svc, vip->n_backends) : -1);
	svc->flags = j->sticky ? SERVICE_STICKY : 0;
	if (j->all_down)
		*ARRAY_ADD(b->out->all_down, b->out->n_all_down) = vip->key;
	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct vip_backend *backend = &vip->backends[i];

		if (backend->refused)
			refuse(b, vip, backend->refused, backend->framework_id);
		else
			add_backend(b, vip, svc, backend, &j->backends[i]);
	}
	if (j->primary)
		cut_predecessors(b, vip, j->primary);
	sort_destinations(svc);
	if (is_young(b->in, vip, j))
		*ARRAY_ADD(b->young, b->n_young) = vip->key;
	if (j->silent)
		*ARRAY_ADD(b->out->silent, b->out->n_silent) = vip->key;
	else if (vip->name && j->prospect != PROSPECT_GOOD)
		*ARRAY_ADD(b->out->poor[j->prospect], b->out->n_poor[j->prospect]) = vip->key;
	if (b->in->kernel && j->sticky && let_rest(b, svc))
		*ARRAY_ADD(b->out->special, b->out->n_special) = vip->key;
}

/* --- services that have not changed ------------------------------------------ */

static void note(struct desired *d, const void *bytes, size_t n)
{
	d->circumstances = xrealloc(d->circumstances, d->n_circumstances + n, 1);
	if (n)
		memcpy(d->circumstances + d->n_circumstances, bytes, n);
	d->n_circumstances += n;
}

static void note_list(struct desired *d, const void *list, size_t n, size_t size)
{
	note(d, &n, sizeof(n));
	note(d, list, n * size);
}

static void note_agents(struct desired *d, const struct vip_table *t)
{
	for (size_t i = 0; i < t->n_agents; i++)
		if (vip_table_next_at(t, &t->agents[i], NULL))
			*ARRAY_ADD(d->agents, d->n_agents) = t->agents[i];
}

static void note_near(struct desired *d, const struct zones *zones, const struct node *node)
{
	const char *own = zones_find_own(zones, node);

	for (size_t i = 0; own && i < zones->n; i++)
		if (strcmp(zones->list[i].name, own) == 0)
			*ARRAY_ADD(d->near, d->n_near) = zones->list[i].address;
}

static void note_circumstances(struct desired *d, const struct desired_input *in)
{
	_Static_assert(sizeof(struct prefix) == sizeof(struct ip_addr) + 1, "has no padding");
	note(d, &in->node->address, sizeof(in->node->address));
	note(d, &in->node->address6, sizeof(in->node->address6));
	note_list(d, in->node->own, in->node->n_own, sizeof(*in->node->own));
	note_list(d, in->node->subnets, in->node->n_subnets, sizeof(*in->node->subnets));
	note_list(d, in->node->routed, in->node->n_routed, sizeof(*in->node->routed));
	for (size_t i = 0; i < in->node->n_name_servers; i++)
		if (hides_name_server(in, &in->node->name_servers[i].address))
			note(d, &in->node->name_servers[i], sizeof(struct prefix));
	note_list(d, in->masters, in->n_masters, sizeof(*in->masters));
	note(d, &in->node->mtu, sizeof(in->node->mtu));
	note(d, &in->drain_timeout, sizeof(in->drain_timeout));
	note_list(d, in->allowed, in->n_allowed, sizeof(*in->allowed));
	note(d, &in->inherited, sizeof(in->inherited));
	note(d, &in->slow_start, sizeof(in->slow_start));
	note(d, &in->readiness, sizeof(in->readiness));
}

static bool same_circumstances(const struct desired *a, const struct desired *b)
{
	return a && a->n_circumstances == b->n_circumstances &&
	       memcmp(a->circumstances, b->circumstances, a->n_circumstances) == 0;
}

/* False: a service that has not changed may have to be another one. */
static bool note_surroundings(struct desired *d, const struct desired_input *in)
{
	const struct desired *p = in->previous;
	bool same;

	note_circumstances(d, in);
	same = !in->inherited && same_circumstances(p, d);
	if (same && in->same_names) {
		d->agents = array_assign(NULL, p->agents, d->n_agents = p->n_agents, sizeof(*p->agents));
		d->near = array_assign(NULL, p->near, d->n_near = p->n_near, sizeof(*p->near));
		return true;
	}
	note_agents(d, in->table);
	note_near(d, &in->table->zones, in->node);
	return same && d->n_agents == p->n_agents &&
	       count_same(d->agents, p->agents, d->n_agents, sizeof(*d->agents)) == d->n_agents;
}

static void include(struct builder *b, const struct service_key *key)
{
	struct scope *s = &b->scope;

	if (s->n == 0 || !service_key_equal(&s->keys[s->n - 1], key))
		*ARRAY_ADD(s->keys, s->n) = *key;
}

/* For the addresses that only one of two lists has. */
static void include_hosts(struct builder *b, struct array_pair both)
{
	const struct ip_addr *host;

	while ((host = array_next_unpaired(&both, array_cmp_address)))
		if (b->in->readiness)
			readiness_add_vips_of(b->in->readiness, host, &b->scope.keys, &b->scope.n);
		else
			b->scope.is_part = false;
}

/* VIPs without a service, and services without a VIP. The ports of a wanted state are the keys of its services. */
static void include_unpaired(struct builder *b)
{
	const struct desired_input *in = b->in;
	const struct service_key *had = in->wanted->ports;
	size_t at = 0, n = in->wanted->n_ports;

	for (size_t i = 0; i < in->table->n_vips; i++) {
		const struct vip *vip = &in->table->vips[i];

		if (families_node_lacks(in->families, in->node, vip))
			continue;
		while (at < n && !service_key_equal(&had[at], &vip->key) &&
			service_key_cmp(&had[at], &vip->key) < 0)
			include(b, &had[at++]);
		if (at < n && service_key_equal(&had[at], &vip->key))
			at++;
		else
			include(b, &vip->key);
	}
	while (at < n)
		include(b, &had[at++]);
	for (size_t i = 0; i < in->n_lingering; i++)
		include(b, &in->lingering[i].key);
}

static void find_scope(struct builder *b)
{
	const struct desired_input *in = b->in;
	const struct desired *p = in->previous, *d = b->out;
	struct scope *s = &b->scope;

	s->is_part = true;
	for (size_t i = 0; i < in->n_changed; i++)
		include(b, &in->changed[i]);
	for (size_t i = 0; i < p->n_special; i++)
		include(b, &p->special[i]);
	for (size_t i = 0; i < drains_count(in->drains); i++)
		if (!in->same_names || drain_is_over(drains_get(in->drains, i), in->now))
			include(b, &drains_get(in->drains, i)->key.service);
	for (size_t i = 0; !in->ramps_rest && i < ramps_count_services(in->ramps); i++)
		include(b, ramps_get_service(in->ramps, i));
	include_hosts(b, (struct array_pair){p->near, d->near, p->n_near, d->n_near, sizeof(*d->near)});
	if (!in->same_names)
		include_unpaired(b);
	s->n = array_sort_unique(s->keys, s->n, sizeof(*s->keys), array_cmp_service);
}

/* Adds the keys of the last result that are outside the scope to a sorted list. */
static void carry_keys(const struct scope *s, const struct service_key *old, size_t n_old,
	struct service_key **list, size_t *n)
{
	AUTO_FREE struct service_key *fresh = *list;
	struct service_key *all = *list = xrealloc(NULL, n_old + *n, sizeof(*all));
	size_t n_fresh = *n, at = 0, next = 0;

	for (size_t i = 0; i <= s->n; i++) {
		size_t end = i == s->n ? n_old
				       : array_lower_bound(old, n_old, sizeof(*old), &s->keys[i],
						 array_cmp_service);

		if (end > at)
			all = mempcpy(all, old + at, (end - at) * sizeof(*old));
		at = end + (end < n_old && service_key_equal(&old[end], &s->keys[i]));
		if (next < n_fresh && service_key_equal(&fresh[next], &s->keys[i]))
			*all++ = fresh[next++];
	}
	*n = (size_t)(all - *list);
}

static void add_unchanged(struct builder *b)
{
	const struct desired *p = b->in->previous;
	struct desired *d = b->out;
	struct kernel_state *part = d->want;

	d->want = kernel_state_patch(
		b->in->wanted, b->scope.keys, b->scope.n, part, b->in->same_routes);
	must(d->want ? 0 : -1);
	kernel_state_free(part);
	carry_keys(&b->scope, p->silent, p->n_silent, &d->silent, &d->n_silent);
	for (size_t i = 0; i < ARRAY_SIZE(d->poor); i++)
		carry_keys(&b->scope, p->poor[i], p->n_poor[i], &d->poor[i], &d->n_poor[i]);
	carry_keys(&b->scope, p->all_down, p->n_all_down, &d->all_down, &d->n_all_down);
}

/* Old destinations drain, and new ones ramp. */
static void add_transitions(struct builder *b)
{
	const struct desired_input *in = b->in;
	struct drains_input drains = {
		.scope = b->scope,
		.have = in->have,
		.now = in->now,
		.timeout = in->drain_timeout,
		.gone = b->gone,
		.n_gone = b->n_gone,
		.bypassed = b->bypassed,
		.n_bypassed = b->n_bypassed,
	};
	const struct ramps_input ramps = {
		.scope = b->scope,
		.have = in->have,
		.now = in->now,
		.time = in->slow_start,
		.reading = in->reading,
		.young = b->young,
		.n_young = b->n_young,
	};

	if (b->n_gone)
		qsort(b->gone, b->n_gone, sizeof(*b->gone), array_cmp_drain_key);
	if (b->n_bypassed)
		qsort(b->bypassed, b->n_bypassed, sizeof(*b->bypassed), array_cmp_drain_key);
	b->out->drains_changed = drains_extend(in->drains, b->out->want, &drains);
	ramps_apply(in->ramps, b->out->want, &ramps);
}

static void take_vip(struct builder *b, const struct vip *vip)
{
	enum refusal why;

	if (!vip || families_node_lacks(b->in->families, b->in->node, vip))
		return;
	why = admit(b->in, vip);
	if (why == REFUSAL_NONE)
		add_vip(b, vip);
	else
		refuse(b, vip, why, NULL);
}

static void add_inherited(struct builder *b)
{
	for (size_t i = 0; i < b->in->inherited->n_services; i++) {
		const struct service *from = b->in->inherited->services[i];
		struct service *svc;

		if (admit(b->in, &(struct vip){.key = from->key}) != REFUSAL_NONE)
			continue;
		svc = kernel_state_service(b->out->want, &from->key);
		must(svc ? 0 : -1);
		svc->flags |= from->flags;
		leftovers_add(from, vip_table_find(b->in->table, &from->key), b->in->healths,
			b->in->n_healths, svc);
	}
}

static void add_routes(struct kernel_state *want, const struct node *node)
{
	must(kernel_state_complete(want, &node->address, &node->address6));
	for (size_t i = 0; i < want->n_routes; i++)
		want->routes[i].mtu = node->mtu;
}

struct desired *desired_new(const struct desired_input *in)
{
	struct builder b = {.in = in, .out = xcalloc(1, sizeof(struct desired))};

	b.out->want = kernel_state_new();
	must(b.out->want ? 0 : -1);
	if (note_surroundings(b.out, in))
		find_scope(&b);
	for (size_t i = 0; b.scope.is_part && i < b.scope.n; i++)
		take_vip(&b, vip_table_find(in->table, &b.scope.keys[i]));
	for (size_t i = 0; !b.scope.is_part && i < in->table->n_vips; i++)
		take_vip(&b, &in->table->vips[i]);
	if (in->inherited)
		add_inherited(&b);
	for (size_t i = 0; i < in->n_lingering; i++)
		if (scope_has(&b.scope, &in->lingering[i].key) &&
			admit(in, &in->lingering[i]) == REFUSAL_NONE)
			must(kernel_state_service(b.out->want, &in->lingering[i].key) ? 0 : -1);
	add_transitions(&b);
	if (b.scope.is_part)
		add_unchanged(&b);
	if (!b.out->want->lender)
		add_routes(b.out->want, in->node);
	free(b.gone);
	free(b.bypassed);
	free(b.young);
	free(b.scope.keys);
	return b.out;
}

struct desired *desired_free(struct desired *d)
{
	if (!d)
		return NULL;
	kernel_state_free(d->want);
	free(d->refused);
	free(d->silent);
	for (size_t i = 0; i < ARRAY_SIZE(d->poor); i++)
		free(d->poor[i]);
	free(d->resting.list);
	free(d->restarted.list);
	free(d->special);
	free(d->circumstances);
	free(d->near);
	free(d->agents);
	free(d->all_down);
	free(d);
	return NULL;
}

static int cmp_refused(const void *element, const void *vip)
{
	const struct vip *other = vip;

	return COMPARE(((const struct refused *)element)->vip, other);
}

const struct refused *desired_refusal(
	const struct desired *d, const struct vip *vip, const char *framework_id)
{
	/* They are in the order of the table's VIPs. */
	size_t i = d ? array_lower_bound(
			       d->refused, d->n_refused, sizeof(*d->refused), vip, cmp_refused)
		     : 0;

	for (; d && i < d->n_refused && d->refused[i].vip == vip; i++) {
		const struct refused *r = &d->refused[i];

		if (!r->framework_id ||
			(framework_id && strcmp(r->framework_id, framework_id) == 0))
			return r;
	}
	return NULL;
}
