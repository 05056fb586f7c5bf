/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "judge_promises.h"

#include "agent/inspect/standing/standing.h"

#define S NSEC_PER_SEC

/* The state of one VIP in one tick. Each unsigned int is a set of backends, with a bit for each host. */
struct moment {
	const struct world *world;
	const struct kind *kind;
	size_t vip;
	struct history *of;
	nsec_t calm;          /* The time since the last event. */
	unsigned int backups; /* The backends that are configured as backups. */
	unsigned int used, cut;
	/* The backends that work, are not drained, and whose vipd can report to the observing node. */
	unsigned int ready;
	/* The backends whose accept queue is full, that leave requests unanswered, or whose host keeps going down and
	 * up (HEALTH_HELD). */
	unsigned int weak;
};

static bool has(unsigned int set, size_t host)
{
	return set >> host & 1;
}

static bool is_good(const struct server *p)
{
	return p->offered && p->listens && p->passes;
}

static bool works(const struct host *h, size_t vip)
{
	return host_answers(h) && is_good(&h->programs[vip]) && !h->drained;
}

/* Returns whether the observing node is up to date on the state of the host's ports and on its list of services. */
static bool is_told(const struct world *w, const struct host *h)
{
	return world_has_report(w, h) && !h->report_is_late && !h->table_is_late;
}

static bool another_answers(const struct moment *m, size_t host)
{
	for (size_t i = 0; i < m->kind->n_backends; i++)
		if (i != host && host_answers(&m->world->hosts[i]))
			return true;
	return false;
}

static void follow(const struct moment *m, size_t host)
{
	const struct host *h = &m->world->hosts[host];
	const struct server *reported = &h->reported[m->vip];
	struct history *t = &m->of[host];

	t->missed = !host_answers(h) && another_answers(m, host) ? t->missed + TICK : 0;
	t->dead = !host_answers(h) && (t->dead || t->missed >= DEAD_CONFIRM);
	t->excused |= t->missed >= HEALTH_PAUSE || h->drained || !h->programs[m->vip].offered ||
		      (host_answers(h) && !works(h, m->vip));
	t->hidden |= !h->programs[m->vip].passes || !h->programs[m->vip].offered || h->drained;
	if (is_told(m->world, h)) {
		t->excused = !works(h, m->vip);
		t->hidden = false;
	}
	if (world_has_report(m->world, h) && reported->offered)
		t->seen_bad = !is_good(reported);
	t->seen_bad |= h->handshakes[m->vip] == PORT_STOPPED;
	t->seen_bad &= h->tabled[m->vip].offered;
}

static struct moment moment_of(struct promises *p, const struct world *w, size_t vip)
{
	struct moment m = {w, w->kinds[vip], vip, p->of[vip]};

	m.calm = w->now > p->changed ? w->now - p->changed : 0;
	m.backups = m.kind->has_backup ? 1U << (m.kind->n_backends - 1) : 0;
	for (size_t i = 0; i < m.kind->n_backends; i++) {
		const struct host *h = &w->hosts[i];
		const struct ruling *r = world_ruling(w, &w->touched, vip, i);
		const struct server *program = &h->programs[vip];

		follow(&m, i);
		m.used |= (r && r->weight) << i;
		m.cut |= (r && r->cut) << i;
		m.ready |= (works(h, vip) && is_told(w, h)) << i;
		m.weak |= (program->full || program->failing || world_is_held(w, i)) << i;
	}
	return m;
}

/* Returns whether the observing node may be unaware of a backend's fault: the host sends no reports, and a test
 * handshake either cannot show the fault or has not been due yet. */
static bool is_unseen(const struct moment *m, size_t host)
{
	const struct world *w = m->world;
	const struct host *h = &w->hosts[host];

	return host_answers(h) && !world_links(w, h) &&
	       (m->of[host].hidden || m->calm <= w->handshake_every * TICK + S);
}

