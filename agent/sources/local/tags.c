/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/local/tags.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <strings.h>
#include <sys/param.h>

#include "agent/base/arena.h"
#include "agent/base/checked_file.h"
#include "agent/sources/services/spelling.h"
#include "agent/table/names.h"
#include "agent/table/traefik.h"
#include "agent/table/vip_label.h"

#define PREFIX "vipd."
/* Mistakes that other nodes hear of: of one instance, and of all. They must leave room for services. */
#define MISTAKES_OF_ONE 3
#define MISTAKES_MAX 20
#define PATH_BYTES_MAX 200
#define ROUTES_SIZE (SERVICE_ROUTES_MAX + 1)
#define NO_HOST "has no host name such as shop.example.com"

/* What the tags of an instance ask for. */
struct request {
	struct reading *r;
	const struct instance *i;
	size_t n_mistakes;
	bool has_vip_tag; /* also a wrong one */
	size_t n_vips;
	const char *vips[TAGS_VIPS_MAX];
	uint16_t port, traefik_port; /* 0: not said */
	uint8_t protocol;            /* the same */
	struct backend_options options;
	/* " example.com/ example.com/api", by vipd.host and by Traefik */
	char hosts[ROUTES_SIZE], rules[ROUTES_SIZE];
	bool no_rules;
	bool unusable; /* without a tag that has a mistake, clients would reach something else */
};

/* ---- texts ---- */

