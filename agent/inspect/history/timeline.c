/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/history/timeline.h"

#include "agent/base/arena.h"
#include "agent/inspect/history/watch.h"
#include "agent/inspect/problems/survey.h"
#include "agent/inspect/standing/why_input.h"

#define HASH_FUNCTION STRSET_UTHASH
#include <uthash.h>

/* Faults that are normal while vipd or a backend starts become events only if they last this long. */
#define SETTLING (3 * NSEC_PER_SEC)
/* The timeline polls the VIPs about once a second, and this many backends take about 1 ms. A larger table is scanned
 * in full less often. The polls in between examine only the VIPs that have changed during the last RECENT_LOOKS
 * polls, which together last longer than SETTLING. */
#define BACKENDS_PER_LOOK 2000
#define RECENT_LOOKS 5
/* A batch has at most this many different events. The last one sums up all that do not fit. */
#define EVENTS_MAX 50

/* A condition is a state that the timeline tracks from poll to poll, to record when it changes or ends: a VIP that is
 * not ok, a problem, which node has a pool's address, or which server is a database's primary. */
struct condition {
	UT_hash_handle hh;
	char *key, *subject;
	/* This is the last recorded description of the condition, or NULL if there is none yet. */
	char *text;
	nsec_t since;
	nsec_t bad_since; /* A VIP has had its current `verdict` since this time. */
	enum verdict verdict;
	bool is_problem;
	bool seen; /* The current poll has found that the condition still exists. */
};

/* Events with the same text are merged into one, which lists all their subjects, such as VIPs or nodes. */
struct merged_event {
	struct event event;
	struct problem subjects;
	/* This detail is appended to the event's text only if there is a single subject. */
	const char *more;
};

struct batch {
	/* The batch's strings are allocated in texts.arena. The list of problems is not used. */
	struct problems texts;
	size_t n;
	struct merged_event list[EVENTS_MAX];
};

struct timeline {
	const struct daemon *d;
	struct survey *survey;
	/* The running scan of the VIPs began at this time. It is 0 if no scan runs. */
	nsec_t began;
	/* `n_looks` counts the polls. When it reaches `whole_at`, all VIPs are scanned, and not only the changed
	 * ones. */
	size_t n_looks, whole_at;
	/* This ring has readiness_stamp(), which grows when a backend's state changes, as it was at each of the last
	 * polls. */
	uint64_t stamps[RECENT_LOOKS];
	/* These are the totals of the last full scan of the VIPs, or NULL before the first one. */
	const struct vip_tally *tally;
	struct condition *of_vips, *of_primaries, *of_others;
	/* Events about VIPs have their own batch, because a scan of the VIPs may take several turns of the event
	 * loop. */
	struct batch vip_events, other_events;
};

#define TEXT(batch, ...) arena_printf((batch)->texts.arena, __VA_ARGS__)

/* ---- events ---- */

static struct merged_event *add_event(
	struct batch *b, enum event_kind kind, const char *subject, const char *text)
{
	struct merged_event *n = b->list;

	while (n < b->list + b->n && n < b->list + EVENTS_MAX - 1 &&
		strcmp(n->event.text, text) != 0)
		n++;
	if (n == b->list + EVENTS_MAX - 1)
		text = "other changes, too many to list";
	if (n == b->list + b->n)
		b->list[b->n++] =
			(struct merged_event){{.kind = kind, .text = TEXT(b, "%s", text)}};
	for (size_t i = 0; i < n->subjects.n_objects; i++)
		if (strcmp(n->subjects.objects[i], subject) == 0)
			return n;
	problem_note(&b->texts, &n->subjects, subject);
	return n;
}

static void emit_events(struct timeline *t, struct batch *b)
{
	for (struct merged_event *n = b->list; n < b->list + b->n; n++) {
		struct event *e = &n->event;

		e->subject = e->detail = TEXT(b, "%s", n->subjects.objects[0]);
		for (size_t i = 1; i < n->subjects.n_objects; i++)
			e->detail = TEXT(b, "%s, %s", e->detail, n->subjects.objects[i]);
		if (n->subjects.n_all > 1)
			e->subject = TEXT(b, "%s and %zu more", e->subject, n->subjects.n_all - 1);
		else if (n->more)
			e->text = TEXT(b, "%s; %s", e->text, n->more);
		watch_tell(t->d->watch, e);
	}
	b->n = 0;
	arena_reset(b->texts.arena);
}

static const char *time_since(struct batch *b, nsec_t since, nsec_t now)
{
	/* The duration is rounded to seconds, because the timeline polls only once a second. */
	nsec_t seconds = (now - since + NSEC_PER_SEC / 2) / NSEC_PER_SEC;
	char text[32];

	return TEXT(b, "%s", time_text((double)seconds, text));
}

/* ---- conditions ---- */

static struct condition *mark_seen(
	struct condition **all, const char *key, const char *subject, nsec_t now)
{
	struct condition *e;