static const char *check_backend(const struct moment *m, size_t i)
{
	const struct host *h = &m->world->hosts[i];
	const struct history *t = &m->of[i];
	const struct kind *k = m->kind;
	bool used = has(m->used, i), is_main = !has(m->backups, i);
	bool rests = is_main ? k->prefers && i > 0 && has(m->used, 0) : m->used & ~m->backups;
	unsigned int sound = m->ready & ~m->weak & ~m->backups;

	if (is_main && !t->excused && m->used & m->backups)
		return "1: a backup has taken over without a cause";
	if (k->sticky && !t->excused && !used)
		return "1: sticky clients have moved without a cause";
	if (has(m->cut, i) && !t->dead && !h->member.leaving)
		return "2: connections are cut without a cause";
	if (used && m->ready && !works(h, m->vip) && !is_unseen(m, i) &&
		m->calm >= (k->has_backup || k->sticky ? 4 * S : S))
		return "3: a bad backend is used beside a good one";
	if (used && sound && !k->sticky && has(m->ready, i) && h->programs[m->vip].full)
		return "3: a backend with a full queue is used beside a good one";
	if (used && sound && !k->sticky && has(m->ready, i) && m->weak == 1U << i && m->calm >= S &&
		m->ready == (1U << k->n_backends) - 1 && is_main)
		return "3: the only weak backend is used beside good ones";
	if (!used && has(m->ready, i) && (k->sticky || !has(m->weak, i)) && !rests && m->calm >= S)
		return "4: a good backend is not used";
	if (used && k->prefers && i > 0 && has(sound, 0))
		return "4: a far backend is used although the near one works";
	if (used && m->world->checked[m->vip] && t->seen_bad && m->ready)
		return "6: a backend is back without its check";
	return NULL;
}

/* Compares the VIP's status, as vipctl would show it, with the backends' weights. Once the node is up to date, the
 * status must also match the backends' real state. Returns the broken promise, or NULL. */
static const char *check_verdict(const struct moment *m)
{
	const struct world *w = m->world;
	const struct why_input in = {
		.node = &w->node, .readiness = w->touched.readiness, .now = w->now};
	AUTO_STANDING struct standing *s =
		standing_new_for_pool(&in, &w->tables[w->n_tables % 2].vips[m->vip]);
	bool told = m->calm >= 2 * S, listens = false, passes = false;

	for (size_t i = 0; i < m->kind->n_backends; i++) {
		const struct server *p = &w->hosts[i].programs[m->vip];

		if (!has(m->used, i))
			continue;
		told &= is_told(w, &w->hosts[i]) && host_answers(&w->hosts[i]) && !has(m->weak, i);
		listens |= p->listens;
		passes |= p->listens && p->passes;
	}
	if (!m->used)
		return s->verdict == VERDICT_DOWN
			       ? NULL
			       : "7: no backend has a weight, and the VIP is not down";
	if (told && ((s->verdict == VERDICT_DOWN) == listens ||
			    (s->verdict == VERDICT_FAILING) != (listens && !passes)))
		return "7: the verdict is not what clients get from the backends that have a "
		       "weight";
	return NULL;
}

static const char *check_vip(struct promises *p, const struct world *w, size_t vip)
{
	const struct moment m = moment_of(p, w, vip);
	const char *broken = NULL;

	for (size_t i = 0; i < m.kind->n_backends; i++) {
		const struct ruling *a = world_ruling(w, &w->touched, vip, i);
		const struct ruling *b = world_ruling(w, &w->all, vip, i);

		if (a && (a->weight != b->weight || a->reasons != b->reasons ||
				 a->waived != b->waived || a->out != b->out || a->cut != b->cut))
			broken = "0: stepping only what was touched differs from stepping all";
		if (p->restart_alone && w->now < w->deaf_until &&
			has(m.used, i) != m.of[i].was_chosen)
			broken = broken ?: "5: a restart of this vipd has changed the choice";
		broken = broken ?: check_backend(&m, i);
		m.of[i].was_chosen = has(m.used, i);
	}
	p->n_backup_works += (m.used & m.backups) != 0;
	p->n_cut += m.cut != 0;
	p->n_weak_avoided += (m.weak & m.ready & ~m.used & ~m.backups) != 0;
	return broken ?: check_verdict(&m);
}

const char *promises_check(struct promises *p, const struct world *w)
{
	const char *broken = NULL;

	for (size_t v = 0; v < N_VIPS; v++)
		broken = check_vip(p, w, v) ?: broken;
	return broken;
}

void promises_note_event(struct promises *p, const struct world *w, bool is_restart)
{
	p->restart_alone = is_restart && w->now >= p->changed + 5 * S;
	p->changed = w->deaf_until > w->now ? w->deaf_until : w->now;
	for (size_t v = 0; v < N_VIPS && is_restart; v++)
		for (struct history *t = p->of[v]; t < p->of[v] + N_HOSTS; t++) {
			/* A restarted vipd sees in the kernel which backends were in use, but not why the others were
			 * not. So it is not held to what it knew before. */
			t->excused |= !t->was_chosen;
			t->hidden = true;
			t->seen_bad = false;
		}
}
