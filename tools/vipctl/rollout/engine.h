/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What a rollout asks of Docker and Compose. It reads at Docker's socket, and changes things only by the command `docker`. */
#include "tools/vipctl/rollout/rollout.h"

/* Checks that `docker` talks to the engine that vipd reads. */
bool engine_check(struct rollout *r);
/* Sets r->config and r->project. The configuration has all services of the active profiles, and the named ones. */
bool engine_read_config(struct rollout *r);
/* Replaces *to by the containers of the chosen services, or with `of_others` by the project's other ones. */
bool engine_list(struct rollout *r, struct containers *to, bool of_others);
/* Asks Compose for the fates of r->before. */
bool engine_dry_run(struct rollout *r);

/* These two are for the services of the present wave that go this way. The first makes their new containers, and removes the
 * old ones that stop first. It may leave that to the second, which starts them. */
bool engine_create(struct rollout *r, enum way way);
bool engine_start(struct rollout *r, enum way way);
/* Runs the hooks `pre_stop` of the chosen containers, and stops them: callers before the services that they call. */
bool engine_stop(struct rollout *r, container_filter filter);
/* Stops and removes them. */
bool engine_remove(struct rollout *r, container_filter filter);
/* Returns the last lines that a container has written, and the last words of its health check if that fails. */
const char *engine_log(struct rollout *r, const struct container *c);
