/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "pool_state.h"

#include <stdarg.h>
#include <stdio.h>

#include "agent/base/disarm.h"
#include "agent/base/util.h"
#include "agent/ingress/pool/pool.h"
#include "agent/ingress/pool/report.h"
#include "answer.h"
#include "client.h"
#include "host_names.h"
#include "style.h"
#include "tools/vipctl/expose/exposure.h"

#define CLOSING                                                                                 \
	"warning: pool %s will close its ports at %s in 12 s. If DNS points there, change it: " \
	"those clients will be refused."

void prepare_pool(const struct options *o, json_object *pool)
{
	disarm_answer(pool);
	FOR_ITEMS (instance, get(pool, "instances"))
		put_string(instance, "host", host_name_of(o, get_text(instance, "address", "?")));
}

int ask_pools(const struct options *o, bool for_people, json_object **ret)
{
	int status = client_ask(o->socket, "GET", "/v1/pools", ret);

	if (status == 0 && for_people)
		FOR_ITEMS (pool, *ret)
			prepare_pool(o, pool);
	return status;
}

json_object *ask_pool_vip(const struct options *o, const char *vip)
{
	return client_get(o->socket, "/v1/pool/vip?q=", vip);
}

json_object *find_pool(json_object *pools, const char *name)
{
	FOR_ITEMS (pool, pools)
		if (strcmp(get_text(pool, "name", ""), name) == 0)
			return pool;
	return NULL;
}

bool does_run(json_object *instance)
{
	return pool_report_read(instance).state == POOL_STATE_RUNS;
}

int64_t count_running(json_object *pool, int64_t version)
{
	int64_t n = 0;

	FOR_ITEMS (instance, get(pool, "instances")) {
		const struct pool_report report = pool_report_read(instance);

		n += report.state == POOL_STATE_RUNS && !report.error &&
		     (!version || report.version == (uint64_t)version);
	}
	return n;
}

int64_t count_wanted(json_object *pool)
{
	int64_t wanted = get_int(get(pool, "document"), "count");

	wanted = wanted == POOL_COUNT_ALL ? get_int(pool, "nodes") : wanted;
	return wanted ? wanted : 1;
}

bool is_refused(json_object *pool, int64_t version)
{
	FOR_ITEMS (instance, get(pool, "instances")) {
		const struct pool_report report = pool_report_read(instance);

		if (report.state == POOL_STATE_RUNS && report.error &&
			report.next == (uint64_t)version)
			return true;
	}
	return false;
}

void tell_lines(const char *format, ...)
{
	AUTO_FREE char *text = NULL, *whole = NULL;
	char *rest;
	va_list ap;

	va_start(ap, format);
	if (vasprintf(&text, format, ap) < 0)
		abort();
	va_end(ap);
	whole = xasprintf("vipctl: %s", text);
	rest = whole;
	while (rest)
		text_wrap(stderr, disarm(strsep(&rest, "\n")), 0);
}

/* Returns whether clients may use the pool at its nodes' own addresses, and not only at its floating address. */
static bool serves_at_nodes(json_object *pool)
{
	CLEANUP(exposure_done) struct exposure x = {0};
	bool serves = !exposure_read(get(pool, "document"), &x) || !x.address || x.labels;

	for (size_t i = 0; i < x.n; i++)
		serves |= !x.list[i].port && !x.list[i].options.at[0];
	return serves;
}

void tell_closing(const char *socket, const char *node, bool surely)
{
	AUTO_JSON json_object *status = client_get(socket, "/v1/status", "");
	AUTO_JSON json_object *pools = status ? client_get(socket, "/v1/pools", "") : NULL;

	node = *node ? node : get_main_address(get(status, "node"), "");
	FOR_ITEMS (pool, pools)
		FOR_ITEMS (one, get(pool, "instances")) {
			const char *own = get_text(one, "address", "");
			const char *outside = get_text(one, "external", "-");

			if ((is_same_address(node, own) || is_same_address(node, outside)) &&
				does_run(one) && (surely || get_int(pool, "nodes") > 1) &&
				serves_at_nodes(pool))
				tell_lines(CLOSING, get_text(pool, "name", "?"),
					strlen(outside) > 1 ? outside : own);
		}
}

int tell_missing(json_object *pool, int64_t version)
{
	const char *name = get_text(pool, "name", "?"),
		   *role = get_text(get(pool, "document"), "role", "?");
	int64_t running = count_running(pool, version), wanted = count_wanted(pool);
	int status = 0;

	FOR_ITEMS (instance, get(pool, "instances")) {
		int port = pool_report_read(instance).taken_stats_port;

		if (port)
			tell_lines("note: pool %s on %s " POOL_STATS_TAKEN ".", name,
				get_text(instance, "host", "?"), port);
	}
	if (running >= wanted)
		return 0;
	if (get_int(pool, "nodes") == 0) {
		AUTO_FREE char *needs = pool_role_needs(role);

		tell_lines("no node can run pool %s.\nA node needs %s.", name, needs);
		return 0;
	}
	FOR_ITEMS (instance, get(pool, "instances")) {
		const char *error = pool_report_read(instance).error;

		if (!error)
			continue;
		tell_lines("%s: %s", get_text(instance, "host", "?"), error);
		status = STATUS_FAILED;
	}
	tell_lines("%" PRId64 " of %" PRId64 " nodes run version %" PRId64
		   " of pool %s so far; see vipctl pool status %s",
		running, wanted, version, name, name);
	return status;
}
