/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/spares.h"

#include <stdio.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/items.h"
#include "agent/base/strset.h"
#include "agent/ingress/haproxy/haproxy_config.h"
#include "agent/ingress/haproxy/map.h"
#include "agent/ingress/haproxy/named_files.h"
#include "agent/ingress/haproxy/naming.h"
#include "agent/ingress/labels/grant.h"
#include "agent/ingress/labels/wish.h"

/* Spare backends without special options; of each other kind that is in use; and more, the more applications there are. Each
 * costs HAProxy some 50 kB. */
#define PLAIN_MIN 32
#define OTHERS_MIN 2
#define SPARE_SHARE 8

/* ---- what applications want ---- */

struct app {
	const char *service, *options, *address, *certificate;
	int port;
	size_t n_routes;
	const char **routes;
	const struct slot_group *tasks;
	bool waits;   /* for a reload */
	size_t place; /* its backend, for spares_map() and spares_add_tasks() */
};

struct spares_wanted {
	struct arena *arena;
	const char *pool;
	size_t n;
	struct app *apps; /* sorted by service */
};

static const char plain[] = "{\"name\": \"app\", \"services\": [{}], \"protocol\": \"HTTP\"}";

/* In place of options that this version cannot read: they may restrict access. */
static const char nobody[] =
	"{\"name\": \"app\", \"services\": [{}], \"allow\": [\"255.255.255.255\"]}";

/* The options as a pool's document has a backend. Equal wishes make equal texts. */
static const char *options_of(struct arena *arena, const struct wish *w)
{
	bool none = strcmp(w->backend, "{}") == 0;

	if (none && !w->tcp)
		return plain;
	return arena_printf(arena,
		"{\"name\": \"app\", \"services\": [{}], \"protocol\": \"%s\"%s%s",
		w->tcp ? "TCP" : "HTTP", none ? "" : ", ", w->backend + 1);
}

char *spares_wish(const struct spare *s, const char *const *routes, size_t n_routes)
{
	json_object *backend = json_tokener_parse(s->options);
	const char *protocol = json_object_get_string(json_object_object_get(backend, "protocol"));
	bool tcp = strcmp(str_or(protocol, ""), "TCP") == 0;
	char *wish = NULL;

	if (json_object_is_type(backend, json_type_object)) {
		json_object_object_del(backend, "name");
		json_object_object_del(backend, "services");
		json_object_object_del(backend, "protocol");
		wish = wish_write(
			routes, n_routes, s->port, s->address, s->certificate, tcp, backend);
	}
	json_object_put(backend);
	return wish;
}

static void add_app(struct spares_wanted *to, const struct slot_group *g)
{
	struct wish w;
	struct app a = {.service = g->name, .tasks = g};

	if (wish_read(&w, g->wish)) {
		a.options = options_of(to->arena, &w);
		a.address = arena_strdup(to->arena, w.address);
		a.certificate = w.certificate ? arena_strdup(to->arena, w.certificate) : NULL;
		a.port = w.port;
		a.n_routes = w.tcp ? 0 : w.n_routes;
		a.routes = arena_array(to->arena, a.n_routes, sizeof(char *));
		for (size_t i = 0; i < a.n_routes; i++)
			a.routes[i] = arena_strdup(to->arena, w.routes[i]);
		*ARRAY_ADD(to->apps, to->n) = a;
	}
	wish_done(&w);
}

struct spares_wanted *spares_wanted_new(const struct pool *pool, const struct slots *tasks)
{
	struct spares_wanted *w = xcalloc(1, sizeof(*w));
	size_t n_name = strlen(pool->name);

	w->arena = arena_new();
	w->pool = pool->name;
	for (size_t i = 0; i < tasks->n; i++) {
		const struct slot_group *g = &tasks->groups[i];

		if (g->wish && strncmp(g->name, pool->name, n_name) == 0 &&
			strncmp(g->name + n_name, GRANT_MARK, strlen(GRANT_MARK)) == 0)
			add_app(w, g);
	}
	return w;
}

