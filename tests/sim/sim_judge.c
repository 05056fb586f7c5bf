/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Runs the rules that say which backends get connections (agent/readiness/rules.h) through random runs ("lives"),
 * and checks their promises.
 *
 *	sim-judge LIVES [PROMISE]
 *
 * `VIPD_SEED=N sim-judge 1` repeats a life, and prints it. With PROMISE, some life must break the promise of that
 * number.
 */
#include "judge_promises.h"
#include "tests/lib/seed.h"

#define STORIES_MAX 7
#define EVENTS_MAX (STORIES_MAX * N_HOSTS * 8)
#define SECONDS(s) ((unsigned int)(2 * (s))) /* Converts seconds to ticks. */
#define ONE_OF(w, ...)                                     \
	(((const unsigned int[]){__VA_ARGS__})[world_pick( \
		w, sizeof((const unsigned int[]){__VA_ARGS__}) / sizeof(unsigned int))])

/* The faults that an event can begin or end. */
enum trouble {
	AWAY,
	POWER_OFF,
	GOODBYE,
	NEW_MACHINE,
	NO_VIPD,
	DRAIN,
	GOSSIP_BLOCKED,
	RESTART_HERE,
	/* The following faults hit one backend, not a whole host. */
	CLOSED,
	CHECK_FAILS,
	QUEUE_FULL,
	UNANSWERED,
	WITHDRAWN,
	N_TROUBLES,
};

static const char *const trouble_names[N_TROUBLES] = {"away", "power off", "goodbye", "new machine",
	"no vipd", "drain", "gossip blocked", "restart here", "closed", "check fails", "queue full",
	"unanswered", "withdrawn"};

static const struct kind kinds[] = {
	{"equal", 3},
	{"backup", 2, .has_backup = true},
	{"two and a backup", 3, .has_backup = true},
	{"sticky", 3, .sticky = true},
	{"alone", 1},
	{"prefer", 3, .prefers = true},
};

struct event {
	unsigned int tick;
	enum trouble trouble;
	bool begins;
	size_t host, vip;
};

struct plan {
	size_t n;
	struct event events[EVENTS_MAX];
	unsigned int end;
};

/* ---- what is to happen ---- */

static void add(struct plan *p, struct event e)
{
	p->events[p->n++] = e;
	p->end = e.tick > p->end ? e.tick : p->end;
}

static void add_span(struct plan *p, struct event e, unsigned int until)
{
	add(p, e);
	add(p, (struct event){until, e.trouble, false, e.host, e.vip});
}

/* Plans the boot of a host at `tick`. Its backends open their ports before they pass their checks. */
static void add_boot(struct world *w, struct plan *p, size_t host, unsigned int tick)
{
	add(p, (struct event){tick, POWER_OFF, false, host});
	add(p, (struct event){tick + ONE_OF(w, 1, SECONDS(4)), NO_VIPD, false, host});
	for (size_t v = 0; v < N_VIPS; v++) {
		add(p, (struct event){tick + SECONDS(1), CLOSED, false, host, v});
		add(p, (struct event){tick + SECONDS(3), CHECK_FAILS, false, host, v});
	}
}

static void add_story(struct world *w, struct plan *p, unsigned int tick)
{
	struct event e = {tick, world_pick(w, N_TROUBLES), true};
	unsigned int until = tick + ONE_OF(w, SECONDS(1), SECONDS(2.5), SECONDS(5), SECONDS(20));
	bool together = e.trouble <= GOODBYE && world_pick(w, 2);
	size_t one = world_pick(w, N_HOSTS);

	e.vip = world_pick(w, N_VIPS);
	for (e.host = 0; e.host < N_HOSTS; e.host++) {
		if (together ? world_pick(w, 10) >= 7 : e.host != one)
			continue;
		e.tick = tick + (together && world_pick(w, 2));
		if (e.trouble == RESTART_HERE) {
			add(p, e);
		} else if (e.trouble >= POWER_OFF && e.trouble <= NEW_MACHINE) {
			add(p, e);
			if (e.trouble == GOODBYE)
				add(p, (struct event){
					       e.tick + SECONDS(1), POWER_OFF, true, e.host});
			add_boot(w, p, e.host, until + ONE_OF(w, SECONDS(1), SECONDS(2)));
		} else {
			add_span(p, e, until + (together ? ONE_OF(w, 0, 1, SECONDS(2)) : 0));
		}
	}
}

/* ---- what happens ---- */

static void lose_power(const struct world *w, struct host *h)
{
	h->on = h->has_vipd = false;
	for (size_t v = 0; v < N_VIPS; v++)
		h->programs[v] = (struct server){h->programs[v].offered, .passes = !w->checked[v]};
}

static void start_vipd(struct host *h)
{
	if (!h->on || h->has_vipd)
		return;
	h->has_vipd = true;
	h->incarnation++;
	h->drained = h->said_goodbye ? 0 : h->drained;
	h->said_goodbye = false;
}

