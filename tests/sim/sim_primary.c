/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Looks for a sequence of events after which the rules for primaries break a promise.
 *
 *	sim-primary DEPTH RUNS
 *
 * First it plays RUNS / 5 sequences of one host's instances (instance_lives.h).
 *
 * It then tries all sequences of up to DEPTH events, and then RUNS random longer ones, with each kind of check. A failure is
 * cut down to the events that it needs, and printed with the seed that repeats it: `VIPD_SEED=N sim-primary 0 1`.
 */
#include <time.h>

#include "instance_lives.h"
#include "primary_promises.h"
#include "tests/lib/seed.h"

#define EVENTS_MAX 16
#define ALPHABET_MAX 64
#define WARM_UP (6 * SECOND)
/* How long to wait until a server is recognised as a standby. That takes 60 s after a boot, if its check cannot
 * answer "standby". */
#define PATIENCE (80 * SECOND)

struct sequence {
	enum mode mode;
	unsigned int seed;
	int warm_up;
	size_t n;
	struct event events[EVENTS_MAX];
};

struct run {
	struct world world;
	struct promises promises;
	bool prints;
};

static struct {
	unsigned long long n_sequences, n_steps, n_commands, n_limits[N_LIMITS];
} totals;

/* ---- one sequence ---- */

static void print_nodes(const struct world *w, char *last, size_t size)
{
	static const char *const states[] = {
		"", "", "starting", "missing", "barred", "untaken", "unchecked", "conflict"};
	char line[256];
	int n = 0;

	EACH_NODE (i) {
		const struct host *h = &w->hosts[i];

		n += sprintf(line + n, " | %c%-9s %d,%d,%d",
			h->uses == NOBODY ? '-' : '0' + h->uses,
			host_runs_vipd(h) ? states[h->state] : " away", h->news.turn[0],
			h->news.turn[1], h->news.turn[2]);
	}
	if (strcmp(line, last) != 0)
		printf("%7.2f s  %s\n", (double)w->now / SECOND, line);
	snprintf(last, size, "%s", line);
}

static void pass_time(struct run *r, int ticks)
{
	static char last[256];

	for (; ticks > 0 && !r->promises.broken; ticks--) {
		world_tick(&r->world);
		if (r->prints)
			print_nodes(&r->world, last, sizeof(last));
	}
}

static bool happen(struct run *r, struct event e)
{
	static const char *const names[N_EVENT_KINDS] = {"promote", "demote", "stop", "withdraw",
		"restart", "restart empty", "swap volume", "restore or undo that", "crash recovery",
		"failed check", "full or not", "command", "power off or on", "pause or go on",
		"stop or start vipd", "power cut of all", "split", "rough network or not"};

	if (r->promises.broken || !world_apply(&r->world, &e))
		return false;
	if (r->prints)
		printf("%7.2f s  %s %d (%#x)\n", (double)r->world.now / SECOND, names[e.kind],
			e.who, (unsigned int)e.arg);
	pass_time(r, e.then);
	return true;
}

static void end_faults(struct run *r)
{
	happen(r, (struct event){EVENT_SPLIT});
	if (r->world.rough)
		happen(r, (struct event){EVENT_ROUGH});
	EACH_NODE (i) {
		const struct host *h = &r->world.hosts[i];

		if (h->off || h->paused)
			happen(r, (struct event){h->off ? EVENT_POWER : EVENT_PAUSE, i});
		if (h->stopped)
			happen(r, (struct event){EVENT_VIPD, i});
		if (h->db.full)
			happen(r, (struct event){EVENT_FULL, i});
		if (i < N_SERVERS && !h->db.socket)
			happen(r, (struct event){EVENT_RESTART, i});
	}
}

/* The primary that all nodes use, or NOBODY. */
static int settled_on(const struct world *w)
{
	int server = w->hosts[0].uses;

	EACH_NODE (i)
		if (w->hosts[i].uses != server)
			return NOBODY;
	return server != NOBODY && world_is_primary(w, server) ? server : NOBODY;
}

static bool is_used(const struct world *w)
{
	EACH_NODE (i)
		if (w->hosts[i].uses != NOBODY)
			return true;
	return false;
}

static bool is_quiet(const struct world *w)
{
	EACH_SERVER (s)
		if (!world_answers(w, s))
			return false;
	return promises_is_calm(w) && w->now > w->promises->changed_at + 2 * SECOND;
}

static int first_primary(const struct world *w)
{
	EACH_SERVER (s)
		if (world_is_primary(w, s))
			return s;
	return NOBODY;
}

/* Plays the operator, who names a primary when the nodes have not settled on one. Each node's state must show that it
 * needs an operator, and the command must work. Whether the nodes were right to refuse clients is checked elsewhere,
 * after each step. */
