/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl drain and undrain: a node or a backend gets no new connections, and gets them again. */
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "agent/base/util.h"
#include "answer.h"
#include "client.h"
#include "distance.h"
#include "drain_count.h"
#include "drain_warnings.h"
#include "host_names.h"
#include "ipvs/model.h"
#include "pool_state.h"
#include "show.h"
#include "vipctl.h"

/* The name of a drained primary moves only when another server's node has heard of the drain, and takes it. */
#define TAKEN_WITHIN (2 * NSEC_PER_SEC)
#define ASK_TAKEN_EVERY 100000 /* us */

struct drain_options {
	bool wait, force, cut;
	unsigned long cut_after; /* s; only with `cut` */
	unsigned long seconds; /* 0: until it is undrained */
	char *target;          /* an address or ADDRESS:PORT; "": this node; owned */
};

/* --- the arguments --------------------------------------------------------- */

bool parse_time(const char *text, unsigned long *ret)
{
	static const struct {
		const char *unit;
		unsigned long seconds;
	} units[] = {{"s", 1}, {"m", 60}, {"min", 60}, {"h", 3600}, {"d", 86400}};
	char *end;
	unsigned long n = strtoul(text, &end, 10);

	if (end == text || *text == '-' || n == 0 || n > 100000000)
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(units); i++)
		if (strcmp(end, units[i].unit) == 0) {
			*ret = n * units[i].seconds;
			return true;
		}
	return false;
}

/* False: it is wrong (told). */
static bool parse_cut(const char *text, struct drain_options *d)
{
	if (strcmp(text, "0") != 0 && strcmp(text, "0s") != 0 && !parse_time(text, &d->cut_after))
		fputs("vipctl drain: --cut-after is a time such as 0s, 30s or 5m\n", stderr);
	else if (d->seconds && d->cut_after >= d->seconds)
		fputs("vipctl drain: --cut-after must be shorter than --for\n", stderr);
	else
		d->cut = true;
	return d->cut;
}

/* 0 or the exit status (told). */
static int parse(const struct options *o, const char *command, int argc, char **argv,
	struct drain_options *ret)
{
	const char *target = "", *time = NULL, *cut = NULL;
	int n = 0;

	for (int i = 0; i < argc; i++)
		if (strcmp(argv[i], "--wait") == 0)
			ret->wait = true;
		else if (strcmp(argv[i], "--force") == 0)
			ret->force = true;
		else if (strncmp(argv[i], "--for=", 6) == 0)
			time = argv[i] + 6;
		else if (strncmp(argv[i], "--cut-after=", 12) == 0)
			cut = argv[i] + 12;
		else if (*argv[i] == '-' || !*argv[i] || n++ > 0) /* an empty variable must not mean this node */
			n = 2;
		else
			target = argv[i];
	if (n > 1 || (time && !parse_time(time, &ret->seconds))) {
		fprintf(stderr,
			n > 1 ? "Usage: vipctl %s [NODE|BACKEND]\n"
			      : "vipctl %s: --for is a time such as 30m, 2h or 1d\n",
			command);
		return 2;
	}
	if (cut && !parse_cut(cut, ret))
		return 2;
	ret->target = host_resolve_endpoint(o, target);
	return ret->target ? 0 : 1;
}

char *operator_name(void)
{
	const struct passwd *user = getpwuid(getuid());
	const char *sudo = getenv("SUDO_USER");
	char host[65] = "";

	(void)gethostname(host, sizeof(host) - 1);
	return xasprintf("%s@%s", sudo ? sudo : user ? user->pw_name : "?", host);
}

/* --- what vipd says -------------------------------------------------------- */

static const char *name_of(const struct options *o, json_object *drain)
{
	return get_text(drain, "backend", host_name_of(o, get_text(drain, "node", "?")));
}

/* The drain of the same node or backend; NULL: none. The caller puts it. */
static json_object *find(json_object *drains, json_object *what)
{
	FOR_ITEMS (d, drains)
		if (strcmp(get_text(d, "backend", ""), get_text(what, "backend", "")) == 0 &&
			(get_text(what, "backend", NULL) ||
				strcmp(get_text(d, "node", ""), get_text(what, "node", "")) == 0))
			return json_object_get(d);
	return NULL;
}

/* 0 or the exit status (told). */
static int ask(const struct options *o, json_object *what, json_object **ret)
{
	json_object *drains;
	int status = client_ask(o->socket, "GET", "/v1/drains", &drains);

	if (status)
		return status;
	*ret = find(drains, what);
	json_object_put(drains);
	if (*ret)
		return 0;
	fprintf(stderr, "vipctl: %s is not drained any more: it was undrained, or it has ended\n",
		name_of(o, what));
	return 1;
}

/* Whether some VIP has no other backend. */
static bool is_used(json_object *drain)
{
	json_object *backends = get(drain, "backends");

	for (size_t i = 0; i < get_length(backends); i++)
		if (get_bool(json_object_array_get_idx(backends, i), "used"))
			return true;
	return false;
}

