/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * GET /v1/gone?q=NAME answers {"name": ...} with the gone name that NAME means, or with null.
 * POST /v1/gone?q=NAME dismisses that name on all nodes.
 */
#include "agent/inspect/missed.h"
#include "agent/inspect/put.h"
#include "agent/inspect/views/view.h"

static json_object *describe(const char *name)
{
	json_object *o = json_object_new_object();

	put_string(o, "name", name);
	return o;
}

void view_gone(struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	AUTO_FREE char *name = missed_find(d, str_or(control_argument(request, "q"), "")).name;

	reply->body = put_to_text(describe(name));
}

void view_forget_gone(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	struct gone_name gone = missed_find(d, str_or(control_argument(request, "q"), ""));
	AUTO_FREE char *name = gone.name;
	int r = name ? missed_forget(d, gone) : 0;

	if (!name || r < 0) {
		reply->status = name ? 503 : 404;
		reply->body = put_error(name ? facts_error_text(r) : "no such name has gone");
		return;
	}
	reply->promised = true;
	view_answer_when_saved(
		d, control_promise(request), describe(name), facts_file(d->facts), NULL);
}
