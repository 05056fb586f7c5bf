/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The commands that ask the running daemon. Each gets one JSON document and shows it: with --json
 * as it came, else for people.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/base/program.h"
#include "agent/base/util.h"
#include "agent/table/reject.h"
#include "agent/table/task_id.h"
#include "answer.h"
#include "client.h"
#include "columns.h"
#include "show.h"
#include "vip_clients.h"
#include "vipctl.h"

/* A terminal this wide has room for the whole names of VIPs. */
#define WIDTH_OF_NAMES 120
/* Problems whose causes `status` shows, of this node and of the others. */
#define CAUSES_SHOWN 3

/* --- status ---------------------------------------------------------------- */

/* The table comes from the overlay: from whom, and since when it is known to be current. */
static void show_followed(json_object *publisher)
{
	char confirmed[32];

	printf("Source    published by %s, confirmed %s ago\n          version %s, %" PRId64
	       " records%s\n",
		get_text(publisher, "address", "?"),
		time_text(get_seconds(publisher, "confirmed"), confirmed),
		get_text(publisher, "version", "?"), get_int(publisher, "records"),
		get_bool(publisher, "fetching") ? "; fetching a newer one" : "");
}

/* What else there is to say about publishing beside the polls. */
static void show_publishing(const char *mode, json_object *publisher)
{
	if (strcmp(mode, "leading") == 0)
		printf("          publishes to the cluster: version %s, %" PRId64 " records\n",
			get_text(publisher, "version", "?"), get_int(publisher, "records"));
	else if (strcmp(mode, "listening") == 0)
		printf("          listens for a publisher\n");
	else if (strcmp(mode, "polling") == 0)
		printf("          there is no publisher\n");
}

/* The node asks the source itself. */
static void show_asked(json_object *source)
{
	bool subscribed = get_bool(source, "subscribed"), never = get_seconds(source, "age") < 0;
	char buf[32];
	const char *age = time_text(get_seconds(source, "age"), buf);

	if (strcmp(get_text(source, "kind", ""), "services") == 0) {
		puts("Source    services that nodes offer themselves");
		return;
	}
	printf("Source    %s %s%s\n", get_text(source, "kind", "?"),
		get_text(source, "url", "(no answer yet)"), source_way(source));
	if (!get_bool(source, "ok"))
		printf("          %sFAILING%s: %s\n          last answer: %s%s\n",
			style_begin(STYLE_BAD), style_end(STYLE_BAD),
			get_text(source, "error", never ? "no document yet" : "no master answers"),
			age, never ? "" : " ago; the table stays as it is");
	else if (strcmp(get_text(source, "kind", ""), "file") == 0)
		printf("          was read %s ago\n", age);
	else
		printf("          %s %s ago\n", subscribed ? "last heard" : "answered", age);
	if (get(source, "lost"))
		printf("          no subscription: %s\n", get_text(source, "lost", "?"));
}

/* A line of its own for what is not none: "3 destinations draining". */
static void show_count(json_object *o, const char *key, const char *one, const char *many)
{
	int64_t n = get_int(o, key);

	if (n)
		printf("          %" PRId64 " %s\n", n, n == 1 ? one : many);
}

/* Nomad, Consul and Docker on this node. */
static void show_locals(json_object *list)
{
	FOR_ITEMS (local, list) {
		int64_t n = get_int(local, "services");

		printf("          %s: %s; %" PRId64 " service%s of this node\n",
			get_text(local, "name", "?"), get_text(local, "state", "?"), n,
			n == 1 ? "" : "s");
	}
}

static void show_source(
	json_object *source, json_object *publisher, json_object *locals, json_object *table)
{
	const char *mode = get_text(publisher, "mode", "");
	bool has_tasks = get_bool(table, "left_out_known") &&
			 strcmp(get_text(source, "kind", ""), "services") != 0;
	json_object *once = get(table, "distinct");
	char unchanged[32], a[48], b[48], c[48];

	if (strcmp(mode, "following") == 0)
		show_followed(publisher);
	else
		show_asked(source);
	show_publishing(mode, publisher);
	show_locals(locals);
	if (!get_bool(table, "known"))
		return;
	printf("Table     %s, %s%s%s; unchanged for %s\n", count_of(once, "vips", "VIP", a),
		count_of(once, "backends", "backend", b), has_tasks ? ", " : "",
		has_tasks ? count_of(table, "tasks", "task", c) : "",
		time_text(get_seconds(table, "unchanged_for"), unchanged));
	show_count(once, "backends_not_listening", "backend does not listen",
		"backends do not listen (vipctl vip NAME shows which)");
	show_count(once, "backends_queue_full", "backend has a full accept queue",
		"backends have full accept queues");
	show_count(table, "refused", "VIP is refused (vipctl vips shows why)",
		"VIPs are refused (vipctl vips shows why)");
	if (get_int(table, "agents_awaited"))
		printf("          after the master's failover, %s %s not registered yet; vipd "
		       "keeps %s there\n",
			count_of(table, "agents_awaited", "agent", a),
			get_int(table, "agents_awaited") == 1 ? "has" : "have",
			count_of(table, "backends_kept", "backend", b));
	if (get_int(table, "backends_unreachable"))
		printf("          the master cannot reach the agents of %s; vipd keeps them while "
		       "their hosts are alive\n",
			count_of(table, "backends_unreachable", "backend", a));
	if (get_bool(table, "emptying_held"))
		printf("          Mesos reports no VIPs: waiting for the next document to confirm "
		       "it\n");
}

