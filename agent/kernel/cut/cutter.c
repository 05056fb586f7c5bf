/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The connections of IPVS destinations are listed before these are deleted, so that both ends can be reset afterwards.
 * One listing is made at a time, in a thread of its own (`lister`), so that it does not queue behind periodic checks of
 * the kernel. A listing begins after a plan (a list of kernel commands) has been applied, because its destinations then
 * have weight 0 and get no new connections. The result is discarded at the end of the first plan that has used it.
 */
#include "agent/kernel/cut/cutter.h"

#include <errno.h>

#include "agent/base/array.h"
#include "agent/base/loop.h"
#include "agent/kernel/audit.h"
#include "agent/kernel/cut/absent.h"

/*
 * To see whether destinations have connections, the event loop itself reads at most this many services and destinations
 * from IPVS, at a few microseconds each. For a larger deletion, a background thread reads them.
 */
#define COUNTED_SERVICES 100
#define COUNTED_DESTINATIONS 2000

/* The IPVS destinations that are about to be deleted, and the connections that were found for them. */
struct survey {
	struct doomed_list doomed;
	struct listing found;
};

/* The addresses of the VIPs whose connections a background thread is resetting. Their routes must stay meanwhile. */
struct reset {
	size_t n;
	struct ip_addr *list;
};

struct cutter {
	struct auditor *lister;
	struct tickler *tickler;
	struct audit audit;
	struct doomed_list next; /* The destinations whose connections are to be listed next. */
	struct survey running;   /* The lister's thread owns this while `listing` is set. */
	struct survey known;
	struct absent absent;
	bool listing;
	/* Some steps of the current plan (a list of kernel commands) wait until connections are listed or reset. */
	bool holds;
	bool ended; /* All kernel commands that need not wait have been applied. */
	/*
	 * Connections were listed or reset since the kernel commands were planned, so waiting ones may be able to run.
	 */
	bool has_progress;
	size_t n_resets;
	struct reset **resets;
	struct queue *finished; /* The tickler thread returns each finished struct reset here. */
	sd_event_source *finished_io, *wake;
	void (*resume)(void *userdata);
	void *userdata;
};

struct tickler *cutter_tickler(const struct cutter *c)
{
	return c->tickler;
}

static void survey_done(struct survey *s)
{
	free(s->doomed.list);
	free(s->found.list);
	*s = (struct survey){0};
}

static int on_wake(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct cutter *c = userdata;

	if (c->holds && c->ended)
		c->resume(c->userdata);
	return 0;
}

static void note_progress(struct cutter *c)
{
	c->has_progress = true;
	timer_at(c->wake, 0);
}

/* --- listing ---------------------------------------------------------------- */

/* Reads `n_active` of the destinations in `d` from IPVS. Returns false if none of them has any connection. */
static bool count_connections(struct kernel *kernel, struct doomed_list *d)
{
	AUTO_FREE struct service_key *keys = NULL;
	struct kernel_state *fresh;
	size_t n = 0;
	bool any = false;

	for (size_t i = 0; i < d->n; i++)
		if (!n || !service_key_equal(&keys[n - 1], &d->list[i].key.service))
			*ARRAY_ADD(keys, n) = d->list[i].key.service;
	if (kernel_read_services(kernel, keys, n, &fresh) < 0)
		return true;
	for (size_t i = 0; i < d->n; i++) {
		const struct drain_key *key = &d->list[i].key;
		const struct service *svc = kernel_state_find(fresh, &key->service);
		const struct destination *dest =
			svc ? service_find_destination(svc, &key->address, key->port) : NULL;

		d->list[i].n_active = dest ? dest->n_active : 0;
		any |= dest && (dest->n_active || dest->n_inactive);
	}
	kernel_state_free(fresh);
	return any;
}

/* Lists the connections of the destinations that are about to be deleted. Runs in the lister's thread. */
static int list_connections(struct audit *a, struct kernel *kernel)
{
	struct survey *s = &((struct cutter *)a->userdata)->running;

	if (count_connections(kernel, &s->doomed))
		s->found = listing_make(&s->doomed);
	return 0;
}

/*
 * Takes over a finished listing of connections. An error is ignored, because the destinations must be deleted anyway.
 */
static void on_listed(struct audit *a)
{
	struct cutter *c = a->userdata;

	c->listing = false;
	if (c->holds) {
		survey_done(&c->known);
		c->known = c->running;
		c->running = (struct survey){0};
		note_progress(c);
	}
	survey_done(&c->running);
}

/* --- plans ------------------------------------------------------------------ */

/*
 * Counts the lines of IPVS' connection table, and stops at the second. The first line is the heading, so two lines mean
 * that there is a connection.
 */
static bool count_line(void *n_lines, const struct vip_connection *c)
{
	return ++*(size_t *)n_lines < 2;
}

static bool is_small(const struct kernel_state *have, const struct service_key *keys, size_t n)
{
	size_t n_destinations = 0;

	for (size_t i = 0; i < n && i < COUNTED_SERVICES; i++) {
		const struct service *svc = kernel_state_find(have, &keys[i]);

		n_destinations += svc ? svc->n_destinations : 0;
	}
	return n <= COUNTED_SERVICES && n_destinations <= COUNTED_DESTINATIONS;
}

/* Returns the IPVS destinations that the plan deletes, and that may still have connections. */
static struct doomed_list find_doomed(
	struct kernel *kernel, const struct kernel_state *have, const struct plan *p)
{
	size_t n, n_lines = 0;
	AUTO_FREE struct service_key *keys = doomed_services(p, &n);
	struct doomed_list d = {0};
	struct kernel_state *fresh;

