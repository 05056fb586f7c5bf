/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "distance.h"

#include <sys/param.h>

#include "answer.h"
#include "client.h"
#include "gossip/gossip.h"

/*
 * vipctl extends its timeouts by this many round trips to the farthest neighbour. Gossip needs three to reach a node,
 * and three for the answer. A request by TLS needs three to a proxy, and three more to its backend.
 */
#define ROUND_TRIPS 6

static nsec_t ask_round_trip(const char *socket)
{
	AUTO_JSON json_object *answer = client_get(socket, "/v1/links", "");
	double longest = 0;

	FOR_ITEMS (link, get(answer, "links"))
		longest = MAX(longest, get_seconds(link, "rtt_median"));
	return MIN((nsec_t)(longest * NSEC_PER_SEC), GOSSIP_ANSWER_TIME);
}

nsec_t distance_allowance(const char *socket)
{
	static bool is_known;
	static nsec_t round_trip;

	if (!is_known)
		round_trip = ask_round_trip(socket);
	is_known = true;
	return ROUND_TRIPS * round_trip;
}

bool distance_is_overdue(const char *socket, nsec_t deadline)
{
	return now_ns() >= deadline && now_ns() >= deadline + distance_allowance(socket);
}
