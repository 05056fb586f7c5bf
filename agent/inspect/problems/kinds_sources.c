/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Detects problems with the sources from which this node learns its backends, such as Mesos and service files. */
#include "agent/base/arena.h"
#include "agent/inspect/problems/problems.h"
#include "agent/sources/services/command.h"
#include "agent/sources/services/database.h"

static void find_overdue(const struct mesos_source *mesos, struct problems *to)
{
	const nsec_t since = mesos_source_proved(mesos) ?: mesos->opened;
	char age[32];

	if (mesos_source_is_overdue(mesos))
		problem_add(to, NULL,
			"no leading master has answered for %s; VIPs stay as they are, and new "
			"tasks "
			"may be missing",
			time_text((double)(now_ns() - since) / NSEC_PER_SEC, age));
}

static void find_lost(const struct daemon *d, struct problems *to)
{
	const struct mesos_source *mesos = &d->intake.mesos;
	const struct feed_stats *s = feed_stats(mesos->feed);
	bool knows = mesos->source.knowledge != KNOWLEDGE_NONE, named;
	struct problem *p;

	if (!mesos->feed || publisher_mode(mesos->publisher) == PUBLISH_FOLLOWING)
		return;
	if (knows && !s->error) {
		find_overdue(mesos, to);
		return;
	}
	named = !s->error || !s->url || strstr(s->error, s->url);
	if (knows)
		p = problem_add(to, NULL,
			"%s%s%s; VIPs stay as they are, and new tasks are missing",
			named ? "" : s->url, named ? "" : ": ", s->error);
	else
		p = problem_add(to, NULL, "vipd knows no tasks yet%s%s", s->error ? ": " : "",
			str_or(s->error, ""));
	p->fix = s->error ? str_or(s->fix, p->fix) : "none needed if vipd has just started";
}

static void find_incomplete(const struct daemon *d, struct problems *to)
{
	for (size_t i = 0; i < d->intake.n_sources; i++) {
		const struct source *s = d->intake.sources[i];
		bool tasks = s->part == TABLE_TASKS;
		const char *what = tasks ? "tasks" : "services of other nodes";
		struct problem *p;
		char age[32];

		if (source_is_remembered(s))
			p = problem_add(to, s->name,
				"the %s come from memory, last confirmed %s ago", what,
				time_text((double)source_age(s), age));
		else if (s->knowledge == KNOWLEDGE_NONE &&
			 !tasks) /* find_lost() reports unknown tasks. */
			p = problem_add(to, s->name,
				"the %s are not all known yet; those in the kernel stay", what);
		else
			continue;
		if (tasks)
			p->fix = "none needed if vipd has just started; else check the masters";
	}
}

static void find_local(const struct daemon *d, struct problems *to)
{
	struct local_status locals[LOCALS_MAX];

	for (size_t i = 0, n = locals_status(d->intake.locals, locals); i < n; i++)
		if (locals[i].problem)
			problem_add(to, locals[i].name, "%s", locals[i].problem)->fix =
				locals[i].fix;
}

static void find_mistakes(const struct daemon *d, struct problems *to)
{
	const struct mistakes *m = services_mistakes(d->intake.services);

	for (size_t i = 0; i < m->n; i++)
		problem_add(to, m->list[i].path, "%s", m->list[i].text)->fix =
			services_count_kept(d->intake.services)
				? "correct the file; until then the last good version of a section "
				  "stays in force"
				: "correct the file; until then this section is left out";
}

static void add_checks(
	const struct daemon *d, struct problems *to, char *(*judge)(const char *check))
{
	const struct offered_list *own = services_own(d->intake.services);

	for (size_t i = 0; i < own->n; i++) {
		const struct offered *o = &own->list[i];
		AUTO_FREE char *problem = judge(o->check);

		if (problem)
			problem_add(to, o->name, "the check of service %s %s", o->name, problem);
	}
}

static void find_missing_programs(const struct daemon *d, struct problems *to)
{
	add_checks(d, to, command_problem);
}

static void find_open_programs(const struct daemon *d, struct problems *to)
{
	add_checks(d, to, command_risk);
}

static void find_refused_logins(const struct daemon *d, struct problems *to)
{
	size_t n;
	AUTO_FREE struct check_result *list = services_checks(d->intake.services, &n);

	for (const struct check_result *r = list; r < list + n; r++)
		if (r->state == CHECK_HEALTHY && r->problem &&
			str_starts_with(r->problem, DATABASE_NO_LOGIN))
			problem_add(to, r->name,
				"service %s passes only until it restarts; its check has no login",
				r->name)
				->quote = arena_printf(
				to->arena, "the check of %s says: %s", r->name, r->problem);
}

