/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/offering.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/sources/services/holders.h"
#include "agent/sources/services/leases.h"
#include "agent/table/names.h"
#include "agent/table/vip_label.h"
#include "agent/traefik/traefik.h"

#define HASH_FUNCTION STRSET_UTHASH
#include <uthash.h>

/* A node that offers services. Only the text of its list is kept, and is parsed again when needed: the parsed services
 * take twenty times the memory. */
struct known {
	UT_hash_handle hh;
	/* This struct owns `node.text`, or a reference to its document. */
	struct offering_node node;
	struct name_refs *names;
	bool outdated;
};

struct offering {
	const char *zone;
	bool ipv6;
	struct news {
		struct offering *offering;
		size_t n;
		struct offering_node *list; /* The nodes that have changed. Each owns its text. */
	} news;
	/* Only the thread that builds the table uses the fields below. */
	struct known *nodes;
	struct holders *holders;
	/* The checksum of the allow rules (who may use which VIP) at the last build. */
	uint64_t rules;
	size_t n_outdated;
	struct known **outdated; /* The nodes whose backends must be rebuilt. */
};

/* ---- offers ---- */

struct maker {
	struct offers *to;
	bool ipv6;
	const char *zone;
	/* The table names each backend's owner as a Mesos framework. This is the index in `to->frameworks` of the
	 * made-up one that owns the backends of all service files. */
	uint32_t framework;
	const struct holders *holders;
	const struct offered_list *list;
};

static struct rejection describe(
	const struct maker *g, const char *task, const struct offered *o, const char *fix)
{
	const char *key = o->admission == ADMISSION_REFUSED ? REJECT_KEY_PROJECT : REJECT_KEY_TAG;

	return (struct rejection){.reason = REJECT_LABEL,
		.task = task,
		.framework = g->zone,
		.key = o->owner ? key : "vip",
		.value = o->vip,
		.fix = fix,
		.routes = o->state == OFFERED_MISTAKEN ? o->routes : NULL,
		.is_of_router = o->routers};
}

static void reject(struct maker *g, const char *task, const struct offered *o, const char *why,
	const char *fix)
{
	const struct rejection r = describe(g, task, o, fix);

	reject_add(&g->to->rejects, &r, "%s", why);
}

/* Sets the address at which the backend's own node reaches it. IPVS bypasses DNAT rules when it delivers to its own
 * node, so it must send to the container directly. A DNAT target that vipd has observed wins over the container
 * runtime's answer, which may be old or about another of the container's networks. */
static void set_local(struct offer *offer, const struct offered *o)
{
	bool six = offer->address.family == AF_INET6;
	const struct ip_addr *told = six ? &o->container.address6 : &o->container.address;

	if (o->targets[six].port) {
		offer->local_address = o->targets[six].address;
		offer->local_port = o->targets[six].port;
	} else if (told->family) {
		offer->local_address = *told;
		offer->local_port = o->container.port;
	}
}

/* Adds a backend at `address` to a VIP, with the other fields from `base`, if the VIP can use that address family. */
static void add_at(struct maker *g, const struct offered *o, const struct offer *base,
	const struct ip_addr *address)
{
	struct offer offer = *base;

	if (!address->family || (address->family == AF_INET6 && !g->ipv6))
		return;
	if (offer.name != OFFER_NO_NAME)
		offer.key.address.family = address->family;
	else if (offer.key.address.family != address->family)
		return;
	offer.address = offer.local_address = *address;
	set_local(&offer, o);
	offers_add(g->to, &offer);
}

/* Returns whether the port may be another container's by now, because its host may have rebooted. Nomad's ports are
 * spared: it chooses at random, so that a port hardly ever goes to another task. */
static bool may_have_lost_port(const struct offering_node *from, const struct offered *o)
{
	return o->lease.term >= LEASE_BOOT && (from->lapsed || from->unconfirmed || from->left);
}

/* Returns whether the service's port is lost if it closes (readiness/news.h): no vipd would tell of Docker's restart. */
static bool has_unwatched_port(const struct offering_node *from, const struct offered *o)
{
	return o->lease.term == LEASE_DAEMON && from->unwatched;
}

