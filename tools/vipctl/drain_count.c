/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "drain_count.h"

#include <unistd.h>

#include "answer.h"
#include "distance.h"

/* Nodes wait for the handshakes of a LAN before they count. With a larger distance_allowance(), that is too short. */
#define NEAR (300 * NSEC_PER_MSEC)
#define NEW_FOR NSEC_PER_SEC
#define PAUSE_NEW_US 30000
#define PAUSE_US 250000

static nsec_t age_of(json_object *drain)
{
	double seconds = get_seconds(get(drain, "drained"), "since");

	return seconds > 0 ? (nsec_t)(seconds * NSEC_PER_SEC) : 0;
}

bool drain_is_counted(const char *socket, json_object *drain)
{
	return (get_bool(drain, "counted") && distance_allowance(socket) < NEAR) ||
	       age_of(drain) >= COUNTED_AFTER + distance_allowance(socket);
}

void drain_pause(json_object *drain)
{
	usleep(age_of(drain) < NEW_FOR ? PAUSE_NEW_US : PAUSE_US);
}