	HASH_FIND_STR(*all, key, e);
	if (!e) {
		e = xcalloc(1, sizeof(*e));
		*e = (struct condition){.key = xstrdup(key),
			.subject = xstrdup(subject),
			.since = now,
			.bad_since = now};
		HASH_ADD_KEYPTR(hh, *all, e->key, strlen(e->key), e);
	}
	e->seen = true;
	return e;
}

static void set_text(struct condition *e, const char *text)
{
	free(e->text);
	e->text = xstrdup(text);
}

static void drop(struct condition **all, struct condition *e)
{
	HASH_DEL(*all, e);
	free(e->key);
	free(e->subject);
	free(e->text);
	free(e);
}

/* Drops the conditions that the current poll has not seen, and clears the mark on the others. A dropped problem gets
 * an event that says that it is over. */
static void sweep(struct condition **all, struct batch *b, nsec_t now)
{
	struct condition *e, *next;

	HASH_ITER (hh, *all, e, next) {
		if (e->seen) {
			e->seen = false;
			continue;
		}
		if (e->is_problem)
			add_event(b, EVENT_PROBLEM_OVER, e->subject,
				TEXT(b, "over, after %s (was: %s)", time_since(b, e->since, now),
					e->text));
		drop(all, e);
	}
}

/* Records that `holder` now has `thing`, which is a pool's address (for a node) or the DNS name that leads to a
 * database's primary (for a server). If another one had it before, adds an event about the move and returns that event.
 * Otherwise returns NULL. */
static struct merged_event *track_holder(
	struct condition *e, struct batch *b, const char *thing, const char *holder)
{
	AUTO_FREE char *before = NULL;

	if (str_equal(e->text, holder))
		return NULL;
	before = STEAL(e->text);
	set_text(e, holder);
	if (!before)
		return NULL;
	return add_event(b, EVENT_MOVED, e->subject,
		TEXT(b, "%s has moved from %s to %s", thing, problem_name(&b->texts, before),
			problem_name(&b->texts, holder)));
}

/* ---- VIPs ---- */

static void track_standing(struct timeline *t, struct condition *e, struct standing *s)
{
	struct batch *b = &t->vip_events;
	const struct vip_words w = standing_words(s);
	AUTO_FREE char *said = xasprintf("%s: %s", verdict_text(s->verdict), w.text);
	const char *text = said;

	if (str_equal(e->text, said) || (s->settling && t->began < e->since + SETTLING))
		return;
	if (e->verdict >= VERDICT_FAILING && s->verdict < VERDICT_FAILING)
		text = TEXT(b, "%s; it was %s for %s", said, verdict_text(e->verdict),
			time_since(b, e->bad_since, t->began));
	add_event(b, EVENT_STANDING, e->subject, text)->more =
		s->verdict == VERDICT_DEGRADED ? TEXT(b, "%s", w.count) : NULL;
	if (e->text && e->verdict != s->verdict)
		e->bad_since = t->began;
	e->verdict = s->verdict;
	set_text(e, said);
}

static void on_vip(void *userdata, const struct vip *vip, struct standing *s)
{
	struct timeline *t = userdata;
	struct batch *b = &t->vip_events;
	char key[SERVICE_KEY_STRLEN], holder[ENDPOINT_STRLEN];
	AUTO_FREE char *name =
		s->verdict > VERDICT_OK || s->holder.port ? view_vip_short_text(vip) : NULL;
	struct condition *e;

	if (!name && !t->of_vips)
		return;
	service_key_format(&vip->key, key);
	if (name && (s->holder.port || s->trouble.id)) {
		e = mark_seen(&t->of_primaries, key, name, t->began);
		if (s->holder.port)
			track_holder(e, b, "the name",
				endpoint_format(&s->holder.address, s->holder.port, holder));
	}
	if (s->verdict > VERDICT_OK) {
		track_standing(t, mark_seen(&t->of_vips, key, name, t->began), s);
		return;
	}
	HASH_FIND_STR(t->of_vips, key, e);
	if (e && e->text)
		add_event(b, EVENT_STANDING_OK, e->subject,
			TEXT(b, "ok again, after %s", time_since(b, e->since, t->began)));
	if (e)
		drop(&t->of_vips, e);
}

static void on_surveyed(void *userdata, const struct vip_tally *tally)
{
	struct timeline *t = userdata;

	if (tally) {
		sweep(&t->of_vips, &t->vip_events, t->began);
		sweep(&t->of_primaries, &t->vip_events, t->began);
		t->tally = tally;
		t->whole_at = t->n_looks + tally->distinct.n_backends / BACKENDS_PER_LOOK;
	}
	emit_events(t, &t->vip_events);
	t->began = 0;
}

static void look_at_vips(struct timeline *t, nsec_t now)
{
	uint64_t stamp = readiness_stamp(checker_readiness(t->d->checker), NULL);
	uint64_t *oldest = &t->stamps[t->n_looks % RECENT_LOOKS];
	bool whole = t->n_looks++ >= t->whole_at;

	if (whole || stamp != *oldest) {
		t->began = now;
		survey_start(t->survey, whole ? 0 : *oldest);
	}
	*oldest = stamp;
}

