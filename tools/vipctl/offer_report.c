/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "offer_report.h"

#include "agent/base/util.h"
#include "answer.h"
#include "client.h"
#include "style.h"

/* Between two looks, and before the first: vipd needs 20 ms to notice that it has read an older file. */
#define PAUSE_US 200000
/* For a service to listen and pass its check. */
#define START_WAIT (2 * NSEC_PER_SEC)
/* For a busy vipd to read the file and look at the port. */
#define READ_WAIT (10 * NSEC_PER_SEC)

enum outcome {
	OUTCOME_NO_VIPD,
	OUTCOME_UNREAD,
	OUTCOME_REFUSED,
	OUTCOME_UNCHECKED,
	OUTCOME_NOT_READY,
	OUTCOME_WORKS,
};

static void put_text(json_object *report, const char *key, const char *text)
{
	json_object_object_add(report, key, text ? json_object_new_string(text) : NULL);
}

static void put_cause(json_object *report, const char *problem, const char *fix)
{
	put_text(report, "problem", problem);
	put_text(report, "fix", fix);
}

static void put_answer(json_object **answer)
{
	json_object_put(*answer);
}

/* NULL: no answer. */
static json_object *ask(const struct options *o, const char *route, const char *query)
{
	AUTO_FREE char *escaped = client_escape(query);
	AUTO_FREE char *path = xasprintf("%s%s", route, escaped);
	json_object *answer = NULL;

	return client_try(o->socket, "GET", path, &answer) == 0 ? answer : NULL;
}

static json_object *find_backend(json_object *vip, const char *id, uint16_t port)
{
	json_object *backends = get(vip, "backends");

	for (size_t i = 0; i < get_length(backends); i++) {
		json_object *b = json_object_array_get_idx(backends, i);

		if (strcmp(get_text(b, "task", ""), id) == 0 && get_int(b, "port") == port)
			return b;
	}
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
	return get(backend, "problem") || strcmp(state, "programmed") != 0 ? OUTCOME_NOT_READY
									   : OUTCOME_WORKS;
}

/* A name has an IPv4 and an IPv6 VIP; the one that is further counts. */
static enum outcome look_at_table(
	json_object *table, const char *id, uint16_t port, json_object *report)
{
	enum outcome best = OUTCOME_UNREAD;

	for (size_t i = 0; i < get_length(table); i++) {
		json_object *vip = json_object_array_get_idx(table, i);
		json_object *backend = find_backend(vip, id, port);
		enum outcome outcome = judge(vip, backend);

		if (outcome <= best)
			continue;
		best = outcome;
		json_object_object_add(
			report, "usable", json_object_new_int64(get_int(vip, "usable")));
		json_object_object_add(report, "backends",
			json_object_new_int64((int64_t)get_length(get(vip, "backends"))));
		put_text(report, "resting", get_text(backend, "resting", NULL));
		if (outcome == OUTCOME_WORKS)
			put_cause(report, NULL, NULL);
		else
			put_cause(report,
				get_text(backend, "problem", get_text(vip, "reason", NULL)), NULL);
	}
	return best;
}

/* Takes the words of `vipctl why`, which has more details, and the fix. False: it knows of no problem of this service. */
static bool look_at_why(
	const struct options *o, const char *id, const char *kind, json_object *report)
{
	json_object *list = ask(o, "/v1/why?q=", id);
	bool found = false;

	for (size_t i = 0; i < get_length(list) && !found; i++) {
		json_object *one = json_object_array_get_idx(list, i);

		found = strcmp(get_text(one, "kind", ""), kind) == 0 && get(one, "problem");
		if (found)
			put_cause(
				report, get_text(one, "problem", NULL), get_text(one, "fix", NULL));
	}
	json_object_put(list);
	return found;
}