static void call_operator(struct run *r)
{
	struct world *w = &r->world;

	EACH_NODE (i) {
		enum primary_state state = w->hosts[i].state;

		if (w->mode == MODE_ANY || (state != PRIMARY_BARRED && state != PRIMARY_UNTAKEN &&
						   state != PRIMARY_CONFLICT))
			promises_break(w, i,
				"the name has not settled, and a node does not ask for the "
				"operator");
	}
	totals.n_commands++;
	happen(r, (struct event){EVENT_COMMAND, first_primary(w), N_NODES - 1, 2 * SECOND});
	if (settled_on(w) != first_primary(w))
		promises_break(w, 0, "the operator's command has not settled the name");
}

static void settle(struct run *r)
{
	struct world *w = &r->world;

	end_faults(r);
	while (!is_quiet(w) && !r->promises.broken)
		pass_time(r, 1);
	if (first_primary(w) == NOBODY)
		happen(r, (struct event){
				  EVENT_PROMOTE, (int)(w->random % N_SERVERS), .then = 2 * SECOND});
	for (int i = 0; i < START_WAIT && settled_on(w) == NOBODY; i++)
		pass_time(r, 1);
	for (int i = 0; i < SECOND && settled_on(w) == NOBODY && is_used(w); i++)
		/* Some node already uses a server, so the others get a second to follow. */
		pass_time(r, 1);
	if (settled_on(w) == NOBODY && !r->promises.broken)
		call_operator(r);
}

/* Ends a sequence with a planned switchover. Whatever has happened before, a server that has been a standby for long
 * enough must be able to take over. */
static void switch_over(struct run *r)
{
	struct world *w = &r->world;
	int from = settled_on(w), to = (from + 1 + (int)(w->random % 2)) % N_SERVERS;
	const struct history *next = &r->promises.servers[to];

	EACH_SERVER (s)
		if (s != from) {
			w->hosts[s].data.system_id = w->hosts[from].data.system_id;
			happen(r, (struct event){EVENT_DEMOTE, s});
		}
	pass_time(r, SECOND);
	for (int i = 0; i < PATIENCE && (next->doubted || next->seen_socket != next->socket); i++)
		pass_time(r, 1);
	happen(r, (struct event){EVENT_DEMOTE, from});
	happen(r, (struct event){EVENT_PROMOTE, to, .then = 2 * SECOND});
	if (settled_on(w) != to)
		promises_break(w, to, "3: the last switchover was not followed in time");
}

/* Plays a sequence, and returns the promise that was broken, or NULL. With `skips`, it abandons the sequence at the
 * first event that cannot happen. */
static const char *play(const struct sequence *q, bool skips, bool prints)
{
	struct run r = {.prints = prints};
	bool whole = true;

	world_init(&r.world, q->mode, q->seed, &r.promises);
	pass_time(&r, q->warm_up);
	for (size_t i = 0; i < q->n && whole; i++)
		whole = happen(&r, q->events[i]) || !skips;
	if (whole)
		settle(&r);
	if (whole && !r.promises.broken)
		switch_over(&r);
	if (prints)
		printf("BROKEN on node %d: %s\n", r.promises.broken_by, r.promises.broken);
	totals.n_sequences += whole;
	totals.n_steps += (unsigned int)r.world.now;
	for (int i = 0; i < N_LIMITS; i++)
		totals.n_limits[i] += r.promises.limits >> i & 1;
	world_done(&r.world);
	return r.promises.broken;
}

static void shorten(struct sequence *q, const char *broken)
{
	for (size_t i = q->n; i-- > 0;) {
		struct sequence less = *q;

		memmove(&less.events[i], &less.events[i + 1],
			(--less.n - i) * sizeof(*less.events));
		if (play(&less, false, false) == broken) {
			*q = less;
			i = q->n;
		}
	}
}

static void try(struct sequence q, bool exhaustive)
{
	static const char *const modes[N_MODES] = {"built-in checks", "checks with an arbiter",
		"checks without the word", "primary = any"};
	const char *broken = play(&q, exhaustive, false);

	if (!broken)
		return;
	shorten(&q, broken);
	printf("%s, %s%u. For each node: the server that it uses, and the terms that it knows.\n",
		modes[q.mode], exhaustive ? "sequence " : "VIPD_SEED=", q.seed);
	play(&q, false, true);
	exit(1);
}

/* ---- the search ---- */

