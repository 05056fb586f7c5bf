/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/history/timeline.h"

#include "agent/base/arena.h"
#include "agent/base/checksum.h"
#include "agent/base/state_file.h"
#include "agent/inspect/history/conditions.h"
#include "agent/inspect/history/merger.h"
#include "agent/inspect/history/watch.h"
#include "agent/inspect/problems/survey.h"
#include "agent/inspect/sites/sites.h"
#include "agent/inspect/standing/why_input.h"

/* Faults that are normal while vipd or a backend starts become events only if they last this long. */
#define SETTLING (3 * NSEC_PER_SEC)
/* A new vipd needs up to this time to find a problem again that the last one had. */
#define FINDS_AGAIN (30 * NSEC_PER_SEC)
/* The timeline polls the VIPs about once a second, and this many backends take about 1 ms. A larger table is scanned
 * in full less often. The polls in between examine only the VIPs that have changed during the last RECENT_LOOKS
 * polls, which together last longer than SETTLING. */
#define BACKENDS_PER_LOOK 2000
#define RECENT_LOOKS 5
/* Of a table with more changes, the timeline names no VIP whose number of backends has changed. */
#define COUNTS_NAMED_MAX 20
/* Of one with more than these, it names no VIP that has come or gone either. They would take 1 ms for each 1,000. */
#define OFFERS_NAMED_MAX 2000

#define THIS_NODE "this node"

static const struct state_format file_format = {.head = "vipd outages 1",
	.has_checksum = true,
	.is_paced = true,
	.loss = "after a restart, the events do not tell how long an outage has lasted"};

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
	struct condition *of_vips, *of_primaries, *of_sites, *of_others;
	bool knows_sites; /* `of_sites` has had all of them. */
	/* Events about VIPs have their own merger, because a scan of the VIPs may take several turns of the event
	 * loop. */
	struct merger *vip_events, *other_events;
	/* Its arena has the texts of one poll. The list of problems is not used. */
	struct problems texts;
	struct state_file *file;
	bool is_changed; /* The file lacks an outage's beginning or end. */
};

#define TEXT(t, ...) arena_printf((t)->texts.arena, __VA_ARGS__)

/* ---- conditions ---- */

static const char *time_since(struct timeline *t, nsec_t since, nsec_t now)
{
	/* The duration is rounded to seconds, because the timeline polls only once a second. */
	nsec_t seconds = (now - since + NSEC_PER_SEC / 2) / NSEC_PER_SEC;
	char text[32];

	return TEXT(t, "%s", time_text((double)seconds, text));
}

/* Returns "after 8 s". Of a condition that this vipd has never seen, it is only known that it has ended meanwhile. */
static const char *say_length(struct timeline *t, const struct condition *c, nsec_t now)
{
	if (c->first_seen)
		return TEXT(t, "after %s", time_since(t, c->since, now));
	return TEXT(t, "while vipd was away, after at most %s", time_since(t, c->since, now));
}

static void save(struct timeline *t)
{
	char *text;
	size_t n;
	FILE *f;

	if (!t->is_changed)
		return;
	f = xopen_memstream(&text, &n);
	conditions_save(f, t->of_vips, now_ns(), wall_us());
	conditions_save(f, t->of_others, now_ns(), wall_us());
	fclose(f);
	state_file_save(t->file, text);
	t->is_changed = false;
}

/* Drops the conditions that the current poll has not seen, and clears the mark on the others. A dropped problem gets
 * an event that says that it is over. With `waits`, those of the last vipd stay. */
static void sweep(struct timeline *t, struct condition **all, nsec_t now, bool waits)
{
	struct condition *c, *next;

	HASH_ITER (hh, *all, c, next) {
		if (c->seen || (waits && !c->first_seen)) {
			c->seen = false;
			continue;
		}
		if (c->is_problem)
			merger_add(t->other_events, EVENT_PROBLEM_OVER, c->subject,
				TEXT(t, "over, %s (was: %s)", say_length(t, c, now), c->text),
				NULL);
		t->is_changed |= c->is_problem || c->said;
		conditions_drop(all, c);
	}
}

