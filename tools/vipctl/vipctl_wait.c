/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl wait: the gate of a deployment. It returns when some backends are fit to serve, and changes nothing. */
#include <curl/curl.h>
#include <stdio.h>
#include <unistd.h>

#include "agent/base/disarm.h"
#include "agent/base/util.h"
#include "answer.h"
#include "client.h"
#include "host_names.h"
#include "ipvs/model.h"
#include "vipctl.h"

#define TIMEOUT_DEFAULT 60 /* s */
#define ASK_EVERY_US 100000
/* A backend must be fit for so long without a break. vipd may not have noticed yet that a program has restarted, and the other
 * nodes need a moment to use the new backend before the old one goes. */
#define STEADY_FOR NSEC_PER_SEC
/* A crashed backend must stay down for this long. Somebody may have started it just now, which vipd has not seen yet. */
#define DOWN_FOR (2 * NSEC_PER_SEC)
#define CONNECT_TIMEOUT_MS 3000L

/* Returns what vipd is asked about: `text`, with an address in place of a host's name or of nothing. NULL: it is wrong (told). */
static char *find_query(const struct options *o, const char *own, const char *text)
{
	if (*text == ':')
		return xasprintf(strchr(own, ':') ? "[%s]%s" : "%s%s", own, text);
	return strchr(text, ':') ? host_resolve_endpoint(o, text) : xstrdup(text);
}

/* vipd learns that a firewall is in the way only when clients fail, so this host tries a backend on another one itself. */
static bool is_reachable(json_object *vip, json_object *backend)
{
	char buf[ENDPOINT_STRLEN];
	AUTO_FREE char *url = xasprintf("http://%s/", get_endpoint(backend, buf));
	CURL *easy;
	CURLcode code;

	if (get_bool(backend, "local") || str_equal(get_text(vip, "protocol", ""), "udp"))
		return true;
	easy = curl_easy_init();
	if (!easy)
		abort();
	curl_easy_setopt(easy, CURLOPT_URL, url);
	curl_easy_setopt(easy, CURLOPT_NOPROXY, "*");
	curl_easy_setopt(easy, CURLOPT_CONNECT_ONLY, 1L);
	curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_TIMEOUT_MS);
	code = curl_easy_perform(easy);
	curl_easy_cleanup(easy);
	return code == CURLE_OK;
}

static char *describe(json_object *vip, json_object *backend, const char *problem, const char *fix)
{
	char buf[ENDPOINT_STRLEN];

	return xasprintf("%s of %s: %s%s%s", get_endpoint(backend, buf), get_text(vip, "vip", "?"),
		problem, fix ? ". Fix: " : "", str_or(fix, ""));
}

/*
 * Returns why a backend in `vips` is not fit, or NULL if all are; caller frees. A name has a VIP for each address family, and an
 * instance is fit if it is so in one of them. With `connects`, this host must also reach it.
 */
static char *find_cause(json_object *vips, bool connects)
{
	AUTO_JSON json_object *causes = json_object_new_object();
	struct json_object_iter i;

	FOR_ITEMS (vip, vips)
		FOR_ITEMS (b, get(vip, "backends")) {
			const char *problem = get_text(b, "problem", NULL),
				   *fix = get_text(b, "fix", NULL);
			AUTO_FREE char *key = xasprintf("%s %s %s %s", get_text(vip, "vip", ""),
				get_text(vip, "protocol", ""), get_text(b, "task", ""),
				get_text(b, "port", ""));
			AUTO_FREE char *cause = NULL;
			json_object *earlier = NULL;

			if (json_object_object_get_ex(causes, key, &earlier) && !earlier)
				continue;
			if (!problem && connects && !is_reachable(vip, b)) {
				problem = "this host cannot connect to it";
				fix = "look for a firewall or a missing route between the two "
				      "hosts";
			}
			if (problem)
				cause = describe(vip, b, problem, fix);
			if (!problem || !earlier)
				put_string(causes, key, cause);
		}
	json_object_object_foreachC (causes, i)
		if (i.val)
			return xstrdup(json_object_get_string(i.val));
	return NULL;
}

static bool has_heir(json_object *vips, json_object *crashed)
{
	FOR_ITEMS (vip, vips)
		FOR_ITEMS (b, get(vip, "backends"))
			if (!get(b, "stays_down") &&
				get_int(b, "port") == get_int(crashed, "port") &&
				str_equal(get_text(b, "address", ""),
					get_text(crashed, "address", "")))
				return true;
	return false;
}

/* A port means the backend that has it now, and not one of another VIP that has crashed there. */
static void drop_former(json_object *vips)
{
	FOR_ITEMS (vip, vips) {
		json_object *list = get(vip, "backends");

		for (size_t i = get_length(list); i-- > 0;)
			if (get(json_object_array_get_idx(list, i), "stays_down") &&
				has_heir(vips, json_object_array_get_idx(list, i)))
				json_object_array_del_idx(list, i, 1);
	}
}

static bool has_backends(json_object *vips)
{
	FOR_ITEMS (vip, vips)
		if (get_length(get(vip, "backends")) > 0)
			return true;
	return false;
}