/* Where the service ports of applications come from. */
static void show_marathon(json_object *marathon)
{
	const char *error = get_text(marathon, "error", NULL);
	char age[32], apps[48];

	if (!marathon)
		return;
	time_text(get_seconds(marathon, "age"), age);
	if (error)
		printf("Marathon  %sFAILING%s: %s\n          the service ports stay as they are\n",
			style_begin(STYLE_BAD), style_end(STYLE_BAD), error);
	else if (get_bool(marathon, "ok"))
		printf("Marathon  %s answered %s ago; service ports of %s\n",
			get_text(marathon, "url", "?"), age,
			count_of(marathon, "applications", "application", apps));
}

static void show_rejections(json_object *status)
{
	static const size_t shown = 5;
	json_object *table = get(status, "table");
	size_t n_others = 0;

	if (get_int(table, "rejected") && is_without_mesos(status))
		printf("Left out  %" PRId64 " service%s:\n", get_int(table, "rejected"),
			plural(get_int(table, "rejected")));
	else if (get_int(table, "rejected"))
		printf("Left out  %" PRId64 " task%s or label%s:\n", get_int(table, "rejected"),
			plural(get_int(table, "rejected")), plural(get_int(table, "rejected")));
	FOR_ITEMS (r, get(table, "rejections")) {
		const char *key = get_text(r, "key", "");

		if (strcmp(get_text(r, "reason", ""), reject_text(REJECT_ROUTER)) == 0) {
			printf("          %s %s, %s: %s\n", task_id_noun(get_text(r, "task", NULL)),
				get_text(r, "task", "?"), key, get_text(r, "detail", "?"));
			continue;
		}
		if (n_others++ >= shown)
			continue;
		printf("          %s %s%s%s%s%s: %s\n",
			is_without_mesos(status) ? "service" : task_id_noun(get_text(r, "task", NULL)),
			get_text(r, "task", "?"), *key ? ", " : "", key, *key ? " = " : "",
			get_text(r, "value", ""), get_text(r, "detail", "?"));
	}
	if (n_others > shown)
		printf("          ... and more: vipctl status --json\n");
}

static void show_kernel(json_object *kernel)
{
	const char *state = get_bool(kernel, "paused")         ? "PAUSED by flush"
			    : get_bool(kernel, "in_sync")      ? "in step with the table"
			    : get_int(kernel, "pending_steps") ? "being changed"
							       : "NOT in step with the table";
	enum style style = get_bool(kernel, "paused")         ? STYLE_BAD
			   : get_bool(kernel, "in_sync")      ? STYLE_GOOD
			   : get_int(kernel, "pending_steps") ? STYLE_NOTE
							      : STYLE_BAD;
	char a[48], b[48], c[48];

	printf("Kernel    %s%s%s: %s, %s, %s\n", style_begin(style), state, style_end(style),
		count_of(kernel, "services", "service", a),
		count_of(kernel, "destinations", "destination", b),
		count_of(kernel, "routes", "route", c));
	if (get_bool(kernel, "observe_only"))
		puts("          kernel = none: this is only what would be programmed");
	if (get_int(kernel, "failing_steps"))
		printf("          the kernel refuses %s, the first: %s\n",
			count_of(kernel, "failing_steps", "command", a),
			get_text(kernel, "failing_step", "?"));
	show_count(kernel, "conflicts", "VIP needs an IPVS service of another program",
		"VIPs need IPVS services of other programs");
	show_count(kernel, "foreign_services", "IPVS service of another program",
		"IPVS services of other programs");
	show_count(kernel, "draining", "destination draining", "destinations draining");
	printf("          %" PRId64 " commands, %" PRId64 " failed, %" PRId64 " repairs\n",
		get_int(kernel, "steps"), get_int(kernel, "failed_steps"),
		get_int(kernel, "repairs"));
}

