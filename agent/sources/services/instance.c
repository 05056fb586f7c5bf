/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/instance.h"

#include "agent/base/checksum.h"
#include "agent/sources/services/check_rules.h"

struct instance *instance_new(void)
{
	struct instance *in = xcalloc(1, sizeof(*in));

	in->life.now = 1;
	return in;
}

void instance_free(struct instance *in)
{
	checked_done(&in->check);
	offered_free_texts(&in->wanted);
	free(in);
}

/* ---- leases ---- */

/* The origin of a container has the time of its start, so each start has a new lease. */
static uint64_t process_sign(const struct offered *o)
{
	return o->lease.term
		       ? checksum_add(CHECKSUM_START + o->family, o->origin, strlen(o->origin))
		       : 0;
}

/* A closed port proves nothing if the process is known: a new dockerd with live-restore closes the ports of running
 * containers for a moment. */
static unsigned int judge_lease(struct instance *in)
{
	const bool unheard = in->wanted.lease.unheard, was = in->lease.ended;

	if (in->lease.process.pid)
		in->lease.ended = in->lease.process_ended || (unheard && was);
	else
		in->lease.ended = unheard && (was || in->lease.port == SEEN_CLOSED);
	return in->lease.ended != was ? EFFECT_TELL : 0;
}

/* While the program is not heard, a new lease is a mix of old and new answers: Docker may have told of a container's
 * new start, but not yet of its new port. */
static void follow_lease(struct instance *in)
{
	const struct lease *told = &in->wanted.lease;

	life_note(&in->life, SIGN_PROCESS, process_sign(&in->wanted));
	if (!life_counts(&in->life, RESULT_LEASE, in->lease.life))
		in->lease = (typeof(in->lease)){in->life.now, .needs_process = *told->container,
			.ended = told->term && told->unheard};
	(void)judge_lease(in);
}

/* ---- readings ---- */

/* Drops the results of the check, and what was concluded from them. */
static void drop_results(struct instance *in, enum offered_state last)
{
	checked_done(&in->check);
	in->check.last = last;
	in->verdict = (struct primary_words){};
	in->standby_socket = 0;
}

static void set_wanted(struct instance *in, const struct offered *o)
{
	const struct offered copy = offered_copy(o);

	offered_free_texts(&in->wanted);
	in->wanted = copy;
}

/* A reading of tags lists a container only while it runs. systemd's count of restarts goes on over the offers of a unit. */
static void follow_run(struct instance *in)
{
	const struct offered *o = &in->wanted;
	const bool has_crashed = o->state == OFFERED_CRASHED;

	life_note(&in->life, SIGN_OFFER, o->stamp);
	if (life_counts(&in->life, RESULT_UNIT, in->run_life) && (!o->owner || has_crashed))
		return;
	in->run_life = in->life.now;
	in->run = (struct run_report){has_crashed ? RUN_CRASHED : RUN_MAY_START,
		.follows_crash = o->follows_crash, .n_restarts = in->run.n_restarts};
	if (o->unit)
		snprintf(in->run.why, sizeof(in->run.why), "unit %.130s has failed", o->unit);
}

static bool has_no_pass_of_tags(const struct offered *o)
{
	return o->owner && (o->state == OFFERED_UNTRIED || o->state == OFFERED_NEVER_PASSED);
}

/*
 * A result holds until there is a new one, even if the check was edited. A service that gets its first check stays in
 * use meanwhile, unless the check must first show that it is a database's primary.
 */
static void take_offer(struct instance *in, const struct offered *o)
{
	const bool is_new = !*in->wanted.name, was_running = !is_new && !instance_is_crashed(in);
	const bool had_check = instance_check(in);

	if (!was_running)
		in->port = SEEN_NOTHING;
	if (!container_port_equal(&in->wanted.container, &o->container))
		memset(in->targets, 0, sizeof(in->targets));
	in->awaits_first_pass = (is_new || in->awaits_first_pass) && has_no_pass_of_tags(o);
	in->check.is_current &= str_equal(in->wanted.check, o->check) &&
				in->wanted.options.primary == o->options.primary;
	set_wanted(in, o);

	follow_lease(in);
	follow_run(in);
	if (!had_check || !instance_check(in))
		drop_results(
			in, was_running && !o->options.primary ? OFFERED_PASSES : OFFERED_UNTRIED);
	if (!o->options.primary) {
		in->verdict = (struct primary_words){};
		in->standby_socket = 0;
	}
}

/* The state file has the sockets, the process and the run for which its results were found. These are the first signs,
 * so a result ends as soon as vipd sees others. */