static bool has_used_primary(json_object *drain)
{
	FOR_ITEMS (b, get(drain, "backends"))
		if (get_bool(b, "used") && get_bool(b, "has_primary"))
			return true;
	return false;
}

/* As ask(), but gives other servers the time to take its names. */
static int ask_settled(const struct options *o, json_object *what, json_object **ret)
{
	nsec_t until = now_ns() + TAKEN_WITHIN;
	int status;

	while (!(status = ask(o, what, ret)) && has_used_primary(*ret) &&
		!distance_is_overdue(o->socket, until)) {
		json_object_put(STEAL(*ret));
		usleep(ASK_TAKEN_EVERY);
	}
	return status;
}

static void show_proxy(json_object *drain)
{
	if (!get_bool(get(drain, "drained"), "by_proxy"))
		return;
	printf("vipd on %s does not answer. The other nodes keep the drain until it does;\n"
	       "clients on that host itself are not moved.\n",
		get_text(drain, "node", "?"));
}

/* Negative: the drain has no such time. */
static double seconds_of(json_object *drain, const char *key)
{
	json_object *drained = get(drain, "drained");

	return get(drained, key) ? get_seconds(drained, key) : -1;
}

static void show_cut(json_object *drain)
{
	const char *but = is_used(drain) ? ", except where it still gets new ones" : "";
	double left = seconds_of(drain, "cut_in");
	char time[32];

	if (left > 0)
		printf("Its open connections will be cut in %s%s.\n", time_text(left, time), but);
	else if (left == 0)
		printf("Its open connections are cut now%s.\n", but);
}

static void show(const struct options *o, json_object *drain)
{
	json_object *backends = get(drain, "backends");
	static const char *const headings[] = {"VIP", "BACKEND", "CONNECTIONS", "NEW ONES"};
	double left = seconds_of(drain, "left");
	char time[32];
	struct columns *c;

	printf("%s is drained by %s%s%s.\n", name_of(o, drain),
		get_text(get(drain, "drained"), "by", "?"), left < 0 ? "" : " for ",
		left < 0 ? "" : time_text(left, time));
	show_cut(drain);
	show_proxy(drain);
	if (get_length(backends) == 0) {
		puts("No VIP has a backend there.");
		return;
	}
	c = columns_new(4, headings);
	columns_may_cut(c, 0);
	FOR_ITEMS (b, backends) {
		const char *vip = get_text(b, "vip", "?");

		columns_add(c, "%.*s%s", short_name(vip), vip, after_suffix(vip));
		add_endpoint(c, get_text(b, "address", "?"), get_int(b, "port"));
		columns_add(c, "%" PRId64, get_int(b, "connections"));
		columns_add(c, "%s", get_bool(b, "used") ? "yes" : "no");
		columns_style(c, get_bool(b, "used") ? STYLE_WARNING : STYLE_PLAIN);
	}
	columns_print(c, stdout, 0);
	if (is_used(drain))
		puts("Where it says yes, the VIP has no other backend that takes connections. "
		     "Start one "
		     "on\nanother node, or use --force to take this one out anyway. For a "
		     "primary, switch\nover first: --force ends its open connections.");
}

/* "12 connections left: redis.marathon:6379 10, web.marathon:80 2" */
static void show_left(json_object *drain)
{
	int64_t n = get_int(drain, "connections");
	int n_shown = 0;

	printf("%" PRId64 " connection%s left", n, plural(n));
	FOR_ITEMS (b, get(drain, "backends")) {
		const char *vip = get_text(b, "vip", "?");

		if (get_int(b, "connections") > 0)
			printf("%s%.*s%s %" PRId64, n_shown++ ? ", " : ": ", short_name(vip), vip,
				after_suffix(vip), get_int(b, "connections"));
	}
	putchar('\n');
	fflush(stdout);
}

static void show_pools(const char *heading, json_object *pools)
{
	for (size_t i = 0; i < get_length(pools); i++)
		printf("%s%s", i ? ", " : heading,
			json_object_get_string(json_object_array_get_idx(pools, i)));
	putchar('\n');
	fflush(stdout);
}

/* Returns whether pools that have left still have connections to wait for. No cut ends those, so the time of
 * --cut-after ends the wait. */
static bool awaits_pools(json_object *drain)
{
	return get_length(get(drain, "lingering_pools")) > 0 && seconds_of(drain, "cut_in") != 0;
}

static void show_end(json_object *drain)
{
	json_object *silent = get(drain, "not_answering"), *pools = get(drain, "lingering_pools");
	size_t n = get_length(silent);

	if (n > 0)
		printf("vipd does not answer on %s%s. Clients there may still use it, and are not "
		       "counted.\n",
			json_object_get_string(json_object_array_get_idx(silent, 0)),
			n > 1 ? " and other nodes" : "");
	if (get_length(pools) > 0)
		show_pools("The connections of these pools are not cut: ", pools);
	else
		puts(n > 0 ? "The other nodes have no connections left." : "No connections are left.");
}

