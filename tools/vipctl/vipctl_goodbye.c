/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl goodbye drains this host before it shuts down, and waits until other nodes have taken over. */
#include <stdio.h>
#include <unistd.h>

#include "agent/base/util.h"
#include "answer.h"
#include "client.h"
#include "vipctl.h"

/*
 * The shortest wait before this host shuts down. By then all nodes know that it is drained, and the connections that
 * they had already sent to it have arrived.
 */
#define WAIT_LEAST NSEC_PER_SEC
/* The longest wait for another node to take over a pool's floating address from this host. */
#define WAIT_FOR_ADDRESS (5 * NSEC_PER_SEC)
/*
 * The longest wait for another node to take over a pool that has no floating address. It includes 12 s for an external
 * load balancer to notice the move.
 */
#define WAIT_FOR_POOLS (17 * NSEC_PER_SEC)
#define ASK_EVERY_US 100000

int run_goodbye(const struct options *o, int argc, char **argv)
{
	nsec_t began = now_ns(), wait;
	AUTO_JSON json_object *answer = NULL;
	bool holds;

	do {
		int status;

		if (answer)
			usleep(ASK_EVERY_US);
		json_object_put(STEAL(answer));
		status = client_ask(o->socket, "POST", "/v1/goodbye", &answer);
		if (status)
			return status;
		holds = get_bool(answer, "holds_address");
		wait = holds ? WAIT_FOR_ADDRESS : WAIT_LEAST;
		if (get_bool(answer, "hands_over"))
			wait = WAIT_FOR_POOLS;
	} while (now_ns() - began < wait);
	if (o->json)
		print_json(answer);
	else
		printf("This node is drained until vipd starts again.%s%s\n",
			get_bool(answer, "for_good") ? " The other nodes forget it when vipd ends."
						     : "",
			holds ? " No other node has taken its pool's address." : "");
	return 0;
}
