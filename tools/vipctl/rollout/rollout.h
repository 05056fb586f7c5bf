/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * `vipctl rollout` brings this host to what a Compose file says, and lets the old containers go only when the new ones work.
 * It keeps no state: Docker has the containers, and vipd the holds and drains, which end by themselves.
 *
 * containers.h, plan.h and refusals.h are pure. engine.h and images.h talk to Docker and Compose, and traffic.h to vipd.
 * observe.h waits for containers, and deploy.h has the order of the steps. A function that returns false has called rollout_fail().
 */
#include "tools/vipctl/rollout/plan.h"
#include "tools/vipctl/vipctl.h"

enum stage : uint8_t {
	STAGE_WAITING,
	STAGE_STARTING, /* It is in the present wave. */
	STAGE_BEGUN,    /* Compose has been told to make or start its containers. */
};

struct progress {
	enum stage stage;
	bool is_awaited; /* observe() waits until its containers are ready. */
	bool stays; /* The rollout has gone back, but has left this service its new containers. */
};

struct rollout {
	const struct options *options;
	struct arena *arena;
	json_object *compose;  /* The words that begin each command of Compose. */
	json_object *selected; /* The services that the user has named. */
	json_object *config, *images;
	const char *project, *docker_socket;
	int lock;

	struct containers before, now;
	struct plan plan;
	bool is_planned;
	bool would_fetch;          /* A dry run has left out a pull or a build. */
	struct progress *progress; /* It has an element for each service of the plan. */
	json_object *held;         /* The ids that vipd is to hold out. */
	nsec_t hold_renewed;
	bool ignores_interrupts;

	/* The first failure, and the last lines of the container that has caused it. */
	const char *error, *log;
};

/* Chooses containers of `r->now`. */
typedef bool (*container_filter)(const struct rollout *r, const struct container *c);

/* Prints a step. With --json it goes to standard error. */
[[gnu::format(printf, 2, 3)]] void rollout_say(const struct rollout *r, const char *format, ...);
/* Notes a failure, unless there was an earlier one. Returns false. */
[[gnu::format(printf, 2, 3)]] bool rollout_fail(struct rollout *r, const char *format, ...);

/* From this call on, SIGINT, SIGTERM and SIGHUP only make rollout_goes_on() fail. */
void rollout_catch_signals(void);
bool rollout_goes_on(struct rollout *r);

static inline struct progress *progress_of(const struct rollout *r, const struct service_plan *s)
{
	return &r->progress[s - r->plan.list];
}

static inline struct service_plan *service_of(const struct rollout *r, const struct container *c)
{
	return plan_find(&r->plan, c->service);
}

/* Returns whether the container is to go, and Compose has not been told to replace it. */
bool rollout_is_old(const struct rollout *r, const struct container *c);
/* Returns the names of the chosen containers, with commas between them; "" if there are none. */
const char *rollout_names(const struct rollout *r, container_filter filter);
