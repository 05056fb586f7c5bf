/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/problems/survey.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/loop.h"
#include "agent/inspect/why/why_input.h"
#include "agent/inspect/why/why_ways.h"
#include "agent/table/task_id.h"

/* VIPs and backends in one turn of the loop: about 2 ms. */
#define PORTION 5000
/* A backend that starts slowly is not worth a word before. */
#define SILENT_FOR_US (UINT64_C(60) * 1000000)

struct finding_of_vip {
	struct service_key key;
	enum verdict verdict;
};

/* One walk through the table. */
struct round {
	nsec_t begun;
	bool resumes;
	struct service_key next; /* if so: where. The table may be another one by then. */
	struct vip_tally tally;
	struct problems texts; /* only for its arena */
	struct strset silent_tasks;
	size_t n_not_ok;
	struct finding_of_vip *not_ok;
};

struct survey {
	const struct daemon *d;
	sd_event_source *turn;
	struct round *running, *last; /* NULL: none */
	size_t n_waiting;
	struct control_promise **waiting;
};

/* ---- one VIP ---- */

void survey_note_vip(struct problems *to, struct problem *group, const struct vip *vip)
{
	AUTO_FREE char *name = group->n_all < PROBLEM_OBJECTS_MAX ? view_vip_short_text(vip) : NULL;

	problem_note(to, group, name);
}

static void note_options(struct vip_tally *t, const struct vip *vip)
{
	for (const struct vip_backend *b = vip->backends; b < vip->backends + vip->n_backends;
		b++) {
		if ((!b->options && !b->notes) || b->refused)
			continue;
		t->options |= options_used(b->options);
		t->has_tags |= notes_or_none(b->notes)->origin != NULL;
		t->has_hosts |= options_have_host(b->options);
	}
}

/* A standby listens and fails its check. If all servers do, the VIP is down, and that is told. */
static bool is_ready(const struct readiness *r, const struct vip *vip, const struct vip_backend *b)
{
	enum port_state state = readiness_find(r, vip, b).state;

	return port_state_rank(state) == PORT_RANK_READY ||
	       (state == PORT_UNHEALTHY && options_or_none(b->options)->primary);
}

static bool listens_at_twin(
	const struct why_input *in, const struct vip *vip, const struct vip_backend *b)
{
	const struct vip *twin = families_twin(in->families, vip);

	for (size_t i = 0; twin && i < twin->n_backends; i++)
		if (strcmp(twin->backends[i].task, b->task) == 0 &&
			is_ready(in->readiness, twin, &twin->backends[i]))
			return true;
	return false;
}

/* Only this node's own: here they can be repaired. */
static void note_silent(struct round *to, const struct why_input *in, const struct vip *vip)
{
	struct problem *group = &to->tally.silent;

	for (const struct vip_backend *b = vip->backends; b < vip->backends + vip->n_backends;
		b++) {
		struct backend_readiness r;

		if (!b->weight || !node_owns(in->node, &b->agent) ||
			is_ready(in->readiness, vip, b))
			continue;
		r = readiness_find(in->readiness, vip, b);
		if (!r.since || wall_age_us(r.since) <= SILENT_FOR_US ||
			readiness_drained(in->readiness, b) || listens_at_twin(in, vip, b) ||
			strset_number(&to->silent_tasks, b->task) < group->n_all)
			continue;
		problem_note(&to->texts, group, b->task);
		if (!group->evidence)
			group->evidence = arena_printf(to->texts.arena, "%s %s, port %u: %s",
				task_id_noun(b->task), b->task, b->port, port_state_text(r.state));
	}
}

struct outcome {
	const struct vip *vip;
	enum verdict verdict;
	/* New connections go to a backend that does not accept them, because nothing may take its place yet. */
	bool uses_stuck;
	bool unanswered;
	bool has_reasons; /* the judge has found something about a backend */
};

/* Whether no backend that gets new connections answers. */
static bool is_unanswered(
	const struct why_input *in, const struct vip *vip, const struct judgement *j)
{
	bool any = false;

	for (size_t i = 0; i < vip->n_backends; i++) {
		if (!j->backends[i].weight)
			continue;
		if (!readiness_is_unanswered(in->readiness, vip, &vip->backends[i], in->now))
			return false;
		any = true;
	}
	return any;
}

static struct outcome count_family(
	struct round *to, const struct why_input *in, const struct vip *vip)
{
	AUTO_FREE struct judgement *j = why_judge(in, vip);
	struct outcome o = {vip, verdict_brief(in, vip, j)};
	struct vip_tally *t = &to->tally;

	for (const struct ruling *r = j->backends; r < j->backends + vip->n_backends; r++) {
		uint32_t problems = why_problems(r);

		o.has_reasons |= r->reasons || r->waived;
		o.uses_stuck |= r->weight && r->waived & (REASON_QUEUE_STUCK | REASON_QUEUE_FULL);
		t->n_stuck += !!(problems & (REASON_QUEUE_STUCK | REASON_QUEUE_HALTED));
		t->n_unanswered += !!(problems & REASON_UNANSWERED);
		t->n_resetting += !!(problems & REASON_RESETS);
		t->n_unreachable += !!(problems & REASON_UNREACHABLE);
	}
	o.unanswered = o.verdict != VERDICT_DOWN && is_unanswered(in, vip, j);
	t->each_by_verdict[o.verdict]++;
	if (o.verdict != VERDICT_OK)
		*ARRAY_ADD(to->not_ok, to->n_not_ok) = (struct finding_of_vip){vip->key, o.verdict};
	note_options(t, vip);
	note_silent(to, in, vip);
	return o;
}

