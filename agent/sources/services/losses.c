/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/losses.h"

#include <inttypes.h>
#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/base/checksum.h"

/* A container, task or section in its part as a backend of one VIP, over all its runs. */
struct runner {
	uint64_t id, vip;  /* Both are hashes. */
	uint64_t appeared; /* It is set to 0 when the runner replaces a crashed one. */
	uint64_t crashed;  /* When it last did. */
	/* When it will have run for LOSSES_CALM after that crash; 0 if that is over. */
	uint64_t calm;
	bool is_down, loops;
	/* The rest is not stored. */
	uint64_t counted; /* The run that has crashed, and then the one that follows it. */
	bool is_listed;
};

void losses_done(struct losses *l)
{
	free(l->list);
	*l = (struct losses){};
}

static uint64_t add_text(uint64_t sum, const char *text)
{
	return checksum_add(sum, text, strlen(text) + 1);
}

/* Returns an index, since the list moves when it grows. */
static size_t find_runner(struct losses *l, const struct offered *o, uint64_t now)
{
	const struct origin_parts origin = origin_split(o->origin);
	const uint64_t vip = add_text(CHECKSUM_START + o->protocol, o->vip);
	const uint64_t id = o->owner ? checksum_add(vip, origin.id, origin.n_id)
				     : add_text(vip + o->file + o->port, o->name);

	for (size_t i = 0; i < l->n; i++)
		if (l->list[i].id == id)
			return i;
	*ARRAY_ADD(l->list, l->n) = (struct runner){id, vip, now};
	return l->n - 1;
}

/* ---- crashes ---- */

static void note_crash(struct runner *r, uint64_t at, uint64_t now)
{
	r->loops = at < r->calm;
	r->crashed = MIN(at, now);
	r->is_down = true;
	r->calm = 0;
}

static void follow_run(struct runner *r, const struct instance *in, uint64_t now)
{
	const uint64_t run = add_text(in->wanted.stamp, str_or(in->wanted.origin, ""));

	if (in->run.state == RUN_CRASHED && !r->is_down) {
		note_crash(r, in->run.ended ?: now, now);
		r->counted = run;
	}
	if (in->run.state >= RUN_ENDED)
		return;
	if (in->run.follows_crash && !r->is_down && r->counted != run)
		note_crash(r, now, now);
	if (r->is_down && r->counted != run) {
		r->is_down = false;
		r->counted = run;
		r->calm = now + LOSSES_CALM;
	}
	if (now) /* The clock may have been set back. */
		r->calm = now < r->calm ? MIN(r->calm, now + LOSSES_CALM) : 0;
}

/* ---- successors ---- */

/* A container that has only host names gets a VIP that changes with its labels. So the same site counts like the same
 * VIP. */
static bool serve_alike(const struct offered *a, const struct offered *b)
{
	const char *x = offered_next_route(a, nullptr), *y = offered_next_route(b, nullptr);

	if (x && y && strcspn(x, " ") == strcspn(y, " ") && strncmp(x, y, strcspn(x, " ")) == 0)
		return true;
	return offered_have_same_vip(a, b);
}

/* A read replica that lags works, too, although offered_set_backups() then gives it no connections. */
static bool works(const struct instance *in)
{
	const struct offered told = instance_tell(in);

	return offered_is_well(&told) && (in->port == SEEN_OPEN || told.options.elsewhere);
}

/* `of[i]` is the runner of instance `i`. It has two instances if its port differs between the address families. */
static bool replace(const struct instances *all, struct runner *const *of, size_t lost)
{
	size_t next = 0;

	while (next < all->n &&
		!(of[next]->appeared && of[next]->appeared >= of[lost]->crashed &&
			works(all->list[next]) &&
			serve_alike(&all->list[next]->wanted, &all->list[lost]->wanted)))
		next++;
	if (next == all->n)
		return false;
	of[next]->appeared = 0;
	of[lost]->is_listed = false;
	for (size_t i = 0; i < all->n; i++)
		if (of[i] == of[lost])
			(void)instance_take(all->list[i],
				&(struct instance_event){ON_RUN_KNOWN, .run = {RUN_GONE}},
				(struct event_time){});
	return true;
}

