/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Traefik's labels, which are the same text on a Mesos task, on a container, and as a tag of Nomad or Consul. A router has
 * a fault unless vipd understands all that it says, or knows that the rest cannot restrict access or change where a
 * request goes (docs/reference/labels.md). Pure.
 *
 * A pool is one of vipd's HAProxy load balancers. It serves the routers without a fault, in Traefik's place.
 */
#include "agent/table/selector.h"
#include "agent/traefik/router.h"

/* The group of the pools that serve applications with Traefik's labels. */
#define TRAEFIK_GROUP "traefik"

struct traefik_input {
	size_t n_labels;
	const struct task_label *labels;
	const char *provider; /* Traefik's name for the source of the labels, such as "docker". */
	/* The name that Traefik gives the service if no label defines one; NULL if not known. */
	const char *service;
	bool needs_hosts; /* The source cannot have a router for all host names. */
};

struct traefik_router {
	struct router router;
	/* The port that the router leads to, as "8080" or "index:1"; NULL if no label names it. */
	const char *port;
	const char *port_label; /* The key of the label that names the port, or NULL. */
	/* `port`, if it is set, comes from a label of Traefik 1, which Traefik does not use for this router. */
	bool is_port_outdated;
	bool has_priority;
};

struct traefik_routers {
	size_t n;
	struct traefik_router *list;
	const char *
		middlewares; /* The line with those that the labels define (definitions.h), or NULL. */
};

/* Returns the routers and middlewares that the labels define, or none with traefik.enable=false. The result is in the arena, or points
 * into the labels. */
struct traefik_routers traefik_read(struct arena *arena, const struct traefik_input *in);

/* Gives a router a fault, unless it has one. */
void traefik_refuse(
	struct router *r, enum router_fault fault, const char *label, const char *about);
/* Returns whether the router needs a port of its task or container: it has no fault, and does not only redirect. */
bool traefik_needs_port(const struct router *r);
/* Returns whether Traefik would serve pages by this router: it is for HTTP, and has a rule. */
bool traefik_has_pages(const struct router *r);
/* Returns whether traefik_has_pages() holds for any of the routers. */
bool traefik_has_routes(const struct traefik_routers *routers);

bool traefik_is_label(const char *key);
bool traefik_is_of_router(const char *key);
bool traefik_is_of_middleware(const char *key);
bool traefik_is_port(const char *key);
/* Returns whether a label may restrict access: it sets a password or a list of networks, or names a middleware of
 * another provider, which can do either. */
bool traefik_restricts(const char *key, const char *value);
