/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Fuzzes the labels of Marathon-LB and Traefik on a Mesos task, given as lines "KEY=VALUE". The routing request
 * ("wish") that results must be readable for the nodes of a pool, and its backend options must be valid.
 */
#include "agent/base/array.h"
#include "agent/base/items.h"
#include "agent/ingress/labels/labels.h"
#include "agent/ingress/labels/wish.h"
#include "agent/ingress/pool/pool.h"
#include "tests/fuzz/fuzz.h"

static void refuse(void *userdata, const struct task_label *label, const char *why)
{
	REQUIRE(label->key && label->value && *why && fuzz_is_printable(why));
}

static struct port_check check_of(void *userdata, size_t index)
{
	REQUIRE(index < LABELS_PORTS_MAX);
	return index == 1 ? (struct port_check){PORT_CHECK_HTTP, 5, 2, 3, "/health"}
			  : (struct port_check){0};
}

static void check_backend(const char *options)
{
	AUTO_JSON json_object *backend = json_tokener_parse(options);
	struct json_document d = {0};
	const char *text;

	json_object_object_add(backend, "name", json_object_new_string("app"));
	text = json_object_to_json_string(backend);
	if (!document_read(&d, &pool_backend_shape, text, strlen(text)))
		fprintf(stderr, "%s: %s\n", text, d.error);
	REQUIRE(!d.error);
	document_done(&d);
}

static void check_wish(const char *const *routes, size_t n, const struct label_port *p)
{
	AUTO_FREE char *text = wish_write(routes, n, p->port, p->address, NULL, p->tcp, p->backend);
	struct wish wish;

	REQUIRE(wish_read(&wish, text) && wish.n_routes == n);
	if (p->backend)
		check_backend(wish.backend);
	wish_done(&wish);
}

static void check_port(struct arena *arena, const struct label_port *p)
{
	const char *routes[2 * LABELS_ROUTES_MAX];
	size_t n = 0;

	REQUIRE(p->n_hosts <= LABELS_ROUTES_MAX && p->n_paths <= LABELS_ROUTES_MAX);
	REQUIRE(!p->withheld || p->disabled);
	REQUIRE(labels_protect(p, p));
	for (size_t i = 0; i < p->n_hosts; i++)
		routes[n++] = arena_printf(arena, "%s/", p->hosts[i]);
	for (size_t i = 0; i < p->n_paths; i++)
		routes[n++] = arena_printf(arena, "example.com%s", p->paths[i]);
	if (p->groups && labels_has_group(p->groups, "external"))
		check_wish(routes, n, p);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct running_port open[] = {
		{"web", 31000, 80, 1}, {"admin", 31001, 8080, 2, 10000}};
	struct arena *arena = arena_new();
	const char *rest = arena_strndup(arena, (const char *)data, size);
	struct running_task task = {
		"shop.1", "shop", "marathon", "F", .n_ports = ARRAY_SIZE(open), .ports = open};
	AUTO_FREE struct task_label *labels = NULL;
	struct label_port ports[LABELS_PORTS_MAX];
	struct label_routers routers;

	while (*rest) {
		const char *value = fuzz_line(arena, &rest), *key = fuzz_cut(arena, &value, '=');

		*ARRAY_ADD(labels, task.n_labels) = (struct task_label){key, value};
	}
	task.labels = labels;
	routers = labels_read(&(struct labels_input){&task, arena, refuse, check_of}, ports);
	for (size_t i = 0; i < ARRAY_SIZE(open); i++)
		check_port(arena, &ports[i]);
	for (size_t i = 0; i < routers.all.n; i++) {
		const struct router *r = &routers.all.list[i].router;

		if (!traefik_needs_port(r))
			continue;
		REQUIRE(routers.places[i] < ARRAY_SIZE(open));
		check_wish(r->routes, r->n_routes, &ports[routers.places[i]]);
	}
	labels_done(ports);
	arena_free(arena);
	return 0;
}
