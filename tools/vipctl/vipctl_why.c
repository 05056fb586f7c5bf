/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl why: the daemon traces (agent/inspect/why/why.c), this shows. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/base/node.h"
#include "agent/base/util.h"
#include "agent/inspect/old_keys.h"
#include "answer.h"
#include "client.h"
#include "exposure.h"
#include "ipvs/fib.h"
#include "show.h"
#include "style.h"
#include "tools/vipctl/doctor/firewall.h"
#include "trial_request.h"
#include "vipctl.h"

static void show_object(json_object *o)
{
	json_object *warning;
	json_object *steps = get(o, "steps");
	const char *problem = get_text(o, "problem", NULL), *fix = get_text(o, "fix", NULL);

	printf("%s%s%s (%s)\n", style_begin(STYLE_HEADING), get_text(o, "object", "?"),
		style_end(STYLE_HEADING), get_text(o, "kind", "?"));
	for (size_t i = 0; i < get_length(steps); i++)
		show_finding(json_object_array_get_idx(steps, i));
	findings_count(&(struct findings){.list = steps}, SEVERITY_WARNING, &warning);
	if (problem) {
		printf("%sProblem:%s ", style_begin(STYLE_BAD), style_end(STYLE_BAD));
		text_wrap(stdout, problem, 9);
		if (fix) {
			printf("Fix:     ");
			text_wrap(stdout, fix, 9);
		}
	} else if (warning) {
		printf("%sWarning:%s ", style_begin(STYLE_WARNING), style_end(STYLE_WARNING));
		text_wrap(stdout, get_text(warning, "text", "?"), 9);
		if (get_text(warning, "fix", NULL)) {
			printf("Fix:     ");
			text_wrap(stdout, get_text(warning, "fix", NULL), 9);
		}
	} else {
		printf("%sOK%s\n", style_begin(STYLE_GOOD), style_end(STYLE_GOOD));
	}
}

/* One of several: "!!  backend 10.0.0.5:31000: it does not listen on its port yet". */
static void show_line(json_object *o)
{
	const char *problem = get_text(o, "problem", NULL);
	enum style style = problem ? STYLE_BAD : STYLE_GOOD;

	printf("  %s%s%s  %s %s%s%s\n", style_begin(style), problem ? "!!" : "OK", style_end(style),
		get_text(o, "kind", "?"), get_text(o, "object", "?"), problem ? ": " : "",
		problem ? problem : "");
}

static bool is_url(json_object *list)
{
	return strcmp(get_text(json_object_array_get_idx(list, 0), "kind", ""), "url") == 0;
}

/* They are all called the same, as a VIP with an IPv4 and an IPv6 address is, or they are the ports of one task. */
static bool are_one(json_object *list)
{
	json_object *first = json_object_array_get_idx(list, 0);
	const char *key = get(first, "task") ? "task" : "object";
	bool one_name = true, one_task = true;

	for (size_t i = 1; i < get_length(list); i++) {
		json_object *o = json_object_array_get_idx(list, i);

		one_name &= json_object_equal(get(o, "object"), get(first, "object"));
		one_task &= !get(o, key) || json_object_equal(get(o, key), get(first, key));
	}
	return one_name || one_task;
}

/* Matches that are listed. */
#define LINES_MAX 20

/* Those with problems first. */
static void show_lines(json_object *list)
{
	size_t n_shown = 0;

	for (int well = 0; well <= 1; well++)
		FOR_ITEMS (o, list)
			if (well == (get(o, "problem") == NULL) && n_shown++ < LINES_MAX)
				show_line(o);
	if (n_shown > LINES_MAX)
		printf("  and %zu more\n", n_shown - LINES_MAX);
}

static void show_all(json_object *list, const char *name)
{
	size_t n = get_length(list);

	/* A URL has no other name by which one of several pools could be asked for. */
	if (are_one(list) || is_url(list)) {
		for (size_t i = 0; i < n; i++)
			show_object(json_object_array_get_idx(list, i));
		return;
	}
	printf("%s matches several objects. Run vipctl why with one of these names:\n", name);
	show_lines(list);
}

static bool is_known(json_object *list)
{
	return strcmp(get_text(json_object_array_get_idx(list, 0), "kind", ""), "unknown") != 0;
}

/* Ends the findings. */
static void add_steps(json_object *o, struct findings *found)
{
	json_object *error;

	FOR_ITEMS (step, found->list) {
		old_keys_add(step, OLD_KEYS_WHY_STEP, step);
		json_object_array_add(get(o, "steps"), json_object_get(step));
	}
	if (findings_count(found, SEVERITY_ERROR, &error) && get_bool(o, "ok")) {
		json_object_object_add(o, "ok", json_object_new_boolean(false));
		json_object_object_add(o, "problem", json_object_get(get(error, "text")));
		json_object_object_add(o, "fix", json_object_get(get(error, "fix")));
		old_keys_add(o, OLD_KEYS_WHY, o);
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

/* If all else is well, only a request shows whether the application answers. */
static void add_answer(json_object *o)
{
	json_object *r = get(o, "request");
	AUTO_FREE char *port = join_endpoint(get_text(r, "address", ""), (int)get_int(r, "port"));
	const struct trial_request request = {get_text(r, "url", NULL), port, get_bool(r, "grpc")};
	AUTO_FREE char *text = NULL;
	enum trial_outcome outcome;
	struct findings found;

	if (!request.url || !get_bool(o, "ok"))
		return;
	outcome = trial_request_send(&request, &text);
	findings_init(&found);
	found.check = "answer";
	if (outcome == TRIAL_ANSWERED)
		findings_add(&found, SEVERITY_OK, NULL, NULL, "a request by %s gets %s", port, text);
	else if (outcome == TRIAL_REFUSED)
		findings_add(&found, SEVERITY_WARNING, NULL, "try it from a client that may use it",
			"it is not known whether the backend answers (%s)", text);
	else
		findings_add(&found, SEVERITY_ERROR, NULL,
			"see whether the backend hangs, or speaks HTTPS or gRPC; HAProxy's log has the "
			"request: journalctl -u vipd-ingress",
			"the backend does not answer a request by %s (%s)", port, text);
	add_steps(o, &found);
}

/* The daemon does not read the host's firewall. */
static void add_firewall(const struct options *o, json_object *list)
{
	struct host_firewall firewall;
	json_object *own = NULL;

	if (client_try(o->socket, "GET", "/v1/doctor", &own) != 0)
		return;
	host_firewall_read(&firewall, get_text(own, "address", ""));
	for (size_t i = 0; i < get_length(list) && i < LINES_MAX; i++) {
		json_object *object = json_object_array_get_idx(list, i);

		if (strcmp(get_text(object, "kind", ""), "vip") == 0)
			add_firewall_steps(object, &firewall,
				get_text(get(own, "config"), "named_range", NULL));
	}
	host_firewall_done(&firewall);
	json_object_put(own);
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
	int status = ask_about(o, "/v1/why?q=", argv[0], is_known, &list);

	if (status)
		return status;
	add_firewall(o, list);
	for (size_t i = 0; i < get_length(list) && i < LINES_MAX; i++)
		add_answer(json_object_array_get_idx(list, i));
	for (size_t i = 0; i < get_length(list); i++)
		status |= !get_bool(json_object_array_get_idx(list, i), "ok");
	if (o->json) {
		print_json(list);
	} else {
		disarm_answer(list);
		if (is_url(list))
			rename_tasks(o, list);
		show_all(list, argv[0]);
		if (!is_known(list))
			suggest_vip(o, argv[0]);
		show_barrier(argv[0]);
	}
	json_object_put(list);
	return status;
}
