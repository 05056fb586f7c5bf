/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Keeps the services of a container that has crashed, until another instance has replaced it. They get no connections,
 * because their ports may be another program's by then. Pure.
 *
 * Only an event tells a stop from a crash, and Docker keeps its last 256 events. If vipd was stopped during `docker stop`
 * and that event is gone, a status such as 137 counts as a crash. So does a restart of Docker that kills a container.
 *
 * Podman 4.3 often logs no event for a stop. A program that answers `podman stop` with an error can then count as
 * crashed.
 */
#include "agent/sources/local/tags.h"

/* Adds the services that the last reading had of the container `id` as OFFERED_CRASHED, except those that are replaced.
 * Call it after all running instances were added. `why` says how the container has ended. If it is NULL, that is not
 * known yet, and the services only get no connections. */
void crashed_keep(struct reading *r, const char *id, const char *why);