struct spares_wanted *spares_wanted_free(struct spares_wanted *w)
{
	if (!w)
		return NULL;
	free(w->apps);
	arena_free(w->arena);
	free(w);
	return NULL;
}

/* ---- the backends as a file ---- */

struct spares *spares_new(void)
{
	struct spares *s = xcalloc(1, sizeof(*s));

	s->arena = arena_new();
	return s;
}

struct spares *spares_free(struct spares *s)
{
	if (!s)
		return NULL;
	free(s->list);
	arena_free(s->arena);
	free(s);
	return NULL;
}

static const char *copy_text(struct spares *s, json_object *o, const char *key)
{
	const char *text = get_text(o, key, NULL);

	return text ? arena_strdup(s->arena, text) : NULL;
}

struct spares *spares_read(const char *text)
{
	struct spares *s = spares_new();
	json_object *list = json_tokener_parse(text);

	FOR_ITEMS (o, list)
		*ARRAY_ADD(s->list, s->n) = (struct spare){.service = copy_text(s, o, "service"),
			.options = str_or(copy_text(s, o, "options"), plain),
			.address = str_or(copy_text(s, o, "address"), "0.0.0.0"),
			.certificate = copy_text(s, o, "certificate"),
			.port = json_object_get_int(json_object_object_get(o, "port")),
			.closed = json_object_get_boolean(json_object_object_get(o, "closed"))};
	json_object_put(list);
	return s;
}

static void add_text(json_object *o, const char *key, const char *text)
{
	if (text)
		json_object_object_add(o, key, json_object_new_string(text));
}

char *spares_write(const struct spares *s)
{
	json_object *list = json_object_new_array();
	char *text;

	for (size_t i = 0; i < s->n; i++) {
		const struct spare *b = &s->list[i];
		json_object *o = json_object_new_object();

		add_text(o, "service", b->service);
		add_text(o, "options", strcmp(b->options, plain) == 0 ? NULL : b->options);
		if (b->port) {
			add_text(o, "address", b->address);
			add_text(o, "certificate", b->certificate);
			json_object_object_add(o, "port", json_object_new_int(b->port));
			json_object_object_add(o, "closed", json_object_new_boolean(b->closed));
		}
		json_object_array_add(list, o);
	}
	text = xstrdup(json_object_to_json_string_ext(list, JSON_C_TO_STRING_PLAIN));
	json_object_put(list);
	return text;
}

const char *spares_application(const struct spares *s, const char *backend)
{
	size_t place = naming_app_index(backend);
	const char *service = place < s->n ? s->list[place].service : NULL;
	const char *name = service ? strstr(service, GRANT_MARK) : NULL;

	return name ? strchr(name, '/') : NULL;
}

/* ---- who has which ---- */

#define NOWHERE SIZE_MAX

/* Whether the backend is as the application wants it. */
static bool fits(const struct spare *b, const struct app *a)
{
	return strcmp(b->options, a->options) == 0 && b->port == a->port &&
	       (!a->port || (strcmp(b->address, a->address) == 0 &&
				    strcmp(str_or(b->certificate, ""),
					    str_or(a->certificate, "")) == 0));
}

/* Whether the application wants a password, TLS, or only some networks, and the backend lets everybody in. */
static bool is_too_open(const struct spare *b, const struct app *a)
{
	return (a->certificate && b->port && !b->certificate) ||
	       (strstr(a->options, "\"auth\":") && !strstr(b->options, "\"auth\":")) ||
	       (strstr(a->options, "\"allow\":") && !strstr(b->options, "\"allow\":"));
}

bool spares_keep_place(const struct spares *before, const struct spares *after, size_t place)
{
	const struct spare *a, *b;

	if (place >= before->n || place >= after->n)
		return false;
	b = &before->list[place];
	a = &after->list[place];
	return a->service && str_equal(b->service, a->service) &&
	       !is_too_open(b, &(struct app){.options = a->options, .certificate = a->certificate});
}