/* It goes into a line of a document, and to terminals. */
static char *printable(struct arena *arena, const char *text, size_t max)
{
	char *copy = arena_strndup(arena, text, strnlen(text, max));

	for (char *c = copy; *c; c++)
		if (*c < ' ' || *c > '~')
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

/* 0: it is none. */
static uint16_t parse_port(const char *text)
{
	size_t n = strspn(text, "0123456789");
	unsigned long port = n <= 5 && !text[n] ? strtoul(text, NULL, 10) : 0;

	return port <= UINT16_MAX ? (uint16_t)port : 0;
}

/* ---- the list ---- */

static struct offered describe(const struct request *q, const char *problem)
{
	struct arena *arena = q->r->arena;
	struct offered o = {.protocol = IPPROTO_TCP,
		.state = q->i->state,
		.owner = printable(arena, q->i->owner, SERVICE_OWNER_MAX),
		.origin = printable(arena, q->i->origin, SERVICE_ORIGIN_MAX),
		.problem = problem ? printable(arena, problem, SERVICE_PROBLEM_MAX) : NULL};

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

/* It is told under the name of the first VIP, so that `vipctl why` finds it there. */
static void add_mistake(struct request *q, const char *vip, const char *what)
{
	struct offered o;

	if (q->n_mistakes++ >= MISTAKES_OF_ONE || q->r->to->n_mistaken >= MISTAKES_MAX)
		return;
	o = describe(q, what);
	snprintf(o.vip, sizeof(o.vip), "%s", *vip ? printable(q->r->arena, vip, 80) : "-");
	for (char *c = o.vip; (c = strchr(c, ' '));)
		*c = '?';
	o.port = 1;
	o.state = OFFERED_MISTAKEN;
	add(q->r, &o);
}

const char *tags_id(struct reading *r, const struct offered *o)
{
	const char *id = o->origin + strcspn(o->origin, " ");

	id += *id == ' ';
	return arena_strndup(r->arena, id, strcspn(id, " "));
}

void tags_keep(struct reading *r, const char *id)
{
	for (size_t i = 0; i < r->before->n; i++)
		if (strcmp(tags_id(r, &r->before->list[i]), id) == 0)
			add(r, &r->before->list[i]);
}

/* ---- single tags: each returns what is wrong, or NULL ---- */

/* Gives a VIP the one spelling by which nodes compare claims. */
static const char *add_vip(struct request *q, const char *value)
{
	char name[NAMES_MAX + 1], whole[NAMES_MAX + 1];
	const char *error = "it is no NAME:PORT", *spelled;
	AUTO_FREE char *vip = spelling_vip(value, q->r->zone, &error);
	struct vip_label label;

	if (!vip || vip_label_parse(vip, &label, &error) < 0)
		return error;
	if (label.address.family)
		ip_addr_format(&label.address, name);
	else if (vip_label_name(vip, label.n_name, q->r->zone, whole, sizeof(whole), &error) < 0)
		return error;
	else
		(void)names_mangle(vip, label.n_name, name, sizeof(name));
	spelled = arena_printf(q->r->arena, "%s:%u", name, label.port);
	for (size_t i = 0; i < q->n_vips; i++)
		if (strcmp(q->vips[i], spelled) == 0)
			return NULL;
	if (q->n_vips == TAGS_VIPS_MAX)
		return "an instance can have 16 VIPs";
	q->vips[q->n_vips++] = spelled;
	return NULL;
}

static void take_vips(struct request *q, const char *value)
{
	char *rest = arena_strdup(q->r->arena, value);

	q->has_vip_tag = true;
	do {
		const char *vip = strsep(&rest, ", "), *wrong = add_vip(q, vip);

		if (wrong)
			add_mistake(q, vip, arena_printf(q->r->arena, "vipd.vip: %s", wrong));
	} while (rest && *(rest += strspn(rest, ", ")));
}

static bool is_path(const char *path, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (!isalnum((unsigned char)path[i]) && !strchr("/-._~%+,=:@", path[i]))
			return false;
	return *path == '/' && n <= PATH_BYTES_MAX;
}

static const char *add_host(char routes[static ROUTES_SIZE], const char *host, const char *paths)
{
	if (!options_is_host(host))
		return NO_HOST;
	do {
		size_t at = strlen(routes), n = strcspn(paths += strspn(paths, " "), " ");

		if (!is_path(paths, n))
			return "has no path such as /api";
		if (snprintf(routes + at, ROUTES_SIZE - at, " %s%.*s", host, (int)n, paths) >=
			(int)(ROUTES_SIZE - at))
			return "has more than 1,000 bytes of host names and paths";
		paths += n;
	} while (paths[strspn(paths, " ")]);
	return NULL;
}

/* Adds each host with each path, or none. Both are words between spaces. */
static const char *add_routes(char routes[static ROUTES_SIZE], char *hosts, const char *paths)
{
	size_t before = strlen(routes);
	const char *wrong = NO_HOST;
	char *save = NULL;

	for (char *c = hosts; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	for (char *host = strtok_r(hosts, ", ", &save); host; host = strtok_r(NULL, ", ", &save))
		if ((wrong = add_host(routes, host, paths)))
			break;
	if (wrong)
		routes[before] = '\0';
	return wrong;
}

static const char *take_own(struct request *q, const char *key, const char *value)
{
	const char *wrong = NULL;

	if (strcmp(key, "host") == 0)
		return add_routes(q->hosts, arena_strdup(q->r->arena, value), "/");
	if (strcmp(key, "port") == 0) {
		q->port = parse_port(value);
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
	if (strcasecmp(key, "primary") == 0) {
		q->unusable = true; /* writes would go to replicas */
		return "is only for service files";
	}
	if (strcmp(key, "check") == 0 || strcmp(key, "address") == 0)
		return "is only for service files, and has no effect";
	if (options_set(&q->options, key, value, &wrong) == -ENOENT)
		return "is not known (there are vip, port, protocol, host, weight, backup, "
		       "affinity "
		       "and prefer)";
	return wrong;
}

static const char *take_traefik(struct request *q, const char *key, const char *value)
{
	char *hosts, *paths;

	if (traefik_restricts(key, value)) {
		q->no_rules = true;
		return "restricts access in a way that vipd does not know, so no rule is published";
	}
	if (strcmp(key, "traefik.enable") == 0)
		q->no_rules |= strcasecmp(value, "true") != 0;
	if (traefik_is_port(key))
		q->traefik_port = parse_port(value);
	if (!traefik_is_rule(key))
		return NULL;
	if (!traefik_read_rule(q->r->arena, value, &hosts, &paths))
		return TRAEFIK_OTHER_RULE;
	return add_routes(q->rules, hosts, str_or(paths, "/"));
}

static void take_tags(struct request *q)
{
	const struct tag *begin = q->i->tags, *end = begin ? begin + q->i->n_tags : NULL;

	for (const struct tag *t = begin; t < end; t++)
		if (strcmp(t->key, PREFIX "vip") == 0)
			take_vips(q, t->value);
	for (const struct tag *t = begin; t < end; t++) {
		const char *wrong = NULL;

		if (strncmp(t->key, PREFIX, strlen(PREFIX)) != 0)
			wrong = take_traefik(q, t->key, t->value);
		else if (strcmp(t->key, PREFIX "vip") != 0)
			wrong = take_own(q, t->key + strlen(PREFIX), t->value);
		if (wrong) /* without the value, which may be a password */
			add_mistake(q, q->n_vips ? q->vips[0] : q->i->service,
				arena_printf(q->r->arena, "%.80s %s", t->key, wrong));
	}
}

/* ---- ports ---- */

/* The family in which other nodes reach a port; 0: both; -1: none. */
static int family_of(const struct offered_list *node, const struct instance_port *p)
{
	static const uint8_t any[16];
	const struct ip_addr *own;
	struct ip_addr a;

	if (!*p->address)
		return 0;
	if (ip_addr_parse(p->address, &a) < 0)
		return -1;
	own = a.family == AF_INET ? &node->address : &node->address6;
	return own->family && (ip_addr_equal(&a, own) ||
				      memcmp(a.bytes, any, ip_addr_len(a.family)) == 0)
		       ? a.family
		       : -1;
}

static bool speaks(const struct instance_port *p, uint8_t protocol)
{
	return !p->protocol || p->protocol == protocol;
}

/* The instance's own port that is behind a VIP's; 0: that is not clear. */
static uint16_t find_inner(const struct request *q, uint16_t of_vip, uint8_t protocol)
{
	uint16_t only = 0;
	bool several = false;

	if (q->port || q->i->has_all_ports)
		return q->port ? q->port : of_vip;
	for (const struct instance_port *p = q->i->ports; p < q->i->ports + q->i->n_ports; p++) {
		if (!speaks(p, protocol))
			continue;
		if (p->inner == of_vip)
			return of_vip;
		several |= only && only != p->inner;
		only = p->inner;
	}
	return several ? 0 : only;
}

/* ---- services ---- */

static void hold_last_result(const struct request *q, struct offered *o)
{
	for (size_t i = 0; q->i->unsure && i < q->r->before->n; i++) {
		const struct offered *old = &q->r->before->list[i];

		/* An allocation can have several services at one port. */
		if (old->state == OFFERED_PASSES && old->port == o->port &&
			strcmp(old->origin, o->origin) == 0 &&
			(strcmp(old->name, o->name) == 0 || strcmp(old->vip, o->vip) == 0)) {
			o->state = OFFERED_PASSES;
			o->problem = NULL;
			o->options.weight = old->options.weight;
		}
	}
}

static void offer_at(struct request *q, struct offered o, uint16_t port, uint8_t family)
{
	o.port = port;
	o.family = family;
	hold_last_result(q, &o);
	add(q->r, &o);
}

static void offer(struct request *q, const char *vip, uint8_t protocol, char *routes)
{
	uint16_t inner = find_inner(q, parse_port(strrchr(vip, ':') + 1), protocol), v4 = 0, v6 = 0;
	struct offered o = describe(q, q->i->problem);
	const char *wrong = q->i->no_port;

	snprintf(o.vip, sizeof(o.vip), "%s", vip);
	o.protocol = protocol;
	o.options = q->options;
	o.routes = protocol == IPPROTO_TCP ? routes : NULL;
	o.container = q->i->container;
	o.container.port = o.container.address.family || o.container.address6.family ? inner : 0;
	if (q->i->has_all_ports)
		v4 = v6 = inner;
	for (const struct instance_port *p = q->i->ports; p < q->i->ports + q->i->n_ports; p++) {
		int family = family_of(q->r->to, p);

		if (!inner && speaks(p, protocol))
			wrong = "it has several ports; name one with vipd.port";
		if (p->inner != inner || !speaks(p, protocol))
			continue;
		if (family < 0)
			wrong = arena_printf(q->r->arena,
				"its port is at %s, which is not vipd's node_address", p->address);
		v4 = family == 0 || family == AF_INET ? p->outer : v4;
		v6 = family == 0 || family == AF_INET6 ? p->outer : v6;
	}
	if (v4)
		offer_at(q, o, v4, v4 == v6 ? 0 : AF_INET);
	if (v6 && v6 != v4)
		offer_at(q, o, v6, AF_INET6);
	if (!v4 && !v6)
		add_mistake(q, vip, wrong);
}

/* For `offer_all`. */
static void offer_fixed_ports(struct request *q)
{
	const struct instance_port *ports = q->i->ports;
	size_t n_offered = 0;

	for (size_t i = 0; i < q->i->n_ports && n_offered < TAGS_VIPS_MAX; i++) {
		const struct instance_port *p = &ports[i];
		uint8_t protocol = p->protocol ? p->protocol : MAX(q->protocol, IPPROTO_TCP);
		bool skip = !p->fixed || family_of(q->r->to, p) < 0;

		for (size_t k = 0; k < i && !skip; k++)
			skip = ports[k].inner == p->inner && ports[k].protocol == p->protocol &&
			       family_of(q->r->to, &ports[k]) >= 0;
		q->n_vips = 0;
		if (!skip)
			(void)add_vip(
				q, arena_printf(q->r->arena, "%s:%u", q->i->service, p->inner));
		if (!q->n_vips)
			continue;
		q->port = p->inner;
		offer(q, q->vips[0], protocol, NULL);
		n_offered++;
	}
}

/* Pools publish VIPs, so routes without one get one. It is the same for all instances that want the same. */
static const char *vip_for(struct request *q, const char *routes)
{
	const char *all = arena_printf(q->r->arena, "%s %s", q->i->owner, routes);

	return arena_printf(q->r->arena, "%016" PRIx64 ".routes:80",
		checksum_add(CHECKSUM_START, all, strlen(all)));
}

void tags_offer(struct reading *r, const struct instance *i)
{
	struct request q = {.r = r, .i = i};
	char *routes = NULL;
	uint16_t port;

	q.options.weight = i->weight > 1 ? (uint8_t)MIN(i->weight, OPTIONS_WEIGHT_MAX) : 0;
	take_tags(&q);
	if (q.unusable)
		return;
	if (*q.rules && !q.no_rules)
		routes = arena_printf(r->arena, TRAEFIK_GROUP "%s", q.rules);
	else if (*q.hosts)
		routes = arena_printf(r->arena, OPTIONS_HOST_GROUP "%s", q.hosts);
	/* Nomad and Consul know a service's one port, and Traefik's may be that of the host. */
	port = !q.port && (i->n_ports != 1 || i->ports->protocol) ? q.traefik_port : q.port;
	for (size_t k = 0; k < q.n_vips; k++) {
		bool has_routes = k == 0 && (!port || port == q.port);

		offer(&q, q.vips[k], MAX(q.protocol, IPPROTO_TCP),
			has_routes ? STEAL(routes) : NULL);
	}
	if (r->offer_all && !q.has_vip_tag)
		offer_fixed_ports(&q);
	q.port = port;
	if (routes)
		offer(&q, vip_for(&q, routes), IPPROTO_TCP, routes);
}

bool tags_matter(const struct reading *r, const struct instance *i)
{
	for (size_t k = 0; k < i->n_tags; k++)
		if (strncmp(i->tags[k].key, PREFIX, strlen(PREFIX)) == 0 ||
			traefik_is_rule(i->tags[k].key))
			return true;
	return r->offer_all;
}

void tags_from_list(struct reading *r, json_object *list, struct instance *i)
{
	struct tag *tags = arena_alloc(r->arena, length_of(list) * sizeof(*tags));

	i->tags = tags;
	i->n_tags = 0;
	FOR_ITEMS (item, list) {
		const char *text = text_of(item);
		size_t n = strcspn(text, "="), n_key = n;
		const char *value = text + n + (text[n] != '\0');

		while (n_key && text[n_key - 1] == ' ')
			n_key--;
		tags[i->n_tags++] = (struct tag){
			arena_strndup(r->arena, text, n_key), value + strspn(value, " ")};
	}
}
