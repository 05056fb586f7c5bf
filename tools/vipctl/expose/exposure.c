/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/expose/exposure.h"

#include <stdio.h>
#include <sys/param.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/prefix.h"
#include "agent/base/util.h"
#include "agent/ingress/pool/pool.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/expose/exposure_options.h"

/* ---- entrances: the host names and ports that are exposed ---- */

bool split_endpoint(const char *text, char **ret_host, int *ret_port)
{
	const char *colon = strrchr(text, ':');
	bool bracketed = *text == '[' && colon && colon > text + 1 && colon[-1] == ']';
	char *end;
	long port;

	if (!colon || colon == text)
		return false;
	port = strtol(colon + 1, &end, 10);
	if (*end || end == colon + 1 || port < 1 || port > 65535)
		return false;
	*ret_host = bracketed ? xstrndup(text + 1, (size_t)(colon - text) - 2)
			      : xstrndup(text, (size_t)(colon - text));
	*ret_port = (int)port;
	return true;
}

char *join_endpoint(const char *host, int port)
{
	return xasprintf(strchr(host, ':') ? "[%s]:%d" : "%s:%d", host, port);
}

bool is_same_address(const char *a, const char *b)
{
	struct prefix x, y;

	return a && b && prefix_parse(a, &x) == 0 && prefix_parse(b, &y) == 0 &&
	       ip_addr_equal(&x.address, &y.address);
}

char *entrance_text(const struct entrance *e)
{
	return e->port ? join_endpoint(e->host, e->port)
		       : xasprintf("%s%s", e->host, str_or(e->path, ""));
}

bool site_login_equal(const struct site_login *a, const struct site_login *b)
{
	return str_equal(a->user, b->user) && str_equal(a->hash, b->hash);
}

const char *entrance_target(const struct entrance *e)
{
	return str_or(e->redirect, e->vip);
}

/*
 * Returns the name of the pool of load balancers for `e`, which the caller frees. With --address the name has no port
 * in it: only one node at a time has that floating address, so all its ports must share a pool.
 */
char *entrance_pool_name(const struct entrance *e)
{
	char *name;

	if (e->kind == ENTRANCE_NAME)
		return xstrdup(POOL_OF_SITES);
	if (e->kind == ENTRANCE_ADDRESS)
		name = xasprintf(POOL_OF_PORTS "%s", e->host);
	else if (strcmp(e->host, "0.0.0.0") == 0)
		name = xasprintf(POOL_OF_PORTS "%d", e->port);
	else
		name = xasprintf(POOL_OF_PORTS "%s-%d", e->host, e->port);
	for (char *c = name; *c; c++)
		if (*c == '.' || *c == ':')
			*c = c[1] ? '-' : '0';
	return name;
}

struct entrance *exposure_find(const struct exposure *x, const struct entrance *like)
{
	for (size_t i = 0; i < x->n; i++)
		if (x->list[i].port == like->port && strcmp(x->list[i].host, like->host) == 0 &&
			strcmp(str_or(x->list[i].path, ""), str_or(like->path, "")) == 0)
			return &x->list[i];
	return NULL;
}

bool entrance_is_below(const struct entrance *e, const struct entrance *above)
{
	const char *start = str_or(above->path, "");

	return e->path && above->kind == ENTRANCE_NAME && strcmp(e->host, above->host) == 0 &&
	       strncmp(e->path, start, strlen(start)) == 0 && e->path[strlen(start)] == '/';
}

const struct entrance *exposure_find_above(const struct exposure *x, const struct entrance *e)
{
	AUTO_FREE char *wildcard = xasprintf("*%s", strchrnul(e->host, '.'));
	const struct entrance wild = {.host = wildcard, .path = e->path};
	const struct entrance *found = NULL;

	for (const struct entrance *a = x->list; a && a < x->list + x->n; a++)
		if (entrance_is_below(e, a) && (!found || entrance_is_below(a, found)))
			found = a;
	if (found || e->port || *e->host == '*')
		return found;
	return exposure_find(x, &wild) ?: exposure_find_above(x, &wild);
}

