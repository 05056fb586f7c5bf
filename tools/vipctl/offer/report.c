/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/offer/report.h"

#include "agent/base/util.h"
#include "agent/sources/services/database.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/client.h"
#include "tools/vipctl/pool_state.h"
#include "tools/vipctl/style.h"

/*
 * The pause before each query about the new service. The first query waits too, because vipd needs 20 ms to notice that
 * the service's file has changed.
 */
#define PAUSE_US 200000
/* How long to wait for a service to listen and pass its health check. */
#define START_WAIT (2 * NSEC_PER_SEC)
/* How long to wait for a busy vipd to read the service's file and test its port. */
#define READ_WAIT (10 * NSEC_PER_SEC)

enum outcome {
	OUTCOME_NO_VIPD,
	OUTCOME_UNREAD,
	OUTCOME_REFUSED,
	OUTCOME_UNCHECKED,
	OUTCOME_NOT_READY,
	OUTCOME_WORKS,
};

static void put_cause(json_object *report, const char *problem, const char *fix)
{
	put_string(report, "problem", problem);
	put_string(report, "fix", fix);
}

static json_object *find_backend(json_object *vip, const char *id, uint16_t port)
{
	FOR_ITEMS (b, get(vip, "backends"))
		if (strcmp(get_text(b, "task", ""), id) == 0 && get_int(b, "port") == port)
			return b;
	return NULL;
}

static enum outcome judge(json_object *vip, json_object *backend)
{
	const char *state = get_text(vip, "state", "");

	if (!backend || strcmp(state, "unused") == 0)
		return OUTCOME_UNREAD;
	if (get(backend, "refused") || strcmp(state, "refused") == 0 ||
		strcmp(state, "conflict") == 0)
		return OUTCOME_REFUSED;
	if (strcmp(state, "pending") == 0 ||
		strcmp(get_text(backend, "listening", ""), "new, not checked yet") == 0)
		return OUTCOME_UNCHECKED;
	if (get(backend, "problem") || strcmp(state, "programmed") != 0)
		return OUTCOME_NOT_READY;
	return OUTCOME_WORKS;
}

/* Sets "disputed" in the report if another backend of the VIP differs in an option on which all must agree. */
static void look_at_others(
	json_object *vip, json_object *self, const struct backend_options *own, json_object *report)
{
	FOR_ITEMS (b, get(vip, "backends")) {
		const char *text = get_text(b, "options", "");
		struct backend_options other = options_parse(text, strlen(text));

		if (b != self && other.primary != own->primary)
			put_string(report, "disputed", "--primary");
		else if (b != self && !get(report, "disputed") &&
			 (other.affinity != own->affinity || other.prefer != own->prefer))
			put_string(report, "disputed", "--affinity or --prefer");
	}
}

/*
 * Finds the service in vipd's table, fills in the report, and returns how far the service has got. A name has an IPv4
 * and an IPv6 VIP; the one with the better outcome counts.
 */
static enum outcome look_at_table(
	json_object *table, const char *id, const struct offered *service, json_object *report)
{
	enum outcome best = OUTCOME_UNREAD;

	FOR_ITEMS (vip, table) {
		json_object *backend = find_backend(vip, id, service->port);
		enum outcome outcome = judge(vip, backend);

		if (outcome <= best)
			continue;
		best = outcome;
		look_at_others(vip, backend, &service->options, report);
		put_int(report, "usable", (uint64_t)get_int(vip, "usable"));
		put_int(report, "backends", get_length(get(vip, "backends")));
		put_string(report, "resting", get_text(backend, "resting", NULL));
		put_string(report, "standing", get_standing(vip));
		if (outcome == OUTCOME_WORKS)
			put_cause(report, NULL, NULL);
		else
			put_cause(report,
				get_text(backend, "problem", get_text(vip, "reason", NULL)), NULL);
	}
	return best;
}

/*
 * Puts the service's problem and its fix into the report as `vipctl why` gives them, with more details than the table
 * of VIPs has. Returns false if `why` knows no problem of this kind.
 */
static bool look_at_why(
	const struct options *o, const char *id, const char *kind, json_object *report)
{
	AUTO_JSON json_object *list = client_get(o->socket, "/v1/why?q=", id);

	FOR_ITEMS (one, list)
		if (strcmp(get_text(one, "kind", ""), kind) == 0 && get(one, "problem")) {
			put_cause(report, get_text(one, "problem", ""), get_text(one, "fix", NULL));
			return true;
		}
	return false;
}

