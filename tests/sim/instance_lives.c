/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "instance_lives.h"

#include "agent/sources/services/instances.h"

constexpr int N_STEPS = 80;

struct lives {
	unsigned int random;
	nsec_t now;
	uint64_t n_ids;
	struct instances all;
	const char *broken;

	/* The database. A run is one start of the server, and has one socket. */
	uint64_t run, position;
	bool is_asked;
	uint64_t asked_run;
	uint64_t passed_run; /* The run that the last pass was about; 0 after a boot. */
	bool has_failed;     /* Since that pass, the server has said no, or its port has closed. */
	uint64_t first_run,
		first_position; /* The position at the first pass of the latest run that has passed. */

	/* The container. `told_start` is the last start that its runtime has told. */
	uint64_t start, told_start;
	bool runs, is_heard;
	bool is_lost; /* vipd has had the chance to see that the told port may be another service's. */

	/* The unit. */
	uint64_t offer, asked_offer, crashed_offer;
};

static int draw(struct lives *l, int n)
{
	return rand_r(&l->random) % n;
}

static void promise(struct lives *l, bool holds, const char *text)
{
	if (!holds && !l->broken)
		l->broken = text;
}

static struct instance *find(const struct lives *l, const char *name)
{
	EACH_INSTANCE (in, &l->all)
		if (strcmp(in->wanted.name, name) == 0)
			return in;
	abort();
}

static void deliver(struct lives *l, const char *name, struct instance_event e)
{
	(void)instance_take(find(l, name), &e, (struct event_time){l->now});
}

static struct offered told(const struct lives *l, const char *name)
{
	return instance_tell(find(l, name));
}

/* ---- readings ---- */

static void look_at_socket(struct lives *l)
{
	deliver(l, "db", (struct instance_event){ON_SOCKET, .socket = l->run});
}

static void take_reading(struct lives *l, struct offered *list, size_t n, bool are_tagged)
{
	struct instances ended =
		instances_read(&l->all, &(struct offered_list){.n = n, .list = list}, are_tagged);

	promise(l, !ended.n, "a reading does not find its instance again");
	instances_done(&ended);
}

static void read_files(struct lives *l)
{
	struct offered list[] = {
		{"db", "db:5432", 5432, IPPROTO_TCP, .state = OFFERED_UNTRIED,
			.options.primary = PRIMARY_YES, .check = (char *)"/built-in/postgres"},
		{"unit", "web:80", 8080, IPPROTO_TCP, .unit = (char *)"web.service",
			.stamp = l->offer}};

	take_reading(l, list, ARRAY_SIZE(list), false);
}

/* A process is known by the number of its container's start. */
static void watch_process(struct lives *l)
{
	const struct instance *in = find(l, "box");
	const bool runs = l->runs && l->start == l->told_start;

	if (in->lease.needs_process)
		deliver(l, "box",
			(struct instance_event){
				ON_PROCESS_FOUND, .process = {runs, l->told_start}});
	if (in->wanted.lease.unheard && in->lease.process.pid &&
		(!l->runs || in->lease.process.started != l->start))
		deliver(l, "box", (struct instance_event){ON_PROCESS_ENDED});
	l->is_lost |= !l->is_heard && !runs;
}

static void read_tags(struct lives *l)
{
	AUTO_FREE char *origin = xasprintf("start %llu", (unsigned long long)l->told_start);
	struct offered o = {"box", "api:80", 32768, IPPROTO_TCP, .state = OFFERED_PASSES,
		.owner = (char *)"docker", .origin = origin,
		.lease = {LEASE_DAEMON, "id", .unheard = !l->is_heard}};

	take_reading(l, &o, 1, true);
	watch_process(l);
}

static void start_vipd(struct lives *l, bool has_booted)
{
	CLEANUP(offered_done) struct offered_list list = {}, stored = {};
	AUTO_FREE char *text = nullptr;

	instances_tell(&l->all, &list);
	text = offered_to_state(&list);
	offered_from_state(&stored, text);
	instances_done(&l->all);
	for (size_t i = 0; i < stored.n; i++) {
		(void)instances_add_stored(&l->all, &stored.list[i]);
		if (has_booted)
			deliver(l, stored.list[i].name, (struct instance_event){ON_BOOT});
	}
	read_files(l);
	if (l->crashed_offer == l->offer)
		deliver(l, "unit", (struct instance_event){ON_RUN_KNOWN, .run = {RUN_CRASHED}});
	look_at_socket(l);
	deliver(l, "db", (struct instance_event){ON_CHECK_SET, .at_start = true});
	read_tags(l);
	l->is_asked = false;
	l->asked_offer = 0;
}

/* ---- the database ---- */

static void restart_database(struct lives *l)
{
	l->run = ++l->n_ids;
	if (draw(l, 2))
		return; /* That was too fast for vipd to see the closed port. */
	deliver(l, "db",
		(struct instance_event){
			ON_PORTS, .ports = {{SEEN_CLOSED}, .count_for_checks = true}});
	promise(l, told(l, "db").state != OFFERED_PASSES,
		"a database passes although its port has closed");
	deliver(l, "db",
		(struct instance_event){
			ON_PORTS, .ports = {{SEEN_OPEN}, .count_for_checks = true}});
}

static void ask(struct lives *l)
{
	look_at_socket(l);
	deliver(l, "db", (struct instance_event){ON_ASKED});
	l->is_asked = true;
	l->asked_run = l->run;
}