void exposure_put(struct exposure *x, const struct entrance *e)
{
	struct entrance *place = exposure_find(x, e);

	if (!place)
		place = ARRAY_ADD(x->list, x->n);
	*place = *e;
}

void exposure_remove(struct exposure *x, const struct entrance *e)
{
	const struct entrance *place = exposure_find(x, e);
	size_t at = place ? (size_t)(place - x->list) : 0;

	if (place)
		ARRAY_REMOVE(x->list, x->n, at);
}

const char *exposure_address(const struct exposure *x, const char *like)
{
	if (is_same_address(x->address, like))
		return x->address;
	return is_same_address(x->address6, like) ? x->address6 : NULL;
}

bool exposure_has_web(const struct exposure *x)
{
	for (size_t i = 0; i < x->n; i++)
		if (x->list[i].kind == ENTRANCE_NAME)
			return true;
	return x->labels;
}

void exposure_done(struct exposure *x)
{
	free(x->list);
	arena_free(x->arena);
	*x = (struct exposure){0};
}

/* ---- writing a pool's JSON document ---- */

/* Adds the string to the object, unless `text` is NULL. */
static void put_text(json_object *o, const char *key, const char *text)
{
	if (text)
		json_object_object_add(o, key, json_object_new_string(text));
}

static json_object *last_of(json_object *list)
{
	return json_object_array_get_idx(list, get_length(list) - 1);
}

/* Parses `json`, appends the object to the document's `list` ("frontends" or "backends"), and returns the object. */
static json_object *add_part(json_object *document, const char *list, const char *json)
{
	json_object *part = json_tokener_parse(json);

	json_object_array_add(get(get(document, "haproxy"), list), part);
	return part;
}

static json_object *add_frontend(
	json_object *document, const char *address, int port, const char *protocol)
{
	json_object *f = add_part(document, "frontends", "{\"linkBackend\": {}}");

	put_text(f, "bindAddress", address);
	json_object_object_add(f, "bindPort", json_object_new_int(port));
	put_text(f, "protocol", protocol);
	return f;
}

/* Returns ".example.com" for "*.example.com", which is how a pool's document writes a wildcard (struct pool_route). */
static const char *without_star(const char *host)
{
	return host + (*host == '*');
}

/*
 * Returns the name of a site's HAProxy backend, such as "shop.example.com:api:v2". Colons replace the path's slashes,
 * which HAProxy does not allow in a name. The caller frees it.
 */
static char *backend_name(const struct entrance *e)
{
	char *name = xasprintf("%s%s", without_star(e->host), str_or(e->path, ""));

	for (char *c = name; (c = strchr(c, '/'));)
		*c = ':';
	return name;
}

/*
 * Adds the rule that sends a site's host and path to its backend. The pattern for "/api" also matches "/API" and
 * "/api/x", but not "/apis". The dot is the only character of a valid path that needs escaping.
 */
static void add_route(json_object *map, const struct entrance *e)
{
	AUTO_FREE char *name = backend_name(e), *pattern = NULL;
	size_t n;
	FILE *out = xopen_memstream(&pattern, &n);

	fputs("(?i)^", out);
	for (const char *c = str_or(e->path, ""); *c; c++)
		/* Also match what Tomcat or IIS read as one slash: ";parameter/", a backslash, or several slashes. */
		if (*c == '/' && c != e->path)
			fputs("(;[^/]*)?[/\\\\]+", out);
		else
			fprintf(out, "%s%c", *c == '.' ? "\\" : "", *c);
	fputs("([/;\\\\]|$)", out);
	fclose(out);
	json_object_array_add(map, json_object_new_object());
	put_text(last_of(map), "hostEq", without_star(e->host));
	put_text(last_of(map), "pathReg", e->path ? pattern : NULL);
	put_text(last_of(map), "backend", name);
}

static size_t depth_of(const struct entrance *e)
{
	size_t n = 0;

	for (const char *c = str_or(e->path, ""); *c; c++)
		n += *c == '/';
	return n;
}

