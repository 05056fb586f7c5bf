/* SPDX-License-Identifier: GPL-2.0-or-later */
/* The commands about the overlay: who is in it, who is alive, how this node is linked. */
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "agent/base/util.h"
#include "answer.h"
#include "columns.h"
#include "show.h"
#include "vipctl.h"

static enum style style_of_status(const char *status)
{
	return strcmp(status, "up") == 0     ? STYLE_GOOD
	       : strcmp(status, "down") == 0 ? STYLE_BAD
					     : STYLE_WARNING;
}

static bool is_calm(json_object *n)
{
	return !get_bool(n, "self") && strcmp(get_text(n, "status", ""), "up") == 0 &&
	       !get_length(get(n, "problems")) && !get(n, "drained");
}

/* This node and those that are not well come first; then by address. */
static int cmp_members(const void *pa, const void *pb)
{
	json_object *a = *(json_object *const *)pa, *b = *(json_object *const *)pb;
	int calm_a = is_calm(a), calm_b = is_calm(b);

	return calm_a != calm_b
		       ? calm_a - calm_b
		       : strverscmp(get_text(a, "address", ""), get_text(b, "address", ""));
}

/* Caller frees. */
static char *remark_on(json_object *n)
{
	const char *tested_by = get_text(n, "tested_by", NULL);
	bool removed = get_bool(n, "backends_removed");
	double ahead = get_seconds(n, "clock_ahead");
	char time[32];

	if (get_bool(n, "held"))
		return xasprintf("went down %" PRIi64 " times: held down for %s more",
			get_int(n, "flaps"), time_text(get_seconds(n, "held_for"), time));
	if (get_bool(n, "self"))
		return xstrdup("this node");
	if (ahead != 0 && !get(n, "silent"))
		return xasprintf("its clock is %s %s", time_text(ahead > 0 ? ahead : -ahead, time),
			ahead > 0 ? "ahead" : "behind");
	if (get_bool(n, "replaced"))
		return xstrdup("an earlier id of this address");
	if (get_bool(n, "left"))
		return xstrdup("has left: only its own vipd brings it back");
	if (get_bool(n, "leaving"))
		return xstrdup("has said goodbye for a shutdown");
	if (strcmp(get_text(n, "status", ""), "agentless") == 0)
		return xasprintf("%s%s%sruns no vipd", tested_by ? "tested by " : "",
			tested_by ? tested_by : "", tested_by ? "; " : "");
	return xasprintf("%s%s%s%s", removed ? "its backends are removed" : "",
		removed && tested_by ? "; " : "", tested_by ? "tested by " : "",
		tested_by ? tested_by : "");
}

static void add_state(struct columns *c, const char *state, bool drained)
{
	bool is_ok = strcmp(state, "ok") == 0;

	columns_add(c, "%s%s", drained && is_ok ? "" : state, !drained ? "" : is_ok ? "drained" : ", drained");
	if (drained || !is_ok)
		columns_style(c, strcmp(state, "problem") == 0 ? STYLE_BAD : STYLE_WARNING);
}

static int show_members(json_object *nodes)
{
	static const char *const headings[] = {
		"ADDRESS", "STATUS", "SILENT", "STATE", "VIPD", "ID", "HOST"};
	struct columns *c = columns_new(7, headings);

	columns_may_cut(c, 4); /* That shortens only the commit behind the version. */
	columns_may_cut(c, 6);
	json_object_array_sort(nodes, cmp_members);
	FOR_ITEMS (n, nodes) {
		json_object *ids = get(n, "problems");
		AUTO_FREE char *remark = remark_on(n);
		char time[32];

		columns_add(c, "%s", get_text(n, "address", "?"));
		columns_add(c, "%s", get_text(n, "status", "?"));
		columns_style(c, style_of_status(get_text(n, "status", "?")));
		columns_add(c, "%s",
			get(n, "silent") ? time_text(get_seconds(n, "silent"), time) : "-");
		add_state(c, get_text(n, "state", "not known"), get(n, "drained"));
		columns_add(c, "%s", get_text(n, "software", "-"));
		columns_add(c, "%s", get_text(n, "id", "?"));
		columns_add(c, "%s%s%s%s%s%s", get_text(n, "host", "-"), *remark ? "  " : "", remark,
			get_length(ids) ? "  " : "",
			get_length(ids) ? json_object_get_string(json_object_array_get_idx(ids, 0)) : "",
			get_length(ids) > 1 ? ", ..." : "");
	}
	columns_print(c, stdout, 0);
	return 0;
}

int run_members(const struct options *o, int argc, char **argv)
{
	return show_answer(o, "/v1/nodes", show_members, judge_nothing);
}