/* Returns why vipd has no backend by this name. Caller frees. */
static char *explain_absence(const struct options *o, const char *query)
{
	AUTO_JSON json_object *list = client_get(o->socket, "/v1/why?q=", query);

	FOR_ITEMS (one, list)
		if (str_equal(get_text(one, "kind", ""), "rejected") && get(one, "problem"))
			return xasprintf("%s: %s", query, get_text(one, "problem", ""));
	return xasprintf(
		"%s is no backend of any VIP: it has not started, has ended, or offers nothing",
		query);
}

struct obstacle {
	char *cause;     /* NULL if the backends are fit. */
	bool stays_down; /* The cause is a crashed backend that nothing will restart. */
};

static void obstacle_done(struct obstacle *x)
{
	free(x->cause);
	*x = (struct obstacle){};
}

/* Asks once, and adds to *x. Returns the exit status if the query is wrong (told). */
static int look(const struct options *o, const char *query, bool connects, struct obstacle *x)
{
	AUTO_JSON json_object *vips = client_get(o->socket, "/v1/table?brief=wait&q=", query);

	if (get_length(vips) && get_bool(json_object_array_get_idx(vips, 0), "is_meant")) {
		fprintf(stderr,
			"vipctl wait: %s is a VIP, which an old instance may serve; name the new "
			"backend, as in :8081\n",
			query);
		return STATUS_USAGE;
	}
	drop_former(vips);
	FOR_ITEMS (vip, vips)
		FOR_ITEMS (b, get(vip, "backends"))
			if (get_bool(b, "stays_down") && !x->stays_down) {
				free(x->cause);
				*x = (struct obstacle){describe(vip, b, get_text(b, "problem", "?"),
							       get_text(b, "fix", NULL)),
					true};
			}
	if (x->cause)
		return 0;
	if (!vips)
		x->cause = xasprintf("vipd does not answer at %s", o->socket);
	else
		x->cause =
			has_backends(vips) ? find_cause(vips, connects) : explain_absence(o, query);
	return 0;
}

/* Waits until all queries are fit together, or waiting cannot help. Returns as look(). */
static int wait_for(
	const struct options *o, json_object *queries, nsec_t deadline, struct obstacle *x)
{
	nsec_t fit_since = 0, down_since = 0;

	for (;; usleep(ASK_EVERY_US)) {
		bool is_last = fit_since && now_ns() >= fit_since + STEADY_FOR;

		obstacle_done(x);
		FOR_ITEMS (query, queries) {
			int status = look(o, json_object_get_string(query), is_last, x);

			if (status)
				return status;
		}
		fit_since = x->cause ? 0 : fit_since ?: now_ns();
		down_since = x->stays_down ? down_since ?: now_ns() : 0;
		if (down_since && now_ns() >= down_since + DOWN_FOR)
			return 0;
		if (x->cause ? now_ns() >= deadline : is_last)
			return 0;
	}
}

/* Adds a query for each backend in the arguments. Returns 0 or the exit status (told). */
static int parse(const struct options *o, int argc, char **argv, json_object *queries,
	unsigned long *timeout)
{
	AUTO_JSON json_object *daemon = NULL;
	int status = client_ask(o->socket, "GET", "/v1/status", &daemon);

	if (status)
		return status;
	for (int i = 0; i < argc; i++) {
		AUTO_FREE char *query = NULL;
		CLEANUP(obstacle_done) struct obstacle ignored = {};

		if (strncmp(argv[i], "--timeout=", 10) == 0) {
			if (parse_time(argv[i] + 10, timeout))
				continue;
			fputs("vipctl wait: --timeout is a time such as 30s or 5m\n", stderr);
			return STATUS_USAGE;
		}
		if (!*argv[i]) {
			fputs("vipctl wait: the name of a backend is empty\n", stderr);
			return STATUS_USAGE;
		}
		/* A VIP's name would be taken for a host's. */
		if (look(o, argv[i], false, &ignored) != 0)
			return STATUS_USAGE;
		query = find_query(o, get_main_address(get(daemon, "node"), ""), argv[i]);
		if (!query)
			return STATUS_FAILED;
		put_append(queries, query);
	}
	return 0;
}

int run_wait(const struct options *o, int argc, char **argv)
{
	AUTO_JSON json_object *queries = json_object_new_array(),
			      *answer = json_object_new_object();
	CLEANUP(obstacle_done) struct obstacle x = {};
	unsigned long timeout = TIMEOUT_DEFAULT;
	int status = parse(o, argc, argv, queries, &timeout);

	if (!status)
		status = wait_for(o, queries, now_ns() + timeout * NSEC_PER_SEC, &x);
	if (status)
		return status;
	put_bool(answer, "ready", !x.cause);
	put_string(answer, "problem", x.cause);
	if (o->json)
		print_json(answer);
	else if (x.stays_down)
		fprintf(stderr, "vipctl: not ready, and nothing will restart it: %s\n",
			disarm(x.cause));
	else if (x.cause)
		fprintf(stderr, "vipctl: not ready after %lu s: %s\n", timeout, disarm(x.cause));
	else
		puts("Ready.");
	return x.cause != NULL;
}
