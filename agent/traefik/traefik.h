/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Traefik's labels, which are the same text on a Mesos task, on a container, and as a tag of Nomad or Consul. A router has
 * a fault unless vipd understands all that it says, or knows that the rest cannot restrict access or change where a
 * request goes (docs/reference/pool-keys.md). Pure.
 */
#include "agent/table/selector.h"
#include "agent/traefik/router.h"

/* The group of the pools that serve such applications. */
#define TRAEFIK_GROUP "traefik"

struct traefik_input {
	size_t n_labels;
	const struct task_label *labels;
	const char *provider; /* as Traefik calls the source: "docker" */
	const char *service;  /* what it calls a service that no label defines; NULL: not known */
};

struct traefik_router {
	struct router router;
	const char *port;       /* "8080" or "index:1"; NULL: not said */
	const char *port_label; /* its key; NULL likewise */
	bool is_port_outdated;  /* if there is one, Traefik does not use it for this router */
	bool has_priority;
};

struct traefik_routers {
	size_t n;
	struct traefik_router *list;
};

/* Everything is in the arena, or points into the labels. None with traefik.enable=false. */
struct traefik_routers traefik_read(struct arena *arena, const struct traefik_input *in);

/* Gives a router a fault, unless it has one. */
void traefik_refuse(
	struct router *r, enum router_fault fault, const char *label, const char *about);
/* Whether it leads to a port of the instance. */
bool traefik_needs_port(const struct router *r);
/* Whether Traefik would serve pages by it. */
bool traefik_has_pages(const struct router *r);
/* The same of any of them. */
bool traefik_has_routes(const struct traefik_routers *routers);
/* Whether all such are public. */
bool traefik_is_public(const struct traefik_routers *routers);

bool traefik_is_label(const char *key);
bool traefik_is_of_router(const char *key);
bool traefik_is_port(const char *key);
/* Passwords and lists of networks, and middlewares of another provider, which can be either. */
bool traefik_restricts(const char *key, const char *value);