/* Adds a frontend with a route for each site. The first route that matches wins, so the deepest paths come first. */
static void add_web_frontend(
	json_object *document, const struct exposure *x, const char *address, int port)
{
	json_object *f = add_frontend(document, address, port, port == 443 ? "HTTPS" : "HTTP");
	json_object *map = json_object_new_array();
	size_t depth = 0;

	for (size_t i = 0; i < x->n; i++)
		depth = MAX(depth, depth_of(&x->list[i]));
	do
		for (size_t i = 0; i < x->n; i++)
			if (x->list[i].kind == ENTRANCE_NAME && depth_of(&x->list[i]) == depth)
				add_route(map, &x->list[i]);
	while (depth-- > 0);
	if (get_length(map))
		json_object_object_add(get(f, "linkBackend"), "map", map);
	else
		json_object_put(map);
}

/*
 * Adds the HAProxy backend of a site. The redirect to HTTPS is set there and not in the shared frontend, because sites
 * that services publish by labels choose for themselves whether to redirect.
 */
static void add_name(json_object *document, const struct entrance *e)
{
	json_object *b = add_part(document, "backends",
		e->redirect ? "{}" : "{\"redirectToHttps\": true, \"services\": [{}]}");
	AUTO_FREE char *name = backend_name(e);

	put_text(b, "name", name);
	put_text(b, "movedTo", e->redirect);
	if (!e->redirect)
		put_text(last_of(get(b, "services")), "vip", e->vip);
	entrance_options_write(e, b);
}

/*
 * Adds the frontend and backend for a TCP port at a floating address. The bind option "transparent" lets HAProxy listen
 * there before its node has the address. So HAProxy needs no wildcard address, and the port stays free at other
 * addresses.
 */
void exposure_append(json_object *document, const struct entrance *e)
{
	AUTO_FREE char *name = xasprintf("port-%d", e->port);
	json_object *f = add_frontend(document, e->host, e->port, "TCP");
	json_object *b = add_part(document, "backends",
		"{\"protocol\": \"TCP\", \"balance\": \"leastconn\", \"services\": [{}]}");

	put_text(f, "bindModifier", "transparent");
	put_text(get(f, "linkBackend"), "defaultBackend", name);
	put_text(b, "name", name);
	put_text(last_of(get(b, "services")), "vip", e->vip);
	entrance_options_write(e, b);
}

/*
 * Adds the frontend and backend for `vipctl expose --on=ADDRESS:PORT`. HAProxy connects to the VIP, not to the VIP's
 * backends, which works with every release of vipd.
 */
static void add_on(json_object *document, const struct entrance *e)
{
	json_object *f = add_frontend(document, e->host, e->port, "TCP");
	json_object *b = add_part(document, "backends",
		"{\"name\": \"vip\", \"protocol\": \"TCP\", "
		"\"services\": [{\"endpoint\": {\"type\": \"ADDRESS\"}}]}");
	json_object *endpoint = get(last_of(get(b, "services")), "endpoint");
	AUTO_FREE char *host = NULL;
	int port = 0;

	put_text(get(f, "linkBackend"), "defaultBackend", "vip");
	(void)split_endpoint(e->vip, &host, &port);
	put_text(endpoint, "address", host);
	json_object_object_add(endpoint, "port", json_object_new_int(port));
	entrance_options_write(e, b);
}

static void add_labels(json_object *document, const struct exposure *x)
{
	if (x->labels)
		json_object_object_add(
			document, "haproxyGroups", json_tokener_parse("[\"external\"]"));
	if (x->label_version)
		json_object_object_add(
			document, POOL_LABEL_KEY, json_object_new_int(x->label_version));
	put_text(document, "haproxyPorts", x->ports);
	if (x->shared_hosts)
		json_object_object_add(
			document, "haproxySharedHosts", json_object_new_boolean(true));
}