/* ---- all runners ---- */

/* A runner that is in no reading is remembered if it could come back and be taken for a successor. */
static bool is_remembered(const struct losses *l, const struct runner *r)
{
	for (const struct runner *lost = l->list; !r->is_down && lost < l->list + l->n; lost++)
		if (lost->is_listed && lost->is_down && lost->vip == r->vip &&
			r->appeared <= lost->crashed)
			return true;
	return false;
}

static void forget(struct losses *l)
{
	for (size_t i = l->n; i-- > 0;)
		if (!l->list[i].is_listed && !is_remembered(l, &l->list[i]))
			l->list[i] = l->list[--l->n];
		else if (!l->list[i].is_listed)
			l->list[i].calm = 0;
}

static bool is_listed(const struct instance *in)
{
	return in->run.state != RUN_GONE && in->wanted.state != OFFERED_MISTAKEN;
}

bool losses_follow(struct losses *l, const struct instances *all, uint64_t now)
{
	AUTO_FREE struct runner **of = xcalloc(all->n + 1, sizeof(*of));
	AUTO_FREE size_t *found = xcalloc(all->n + 1, sizeof(*found));
	bool has_changed = false;

	for (size_t i = 0; i < all->n; i++)
		found[i] = find_runner(l, &all->list[i]->wanted, now);
	for (size_t i = 0; i < l->n; i++)
		l->list[i].is_listed = false;
	for (size_t i = 0; i < all->n; i++) {
		of[i] = &l->list[found[i]];
		of[i]->is_listed |= is_listed(all->list[i]);
		if (is_listed(all->list[i]))
			follow_run(of[i], all->list[i], now);
		has_changed |= instance_take(all->list[i],
			&(struct instance_event){
				ON_LOOPS, .loops = of[i]->loops && (of[i]->calm || of[i]->is_down)},
			(struct event_time){});
	}
	for (size_t i = 0; i < all->n; i++)
		if (all->list[i]->run.state == RUN_CRASHED)
			has_changed |= replace(all, of, i);
	forget(l);
	return has_changed;
}

uint64_t losses_next(const struct losses *l)
{
	uint64_t next = 0;

	for (size_t i = 0; i < l->n; i++)
		if (l->list[i].loops && l->list[i].calm)
			next = MIN(next ?: UINT64_MAX, l->list[i].calm);
	return next;
}

/* ---- the state file ---- */

void losses_to_state(const struct losses *l, FILE *f)
{
	bool has_loss = false;

	for (size_t i = 0; i < l->n; i++)
		has_loss |= l->list[i].is_down;
	for (const struct runner *r = l->list; r && r < l->list + l->n; r++)
		if (has_loss || r->calm)
			fprintf(f,
				"runner %016" PRIx64 " %016" PRIx64 " %" PRIu64 " %" PRIu64
				" %" PRIu64 " %d %d\n",
				r->id, r->vip, r->appeared, r->crashed, r->calm, r->is_down,
				r->loops);
}

void losses_from_state(struct losses *l, const char *text)
{
	for (const char *line = text; (line = strstr(line, "\nrunner ")); line++) {
		struct runner r = {};
		int is_down, loops;

		if (sscanf(line,
			    "\nrunner %" SCNx64 " %" SCNx64 " %" SCNu64 " %" SCNu64 " %" SCNu64
			    " %1d %1d",
			    &r.id, &r.vip, &r.appeared, &r.crashed, &r.calm, &is_down, &loops) != 7)
			continue;
		r.is_down = is_down;
		r.loops = loops;
		*ARRAY_ADD(l->list, l->n) = r;
	}
}