/* `six` is its twin; NULL: it has none. */
static void count_vip(
	struct round *to, const struct why_input *in, const struct vip *vip, const struct vip *six)
{
	struct outcome o = count_family(to, in, vip), other = six ? count_family(to, in, six) : o;
	struct vip_tally *t = &to->tally;

	twins_add(
		&t->distinct, o.has_reasons || other.has_reasons ? in->readiness : NULL, vip, six);
	if (o.unanswered || other.unanswered)
		survey_note_vip(&to->texts, &t->unanswered, vip);
	if (other.verdict > o.verdict)
		o = other;
	t->n++;
	t->by_verdict[o.verdict]++;
	if (why_ways_collide(in, &vip->key) || (six && why_ways_collide(in, &six->key)))
		survey_note_vip(&to->texts, &t->colliding, vip);
	if (o.verdict == VERDICT_DEGRADED && o.uses_stuck)
		survey_note_vip(&to->texts, &t->stuck, o.vip);
	if (o.verdict == VERDICT_DEGRADED)
		survey_note_vip(&to->texts, &t->degraded, o.vip);
	if (o.verdict == VERDICT_DOWN)
		survey_note_vip(&to->texts, &t->down, o.vip);
	if (o.verdict == VERDICT_DOWN && !t->why_down)
		t->why_down = problem_copy(&to->texts, verdict_of(in, o.vip).reason);
}

/* ---- rounds ---- */

static size_t find_place(const struct vip_table *table, const struct service_key *key)
{
	return array_lower_bound(
		table->vips, table->n_vips, sizeof(*table->vips), key, array_cmp_service);
}

/* True at the end of the table. */
static bool count_portion(struct round *r, const struct daemon *d)
{
	const struct why_input in = view_node(d, NULL);
	size_t n = 0;

	if (!in.table)
		return true;
	for (size_t i = r->resumes ? find_place(in.table, &r->next) : 0; i < in.table->n_vips;
		i++) {
		const struct vip *vip = &in.table->vips[i], *twin = families_twin(in.families, vip);

		if (n++ >= PORTION) {
			r->resumes = true;
			r->next = vip->key;
			return false;
		}
		if (twin && twin->key.address.family == AF_INET)
			continue;
		count_vip(r, &in, vip, twin);
		n += vip->n_backends + (twin ? twin->n_backends : 0);
	}
	return true;
}

static void round_free(struct round *r)
{
	if (!r)
		return;
	strset_done(&r->silent_tasks);
	problems_done(&r->texts);
	free(r->not_ok);
	free(r);
}

static void begin(struct survey *s)
{
	round_free(s->running);
	s->running = xcalloc(1, sizeof(*s->running));
	s->running->begun = now_ns();
	s->running->texts.arena = arena_new();
	strset_init(&s->running->silent_tasks, s->running->texts.arena);
}

static void wake_waiting(struct survey *s)
{
	while (s->n_waiting)
		control_ask_again(s->waiting[--s->n_waiting]);
}

static void go_on(struct survey *s)
{
	bool done = count_portion(s->running, s->d);

	sd_event_source_set_enabled(s->turn, done ? SD_EVENT_OFF : SD_EVENT_ON);
	if (!done)
		return;
	round_free(s->last);
	s->last = STEAL(s->running);
	if (s->last->n_not_ok)
		qsort(s->last->not_ok, s->last->n_not_ok, sizeof(*s->last->not_ok),
			array_cmp_service);
	wake_waiting(s);
}

static int on_turn(sd_event_source *source, int fd, uint32_t events, void *userdata)
{
	go_on(userdata);
	return 0;
}

const struct vip_tally *survey_get(
	struct survey *s, const struct control_request *request, struct control_reply *reply)
{
	if (s->last && s->last->begun >= request->since)
		return &s->last->tally;
	if (!s->running) {
		begin(s);
		go_on(s);
	}
	if (!s->running)
		return &s->last->tally;
	reply->promised = true;
	*ARRAY_ADD(s->waiting, s->n_waiting) = control_promise(request);
	return NULL;
}

const struct vip_tally *survey_now(struct survey *s)
{
	begin(s);
	while (s->running)
		go_on(s);
	return &s->last->tally;
}

enum verdict survey_verdict(const struct survey *s, const struct vip *vip)
{
	const struct finding_of_vip *found = array_find(
		s->last->not_ok, s->last->n_not_ok, sizeof(*found), &vip->key, array_cmp_service);

	return found ? found->verdict : VERDICT_OK;
}

struct survey *survey_new(const struct daemon *d)
{
	struct survey *s = xcalloc(1, sizeof(*s));

	s->d = d;
	s->turn = loop_turn(d->loop, on_turn, s);
	return s;
}

struct survey *survey_free(struct survey *s)
{
	if (!s)
		return NULL;
	wake_waiting(s);
	sd_event_source_disable_unref(s->turn);
	round_free(s->running);
	round_free(s->last);
	free(s->waiting);
	free(s);
	return NULL;
}