	if (n == 0)
		return d;
	if (is_small(have, keys, n) && kernel_read_services(kernel, keys, n, &fresh) == 0) {
		d = doomed_find(p, fresh, true);
		kernel_state_free(fresh);
	} else if (connections_read(count_line, &n_lines) == 0 && n_lines > 1) {
		d = doomed_find(p, have, false);
	}
	return d;
}

/*
 * Marks the destinations in `d` that the last listing of connections has covered, and drops those for which it found
 * none. Queues all other destinations in c->next, for the next listing.
 */
static void take_known(struct cutter *c, struct doomed_list *d)
{
	size_t n = 0, first;

	c->next.n = 0;
	for (size_t i = 0; i < d->n; i++) {
		struct doomed one = d->list[i];

		one.listed = one.weight == 0 && doomed_get(&c->known.doomed, &one.key);
		if (!one.listed)
			*ARRAY_ADD(c->next.list, c->next.n) = one;
		if (!one.listed || listing_find(&c->known.found, &one.key, &first) > 0)
			d->list[n++] = one;
	}
	d->n = n;
}

size_t cutter_begin_plan(
	struct cutter *c, struct kernel *kernel, const struct kernel_state *have, struct plan *p)
{
	struct doomed_list d = find_doomed(kernel, have, p);
	AUTO_FREE struct ip_addr *kept = NULL;
	struct plan later = {0};
	size_t n_kept = 0, n_held;

	take_known(c, &d);
	for (size_t i = 0; i < c->n_resets; i++)
		for (size_t k = 0; k < c->resets[i]->n; k++)
			*ARRAY_ADD(kept, n_kept) = c->resets[i]->list[k];
	if (d.n + n_kept > 0)
		doomed_split(p, &later, &d, kept, n_kept ? addresses_sort(kept, n_kept) : 0);
	n_held = later.n_steps;
	c->holds = n_held > 0;
	c->ended = c->has_progress = false;
	plan_done(&later);
	free(d.list);
	return n_held;
}

bool cutter_end_plan(struct cutter *c)
{
	c->ended = true;
	if (c->holds && c->has_progress) {
		note_progress(c);
		return true;
	}
	survey_done(&c->known);
	if (c->next.n > 0 && !c->listing) {
		c->running.doomed = c->next;
		c->next = (struct doomed_list){0};
		c->listing = true;
		auditor_submit(c->lister, &c->audit);
	} else if (c->holds && !c->listing && c->n_resets == 0) {
		/*
		 * The connections have ended by themselves, so the postponed deletions have nothing left to wait for.
		 */
		note_progress(c);
	}
	return c->holds;
}

/* --- resetting connections -------------------------------------------------- */

void cutter_applied(
	struct cutter *c, const struct kernel_state *have, const struct step *steps, size_t n)
{
	struct listing cut = {.tracked = c->known.found.tracked};
	struct reset vips = {0}, *t;

	for (size_t i = 0; i < n && c->known.found.n > 0; i++) {
		const struct step *s = &steps[i];
		const struct drain_key key = {s->key, s->destination.address, s->destination.port};
		size_t first, n_found;

		if (s->kind != STEP_DESTINATION_DEL || !kernel_state_has_step(have, s))
			continue;
		n_found = listing_find(&c->known.found, &key, &first);
		if (n_found > 0)
			*ARRAY_ADD(vips.list, vips.n) = s->key.address;
		for (size_t k = 0; k < n_found; k++)
			*ARRAY_ADD(cut.list, cut.n) = c->known.found.list[first + k];
	}
	if (vips.n == 0)
		return;
	t = xcalloc(1, sizeof(*t));
	*t = vips;
	*ARRAY_ADD(c->resets, c->n_resets) = t;
	absent_keep(&c->absent, &cut);
	tickler_add(c->tickler, &cut, c->finished, t);
}

void cutter_set_hosts(struct cutter *c, const struct node_health *healths, size_t n)
{
	struct listing back = absent_set_hosts(&c->absent, healths, n);

	if (back.n > 0)
		tickler_add_late(c->tickler, &back);
}

static void reset_free(void *reset)
{
	free(((struct reset *)reset)->list);
	free(reset);
}

static int on_reset_done(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct cutter *c = userdata;
	struct reset *t;

	while ((t = queue_pop(c->finished))) {
		size_t i = 0;

		while (c->resets[i] != t)
			i++;
		ARRAY_REMOVE(c->resets, c->n_resets, i);
		reset_free(t);
		note_progress(c);
	}
	return 0;
}

/* --- creating and freeing --------------------------------------------------- */

int cutter_new(sd_event *loop, const struct kernel_options *kernel, void (*resume)(void *userdata),
	void *userdata, struct cutter **ret)
{
	struct cutter *c = xcalloc(1, sizeof(*c));
	int r;

	c->resume = resume;
	c->userdata = userdata;
	c->audit = (struct audit){
		.open = *kernel, .look = list_connections, .done = on_listed, .userdata = c};
	c->wake = loop_timer(loop, on_wake, c);
	c->finished = queue_new(SIZE_MAX);
	c->tickler = tickler_new();
	r = c->finished && c->tickler ? auditor_new(loop, &c->lister) : -EMFILE;
	if (r < 0) {
		cutter_free(c);
		return r;
	}
	c->finished_io = loop_watch(loop, queue_fd(c->finished), on_reset_done, c);
	*ret = c;
	return 0;
}

struct cutter *cutter_free(struct cutter *c)
{
	if (!c)
		return NULL;
	auditor_free(c->lister);
	tickler_free(c->tickler);
	sd_event_source_disable_unref(c->finished_io);
	sd_event_source_disable_unref(c->wake);
	queue_free(c->finished, reset_free);
	survey_done(&c->known);
	absent_done(&c->absent);
	free(c->next.list);
	free(c->resets);
	free(c);
	return NULL;
}
