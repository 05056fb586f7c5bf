/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/local/tags.h"

#include <ctype.h>
#include <errno.h>
#include <strings.h>
#include <sys/param.h>

#include "agent/base/arena.h"
#include "agent/sources/local/instance_ports.h"
#include "agent/sources/local/instance_routers.h"
#include "agent/sources/services/spelling.h"
#include "agent/table/names.h"
#include "agent/table/vip_label.h"
#include "agent/traefik/traefik.h"

#define PREFIX "vipd."
/* The most mistakes in tags that this node reports to the others: for one instance, and for all together. Mistakes
 * share the node's list with its services, and must leave room for these. */
#define MISTAKES_OF_ONE 3
#define MISTAKES_MAX 20
#define ROUTES_SIZE (SERVICE_ROUTES_MAX + 1)
#define NO_HOST "has no host name such as shop.example.com"
#define CORRECT "correct that tag or label"

struct wanted_vip {
	const char *text; /* The VIP as NAME:PORT, such as "web:80". */
	uint16_t port;    /* The instance's port behind the VIP; 0 if the tag names none. */
	uint8_t protocol; /* IPPROTO_TCP or IPPROTO_UDP; 0 until a tag or the default sets it. */
};

/* What the tags of an instance (a container, or another copy of a service) ask for. */
struct request {
	struct reading *r;
	const struct tagged *i;
	size_t n_mistakes;
	bool has_vip_tag; /* The instance has a tag vipd.vip, even if that is wrong. */
	size_t n_vips;
	struct wanted_vip vips[TAGS_VIPS_MAX];
	uint16_t port;    /* The value of the tag vipd.port; 0 without that tag. */
	uint8_t protocol; /* The value of the tag vipd.protocol; 0 without that tag. */
	struct backend_options options;
	/* The host names of the tag vipd.host, in the form " example.com/ www.example.com/". */
	char hosts[ROUTES_SIZE];
	/* A tag is wrong, and ignoring it could send clients to the wrong server. So the instance is not offered. */
	bool unusable;
	char *project; /* The container's project in Compose, or NULL. */
	char *joins;   /* The value of the tag vipd.project, or NULL. */
	const char
		*middlewares; /* The instance's next entry in the node's list takes these along. */
};

/* ---- texts ---- */

/* Returns a copy of at most `max` bytes, with '?' for each byte that is not printable ASCII. Tenants write such texts,
 * which go into line-based messages between nodes, and to terminals. */
static char *printable(struct arena *arena, const char *text, size_t max)
{
	char *copy = arena_strndup(arena, text, strnlen(text, max));

	for (char *c = copy; *c; c++)
		if (*c < ' ' || *c > '~')
			*c = '?';
	return copy;
}

/* The same for one word of a line. Returns NULL if the text is missing or empty. */
static char *printable_word(struct arena *arena, const char *text, size_t max)
{
	char *copy = text && *text ? printable(arena, text, max) : NULL;

	for (char *c = copy; c && (c = strchr(c, ' '));)
		*c = '?';
	return copy;
}

const char *tags_escape(struct reading *r, const char *text)
{
	char *escaped = arena_alloc(r->arena, 3 * strlen(text) + 1), *at = escaped;

	for (const unsigned char *c = (const unsigned char *)text; *c; c++)
		at += sprintf(at, isalnum(*c) || strchr("-_.:", *c) ? "%c" : "%%%02X", *c);
	return escaped;
}

/* ---- the node's list of services ---- */

static struct offered describe(const struct request *q, const char *problem)
{
	struct arena *arena = q->r->arena;
	struct offered o = {.protocol = IPPROTO_TCP,
		.state = q->i->state,
		.follows_crash = q->i->follows_crash,
		.owner = printable(arena, q->i->owner, SERVICE_OWNER_MAX),
		.origin = printable(arena, q->i->origin, SERVICE_ORIGIN_MAX),
		.problem = problem ? printable(arena, problem, SERVICE_PROBLEM_MAX) : NULL,
		.project = q->project,
		.joins = q->joins,
		.image = printable_word(arena, q->i->image, SERVICE_IMAGE_MAX)};