static void happen(struct world *w, const struct event *e)
{
	struct host *h = &w->hosts[e->host];
	struct server *p = &h->programs[e->vip];

	switch (e->trouble) {
	case AWAY:
		h->n_absences += e->begins ? 1 : -1;
		break;
	case NEW_MACHINE:
		h->id += N_HOSTS;
		h->drained = h->said_goodbye = false;
		lose_power(w, h);
		break;
	case POWER_OFF:
		if (e->begins)
			lose_power(w, h);
		h->on = !e->begins;
		break;
	case GOODBYE:
		h->said_goodbye |= h->has_vipd;
		h->drained = h->has_vipd ? w->now : h->drained;
		break;
	case NO_VIPD:
		if (e->begins)
			h->has_vipd = false;
		else
			start_vipd(h);
		break;
	case DRAIN:
		h->drained = e->begins || h->said_goodbye ? w->now : 0;
		break;
	case GOSSIP_BLOCKED:
		w->gossip_blocked = e->begins;
		break;
	case RESTART_HERE:
		world_restart_node(w);
		break;
	case CLOSED:
		p->listens = !e->begins && h->on;
		break;
	case CHECK_FAILS:
		p->passes = !e->begins || !w->checked[e->vip];
		break;
	case QUEUE_FULL:
		p->full = e->begins;
		break;
	case UNANSWERED:
		p->failing = e->begins;
		break;
	case WITHDRAWN:
		p->offered = !e->begins && e->host < w->kinds[e->vip]->n_backends;
		break;
	case N_TROUBLES:
		break;
	}
}

/* Prints a character for each backend: "1" gets new connections, "0" gets none, "x" also loses its open ones, and
 * "-" is not in the table. */
static void print_choice(const struct world *w)
{
	printf("%6.1f s ", (double)w->now / NSEC_PER_SEC);
	for (size_t v = 0; v < N_VIPS; v++) {
		printf(" | %s%s ", w->kinds[v]->name, w->checked[v] ? ", checked" : "");
		for (size_t i = 0; i < N_HOSTS; i++) {
			const struct ruling *r = world_ruling(w, &w->touched, v, i);

			putchar(!r ? '-' : (r->cut ? 'x' : (int)('0' + r->weight)));
		}
	}
	putchar('\n');
}

/* Simulates one random run, and adds its counters to `totals`. Returns the promise that was broken, or NULL. */
static const char *live(unsigned int seed, struct promises *totals, bool prints)
{
	struct world w = {.random = seed * 0x9e3779b97f4a7c15ULL};
	struct promises p = {0};
	struct plan plan = {0};
	const char *broken = NULL;

	for (size_t v = 0; v < N_VIPS; v++) {
		w.kinds[v] = &kinds[world_pick(&w, ARRAY_SIZE(kinds))];
		w.checked[v] = world_pick(&w, 2);
	}
	w.handshake_every = ONE_OF(&w, 1, 1, 10);
	for (unsigned int n = 1 + world_pick(&w, STORIES_MAX), tick = 1; n > 0; n--) {
		add_story(&w, &plan, tick);
		tick += ONE_OF(&w, 0, 1, SECONDS(2), SECONDS(5), SECONDS(22));
	}
	world_init(&w);
	for (unsigned int tick = 0; tick < plan.end + SECONDS(6) && !broken; tick++) {
		world_tick(&w);
		broken = promises_check(&p, &w);
		if (prints)
			print_choice(&w);
		for (const struct event *e = plan.events; e < plan.events + plan.n; e++) {
			if (e->tick != tick)
				continue;
			happen(&w, e);
			promises_note_event(&p, &w, e->trouble == RESTART_HERE);
			if (prints)
				printf("\thost %zu, VIP %zu: %s %s\n", e->host, e->vip,
					trouble_names[e->trouble], e->begins ? "begins" : "ends");
		}
	}
	world_done(&w);
	totals->n_backup_works += p.n_backup_works;
	totals->n_cut += p.n_cut;
	totals->n_weak_avoided += p.n_weak_avoided;
	return broken;
}

int main(int argc, char **argv)
{
	unsigned int first = test_seed(1), n = argc > 1 ? (unsigned int)atoi(argv[1]) : 0;
	const char *expected = argc > 2 ? argv[2] : NULL;
	struct promises totals = {0};
	unsigned int n_broken = 0;

	if (!n) {
		fputs("usage: sim-judge LIVES [PROMISE]\n", stderr);
		return 2;
	}
	for (unsigned int seed = first; seed - first < n; seed++) {
		const char *broken = live(seed, &totals, n == 1);
		bool is_expected = broken && expected && *broken == *expected;

		if (broken && (n_broken++ < 10 || is_expected))
			printf("VIPD_SEED=%u breaks promise %s\n", seed, broken);
		if (is_expected)
			return 0;
	}
	printf("%u lives, %u broke a promise. A backup worked in %llu ticks, a backend was cut in "
	       "%llu, and a weak one was avoided in %llu.\n",
		n, n_broken, totals.n_backup_works, totals.n_cut, totals.n_weak_avoided);
	return n_broken || expected;
}