static const char *masquerading(json_object *firewall)
{
	if (get_bool(firewall, "masquerade"))
		return get_bool(firewall, "masquerade6") ? "; masquerading IPv4 and IPv6"
							 : "; masquerading IPv4";
	return get_bool(firewall, "masquerade6") ? "; masquerading IPv6" : "";
}

static void show_firewall(json_object *firewall, bool observing)
{
	if (!get_bool(firewall, "wanted"))
		printf("Rules     off (%s)\n", observing ? "kernel = none" : "rules = no");
	else if (get_bool(firewall, "ok"))
		printf("Rules     in place%s%s\n", masquerading(firewall),
			get_bool(firewall, "protecting") ? "; source NAT for protected VIPs" : "");
	else
		printf("Rules     NOT in place: %s\n",
			get_text(firewall, "error", "not checked yet"));
}

/* "; key 3f", or "; key 3f, also accepts a1" */
static void show_keys(json_object *keys)
{
	size_t n = json_object_array_length(keys);

	for (size_t i = 0; i < n; i++)
		printf("%s%s",
			i == 0   ? "; key "
			: i == 1 ? ", also accepts "
				 : ", ",
			json_object_get_string(json_object_array_get_idx(keys, i)));
}

static void show_overlay(json_object *overlay)
{
	const char *self = get_text(overlay, "self", "well");

	if (!get_bool(overlay, "on")) {
		printf("Overlay   off: %s\n", get_text(overlay, "off_because", "?"));
		return;
	}
	printf("Overlay   this node and %" PRId64 " other%s up", get_int(overlay, "up"),
		plural(get_int(overlay, "up")));
	if (get_int(overlay, "stalled"))
		printf(", %" PRId64 " stalled", get_int(overlay, "stalled"));
	if (get_int(overlay, "agentless"))
		printf(", %" PRId64 " without vipd", get_int(overlay, "agentless"));
	if (get_int(overlay, "down"))
		printf(", %" PRId64 " DOWN", get_int(overlay, "down"));
	if (get(overlay, "keys"))
		show_keys(get(overlay, "keys"));
	puts(get_bool(overlay, "insecure") ? "; INSECURE" : "");
	if (strcmp(self, "well") != 0)
		printf("          this node is %s: failure detection is off, and the others are "
		       "shown in their last known state\n",
			strcmp(self, "minority") == 0 ? "in a minority" : self);
	if (get_int(overlay, "vips_all_down"))
		printf("          %" PRId64
		       " VIPs have backends only on nodes that are down, and keep them\n",
			get_int(overlay, "vips_all_down"));
}

/* A line for each of the first problems that have this key. */
static void show_causes(const char *label, json_object *problems, const char *key)
{
	const char *last = NULL;
	size_t n = 0;

	FOR_ITEMS (p, problems)
		if (get(p, key) && !str_equal(get_text(p, "id", ""), "left-out") &&
			!str_equal(get_text(p, key, ""), last) && n++ < CAUSES_SHOWN) {
			last = get_text(p, key, "");
			printf("%-10s", n == 1 ? label : "");
			text_wrap(stdout, last, 10);
		}
}

/* The parts of the status line, in their order. */
enum line_part { PART_FAILURES, PART_WARNINGS, PART_NOTES };

static enum line_part part_of(json_object *problem)
{
	if (get_bool(problem, "connections_fail"))
		return PART_FAILURES;
	return str_equal(get_text(problem, "severity", ""), "note") ? PART_NOTES : PART_WARNINGS;
}

/* Returns whether the problem is a name that waits until the operator says which server is the primary. */
static bool awaits_operator(json_object *problem)
{
	const char *id = get_text(problem, "id", "");

	return str_equal(id, "primary-replaced") || str_equal(id, "primary-unknown") ||
	       str_equal(id, "several-primaries");
}

/* The causes follow the status line, which leaves the notes out if connections fail. */
static void show_own_causes(json_object *problems, bool connections_fail)
{
	enum line_part last = connections_fail ? PART_WARNINGS : PART_NOTES;
	AUTO_JSON json_object *sorted = json_object_new_array(), *waiting = json_object_new_array();

	for (enum line_part part = PART_FAILURES; part <= last; part++)
		FOR_ITEMS (p, problems)
			if (part_of(p) == part)
				json_object_array_add(sorted, json_object_get(p));
	show_causes("Cause", sorted, "evidence");
	FOR_ITEMS (p, sorted)
		if (awaits_operator(p))
			json_object_array_add(waiting, json_object_get(p));
	show_causes("Fix", waiting, "fix");
}

