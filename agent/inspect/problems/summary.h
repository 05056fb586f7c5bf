/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The list of problems in one line: the first line of `vipctl status` and of the page, and vipctl's exit status.
 *
 *   OK                                             perhaps with degraded VIPs, as in every deployment
 *   WARNING: 1 node is down: 10.0.0.12             connections work, but something has to be done
 *   PROBLEM: 1 of 300 VIPs is down: redis:6379     connections fail, or will once backends move
 */
#include <json-c/json.h>

#include "agent/inspect/problems/problems.h"

/* Puts "verdict" ("ok", "warning" or "problem"), "summary" (the line) and "problems" (its parts, and the list). */
void summary_put(json_object *o, const struct daemon *d, struct problems *p);
