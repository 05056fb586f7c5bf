/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Waits for the containers of a rollout. Docker knows whether they live and pass their checks, and vipd whether they listen and
 * answer. Each function fails at once if a container that this run has started ends, restarts or turns unhealthy.
 */
#include "tools/vipctl/rollout/rollout.h"

/* Sets r->now. It waits for a vipd that restarts. */
bool observe_once(struct rollout *r);

/* vipd may not have noticed yet that a program has ended, and other nodes need a moment to learn of a new backend. */
constexpr nsec_t OBSERVE_STEADY = NSEC_PER_SEC;

struct observation {
	nsec_t at_least; /* It watches for this long in any case. */
	/* All must have been ready for this long at the end, and for OBSERVE_STEADY if one was not. */
	nsec_t steady;
	/* It gives up when the times in which one is not ready add up to this. A job, and a health check that is starting, have no limit. */
	nsec_t patience;
	bool asks_vipd_about_kept; /* Otherwise Docker's word is enough for services that have not changed. */
};
/* Waits until all containers of the services with `is_awaited` are ready, and their jobs have ended with 0. */
bool observe(struct rollout *r, struct observation how);
/* Waits for the jobs that an earlier run has left running. They must lose neither their container nor their database. */
bool observe_earlier_jobs(struct rollout *r);
/* Drains the chosen containers, and waits a bounded time for their connections to end. It cuts none: only the program can
 * close a keep-alive connection without harm. With `watches` it fails as observe() does. */
bool observe_drain(struct rollout *r, container_filter filter, bool watches);
