/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What a rollout asks of Docker and Compose. It reads at Docker's socket, and changes things only by the command `docker`. */
#include "tools/vipctl/rollout/rollout.h"

/* Checks that `docker` talks to the engine that vipd reads. */
bool engine_check(struct rollout *r);
/* Sets r->config and r->project. */
bool engine_read_config(struct rollout *r);
/* Sets r->images. With `fetches`, it first pulls and builds what `docker compose up` would. */
bool engine_get_images(struct rollout *r, bool fetches);
/* Replaces *to by the containers of the configuration's services. */
bool engine_list(struct rollout *r, struct containers *to);
/* Asks Compose for the fates of r->before. */
bool engine_dry_run(struct rollout *r);

/* Runs `docker compose up` for the services with this way that are starting. It leaves alone the old containers of
 * services that start beside them. Without `starts`, it only makes the new ones. */
bool engine_up(struct rollout *r, enum way way, bool starts);
/* Runs the hooks `pre_stop` of the chosen containers, and stops them: callers before the services that they call. */
bool engine_stop(struct rollout *r, container_filter filter);
/* Stops and removes them. */
bool engine_remove(struct rollout *r, container_filter filter);
/* Returns the last lines that a container has written, and the last words of its health check if that fails. */
const char *engine_log(struct rollout *r, const struct container *c);