static void show_cluster(json_object *cluster)
{
	bool well = get_int(cluster, "ok") == get_int(cluster, "nodes");

	if (!get_int(cluster, "nodes"))
		return;
	printf("Cluster   ");
	text_wrap(stdout, get_text(cluster, "summary", "?"), 10);
	show_causes("", get(cluster, "problems"), "text");
	if (!well)
		puts("          vipctl doctor --all says more");
}

static void show_listener(json_object *l, const char *before)
{
	const char *address = get_text(l, "address", "?");

	fputs(before, stdout);
	printf(strchr(address, ':') ? "[%s]:%" PRId64 : "%s:%" PRId64, address, get_int(l, "port"));
}

/* Those that answer in the line that was begun, each other one in a line of its own. */
static void show_listeners(json_object *listen, bool caught)
{
	size_t n_well = 0;

	FOR_ITEMS (l, listen)
		if (!get_text(l, "error", NULL))
			show_listener(l, n_well++ ? ", " : " on ");
	if (caught)
		puts(n_well ? " and by catching look-ups" : " by catching look-ups");
	else
		puts(n_well ? "" : " nowhere");
	FOR_ITEMS (l, listen) {
		const char *error = get_text(l, "error", NULL);

		if (error) {
			show_listener(l, "          NOT on ");
			printf(" (%s)\n", error);
		}
	}
}

static void show_names(json_object *dns)
{
	json_object *listen = get(dns, "listen");

	if (get_length(listen) == 0) {
		puts("Names     off (dns_listen is empty)");
		return;
	}
	if (get_bool(dns, "known"))
		printf("Names     %" PRId64 " name%s of VIPs, answered", get_int(dns, "names"),
			plural(get_int(dns, "names")));
	else
		printf("Names     not known yet, answered with SERVFAIL");
	show_listeners(listen, get_bool(dns, "caught"));
	if (get_text(dns, "not_caught", NULL))
		printf("          look-ups are not caught: %s\n", get_text(dns, "not_caught", ""));
}

/* The first line and its causes have those that are worse than unsure. */
static void show_sites(json_object *sites)
{
	static const char *const verdicts[] = {"down", "failing", "degraded", "unsure", "ok"};
	const char *before = "Sites     ";

	if (!get_int(sites, "count"))
		return;
	for (size_t i = 0; i < ARRAY_SIZE(verdicts); i++)
		if (get_int(sites, verdicts[i])) {
			printf("%s%" PRId64 " %s", before, get_int(sites, verdicts[i]), verdicts[i]);
			before = ", ";
		}
	putchar('\n');
	FOR_ITEMS (site, get(sites, "list"))
		if (str_equal(get_text(site, "standing", ""), "unsure")) {
			printf("          %s: %s\n", get_text(site, "site", "?"), get_text(site, "text", "?"));
			break;
		}
}

static void show_namespaces(json_object *n)
{
	json_object *troubles = get(n, "troubles");
	size_t shown = troubles ? json_object_array_length(troubles) : 0;
	int64_t bad = get_int(n, "failing") + get_int(n, "bad_files");

	if (get_int(n, "registered") + bad == 0)
		return;
	printf("Containers with a network namespace: %" PRId64 ", programmed %" PRId64 "\n",
		get_int(n, "registered"), get_int(n, "programmed"));
	FOR_ITEMS (t, troubles)
		printf("          %s: FAILING: %s\n", get_text(t, "name", "?"),
			get_text(t, "problem", "?"));
	if (bad > (int64_t)shown)
		printf("          ... and more: vipctl namespaces\n");
}

static void show_latency(json_object *latency)
{
	if (get_int(latency, "changes"))
		printf("Latency   from a source's change to the kernel: median %.1f ms, p99 "
		       "%.1f ms\n          of the last %" PRId64 " changes\n",
			get_seconds(latency, "p50") * 1e3, get_seconds(latency, "p99") * 1e3,
			get_int(latency, "changes"));
}

static int judge_status(json_object *status)
{
	return strcmp(get_text(status, "verdict", "problem"), "problem") == 0;
}

