/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * These functions show the sources of backends in the status and the metrics: how much each
 * source knows, and which mistakes the service files have.
 */
#include <stdio.h>

#include "agent/inspect/problems/problems.h"

/* Adds the keys "sources", "local_sources", "service_files" and "source_findings" to `status`. */
void view_put_sources(
	json_object *status, const struct daemon *d, const struct problems *p, bool trusted);
void view_source_metrics(FILE *f, const struct daemon *d);