/* This is only a note, because a cache may save nothing on purpose. */
static void find_not_durable(const struct daemon *d, struct problems *to)
{
	size_t n;
	AUTO_FREE struct check_result *list = services_checks(d->intake.services, &n);

	for (const struct check_result *r = list; r < list + n; r++)
		if (r->not_durable)
			problem_add(to, r->name,
				"the Redis master of service %s has replicas, but no append-only "
				"file; after a crash it comes back empty or with an old snapshot, "
				"and its replicas copy that",
				r->name);
}

static void find_marathon(const struct daemon *d, struct problems *to)
{
	struct marathon_status s;

	marathon_status(d->marathon, &s);
	if (s.follows && s.error)
		problem_add(to, NULL,
			"no Marathon answers, so the service ports of applications stay as they "
			"were, and its checks stop counting after 30 s")
			->evidence = problem_copy(to, s.error);
}

static void find_marathon_limits(const struct daemon *d, struct problems *to)
{
	struct marathon_status s;

	marathon_status(d->marathon, &s);
	if (!s.follows)
		return;
	if (s.left_out.n_beyond_max)
		problem_add(to, "count",
			"vipd keeps %d applications of Marathon, and lacks the service ports and "
			"checks of %zu more",
			APPS_MAX, s.left_out.n_beyond_max);
	if (s.left_out.n_unread)
		problem_add(to, "size",
			"vipd cannot read %zu of Marathon's applications; each may have 8 MiB with "
			"its tasks",
			s.left_out.n_unread);
	if (s.n_not_shared)
		problem_add(to, "sharing",
			"the other nodes lack the service ports of %zu of Marathon's applications, "
			"since all together may have 4 MB",
			s.n_not_shared);
}

const struct problem_kind kinds_of_sources[] = {
	{"source-lost", "source", SEVERITY_ERROR, PROBLEM_FAILS | PROBLEM_TOLD, find_lost,
		"vipd gets no tasks",
		"check the masters and the network to them: curl -sS MASTER/health; `masters` in "
		"vipd.conf names them"},
	{"source-incomplete", "source", SEVERITY_WARNING, PROBLEM_TOLD | PROBLEM_OF_SOURCE,
		find_incomplete, "what a source says is not confirmed",
		"none needed if vipd has just started; else check that vipd runs on the other "
		"nodes (vipctl members)"},
	{"local-source", "source", SEVERITY_WARNING, PROBLEM_TOLD | PROBLEM_OF_SOURCE, find_local,
		"vipd cannot follow all services of a program", "vipctl doctor names the cause"},
	{"service-file", "source", SEVERITY_WARNING, PROBLEM_TOLD | PROBLEM_OF_SOURCE,
		find_mistakes, "a service file has a mistake",
		"correct the file; vipd --check-config lists all mistakes"},
	{"check-program", "source", SEVERITY_WARNING, PROBLEM_TOLD, find_missing_programs,
		"the program of a check cannot run",
		"correct its path, or install it; it must be executable, and not below /root, "
		"/home or /tmp"},
	{"check-writable", "source", SEVERITY_WARNING, PROBLEM_TOLD, find_open_programs,
		"a user other than root can change the program of a check", COMMAND_RISK_FIX},
	{"check-login", "source", SEVERITY_WARNING, PROBLEM_TOLD, find_refused_logins,
		"the check of a database cannot log in any more",
		"correct the login before you restart the server or change its role"},
	{"redis-not-durable", "source", SEVERITY_NOTE, PROBLEM_TOLD, find_not_durable,
		"a crash of a Redis master would empty its replicas",
		"unless it is only a cache, run CONFIG SET appendonly yes and CONFIG REWRITE on "
		"each of its servers"},
	{"marathon-lost", "marathon", SEVERITY_WARNING, PROBLEM_TOLD, find_marathon,
		"no Marathon answers",
		"check `marathon` in the configuration, and that one of them leads"},
	{"marathon-limit", "marathon", SEVERITY_WARNING, PROBLEM_TOLD, find_marathon_limits,
		"applications of Marathon are left out",
		"remove applications that nobody needs, or split large ones; vipd forgets a "
		"removed one after an hour or two"},
	{0},
};