static int show_status(json_object *status)
{
	json_object *node = get(status, "node"), *kernel = get(status, "kernel");
	json_object *source = get(status, "source"), *table = get(status, "table");
	const char *a6 = get_text(node, "address6", NULL);
	const char *verdict = get_text(status, "verdict", "?");
	enum style style = strcmp(verdict, "ok") == 0        ? STYLE_GOOD
			   : strcmp(verdict, "warning") == 0 ? STYLE_WARNING
							     : STYLE_BAD;
	char uptime[32];

	fputs(style_begin(style), stdout);
	text_wrap(stdout, get_text(status, "summary", "?"), 0);
	fputs(style_end(style), stdout);
	show_own_causes(get(get(status, "problems"), "list"), judge_status(status));
	printf("vipd      %s, pid %" PRId64 ", up %s\n", get_text(status, "version", "?"),
		get_int(status, "pid"), time_text(get_seconds(status, "uptime"), uptime));
	printf("Node      %s%s%s on %s\n", get_text(node, "address", "no IPv4 address"),
		a6 ? ", " : "", a6 ? a6 : "", get_text(node, "link", "no link"));
	show_source(source, get(status, "publisher"), get(status, "local_sources"), table);
	show_marathon(get(status, "marathon"));
	show_rejections(status);
	show_kernel(kernel);
	show_firewall(get(status, "firewall"), get_bool(kernel, "observe_only"));
	show_overlay(get(status, "overlay"));
	show_cluster(get(status, "cluster"));
	show_names(get(status, "dns"));
	show_sites(get(status, "sites"));
	show_namespaces(get(status, "namespaces"));
	show_latency(get(status, "document_to_kernel"));
	return judge_status(status);
}

/* --- VIPs ------------------------------------------------------------------ */

/* 1 if one of them is down. */
static int judge_vips(json_object *vips)
{
	for (size_t i = 0; i < get_length(vips); i++)
		if (strcmp(get_text(json_object_array_get_idx(vips, i), "verdict", ""), "down") ==
			0)
			return 1;
	return 0;
}

/* The whole DNS name where there is room, "redis.marathon:6379" on a narrow terminal. */
static void add_vip(struct columns *c, const char *vip)
{
	if (style_width() && style_width() < WIDTH_OF_NAMES)
		columns_add(c, "%.*s%s", short_name(vip), vip, after_suffix(vip));
	else
		columns_add(c, "%s", vip);
}

/* A draining VIP has only "reason". Returns NULL if there is nothing to say. */
static const char *text_of(json_object *o)
{
	return get_text(o, "text", get_text(o, "reason", get_text(o, "problem", NULL)));
}

/* What does not work comes first, then by name. */
static int cmp_vips(const void *pa, const void *pb)
{
	json_object *a = *(json_object *const *)pa, *b = *(json_object *const *)pb;

	return standing_rank(b) - standing_rank(a)
		       ?: strcmp(get_text(a, "vip", ""), get_text(b, "vip", ""));
}

static int show_vips(json_object *vips)
{
	static const char *const headings[] = {"VIP", "PROTO", "ADDRESS", "WORKING", "STATE"};
	struct columns *c;

	if (get_length(vips) == 0) {
		puts("There are no VIPs.");
		return 0;
	}
	json_object_array_sort(vips, cmp_vips);
	c = columns_new(5, headings);
	columns_may_cut(c, 0);
	columns_may_cut(c, 4);
	FOR_ITEMS (v, vips) {
		add_vip(c, get_text(v, "vip", "?"));
		columns_add(c, "%s", get_text(v, "protocol", "?"));
		add_endpoint(c, get_text(v, "address", "?"), get_int(v, "port"));
		columns_add(c, "%" PRId64 "/%zu", get_int(v, get(v, "working") ? "working" : "usable"),
			get_length(get(v, "backends")) ?: (size_t)get_int(v, "n_backends"));
		columns_add(c, "%s%s%s", get_standing(v), text_of(v) ? ": " : "", str_or(text_of(v), ""));
		columns_style(c, standing_style(v));
	}
	columns_print(c, stdout, 0);
	return judge_vips(vips);
}

/* They begin with HOST, BACKEND, STATE, FOR, ACTIVE and IDLE, and end with PROJECT, IMAGE and DETAIL. */
static struct columns *backend_columns(size_t n, const char *const *headings)
{
	struct columns *c = columns_new(n, headings);

	columns_may_cut(c, 0);
	for (size_t i = 3; i < n; i++)
		(i < 6 ? columns_may_hide : columns_may_cut)(c, i);
	columns_may_omit(c, n - 3);
	columns_may_omit(c, n - 2);
	return c;
}

/* Adds those six. One that has left the table has a time "left". */
static void add_backend(struct columns *c, json_object *b)
{
	char age[32];

	columns_add(c, "%s", get_text(b, "host", get_text(b, "agent", "-")));
	add_endpoint(c, get_text(b, "address", "?"), get_int(b, "port"));
	columns_add(c, "%s", get_text(b, "state", get(b, "left") ? "draining" : "-"));
	columns_style(c, get(b, "problem") || get(b, "drained") ? STYLE_WARNING : STYLE_PLAIN);
	columns_add(c, "%s", get_seconds(b, "since") > 0 ? time_text(get_seconds(b, "since"), age) : "-");
	columns_add(c, "%s", get_text(b, "active", "-"));
	columns_add(c, "%s", get_text(b, "inactive", "-"));
}