/* Beside a holder, every server rests as a standby, whatever its check says. */
static enum outcome look_at_role(
	const struct options *o, const struct kept_offer *k, json_object *report)
{
	CLEANUP(put_answer) json_object *names = ask(o, "/v1/primaries?q=", k->vip);
	json_object *servers =
		get_length(names) ? get(json_object_array_get_idx(names, 0), "servers") : NULL;
	char address[IP_ADDR_STRLEN];

	ip_addr_format(k->service->address.family ? &k->service->address : &k->node, address);
	for (size_t i = 0; i < get_length(servers); i++) {
		json_object *s = json_object_array_get_idx(servers, i);
		const char *check = get_text(s, "check", "");
		bool fails = strcmp(check, "fails") == 0;

		if (strcmp(get_text(s, "address", ""), address) != 0 ||
			get_int(s, "port") != k->service->port ||
			(!fails && strcmp(check, "no result") != 0))
			continue;
		put_text(report, "resting", NULL);
		put_cause(report, get_text(s, "output", "its check has not passed"), NULL);
		return fails ? OUTCOME_NOT_READY : OUTCOME_UNCHECKED;
	}
	return OUTCOME_WORKS;
}

static bool look_at_mistakes(json_object *status, const char *path, json_object *report)
{
	json_object *list = get(get(status, "service_files"), "mistakes");
	bool found = false;

	for (size_t i = 0; i < get_length(list) && !found; i++) {
		json_object *one = json_object_array_get_idx(list, i);

		found = strcmp(get_text(one, "file", ""), path) == 0;
		if (found)
			put_cause(report, get_text(one, "text", NULL),
				"offer it with other options, or withdraw it");
	}
	return found;
}

static enum outcome look(const struct options *o, const struct kept_offer *k, json_object *report)
{
	AUTO_FREE char *id =
		offered_task(&(struct offered_list){.address = k->node}, k->service->name);
	CLEANUP(put_answer) json_object *status = k->node.family ? ask(o, "/v1/status", "") : NULL;
	CLEANUP(put_answer) json_object *table = status ? ask(o, "/v1/table?q=", k->vip) : NULL;
	enum outcome outcome;

	json_object_object_add(report, "usable", NULL);
	json_object_object_add(report, "backends", NULL);
	json_object_object_add(report, "resting", NULL);
	if (!status) {
		put_cause(report, "vipd does not answer; it offers the service as soon as it runs",
			"run vipctl init or vipctl join if this host is in no cluster yet, else "
			"vipctl doctor");
		return OUTCOME_NO_VIPD;
	}
	put_cause(
		report, "vipd has not taken the file yet", "vipctl status says what it waits for");
	outcome = look_at_table(table, id, k->service->port, report);
	/* With a mistake, the table has the last good version. */
	if (look_at_mistakes(status, k->path, report))
		return OUTCOME_REFUSED;
	if (outcome == OUTCOME_UNREAD)
		return look_at_why(o, id, "rejected", report) ? OUTCOME_REFUSED : outcome;
	if (outcome != OUTCOME_WORKS)
		(void)look_at_why(o, id, "backend", report);
	else if (get(report, "resting") && k->is_database)
		outcome = look_at_role(o, k, report);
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

int offer_report(const struct options *o, const struct kept_offer *k)
{
	json_object *report = json_object_new_object();
	nsec_t start = now_ns();
	enum outcome outcome;

	put_text(report, "file", k->path);
	json_object_object_add(report, "changed", json_object_new_boolean(k->changed));
	put_text(report, "vip", k->vip);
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
	json_object_put(report);
	return outcome == OUTCOME_REFUSED || outcome == OUTCOME_UNREAD;
}

void offer_warn(const struct options *o, const struct kept_offer *k)
{
	CLEANUP(put_answer) json_object *report = json_object_new_object();
	nsec_t deadline = now_ns() + OFFER_WAIT_MS * NSEC_PER_MSEC;
	enum outcome outcome = OUTCOME_UNREAD;

	/* A refusal may be that of an older file. */
	for (useconds_t pause = PAUSE_US / 4;
		(outcome == OUTCOME_UNREAD || outcome == OUTCOME_REFUSED) && now_ns() < deadline;
		pause = PAUSE_US) {
		usleep(pause);
		outcome = look(o, k, report);
	}
	if (outcome != OUTCOME_REFUSED)
		return;
	disarm_answer(report);
	fprintf(stderr, "vipctl: warning: %s is refused: %s\nFix: %s\n", k->vip,
		get_text(report, "problem", "?"), get_text(report, "fix", "see vipctl why"));
}