static void take_stored(struct instance *in, const struct offered *o)
{
	const struct primary_words *w = &o->words;
	const bool has_failed = o->state == OFFERED_FAILS || o->state == OFFERED_NEVER_PASSED;
	life_stamp now;

	set_wanted(in, o);
	in->wanted.lease.unheard = true;
	in->run.state = o->state == OFFERED_CRASHED ? RUN_CRASHED : RUN_MAY_START;
	life_note(&in->life, SIGN_SOCKET, o->listener);
	life_note(&in->life, SIGN_PROCESS, process_sign(o));
	life_note(&in->life, SIGN_RUN, w->start.run);
	now = in->life.now;
	in->listens_only6 = o->listens_only6;
	memcpy(in->targets, o->targets, sizeof(in->targets));
	in->lease = (typeof(in->lease)){now, .process = o->lease.process, .ended = o->lease.ended};
	in->check = (struct checked){.of_primary = o->options.primary,
		.last = o->state == OFFERED_UNCHECKED ? OFFERED_UNTRIED : o->state,
		.passed = now,
		.vouched = o->listener ? now : 0,
		.started = now,
		.start = w->start,
		.system_id = w->system_id,
		.history = w->history,
		.standby = w->standby,
		.shaky = w->shaky};
	in->verdict = *w;
	in->standby_socket =
		w->old && !w->replaced && has_failed ? OFFERED_SOME_SOCKET : o->standby_socket;
}

/* The server may have come back in another role, such as a replica. So only what is known about its data stays. */
static void take_boot(struct instance *in)
{
	struct offered *o = &in->wanted;
	const struct primary_words w = in->verdict;

	memset(in->targets, 0, sizeof(in->targets));
	if (o->check || o->state == OFFERED_PASSES || o->state == OFFERED_FAILS) {
		drop_results(in, OFFERED_UNTRIED);
		o->state = OFFERED_UNTRIED;
		in->verdict = (struct primary_words){.behind = w.behind,
			.copied = w.copied,
			.data = w.data,
			.replaced = w.replaced,
			.old = w.old && w.replaced};
	}
	in->awaits_first_pass = has_no_pass_of_tags(o);
}

/* ---- ports, runs and verdicts ---- */

/* Where there is no news, the last answer holds. A service may listen in only one family. */
static unsigned int take_ports(
	struct instance *in, const struct ports_seen *p, struct event_time at)
{
	const enum port_seen four = p->at[0], six = p->at[1];
	const enum port_seen leased = p->at[in->wanted.family == AF_INET6 || !p->has_ipv4];
	const enum port_seen port = four == SEEN_OPEN || !six ? four : six;
	const bool was_only6 = in->listens_only6;
	unsigned int effects = 0;

	in->port = port ?: in->port;
	if (!p->is_ipv6_spare || (four && six))
		in->listens_only6 = p->is_ipv6_spare && four == SEEN_CLOSED && six == SEEN_OPEN;
	if (in->listens_only6 != was_only6)
		effects |= EFFECT_TELL;
	for (size_t i = 0; i < ARRAY_SIZE(in->targets); i++)
		if (p->targets[i] && !service_key_equal(p->targets[i], &in->targets[i])) {
			in->targets[i] = *p->targets[i];
			effects |= EFFECT_TELL;
		}
	/* A port that this vipd has never seen open may belong to a task that is still starting. So vipd misses a port
	 * that has changed hands during its own restart, if it cannot ask Nomad afterwards. */
	if (in->wanted.lease.term && (leased == SEEN_OPEN || (leased && in->lease.port)))
		in->lease.port = leased;
	return effects | judge_lease(in) |
	       check_rules_port(in, p->count_for_checks && port == SEEN_CLOSED, at);
}

static unsigned int take_run(struct instance *in, const struct run_report *news)
{
	const struct run_report was = in->run;

	if (news->state < was.state)
		return 0;
	in->run.state = news->state;
	in->run.is_final = news->is_final;
	in->run.is_activating = news->is_activating;
	in->run.ended = news->ended;
	if (*news->why)
		memcpy(in->run.why, news->why, sizeof(news->why));
	if (news->state >= RUN_CRASHED)
		drop_results(in, OFFERED_UNTRIED);
	if (news->state < RUN_ENDED)
		return 0;
	return news->state != was.state || news->is_final != was.is_final ||
			       strcmp(in->run.why, was.why) != 0
		       ? EFFECT_TELL
		       : 0;
}

/* systemd may restart a unit before vipd asks. Had the last run ended well, its ExecStop would have withdrawn the offer.
 * So only a unit without that command, and with Restart=always, can be taken for crashed after an exit with 0. */
static unsigned int take_unit(struct instance *in, const struct run_report *news)
{
	const bool has_restarted = in->knows_restarts && news->n_restarts > in->run.n_restarts;

	/* The answer may be about an earlier run of a unit that has offered again meanwhile. */
	if (!life_counts(&in->life, RESULT_UNIT, in->run_asked))
		return 0;
	in->knows_restarts = true;
	in->run.n_restarts = news->n_restarts;
	in->run.follows_crash |= has_restarted;
	return take_run(in, news) | (has_restarted ? EFFECT_TELL : 0);
}

static unsigned int take_verdict(
	struct instance *in, const struct primary_words *now, uint64_t standby_socket)
{
	const struct primary_words *w = &in->verdict;