static const char *find_objection(const struct offering_node *from, const struct offered *o)
{
	if (may_have_lost_port(from, o))
		return "its host may have rebooted, so " LEASES_DOUBT;
	if (has_unwatched_port(from, o) && !o->problem)
		return "its node's vipd does not answer, so once it has closed, " LEASES_DOUBT;
	return o->problem;
}

/* Returns whether a service may get connections (WEIGHT_HEALTHY), or why not. A service with a check gets none until
 * that check has passed. */
static enum weight_reason weight_reason(const struct offering_node *from, const struct offered *o)
{
	bool may_be_replaced = from->left && !o->options.elsewhere;
	/* A database primary's last successful check does not count if its host may have rebooted or been replaced: the
	 * server may be a replica now. For other services, agent/readiness handles that case. */
	bool lapsed = o->options.primary && (from->lapsed || may_be_replaced);

	if (may_have_lost_port(from, o))
		return WEIGHT_KILLING;
	switch (o->state) {
	case OFFERED_UNCHECKED:
		break;
	case OFFERED_UNTRIED:
	case OFFERED_MISTAKEN:
		return WEIGHT_NO_RESULT;
	case OFFERED_STOPPING:
	case OFFERED_CRASHED:
		return WEIGHT_KILLING;
	case OFFERED_NEVER_PASSED:
		return WEIGHT_UNHEALTHY;
	case OFFERED_PASSES:
		return lapsed ? WEIGHT_NO_RESULT : WEIGHT_HEALTHY;
	case OFFERED_FAILS:
		return lapsed ? WEIGHT_UNHEALTHY : WEIGHT_HEALTHY;
	}
	return WEIGHT_HEALTHY;
}

/* Returns whether a service's passed check dates from before its node was down. If several nodes check the same backend
 * on another machine (`elsewhere`), the table prefers a fresher result. */
static bool is_unconfirmed(const struct offering_node *from, const struct offered *o)
{
	if (o->state != OFFERED_PASSES)
		return false;
	if (o->options.primary)
		return from->unconfirmed;
	return o->options.elsewhere && (from->unconfirmed || from->lapsed);
}

/* ---- tags ---- */

#define SHARE "use another name, or write an allow rule in vipd.conf that gives it to this owner"

static bool holds(const struct holder *h, const struct offered *o)
{
	return h && h->owner && strcmp(h->owner, o->owner) == 0;
}

static void reject_taken(struct maker *g, const struct offerer *by, const struct offered *o,
	const char *what, const struct holder *h)
{
	const char *why = "its node has not claimed it";
	struct rejection r = describe(g, by->task, o, SHARE);

	r.taken = h ? what : NULL;
	if (h)
		why = arena_printf(g->to->scratch,
			"%s belongs to %s%s, and no allow rule gives it to owner %s (%s)", what,
			h->owner ? "owner " : "a service file", str_or(h->owner, ""), o->owner,
			o->origin);
	reject_add(&g->to->rejects, &r, "%s", why);
}

static bool may_have_host(
	struct maker *g, const struct offerer *by, const struct offered *o, const char *route)
{
	const char *what = claims_name_host(route, g->to->scratch), *host = what + 2;
	const struct holder *h = holders_find(g->holders, what);
	enum allow_verdict verdict = offers_ask(g->to, by, host, NULL);
	const char *rule =
		strcmp(host, ROUTER_ALL_HOSTS) == 0
			? allow_rule_against(g->to->basis->allow,
				  &(struct allow_claimant){g->zone, "", by->task, o->owner},
				  g->zone)
			: NULL;

	if (rule) {
		reject(g, by->task, o,
			arena_printf(g->to->scratch,
				"a router without a host could take a name that " REJECT_RESERVED
				" (%s)",
				rule),
			"add Host(`NAME`) to its rule");
		return false;
	}
	if (verdict == ALLOW_YES || (verdict == ALLOW_OPEN && holds(h, o)))
		return true;
	if (verdict == ALLOW_NO)
		reject(g, by->task, o,
			arena_printf(g->to->scratch, "%s " REJECT_RESERVED " (%s)", host,
				allow_rule_of(g->to->basis->allow, host)),
			SHARE);
	else
		reject_taken(g, by, o, host, h);
	return false;
}

static const char *routes_of(const struct maker *g, const struct offered *o)
{
	return o->routers ? arena_printf(g->to->scratch, TRAEFIK_GROUP " %s", o->routers)
			  : o->routes;
}