static void add_detail(struct columns *c, json_object *b)
{
	const char *image = get_text(b, "image", ""), *slash = strrchr(image, '/');
	char left[32];

	columns_add(c, "%s", get_text(b, "project", ""));
	columns_add(c, "%s", slash ? slash + 1 : image); /* Its registry would hide its tag. */
	if (get_bool(b, "bypassed"))
		columns_add(c, "keeps its open connections; new ones go straight to the container");
	else if (get(b, "left"))
		columns_add(c, "%s left", time_text(get_seconds(b, "left"), left));
	else if (text_of(b))
		columns_add(c, "%s", text_of(b));
	else if (!get_bool(b, "in_kernel"))
		columns_add(c, "not in the kernel yet");
	else if (get(b, "kernel_address") &&
		 (!json_object_equal(get(b, "kernel_address"), get(b, "address")) ||
			 get_int(b, "kernel_port") != get_int(b, "port")))
		columns_add(c, "as %s:%" PRId64, get_text(b, "kernel_address", "?"),
			get_int(b, "kernel_port"));
	else
		columns_add(c, "%s", get_text(b, "options", ""));
}

static const char *task_heading(json_object *backends)
{
	for (size_t i = 0; i < get_length(backends); i++) {
		const char *id = get_text(json_object_array_get_idx(backends, i), "task", NULL);

		if (id && !task_id_is_service(id))
			return "TASK";
	}
	return "SERVICE";
}

/* The id of a service says little beside its host, and leaves less room for the detail. */
static void show_backends(json_object *backends, json_object *draining)
{
	bool tasks = strcmp(task_heading(get_length(backends) ? backends : draining), "TASK") == 0;
	static const char *const headings[] = {
		"HOST", "BACKEND", "STATE", "FOR", "ACTIVE", "IDLE", "TASK", "PROJECT", "IMAGE", "DETAIL"};
	struct columns *c = backend_columns(ARRAY_SIZE(headings), headings);

	columns_cut_first(c, 6);
	columns_may_omit(c, 6);
	for (int i = 0; i < 2; i++)
		FOR_ITEMS (b, i ? draining : backends) {
			add_backend(c, b);
			columns_add(c, "%s", tasks ? get_text(b, "task", "-") : "");
			add_detail(c, b);
		}
	columns_print(c, stdout, 2);
}

/* A crashed backend stays until somebody acts, so `vip` says how. */
static void show_crash_fix(json_object *vip)
{
	FOR_ITEMS (b, get(vip, "backends"))
		if (strcmp(get_text(b, "health", ""), "crashed") == 0 && get(vip, "advice")) {
			fputs("  fix      ", stdout);
			text_wrap(stdout, get_text(vip, "advice", ""), 11);
			return;
		}
}

static void show_vip(json_object *vip)
{
	AUTO_FREE char *line = xasprintf("%s (%s %s) is %s%s%s", get_text(vip, "vip", "?"),
		get_text(vip, "protocol", "?"), get_text(vip, "address", "?"), get_standing(vip),
		text_of(vip) ? ": " : "", str_or(text_of(vip), ""));

	fputs(style_begin(standing_style(vip)), stdout);
	text_wrap(stdout, line, 0);
	fputs(style_end(standing_style(vip)), stdout);
	show_crash_fix(vip);
	if (get_bool(vip, "protected"))
		printf("  ways     protected, because %s\n", get_text(vip, "protected_because", "?"));
	if (get(vip, "corrected_because") && !get_bool(vip, "protected"))
		printf("  ways     answers are corrected, because %s\n", get_text(vip, "corrected_because", ""));
	if (get(vip, "collisions"))
		printf("  ways     %s\n", get_text(vip, "collisions", ""));
	if (strcmp(get_standing(vip), "unused") != 0)
		show_backends(get(vip, "backends"), get(vip, "draining"));
}

/* --- the commands ---------------------------------------------------------- */

int run_status(const struct options *o, int argc, char **argv)
{
	return show_answer(o, "/v1/status", show_status, judge_status);
}

static bool is_any(json_object *list)
{
	return get_length(list) > 0;
}

/* The VIPs that the first argument means; without one: all. */
static int ask_vips(
	const struct options *o, const char *path, int argc, char **argv, json_object **ret)
{
	int status = ask_about(o, path, argc > 0 ? argv[0] : "", is_any, ret);

	if (status || argc == 0 || is_any(*ret))
		return status;
	fprintf(stderr,
		"vipctl: no VIP, backend or node has the name %s (vipctl vips lists all VIPs)\n",
		argv[0]);
	suggest_vip(o, argv[0]);
	json_object_put(*ret);
	return 1;
}

