/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Where clients of a pool fail on this node, by what HAProxy itself says about its servers. */
#include <json-c/json.h>

#include "agent/ingress/haproxy/slots.h"
#include "agent/ingress/pool/pool.h"

#define FAULTS_ALL_DOWN "all_down"

/* The members "failing", "down", "all_down", "unchecked", "closed" and "incomplete" of the pool's report (report.h), as an object. `have` is
 * what HAProxy has, `tasks` what is wanted, and `folder` has HAProxy's files. */
json_object *faults_find(const char *folder, const struct pool *pool, const struct slots *have,
	const struct slots *tasks);