/* Returns a service's routes or Traefik routers, without the host names that its owner may not use. Returns NULL if no
 * route is left. */
static const char *grant_routes(struct maker *g, const struct offerer *by, const struct offered *o)
{
	const char *all = routes_of(g, o);
	char *granted = arena_alloc(g->to->scratch, strlen(all) + 1);

	strncat(granted, all, strcspn(all, " "));
	for (const char *word = all; (word = options_next_route(word));)
		if (word[strcspn(word, "/ ")] != '/' || may_have_host(g, by, o, word))
			strncat(granted, word - 1, strcspn(word, " ") + 1);
	return strchr(granted, '/') ? granted : NULL;
}

static void add_idle(struct maker *g, const char *task, const char *owner, const char *text,
	const char *middlewares, const char *crashed)
{
	struct arena *arena = g->to->arena;

	offers_add_idle(
		g->to, &(struct idle_routers){task, arena_printf(arena, "%s/%s", g->zone, owner),
			       arena_strdup(arena, text),
			       middlewares ? arena_strdup(arena, middlewares) : NULL,
			       crashed ? arena_strdup(arena, crashed) : NULL});
}

/* Notes the host names of owners whose sites are down, so that no router without a host takes them. */
static void add_absent_hosts(struct maker *g)
{
	const struct offered_list *l = g->list;
	struct arena *scratch = g->to->scratch;

	for (const struct claim *c = l->claims; c && c < l->claims + l->n_claims; c++)
		if (c->ended && str_starts_with(c->what, "//"))
			add_idle(g, "", c->owner, arena_printf(scratch, "%s/", c->what + 2), NULL,
				NULL);
	for (const struct offered *o = l->list; o && o < l->list + l->n; o++)
		for (const char *route = NULL;
			o->owner &&
			(o->state == OFFERED_CRASHED ||
				(o->state == OFFERED_MISTAKEN && o->routes)) &&
			(route = offered_next_route(o, route));)
			add_idle(g, "", o->owner,
				arena_strndup(scratch, route, strcspn(route, "/") + 1), NULL, NULL);
}

static void add_mistake(struct maker *g, const char *task, const struct offered *o)
{
	if (o->routers && o->owner)
		add_idle(g, task, o->owner, o->routers, NULL, NULL);
	else
		reject(g, task, o,
			arena_printf(g->to->scratch, "%s (%s)",
				str_or(o->problem, "a tag is wrong; its own node says why"),
				str_or(o->origin, "?")),
			o->fix);
}

/* Fills in the owner and routes of a service from Nomad, Consul or Docker. `name` is NULL if the VIP is given
 * as an address. Returns false if the VIP does not belong to the service's owner, and no allow rule of the operator
 * covers it. */
static bool admit(struct maker *g, const struct offered *o, const char *name,
	const struct ip_addr *address, struct offerer *by, struct backend_options *options)
{
	struct arena *scratch = g->to->scratch;
	const char *what = claims_name_vip(o, scratch);
	const struct holder *h = holders_find(g->holders, what);
	enum allow_verdict verdict;

	by->framework = offers_add_framework(
		g->to, &(struct offering_framework){g->zone,
			       arena_printf(scratch, "%s/%s", g->zone, o->owner), "", true});
	/* If two names want one address, the lower `since` wins. The top bit ranks tagged services after those of
	 * files. */
	by->since = UINT32_C(1) << 31 | (uint32_t)(h ? h->since / 2 : 0);
	verdict = offers_ask(g->to, by, name, address);
	if (o->state == OFFERED_CRASHED) /* It has no claim, and gets no host names. */
		return true;
	if (verdict == ALLOW_OPEN && !holds(h, o)) {
		reject_taken(g, by, o, str_or(name, what), h);
		return false;
	}
	options->routes = o->routes || o->routers ? grant_routes(g, by, o) : NULL;
	/* A VIP's address can have only one owner (`framework`). So a service that a rule allows to share an address
	 * with service files takes their owner. */
	if (!name && verdict == ALLOW_YES && h && !h->owner)
		by->framework = g->framework;
	return true;
}

/* ---- all services ---- */

