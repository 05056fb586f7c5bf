/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Puts the rules for a pool's address through random runs ("lives"), and checks their promises.
 *
 *	sim-address LIVES            ends with 1, and prints the run, if a promise breaks
 *	sim-address LIVES PROMISE    for rules with a planted mistake: ends with 0 if that promise breaks
 */
#include <stdio.h>

#include "tests/lib/seed.h"
#include "tests/sim/address_promises.h"

#define EVENTS 6

struct life {
	struct world world;
	struct promises promises;
	const char *broken;
};

static void pass(struct life *l, nsec_t time)
{
	for (nsec_t end = l->world.now + time; l->world.now < end && !l->broken;) {
		world_tick(&l->world);
		l->broken = promises_check(&l->promises, &l->world);
	}
}

static nsec_t draw_time(struct world *w, nsec_t longest)
{
	return (2 + world_draw(w, longest / TICK - 1)) * TICK;
}

/* Returns a random host, and favours the one that holds the pool's address. */
static struct host *draw_host(struct world *w)
{
	EACH_NODE (h, w)
		if (world_has_address(w, h) && world_draw(w, 3) == 0)
			return h;
	return &w->hosts[world_draw(w, N_HOSTS)];
}

/* Starts a random fault on one host or on all, and lets a random time pass. The fault may overlap with the next
 * ones. */
static void rough_event(struct life *l)
{
	struct world *w = &l->world;
	enum fault f = world_draw(w, N_PLAIN_FAULTS);
	nsec_t duration =
		draw_time(w, f == FAULT_GOODBYE || world_draw(w, 2) ? 5 * SECOND : 45 * SECOND);
	struct host *victim = draw_host(w);
	bool hits_all = f >= FAULT_DRAIN && world_draw(w, 6) == 0;

	EACH_NODE (h, w)
		if (h == victim || hits_all)
			world_begin_fault(w, h, f, duration);
	pass(l, draw_time(w, world_draw(w, 2) ? 3 * SECOND : 20 * SECOND));
}

/* Plays one fault to its end. The fault must not move the public IP address to another node. It is a restart of vipd, a
 * reload, a busy HAProxy, a short pause, delayed packets, another node's absence, or an update that fails on all nodes
 * and is undone. */
static void gentle_event(struct life *l)
{
	static const struct {
		enum fault fault;
		nsec_t longest;
	} events[] = {{FAULT_VIPD_STOPPED, 4 * SECOND}, {FAULT_PROXY_ENDED, 1500 * MS},
		{FAULT_PROXY_HANGS, 8 * SECOND}, {FAULT_PAUSE, 2500 * MS},
		{FAULT_QUEUE, 20 * SECOND}, {FAULT_POWER, 10 * SECOND},
		{FAULT_PORT_TAKEN, 10 * SECOND}};
	struct world *w = &l->world;
	size_t i = world_draw(w, ARRAY_SIZE(events));
	nsec_t duration = draw_time(w, events[i].longest);
	struct host *victim = draw_host(w);
	enum fault f = events[i].fault;

	EACH_NODE (h, w)
		if (f == FAULT_PORT_TAKEN ||
			(h == victim && (f != FAULT_POWER || !world_has_address(w, h))))
			world_begin_fault(w, h, f, duration);
	pass(l, duration + 2 * SECOND);
}

/* Starts a random network fault. In half of the cases it waits until the fault is over. */
static void wide_event(struct life *l)
{
	struct world *w = &l->world;
	enum fault f = N_PLAIN_FAULTS + world_draw(w, N_FAULTS - N_PLAIN_FAULTS);
	nsec_t duration = draw_time(w, (f == FAULT_WALL ? 70 : 45) * SECOND);
	struct host *victim = draw_host(w);
	bool hits_all = f == FAULT_GATEWAY || (f != FAULT_OUTDATED && world_draw(w, 3) == 0);

	EACH_NODE (h, w)
		if (h == victim || hits_all)
			world_begin_fault(w, h, f, duration);
	pass(l, world_draw(w, 2) ? duration + 8 * SECOND : draw_time(w, 10 * SECOND));
}