static int show_links(json_object *answer)
{
	static const char *const headings[] = {
		"NEIGHBOUR", "HEARD", "RTT MEDIAN", "MAX", "TIMEOUT", "LOSS", "STATE"};
	struct columns *c = columns_new(7, headings);
	json_object *links = get(answer, "links"), *gossip = get(answer, "gossip");
	char buf[32];

	columns_may_cut(c, 6);
	FOR_ITEMS (l, links) {
		columns_add(c, "%s", get_text(l, "address", "?"));
		columns_add(c, "%s ago", time_text(get_seconds(l, "heard"), buf));
		columns_add(c, "%.2f ms", 1e3 * get_seconds(l, "rtt_median"));
		columns_add(c, "%.2f ms", 1e3 * get_seconds(l, "rtt_max"));
		columns_add(c, "%.0f ms", 1e3 * get_seconds(l, "timeout"));
		columns_add(c, "%.1f %%", 1e2 * get_seconds(l, "loss"));
		columns_add(c, "%s%s%s%s", get_bool(l, "listed") ? "edge" : "greeting",
			get_bool(l, "testing") ? ", being tested" : "",
			get_bool(l, "tcp_only") ? ", TCP ONLY" : "",
			get_bool(l, "udp_unheard") ? ", UDP BLOCKED" : "");
		if (get_bool(l, "testing") || get_bool(l, "tcp_only") || get_bool(l, "udp_unheard"))
			columns_style(c, STYLE_WARNING);
	}
	columns_print(c, stdout, 0);
	printf("\n%" PRId64 " members, %" PRId64 " reachable; %" PRId64
	       " heartbeats missed, %" PRId64 " tests (%" PRId64 " answered), %" PRId64 " probes\n",
		get_int(gossip, "members"), get_int(gossip, "reachable"),
		get_int(gossip, "beats_missed"), get_int(gossip, "tests"),
		get_int(gossip, "tests_heard"), get_int(gossip, "probes"));
	printf("vipd on this node: at most %.1f ms late in the last minutes",
		1e3 * get_seconds(gossip, "lateness"));
	if (get_int(gossip, "pauses"))
		printf("; blocked %" PRId64 " times, for %s at most", get_int(gossip, "pauses"),
			time_text(get_seconds(gossip, "longest_pause"), buf));
	puts("");
	return 0;
}

int run_links(const struct options *o, int argc, char **argv)
{
	return show_answer(o, "/v1/links", show_links, judge_nothing);
}

/* True if `node` lists `id`. */
static bool lists(json_object *node, const char *id)
{
	json_object *list = get(node, "neighbours");

	for (size_t i = 0; i < json_object_array_length(list); i++)
		if (strcmp(json_object_get_string(json_object_array_get_idx(list, i)), id) == 0)
			return true;
	return false;
}

/* Edges that both ends list are lines; those that one end lists are dashed. */
static int show_graph(json_object *nodes)
{
	size_t n = json_object_array_length(nodes);

	puts("graph overlay {\n  node [shape=box, style=rounded];");
	for (size_t i = 0; i < n; i++) {
		json_object *a = json_object_array_get_idx(nodes, i);
		const char *status = get_text(a, "status", "?");

		printf("  \"%s\" [label=\"%s\"%s];\n", get_text(a, "id", "?"),
			get_text(a, "address", "?"),
			strcmp(status, "up") == 0     ? ""
			: strcmp(status, "down") == 0 ? ", color=red"
						      : ", color=orange");
		for (size_t k = i + 1; k < n; k++) {
			json_object *b = json_object_array_get_idx(nodes, k);
			bool ab = lists(a, get_text(b, "id", "?")),
			     ba = lists(b, get_text(a, "id", "?"));

			if (ab || ba)
				printf("  \"%s\" -- \"%s\"%s;\n", get_text(a, "id", "?"),
					get_text(b, "id", "?"), ab && ba ? "" : " [style=dashed]");
		}
	}
	puts("}");
	return 0;
}

int run_graph(const struct options *o, int argc, char **argv)
{
	return show_answer(o, "/v1/nodes", show_graph, judge_nothing);
}

/* A line for the key file. Nothing else is printed, so that it can be redirected. */
int run_keygen(const struct options *o, int argc, char **argv)
{
	unsigned char key[32];
	char text[2 * sizeof(key) + 1];

	if (getrandom(key, sizeof(key), 0) != (ssize_t)sizeof(key)) {
		perror("vipctl: getrandom");
		return 1;
	}
	for (size_t i = 0; i < sizeof(key); i++)
		snprintf(text + 2 * i, 3, "%02x", key[i]);
	printf(o->json ? "{\"key\":\"%s\"}\n" : "%s\n", text);
	return 0;
}