int run_vips(const struct options *o, int argc, char **argv)
{
	json_object *vips;
	int status = ask_vips(o, o->json ? "/v1/table?q=" : "/v1/table?brief=vips&q=", argc, argv, &vips);

	return status ? status : show_json_or(o, vips, show_vips, judge_vips);
}

/* The IPv4 and the IPv6 address of one name: no query by that name could tell them apart. */
static bool are_twins(json_object *a, json_object *b)
{
	return get_text(a, "name", NULL) && get_int(a, "port") == get_int(b, "port") &&
	       strcmp(get_text(a, "name", ""), get_text(b, "name", "")) == 0 &&
	       strcmp(get_text(a, "protocol", ""), get_text(b, "protocol", "")) == 0;
}

static bool is_one_vip(json_object *vips)
{
	return get_length(vips) == 1 ||
	       (get_length(vips) == 2 && are_twins(json_object_array_get_idx(vips, 0),
						 json_object_array_get_idx(vips, 1)));
}

/* With its backends; of several only a list. */
static int show_vip_or_list(json_object *vips)
{
	json_object *first = json_object_array_get_idx(vips, 0);
	json_object *second = json_object_array_get_idx(vips, 1);

	if (!is_one_vip(vips))
		return show_vips(vips);
	show_vip(first);
	if (second) {
		putchar('\n');
		show_vip(second);
	}
	vip_clients_show(first);
	return judge_vips(vips);
}

int run_vip(const struct options *o, int argc, char **argv)
{
	json_object *vips;
	int status = ask_vips(o, "/v1/table?fresh=1&q=", argc, argv, &vips);

	if (!status && is_one_vip(vips))
		vip_clients_add(o->socket, json_object_array_get_idx(vips, 0));
	return status ? status : show_json_or(o, vips, show_vip_or_list, judge_vips);
}

static int judge_namespaces(json_object *list)
{
	for (size_t i = 0; i < json_object_array_length(list); i++) {
		const char *state = get_text(json_object_array_get_idx(list, i), "state", "");

		if (strcmp(state, "failing") == 0 || strcmp(state, "bad file") == 0)
			return 1;
	}
	return 0;
}

static int show_namespace_list(json_object *list)
{
	static const char *const headings[] = {"CONTAINER", "ADDRESS", "CHECKED", "STATE", "PATH"};
	struct columns *c;

	if (json_object_array_length(list) == 0) {
		puts("No container has registered a network namespace.");
		return 0;
	}
	c = columns_new(5, headings);
	columns_may_cut(c, 0);
	columns_may_cut(c, 3);
	columns_may_cut(c, 4);
	FOR_ITEMS (n, list) {
		const char *problem = get_text(n, "problem", NULL);
		const char *address = get_main_address(n, "-");
		char age[32];

		columns_add(c, "%s", get_text(n, "name", "?"));
		columns_add(c, "%s", address);
		columns_add(c, "%s", time_text(get_seconds(n, "last_visit"), age));
		columns_add(c, "%s%s%s", get_text(n, "state", "?"), problem ? ": " : "",
			problem ? problem : "");
		columns_add(c, "%s", get_text(n, "path", "-"));
	}
	columns_print(c, stdout, 0);
	return judge_namespaces(list);
}

int run_namespaces(const struct options *o, int argc, char **argv)
{
	return show_answer(o, "/v1/namespaces", show_namespace_list, judge_namespaces);
}

/* --- backends -------------------------------------------------------------- */

/* The list of backends grows VIP by VIP, since a large table would not fit into memory as JSON. */
struct backend_list {
	const char *node;        /* Only its backends are listed; NULL: all. */
	json_object *json;       /* With --json, it gets one object for each backend, with its VIP. */
	struct columns *columns; /* It is NULL before the first row. */
	int status;
};

#define COLUMN_TASK 7

static void add_row(struct backend_list *l, json_object *v, json_object *b)
{
	static const char *const headings[] = {
		"HOST", "BACKEND", "STATE", "FOR", "ACTIVE", "IDLE", "VIP", "SERVICE", "PROJECT", "IMAGE", "DETAIL"};
	const char *vip = get_text(v, "vip", "?"), *task = get_text(b, "task", NULL);

	if (!l->columns) {
		l->columns = backend_columns(ARRAY_SIZE(headings), headings);
		columns_cut_first(l->columns, COLUMN_TASK);
	}
	if (task && !task_id_is_service(task))
		columns_rename(l->columns, COLUMN_TASK, "TASK");
	add_backend(l->columns, b);
	columns_add(l->columns, "%.*s%s%s", short_name(vip), vip, after_suffix(vip),
		str_equal(get_text(v, "protocol", ""), "udp") ? " udp" : "");
	columns_add(l->columns, "%s", str_or(task, "-"));
	add_detail(l->columns, b);
}