/* Plays one network fault to its end. The fault must not move the public IP address to another node. It is a short
 * outage of one network, a restart of the router or the public switch, or a firewall that blocks the overlay.
 * It can also be a wall before the servers that is short, or is there for all nodes. */
static void gentle_wide_event(struct life *l)
{
	static const struct {
		enum fault fault;
		bool hits_all;
		nsec_t longest;
	} events[] = {{FAULT_CARRIER, false, 2500 * MS}, {FAULT_PUBLIC, false, 2500 * MS},
		{FAULT_PRIVATE, false, 2 * SECOND}, {FAULT_GATEWAY, true, 20 * SECOND},
		{FAULT_CARRIER, true, 20 * SECOND}, {FAULT_WALL, false, 19 * SECOND},
		{FAULT_WALL, true, 40 * SECOND}, {FAULT_OVERLAY, false, 20 * SECOND}};
	struct world *w = &l->world;
	/* Leave out FAULT_OVERLAY if the hosting provider routes the address (`floats`), because that fault would move
	 * such an address. */
	size_t i = world_draw(w, ARRAY_SIZE(events) - w->floats);
	nsec_t duration = draw_time(w, events[i].longest);
	struct host *victim = draw_host(w);
	/* HAProxy's checks recover before and after a wall, or two short outages would add up to a long one. */
	nsec_t gap = events[i].fault == FAULT_WALL ? 10 * SECOND : 0;

	pass(l, gap);
	EACH_NODE (h, w)
		if (h == victim || events[i].hits_all)
			world_begin_fault(w, h, events[i].fault, duration);
	pass(l, duration + gap + 4 * SECOND);
}

static void any_event(struct life *l)
{
	struct world *w = &l->world;
	bool is_wide = w->is_wide && world_draw(w, 3);

	if (l->promises.is_gentle)
		(is_wide || w->floats ? gentle_wide_event : gentle_event)(l);
	else
		(is_wide ? wide_event : rough_event)(l);
}

static void live(struct life *l, unsigned int seed, bool traces)
{
	struct world *w = &l->world;

	*l = (struct life){0};
	world_init(w, seed, traces);
	if (seed % 3 == 0)
		world_widen(w);
	else if (world_draw(w, 3) == 0)
		/* The first host joins the cluster later. */
		world_begin_fault(
			w, &w->hosts[0], FAULT_POWER, 8 * SECOND + draw_time(w, 30 * SECOND));
	pass(l, 8 * SECOND);
	l->promises.is_gentle = seed % 4 == 0;
	for (int i = 0; i < EVENTS && !l->broken; i++)
		any_event(l);
	pass(l, 20 * SECOND);
}

int main(int argc, char **argv)
{
	const char *expected = argc > 2 ? argv[2] : NULL;
	unsigned int first = expected ? 1 : test_seed(1),
		     n = argc > 1 ? strtoul(argv[1], NULL, 10) : 1000;
	size_t n_moves = 0, n_calm_ticks = 0;
	struct life l;

	for (unsigned int seed = first; seed != first + n; seed++) {
		live(&l, seed, false);
		n_moves += l.promises.n_moves;
		n_calm_ticks += l.promises.n_calm_ticks;
		if (!l.broken || (expected && *l.broken != *expected))
			continue;
		live(&l, seed, true);
		printf("%7.2f s  BROKEN with seed %u, promise %s\n", (double)l.world.now / SECOND,
			seed, l.broken);
		return !expected;
	}
	printf("%u lives; the address was taken %zu times, and promise 1 applied for %.0f s\n", n,
		n_moves, (double)(n_calm_ticks * TICK) / SECOND);
	return expected != NULL;
}
