/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/desired.h"

#include "agent/base/array.h"
#include "agent/kernel/leftovers.h"

/* Backends that begin to listen within this time arrive together; us. */
#define TOGETHER_US 3000000

struct builder {
	const struct desired_input *in;
	struct desired *out;
	struct service_key
		*anew; /* VIPs whose services cannot be shared; sorted; NULL: all of them */
	size_t n_anew;
	struct ip_addr *moved; /* hosts whose health or nearness has changed; sorted */
	size_t n_moved;
	/* positions in `wanted`, `anew` and in->previous->silent */
	size_t at_service, at_anew, at_silent;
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
	return vip->n_backends ? (enum refusal)vip->backends[0].refused : REFUSAL_NONE;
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
	return refused_to_all(vip);
}

static void refuse(
	struct builder *b, const struct vip *vip, enum refusal reason, const char *framework_id)
{
	struct desired *d = b->out;

	if (framework_id && desired_refusal(d, vip, framework_id))
		return;
	*ARRAY_ADD(d->refused, d->n_refused) = (struct refused){vip, reason, framework_id};
}

/* On its own node a backend may have another address and port. */
static struct destination destination_of(
	const struct desired_input *in, const struct vip_backend *b, uint32_t weight)
{
	bool local = node_owns(in->node, &b->agent);

	return (struct destination){
		.address = local ? b->local_address : b->address,
		.port = local ? b->local_port : b->port,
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

/* Weight 0 does not move the flows of UDP. They stay only with a task that listens, on a host that is alive or may only pause. */
static void add_backend(struct builder *b, const struct vip *vip, struct service *svc,
	const struct vip_backend *backend, const struct ruling *r)
{
	struct destination d = destination_of(b->in, backend, r->weight);
	bool udp = vip->key.protocol == IPPROTO_UDP;
	uint32_t reasons = r->reasons & ~(r->weak & REASON_HOST_DOWN);

	if (d.port != backend->port || !ip_addr_equal(&d.address, &backend->address))
		note_bypassed(b, vip, backend, r->reasons & REASONS_CUT);
	if (reasons & (REASONS_CUT | (udp ? REASONS_HOST : 0)))
		*ARRAY_ADD(b->gone, b->n_gone) = (struct drain_key){vip->key, d.address, d.port};
	else if (!udp || !(reasons & ~REASON_TASK))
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

static bool is_young(
	const struct desired_input *in, const struct vip *vip, const struct judgement *j)
{
	for (size_t i = 0; i < vip->n_backends && in->wall_us; i++)
		if (j->backends[i].weight > 0 &&
			readiness_get(in->readiness, vip, &vip->backends[i]).since <
				in->wall_us - TOGETHER_US)
			return false;
	return in->wall_us > 0;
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

/* True if some destination rests. */
static bool let_rest(struct builder *b, struct service *svc)
{
	struct resting *r = &b->out->resting;
	size_t first = r->n;

	if (b->in->kernel && svc->flags == SERVICE_STICKY)
		sticky_find_resting(r, b->in->kernel, kernel_state_find(b->in->have, &svc->key), svc);
	for (size_t i = first; i < r->n; i++)
		service_find_destination(svc, &r->list[i].address, r->list[i].port)->weight = 0;
	return r->n > first;
}

static void add_vip(struct builder *b, const struct vip *vip)
{
	struct service *svc = kernel_state_service(b->out->want, &vip->key);
	AUTO_FREE struct judgement *j = readiness_judge(
		b->in->readiness, vip, b->in->healths, b->in->n_healths, &b->in->options);
	size_t n_refused = b->out->n_refused;

	must(svc ? 0 : -1);
	svc->flags = j->sticky ? SERVICE_STICKY : 0;
	b->out->n_all_down += j->all_down;
	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct vip_backend *backend = &vip->backends[i];

		if (backend->refused)
			refuse(b, vip, (enum refusal)backend->refused, backend->framework_id);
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
	if (let_rest(b, svc) || j->all_down || b->out->n_refused > n_refused)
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

/* An agent matters only if a VIP wants its address. So one that comes or goes leaves the services as they are. */
static void note_agents(struct desired *d, const struct vip_table *t)
{
	size_t n = 0;

	for (size_t i = 0; i < t->n_agents; i++)
		if (vip_table_has_address(t, &t->agents[i], IPPROTO_TCP) ||
			vip_table_has_address(t, &t->agents[i], IPPROTO_UDP)) {
			note(d, &t->agents[i], sizeof(*t->agents));
			n++;
		}
	note(d, &n, sizeof(n));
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
	note_list(d, in->masters, in->n_masters, sizeof(*in->masters));
	note_agents(d, in->table);
	note_near(d, &in->table->zones, in->node);
	note_list(d, in->allowed, in->n_allowed, sizeof(*in->allowed));
	for (size_t i = 0; i < in->n_healths; i++)
		if (in->healths[i].health != HEALTH_UP)
			*ARRAY_ADD(d->unwell, d->n_unwell) = in->healths[i];
	note(d, &in->inherited, sizeof(in->inherited));
	note(d, &in->slow_start, sizeof(in->slow_start));
	note(d, &in->readiness, sizeof(in->readiness));
	note(d, &in->options, sizeof(in->options));
}

static bool same_circumstances(const struct desired *a, const struct desired *b)
{
	return a && a->n_circumstances == b->n_circumstances &&
	       memcmp(a->circumstances, b->circumstances, a->n_circumstances) == 0;
}

/* Adds the hosts that are near or not up in `from`, and different in `to`. */
static void add_moved(struct builder *b, const struct desired *from, const struct desired *to)
{
	for (size_t i = 0; i < from->n_unwell; i++) {
		const struct node_health *h = array_find(to->unwell, to->n_unwell,
			sizeof(*to->unwell), &from->unwell[i].agent, array_cmp_address);

		if (!h || h->health != from->unwell[i].health)
			*ARRAY_ADD(b->moved, b->n_moved) = from->unwell[i].agent;
	}
	for (size_t i = 0; i < from->n_near; i++)
		if (!addresses_have(to->near, to->n_near, &from->near[i]))
			*ARRAY_ADD(b->moved, b->n_moved) = from->near[i];
}

static void collect_moved(struct builder *b)
{
	add_moved(b, b->in->previous, b->out);
	add_moved(b, b->out, b->in->previous);
	if (b->n_moved)
		qsort(b->moved, b->n_moved, sizeof(*b->moved), array_cmp_address);
}

static bool has_moved(const struct builder *b, const struct vip *vip)
{
	for (size_t i = 0; b->n_moved && i < vip->n_backends; i++)
		if (addresses_have(b->moved, b->n_moved, &vip->backends[i].agent))
			return true;
	return false;
}

/* The VIPs that have changed, and those that drain, ramp or were special. */
static void collect_anew(struct builder *b)
{
	const struct desired_input *in = b->in;
	size_t n_drains = drains_count(in->drains), n_ramps = ramps_count_services(in->ramps);
	struct service_key *k;

	b->anew = k = xcalloc(
		in->n_changed + n_drains + n_ramps + in->previous->n_special, sizeof(*b->anew));
	for (size_t i = 0; i < in->n_changed; i++)
		*k++ = in->changed[i];
	for (size_t i = 0; i < n_drains; i++)
		if (i == 0 || !service_key_equal(k - 1, &drains_get(in->drains, i)->key.service))
			*k++ = drains_get(in->drains, i)->key.service;
	for (size_t i = 0; i < n_ramps; i++)
		*k++ = *ramps_get_service(in->ramps, i);
	for (size_t i = 0; i < in->previous->n_special; i++)
		*k++ = in->previous->special[i];
	b->n_anew = (size_t)(k - b->anew);
	qsort(b->anew, b->n_anew, sizeof(*b->anew), array_cmp_service);
}

/* Skips smaller keys. True if the next one is this key. */
static bool walk_to(
	const struct service_key *list, size_t n, size_t *at, const struct service_key *key)
{
	while (*at < n && !service_key_equal(&list[*at], key) &&
		service_key_cmp(&list[*at], key) < 0)
		++*at;
	return *at < n && service_key_equal(&list[*at], key);
}

/* The old service of a VIP if it can be shared; otherwise NULL. Call this in the order of the VIPs. */
static struct service *service_to_share(struct builder *b, const struct vip *vip)
{
	const struct kernel_state *wanted = b->in->wanted;

	if (!b->anew || walk_to(b->anew, b->n_anew, &b->at_anew, &vip->key) || has_moved(b, vip))
		return NULL;
	/* The ports of a wanted state are the keys of its services, and faster to read. */
	if (!walk_to(wanted->ports, wanted->n_ports, &b->at_service, &vip->key))
		return NULL; /* refused */
	return wanted->services[b->at_service];
}

/* Old destinations drain, and new ones ramp. */
static void add_transitions(struct builder *b)
{
	const struct desired_input *in = b->in;
	struct drains_input drains = {
		.have = in->have,
		.now = in->now,
		.timeout = in->drain_timeout,
		.gone = b->gone,
		.n_gone = b->n_gone,
		.bypassed = b->bypassed,
		.n_bypassed = b->n_bypassed,
	};
	const struct ramps_input ramps = {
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
	struct service *same = service_to_share(b, vip);
	enum refusal why;

	if (same) {
		const struct desired *p = b->in->previous;

		must(kernel_state_share_service(b->out->want, same));
		if (walk_to(p->silent, p->n_silent, &b->at_silent, &vip->key))
			*ARRAY_ADD(b->out->silent, b->out->n_silent) = vip->key;
		return;
	}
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

struct desired *desired_new(const struct desired_input *in)
{
	struct builder b = {.in = in, .out = xcalloc(1, sizeof(struct desired))};

	b.out->want = kernel_state_new();
	must(b.out->want ? 0 : -1);
	note_circumstances(b.out, in);
	if (!in->inherited && same_circumstances(in->previous, b.out)) {
		collect_anew(&b);
		collect_moved(&b);
	}
	for (size_t i = 0; i < in->table->n_vips; i++)
		if (!families_node_lacks(in->families, in->node, &in->table->vips[i]))
			take_vip(&b, &in->table->vips[i]);
	if (in->inherited)
		add_inherited(&b);
	for (size_t i = 0; i < in->n_lingering; i++)
		if (admit(in, &in->lingering[i]) == REFUSAL_NONE)
			must(kernel_state_service(b.out->want, &in->lingering[i].key) ? 0 : -1);
	add_transitions(&b);
	must(kernel_state_complete(b.out->want, &in->node->address, &in->node->address6));
	for (size_t i = 0; i < b.out->want->n_routes; i++)
		b.out->want->routes[i].mtu = in->node->mtu;
	free(b.gone);
	free(b.bypassed);
	free(b.young);
	free(b.anew);
	free(b.moved);
	return b.out;
}

struct desired *desired_free(struct desired *d)
{
	if (!d)
		return NULL;
	kernel_state_free(d->want);
	free(d->refused);
	free(d->silent);
	free(d->resting.list);
	free(d->special);
	free(d->circumstances);
	free(d->unwell);
	free(d->near);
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