/*
 * Returns the outcome for a database server that is not the primary, from the result of its health check. The table of
 * VIPs cannot tell: while there is a primary, it shows every other server as a standby, even a broken one.
 */
static enum outcome look_at_role(
	const struct options *o, const struct kept_offer *k, json_object *report)
{
	AUTO_JSON json_object *names = client_get(o->socket, "/v1/primaries?q=", k->vip);
	json_object *servers =
		get_length(names) ? get(json_object_array_get_idx(names, 0), "servers") : NULL;
	char address[IP_ADDR_STRLEN];

	ip_addr_format(k->service->address.family ? &k->service->address : &k->node, address);
	FOR_ITEMS (s, servers) {
		const char *check = get_text(s, "check", "");
		bool fails = strcmp(check, "fails") == 0;

		if (strcmp(get_text(s, "address", ""), address) != 0 ||
			get_int(s, "port") != k->service->port ||
			(!fails && strcmp(check, "no result") != 0))
			continue;
		put_string(report, "resting", NULL);
		put_cause(report, get_text(s, "output", "its check has not passed"), NULL);
		return fails ? OUTCOME_NOT_READY : OUTCOME_UNCHECKED;
	}
	return OUTCOME_WORKS;
}

static bool look_at_mistakes(json_object *status, const char *path, json_object *report)
{
	FOR_ITEMS (one, get(get(status, "service_files"), "mistakes"))
		if (strcmp(get_text(one, "file", ""), path) == 0) {
			put_cause(report, get_text(one, "text", NULL),
				"offer it with other options, or withdraw it");
			return true;
		}
	return false;
}

/*
 * Returns OUTCOME_NOT_READY if the service counts as working, but its latest check has not passed. A service whose
 * check was changed keeps its old result until the new check has failed three times.
 */
static enum outcome look_at_check(
	json_object *status, const struct offered *service, json_object *report)
{
	AUTO_FREE char *key = xasprintf("%s:%u", service->name, service->port);
	const char *doubt = get_text(get(get(status, "service_files"), "doubts"), key, NULL);
	AUTO_FREE char *problem = doubt ? xasprintf("its check has not passed: %s", doubt) : NULL;

	if (doubt)
		put_cause(
			report, problem, "correct --check; after three failures it is not usable");
	return doubt ? OUTCOME_NOT_READY : OUTCOME_WORKS;
}

/* Sets "displaces" in the report if services of other owners have lost their name to this one. */
static void look_at_displaced(json_object *status, const struct kept_offer *k, json_object *report)
{
	AUTO_FREE char *name = xstrndup(k->vip, (size_t)(strrchr(k->vip, ':') - k->vip));
	json_object *list = json_object_new_array();

	json_object_object_add(report, "displaces", list);
	FOR_ITEMS (p, get(get(status, "problems"), "list")) {
		const char *object = get_text(p, "object", "");

		if (strcmp(get_text(p, "id", ""), "name-taken") == 0 &&
			(strcmp(object, name) == 0 || strcmp(object, k->service->host) == 0))
			json_object_array_add(list, json_object_get(get(p, "text")));
	}
}

static enum outcome look(const struct options *o, const struct kept_offer *k, json_object *report)
{
	AUTO_FREE char *id =
		offered_task(&(struct offered_list){.address = k->node}, k->service->name);
	AUTO_JSON json_object *table =
		k->node.family ? client_get(o->socket, "/v1/table?q=", k->vip) : NULL;
	AUTO_JSON json_object *status = table ? client_get(o->socket, "/v1/status", "") : NULL;
	enum outcome outcome;

	json_object_object_add(report, "standing", NULL);
	json_object_object_add(report, "usable", NULL);
	json_object_object_add(report, "backends", NULL);
	json_object_object_add(report, "resting", NULL);
	json_object_object_add(report, "disputed", NULL);
	look_at_displaced(status, k, report);
	if (!status) {
		put_cause(report, "vipd does not answer; it offers the service as soon as it runs",
			"run vipctl init or vipctl join if this host is in no cluster yet, else "
			"vipctl doctor");
		return OUTCOME_NO_VIPD;
	}
	put_cause(
		report, "vipd has not taken the file yet", "vipctl status says what it waits for");
	outcome = look_at_table(table, id, k->service, report);
	/* vipd keeps using the last good version of a service file with a mistake, so ignore `outcome` then. */
	if (look_at_mistakes(status, k->path, report))
		return OUTCOME_REFUSED;
	if (outcome == OUTCOME_UNREAD)
		return look_at_why(o, id, "rejected", report) ? OUTCOME_REFUSED : outcome;
	if (outcome != OUTCOME_WORKS)
		(void)look_at_why(o, id, "backend", report);
	else if (get(report, "resting") && k->check && database_is_named(k->check))
		outcome = look_at_role(o, k, report);
	else
		outcome = look_at_check(status, k->service, report);
	return outcome;
}