void timeline_table(struct timeline *t, const struct table_change *change)
{
	const struct vip_table_diff *diff = change->diff;
	struct batch *b = t ? &t->other_events : NULL;

	if (!t || !change->before || change->before->incomplete)
		return;
	for (size_t i = 0; i < diff->n_changes && diff->n_changes <= PROBLEM_OBJECTS_MAX; i++) {
		const struct vip *old = diff->changes[i].old, *fresh = diff->changes[i].fresh;
		AUTO_FREE char *name = view_vip_short_text(fresh ?: old);

		if (!old || !fresh)
			add_event(b, EVENT_OFFERS, name,
				fresh ? "newly offered" : "no longer offered");
		else if (old->n_backends != fresh->n_backends)
			add_event(b, EVENT_OFFERS, name,
				TEXT(b, "the number of backends is now %zu, and was %zu",
					fresh->n_backends, old->n_backends));
	}
	if (diff->n_changes > PROBLEM_OBJECTS_MAX &&
		diff->n_added + diff->n_removed + diff->n_changed)
		add_event(b, EVENT_OFFERS, "VIPs",
			TEXT(b, "%zu new, %zu changed, %zu gone", diff->n_added, diff->n_changed,
				diff->n_removed));
	emit_events(t, b);
}

/* ---- problems and pools ---- */

static void track_problems(struct timeline *t, const struct problems *all, nsec_t now)
{
	struct batch *b = &t->other_events;

	for (const struct problem *p = all->list; p && p < all->list + all->n; p++)
		for (size_t i = 0; i == 0 || i < p->n_objects; i++) {
			const char *object = p->n_objects ? p->objects[i] : "this node";
			struct condition *e =
				mark_seen(&t->of_others, TEXT(b, "%s %s", p->kind->id, object),
					problem_object_name(&b->texts, p->kind, object), now);

			if (e->is_problem)
				continue;
			e->is_problem = true;
			set_text(e, p->kind->title);
			add_event(b, EVENT_PROBLEM, e->subject,
				p->evidence ? TEXT(b, "%s (%s)", p->text, p->evidence) : p->text);
		}
}

static void track_pools(struct timeline *t, nsec_t now)
{
	size_t n;
	const struct pool_count *pools = census_get(t->d->census, &n);
	char address[IP_ADDR_STRLEN], node[IP_ADDR_STRLEN];

	for (const struct pool_count *p = pools; p && p < pools + n; p++) {
		const struct ip_addr *pool_address = p->address.family ? &p->address : &p->address6;
		const struct ip_addr *holder = &p->holder;
		struct condition *e = mark_seen(&t->of_others, p->name, p->name, now);
		struct merged_event *moved;

		if (census_holds(t->d->census, p))
			holder = node_main_address(&t->d->node);
		if (!holder->family)
			continue;
		moved = track_holder(e, &t->other_events, ip_addr_format(pool_address, address),
			ip_addr_format(holder, node));
		if (moved)
			moved->more = p->failure ?: p->absence;
	}
}

void timeline_look(struct timeline *t, const struct problems *quick, const struct problems *slow)
{
	AUTO_PROBLEMS struct problems rest = {0};
	nsec_t now = now_ns();

	if (now < t->d->started + SETTLING)
		return;
	if (t->tally)
		rest = problems_find_rest(t->d, t->tally);
	track_problems(t, quick, now);
	track_problems(t, slow, now);
	track_problems(t, &rest, now);
	track_pools(t, now);
	sweep(&t->of_others, &t->other_events, now);
	emit_events(t, &t->other_events);
	if (!t->began)
		look_at_vips(t, now);
}

struct timeline *timeline_new(const struct daemon *d)
{
	struct timeline *t = xcalloc(1, sizeof(*t));
	const char *text = d->crashes.found_at_start
				   ? "vipd has started; the last one has crashed or was killed"
				   : "vipd has started";

	t->d = d;
	t->survey = survey_new(d, (struct survey_handler){on_vip, on_surveyed, t});
	t->vip_events.texts = problems_make(d);
	t->other_events.texts = problems_make(d);
	watch_tell(d->watch, &(struct event){.kind = EVENT_STARTED,
				     .subject = (char *)"this node",
				     .text = (char *)text});
	return t;
}

struct timeline *timeline_free(struct timeline *t)
{
	if (!t)
		return NULL;
	while (t->of_vips)
		drop(&t->of_vips, t->of_vips);
	while (t->of_primaries)
		drop(&t->of_primaries, t->of_primaries);
	while (t->of_others)
		drop(&t->of_others, t->of_others);
	survey_free(t->survey);
	problems_done(&t->vip_events.texts);
	problems_done(&t->other_events.texts);
	free(t);
	return NULL;
}
