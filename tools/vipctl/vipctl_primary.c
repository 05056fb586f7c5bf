/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl primary shows which database server a VIP uses as the primary, and lets an operator choose another one. */
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "agent/base/util.h"
#include "answer.h"
#include "client.h"
#include "distance.h"
#include "host_names.h"
#include "show.h"
#include "vipctl.h"

/*
 * How long to retry making a server the primary. One that was just promoted passes its health check within this time.
 */
#define CHECKED_WITHIN (3 * NSEC_PER_SEC)
#define ASK_EVERY_US 200000

static void show_holder(json_object *name)
{
	const char *vip = get_text(name, "vip", "?"), *holder = get_text(name, "holder", NULL);
	const char *by = get_text(name, "by", NULL);
	char time[32];

	if (!holder) {
		printf("%s: no single server has the name.\n", vip);
		return;
	}
	printf("%s: %s has the name", vip, holder);
	if (get_seconds(name, "since") >= 0)
		printf(", for %s", time_text(get_seconds(name, "since"), time));
	printf("%s%s (term %" PRId64 "%s).\n", by ? ", by order of " : "", str_or(by, ""),
		get_int(name, "term"),
		strcmp(get_text(name, "primary", ""), "any") == 0 ? "; primary = any" : "");
}

static void add_server(struct columns *c, json_object *s)
{
	const char *output = get_text(s, "output", NULL);
	bool barred = get_text(s, "barred", NULL);
	const char *claim = "may take it";

	if (get_bool(s, "holds"))
		claim = "has it";
	else if (barred)
		claim = "barred";
	columns_add(c, "%s", get_text(s, "host", "-"));
	add_endpoint(c, get_text(s, "address", "?"), get_int(s, "port"));
	columns_add(c, "%s%s", claim, get_bool(s, "drained") ? ", drained" : "");
	columns_style(c, barred ? STYLE_WARNING : STYLE_PLAIN);
	columns_add(c, "%s%s%s%s", get_text(s, "check", "?"),
		get_bool(s, "vipd_answers") ? "" : " (its vipd does not answer)",
		output ? ": " : "", str_or(output, ""));
}

static void show_servers(json_object *servers)
{
	static const char *const headings[] = {"HOST", "SERVER", "THE NAME", "CHECK"};
	struct columns *c = columns_new(ARRAY_SIZE(headings), headings);

	columns_may_cut(c, 3);
	for (size_t i = 0; i < get_length(servers); i++)
		add_server(c, json_object_array_get_idx(servers, i));
	columns_print(c, stdout, 2);
	FOR_ITEMS (s, servers)
		if (get_text(s, "barred", NULL))
			printf("%s is barred: it %s.\n", get_text(s, "address", "?"),
				get_text(s, "barred", ""));
}

static void show(json_object *name)
{
	disarm_answer(name);
	show_holder(name);
	show_servers(get(name, "servers"));
	if (get_text(name, "problem", NULL))
		printf("PROBLEM: it %s\nFix: %s\n", get_text(name, "text", "?"),
			get_text(name, "fix", "?"));
}

/*
 * Warns and returns true if vipd gets no news from other nodes, in which case the primary that it shows may be
 * outdated.
 */
static bool tell_no_news(const struct options *o)
{
	AUTO_JSON json_object *status = client_get(o->socket, "/v1/status", "");

	FOR_ITEMS (p, get(get(status, "problems"), "list"))
		if (strcmp(get_text(p, "id", ""), "no-news") == 0) {
			fprintf(stderr, "vipctl: %s\n", get_text(p, "text", "?"));
			return true;
		}
	return false;
}

static int list(const struct options *o, const char *name)
{
	AUTO_FREE char *q = client_escape(name);
	AUTO_FREE char *path = xasprintf("/v1/primaries?q=%s", q);
	AUTO_JSON json_object *names = NULL;
	int status = client_ask(o->socket, "GET", path, &names);

	if (status)
		return status;
	status = tell_no_news(o);
	if (o->json)
		print_json(names);
	for (size_t i = 0; i < get_length(names); i++) {
		status |= get_text(json_object_array_get_idx(names, i), "problem", NULL) != NULL;
		if (!o->json && i)
			putchar('\n');
		if (!o->json)
			show(json_object_array_get_idx(names, i));
	}
	if (!get_length(names) && *name) {
		fprintf(stderr,
			"vipctl: %s is no VIP with the option primary; vipctl primary lists them\n",
			name);
		status = 1;
	} else if (!get_length(names) && !o->json) {
		puts("No VIP has the option primary.");
	}
	return status;
}

static int give(const struct options *o, const char *name, const char *server)
{
	AUTO_FREE char *target = host_resolve_endpoint(o, server), *who = operator_name();
	AUTO_FREE char *q = client_escape(name), *by = client_escape(who);
	AUTO_FREE char *to = client_escape(str_or(target, ""));
	AUTO_FREE char *path = xasprintf("/v1/primary?q=%s&server=%s&by=%s", q, to, by);
	nsec_t until = now_ns() + CHECKED_WITHIN;
	AUTO_JSON json_object *answer = NULL;
	int status;

	if (!target)
		return 1;
	while (!distance_is_overdue(o->socket, until) &&
		client_try(o->socket, "POST", path, &answer) == -EREMOTEIO)
		usleep(ASK_EVERY_US);
	json_object_put(STEAL(answer));
	/*
	 * Repeat the request, this time printing any error. That is harmless if the server has already become the
	 * primary.
	 */
	status = client_ask(o->socket, "POST", path, &answer);
	if (!status && o->json)
		print_json(answer);
	else if (!status)
		show(answer);
	return status;
}

int run_primary(const struct options *o, int argc, char **argv)
{
	return argc == 2 ? give(o, argv[0], argv[1]) : list(o, argc ? argv[0] : "");
}
