/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Waits for the containers of a rollout. Docker knows whether they live and pass their checks, and vipd whether they listen and
 * answer. Each function fails at once if a container that this run has started ends, restarts or turns unhealthy.
 */
#include "tools/vipctl/rollout/rollout.h"

/* Sets r->now. It waits for a vipd that restarts. */
bool observe_once(struct rollout *r);

struct observation {
	nsec_t at_least; /* It watches for this long in any case. */
	nsec_t steady;   /* All must have been ready for this long at the end. */
	/* It gives up if one is not ready for this long. A job, and a health check that is starting, have no limit. */
	nsec_t patience;
	bool asks_vipd_about_kept; /* Otherwise Docker's word is enough for services that have not changed. */
};
/* Waits until all containers of the services with `is_awaited` are ready, and their jobs have ended with 0. */
bool observe(struct rollout *r, struct observation how);
/* Waits until no job of the present wave runs any more. */
bool observe_earlier_jobs(struct rollout *r);
/* Drains the chosen containers, and waits a bounded time for their connections to end. It cuts none: only the program can
 * close a keep-alive connection without harm. With `watches` it fails as observe() does. */
bool observe_drain(struct rollout *r, container_filter filter, bool watches);