/* All ports of a name share its addresses. So if one of them needs IPv6, clients may come by IPv6 for the others, too. */
static bool is_ipv6_spare(const struct offered_list *node, const struct offered *o)
{
	size_t n_name = strcspn(o->vip, ":") + 1;

	if (!node->is_address6_spare || o->options.elsewhere)
		return false;
	for (size_t i = 0; i < node->n; i++)
		if (offered_needs_ipv6(&node->list[i]) &&
			strncmp(node->list[i].vip, o->vip, n_name) == 0)
			return false;
	return true;
}

static void add_service(struct maker *g, const struct offering_node *from, const struct offered *o)
{
	const struct offered_list *node = g->list;
	AUTO_FREE char *id = offered_task(node, o->name);
	const char *task = arena_strdup(g->to->arena, id), *error;
	char name[NAMES_MAX + 1];
	struct vip_label label;
	struct backend_options options = o->options;
	struct backend_notes notes = {.primary = o->words,
		.orphaned = options.elsewhere && from->down,
		.stale = options.primary && from->stale,
		.is_ipv6_spare = is_ipv6_spare(node, o),
		.sick = o->sick,
		.crashed = o->state == OFFERED_CRASHED,
		.crash = o->crash,
		.is_held = o->admission == ADMISSION_HELD && o->state == OFFERED_UNTRIED,
		.container = o->container,
		.origin = {.instance = o->origin,
			.owner = o->owner,
			.objection = find_objection(from, o),
			.project = o->project,
			.image = o->image,
			.shares = o->joins}};
	struct offer offer = {.name = OFFER_NO_NAME,
		.weight = weight_reason(from, o) == WEIGHT_HEALTHY,
		.weight_reason = weight_reason(from, o),
		.port = o->port,
		.local_port = o->port};
	struct offerer by = {.task = task,
		.since = o->since < UINT32_MAX ? o->since : UINT32_MAX,
		.framework = g->framework,
		.checked = o->state != OFFERED_UNCHECKED && !notes.crashed,
		.unconfirmed = is_unconfirmed(from, o) || has_unwatched_port(from, o),
		.failing = o->state == OFFERED_FAILS || may_have_lost_port(from, o),
		.remembered = from->remembered,
		.options = &options,
		.notes = &notes,
		.agent = arena_copy(g->to->scratch,
			node->address.family ? &node->address : &node->address6,
			sizeof(node->address))};

	if (o->middlewares && o->owner && !notes.crashed)
		add_idle(g, task, o->owner, "", o->middlewares, NULL);
	if (o->state == OFFERED_MISTAKEN) {
		add_mistake(g, task, o);
		return;
	}
	if (notes.crashed && holders_hide_crashed(g->holders, o, g->to->scratch))
		return;
	if (notes.crashed && o->owner && (o->routers || o->routes))
		add_idle(g, task, o->owner, "", NULL, routes_of(g, o));
	if (vip_label_parse(o->vip, &label, &error) < 0 ||
		(!label.address.family && vip_label_name(o->vip, label.n_name, g->zone, name,
						  sizeof(name), &error) < 0)) {
		reject(g, task, o, error, NULL);
		return;
	}
	if (o->owner &&
		!admit(g, o, label.address.family ? NULL : name, &label.address, &by, &options))
		return;
	offer.key = (struct service_key){
		.protocol = o->protocol, .port = label.port, .address = label.address};
	if (!label.address.family)
		offer.name = strset_add(&g->to->names, name, strlen(name));
	options.host = *o->host ? o->host : NULL;
	offer.by = offers_add_by(g->to, &by);
	if (!offers_allow(g->to, &offer, o->owner ? REJECT_KEY_TAG : "vip", o->vip))
		return;
	if (o->family != AF_INET6)
		add_at(g, o, &offer, options.elsewhere ? &o->address : &node->address);
	if (o->family != AF_INET && !options.elsewhere)
		add_at(g, o, &offer, &node->address6);
	g->to->n_tasks++;
	g->to->n_tasks_seen++;
}

/* ---- nodes ---- */

static void read_node(const struct offering_node *node, struct offered_list *ret)
{
	if (node->id == OFFERING_SELF)
		offered_from_state(ret, node->text);
	else
		offered_from_text(ret, node->text, node->n);
	if (!ret->address.family && !ret->address6.family)
		offered_done(ret);
}