/* The last backend of each service. */
struct index {
	struct arena *arena;
	struct strset services;
	size_t *places;
};

static struct index index_spares(const struct spares *s)
{
	struct index x = {.arena = arena_new()};

	strset_init(&x.services, x.arena);
	x.places = arena_array(x.arena, s->n, sizeof(*x.places));
	for (size_t i = 0; i < s->n; i++)
		if (s->list[i].service)
			x.places[strset_add(
				&x.services, s->list[i].service, strlen(s->list[i].service))] = i;
	return x;
}

static size_t find_place(const struct index *x, const char *service)
{
	uint32_t k = strset_find(&x->services, service, strlen(service));

	return k == STRSET_NONE ? NOWHERE : x->places[k];
}

static void index_done(struct index *x)
{
	strset_done(&x->services);
	arena_free(x->arena);
}

static size_t find_spare(const struct spares *s, const struct app *a)
{
	for (size_t i = 0; i < s->n && !s->is_frozen; i++)
		if (!s->list[i].service && fits(&s->list[i], a))
			return i;
	return NOWHERE;
}

static void give_spare(struct spares *s, struct app *a, size_t place)
{
	a->place = place;
	s->list[place].service = arena_strdup(s->arena, a->service);
	s->is_changed = true;
}

/* Its host names need not wait for the reload that opens its port. */
static void lend_spare(struct spares *s, struct app *a)
{
	size_t spare = find_spare(s, &(struct app){.options = a->options});

	if (spare != NOWHERE)
		give_spare(s, a, spare);
}

size_t spares_place(struct spares *s, const struct spares_wanted *w)
{
	struct index x = index_spares(s);
	size_t n_missing = 0;

	for (size_t i = 0; i < w->n; i++) {
		struct app *a = &w->apps[i];
		size_t spare;

		a->place = find_place(&x, a->service);
		if (a->place != NOWHERE && fits(&s->list[a->place], a))
			continue;
		spare = find_spare(s, a);
		if (spare == NOWHERE) {
			if (a->place != NOWHERE && is_too_open(&s->list[a->place], a))
				a->place = NOWHERE;
			if (a->place == NOWHERE && a->n_routes && a->port)
				lend_spare(s, a);
			a->waits = true;
			n_missing++;
			continue;
		}
		if (a->place != NOWHERE)
			s->list[a->place].service = ""; /* nobody's until the next reload */
		give_spare(s, a, spare);
	}
	index_done(&x);
	return n_missing;
}

bool spares_get_place(const struct spares *s, const struct spares_wanted *w, size_t index,
	struct spare_place *ret)
{
	const struct app *a = index < w->n ? &w->apps[index] : NULL;

	if (a)
		*ret = (struct spare_place){a->service,
			a->place == NOWHERE ? NULL : &s->list[a->place], a->place + 1, a->port};
	return a != NULL;
}

void spares_write_waiting(const struct spares_wanted *w, FILE *out)
{
	for (size_t i = 0; i < w->n; i++)
		if (w->apps[i].waits)
			fprintf(out, "%s\n", w->apps[i].service);
}

/* ---- a new configuration ---- */

/* Until all are placed, those that are nobody's have no options. */
static struct spare *spare_at(struct spares *s, size_t place)
{
	while (s->n <= place)
		*ARRAY_ADD(s->list, s->n) = (struct spare){0};
	return &s->list[place];
}

static size_t find_gap(const struct spares *s, size_t from)
{
	while (from < s->n && s->list[from].options)
		from++;
	return from;
}