static void list_backends(void *userdata, json_object *v)
{
	struct backend_list *l = userdata;

	for (int draining = 0; draining < 2; draining++)
		FOR_ITEMS (b, get(v, draining ? "draining" : "backends")) {
			/* Of one that drains, only the address is known. */
			if (l->node && strcmp(get_text(b, draining ? "address" : "agent", ""), l->node) != 0)
				continue;
			l->status |= !draining && get_bool(b, "usable") && !get_bool(b, "in_kernel");
			if (!l->json) {
				add_row(l, v, b);
				continue;
			}
			json_object_object_add(b, "vip", json_object_get(get(v, "vip")));
			json_object_object_add(b, "protocol", json_object_get(get(v, "protocol")));
			json_object_object_add(b, "draining", json_object_new_boolean(draining));
			json_object_array_add(l->json, json_object_get(b));
		}
}

int run_backends(const struct options *o, int argc, char **argv)
{
	const char *path = o->json ? "/v1/table?fresh=1&q=" : "/v1/table?fresh=1&brief=backends&q=";
	AUTO_FREE char *node = NULL;
	AUTO_JSON json_object *vips = NULL, *json = o->json ? json_object_new_array() : NULL;
	int status = argc > 0 ? node_address(o, argv[0], &node) : 0;
	struct backend_list l = {node, json};

	if (!status && (argc == 0 || node)) {
		status = client_each(o->socket, path, false, list_backends, &l);
	} else if (!status) {
		json_object *found = NULL;

		status = ask_vips(o, path, argc, argv, &found);
		vips = status ? NULL : found;
	}
	FOR_ITEMS (v, vips)
		list_backends(&l, v);
	if (l.columns)
		columns_print(l.columns, stdout, 0);
	else if (!status && json)
		print_json(json);
	else if (!status)
		puts("There are no backends.");
	return status ?: l.status;
}

/* --- diff and flush -------------------------------------------------------- */

static int judge_diff(json_object *steps)
{
	return json_object_array_length(steps) > 0;
}

static int show_diff(json_object *steps)
{
	for (size_t i = 0; i < json_object_array_length(steps); i++)
		puts(json_object_get_string(json_object_array_get_idx(steps, i)));
	return judge_diff(steps);
}

int run_diff(const struct options *o, int argc, char **argv)
{
	return show_answer(o, "/v1/diff", show_diff, judge_diff);
}

/* Without a daemon, vipd itself does it: the one that stands beside vipctl, or the one in PATH. */
static int flush_by_vipd(void)
{
	char path[PROGRAM_PATH_MAX];

	execlp(program_find_vipd(path), "vipd", "--flush", NULL);
	fprintf(stderr, "vipctl: %s: %s\n", path, strerror(errno));
	return 1;
}

/* On the terminal; scripts say --yes. */
static bool is_sure(void)
{
	char answer[8] = "";

	if (!isatty(STDIN_FILENO)) {
		fputs("vipctl flush: cannot ask without a terminal; use --yes to flush without a "
		      "question\n",
			stderr);
		return false;
	}
	fputs("This removes all VIPs from this node. Connections through them end, and new ones "
	      "fail\nuntil you run vipctl resume. Continue? [y/N] ",
		stderr);
	return fgets(answer, sizeof(answer), stdin) && (*answer == 'y' || *answer == 'Y');
}

int run_flush(const struct options *o, int argc, char **argv)
{
	json_object *answer;
	int r;

	if (argc == 0 && !is_sure())
		return 1;
	r = client_try(o->socket, "GET", "/v1/status", &answer);
	if (r == -ECONNREFUSED)
		return flush_by_vipd();
	if (r == 0)
		json_object_put(answer);
	r = client_ask(o->socket, "POST", "/v1/flush", &answer);
	if (r)
		return r;
	if (o->json)
		print_json(answer);
	else
		puts("This node has no VIPs now. vipctl resume brings them back.");
	json_object_put(answer);
	return 0;
}

int run_resume(const struct options *o, int argc, char **argv)
{
	json_object *answer;
	int status = client_ask(o->socket, "POST", "/v1/resume", &answer);

	if (status)
		return status;
	if (o->json)
		print_json(answer);
	else
		puts(get_bool(answer, "resumed") ? "vipd programs the VIPs again."
						 : "Nothing to do: nobody ran vipctl flush.");
	json_object_put(answer);
	return 0;
}
