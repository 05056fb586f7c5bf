/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Decides when the number of a drain's connections can be trusted. At first, a 0 only means that no node has counted yet. */
#include <json-c/json.h>

#include "agent/base/util.h"

/* A node that does not say when it has counted gets so long. It counts once a second, and needs a moment to tell. */
#define COUNTED_AFTER (3 * NSEC_PER_SEC)

/* `drain` is an element of /v1/drains. */
bool drain_is_counted(const char *socket, json_object *drain);
/* Sleeps until vipd is to be asked about the drain again: briefly while the drain is new. */
void drain_pause(json_object *drain);