	snprintf(o.name, sizeof(o.name), "%s", *q->i->name ? q->i->name : "-");
	for (char *c = o.name; *c; c++)
		if (!isalnum((unsigned char)*c) && !strchr("._-", *c))
			*c = '-';
	return o;
}

static void add(struct reading *r, const struct offered *o)
{
	r->n_left_out += !offered_add_copy(r->to, o);
}

static void add_own(struct request *q, struct offered *o)
{
	o->middlewares = (char *)STEAL(q->middlewares);
	add(q->r, o);
}

/* The entry is filed under `vip`, so that the command `vipctl why` shows it for that VIP. */
static struct offered describe_mistake(
	const struct request *q, const char *vip, const char *what, const char *fix)
{
	struct offered o = describe(q, what);

	snprintf(o.vip, sizeof(o.vip), "%s", str_or(printable_word(q->r->arena, vip, 80), "-"));
	o.port = 1;
	o.fix = printable(q->r->arena, fix, SERVICE_PROBLEM_MAX);
	o.state = OFFERED_MISTAKEN;
	return o;
}

/* Adds an entry to the node's list that reports a mistake in a tag, unless there are too many. */
static void add_mistake(struct request *q, const char *vip, const char *what, const char *fix)
{
	struct offered o;

	if (q->n_mistakes++ >= MISTAKES_OF_ONE || q->r->n_mistakes++ >= MISTAKES_MAX)
		return;
	o = describe_mistake(q, vip, what, fix);
	add(q->r, &o);
}

/* Reports that the names of the tag vipd.host lead nowhere. That takes the room of their service, and so has no limit. */
static void add_unserved(
	struct request *q, const char *vip, const char *routes, const char *what, const char *fix)
{
	const char *host = strchrnul(routes, ' ') + 1;
	struct offered o = describe_mistake(
		q, str_or(vip, arena_strndup(q->r->arena, host, strcspn(host, "/"))), what, fix);

	o.routes = (char *)routes;
	add(q->r, &o);
}

const char *tags_id(struct reading *r, const struct offered *o)
{
	struct origin_parts parts = origin_split(o->origin);

	return arena_strndup(r->arena, parts.id, parts.n_id);
}

void tags_keep(struct reading *r, const char *id)
{
	for (size_t i = 0; i < r->before->n; i++)
		if (strcmp(tags_id(r, &r->before->list[i]), id) == 0)
			add(r, &r->before->list[i]);
}

/* ---- parsing single tags ---- */

/* Cuts the instance's port and the protocol off a value such as "app:80:8080/udp", and stores them in `to`. An IPv6
 * address without brackets is followed by only the VIP's port. Returns what is wrong, or NULL. */
static const char *take_target(char *value, struct wanted_vip *to)
{
	char *slash = strrchr(value, '/'), *colon;
	struct vip_label label;
	const char *error;

	if (slash && (strcasecmp(slash, "/tcp") == 0 || strcasecmp(slash, "/udp") == 0)) {
		to->protocol = strcasecmp(slash, "/udp") == 0 ? IPPROTO_UDP : IPPROTO_TCP;
		*slash = '\0';
	}
	colon = strrchr(value, ':');
	if (!colon || (vip_label_parse(value, &label, &error) == 0 && label.address.family))
		return NULL;
	*colon = '\0';
	if (vip_label_parse(value, &label, &error) < 0) {
		*colon = ':';
		return NULL;
	}
	to->port = instance_parse_port(colon + 1);
	if (to->port && (label.address.family || !memchr(value, ':', label.n_name)))
		return NULL;
	return "it is not NAME:PORT:PORT, with /tcp or /udp if needed";
}

