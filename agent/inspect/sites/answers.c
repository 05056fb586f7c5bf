/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/sites/answers.h"

#include <inttypes.h>
#include <sys/param.h>

#include "agent/base/arena.h"
#include "agent/base/items.h"
#include "agent/inspect/put.h"

static bool has_target(const struct site *site, const char *backend)
{
	for (const struct site_target *t = site->targets; t; t = t->next)
		if (strcmp(t->backend, backend) == 0)
			return true;
	return false;
}

static bool is_worse(const struct server_errors *a, const struct server_errors *b)
{
	return a->fails_alone != b->fails_alone ? a->fails_alone : a->n_errors > b->n_errors;
}

/* Of several nodes and backends, the one with the worst server counts. A sum would lack those without errors. */
struct site_errors site_find_errors(const struct site_input *in, const struct site *site)
{
	struct server_errors worst = {};
	json_object *beside = nullptr;
	uint64_t n_errors = 0;
	const char *text;

	for (const struct site_node *n = in->nodes; n < in->nodes + in->n_nodes; n++)
		FOR_ITEMS (item, n->report.server_errors) {
			const struct server_errors e = server_errors_read(item);

			if (has_target(site, e.backend) && is_worse(&e, &worst)) {
				worst = e;
				beside = n->report.server_errors;
			}
		}
	if (!worst.fails_alone && !server_errors_are_many(&worst))
		return (struct site_errors){};
	FOR_ITEMS (item, beside)
		if (str_equal(server_errors_read(item).backend, worst.backend))
			n_errors += server_errors_read(item).n_errors;
	text = arena_printf(in->texts,
		"%s (%s) gave 5xx for %" PRIu64 " of its %" PRIu64 " requests%s", worst.host,
		worst.server, worst.n_errors, worst.n_answers,
		worst.is_lowered ? SERVER_ERRORS_LOWERED : "");
	if (worst.n_of_backend >= n_errors)
		text = arena_printf(in->texts, "%.*f %% errors in the last 5 min: %s",
			n_errors * 100 < worst.n_of_backend ? 1 : 0,
			100.0 * (double)n_errors / (double)MAX(worst.n_of_backend, 1), text);
	return (struct site_errors){
		text, worst.fails_alone ? worst.server : nullptr, worst.is_lowered};
}

static int compare_times(const void *a, const void *b)
{
	return COMPARE(
		json_object_get_double(json_object_object_get(*(json_object *const *)b, "seconds")),
		json_object_get_double(
			json_object_object_get(*(json_object *const *)a, "seconds")));
}

/* Keeps the longest time of each server. */
static void take_times(json_object *all, json_object *of_backend)
{
	if (!json_object_is_type(of_backend, json_type_object))
		return;
	json_object_object_foreach(of_backend, server, ms)
	{
		if (json_object_get_int64(ms) >=
			json_object_get_int64(json_object_object_get(all, server)))
			json_object_object_add(all, server, json_object_get(ms));
	}
}

json_object *site_list_times(const struct site_input *in, const struct site *site)
{
	AUTO_JSON json_object *all = json_object_new_object();
	json_object *list = json_object_new_array();
	char host[HOST_STRLEN];

	for (const struct site_node *n = in->nodes; n < in->nodes + in->n_nodes; n++)
		for (const struct site_target *t = site->targets; t; t = t->next)
			take_times(all, json_object_object_get(n->report.answer_times, t->backend));
	json_object_object_foreach(all, server, ms)
	{
		struct ip_addr address;
		json_object *o;
		uint16_t port;

		if (endpoint_parse(server, &address, &port) < 0)
			continue;
		o = json_object_new_object();
		put_string(o, "server", server);
		put_string(o, "host", liveness_name(in->vips->liveness, &address, 0, host));
		put_seconds(o, "seconds", json_object_get_double(ms) / 1000);
		json_object_array_add(list, o);
	}
	json_object_array_sort(list, compare_times);
	return list;
}