/* Records that `holder` now has `thing`, which is a pool's address (for a node) or the DNS name that leads to a
 * database's primary (for a server). If another one had it before, adds an event about the move, with `cause`. */
static void track_holder(struct timeline *t, struct condition *c, struct merger *b,
	const char *thing, const char *holder, const char *cause)
{
	AUTO_FREE char *before = NULL;

	if (str_equal(c->text, holder))
		return;
	before = c->text;
	c->text = xstrdup(holder);
	if (before)
		merger_add(b, EVENT_MOVED, c->subject,
			TEXT(t, "%s has moved from %s to %s", thing,
				problem_name(&t->texts, before), problem_name(&t->texts, holder)),
			cause);
}

/* ---- VIPs ---- */

static void track_standing(struct timeline *t, struct condition *c, struct standing *s)
{
	const struct vip_words w = standing_words(s);
	AUTO_FREE char *said = xasprintf("%s: %s", verdict_text(s->verdict), w.text);
	uint64_t sum = checksum_add(CHECKSUM_START, said, strlen(said));
	const char *text = said;

	if (c->said == sum || (s->settling && t->began < c->first_seen + SETTLING))
		return;
	if (c->verdict >= VERDICT_FAILING && s->verdict < VERDICT_FAILING)
		text = TEXT(t, "%s; it was %s for %s", said, verdict_text(c->verdict),
			time_since(t, c->bad_since, t->began));
	merger_add(t->vip_events, EVENT_STANDING, c->subject, text,
		s->verdict == VERDICT_DEGRADED ? w.count : NULL);
	if (c->said && c->verdict != s->verdict)
		c->bad_since = t->began;
	c->verdict = s->verdict;
	c->said = sum;
	t->is_changed = true;
}

static void on_vip(void *userdata, const struct vip *vip, struct standing *s)
{
	struct timeline *t = userdata;
	char key[SERVICE_KEY_STRLEN], holder[ENDPOINT_STRLEN];
	AUTO_FREE char *name =
		s->verdict > VERDICT_OK || s->holder.port ? view_vip_short_text(vip) : NULL;
	struct condition *c;

	if (!name && !t->of_vips)
		return;
	service_key_format(&vip->key, key);
	if (name && (s->holder.port || s->trouble.id)) {
		c = conditions_see(&t->of_primaries, key, name, t->began);
		if (s->holder.port)
			track_holder(t, c, t->vip_events, "the name",
				endpoint_format(&s->holder.address, s->holder.port, holder), NULL);
	}
	if (s->verdict > VERDICT_OK) {
		track_standing(t, conditions_see(&t->of_vips, key, name, t->began), s);
		return;
	}
	HASH_FIND_STR(t->of_vips, key, c);
	if (!c)
		return;
	if (c->said)
		merger_add(t->vip_events, EVENT_STANDING_OK, c->subject,
			TEXT(t, "ok again, %s", say_length(t, c, t->began)), NULL);
	t->is_changed |= c->said != 0;
	conditions_drop(&t->of_vips, c);
}