static size_t make_alphabet(struct event *events)
{
	size_t n = 0;

	for (enum event_kind kind = 0; kind < EVENT_POWER_ALL; kind++)
		EACH_SERVER (s)
			events[n++] =
				(struct event){kind, s, kind == EVENT_COMMAND ? N_NODES - 1 : 0};
	events[n++] = (struct event){EVENT_POWER_ALL, 0};
	events[n++] = (struct event){EVENT_POWER_ALL, 1};
	events[n++] = (struct event){EVENT_SPLIT, .arg = 0x01};
	events[n++] = (struct event){EVENT_SPLIT, .arg = 0x02};
	events[n++] = (struct event){EVENT_SPLIT, .arg = 0x11};
	events[n++] = (struct event){EVENT_SPLIT};
	events[n++] = (struct event){EVENT_ROUGH};
	return n;
}

/* Tries all sequences of `length` events in each mode, at two speeds: with gaps shorter than the interval of checks,
 * and with gaps long enough to declare a host down. */
static void try_all(size_t length)
{
	struct event alphabet[ALPHABET_MAX];
	unsigned int n = (unsigned int)make_alphabet(alphabet), n_words = 1;

	for (size_t i = 0; i < length; i++)
		n_words *= n;
	for (unsigned int number = 0; number < 2 * N_MODES * n_words; number++) {
		struct sequence q = {number % N_MODES, number, WARM_UP, length};
		unsigned int word = number / N_MODES / 2;

		for (size_t i = 0; i < length; i++, word /= n) {
			q.events[i] = alphabet[word % n];
			q.events[i].then = number / N_MODES % 2 ? DOWN_AFTER + 2 * SECOND + 1 : 1;
		}
		try(q, true);
	}
}

static struct event random_event(unsigned int *seed)
{
	static const int gaps[] = {
		1, SECOND, SECOND, 3 * SECOND, 8 * SECOND, 8 * SECOND, 8 * SECOND, 45 * SECOND};
	/* Promotions and demotions get six extra chances, because the other events matter only when roles change. */
	int kind = rand_r(seed) % (N_EVENT_KINDS + 6);
	struct event e = {kind < N_EVENT_KINDS ? kind : kind % 3 ? EVENT_PROMOTE : EVENT_DEMOTE};
	int gap = gaps[(size_t)rand_r(seed) % ARRAY_SIZE(gaps)];

	e.who = rand_r(seed) % (e.kind >= EVENT_POWER && rand_r(seed) % 2 ? N_NODES : N_SERVERS);
	e.then = rand_r(seed) % (gap + 1);
	if (e.kind == EVENT_COMMAND || e.kind == EVENT_FULL)
		e.arg = rand_r(seed) % (e.kind == EVENT_FULL ? 2 : N_NODES);
	if (e.kind == EVENT_SPLIT && rand_r(seed) % 3)
		e.arg = rand_r(seed) % (1 << (N_NODES - 1));
	return e;
}

/* Tries one random sequence. Events for a node's faults are toggles, so it often repeats an earlier one to end that
 * fault. Otherwise little would still work at the end of a sequence. */
static void try_random(unsigned int seed)
{
	struct sequence q = {seed % N_MODES, seed};
	unsigned int state = seed * 2654435761U;

	q.warm_up = rand_r(&state) % 8 ? WARM_UP : 0;
	q.n = 4 + (size_t)rand_r(&state) % (EVENTS_MAX - 3);
	for (size_t i = 0; i < q.n; i++) {
		const struct event *earlier = i ? &q.events[(size_t)rand_r(&state) % i] : NULL;

		q.events[i] = random_event(&state);
		if (earlier && earlier->kind >= EVENT_POWER && earlier->kind <= EVENT_VIPD)
			q.events[i] = (struct event){
				earlier->kind, earlier->who, .then = q.events[i].then};
	}
	try(q, false);
}

static void report(const char *what)
{
	printf("%s: %llu sequences, %llu steps, %llu ended with the operator; %.1f s of processor "
	       "time so far\n",
		what, totals.n_sequences, totals.n_steps, totals.n_commands,
		(double)clock() / CLOCKS_PER_SEC);
	totals.n_sequences = totals.n_steps = totals.n_commands = 0;
	fflush(stdout);
}

int main(int argc, char **argv)
{
	unsigned int seed = test_seed(46);

	if (argc != 3) {
		fputs("usage: sim-primary DEPTH RUNS\n", stderr);
		return 2;
	}
	for (unsigned int i = 0; i < strtoul(argv[2], NULL, 10) / 5; i++)
		instance_lives_try(seed + i);
	for (size_t length = 1; length <= strtoul(argv[1], NULL, 10) && length <= 4; length++)
		try_all(length);
	report("all short ones");
	for (unsigned int i = 0; i < strtoul(argv[2], NULL, 10); i++)
		try_random(seed + i);
	report("random ones");
	puts("Sequences that met a limit:");
	for (int i = 0; i < N_LIMITS; i++)
		printf("%8llu  %s\n", totals.n_limits[i], promises_limits[i]);
	return 0;
}
