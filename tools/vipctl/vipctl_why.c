/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl why: the daemon traces (agent/inspect/why/why.c), and this adds what only a program beside it sees. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/base/node.h"
#include "agent/base/util.h"
#include "agent/inspect/findings.h"
#include "answer.h"
#include "client.h"
#include "distance.h"
#include "ipvs/fib.h"
#include "show.h"
#include "tools/vipctl/doctor/firewall.h"
#include "vipctl.h"
#include "tools/vipctl/why/show.h"
#include "tools/vipctl/why/trials.h"

static bool is_known(json_object *list)
{
	return strcmp(get_text(json_object_array_get_idx(list, 0), "kind", ""), "unknown") != 0;
}

/* Ends the findings. */
static void add_steps(json_object *o, struct findings *found)
{
	json_object *error;

	FOR_ITEMS (step, found->list)
		json_object_array_add(get(o, "steps"), json_object_get(step));
	if (findings_count(found, SEVERITY_ERROR, &error) && get_bool(o, "ok")) {
		json_object_object_add(o, "ok", json_object_new_boolean(false));
		json_object_object_add(o, "problem", json_object_get(get(error, "text")));
		json_object_object_add(o, "fix", json_object_get(get(error, "fix")));
	}
	findings_done(found);
}

static void add_firewall_steps(
	json_object *o, const struct host_firewall *firewall, const char *named_range)
{
	struct findings found;

	findings_init(&found);
	found.check = "firewall";
	host_firewall_check(firewall, o, named_range, &found);
	add_steps(o, &found);
}

/* The daemon does not read the host's firewall. */
static void add_firewall(json_object *own, json_object *list)
{
	struct host_firewall firewall;

	if (!own)
		return;
	host_firewall_read(&firewall, get_text(own, "address", ""));
	for (size_t i = 0; i < get_length(list) && i < WHY_LISTED_MAX; i++) {
		json_object *object = json_object_array_get_idx(list, i);

		if (strcmp(get_text(object, "kind", ""), "vip") == 0)
			add_firewall_steps(object, &firewall,
				get_text(get(own, "config"), "named_range", NULL));
	}
	host_firewall_done(&firewall);
}

static void add_trials(const struct options *o, json_object *list, const char *name)
{
	AUTO_JSON json_object *own = client_get(o->socket, "/v1/doctor", "");
	struct name_facts tried = {0};

	add_firewall(own, list);
	for (size_t i = 0; i < get_length(list) && i < WHY_LISTED_MAX; i++) {
		struct findings found;

		findings_init(&found);
		why_try_name(json_object_array_get_idx(list, i), get(own, "names"), &tried, &found);
		why_try_identity(o->socket, json_object_array_get_idx(list, i), &found);
		why_try_request(o->socket, json_object_array_get_idx(list, i), &found);
		why_try_visit(json_object_array_get_idx(list, i), &found);
		found.check = "answer";
		if (strstr(name, "://") && !get(json_object_array_get_idx(list, i), "request") &&
			get_bool(json_object_array_get_idx(list, i), "ok"))
			findings_add(&found, SEVERITY_NOTE, NULL, NULL,
				"vipctl has sent no request; curl shows the answer");
		add_steps(json_object_array_get_idx(list, i), &found);
	}
	free(tried.name);
	free(tried.address);
	free(tried.got);
}

/* Without Mesos a pool's servers are no tasks. The JSON keeps the step's name. */
static void rename_tasks(const struct options *o, json_object *list)
{
	json_object *status = NULL;
	bool renames = client_try(o->socket, "GET", "/v1/status", &status) == 0 &&
		       is_without_mesos(status);

	json_object_put(status);
	for (size_t i = 0; renames && i < get_length(list); i++) {
		json_object *steps = get(json_object_array_get_idx(list, i), "steps");

		for (size_t k = 0; k < get_length(steps); k++) {
			json_object *check = get(json_object_array_get_idx(steps, k), "check");

			if (check && strcmp(json_object_get_string(check), "task") == 0)
				json_object_set_string(check, "server");
		}
	}
}

static void show_if_at(void *userdata, const struct fib_route *barrier)
{
	struct ip_addr *a = userdata;
	char text[IP_ADDR_STRLEN];

	if (!ip_addr_equal(a, &barrier->network))
		return;
	printf("\nThis address was a VIP, and stays unreachable for a day. To end that, run on each "
	       "node:\n  ip%s route flush %s type unreachable table local\n",
		a->family == AF_INET6 ? " -6" : "", ip_addr_format(a, text));
	*a = (struct ip_addr){0}; /* it may have several */
}

static void show_barrier(const char *query)
{
	struct ip_addr a;

	if (ip_addr_parse(query, &a) == 0 && !node_source_toward(&a).family)
		(void)fib_each_barrier(a.family, show_if_at, &a);
}

int run_why(const struct options *o, int argc, char **argv)
{
	json_object *list;
	const char *name = argv[*argv[0] == '-' ? argc - 1 : 0]; /* the other one is --all */
	int status = ask_about(o, "/v1/why?q=", name, is_known, &list);

	if (status)
		return status;
	add_trials(o, list, name);
	for (size_t i = 0; i < get_length(list); i++)
		status |= !get_bool(json_object_array_get_idx(list, i), "ok");
	if (o->json) {
		print_json(list);
	} else {
		disarm_answer(list);
		if (why_is_of_url(list))
			rename_tasks(o, list);
		why_show(list, name, argc > 1);
		if (!is_known(list))
			suggest_vip(o, name);
		show_barrier(name);
	}
	json_object_put(list);
	return status;
}