static void on_surveyed(void *userdata, const struct vip_tally *tally)
{
	struct timeline *t = userdata;
	const struct vip_table *table = t->d->intake.table;

	if (tally) {
		sweep(t, &t->of_vips, t->began, !table || table->incomplete);
		sweep(t, &t->of_primaries, t->began, false);
		t->tally = tally;
		t->whole_at = t->n_looks + tally->distinct.n_backends / BACKENDS_PER_LOOK;
	}
	merger_end(t->vip_events);
	save(t);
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

static void add_change(struct timeline *t, const struct vip_change *c, bool with_counts)
{
	bool has_count =
		c->old && c->fresh && with_counts && c->old->n_backends != c->fresh->n_backends;
	AUTO_FREE char *name =
		!c->old || !c->fresh || has_count ? view_vip_short_text(c->fresh ?: c->old) : NULL;

	if (has_count)
		merger_add(t->other_events, EVENT_OFFERS, name,
			TEXT(t, "the number of backends is now %zu, and was %zu",
				c->fresh->n_backends, c->old->n_backends),
			NULL);
	else if (name)
		merger_add(t->other_events, EVENT_OFFERS, name,
			c->fresh ? "newly offered" : "no longer offered", NULL);
}

void timeline_table(struct timeline *t, const struct table_change *change)
{
	const struct vip_table_diff *diff = change->diff;
	bool with_counts = diff->n_changes <= COUNTS_NAMED_MAX;
	bool with_names = diff->n_added + diff->n_removed <= OFFERS_NAMED_MAX;

	if (!t || !change->before || change->before->incomplete)
		return;
	for (size_t i = 0; with_names && i < diff->n_changes; i++)
		add_change(t, &diff->changes[i], with_counts);
	if (!with_names || (!with_counts && diff->n_changed))
		merger_add(t->other_events, EVENT_OFFERS, "VIPs",
			TEXT(t, "%zu new, %zu changed, %zu gone%s", diff->n_added, diff->n_changed,
				diff->n_removed, with_names ? "" : "; these are too many to name"),
			NULL);
	merger_end(t->other_events);
}

/* ---- problems, sites and pools ---- */

/* Returns the problem's condition if it is new, and otherwise NULL. */
static struct condition *begin_problem(
	struct timeline *t, const struct problem_kind *kind, const char *object, nsec_t now)
{
	struct condition *c = conditions_see(&t->of_others, TEXT(t, "%s %s", kind->id, object),
		problem_object_name(&t->texts, kind, object), now);

	if (c->is_problem)
		return NULL;
	c->is_problem = t->is_changed = true;
	c->text = xstrdup(kind->title);
	return c;
}

static void track_problem(struct timeline *t, const struct problem *p, nsec_t now)
{
	/* Otherwise a line would read "this node this node". */
	bool repeats = !p->n_objects && str_starts_with(p->text, THIS_NODE " ");
	const char *text = p->text + (repeats ? strlen(THIS_NODE " ") : 0);

	for (size_t i = 0; i == 0 || i < p->n_objects; i++) {
		const struct condition *c =
			begin_problem(t, p->kind, p->n_objects ? p->objects[i] : THIS_NODE, now);

		if (c)
			merger_add(t->other_events, EVENT_PROBLEM, c->subject,
				p->evidence ? TEXT(t, "%s (%s)", text, p->evidence) : text, NULL);
	}
}

static void track_problems(struct timeline *t, const struct problems *all, nsec_t now)
{
	for (const struct problem *p = all->list; p && p < all->list + all->n; p++)
		track_problem(t, p, now);
}

/* An outage is not over because this node can no longer tell. */
static void keep_site_down(struct timeline *t, const char *site)
{
	const char *key = TEXT(t, "site-down %s", site);
	struct condition *c;

	HASH_FIND_STR(t->of_others, key, c);
	if (c)
		c->seen = true;
}

/* The VIP of a site with labels has a name that nobody knows. So the site's own events say when it comes and goes. */
static void track_presence(
	struct timeline *t, const struct site_standing *list, size_t n, nsec_t now)
{
	struct condition *c, *next;

	for (size_t i = 0; i < n; i++) {
		unsigned int n_before = HASH_COUNT(t->of_sites);

		c = conditions_see(&t->of_sites, list[i].site->name, list[i].site->name, now);
		if (t->knows_sites && HASH_COUNT(t->of_sites) > n_before)
			merger_add(
				t->other_events, EVENT_OFFERS, c->subject, "is a site now", NULL);
	}
	HASH_ITER (hh, t->of_sites, c, next)
		if (!c->seen)
			merger_add(t->other_events, EVENT_OFFERS, c->subject,
				"is no site any more: no rule or running service has the name",
				NULL);
	sweep(t, &t->of_sites, now, false);
	t->knows_sites = true;
}

/* Returns whether a server of the site is lowered for the first time since the site was ok. */
static bool begins_lowering(struct timeline *t, const struct site_standing *s, nsec_t now)
{
	const char *key = TEXT(t, "lowered %s", s->site->name);
	struct condition *known;

	HASH_FIND_STR(t->of_others, key, known);
	if (known || s->has_lowered_server)
		(void)conditions_see(&t->of_others, key, s->site->name, now);
	return !known && s->has_lowered_server;
}

/* A problem names only some of its sites. */
static void track_sites(struct timeline *t, nsec_t now)
{
	size_t n;
	const struct site_standing *list = sites_get(t->d->sites, &n);

	if (t->d->intake.table && !t->d->intake.table->incomplete)
		track_presence(t, list, n, now);
	for (const struct site_standing *s = list; s && s < list + n && s->verdict > VERDICT_OK;
		s++) {
		const struct problem_kind *kind = problems_find_kind(
			s->verdict >= VERDICT_FAILING ? "site-down" : "site-degraded");
		const char *text = nullptr;

		if (s->verdict == VERDICT_UNSURE)
			keep_site_down(t, s->site->name);
		else if (begin_problem(t, kind, s->site->name, now))
			text = s->text;
		if (begins_lowering(t, s, now))
			text = text ?: s->errors;
		if (text)
			merger_add(t->other_events, EVENT_PROBLEM, s->site->name,
				TEXT(t, "site is %s: %s", verdict_text(s->verdict), text), NULL);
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
		struct condition *c = conditions_see(&t->of_others, p->name, p->name, now);

		if (census_holds(t->d->census, p))
			holder = node_main_address(&t->d->node);
		if (holder->family)
			track_holder(t, c, t->other_events, ip_addr_format(pool_address, address),
				ip_addr_format(holder, node), p->failure ?: p->absence);
	}
}

void timeline_look(struct timeline *t, const struct problems *quick, const struct problems *slow)
{
	AUTO_PROBLEMS struct problems rest = {0};
	nsec_t now = now_ns();

	arena_reset(t->texts.arena);
	if (now < t->d->started + SETTLING)
		return;
	if (t->tally) {
		rest = problems_find_rest(t->d, t->tally);
		track_sites(t, now);
	}
	track_problems(t, quick, now);
	track_problems(t, slow, now);
	track_problems(t, &rest, now);
	track_pools(t, now);
	sweep(t, &t->of_others, now, now < t->d->started + FINDS_AGAIN);
	merger_end(t->other_events);
	save(t);
	if (!t->began)
		look_at_vips(t, now);
}

/* ---- life ---- */

static void tell(void *watch, struct event *e)
{
	watch_tell(watch, e);
}

static void tell_of_vipd(const struct daemon *d, enum event_kind kind, const char *text)
{
	watch_tell(d->watch,
		&(struct event){.kind = kind, .subject = (char *)THIS_NODE, .text = (char *)text});
}

struct timeline *timeline_new(const struct daemon *d)
{
	AUTO_FREE char *path = xasprintf("%s/outages", d->config->state_dir);
	AUTO_CONTENT struct state_content stored = {0};
	struct timeline *t = xcalloc(1, sizeof(*t));

	t->d = d;
	t->survey = survey_new(d, (struct survey_handler){on_vip, on_surveyed, t});
	t->vip_events = merger_new(tell, d->watch);
	t->other_events = merger_new(tell, d->watch);
	t->texts = problems_make(d);
	t->file = state_file_new(&file_format, path);
	if (state_file_read(t->file, &stored))
		conditions_load(&t->of_vips, &t->of_others, stored.bytes, now_ns(), wall_us());
	tell_of_vipd(d, EVENT_STARTED,
		d->crashes.found_at_start
			? "vipd has started; the last one has crashed or was killed"
			: "vipd has started");
	return t;
}

struct timeline *timeline_free(struct timeline *t)
{
	if (!t)
		return NULL;
	merger_free(t->vip_events);
	merger_free(t->other_events);
	tell_of_vipd(t->d, EVENT_STOPPED, "vipd stops");
	save(t);
	state_file_free(t->file);
	conditions_free(&t->of_vips);
	conditions_free(&t->of_primaries);
	conditions_free(&t->of_sites);
	conditions_free(&t->of_others);
	survey_free(t->survey);
	problems_done(&t->texts);
	free(t);
	return NULL;
}
