/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Every label of every port of every task is an offer for each address that its backend has. */
#include "agent/sources/mesos/offer.h"

#include <string.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/table/names.h"
#include "agent/table/owners.h"
#include "agent/table/vip_label.h"

struct reader {
	const struct mesos_state *state;
	struct offers *to;
	const struct selector *selector; /* NULL: none */
	bool no_ipv6;
	struct ip_addr *agents; /* by index in the state */
	uint32_t by;            /* the task that is read, once it has a label; NO_OFFERER */
	size_t n_failed;
	const char **failed; /* ids of the tasks that failed a check of Marathon in the last table */
};
#define NO_OFFERER UINT32_MAX

static const struct ip_addr *agent_address(const struct reader *r, const struct mesos_placed *t)
{
	return &r->agents[t->agent - r->state->agents];
}

static void reject_label(struct reader *r, const struct mesos_placed *t,
	const struct mesos_port *port, size_t label, const char *detail)
{
	reject_add(&r->to->rejects,
		&(struct rejection){.reason = REJECT_LABEL,
			.task = t->task->id,
			.framework = t->framework->name,
			.key = port->vips[label].key,
			.value = port->vips[label].value},
		"%s", detail);
}

/* The task shares its host's network: one number serves as host and container port. */
static bool is_on_host(const struct mesos_task *t, const struct ip_addr *agent)
{
	return t->n_addresses == 0 ||
	       (t->n_addresses == 1 && ip_addr_cmp(&t->addresses[0], agent) == 0);
}

/* The addresses of a port's backends: the agent's if it has a host port, else each of the task. */
static const struct ip_addr *backend_addresses(const struct reader *r, const struct mesos_placed *t,
	const struct mesos_port *port, size_t *ret_n)
{
	const struct ip_addr *agent = agent_address(r, t);
	bool at_agent = port->host_port || is_on_host(t->task, agent);

	*ret_n = at_agent ? 1 : t->task->n_addresses;
	return at_agent ? agent : t->task->addresses;
}

/* On its own node a port mapping is bypassed by IPVS; Docker's stays, for its hairpin. */
static void set_local(struct offer *offer, const struct mesos_task *t,
	const struct mesos_port *port, const struct ip_addr *agent)
{
	offer->local_address = offer->address;
	offer->local_port = offer->port;
	if (t->docker || !port->host_port || !port->container_port || is_on_host(t, agent))
		return;
	for (size_t i = 0; i < t->n_addresses; i++) {
		if (t->addresses[i].family != offer->address.family)
			continue;
		offer->local_address = t->addresses[i];
		offer->local_port = port->container_port;
		return;
	}
}

/* Reads a label into an offer without backend. False if it is no label; then it is rejected. */
static bool read_label(struct reader *r, const struct mesos_placed *t,
	const struct mesos_port *port, size_t label, struct offer *offer)
{
	struct vip_label vip;
	char name[NAMES_MAX + 1];
	const char *error;

	if (vip_label_parse(port->vips[label].value, &vip, &error) < 0 ||
		(vip.address.family == AF_UNSPEC &&
			vip_label_name(port->vips[label].value, vip.n_name, t->framework->name,
				name, sizeof(name), &error) < 0)) {
		reject_label(r, t, port, label, error);
		return false;
	}
	offer->key = (struct service_key){
		.protocol = port->protocol, .port = vip.port, .address = vip.address};
	if (vip.address.family == AF_UNSPEC)
		offer->name = strset_add(&r->to->names, name, strlen(name));
	return true;
}

