/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Decides how each service of a Compose project gets to what its file says. Pure.
 *
 * A changed service with a VIP starts beside its old containers, unless two of its containers must not run together. All
 * others stop first, which cannot be undone. So that happens only after the verdict on the new containers, unless one of
 * these needs the service.
 */
#include "tools/vipctl/rollout/containers.h"

enum way : uint8_t {
	WAY_KEEP,
	WAY_BESIDE,
	WAY_STOP_FIRST,
};

struct service_plan {
	const char *name;
	json_object *spec;    /* Its part of the project's configuration. */
	size_t count;         /* The number of containers that it is to have. */
	size_t n_old, n_well; /* So many of its containers go, and so many are as they should be. */
	bool is_chosen; /* The run is about it. Otherwise it stays as it is, and nobody looks at it. */
	enum way way;
	const char *reason; /* Why it stops first. */
	bool is_job;        /* Another service waits until it has ended with 0. */
	bool is_early;      /* It changes before the verdict. */
	/* It starts after all changed services with a lower number, and together with those that have the same. */
	unsigned int wave;
	/* An old container works, so the new ones get no clients until all of the project are ready. */
	bool holds;
	/* It only loses containers that are too many or that never had a client, so there is nothing to watch. */
	bool only_shrinks;
	bool has_vip, was_running, was_backend;
	enum request old_request;
	const char *old_release; /* As container_release(); NULL if no container goes. */
};

struct plan {
	size_t n;
	struct service_plan *list; /* Each service comes after those that it needs. */
	unsigned int n_waves;      /* It is 0 if nothing has changed. */
};

/* NOLINTBEGIN(bugprone-macro-parentheses): `s` is declared */
#define EACH_PLANNED(s, plan) \
	for (struct service_plan *s = (plan)->list; s && s < (plan)->list + (plan)->n; s++)
/* NOLINTEND(bugprone-macro-parentheses) */

/* Returns the services in their order, all with WAY_KEEP. `config` is the output of `docker compose config`, and must outlive
 * the result, which is in the arena. If the array `named` has services, only these are chosen, with those that they need and
 * those that borrow from them. */
struct plan plan_begin(json_object *config, json_object *named, struct arena *arena);
/* Decides about the chosen services, and sets `is_old` in the containers, which must have their fates. `images` has Docker's
 * details of each image by its name. */
void plan_decide(struct plan *plan, json_object *config, json_object *images,
	struct containers *all, struct arena *arena);

/* Returns NULL if the plan has no such service. */
struct service_plan *plan_find(const struct plan *p, const char *name);
/* Returns the image that a service of the configuration runs. */
const char *plan_image(json_object *config, const char *service, struct arena *arena);
/* Returns the condition of `depends_on` under which `s` needs `need`, or NULL. */
const char *plan_condition(const struct service_plan *s, const struct service_plan *need);
/* Returns whether `s` uses a namespace or the volumes of `lender`. */
bool plan_borrows(const struct service_plan *s, const struct service_plan *lender);
/* Returns whether an old container is removed before the new ones are made. */
bool plan_discards(const struct containers *all, const struct container *c);
