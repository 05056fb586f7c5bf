/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/expose/remarks.h"

#include "agent/base/util.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/client.h"
#include "tools/vipctl/pool_state.h"

void remark_left_out(const struct options *o, const struct entrance *e)
{
	AUTO_JSON json_object *vip = e->vip ? ask_pool_vip(o, e->vip) : NULL;

	if (get_bool(vip, "udp"))
		tell_lines("warning: outside clients get only TCP, so the UDP of %s is not exposed",
			e->vip);
	if (get_bool(vip, "affinity") && e->kind == ENTRANCE_NAME && !e->options.sticky)
		tell_lines("warning: the affinity of %s does not apply to a site's visitors.\nTo "
			   "keep each with one server, run this command again with --sticky.",
			e->vip);
}

bool remark_cause(const struct options *o, const char *vip)
{
	AUTO_JSON json_object *found = ask_pool_vip(o, vip);
	const char *whole = get_text(found, "vip", NULL);
	AUTO_JSON json_object *list = whole ? client_get(o->socket, "/v1/why?q=", whole) : NULL;

	FOR_ITEMS (object, list) {
		if (!str_equal(get_text(object, "protocol", ""), "tcp") ||
			!str_equal(get_standing(object), "down") || !get(object, "problem"))
			continue;
		tell_lines("%s is down: %s", vip, get_text(object, "problem", ""));
		if (get(object, "fix"))
			tell_lines("to fix it, %s", get_text(object, "fix", ""));
		return true;
	}
	return false;
}