static int cmp_id(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Not those that had no result yet: they may be the only ones left before this node learns of one. `last` may be NULL. The caller
 * frees the list. */
static void find_failed(struct reader *r, const struct vip_table *last)
{
	for (const struct vip_table *t = last; t; t = t->pools)
		for (const struct vip *vip = t->vips; vip && vip < t->vips + t->n_vips; vip++)
			for (size_t k = 0; k < vip->n_backends; k++)
				if (vip->backends[k].by_marathon &&
					vip->backends[k].weight_reason == WEIGHT_UNHEALTHY)
					*ARRAY_ADD(r->failed, r->n_failed) = vip->backends[k].task;
	r->n_failed = array_sort_unique(r->failed, r->n_failed, sizeof(char *), cmp_id);
}

static enum weight_reason ask_marathon(const struct reader *r, const struct mesos_placed *t)
{
	bool failed = array_find(r->failed, r->n_failed, sizeof(char *), &t->task->id, cmp_id);

	if (!r->selector || !r->selector->health)
		return WEIGHT_HEALTHY;
	return r->selector->health(r->selector->userdata, t->framework->name, t->task->id,
		failed ? WEIGHT_UNHEALTHY : WEIGHT_HEALTHY);
}

static uint32_t offerer_of(struct reader *r, const struct mesos_placed *t)
{
	if (r->by == NO_OFFERER)
		r->by = offers_add_by(
			r->to, &(struct offerer){.task = arena_strdup(r->to->arena, t->task->id),
				       .framework = offers_add_framework(r->to, t->framework),
				       .by_marathon = ask_marathon(r, t) != WEIGHT_HEALTHY,
				       .options = t->task->options,
				       .agent = agent_address(r, t)});
	return r->by;
}

static enum weight_reason weight_reason_of(const struct reader *r, const struct mesos_placed *t)
{
	return t->task->weight_reason != WEIGHT_HEALTHY ? t->task->weight_reason : ask_marathon(r, t);
}

/* Offers this label's VIP all backends that it can have. */
static void offer_label(
	struct reader *r, const struct mesos_placed *t, const struct mesos_port *port, size_t label)
{
	enum weight_reason reason = weight_reason_of(r, t);
	struct offer offer = {.name = OFFER_NO_NAME,
		.weight = reason == WEIGHT_HEALTHY,
		.weight_reason = reason};
	size_t n_before = r->to->n, n;
	const struct ip_addr *addresses = backend_addresses(r, t, port, &n);
	uint8_t family;

	if (!read_label(r, t, port, label, &offer))
		return;
	family = offer.key.address.family;
	if (r->no_ipv6 && family == AF_INET6)
		return;
	offer.by = offerer_of(r, t);
	if (!offers_allow(r->to, &offer, port->vips[label].key, port->vips[label].value))
		return;
	offer.port = port->host_port ? port->host_port : port->container_port;
	for (size_t i = 0; i < n; i++) {
		offer.address = addresses[i];
		if (offer.name != OFFER_NO_NAME)
			offer.key.address.family = addresses[i].family;
		else if (addresses[i].family != family)
			continue;
		if (r->no_ipv6 && offer.key.address.family == AF_INET6)
			continue;
		set_local(&offer, t->task, port, agent_address(r, t));
		offers_add(r->to, &offer);
	}
	if (r->to->n == n_before && offer.name == OFFER_NO_NAME)
		reject_label(r, t, port, label,
			family == AF_INET ? "the task has no IPv4 address for an IPv4 VIP"
					  : "the task has no IPv6 address for an IPv6 VIP");
}

static bool has_vips(const struct mesos_task *t)
{
	for (size_t i = 0; i < t->n_ports; i++)
		if (t->ports[i].n_vips)
			return true;
	return false;
}

static void offer_task(struct reader *r, const struct mesos_placed *t)
{
	if (t->task->waiting || !has_vips(t->task))
		return;
	r->to->n_tasks++;
	r->by = NO_OFFERER;
	if (agent_address(r, t)->family == AF_UNSPEC) {
		reject_add(&r->to->rejects,
			&(struct rejection){.reason = REJECT_NO_ADDRESS,
				.task = t->task->id,
				.framework = t->framework->name},
			"host name \"%.100s\" of agent %.100s is not resolved", t->agent->hostname,
			t->agent->id);
		return;
	}
	for (size_t i = 0; i < t->task->n_ports; i++)
		for (size_t j = 0; j < t->task->ports[i].n_vips; j++)
			offer_label(r, t, &t->task->ports[i], j);
}

/* Agents whose address is not in the document are asked for, those with tasks only. */
static void resolve_agents(struct reader *r, const struct vip_table_options *options)
{
	const struct mesos_state *s = r->state;
	bool *asked = arena_alloc(r->to->scratch, s->n_agents);

	r->agents = arena_array(r->to->scratch, s->n_agents, sizeof *r->agents);
	for (size_t i = 0; i < s->n_agents; i++)
		r->agents[i] = s->agents[i].address;
	for (size_t i = 0; options && options->resolve && i < s->n_tasks; i++) {
		size_t agent = (size_t)(s->tasks[i].agent - s->agents);

		if (asked[agent] || r->agents[agent].family != AF_UNSPEC)
			continue;
		asked[agent] = true;
		if (*s->agents[agent].hostname)
			options->resolve(
				options->userdata, s->agents[agent].hostname, &r->agents[agent]);
	}
}

/* What the document says of agents: whose tasks are there, and whose may be missing. */
static void tell_agents(struct reader *r)
{
	const struct mesos_state *s = r->state;
	struct offers *to = r->to;

	for (size_t i = 0; i < s->n_agents; i++)
		offers_add_agent(to, &r->agents[i]);
	for (size_t i = 0; i < s->n_agents; i++)
		if (s->agents[i].zone)
			offers_add_zone(to, &r->agents[i], s->agents[i].zone);
	to->returning = arena_array(to->scratch, s->n_agents, sizeof(*to->returning));
	for (size_t i = 0; i < s->n_agents; i++)
		if (s->agents[i].returning)
			to->returning[to->n_returning++] = r->agents[i];
	to->n_recovered = s->n_recovered;
	to->recovered = arena_array(to->scratch, s->n_recovered, sizeof(*to->recovered));
	for (size_t i = 0; i < s->n_recovered; i++)
		to->recovered[i] = s->recovered[i].address;
	to->n_unreachable = s->n_unreachable;
	to->unreachable = arena_array(to->arena, s->n_unreachable, sizeof(*to->unreachable));
	for (size_t i = 0; i < s->n_unreachable; i++) {
		const struct unreachable_task *t = &s->unreachable[i];
		bool again = i && t->framework_id == t[-1].framework_id; /* many in a row are */

		to->unreachable[i] =
			(struct unreachable_task){again ? to->unreachable[i - 1].framework_id
							: arena_strdup(to->arena, t->framework_id),
				arena_strdup(to->arena, t->task)};
	}
}

void mesos_offer(
	struct offers *to, const struct mesos_state *state, const struct vip_table_options *options)
{
	struct reader r = {.state = state,
		.to = to,
		.selector = options ? options->selector : NULL,
		.no_ipv6 = options && options->no_ipv6};

	reject_add_all(&to->rejects, &state->rejects);
	resolve_agents(&r, options);
	find_failed(&r, to->basis ? to->basis->previous : NULL);
	for (size_t i = 0; i < state->n_tasks; i++)
		offer_task(&r, &state->tasks[i]);
	free(r.failed);
	tell_agents(&r);
	to->master = arena_strdup(to->arena, state->master);
	to->n_tasks_seen = state->n_tasks_seen;
	to->n_bytes = state->n_bytes;
	memcpy(to->digest, state->digest, sizeof(to->digest));
}

/* ---- pools ---- */

struct selecting {
	struct reader *reader;
	const struct mesos_placed *task;
};

/* The port of a task at this address; NULL: it declares none like it. */
static const struct mesos_port *find_mapping(
	const struct mesos_task *t, const struct ip_addr *agent, const struct offer *offer)
{
	for (size_t i = 0; i < t->n_ports && ip_addr_equal(&offer->address, agent); i++)
		if (t->ports[i].host_port == offer->port && t->ports[i].protocol == IPPROTO_TCP)
			return &t->ports[i];
	return NULL;
}

/* The service's name has no address, but is one for the table that it is in. */
static void offer_to_pool(
	void *userdata, const char *service, const struct ip_addr *address, uint16_t port)
{
	const struct selecting *s = userdata;
	struct reader *r = s->reader;
	const struct ip_addr *agent = agent_address(r, s->task);
	enum weight_reason reason = weight_reason_of(r, s->task);
	const struct mesos_port *mapping;
	struct offer offer = {
		.key = {.protocol = IPPROTO_TCP, .port = 1, .address.family = address->family},
		.name = strset_add(&r->to->names, service, strlen(service)),
		.address = *address,
		.local_address = *address,
		.port = port,
		.local_port = port,
		.weight = reason == WEIGHT_HEALTHY,
		.weight_reason = reason,
		.by = offerer_of(r, s->task)};

	mapping = find_mapping(s->task->task, agent, &offer);
	if (mapping)
		set_local(&offer, s->task->task, mapping, agent);
	offers_add(r->to, &offer);
}

static struct running_port running_port(const struct mesos_port *p)
{
	struct running_port port = {.name = p->name ? p->name : "",
		.host_port = p->host_port,
		.container_port = p->container_port,
		.place = p->place};
	struct vip_label vip;
	const char *error;

	if (p->n_vips && vip_label_parse(p->vips[0].value, &vip, &error) == 0)
		port.vip_port = vip.port;
	return port;
}

/* False: it cannot serve anybody. */
static bool describe_task(
	const struct reader *r, const struct mesos_placed *t, struct running_task *ret)
{
	const struct mesos_task *m = t->task;
	struct running_port *ports;

	*ret = (struct running_task){.id = m->id,
		.name = m->name ? m->name : "",
		.framework = t->framework->name,
		.framework_id = t->framework->id,
		.agent = *agent_address(r, t),
		.n_labels = m->n_labels,
		.labels = m->labels};
	if (m->waiting || ret->agent.family == AF_UNSPEC)
		return false;
	if (!is_on_host(m, &ret->agent))
		ret->container = m->addresses[0];
	ret->ports = ports = arena_array(r->to->scratch, m->n_ports, sizeof(*ports));
	for (size_t i = 0; i < m->n_ports; i++)
		if (m->ports[i].protocol == IPPROTO_TCP)
			ports[ret->n_ports++] = running_port(&m->ports[i]);
	return true;
}

struct wish {
	const char *service, *text;
};

/* Tasks with labels that publish them. */
struct publishing {
	struct reader *reader;
	struct offers *all; /* of the table that has these services */
	size_t n;
	struct running_task *tasks;
	const struct mesos_placed **placed;
	size_t n_wishes;
	struct wish *wishes;
	size_t n_left;
	struct vip_owner *left;
};

static void offer_published(void *userdata, size_t task, const char *service,
	const struct ip_addr *address, uint16_t port)
{
	struct publishing *p = userdata;
	struct selecting found = {p->reader, p->placed[task]};

	p->reader->by = NO_OFFERER;
	offer_to_pool(&found, service, address, port);
}

static void note_wish(void *userdata, const char *service, const char *text)
{
	struct publishing *p = userdata;
	struct arena *arena = p->reader->to->arena;

	*ARRAY_ADD(p->wishes, p->n_wishes) =
		(struct wish){arena_strdup(arena, service), arena_strdup(arena, text)};
}

/* Services have no addresses, but in a table owners are sorted by theirs. */
static void note_left(void *userdata, const char *service, const char *text, uint64_t left)
{
	const struct address_range range = names_default_range(AF_INET);
	struct publishing *p = userdata;
	struct arena *arena = p->reader->to->arena;

	*ARRAY_ADD(p->left, p->n_left) = (struct vip_owner){.address = names_home(service, &range),
		.name = arena_strdup(arena, service),
		.framework = "",
		.framework_id = "",
		.left = left,
		.wish = arena_strdup(arena, text)};
}

/* Each address only once. */
static void keep_left(struct publishing *p, struct vip_table *t)
{
	if (p->n_left)
		qsort(p->left, p->n_left, sizeof(*p->left), array_cmp_address);
	t->left = arena_array(t->arena, p->n_left, sizeof(*t->left));
	for (size_t i = 0; i < p->n_left; i++)
		if (!i || array_cmp_address(&p->left[i], &p->left[i - 1]) != 0)
			t->left[t->n_left++] = p->left[i];
}

static void refuse_label(
	void *userdata, size_t task, const struct task_label *label, const char *why)
{
	struct publishing *p = userdata;

	reject_add(&p->all->rejects,
		&(struct rejection){.reason = REJECT_UNPUBLISHED,
			.task = p->tasks[task].id,
			.framework = p->tasks[task].framework,
			.key = label->key,
			.value = label->value},
		"%s", why);
}

static void leave_out(void *userdata, size_t task, const struct rejection *why)
{
	struct publishing *p = userdata;
	struct rejection r = *why;

	r.task = p->tasks[task].id;
	r.framework = p->tasks[task].framework;
	reject_add(&p->all->rejects, &r, "%s", why->detail);
}

static const char *reserved_by(void *userdata, size_t task, const char *host)
{
	const struct publishing *p = userdata;
	const struct allow *rules = p->all->basis ? p->all->basis->allow : NULL;
	const struct allow_claimant who = {p->tasks[task].framework,
		str_or(p->placed[task]->framework->principal, ""), p->tasks[task].id};

	return allow_name(rules, &who, host) == ALLOW_NO ? allow_rule_of(rules, host) : NULL;
}

static void publish(struct publishing *p, const struct selector *selector)
{
	const struct publication to = {
		offer_published, note_wish, note_left, refuse_label, p, p->all->now, leave_out, reserved_by};
	const struct vip_table *before = p->all->basis ? p->all->basis->previous : NULL;
	struct offers *o = p->reader->to;

	selector->publish(selector->userdata, p->tasks, p->n, before ? before->pools : NULL, &to);
	o->wishes = arena_array(o->scratch, o->names.n, sizeof(*o->wishes));
	for (size_t i = 0; i < p->n_wishes; i++) {
		const struct wish *w = &p->wishes[i];
		uint32_t name = strset_find(&o->names, w->service, strlen(w->service));

		if (name != STRSET_NONE)
			o->wishes[name] = w->text;
	}
}

static void select_tasks(struct publishing *p, const struct selector *selector)
{
	struct reader *r = p->reader;

	for (size_t i = 0; i < r->state->n_tasks; i++) {
		const struct mesos_placed *t = &r->state->tasks[i];
		struct selecting found = {r, t};
		struct running_task task;

		if (!describe_task(r, t, &task))
			continue;
		r->by = NO_OFFERER;
		selector->select(selector->userdata, &task, offer_to_pool, &found);
		if (!task.n_labels)
			continue;
		*ARRAY_ADD(p->tasks, p->n) = task;
		p->n--; /* both lists grow together */
		*ARRAY_ADD(p->placed, p->n) = t;
	}
}

/* NULL: pools select nothing. */
static struct vip_table *pools_table(const struct mesos_state *state,
	const struct vip_table_options *options, struct offers *all)
{
	const struct selector *selector = options ? options->selector : NULL;
	struct reader r = {.state = state, .selector = selector};
	struct publishing p = {.reader = &r, .all = all};
	struct vip_table *t;

	if (!selector || !selector->is_active(selector->userdata))
		return NULL;
	r.to = offers_new(NULL, 0);
	resolve_agents(&r, options);
	find_failed(&r, all->basis ? all->basis->previous : NULL);
	select_tasks(&p, selector);
	if (selector->publish)
		publish(&p, selector);
	tell_agents(&r);
	r.to->master = arena_strdup(r.to->arena, state->master);
	t = vip_table_build(r.to, NULL);
	keep_left(&p, t);
	free(r.failed);
	free(p.tasks);
	free(p.placed);
	free(p.wishes);
	free(p.left);
	return t;
}

struct vip_table *mesos_table(
	const struct mesos_state *state, const struct vip_table_options *options)
{
	uint64_t now = 0;
	struct owners_basis *basis =
		options && options->basis ? options->basis(options->basis_userdata, &now) : NULL;
	struct offers *o = offers_new(basis, now);
	struct vip_table *t, *pools;

	mesos_offer(o, state, options);
	pools = pools_table(state, options, o);
	t = vip_table_build(o, options);
	t->pools = pools;
	return t;
}