json_object *exposure_write(const struct exposure *x)
{
	static const char *const everywhere[] = {"0.0.0.0", "::"};
	json_object *d = json_tokener_parse("{\"haproxy\": {\"frontends\": [], \"backends\": []}}");
	const char *address6 = exposure_has_web(x) ? x->address6 : NULL;
	size_t n_families = address6 || (x->address && strchr(x->address, ':')) ? 2 : 1;

	put_text(d, "name", x->name);
	put_text(d, "address", x->address);
	put_text(d, "address6", address6);
	networks_write(d, "trustedProxies", x->proxies);
	json_object_object_add(d, "count", json_object_new_int(POOL_COUNT_ALL));
	add_labels(d, x);
	for (size_t i = 0; i < n_families && exposure_has_web(x); i++) {
		add_web_frontend(d, x, everywhere[i], 80);
		add_web_frontend(d, x, everywhere[i], 443);
	}
	for (size_t i = 0; i < x->n; i++)
		if (x->list[i].kind == ENTRANCE_NAME)
			add_name(d, &x->list[i]);
		else if (x->list[i].kind == ENTRANCE_ADDRESS)
			exposure_append(d, &x->list[i]);
		else
			add_on(d, &x->list[i]);
	return d;
}

bool exposure_is_in(const struct exposure *x, json_object *document)
{
	AUTO_JSON json_object *own = exposure_write(x);
	const char *text = json_object_to_json_string(own);
	AUTO_FREE char *error = NULL;
	struct pool *p = pool_parse(text, strlen(text), &error);
	AUTO_JSON json_object *with_defaults = p ? json_tokener_parse(pool_to_json(p)) : NULL;
	bool same = p && json_object_equal(with_defaults, document);

	pool_free(p);
	return same;
}

/* ---- reading a pool's JSON document ---- */

/* Returns the frontend whose default backend is `backend`, or NULL. */
static json_object *frontend_of(json_object *document, const char *backend)
{
	FOR_ITEMS (f, get(get(document, "haproxy"), "frontends"))
		if (strcmp(get_text(get(f, "linkBackend"), "defaultBackend", ""), backend) == 0)
			return f;
	return NULL;
}

static void read_site(struct arena *arena, json_object *b, struct entrance *e)
{
	const char *name = e->host, *colon = strchr(name, ':');
	char *path = colon ? arena_strdup(arena, colon) : NULL;

	for (char *c = path; c && (c = strchr(c, ':'));)
		*c = '/';
	e->host = arena_printf(
		arena, "%s%.*s", *name == '.' ? "*" : "", (int)strcspn(name, ":"), name);
	e->path = path;
	e->redirect = get_text(b, "movedTo", NULL);
}

static void read_backend(struct exposure *x, json_object *document, json_object *b)
{
	const char *name = get_text(b, "name", "");
	json_object *services = get(b, "services"), *f = frontend_of(document, name);
	json_object *service = get_length(services) ? last_of(services) : NULL;
	json_object *endpoint = get(service, "endpoint");
	struct entrance e = {f ? ENTRANCE_ADDRESS : ENTRANCE_NAME, get_text(f, "bindAddress", name),
		(int)get_int(f, "bindPort"), get_text(service, "vip", NULL)};

	if (!e.vip && f && get(endpoint, "address")) {
		AUTO_FREE char *vip = join_endpoint(
			get_text(endpoint, "address", ""), (int)get_int(endpoint, "port"));

		e.kind = ENTRANCE_ON;
		e.vip = arena_strdup(x->arena, vip);
	}
	if (!f)
		read_site(x->arena, b, &e);
	e.options = entrance_options_read(x->arena, b);
	if (e.vip || e.redirect)
		*ARRAY_ADD(x->list, x->n) = e;
}

bool exposure_read(json_object *document, struct exposure *ret)
{
	json_object *backends = get(get(document, "haproxy"), "backends");

	*ret = (struct exposure){.arena = arena_new(),
		.name = get_text(document, "name", ""),
		.address = get_text(document, "address", NULL),
		.address6 = get_text(document, "address6", NULL),
		.labels = get_length(get(document, "haproxyGroups")) > 0,
		.label_version = (int)get_int(document, POOL_LABEL_KEY),
		.ports = get_text(document, "haproxyPorts", NULL),
		.shared_hosts = get_bool(document, "haproxySharedHosts")};
	ret->proxies = networks_read(ret->arena, document, "trustedProxies");
	for (size_t i = 0; i < get_length(backends); i++)
		read_backend(ret, document, json_object_array_get_idx(backends, i));
	return pool_is_name_of_vipctl(ret->name) && exposure_is_in(ret, document);
}
