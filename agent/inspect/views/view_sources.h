/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * These functions show the sources of backends in the status and the metrics: how much each
 * source knows, and which mistakes the service files have.
 */
#include <stdio.h>

#include "agent/inspect/problems/problems.h"

/* Adds the keys "sources", "local_sources" and "service_files" to `status`. */
void view_put_sources(json_object *status, const struct daemon *d, bool trusted);
void view_source_metrics(FILE *f, const struct daemon *d);