static void settle(struct spares *s, struct app *a, size_t place, const struct spares_ports *ports)
{
	*spare_at(s, a->place = place) = (struct spare){
		.service = arena_strdup(s->arena, a->service),
		.options = arena_strdup(s->arena, a->options),
		.address = arena_strdup(s->arena, a->address),
		.certificate = a->certificate ? arena_strdup(s->arena, a->certificate) : NULL,
		.port = a->port,
		.closed = a->port && !ports->can_have(ports->userdata, a->address, a->port)};
}

/* How many applications have these options; `first` is the first of them. */
static size_t count_alike(const struct spares_wanted *w, const char *options, size_t *first)
{
	size_t n = 0;

	for (size_t i = w->n; i-- > 0;)
		if (strcmp(w->apps[i].options, options) == 0) {
			*first = i;
			n++;
		}
	return n;
}

static void add_spares(struct spares *s, const char *options, size_t n)
{
	size_t place = 0;

	for (; n > 0; n--) {
		place = find_gap(s, place);
		spare_at(s, place)->options = arena_strdup(s->arena, options);
		place++;
	}
}

struct spares *spares_lay_out(
	const struct spares *have, const struct spares_wanted *w, const struct spares_ports *ports)
{
	struct spares *s = spares_new();
	struct index x = index_spares(have);
	size_t first = 0, n_plain = count_alike(w, plain, &first), place = 0;

	for (size_t i = 0; i < w->n; i++)
		if (find_place(&x, w->apps[i].service) != NOWHERE)
			settle(s, &w->apps[i], find_place(&x, w->apps[i].service), ports);
	for (size_t i = 0; i < w->n; i++)
		if (find_place(&x, w->apps[i].service) == NOWHERE)
			settle(s, &w->apps[i], place = find_gap(s, place), ports);
	index_done(&x);
	for (size_t i = 0; i < w->n; i++) {
		/* The options for middlewares name their routes, so no other application could use them. */
		bool is_unique = w->apps[i].port || strstr(w->apps[i].options, "\"" WISH_ROUTERS "\":");
		size_t n = is_unique ? 0 : count_alike(w, w->apps[i].options, &first);

		if (n && first == i && strcmp(w->apps[i].options, plain) != 0)
			add_spares(s, w->apps[i].options, OTHERS_MIN + n / SPARE_SHARE);
	}
	add_spares(s, plain, PLAIN_MIN + n_plain / SPARE_SHARE);
	for (size_t i = 0; i < s->n; i++)
		s->list[i].options = str_or(s->list[i].options, plain);
	return s;
}

/* ---- what HAProxy gets ---- */

struct extended {
	struct pool pool; /* first, as it is what others see */
	struct pool_haproxy haproxy;
	struct arena *arena;
	struct strset options; /* numbers the kinds */
	size_t n_kinds;
	struct kind {
		struct json_document document;
		json_object *routers;
		struct pool_backend *backend;
	} * kinds;
};

/* Applications mostly want the same, so each kind of backend is read once. */
static const struct pool_backend *read_backend(struct extended *e, const char *options)
{
	AUTO_FREE char *error = NULL;
	AUTO_JSON json_object *all = NULL;
	uint32_t number = strset_number(&e->options, options);
	struct kind *k;

	if (number < e->n_kinds)
		return e->kinds[number].backend;
	all = json_tokener_parse(options);
	k = ARRAY_ADD(e->kinds, e->n_kinds);
	*k = (struct kind){.routers = json_object_get(json_object_object_get(all, WISH_ROUTERS))};
	if (k->routers) {
		json_object_object_del(all, WISH_ROUTERS);
		options = json_object_to_json_string_ext(all, JSON_C_TO_STRING_PLAIN);
	}
	k->backend = document_read(&k->document, &pool_backend_shape, options, strlen(options));
	if (k->backend)
		k->backend->routers = k->routers;
	/* No label names a file, but another node has made these options. */
	if (k->backend && (error = named_files_check_backend(&haproxy_settings_default, k->backend)))
		k->backend = NULL;
	return k->backend;
}

