/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/drain_warnings.h"

#include "agent/base/util.h"
#include "agent/ingress/pool/copies.h"
#include "agent/ingress/pool/report.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/client.h"
#include "tools/vipctl/expose/exposure.h"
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

static bool may_succeed(json_object *instance, json_object *holder)
{
	return instance != holder && does_run(instance) && !get_bool(instance, "silent");
}

static const char *find_lack(json_object *instance, json_object *holder)
{
	return copies_find_lack(pool_report_read(instance).copies, pool_report_read(holder).copies);
}

/*
 * Returns whether the pool's floating address will move from its current node, `holder`, to one that has all of that
 * node's certificate files. Such a node is preferred, unless the report of a candidate was shortened, and lacks
 * its files ("copies").
 */
static bool has_good_successor(json_object *pool, json_object *holder)
{
	bool found = false;

	FOR_ITEMS (instance, get(pool, "instances")) {
		if (!may_succeed(instance, holder))
			continue;
		if (!pool_report_read(instance).copies)
			return false;
		found |= !find_lack(instance, holder);
	}
	return found;
}

/*
 * Warns of each node that may take over the pool's floating address from `holder` although its HAProxy cannot reach
 * some servers. A node that reaches no server at all ranks as offline, but still gets the address if no other is left.
 */
static void warn_of_unreached_servers(
	const struct options *o, json_object *pool, json_object *holder, const char *address)
{
	FOR_ITEMS (instance, get(pool, "instances")) {
		const struct pool_report said = pool_report_read(instance);
		bool is_last_choice =
			said.offline && instance != holder && !get_bool(instance, "silent");

		if ((may_succeed(instance, holder) || is_last_choice) && said.faults.unreached &&
			said.faults.down)
			tell_lines("warning: the address %s may move to %s, whose HAProxy cannot "
				   "connect to servers that it needs. vipctl status names them.",
				address, host_name_of(o, get_text(instance, "address", "?")));
	}
}

static void warn_of_pool(const struct options *o, json_object *pool, json_object *holder)
{
	const struct ip_addr held = pool_report_read(holder).addresses[0].holds;
	char address[IP_ADDR_STRLEN];

	ip_addr_format(&held, address);
	warn_of_unreached_servers(o, pool, holder, address);
	if (has_good_successor(pool, holder))
		return;
	FOR_ITEMS (instance, get(pool, "instances")) {
		const char *file = find_lack(instance, holder);

		if (file && may_succeed(instance, holder))
			tell_lines("warning: the address %s may move to %s, which has no usable "
				   "/etc/vipd/secrets%s. Copy that file there, or its sites fail.",
				address, host_name_of(o, get_text(instance, "address", "?")),
				strchrnul(file, '/'));
	}
}

void drain_warn_of_successors(const struct options *o, const char *node)
{
	AUTO_JSON json_object *status = *node ? NULL : client_get(o->socket, "/v1/status", "");
	AUTO_JSON json_object *pools = client_get(o->socket, "/v1/pools", "");

	node = get_main_address(get(status, "node"), node);
	FOR_ITEMS (pool, pools)
		FOR_ITEMS (instance, get(pool, "instances")) {
			bool is_meant = is_same_address(node, get_text(instance, "address", "")) ||
					is_same_address(node, get_text(instance, "external", "-"));

			if (is_meant && pool_report_read(instance).addresses[0].holds.family)
				warn_of_pool(o, pool, instance);
		}
}
