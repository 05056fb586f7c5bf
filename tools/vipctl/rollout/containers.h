/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The containers of a Compose project at one moment, as Docker, vipd and Compose's dry run describe them. Pure. */
#include "agent/base/arena.h"
#include "agent/base/items.h"
#include "agent/base/util.h"

#define COMPOSE_LABEL "com.docker.compose."

enum container_state : uint8_t {
	CONTAINER_CREATED,
	CONTAINER_RUNNING,
	CONTAINER_PAUSED,
	CONTAINER_RESTARTING,
	CONTAINER_ENDED,
};

/* What `docker compose up` would do with a container. */
enum fate : uint8_t {
	FATE_UNTOLD, /* Compose says nothing about a container that is up to date and does not run. */
	FATE_STAYS,
	FATE_RESTARTS, /* A service on which it depends with `restart: true` changes. */
	FATE_RECREATED,
};

/* What labels ask of vipd. */
enum request : uint8_t {
	REQUEST_NONE,
	REQUEST_ROUTER, /* The real Traefik may serve it, without vipd. */
	REQUEST_NAME,
};

/* All texts and JSON values belong to the list. */
struct container {
	json_object *details;
	const char *id, *name, *service, *health;
	enum container_state state;
	enum request request;
	int status, n_restarts;
	json_object *offers; /* Its rows of GET /v1/rollout. */
	bool is_backend, is_held;
	/* Why one of its VIPs cannot use it, and what to do; NULL if all can. */
	const char *problem, *fix;
	bool is_mistaken; /* The problem is in its labels, so waiting does not help. */
	bool is_starting; /* The problem is that it has not listened yet. */
	enum fate fate;
	bool is_old; /* The plan lets it go. */
};

/* Initialize it with zeros. */
struct containers {
	struct arena *arena;
	size_t n;
	struct container *list; /* The oldest come first. */
	bool has_offers;        /* vipd has answered. */
};
void containers_done(struct containers *all);

/* NOLINTBEGIN(bugprone-macro-parentheses): `c` is declared */
#define EACH_CONTAINER(c, all) \
	for (struct container *c = (all)->list; c && c < (all)->list + (all)->n; c++)
/* NOLINTEND(bugprone-macro-parentheses) */

/* Adds a container from Docker's details, of which it takes a reference. */
void containers_add(struct containers *all, json_object *details);
/* Takes the array "offers" of GET /v1/rollout. */
void containers_take_offers(struct containers *all, json_object *offers);
/* Takes the plain output of `docker compose --dry-run create`. Returns why no rollout can follow, or NULL. */
const char *containers_take_dry_run(struct containers *all, const char *output);

/* Returns NULL if there is none with this short id. */
struct container *containers_find(const struct containers *all, const char *id);
enum request labels_request(json_object *labels);
/* Returns the image's name and id, and Compose's hash: "shop/web:1.4 (image 5d0da3dc9764, settings 3f2a9c)". */
const char *container_release(const struct container *c, struct arena *arena);

static inline bool container_runs(const struct container *c)
{
	return c->state == CONTAINER_RUNNING;
}

/* Returns whether it can get clients now. */
static inline bool container_serves(const struct container *c)
{
	return container_runs(c) && c->is_backend && !c->problem && !c->is_held;
}