static struct pool_backend backend_for(struct extended *e, size_t place, const struct spare *s)
{
	const struct pool_backend *b = read_backend(e, s->options);
	struct pool_backend own = *(b ? b : read_backend(e, nobody));
	AUTO_FREE char *name = naming_app(place);

	own.name = arena_strdup(e->arena, name);
	return own;
}

static struct pool_frontend frontend_for(
	struct extended *e, const struct pool_backend *b, const struct spare *s)
{
	struct pool_link *link = arena_alloc(e->arena, sizeof(*link));
	const char **certificate = arena_alloc(e->arena, sizeof(*certificate));
	int tls = b->protocol == POOL_HTTP ? POOL_HTTPS : POOL_TLS;

	link->default_backend = b->name;
	*certificate = s->certificate;
	return (struct pool_frontend){.name = b->name,
		.address = s->address,
		.port = s->port,
		.protocol = s->certificate ? tls : b->protocol,
		.n_certificates = s->certificate != NULL,
		.certificates = certificate,
		.link = link,
		.of_application = true};
}

/* The table can be older than the pool, and no wish may name another file. */
static bool is_listed(const struct pool *pool, const char *certificate)
{
	return !certificate ||
	       strcmp(str_or(pool_find_certificate(pool, certificate), ""), certificate) == 0;
}

struct pool *spares_extend(const struct pool *pool, const struct spares *s)
{
	struct extended *e = xcalloc(1, sizeof(*e));
	struct pool_haproxy *h = &e->haproxy;
	const struct pool_haproxy *own = pool->haproxy;

	e->arena = arena_new();
	strset_init(&e->options, e->arena);
	e->pool = *pool;
	e->pool.haproxy = h;
	*h = *own;
	h->backends = arena_array(e->arena, own->n_backends + s->n, sizeof(*h->backends));
	h->frontends = arena_array(e->arena, own->n_frontends + s->n, sizeof(*h->frontends));
	memcpy(h->backends, own->backends, own->n_backends * sizeof(*h->backends));
	memcpy(h->frontends, own->frontends, own->n_frontends * sizeof(*h->frontends));
	for (size_t i = 0; i < s->n; i++) {
		struct pool_backend *b = &h->backends[h->n_backends++];

		*b = backend_for(e, i, &s->list[i]);
		if (s->list[i].port && !s->list[i].closed &&
			is_listed(pool, s->list[i].certificate))
			h->frontends[h->n_frontends++] = frontend_for(e, b, &s->list[i]);
	}
	return &e->pool;
}

struct pool *spares_extend_free(struct pool *pool)
{
	struct extended *e = (struct extended *)pool;

	if (!e)
		return NULL;
	for (size_t i = 0; i < e->n_kinds; i++) {
		free(e->kinds[i].document.error);
		document_done(&e->kinds[i].document);
		json_object_put(e->kinds[i].routers);
	}
	strset_done(&e->options);
	free(e->kinds);
	arena_free(e->arena);
	free(e);
	return NULL;
}

void spares_add_tasks(const struct spares_wanted *w, struct slots *to)
{
	for (size_t i = 0; i < w->n; i++) {
		const struct app *a = &w->apps[i];
		AUTO_FREE char *name = naming_app_group(w->pool, a->place);

		if (a->place != NOWHERE)
			slot_group_append(slots_add_group(to, name), a->tasks);
	}
}

/* What is closed comes first, so that HAProxy gets it before the routes around it. */
static int compare_lines(const void *pa, const void *pb)
{
	const char *a = *(const char *const *)pa, *b = *(const char *const *)pb;
	int r = COMPARE(str_ends_with(b, " " MAP_NOWHERE), str_ends_with(a, " " MAP_NOWHERE));

	return r ? r : strcmp(a, b);
}