static void check_pass(struct lives *l)
{
	const struct offered o = told(l, "db");

	if (l->asked_run != l->first_run)
		l->first_position = l->position;
	l->first_run = l->passed_run = l->asked_run;
	l->has_failed = false;
	promise(l, o.state == OFFERED_PASSES, "a pass does not count");
	promise(l, o.words.start.run == l->first_run && o.words.start.stored == l->first_position,
		"a start is not that of the run's first pass");
}

/* The answer is that of the server which ran when the attempt began. */
static void answer(struct lives *l)
{
	static const enum answer answers[] = {
		ANSWER_PASSES, ANSWER_PASSES, ANSWER_UNSURE, ANSWER_BROKEN, ANSWER_STANDBY};
	const struct checked *c = &find(l, "db")->check;
	const nsec_t last = c->attempt.at;
	const bool passed = told(l, "db").state == OFFERED_PASSES;
	struct attempt_result a = {answers[draw(l, ARRAY_SIZE(answers))], "no"};
	const bool hangs = a.answer == ANSWER_BROKEN && draw(l, 2);

	if (a.answer == ANSWER_PASSES)
		a = (struct attempt_result){
			ANSWER_PASSES, .run = l->asked_run, .position = {++l->position}};
	l->now = hangs ? c->began + ATTEMPT_LIMIT : c->began + 1;
	l->is_asked = false;
	look_at_socket(l);
	deliver(l, "db", (struct instance_event){ON_ANSWER, .answer = &a});
	if (c->attempt.at == last) {
		promise(l, l->asked_run != l->run, "an answer is dropped without a restart");
		return;
	}
	promise(l, l->asked_run == l->run || c->attempt.answer == ANSWER_UNSURE,
		"the rules for primaries get a late answer of an earlier server");
	if (a.answer == ANSWER_PASSES) {
		check_pass(l);
		return;
	}
	l->has_failed |= !hangs && a.answer != ANSWER_UNSURE;
	if (l->passed_run != l->run || a.answer == ANSWER_STANDBY)
		promise(l, told(l, "db").state != OFFERED_PASSES,
			"a pass outlasts a restart or a demotion");
	else if (passed && !l->has_failed)
		promise(l, told(l, "db").state == OFFERED_PASSES,
			"a slow or full primary loses its pass");
}

/* ---- one step ---- */

static const char *change_container(struct lives *l)
{
	switch (draw(l, 4)) {
	case 0:
		l->is_heard = false;
		read_tags(l);
		return "the runtime is not heard";
	case 1:
		l->runs = l->runs && l->is_heard;
		watch_process(l);
		return "the container ends, if the runtime is not heard";
	case 2:
		l->told_start = l->start = ++l->n_ids;
		l->runs = true;
		l->is_lost = !l->is_heard; /* Its port may still be the old one. */
		read_tags(l);
		return "the runtime tells of a new start";
	default:
		l->told_start = l->start = l->runs ? l->start : ++l->n_ids;
		l->runs = l->is_heard = true;
		l->is_lost = false;
		read_tags(l);
		return "the runtime answers";
	}
}

static const char *change_unit(struct lives *l)
{
	if (draw(l, 3) == 0) {
		l->offer = ++l->n_ids;
		read_files(l);
		return "the unit offers again";
	}
	if (!l->asked_offer) {
		l->asked_offer = l->offer;
		deliver(l, "unit", (struct instance_event){ON_UNIT_ASKED});
		return "systemd is asked";
	}
	deliver(l, "unit", (struct instance_event){ON_UNIT_TOLD, .run = {RUN_CRASHED}});
	l->crashed_offer = l->asked_offer;
	l->asked_offer = 0;
	return "systemd says that the unit had failed";
}

static const char *step(struct lives *l)
{
	const int kind = draw(l, 20);

	l->now += NSEC_PER_SEC;
	if (kind < 9 && l->is_asked) {
		answer(l);
		return "the check ends";
	}
	if (kind < 9) {
		ask(l);
		return "the check begins";
	}
	if (kind < 11) {
		restart_database(l);
		return "the database restarts";
	}
	if (kind < 14)
		return change_container(l);
	if (kind < 17)
		return change_unit(l);
	if (kind < 19) {
		start_vipd(l, false);
		/* After a failure no socket is stored, and the first attempt decides. Until then the node tells nothing. */
		promise(l,
			l->passed_run == l->run || l->has_failed ||
				told(l, "db").state != OFFERED_PASSES,
			"a stored pass outlasts a restart");
		return "vipd restarts";
	}
	/* The kernel counts its sockets anew, so the next one can have the stored number. */
	l->passed_run = l->first_run = 0;
	start_vipd(l, true);
	promise(l, told(l, "db").state != OFFERED_PASSES, "a pass outlasts a boot");
	return "the host boots";
}

static const char *play(unsigned int seed, bool prints)
{
	struct lives l = {seed, NSEC_PER_SEC, .n_ids = 1, .run = 1, .start = 1, .told_start = 1,
		.runs = true, .is_heard = true, .offer = 1};

	start_vipd(&l, false);
	for (int i = 0; i < N_STEPS && !l.broken; i++) {
		const char *what = step(&l);

		if (prints)
			puts(what);
		promise(&l, (told(&l, "box").state == OFFERED_STOPPING) == l.is_lost,
			l.is_lost ? "a lease outlasts its process"
				  : "a running container loses its lease");
		promise(&l,
			(told(&l, "unit").state == OFFERED_CRASHED) == (l.crashed_offer == l.offer),
			"a unit's crash is not that of its present offer");
	}
	instances_done(&l.all);
	return l.broken;
}

void instance_lives_try(unsigned int seed)
{
	if (!play(seed, false))
		return;
	printf("The lives of instances, VIPD_SEED=%u:\n", seed);
	printf("BROKEN: %s\n", play(seed, true));
	exit(1);
}