static void add_node(
	const struct offering *all, const struct offering_node *node, struct offers *to)
{
	const struct offering_framework framework = {all->zone, all->zone, "", true};
	struct offered_list l;
	struct maker g = {.to = to,
		.ipv6 = all->ipv6,
		.zone = all->zone,
		.framework = offers_add_framework(to, &framework),
		.holders = all->holders,
		.list = &l};

	read_node(node, &l);
	if (*l.zone) {
		offers_add_zone(to, &l.address, l.zone);
		offers_add_zone(to, &l.address6, l.zone);
	}
	for (size_t i = 0; i < l.n; i++)
		add_service(&g, node, &l.list[i]);
	add_absent_hosts(&g);
	offered_done(&l);
}

static void outdate(void *offering, void *known)
{
	struct offering *g = offering;
	struct known *k = known;

	if (!k->outdated)
		*ARRAY_ADD(g->outdated, g->n_outdated) = k;
	k->outdated = true;
}

static void drop_text(const struct offering_node *node)
{
	if (node->document)
		document_free(node->document);
	else
		free((char *)node->text);
}

/* Stores a node's new list of services, and queues its backends to be rebuilt. Takes ownership of the text, and clears
 * *node. */
static void take_node(struct offering *g, struct offering_node *node)
{
	struct offered_list l;
	struct known *k;

	HASH_FIND(hh, g->nodes, &node->id, sizeof(node->id), k);
	if (!k) {
		k = xcalloc(1, sizeof(*k));
		k->node.id = node->id;
		HASH_ADD(hh, g->nodes, node.id, sizeof(node->id), k);
	}
	drop_text(&k->node);
	k->node = *node;
	*node = (struct offering_node){0};
	read_node(&k->node, &l);
	holders_set(g->holders, &k->names, &l, k);
	offered_done(&l);
	outdate(g, k);
}

static void forget_node(struct offering *g, struct known *k)
{
	holders_set(g->holders, &k->names, &(struct offered_list){0}, k);
	/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): it is in the hash table */
	HASH_DEL(g->nodes, k);
	drop_text(&k->node);
	free(k);
}

static void add_news(void *content, struct catalog *to, struct owners_basis *basis, uint64_t now)
{
	struct news *news = content;
	struct offering *g = news->offering;

	for (size_t i = 0; i < news->n; i++)
		take_node(g, &news->list[i]);
	holders_decide(g->holders, now, outdate, g);
	for (struct known *k = g->nodes; k && g->rules != basis->rules; k = k->hh.next)
		outdate(g, k);
	g->rules = basis->rules;
	for (size_t i = 0; i < g->n_outdated; i++) {
		struct offers *offers = offers_new(owners_basis_ref(basis), now);
		struct known *k = g->outdated[i];

		add_node(g, &k->node, offers);
		catalog_set(to, k->node.id, offers);
		k->outdated = false;
		if (k->node.n == 0)
			forget_node(g, k);
	}
	g->n_outdated = 0;
}

/* ---- in the main loop ---- */

void offering_set(struct offering *g, const struct offering_node *node)
{
	struct offering_node *copy = ARRAY_ADD(g->news.list, g->news.n);

	*copy = *node;
	if (node->document) {
		document_share(node->document);
		return;
	}
	copy->text = xstrndup(str_or(node->text, ""), node->n);
	copy->n = strlen(copy->text);
}

static void news_done(struct news *news)
{
	for (size_t i = 0; i < news->n; i++)
		drop_text(&news->list[i]);
	free(news->list);
}

static void drop_news(void *content)
{
	news_done(content);
	free(content);
}

struct source_content offering_content(struct offering *g)
{
	struct news *news = xcalloc(1, sizeof(*news));

	*news = g->news;
	g->news = (struct news){g};
	return (struct source_content){.offers = news, .add = add_news, .drop = drop_news};
}

struct offering *offering_new(const char *zone, bool ipv6)
{
	struct offering *g = xcalloc(1, sizeof(*g));

	*g = (struct offering){.zone = zone, .ipv6 = ipv6, .news = {g}, .holders = holders_new()};
	return g;
}

struct offering *offering_free(struct offering *g)
{
	if (!g)
		return NULL;
	while (g->nodes)
		forget_node(g, g->nodes);
	holders_free(g->holders);
	news_done(&g->news);
	free(g->outdated);
	free(g);
	return NULL;
}