/* NULL: the map has none for this route. */
static const char *line_of(struct arena *arena, const char *pool, size_t place, const char *route)
{
	enum wish_action action = wish_action_of(route);

	if (action == WISH_REDIRECTS)
		return arena_printf(arena, "%s %s." HAPROXY_TO_HTTPS, wish_key(route), pool);
	if (action == WISH_SERVES && place != NOWHERE) {
		AUTO_FREE char *backend = naming_app(place);

		return arena_printf(arena, "%s %s.%s", route, pool, backend);
	}
	if (wish_is_upgrade(route))
		return NULL;
	return wish_is_marked(route) ? arena_printf(arena, "%s " MAP_NOWHERE, wish_key(route)) : NULL;
}

json_object *spares_upgrades(const struct spares_wanted *w)
{
	json_object *hosts = json_object_new_object();

	for (size_t i = 0; i < w->n; i++)
		for (size_t k = 0; k < w->apps[i].n_routes; k++) {
			const char *route = w->apps[i].routes[k];
			AUTO_FREE char *host = wish_is_upgrade(route) ? xstrndup(route, strcspn(route, ":")) : NULL;

			if (host)
				json_object_object_add(hosts, host, NULL);
		}
	return hosts;
}

static bool awaits_certificate(const char *route, json_object *upgraded)
{
	AUTO_FREE char *host = wish_is_upgrade(route) ? xstrndup(route, strcspn(route, ":")) : NULL;

	return host && !json_object_object_get_ex(upgraded, host, NULL);
}

char *spares_map(const struct spares_wanted *w, json_object *upgraded)
{
	struct arena *arena = arena_new();
	const char **lines = NULL;
	char *text;
	size_t n = 0, n_bytes;
	FILE *out = xopen_memstream(&text, &n_bytes);

	for (size_t i = 0; i < w->n; i++)
		for (size_t k = 0; k < w->apps[i].n_routes; k++) {
			const char *line =
				line_of(arena, w->pool, w->apps[i].place, w->apps[i].routes[k]);

			if (line && !awaits_certificate(w->apps[i].routes[k], upgraded))
				*ARRAY_ADD(lines, n) = line;
		}
	if (n)
		qsort(lines, n, sizeof(*lines), compare_lines);
	for (size_t i = 0; i < n; i++)
		fprintf(out, "%s\n", lines[i]);
	fclose(out);
	free(lines);
	arena_free(arena);
	return text;
}

/* Of these hosts only the marked routes count. */
static void find_marked_hosts(const struct spares_wanted *w, struct strset *ret)
{
	for (size_t i = 0; i < w->n; i++)
		for (size_t k = 0; k < w->apps[i].n_routes; k++) {
			const char *key = wish_key(w->apps[i].routes[k]);

			if (wish_has_scheme(key, false))
				(void)strset_add(ret, key, strcspn(key, ":"));
		}
}

static bool serves_https(const struct strset *marked, const char *route)
{
	if (wish_is_any_case(route) || wish_is_upgrade(route) || wish_action_of(route) != WISH_SERVES ||
		*route == *ROUTER_ALL_HOSTS)
		return false;
	return wish_has_scheme(route, true) || strset_find(marked, route, strcspn(route, ":/")) == STRSET_NONE;
}

void spares_write_hosts(const struct pool *pool, const struct slots *tasks, FILE *out)
{
	struct spares_wanted *w = spares_wanted_new(pool, tasks);
	struct strset marked;

	strset_init(&marked, w->arena);
	find_marked_hosts(w, &marked);
	for (size_t i = 0; i < w->n; i++) {
		const struct app *a = &w->apps[i];
		const char *id = str_or(strchr(a->service, '/'), "/") + 1; /* "shop/web:0" */

		for (size_t k = 0; k < a->n_routes; k++)
			if (serves_https(&marked, a->routes[k]))
				fprintf(out, "%.*s /%.*s\n", (int)strcspn(a->routes[k], ":/"),
					a->routes[k], (int)strcspn(id, "/:\n"), id);
	}
	strset_done(&marked);
	spares_wanted_free(w);
}