static bool is_final(enum outcome outcome, nsec_t waited)
{
	if (outcome == OUTCOME_WORKS || outcome == OUTCOME_NO_VIPD)
		return true;
	return waited >=
	       (outcome == OUTCOME_UNREAD || outcome == OUTCOME_UNCHECKED ? READ_WAIT : START_WAIT);
}

static void show(json_object *report, enum outcome outcome)
{
	int64_t n = get_int(report, "backends");

	printf("%s %s\n", get_bool(report, "changed") ? "Wrote" : "No change in",
		get_text(report, "file", "?"));
	printf("%s", get_text(report, "vip", "?"));
	if (outcome == OUTCOME_REFUSED)
		printf(" is refused");
	else if (n && get_int(report, "usable") && standing_style(report) == STYLE_BAD)
		printf(" is %s", get_standing(report));
	else if (n)
		printf(", %" PRId64 " of %" PRId64 " backend%s usable", get_int(report, "usable"),
			n, plural(n));
	else
		printf(" is not offered yet");
	if (get(report, "resting"))
		printf("; this host rests (%s)", get_text(report, "resting", "?"));
	putchar('\n');
	if (get(report, "problem")) {
		printf("This host: ");
		text_wrap(stdout, get_text(report, "problem", "?"), 11);
	}
	if (get(report, "fix")) {
		printf("Fix:       ");
		text_wrap(stdout, get_text(report, "fix", "?"), 11);
	}
}

static void tell_warnings(const struct kept_offer *k, json_object *report)
{
	if (get(report, "disputed"))
		tell_lines("warning: the hosts of %s now disagree about %s; give all the same",
			k->vip, get_text(report, "disputed", "?"));
	FOR_ITEMS (text, get(report, "displaces"))
		tell_lines("warning: %s; they get no clients while this offer lasts. To undo it, "
			   "withdraw the offer",
			json_object_get_string(text));
}

int offer_report(const struct options *o, const struct kept_offer *k)
{
	AUTO_JSON json_object *report = json_object_new_object();
	nsec_t start = now_ns();
	enum outcome outcome;

	put_string(report, "file", k->path);
	json_object_object_add(report, "changed", json_object_new_boolean(k->changed));
	put_string(report, "vip", k->vip);
	do {
		usleep(PAUSE_US);
		outcome = look(o, k, report);
	} while (!is_final(outcome, now_ns() - start));
	if (o->json) {
		print_json(report);
	} else {
		disarm_answer(report);
		show(report, outcome);
	}
	fflush(stdout);
	tell_warnings(k, report);
	return outcome == OUTCOME_REFUSED || outcome == OUTCOME_UNREAD;
}

void offer_warn(const struct options *o, const struct kept_offer *k)
{
	AUTO_JSON json_object *report = json_object_new_object();
	nsec_t deadline = now_ns() + (k->check ? START_WAIT : OFFER_WAIT_MS * NSEC_PER_MSEC);
	useconds_t pause = k->check ? PAUSE_US : PAUSE_US / 4;
	enum outcome outcome;
	bool fails;

	/* Keep asking even if vipd refuses the service: it may not have read the new version of its file yet. */
	do {
		usleep(pause);
		pause = PAUSE_US;
		outcome = look(o, k, report);
		fails = outcome == OUTCOME_REFUSED ||
			(k->check &&
				(outcome == OUTCOME_UNCHECKED || outcome == OUTCOME_NOT_READY));
	} while ((fails || outcome == OUTCOME_UNREAD) && now_ns() < deadline);
	disarm_answer(report);
	if (fails)
		fprintf(stderr, "vipctl: warning: %s is %s: %s\nFix: %s\n", k->vip,
			outcome == OUTCOME_REFUSED ? "refused" : "offered, but not ready",
			get_text(report, "problem", "?"),
			get_text(report, "fix", "see vipctl why"));
	tell_warnings(k, report);
}