/* Adds a VIP to the request, in the canonical spelling by which nodes compare names. Returns what is wrong, or NULL. */
static const char *add_vip(struct request *q, const char *text)
{
	char name[NAMES_MAX + 1], whole[NAMES_MAX + 1], *value = arena_strdup(q->r->arena, text);
	struct wanted_vip wanted = {0};
	const char *wrong = take_target(value, &wanted), *error = "it is no NAME:PORT";
	AUTO_FREE char *vip = wrong ? NULL : spelling_vip(value, q->r->zone, &error);
	struct vip_label label;

	if (!vip || vip_label_parse(vip, &label, &error) < 0)
		return str_or(wrong, error);
	if (label.address.family)
		ip_addr_format(&label.address, name);
	else if (vip_label_name(vip, label.n_name, q->r->zone, whole, sizeof(whole), &error) < 0)
		return error;
	else
		(void)names_mangle(vip, label.n_name, name, sizeof(name));
	wanted.text = arena_printf(q->r->arena, "%s:%u", name, label.port);
	wanted.protocol = wanted.protocol ? wanted.protocol : MAX(q->protocol, IPPROTO_TCP);
	for (const struct wanted_vip *v = q->vips; v < q->vips + q->n_vips; v++)
		if (strcmp(v->text, wanted.text) == 0 && v->protocol == wanted.protocol)
			return v->port == wanted.port ? NULL
						      : "this VIP leads to another port already";
	if (q->n_vips == TAGS_VIPS_MAX)
		return "an instance can have 16 VIPs";
	q->vips[q->n_vips++] = wanted;
	return NULL;
}

static void take_vips(struct request *q, const char *value)
{
	char *rest = arena_strdup(q->r->arena, value);

	q->has_vip_tag = true;
	do {
		const char *vip = strsep(&rest, ", "), *wrong = add_vip(q, vip);

		if (wrong)
			add_mistake(q, vip, arena_printf(q->r->arena, "vipd.vip: %s", wrong),
				"write NAME:PORT, or NAME:PORT:PORT/PROTOCOL with the service's "
				"own port last");
	} while (rest && *(rest += strspn(rest, ", ")));
}

/* Appends each name in the list `hosts` to `routes`, and returns NULL. If a name is wrong or does not fit, it appends
 * none, and returns why. */