/* Whether a host is silent, or has had no time to count since. *until is 0 at first. */
static bool awaits_count(const struct options *o, json_object *drain, nsec_t *until)
{
	json_object *silent = get(drain, "silent");

	if (get_length(silent) == 0)
		return now_ns() < *until;
	if (!o->json && now_ns() >= *until) {
		printf("Waiting for %s, which is silent and may have connections.\n",
			json_object_get_string(json_object_array_get_idx(silent, 0)));
		fflush(stdout);
	}
	*until = now_ns() + COUNTED_AFTER + distance_allowance(o->socket);
	return true;
}

/* Until no connection is left, and no pool that leaves. Replaces *drain. 0 or the exit status (told). */
static int wait_until_idle(const struct options *o, json_object *what, json_object **drain)
{
	int64_t shown = -1;
	bool pools_shown = o->json, lingering_shown = o->json;
	nsec_t counted = 0;
	int status = 0;

	while (awaits_count(o, *drain, &counted) || get_int(*drain, "connections") > 0 ||
		is_used(*drain) || get_length(get(*drain, "leaving_pools")) > 0 ||
		awaits_pools(*drain) || !drain_is_counted(o->socket, *drain)) {
		if (!o->json && get_int(*drain, "connections") != shown &&
			get_int(*drain, "connections") > 0)
			show_left(*drain);
		shown = get_int(*drain, "connections");
		if (!pools_shown && get_length(get(*drain, "leaving_pools")) > 0) {
			show_pools("Pools that are still leaving: ", get(*drain, "leaving_pools"));
			pools_shown = true;
		}
		if (!lingering_shown && awaits_pools(*drain)) {
			show_pools("Pools that have left, and may still have connections: ",
				get(*drain, "lingering_pools"));
			lingering_shown = true;
		}
		drain_pause(*drain);
		json_object_put(STEAL(*drain));
		status = ask(o, what, drain);
		if (status)
			return status;
		if (!o->json)
			disarm_answer(*drain);
	}
	if (!o->json)
		show_end(*drain);
	return 0;
}

/* --- the commands ---------------------------------------------------------- */

static int change(const struct options *o, const char *command, const struct drain_options *d,
	json_object **ret)
{
	AUTO_FREE char *by = operator_name();
	AUTO_FREE char *escaped = client_escape(by), *target = client_escape(d->target);
	AUTO_FREE char *cut = d->cut ? xasprintf("&cut_after=%lu", d->cut_after) : xstrdup("");
	AUTO_FREE char *path = xasprintf("/v1/%s?q=%s&by=%s&for=%lu&force=%d%s", command, target,
		escaped, d->seconds, d->force, cut);

	return client_ask(o->socket, "POST", path, ret);
}

int run_drain(const struct options *o, int argc, char **argv)
{
	struct drain_options d = {0};
	json_object *what = NULL, *drain = NULL;
	int status = parse(o, "drain", argc, argv, &d);

	if (!status) {
		tell_closing(o->socket, d.target, false);
		drain_warn_of_successors(o, d.target);
		status = change(o, "drain", &d, &what);
	}
	if (!status)
		status = ask_settled(o, what, &drain);
	if (!status && !o->json) {
		disarm_answer(drain);
		show(o, drain);
		fflush(stdout);
	}
	if (!status)
		drain_warn_of_servers(o, drain);
	if (!status && d.wait)
		status = wait_until_idle(o, what, &drain);
	if (!status && o->json) {
		json_object_object_add(drain, "unsaved", json_object_get(get(what, "unsaved")));
		print_json(drain);
	}
	if (!status)
		status = is_used(drain);
	json_object_put(drain);
	json_object_put(what);
	free(d.target);
	return status;
}

static void show_undrained(const struct options *o, json_object *what)
{
	AUTO_JSON json_object *drains = get(what, "backend") ? client_get(o->socket, "/v1/drains", "") : NULL;
	AUTO_JSON json_object *node = json_object_new_object(), *found = NULL;

	json_object_object_add(node, "node", json_object_get(get(what, "node")));
	found = find(drains, node);
	if (found)
		printf("%s stays drained with its node; vipctl undrain %s ends that.\n",
			name_of(o, what), name_of(o, node));
	else
		printf("%s is no longer drained.\n", name_of(o, what));
}

int run_undrain(const struct options *o, int argc, char **argv)
{
	struct drain_options d = {0};
	json_object *what = NULL;
	int status = parse(o, "undrain", argc, argv, &d);

	if (!status)
		status = change(o, "undrain", &d, &what);
	if (!status && o->json)
		print_json(what);
	else if (!status)
		show_undrained(o, what);
	json_object_put(what);
	free(d.target);
	return status;
}
