/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Delays the answer to a command until its change is on the disk, where it survives a power cut. If the write fails,
 * the change is still in force, and the answer has a warning. */
#include "agent/inspect/put.h"
#include "agent/inspect/views/view.h"

struct saving {
	struct control_promise *promise;
	json_object *object;
	struct ip_addr node;
};

void view_answer_unsaved(struct control_promise *promise, json_object *answer,
	const struct ip_addr *node, const char *why)
{
	char buf[IP_ADDR_STRLEN];
	AUTO_FREE char *warning =
		xasprintf("the change is in force, but not on the disk of %s (%s). "
			  "vipd keeps trying; until then a restart may undo it",
			node->family ? ip_addr_format(node, buf) : "this node", why);

	put_string(answer, "unsaved", warning);
	control_fulfil(promise, 200, put_to_text(answer));
}

static void on_saved(void *userdata, const char *why)
{
	AUTO_FREE struct saving *a = userdata;

	if (why) {
		view_answer_unsaved(a->promise, a->object, &a->node, why);
		return;
	}
	put_string(a->object, "unsaved", NULL);
	control_fulfil(a->promise, 200, put_to_text(a->object));
}

void view_answer_when_saved(struct daemon *d, struct control_promise *promise, json_object *answer,
	struct state_file *file, struct state_file *other)
{
	struct state_file *const files[STATE_WAIT_FILES] = {file, other};
	struct saving *a = xcalloc(1, sizeof(*a));

	*a = (struct saving){promise, answer, *node_main_address(&d->node)};
	state_wait(d->loop, files, on_saved, a);
}