static const char *add_hosts(char routes[static ROUTES_SIZE], char *hosts)
{
	size_t before = strlen(routes);
	const char *wrong = NO_HOST;
	char *save = NULL;

	for (char *c = hosts; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	for (char *host = strtok_r(hosts, ", ", &save); host; host = strtok_r(NULL, ", ", &save)) {
		size_t at = strlen(routes);

		wrong = options_is_host(host) ? NULL : NO_HOST;
		if (!wrong && snprintf(routes + at, ROUTES_SIZE - at, " %s/", host) >=
				      (int)(ROUTES_SIZE - at))
			wrong = "has more than 1,000 bytes of host names";
		if (wrong)
			break;
	}
	if (wrong)
		routes[before] = '\0';
	return wrong;
}

static const char *take_own(struct request *q, const char *key, const char *value)
{
	const struct backend_option *option = options_find(key);
	AUTO_FREE char *keys = NULL;

	if (strcmp(key, "host") == 0)
		return add_hosts(q->hosts, arena_strdup(q->r->arena, value));
	if (strcmp(key, "port") == 0) {
		q->port = instance_parse_port(value);
		q->unusable |= !q->port;
		return q->port ? NULL : "is not between 1 and 65535";
	}
	if (strcmp(key, "protocol") == 0) {
		q->protocol = strcasecmp(value, "udp") == 0 ? IPPROTO_UDP : IPPROTO_TCP;
		if (q->protocol == IPPROTO_UDP || strcasecmp(value, "tcp") == 0)
			return NULL;
		q->unusable = true;
		return "is neither tcp nor udp";
	}
	if (strcmp(key, "project") == 0 && q->i->is_container) {
		q->joins = printable_word(q->r->arena, value, SERVICE_NAME_MAX);
		return q->joins ? NULL : "names no project";
	}
	if (option && option->files_only) {
		/* Ignoring such an option is not safe: without "primary", writes would go to replicas. */
		q->unusable = true;
		return "is only for service files";
	}
	if (strcmp(key, "check") == 0 || strcmp(key, "address") == 0)
		return "is only for service files, and has no effect";
	if (option)
		return options_set(&q->options, option, value);
	keys = options_keys(false, "");
	return arena_printf(
		q->r->arena, "is not known (there are vip, port, protocol, project, %s)", keys);
}

static const char *first_name(const struct request *q)
{
	return q->n_vips ? q->vips[0].text : q->i->service;
}

static void take_tags(struct request *q)
{
	const struct task_label *begin = q->i->tags, *end = begin ? begin + q->i->n_tags : NULL;

	for (const struct task_label *t = begin; t < end; t++)
		if (strcmp(t->key, PREFIX "protocol") == 0)
			(void)take_own(q, "protocol", t->value);
	for (const struct task_label *t = begin; t < end; t++)
		if (strcmp(t->key, PREFIX "vip") == 0)
			take_vips(q, t->value);
	for (const struct task_label *t = begin; t < end; t++) {
		const char *wrong = NULL;

		if (strncmp(t->key, PREFIX, strlen(PREFIX)) == 0 &&
			strcmp(t->key, PREFIX "vip") != 0)
			wrong = take_own(q, t->key + strlen(PREFIX), t->value);
		if (wrong) /* The message leaves out the tag's value, which may be a password. */
			add_mistake(q, first_name(q),
				arena_printf(q->r->arena, "%.80s %s", t->key, wrong), CORRECT);
	}
}

/* ---- names that another project may have (projects.h) ---- */

static bool needs_ruling(const struct request *q)
{
	return q->r->projects && q->project && !q->joins && q->i->created >= q->r->projects->since;
}

/* Returns whether the container may ask for a name, which people know as `shown`. A refusal takes the room of the service
 * that it replaces, so the limits on mistakes do not apply. */
static bool may_ask(struct request *q, const char *name, const char *shown)
{
	const char *rival = NULL;
	struct offered o;

	if (projects_find(q->r->projects, q->i->origin, name, &rival) != ADMISSION_REFUSED)
		return true;
	o = describe_mistake(q, shown,
		arena_printf(q->r->arena, "project %s is refused, because project %s had this name",
			q->project, rival),
		"put ${COMPOSE_PROJECT_NAME} into the name; or to share it, use one project name "
		"or the label vipd.project. If the other project has gone, run "
		"docker compose up -d --force-recreate");
	o.admission = ADMISSION_REFUSED;
	add(q->r, &o);
	return false;
}

static void drop_refused(struct request *q)
{
	struct arena *arena = q->r->arena;
	char *hosts = arena_strdup(arena, q->hosts), *end = q->hosts, *save = NULL;
	size_t n = 0;

	if (!needs_ruling(q))
		return;
	for (const struct wanted_vip *v = q->vips; v < q->vips + q->n_vips; v++)
		if (may_ask(q, projects_name_vip(v->text, v->protocol, arena), v->text))
			q->vips[n++] = *v;
	q->n_vips = n;
	*end = '\0';
	for (char *host = strtok_r(hosts, " /", &save); host; host = strtok_r(NULL, " /", &save))
		if (may_ask(q, projects_name_host(host, arena), host))
			end += sprintf(end, " %s/", host);
}

/* A container that waits has a state in which no release gives it a client, not even as the last resort. */
static void withhold(const struct request *q, struct offered *o)
{
	if (o->state == OFFERED_STOPPING)
		return;
	if (needs_ruling(q) && !projects_have_decided(q->r->projects, o, q->r->arena)) {
		o->admission = ADMISSION_UNDECIDED;
		o->state = OFFERED_UNTRIED;
		o->problem = (char *)"vipd does not know yet whether another project has this name";
	} else if (q->i->is_held && offered_is_well(o)) {
		o->admission = ADMISSION_HELD;
		o->state = OFFERED_UNTRIED;
		o->problem = (char *)ORIGIN_HELD;
	} else if (q->i->is_held && o->state == OFFERED_FAILS) {
		o->state = OFFERED_NEVER_PASSED;
	}
}

/* ---- services ---- */

static void hold_last_result(const struct request *q, struct offered *o)
{
	for (size_t i = 0; q->i->hold && i < q->r->before->n; i++) {
		const struct offered *old = &q->r->before->list[i];

		/* Find the same service in the previous list, to keep its health. The port is not enough, because an
		 * allocation of Nomad can have several services at one port. */
		if ((old->state != OFFERED_PASSES && old->state != OFFERED_FAILS) ||
			old->port != o->port || strcmp(old->origin, o->origin) != 0 ||
			(strcmp(old->name, o->name) != 0 && strcmp(old->vip, o->vip) != 0))
			continue;
		if (old->state == OFFERED_PASSES && q->i->hold != HOLD_LAST_RESORT) {
			o->state = OFFERED_PASSES;
			o->unclear = q->i->hold == HOLD_UNCLEAR;
			o->problem = NULL;
		} else {
			o->state = OFFERED_FAILS;
			o->problem = (char *)"its check runs out of time";
		}
		o->options.weight = old->options.weight;
	}
}

static struct lease describe_lease(const struct tagged *i, uint16_t port, uint8_t protocol)
{
	struct lease lease = {.told_pid = i->container_pid};

	for (const struct instance_port *p = i->ports; p < i->ports + i->n_ports; p++)
		if (p->outer == port && (!p->protocol || p->protocol == protocol))
			lease.term = MAX(lease.term, p->term);
	if (!lease.term)
		return (struct lease){0};
	snprintf(lease.container, sizeof(lease.container), "%s", str_or(i->container_id, ""));
	return lease;
}

static void offer_at(struct request *q, struct offered o, uint16_t port, uint8_t family)
{
	o.port = port;
	o.family = family;
	o.lease = describe_lease(q->i, port, o.protocol);
	hold_last_result(q, &o);
	withhold(q, &o);
	add_own(q, &o);
}

/* Returns the instance's own port to which a VIP leads: the one that a tag names, or else a guess. Returns 0 if the
 * port is not clear. */
static uint16_t find_inner(const struct request *q, const struct wanted_vip *vip)
{
	if (vip->port || q->port)
		return vip->port ? vip->port : q->port;
	return instance_guess_port(
		q->i, instance_parse_port(strrchr(vip->text, ':') + 1), vip->protocol);
}

/* Offers the instance as a backend of one VIP, or reports why other nodes cannot reach its port. `hosts` has the public
 * host names that lead to the VIP, and may be NULL. */
static void offer(
	struct request *q, const struct wanted_vip *vip, const struct instance_hosts *hosts)
{
	uint16_t inner = find_inner(q, vip);
	struct outer_port outer = instance_find_outer(q->r, q->i, inner, vip->protocol);
	struct offered o = describe(q, q->i->problem);

	snprintf(o.vip, sizeof(o.vip), "%s", vip->text);
	o.protocol = vip->protocol;
	o.options = q->options;
	o.routes = hosts ? (char *)hosts->routes : NULL;
	o.routers = hosts ? (char *)hosts->routers : NULL;
	o.container = q->i->container;
	o.container.port = o.container.address.family || o.container.address6.family ? inner : 0;
	if (outer.v4)
		offer_at(q, o, outer.v4, outer.v4 == outer.v6 ? 0 : AF_INET);
	if (outer.v6 && outer.v6 != outer.v4)
		offer_at(q, o, outer.v6, AF_INET6);
	if (outer.why && o.routes)
		add_unserved(q, hosts->vip ? NULL : vip->text, o.routes, outer.why, outer.fix);
	else if (outer.why)
		add_mistake(q, vip->text, outer.why, outer.fix);
}

/* Implements the setting `offer_all`: offers a VIP SERVICE:PORT for each reachable port that has the same number in all
 * instances of the service. These names have the project in them, so none is refused, even "my_shop" beside "my-shop". */
static void offer_fixed_ports(struct request *q)
{
	const struct instance_port *ports = q->i->ports;
	size_t n_offered = 0;

	for (size_t i = 0; i < q->i->n_ports && n_offered < TAGS_VIPS_MAX; i++) {
		const struct instance_port *p = &ports[i];
		bool skip = !p->fixed || !instance_is_reachable(q->r, p);

		for (size_t k = 0; k < i && !skip; k++)
			skip = ports[k].inner == p->inner && ports[k].protocol == p->protocol &&
			       instance_is_reachable(q->r, &ports[k]);
		q->n_vips = 0;
		if (!skip)
			(void)add_vip(
				q, arena_printf(q->r->arena, "%s:%u", q->i->service, p->inner));
		if (!q->n_vips)
			continue;
		q->vips[0].port = p->inner;
		q->vips[0].protocol = p->protocol ? p->protocol : q->vips[0].protocol;
		offer(q, &q->vips[0], NULL);
		n_offered++;
	}
}

static void add_idle(struct request *q, const char *routers)
{
	struct offered o = describe(q, NULL);

	o.routers = (char *)routers;
	o.port = 1;
	o.state = OFFERED_MISTAKEN;
	snprintf(o.vip, sizeof(o.vip), "%s", o.name);
	add_own(q, &o);
}

/* Reads the instance's Traefik routers. Those that need no backend or may be refused (`idle`) go into the node's list
 * of services as a mistake. Such a router can restrict paths that another would make public, so it must not be lost: it
 * is added before the services can fill the list, and ignores the limits on mistakes. */
static struct instance_routers read_routers(struct request *q, const struct wanted_vip *first)
{
	struct instance_routers routers = instance_read_routers(
		q->r, q->i, first ? find_inner(q, first) : 0, q->port, q->unusable);

	q->middlewares = routers.middlewares;
	if (routers.idle || (routers.middlewares && !routers.n))
		add_idle(q, str_or(routers.idle, ""));
	if (routers.has_routes && *q->hosts)
		add_mistake(q, first_name(q), "vipd.host has no effect beside routers of Traefik",
			"remove one of them, or add traefik.enable=false");
	return routers;
}

void tags_offer(struct reading *r, const struct tagged *i)
{
	struct request q = {.r = r, .i = i};
	const struct wanted_vip *first = NULL;
	struct instance_routers routers;
	struct instance_hosts *end;

	q.options.weight = i->weight > 1 ? (uint8_t)MIN(i->weight, OPTIONS_WEIGHT_MAX) : 0;
	q.project = printable_word(r->arena, i->project, SERVICE_NAME_MAX);
	take_tags(&q);
	drop_refused(&q);
	for (size_t k = q.n_vips; k-- > 0;)
		first = q.vips[k].protocol == IPPROTO_TCP ? &q.vips[k] : first;
	routers = read_routers(&q, first);
	if (!routers.has_routes && *q.hosts)
		routers.list[routers.n++] =
			instance_name_hosts(r, i, q.hosts, first != NULL, q.port);
	if (q.unusable && routers.n)
		add_unserved(&q, NULL, routers.list->routes,
			"vipd.host has no effect, because another tag or label is wrong",
			"correct that one; vipctl doctor names it");
	if (q.unusable)
		return;
	end = routers.list + routers.n;
	for (size_t k = 0; k < q.n_vips; k++) {
		const struct instance_hosts *hosts = routers.list;

		while (hosts < end && (hosts->vip || &q.vips[k] != first))
			hosts++;
		offer(&q, &q.vips[k], hosts < end ? hosts : NULL);
	}
	if (r->offer_all && !q.has_vip_tag && !i->shares_ports)
		offer_fixed_ports(&q);
	for (const struct instance_hosts *hosts = routers.list; hosts < end; hosts++)
		if (hosts->vip)
			offer(&q, &(struct wanted_vip){hosts->vip, hosts->port, IPPROTO_TCP},
				hosts);
}

bool tags_ask(const struct tagged *i)
{
	for (size_t k = 0; k < i->n_tags; k++)
		if (strncmp(i->tags[k].key, PREFIX, strlen(PREFIX)) == 0 ||
			traefik_is_of_router(i->tags[k].key) ||
			traefik_is_of_middleware(i->tags[k].key))
			return true;
	return false;
}

bool tags_matter(const struct reading *r, const struct tagged *i)
{
	return r->offer_all || tags_ask(i);
}

void tags_from_list(struct reading *r, json_object *list, struct tagged *i)
{
	struct task_label *tags = arena_array(r->arena, length_of(list), sizeof(*tags));

	i->tags = tags;
	i->n_tags = 0;
	FOR_ITEMS (item, list) {
		const char *text = text_of(item);
		size_t n = strcspn(text, "="), n_key = n;
		const char *value = text + n + (text[n] != '\0');

		while (n_key && text[n_key - 1] == ' ')
			n_key--;
		tags[i->n_tags++] = (struct task_label){
			arena_strndup(r->arena, text, n_key), value + strspn(value, " ")};
	}
}
