/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * POST /v1/goodbye tells vipd that this host is about to shut down. Repeating the request changes nothing. In the
 * answer, "holds_address" says whether this node still has the address of a pool, and "hands_over" whether it is
 * still handing a pool without an address over to another node. "for_good" is the setting leave_on_shutdown.
 */
#include "agent/inspect/put.h"
#include "agent/inspect/views/view.h"

void view_goodbye(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	json_object *o = json_object_new_object();

	maintainer_say_goodbye(d->maintainer);
	balancer_look(d->balancer);
	put_bool(o, "holds_address", balancer_holds_address(d->balancer));
	put_bool(o, "hands_over", balancer_hands_over(d->balancer));
	put_bool(o, "for_good", d->config->leave_on_shutdown);
	reply->body = put_to_text(o);
}
