/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A table has all labels with the function that takes their value. Each function returns what is wrong with the value,
 * or NULL. The meaning is that of Marathon-LB's config.py.
 */
#include "agent/ingress/labels/labels.h"

#include <ctype.h>
#include <strings.h>
#include <sys/param.h>

#include "agent/base/arena.h"
#include "agent/base/prefix.h"
#include "agent/base/util.h"
#include "agent/ingress/labels/templates.h"
#include "agent/ingress/pool/password.h"

#define HOST_MAX 253
#define PATH_MAX_BYTES 200
#define TEXT_MAX 200

struct reading {
	struct arena *arena;
	struct label_port *port;
};

/* ---- values ---- */

static bool consists_of(const char *text, size_t n, const char *more)
{
	for (size_t i = 0; i < n; i++)
		if (!isascii(text[i]) ||
			!(isalnum((unsigned char)text[i]) || strchr(more, text[i])))
			return false;
	return n > 0;
}

static bool is_true(const char *value)
{
	return strcasecmp(value, "true") == 0 || strcasecmp(value, "t") == 0 ||
	       strcasecmp(value, "yes") == 0 || strcasecmp(value, "y") == 0;
}

/* -1: it is no number up to `max`. */
static int number_of(const char *value, int max)
{
	char *end;
	long n = strtol(value, &end, 10);

	return isdigit((unsigned char)*value) && !*end && n <= max ? (int)n : -1;
}

