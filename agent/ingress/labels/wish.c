/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/labels/wish.h"

#include <ctype.h>
#include <stdio.h>

#include "agent/base/arena.h"
#include "agent/base/strset.h"
#include "agent/base/util.h"
#include "agent/traefik/router.h"
#include "ipvs/model.h"

static const char *const actions[] = {
	[WISH_SERVES] = "", [WISH_CLOSES] = "closed,", [WISH_REDIRECTS] = "redirect,"};

const char *wish_mark(
	struct arena *arena, enum wish_action action, const char *host, bool tls, const char *path)
{
	return arena_printf(arena, "%s%s:%s%s", actions[action], host, tls ? "HTTPS" : "HTTP", path);
}

const char *wish_with_action(struct arena *arena, enum wish_action action, const char *key)
{
	return arena_printf(arena, "%s%s", actions[action], key);
}

const char *wish_key(const char *route)
{
	size_t n = strcspn(route, ",/");

	return route[n] == ',' ? route + n + 1 : route;
}

/* An action of a later version closes. */
enum wish_action wish_action_of(const char *route)
{
	const char *redirect = actions[WISH_REDIRECTS];

	if (wish_key(route) == route)
		return WISH_SERVES;
	return strncmp(route, redirect, strlen(redirect)) == 0 ? WISH_REDIRECTS : WISH_CLOSES;
}

bool wish_is_marked(const char *route)
{
	return strncmp(route + strcspn(route, ":/"), ":HTTP", 5) == 0;
}

bool wish_has_scheme(const char *route, bool tls)
{
	return str_starts_with(route + strcspn(route, ":/"), tls ? ":HTTPS/" : ":HTTP/");
}

const char *wish_unmark(struct arena *arena, const char *route)
{
	if (wish_action_of(route) != WISH_SERVES || wish_is_upgrade(route))
		return NULL;
	if (!wish_is_marked(route))
		return route;
	return arena_printf(arena, "%.*s%s", (int)strcspn(route, ":"), route, strchrnul(route, '/'));
}

/* As put_routers() of haproxy_config.c. */
const char *wish_key_for(struct arena *arena, const char *host, bool tls, const char *path)
{
	char *clean = arena_alloc(arena, strlen(path) + 1), *end = clean;

	for (; *path; path++) {
		unsigned int c = (unsigned char)*path;

		if (c == '%' && (!isxdigit((unsigned char)path[1]) || !isxdigit((unsigned char)path[2]) ||
					sscanf(path + 1, "%2x", &c) != 1))
			return NULL;
		path += *path == '%' ? 2 : 0;
		if (c != '/' || end == clean || end[-1] != '/')
			*end++ = (char)c;
	}
	for (const char *c = clean; (c = strpbrk(c, "/\\")); c++) {
		size_t n = strspn(c + 1, ".");

		if ((n == 1 || n == 2) && strchr("/\\;", c[n + 1]))
			return NULL;
	}
	return wish_mark(arena, WISH_SERVES, host, tls, arena_printf(arena, "%s%s", clean, ROUTER_PATH_END));
}

const char *wish_check_route(const char *text)
{
	static const char good[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
				   "-._/~%+,=:@*";

	return strchr(text, '/') && !text[strspn(text, good)] ? NULL : "is no host with a path";
}

static const char *check_address(const char *text)
{
	struct ip_addr a;

	return ip_addr_parse(text, &a) == 0 ? NULL : "is no IP address";
}

static const struct field fields[] = {
	{"routes", FIELD_LIST, offsetof(struct wish, routes), offsetof(struct wish, n_routes),
		.check = wish_check_route},
	{"port", FIELD_NUMBER, offsetof(struct wish, port), .max = 65535},
	{"address", FIELD_TEXT, offsetof(struct wish, address), .check = check_address},
	{"certificate", FIELD_TEXT, offsetof(struct wish, certificate)},
	{"tcp", FIELD_FLAG, offsetof(struct wish, tcp)},
	{"backend", FIELD_IGNORED},
	{0},
};
static const struct shape shape = {sizeof(struct wish), fields};

bool wish_read(struct wish *w, const char *text)
{
	struct json_document d = {0};
	struct wish *read = document_read(&d, &shape, text, strlen(text));
	json_object *backend;

	if (read)
		*w = *read;
	else
		*w = (struct wish){0};
	w->document = d;
	if (!read)
		return false;
	w->address = str_or(w->address,
		"0.0.0.0"); /* a field's fallback is parsed each time, and there are thousands of wishes */
	backend = json_object_object_get(d.json, "backend");
	w->backend =
		backend ? json_object_to_json_string_ext(backend, JSON_C_TO_STRING_PLAIN) : "{}";
	return true;
}

void wish_done(struct wish *w)
{
	free(w->document.error);
	document_done(&w->document);
}

static int compare_routes(const void *a, const void *b)
{
	return strcmp(((const struct wish_route *)a)->route, ((const struct wish_route *)b)->route);
}

void wish_add_routers(json_object **backend, struct wish_route *routes, size_t n)
{
	json_object *copy = NULL, *o, *places, *lists;
	struct arena *arena;
	struct strset known;
	size_t first = 0;

	while (first < n && !routes[first].steps)
		first++;
	if (first == n)
		return;
	qsort(routes, n, sizeof(*routes), compare_routes);
	strset_init(&known, arena = arena_new_small());
	if (json_object_deep_copy(*backend, &copy, NULL) < 0)
		copy = json_object_new_object();
	json_object_put(*backend);
	json_object_object_add(*backend = copy, WISH_ROUTERS, o = json_object_new_object());
	json_object_object_add(o, "routes", places = json_object_new_object());
	json_object_object_add(o, "steps", lists = json_object_new_array());
	for (const struct wish_route *r = routes; r < routes + n; r++)
		if (wish_is_marked(r->route) && wish_action_of(r->route) == WISH_SERVES)
			json_object_object_add(places, r->route,
				json_object_new_int(r->steps ? (int)strset_number(&known, r->steps) : -1));
	for (size_t i = 0; i < known.n; i++)
		json_object_array_add(lists, json_tokener_parse(known.strings[i]));
	strset_done(&known);
	arena_free(arena);
}

char *wish_write(const char *const *routes, size_t n_routes, int port, const char *address,
	const char *certificate, bool tcp, json_object *backend)
{
	json_object *o = json_object_new_object(), *list = json_object_new_array();
	char *text;

	for (size_t i = 0; i < n_routes; i++)
		json_object_array_add(list, json_object_new_string(routes[i]));
	if (n_routes)
		json_object_object_add(o, "routes", json_object_get(list));
	if (port)
		json_object_object_add(o, "port", json_object_new_int(port));
	if (address)
		json_object_object_add(o, "address", json_object_new_string(address));
	if (certificate)
		json_object_object_add(o, "certificate", json_object_new_string(certificate));
	if (tcp)
		json_object_object_add(o, "tcp", json_object_new_boolean(true));
	if (backend)
		json_object_object_add(o, "backend", json_object_get(backend));
	text = xstrdup(json_object_to_json_string_ext(
		o, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE));
	json_object_put(list);
	json_object_put(o);
	return text;
}
