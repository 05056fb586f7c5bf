/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/drain_warnings.h"

#include "agent/base/util.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/host_names.h"
#include "tools/vipctl/pool_state.h"

void drain_warn_of_servers(const struct options *o, json_object *drain)
{
	AUTO_JSON json_object *told = json_object_new_object();

	FOR_ITEMS (backend, get(drain, "backends"))
		FOR_ITEMS (path, get(backend, "unreached")) {
			const char *key = json_object_to_json_string(path);

			if (get_bool(told, key))
				continue;
			put_bool(told, key, true);
			tell_lines("warning: HAProxy on %s cannot connect to %s at port %" PRId64
				   ". If %s has no other server left, its visitors fail there.",
				host_name_of(o, get_text(path, "balancer", "?")),
				host_name_of(o, get_text(path, "node", "?")), get_int(path, "port"),
				get_text(backend, "vip", "?"));
		}
}