static const char *lower(struct arena *arena, const char *text, size_t n)
{
	char *copy = arena_strndup(arena, text, n);

	for (char *c = copy; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	return copy;
}

/* ---- the backend's options ---- */

static json_object *options(struct reading *r)
{
	if (!r->port->backend)
		r->port->backend = json_object_new_object();
	return r->port->backend;
}

static void set_option(struct reading *r, const char *key, json_object *value)
{
	json_object_object_add(options(r), key, value);
}

static void set_flag(struct reading *r, const char *key, const char *value)
{
	if (is_true(value))
		set_option(r, key, json_object_new_boolean(true));
}

/* An object in the options. */
static json_object *get_object(struct reading *r, const char *key)
{
	json_object *o = json_object_object_get(options(r), key);

	if (!o)
		set_option(r, key, o = json_object_new_object());
	return o;
}

/* A mistake in a label that restricts access must not open the port to everybody. */
static const char *withhold(struct reading *r, const char *why)
{
	r->port->withheld = true;
	return arena_printf(r->arena, "%s; the port is not published", why);
}

/* The same for a label that protects only the application's own port. Its host names are not affected. */
static const char *keep_closed(struct reading *r, const char *why)
{
	r->port->closed = true;
	return arena_printf(r->arena, "%s; its own port stays closed", why);
}

/* ---- labels: where clients reach it ---- */

static const char *take_group(struct reading *r, const char *value)
{
	r->port->groups = arena_strdup(r->arena, value);
	return NULL;
}

static const char *take_enabled(struct reading *r, const char *value)
{
	r->port->disabled = !is_true(value);
	return NULL;
}

/* Adds each word between the separators that `ok` accepts. Returns why another one is left out. */
static const char *take_words(struct reading *r, const char *value, const char *separators,
	const char *(*wrong)(const char *word, size_t n), const char ***list, size_t *n_list)
{
	const char *why = NULL;

	*list = arena_array(r->arena, LABELS_ROUTES_MAX, sizeof(char *));
	*n_list = 0;
	while (*(value += strspn(value, separators))) {
		size_t n = strcspn(value, separators);
		const char *w = wrong(value, n);

		if (w)
			why = w;
		else if (*n_list == LABELS_ROUTES_MAX)
			return "has more than 100 entries; the others are left out";
		else
			(*list)[(*n_list)++] = arena_strndup(r->arena, value, n);
		value += n;
	}
	return why;
}

static const char *wrong_host(const char *host, size_t n)
{
	return n <= HOST_MAX && consists_of(host, n, "-._") ? NULL : "is no host name";
}

static const char *take_hosts(struct reading *r, const char *value)
{
	value = lower(r->arena, value, strlen(value));
	return take_words(r, value, ", ", wrong_host, &r->port->hosts, &r->port->n_hosts);
}

static const char *wrong_path(const char *path, size_t n)
{
	return *path == '/' && n <= PATH_MAX_BYTES && consists_of(path, n, "/-._~%+,=:@")
		       ? NULL
		       : "is no path";
}

/* Marathon-LB puts the value behind HAProxy's path_beg, where "-i" means any case. */
static const char *take_paths(struct reading *r, const char *value)
{
	const char *why;

	value += strspn(value, " ");
	r->port->any_case = strncmp(value, "-i ", 3) == 0;
	if (r->port->any_case)
		value = lower(r->arena, value + 3, strlen(value + 3));
	why = take_words(r, value, " ", wrong_path, &r->port->paths, &r->port->n_paths);
	return why && !r->port->n_paths ? withhold(r, why) : why;
}

static const char *take_mode(struct reading *r, const char *value)
{
	r->port->tcp = strcasecmp(value, "tcp") == 0;
	r->port->has_mode = r->port->tcp || strcasecmp(value, "http") == 0;
	return r->port->has_mode ? NULL : "is neither http nor tcp";
}

static const char *take_port(struct reading *r, const char *value)
{
	int n = number_of(value, 65535);

	if (n <= 0)
		return "is no port";
	r->port->port = n;
	return NULL;
}

static const char *take_address(struct reading *r, const char *value)
{
	char text[IP_ADDR_STRLEN];
	struct ip_addr a;

	if (strcmp(value, "*") == 0) /* Marathon-LB's default */
		return NULL;
	if (ip_addr_parse(value, &a) < 0)
		return keep_closed(r, "is no IP address");
	r->port->address = arena_strdup(r->arena, ip_addr_format(&a, text)); /* "::0" is "::" */
	return NULL;
}

static const char *take_certificate(struct reading *r, const char *value)
{
	r->port->certificate = *value ? value : NULL;
	return NULL;
}

/* They can ask for TLS or for clients' certificates, or choose an interface. */
static const char *take_bind_options(struct reading *r, const char *value)
{
	return *value ? keep_closed(
				r, "is HAProxy's language, which only a pool's document can have")
		      : NULL;
}

/* ---- labels: what is done to requests ---- */

static const char *take_balance(struct reading *r, const char *value)
{
	static const char *const algorithms[] = {
		"roundrobin", "static-rr", "leastconn", "first", "source", "uri", "random"};

	for (size_t i = 0; i < ARRAY_SIZE(algorithms); i++)
		if (strcmp(value, algorithms[i]) == 0) {
			if (i)
				set_option(r, "balance", json_object_new_string(value));
			return NULL;
		}
	return "is none of roundrobin, static-rr, leastconn, first, source, uri, random";
}

static const char *take_check_index(struct reading *r, const char *value)
{
	r->port->check_of = number_of(value, LABELS_PORTS_MAX - 1) + 1;
	return r->port->check_of ? NULL : "names no port of the application";
}

static const char *take_sticky(struct reading *r, const char *value)
{
	if (is_true(value))
		json_object_object_add(
			get_object(r, "rewriteHttp"), "sticky", json_object_new_object());
	return NULL;
}

static const char *take_https(struct reading *r, const char *value)
{
	set_flag(r, "redirectToHttps", value);
	return NULL;
}

static const char *take_hsts(struct reading *r, const char *value)
{
	set_flag(r, "hsts", value);
	return NULL;
}

static const char *take_root(struct reading *r, const char *value)
{
	const char *wrong = wrong_path(value, strlen(value));

	if (!wrong)
		set_option(r, "redirectRoot", json_object_new_string(value));
	return wrong;
}

static const char *take_inner_path(struct reading *r, const char *value)
{
	const char *wrong = wrong_path(value, strlen(value));
	json_object *path;

	if (wrong || strcmp(value, "/") == 0)
		return wrong;
	path = json_object_new_object();
	json_object_object_add(path, "fromPath", json_object_new_string(value));
	json_object_object_add(path, "toPath", json_object_new_string("/"));
	json_object_object_add(get_object(r, "rewriteHttp"), "path", path);
	return NULL;
}

static const char *take_outer_path(struct reading *r, const char *value)
{
	const char *wrong = wrong_path(value, strlen(value));

	if (!wrong && strcmp(value, "/") != 0)
		r->port->outer_path = value;
	return wrong;
}

/* "$5$rounds=5000$salt$hash": what crypt() makes of a password. */
static bool is_hash(const char *text)
{
	if (strlen(text) > TEXT_MAX || !consists_of(text, strlen(text), "$./="))
		return false;
	if (strncmp(text, "$1$", 3) != 0 && strncmp(text, "$5$", 3) != 0 &&
		strncmp(text, "$6$", 3) != 0)
		return false;
	return !password_is_costly(text);
}

/* REALM:USER:HASH */
static const char *take_auth(struct reading *r, const char *value)
{
	char *copy = arena_strdup(r->arena, value), *realm = strsep(&copy, ":");
	char *user = strsep(&copy, ":");
	json_object *auth;

	if (!copy || !consists_of(realm, strlen(realm), "-._ ") || strlen(realm) > TEXT_MAX ||
		!consists_of(user, strlen(user), "-._@") || strlen(user) > TEXT_MAX ||
		!is_hash(copy))
		return withhold(
			r, "is not REALM:USER:HASH with a hash of mkpasswd -m sha-256 or the like");
	auth = json_object_new_object();
	json_object_object_add(auth, "realm", json_object_new_string(realm));
	json_object_object_add(auth, "user", json_object_new_string(user));
	json_object_object_add(auth, "password", json_object_new_string(copy));
	set_option(r, "auth", auth);
	/* An incomplete hash keeps its route, so that the path stays closed. */
	return password_find_flaw(copy);
}

/* "10.0.0.0/8" */
static const char *wrong_network(const char *text, size_t n)
{
	AUTO_FREE char *network = xstrndup(text, n);
	struct prefix p;

	return prefix_parse(network, &p) == 0 ? NULL : "is no network";
}

/* A mistake must not let everybody in, so that the others hold all the same, or nobody comes in. */
static const char *take_allowed(struct reading *r, const char *value)
{
	const char **networks, *why;
	size_t n;
	json_object *list = json_object_new_array();

	why = take_words(r, value, " ", wrong_network, &networks, &n);
	for (size_t i = 0; i < n; i++)
		json_object_array_add(list, json_object_new_string(networks[i]));
	if (!n)
		json_object_array_add(list, json_object_new_string("255.255.255.255"));
	set_option(r, "allow", list);
	return why;
}

/* ---- labels that do nothing ---- */

static const char *ignore_weight(struct reading *r, const char *value)
{
	return LABELS_NO_EFFECT "the longest path wins";
}

/* ---- all labels ---- */

struct known {
	const char *name; /* HAPROXY_0_NAME */
	const char *(*take)(struct reading *r, const char *value);
	enum { NEEDS_NOTHING, NEEDS_HTTP, NEEDS_HOST } needs;
};

static const struct known known[] = {
	{"GROUP", take_group},
	{"ENABLED", take_enabled},
	{"VHOST", take_hosts, NEEDS_HTTP},
	{"PATH", take_paths, NEEDS_HOST},
	{"MODE", take_mode},
	{"PORT", take_port},
	{"BIND_ADDR", take_address},
	{"BALANCE", take_balance},
	{"STICKY", take_sticky, NEEDS_HTTP},
	{"REDIRECT_TO_HTTPS", take_https, NEEDS_HOST},
	{"USE_HSTS", take_hsts, NEEDS_HTTP},
	{"AUTH", take_auth},
	{"HTTP_BACKEND_REDIR", take_root, NEEDS_HTTP},
	{"HTTP_BACKEND_PROXYPASS_PATH", take_inner_path, NEEDS_HTTP},
	{"HTTP_BACKEND_REVPROXY_PATH", take_outer_path, NEEDS_HTTP},
	{"BACKEND_NETWORK_ALLOWED_ACL", take_allowed},
	{"BACKEND_WEIGHT", ignore_weight},
	{"BACKEND_HEALTHCHECK_PORT_INDEX", take_check_index},
	{"SSL_CERT", take_certificate},
	{"BIND_OPTIONS", take_bind_options},
};

static const char template_text[] = "has no effect: labels cannot have lines of HAProxy's "
				    "configuration; the pool's miscStrs can";

static const char unknown_text[] = LABELS_NO_EFFECT "vipd does not know this label";

static const struct known *find_known(const char *name)
{
	for (size_t i = 0; i < ARRAY_SIZE(known); i++)
		if (strcmp(name, known[i].name) == 0)
			return &known[i];
	return NULL;
}

static const char *take(struct reading *r, const char *name, const char *value)
{
	if (find_known(name))
		return find_known(name)->take(r, value);
	if (template_restricts(name, value))
		return withhold(r,
			"restricts access by lines of HAProxy's configuration, which only "
			"a pool's document can have");
	return strstr(name, "END_") || strstr(name, "USERLIST") ? template_text : unknown_text;
}

/* "HAPROXY_0_VHOST": "VHOST", and 0; NULL: it is of no port. */
static const char *name_of(const char *key, unsigned long *ret_port)
{
	const char *number = str_starts_with(key, "HAPROXY_") ? key + strlen("HAPROXY_") : "";
	size_t n = strspn(number, "0123456789");

	if (!n || n > 5 || number[n] != '_')
		return NULL;
	*ret_port = strtoul(number, NULL, 10);
	return number + n + 1;
}

/* ---- Traefik ---- */

const char *labels_find(const struct running_task *t, const char *key)
{
	for (size_t i = 0; i < t->n_labels; i++)
		if (strcmp(t->labels[i].key, key) == 0)
			return t->labels[i].value;
	return NULL;
}

/* "8080": the application's port with this number; "index:1": its second. */
static unsigned long find_port(const struct running_task *t, const char *value)
{
	int number = number_of(value, 65535);

	if (strncmp(value, "index:", 6) == 0)
		return strtoul(value + 6, NULL, 10);
	for (size_t i = 0; i < t->n_ports; i++)
		if (t->ports[i].place &&
			(t->ports[i].container_port == number || t->ports[i].host_port == number))
			return t->ports[i].place - 1UL;
	return LABELS_PORTS_MAX;
}

static unsigned long traefik_port(const struct running_task *t)
{
	for (size_t i = 0; i < t->n_labels; i++) {
		const char *key = t->labels[i].key;

		if (strcasecmp(key, "traefik.portIndex") == 0)
			return strtoul(t->labels[i].value, NULL, 10);
		if (traefik_is_port(key))
			return find_port(t, t->labels[i].value);
	}
	return 0;
}

/* NULL: they are all for everybody, by HTTP too. */
static const char *guards_of(struct arena *arena, const struct traefik_routers *all)
{
	const char *text = "";
	bool guarded = false;

	for (const struct traefik_router *t = all->list; t && t < all->list + all->n; t++) {
		struct router_verdict v = router_judge(&t->router, &ROUTER_POLICY_DEFAULT);

		guarded |= traefik_has_pages(&t->router) &&
			   (v.fault || !(v.schemes & ROUTER_HTTP) || t->router.redirects || t->router.is_recent);
		text = router_format(arena, text, &t->router);
	}
	return guarded ? text : NULL;
}

/* The port that a router leads to, also if it is left out; LABELS_PORTS_MAX: none. */
static size_t place_router(const struct labels_input *in, struct traefik_router *t)
{
	unsigned long place = t->port ? find_port(in->task, t->port) : 0;

	if (!traefik_has_pages(&t->router) || router_only_redirects(&t->router))
		return LABELS_PORTS_MAX;
	if (place < LABELS_PORTS_MAX && labels_port_at(in->task, place))
		return place;
	traefik_refuse(&t->router, ROUTER_NO_PORT, t->port_label, str_or(t->port, "index:0"));
	return LABELS_PORTS_MAX;
}

static bool has_router_label(const struct running_task *t)
{
	for (size_t i = 0; i < t->n_labels; i++)
		if (traefik_is_of_router(t->labels[i].key))
			return true;
	return false;
}

/* After Marathon-LB's labels: their host names come first. A port of the application's own would pass the routers by. */
static struct label_routers read_traefik(const struct labels_input *in, struct label_port *ports)
{
	struct label_routers r = {traefik_read(in->arena,
		&(struct traefik_input){in->task->n_labels, in->task->labels, "marathon", .needs_hosts = true})};
	const char *guards;

	if (!r.all.n) {
		if (has_router_label(in->task) && traefik_port(in->task) < LABELS_PORTS_MAX)
			ports[traefik_port(in->task)].disabled = true; /* traefik.enable=false */
		return r;
	}
	r.places = arena_array(in->arena, r.all.n, sizeof(*r.places));
	for (size_t i = 0; i < r.all.n; i++)
		r.places[i] = place_router(in, &r.all.list[i]);
	guards = guards_of(in->arena, &r.all);
	for (size_t i = 0; i < r.all.n; i++) {
		struct label_port *p = r.places[i] < LABELS_PORTS_MAX ? &ports[r.places[i]] : NULL;

		if (!p || (p->n_hosts && guards))
			continue;
		p->guards = guards;
		p->closed |= guards && !p->port;
		if (r.all.list[i].router.fault)
			continue;
		p->routed = !p->n_hosts;
		p->waits = (!p->groups || p->waits) && r.all.list[i].router.is_recent;
		p->groups = str_or(p->groups, TRAEFIK_GROUP);
	}
	return r;
}

static bool is_restricted(const struct labels_input *in, const struct label_routers *routers, size_t port)
{
	for (size_t i = 0; i < routers->all.n; i++)
		if (routers->places[i] == port && !router_is_public(&routers->all.list[i].router))
			return true;
	return !traefik_has_routes(&routers->all) && port == traefik_port(in->task);
}

/* A port that other labels publish has none of Traefik's protection. */
static void withhold_restricted(const struct labels_input *in, struct reading *r,
	struct label_port *ports, const struct label_routers *routers)
{
	for (size_t i = 0; i < in->task->n_labels; i++) {
		const struct task_label *l = &in->task->labels[i];

		if (!traefik_restricts(l->key, l->value))
			continue;
		for (r->port = ports; r->port < ports + LABELS_PORTS_MAX; r->port++)
			if (r->port->groups && !r->port->withheld && (r->port->n_hosts || !r->port->closed) &&
				labels_port_at(in->task, (size_t)(r->port - ports)) &&
				is_restricted(in, routers, (size_t)(r->port - ports)))
				in->refuse(in->userdata, l,
					withhold(r, "restricts access in a way that vipd does not know"));
	}
}

/* ---- vipd's own ---- */

/* The first port with a VIP, or else the first of all; LABELS_PORTS_MAX: the task has none. */
static size_t host_port(const struct running_task *t)
{
	size_t first = LABELS_PORTS_MAX;

	for (size_t i = 0; i < LABELS_PORTS_MAX; i++) {
		const struct running_port *p = labels_port_at(t, i);

		if (p && p->vip_port)
			return i;
		if (p && i < first)
			first = i;
	}
	return first;
}

/* Alone it publishes the host name, and opens no port of the application's own. */
static void read_host(
	const struct labels_input *in, struct reading *r, struct label_port *ports, bool has_routers)
{
	const struct task_label label = {LABELS_HOST, labels_find(in->task, LABELS_HOST)};
	size_t port = label.value ? host_port(in->task) : LABELS_PORTS_MAX;
	const char *wrong = label.value ? "needs a TCP port, and the task has none" : NULL;

	if (port < LABELS_PORTS_MAX && (ports[port].n_hosts || has_routers)) {
		wrong = LABELS_NO_EFFECT "another label has given the port its host names";
	} else if (port < LABELS_PORTS_MAX) {
		r->port = &ports[port];
		wrong = take_hosts(r, label.value);
		r->port->upgrades = true;
		if (r->port->n_hosts && !r->port->groups) {
			r->port->groups = LABELS_HOST_GROUP;
			r->port->closed = true;
		}
	}
	if (wrong)
		in->refuse(in->userdata, &label, wrong);
}

/* ---- all ---- */

/* HAProxy repeats Marathon's check, from where clients come. A task that was out is asked again soon. */
static void add_check(struct reading *r, const struct port_check *c)
{
	json_object *check = get_object(r, "customCheck"), *lines = json_object_new_array();

	json_object_object_add(check, "httpchk", json_object_new_boolean(true));
	json_object_object_add(check, "httpchkMiscStr",
		json_object_new_string(arena_printf(r->arena, "GET %s", c->path)));
	json_object_array_add(lines, json_object_new_string(arena_printf(
					     r->arena, "timeout check %us", MAX(c->timeout_s, 1))));
	json_object_array_add(
		lines, json_object_new_string(arena_printf(r->arena,
			       "default-server inter %us fastinter 2s downinter 2s fall %u",
			       MAX(c->interval_s, 1), c->failures + 1)));
	set_option(r, "miscStrs", lines);
}

/* As Marathon-LB does it: a host name or a check by HTTP means that the port speaks HTTP. */
static void choose_mode(struct reading *r, size_t number, const struct labels_input *in)
{
	struct label_port *p = r->port;
	const struct port_check check = in->check(in->userdata, number);
	bool http = check.kind == PORT_CHECK_HTTP;

	if (check.kind == PORT_CHECK_NONE && p->check_of)
		http = in->check(in->userdata, (size_t)p->check_of - 1).kind != PORT_CHECK_NONE;
	if (!p->has_mode)
		p->tcp = !labels_has_hosts(p) && !http;
	if (!p->tcp && check.kind == PORT_CHECK_HTTP && *check.path)
		add_check(r, &check);
}

/* vipd rewrites the Location whenever it rewrites the path. Otherwise it rewrites the Location alone. */
static void add_outer_path(struct reading *r, size_t number, const struct labels_input *in)
{
	json_object *rewrite = get_object(r, "rewriteHttp"),
		    *path = json_object_object_get(rewrite, "path");
	const char *outer = r->port->outer_path;
	const char *inner = json_object_get_string(json_object_object_get(path, "fromPath"));
	size_t n = strlen(outer) - str_ends_with(outer, "/");

	if (!inner) {
		(void)take_inner_path(r, outer);
		json_object_object_add(
			rewrite, "request", json_tokener_parse("{\"rewritePath\": false}"));
	} else if (strncmp(inner, outer, n) != 0 ||
		   strlen(inner) - str_ends_with(inner, "/") != n) {
		in->refuse(in->userdata,
			&(struct task_label){
				arena_printf(
					r->arena, "HAPROXY_%zu_HTTP_BACKEND_REVPROXY_PATH", number),
				outer},
			"has no effect: redirects get the path of HTTP_BACKEND_PROXYPASS_PATH");
	}
}

/* What follows from all labels of a port together. */
static void finish_port(struct reading *r, size_t number, const struct labels_input *in)
{
	struct label_port *p = r->port;

	if (p->groups && labels_port_at(in->task, number))
		choose_mode(r, number, in);
	if (p->outer_path && !p->tcp)
		add_outer_path(r, number, in);
	if (p->tcp && json_object_object_get(p->backend, "auth")) {
		const struct task_label mode = {
			arena_printf(r->arena, "HAPROXY_%zu_MODE", number), "tcp"};

		in->refuse(in->userdata, &mode, withhold(r, "cannot ask for a password"));
	}
	p->disabled |= p->withheld;
}

/* Of a label without the number of a port. */
static const char *why_not_read(const struct task_label *l)
{
	static const char *const read[] = {"HAPROXY_GROUP", LABELS_HOST, LABELS_DEPLOYMENT_GROUP,
		LABELS_DEPLOYMENT_DATE, "HAPROXY_DEPLOYMENT_COLOUR"};

	for (size_t i = 0; i < ARRAY_SIZE(read); i++)
		if (strcmp(l->key, read[i]) == 0)
			return NULL;
	if (strncmp(l->key, "HAPROXY_DEPLOYMENT_", 19) == 0)
		return LABELS_NO_EFFECT "all tasks of a deployment group serve until they end";
	return traefik_is_label(l->key) ? NULL : unknown_text;
}

/* Why a label does nothing although its value may be right; NULL: it does something, or that was said. */
static const char *why_idle(
	const struct running_task *t, const struct task_label *l, const struct label_port *ports)
{
	unsigned long number;
	const char *name = name_of(l->key, &number);
	const struct known *k = name ? find_known(name) : NULL;

	if (!name)
		return why_not_read(l);
	if (!k || number >= LABELS_PORTS_MAX || ports[number].disabled)
		return NULL;
	if (!labels_port_at(t, number))
		return "names no TCP port of the application; the first port has the number 0";
	if (!ports[number].groups)
		return LABELS_NO_EFFECT "the application has no HAPROXY_GROUP";
	if (k->needs != NEEDS_NOTHING && ports[number].tcp)
		return k->take == take_hosts ? "needs the mode http"
					     : LABELS_NO_EFFECT "the port's mode is tcp";
	if (k->needs == NEEDS_HOST && !ports[number].n_hosts &&
		(k->take == take_paths || !ports[number].routed))
		return LABELS_NO_EFFECT "the port has no VHOST";
	return NULL;
}

struct label_routers labels_read(
	const struct labels_input *in, struct label_port ports[static LABELS_PORTS_MAX])
{
	const struct running_task *t = in->task;
	struct reading r = {.arena = in->arena};
	const char *group = labels_find(t, "HAPROXY_GROUP");
	struct label_routers routers;

	for (size_t i = 0; i < LABELS_PORTS_MAX; i++)
		ports[i] = (struct label_port){.groups = group};
	for (size_t i = 0; i < t->n_labels; i++) {
		const struct task_label *l = &t->labels[i];
		unsigned long port;
		const char *name = name_of(l->key, &port), *wrong;

		if (!name)
			continue;
		r.port = port < LABELS_PORTS_MAX ? &ports[port] : NULL;
		wrong = r.port ? take(&r, name, l->value) : "names no port of the application";
		if (wrong)
			in->refuse(in->userdata, l, wrong);
	}
	routers = read_traefik(in, ports);
	read_host(in, &r, ports, traefik_has_routes(&routers.all));
	withhold_restricted(in, &r, ports, &routers);
	for (size_t i = 0; i < LABELS_PORTS_MAX; i++) {
		r.port = &ports[i];
		finish_port(&r, i, in);
	}
	for (size_t i = 0; i < t->n_labels; i++) {
		const char *why = why_idle(t, &t->labels[i], ports);

		if (why)
			in->refuse(in->userdata, &t->labels[i], why);
	}
	return routers;
}

void labels_done(struct label_port ports[static LABELS_PORTS_MAX])
{
	for (size_t i = 0; i < LABELS_PORTS_MAX; i++)
		json_object_put(ports[i].backend);
}

bool labels_has_group(const char *groups, const char *group)
{
	size_t n = strlen(group);

	if (strcmp(group, "*") == 0)
		return true;
	while (*(groups += strspn(groups, ", "))) {
		size_t n_this = strcspn(groups, ", ");

		if (n_this == n && strncmp(groups, group, n) == 0)
			return true;
		groups += n_this;
	}
	return false;
}

bool labels_protect(const struct label_port *port, const struct label_port *other)
{
	static const char *const keys[] = {"auth", "allow", "redirectToHttps"};

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		json_object *wanted = json_object_object_get(other->backend, keys[i]);

		if (wanted &&
			!json_object_equal(wanted, json_object_object_get(port->backend, keys[i])))
			return false;
	}
	if (other->guards && strcmp(other->guards, str_or(port->guards, "")) != 0)
		return false;
	if (other->address && strcmp(other->address, str_or(port->address, "")) != 0)
		return false;
	return (!other->certificate || port->certificate) && (!other->closed || port->closed);
}

const struct running_port *labels_port_at(const struct running_task *t, size_t number)
{
	for (size_t i = 0; i < t->n_ports; i++)
		if (t->ports[i].place == number + 1)
			return &t->ports[i];
	return NULL;
}