	if (!w->old && w->holds == now->holds && w->replaced == now->replaced &&
		w->behind == now->behind && w->astray == now->astray &&
		w->unclear == now->unclear && w->full == now->full &&
		w->detached == now->detached && w->cut_off == now->cut_off &&
		w->data == now->data && primary_copy_equal(&w->copied, &now->copied) &&
		in->standby_socket == standby_socket)
		return 0;
	in->verdict = *now;
	in->standby_socket = standby_socket;
	return EFFECT_TELL;
}

unsigned int instance_take(
	struct instance *in, const struct instance_event *e, struct event_time at)
{
	switch (e->kind) {
	case ON_STORED:
		take_stored(in, e->offer);
		break;
	case ON_BOOT:
		take_boot(in);
		break;
	case ON_READ:
		take_offer(in, e->offer);
		break;
	case ON_PORTS:
		return take_ports(in, &e->ports, at);
	case ON_SOCKET:
		life_note(&in->life, SIGN_SOCKET, e->socket);
		break;
	case ON_PROCESS_FOUND:
		in->lease.needs_process = false;
		in->lease.process = e->process;
		return judge_lease(in);
	case ON_PROCESS_ENDED:
		in->lease.process_ended = true;
		return judge_lease(in);
	case ON_UNIT_ASKED:
		in->run_asked = in->life.now;
		break;
	case ON_UNIT_TOLD:
		return take_unit(in, &e->run);
	case ON_RUN_KNOWN:
		return take_run(in, &e->run);
	case ON_LOOPS:
		if (in->keeps_crashing == e->loops)
			break;
		in->keeps_crashing = e->loops;
		return EFFECT_TELL;
	case ON_VERDICT:
		return take_verdict(in, &e->verdict.words, e->verdict.standby_socket);
	case ON_CHECK_SET:
		check_rules_set(in, e->at_start, at);
		[[fallthrough]];
	case ON_CHECK_KEPT:
		check_rules_kept(in, e->at_start);
		break;
	case ON_ASKED:
		in->check.asked = in->life.now;
		in->check.began = at.now;
		in->check.watched = false;
		break;
	case ON_OVERDUE:
		return check_rules_overdue(in, e->on_time, at);
	case ON_STUCK:
		return check_rules_stuck(in, at);
	case ON_ANSWER:
		return check_rules_answer(in, e->answer, at);
	case ON_SLOTS:
		check_rules_slots(&in->check, e->slots, at.now);
		break;
	case ON_CONFIRMED:
		return check_rules_confirmed(in, e->reply, at);
	}
	return 0;
}

/* ---- what others are told ---- */

static enum crash_news crash_of(const struct instance *in)
{
	return in->keeps_crashing ? CRASH_LOOPS : CRASH_NO_NEWS;
}

/* Its port may be another program's by now, so it has no check and no lease. */
static struct offered tell_crashed(const struct instance *in)
{
	struct offered o = in->wanted;

	if (o.state != OFFERED_CRASHED || o.unit) {
		o.outlasts_others = !o.options.primary;
		o.problem = (char *)in->run.why;
	}
	/* A unit that has withdrawn its offer leaves its host name to others. */
	if (o.options.primary || (o.unit && o.state == OFFERED_CRASHED))
		*o.host = '\0';
	if (o.options.primary)
		o.options = (struct backend_options){.elsewhere = o.options.elsewhere};
	o.state = OFFERED_CRASHED;
	o.crash = in->run.is_final ? CRASH_FINAL : crash_of(in);
	o.check = nullptr;
	o.check_port = (struct check_port){};
	o.backup_if_primary = o.unclear = false;
	o.container = (struct container_port){};
	o.lease = (struct lease){};
	o.admission = ADMISSION_OFFERED;
	return o;
}

struct offered instance_tell(const struct instance *in)
{
	const struct checked *c = &in->check;
	struct offered o = in->wanted;

	if (instance_is_crashed(in))
		return tell_crashed(in);
	o.crash = crash_of(in);
	o.listens_only6 = in->listens_only6;
	memcpy(o.targets, in->targets, sizeof(o.targets));
	o.lease.process = in->lease.process;
	o.lease.ended = in->lease.ended;
	if (in->lease.ended || in->run.state == RUN_ENDED)
		o.state = OFFERED_STOPPING;
	if (!instance_check(in))
		return o;
	o.state = c->last;
	o.sick = c->is_sick && c->last == OFFERED_FAILS;
	o.slow = c->slow;
	o.listener = check_rules_socket_of_pass(in);
	o.standby_socket = in->standby_socket;
	o.words = in->verdict;
	if (o.options.primary) {
		o.words.shaky = check_rules_is_shaky(in);
		o.words.standby = c->standby;
		o.words.system_id = c->system_id;
		o.words.history = c->history;
		o.words.deposed = c->is_deposed && !c->standby;
		o.words.start = c->start;
	}
	return o;
}
