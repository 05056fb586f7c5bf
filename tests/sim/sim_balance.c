/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Runs the real controller of weights (agent/kernel/ramp.h) against a model of IPVS' weighted least connection.
 *
 *	sim-balance RUNS
 *
 * It plays the situations of the table below, and then RUNS random ones with healthy backends. Each is played twice
 * with the same requests: with the controller, and with the plain weights of the service files. A random one that
 * breaks a promise is printed with the seed that repeats it: `VIPD_SEED=N sim-balance 1`.
 */
#include <math.h>
#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/kernel/ramp.h"
#include "tests/lib/seed.h"

#define BACKENDS_MAX 20
#define HOSTS_MAX 30
#define WORKERS_MAX 8
/* All times are in ms. At the time CHANGE a backend's speed or weight may change, or vipd may restart. Results are
 * measured from then until END. */
#define CHANGE 200000
#define END 500000
#define MEMORY 120000
#define WINDOW 10000
#define LONGEST 60000

struct backend {
	int ms;      /* A request takes this long, give or take a half. */
	int workers; /* The backend serves this many requests at a time; 0 means any number. */
	int idle;    /* Each host keeps this many idle connections to the backend. */
	int weight;  /* The configured weight; 0 means 1. */
	/* These replace `ms` and `weight` from the time CHANGE on; 0 means no change. */
	int later_ms, later_weight;
};

/* What the controller of weights must achieve, compared with the configured ("plain") weights. */
enum promise {
	PROMISE_NO_HARM, /* Each backend keeps two thirds of its share, and p99 grows by a tenth at most. */
	PROMISE_FASTER,   /* p99 falls by a third. */
	PROMISE_RECOVERY, /* As PROMISE_NO_HARM, and the weights are plain in the end. */
	PROMISE_NO_FLOOD, /* The last backend never gets more than twice its share in a WINDOW. */
	/* The last backend's share is at most one percentage point greater than with plain weights. */
	PROMISE_ROLLBACK,
	PROMISE_NONE,
};

struct situation {
	const char *name;
	enum promise promise;
	int n_hosts, rate; /* All hosts together make `rate` connections a second. */
	struct backend backends[BACKENDS_MAX];
	bool restarts; /* Each vipd restarts at CHANGE. */
};

struct host {
	struct ramps *ramps;
	struct kernel_state *kernel;
	struct destination_traffic counts[BACKENDS_MAX];
	uint64_t n_made[BACKENDS_MAX];
};

struct connection {
	struct connection *next;
	struct destination_traffic *count;
	bool has_ended;
};

struct result {
	int p99;
	double shares[BACKENDS_MAX], last_share;
	double flood;    /* The last backend's greatest share in a WINDOW. */
	bool ends_plain; /* The first host ends with the configured weights. */
};

struct world {
	const struct situation *situation;
	bool steers;
	int now, n_backends;
	unsigned int random;
	struct host hosts[HOSTS_MAX];
	int busy_until[BACKENDS_MAX][WORKERS_MAX];
	/* For each ms, the connections that close then, or that IPVS then stops counting as inactive. */
	struct connection *due[END];
	int n_by_time[LONGEST + 1], n_by_window[END / WINDOW][BACKENDS_MAX];
};

static const struct service_key vip = {{AF_INET, {1, 2, 3, 4}}, 80, IPPROTO_TCP};

/* Returns a number above 0 and below 1. */
static double draw(unsigned int *random)
{
	return (rand_r(random) + 1.0) / (RAND_MAX + 2.0);
}

static int current(const struct world *w, int first, int later)
{
	return w->now >= CHANGE && later ? later : MAX(first, 1);
}

/* ---- vipd ---- */

static void program(const struct world *w, struct host *h, struct counted reading)
{
	const struct ramps_input in = {
		h->kernel, reading.at, w->steers ? 10 * NSEC_PER_SEC : 0, reading};
	struct kernel_state *want = kernel_state_new();

	for (int i = 0; i < w->n_backends; i++) {
		const struct backend *b = &w->situation->backends[i];
		uint32_t weight = (uint32_t)current(w, b->weight, b->later_weight);

		service_set_destination(kernel_state_service(want, &vip),
			&(struct destination){h->counts[i].address, 80, weight, .share = weight});
	}
	kernel_state_complete(want, NULL, NULL);
	ramps_apply(h->ramps, want, &in);
	kernel_state_free(h->kernel);
	h->kernel = want;
}

static void run_vipd(const struct world *w, struct host *h)
{
	struct traffic_table *table = traffic_table_new();
	struct service_traffic *t =
		traffic_table_append(table, &(struct service_traffic){.key = vip});
	struct counted reading = {table, (nsec_t)(w->now + 1) * NSEC_PER_MSEC};

	for (int i = 0; i < w->n_backends; i++)
		service_traffic_append(t, &h->counts[i]);
	if (w->now == CHANGE && w->situation->restarts) {
		ramps_free(h->ramps);
		h->ramps = ramps_new();
		reading.table = NULL;
	}
	if ((w->steers && ramps_observe(h->ramps, h->kernel, &reading)) || w->now % CHANGE == 0)
		program(w, h, reading);
	traffic_table_free(table);
}

/* ---- IPVS and the backends ---- */

static int choose_backend(const struct world *w, int host)
{
	const struct host *h = &w->hosts[host];
	double least = INFINITY;
	int best = 0;

	for (int k = 0; k < w->n_backends; k++) {
		int i = (host + k) % w->n_backends; /* Each host has its own order. */
		double cost = (256.0 * h->counts[i].n_active + h->counts[i].n_inactive) /
			      h->kernel->services[0]->destinations[i].weight;

		if (cost < least) {
			least = cost;
			best = i;
		}
	}
	return best;
}

/* Returns how long the request takes, with its wait for a worker. */
static int serve(struct world *w, int backend)
{
	const struct backend *b = &w->situation->backends[backend];
	int work = 1 + (int)(current(w, b->ms, b->later_ms) * (0.5 + draw(&w->random)));
	int *worker = w->busy_until[backend];

	if (!b->workers)
		return work;
	for (int i = 1; i < b->workers; i++)
		if (w->busy_until[backend][i] < *worker)
			worker = &w->busy_until[backend][i];
	*worker = MAX(*worker, w->now) + work;
	return MIN(*worker - w->now, LONGEST);
}

static void schedule(struct world *w, struct connection *c, int after)
{
	if (w->now + after >= END) {
		free(c);
		return;
	}
	c->next = w->due[w->now + after];
	w->due[w->now + after] = c;
}

static void connect_once(struct world *w)
{
	int host = (int)(draw(&w->random) * w->situation->n_hosts);
	int backend = choose_backend(w, host), took = serve(w, backend);
	struct connection *c = xcalloc(1, sizeof(*c));

	c->count = &w->hosts[host].counts[backend];
	c->count->n_active++;
	w->hosts[host].n_made[backend]++;
	schedule(w, c, took);
	w->n_by_time[took] += w->now >= CHANGE;
	w->n_by_window[w->now / WINDOW][backend]++;
}

static void end_connections(struct world *w)
{
	for (struct connection *c = w->due[w->now], *next; c; c = next) {
		next = c->next;
		if (c->has_ended) {
			c->count->n_inactive--;
			free(c);
		} else {
			c->has_ended = true;
			c->count->n_active--;
			c->count->n_inactive++;
			schedule(w, c, MEMORY);
		}
	}
}

/* ---- one simulated run ---- */

static struct result sum_up(const struct world *w)
{
	const struct destination *d = w->hosts[0].kernel->services[0]->destinations;
	struct result r = {.ends_plain = true};
	double n = 0;

	for (int window = CHANGE / WINDOW; window < END / WINDOW; window++) {
		double before = n;

		for (int i = 0; i < w->n_backends; i++) {
			r.shares[i] += w->n_by_window[window][i];
			n += w->n_by_window[window][i];
		}
		r.flood = MAX(
			r.flood, w->n_by_window[window][w->n_backends - 1] / MAX(1, n - before));
	}
	for (int i = 0; i < w->n_backends; i++) {
		r.shares[i] /= n;
		r.ends_plain &= d[i].weight == d[i].share;
	}
	r.last_share = r.shares[w->n_backends - 1];
	for (int n_faster = 0; n_faster < 0.99 * n;)
		n_faster += w->n_by_time[++r.p99];
	return r;
}

static void run_hosts(struct world *w)
{
	for (struct host *h = w->hosts; h < w->hosts + w->situation->n_hosts; h++) {
		/* Like IPVS, update the visible totals of connections only every 2 s. */
		for (int i = 0; w->now % 2000 == 700 && i < w->n_backends; i++)
			h->counts[i].total.connections = h->n_made[i];
		if (w->now % 1000 == 0)
			run_vipd(w, h);
	}
}

static struct result play(const struct situation *s, unsigned int seed, bool steers)
{
	AUTO_FREE struct world *w = xcalloc(1, sizeof(*w));
	struct result result;
	double next = 0;

	w->situation = s;
	w->steers = steers;
	w->random = seed;
	while (w->n_backends < BACKENDS_MAX && s->backends[w->n_backends].ms)
		w->n_backends++;
	for (struct host *h = w->hosts; h < w->hosts + s->n_hosts; h++) {
		*h = (struct host){ramps_new(), kernel_state_new()};
		for (int i = 0; i < w->n_backends; i++)
			h->counts[i] = (struct destination_traffic){
				{AF_INET, {10, 0, 0, (uint8_t)(i + 1)}}, 80,
				(uint32_t)s->backends[i].idle};
	}
	for (; w->now < END; w->now++) {
		end_connections(w);
		if (w->now % 100 == 0)
			run_hosts(w);
		while (next <= w->now) {
			connect_once(w);
			next -= log(draw(&w->random)) * 1000 / s->rate;
		}
	}
	result = sum_up(w);
	for (struct host *h = w->hosts; h < w->hosts + s->n_hosts; h++) {
		ramps_free(h->ramps);
		kernel_state_free(h->kernel);
	}
	return result;
}

/* ---- the promises ---- */

static bool does_no_harm(const struct result *steered, const struct result *plain)
{
	for (int i = 0; i < BACKENDS_MAX; i++)
		/* The margin of 0.001 allows for noise where a backend gets almost nothing even with plain weights. */
		if (steered->shares[i] < plain->shares[i] * 2 / 3 - 0.001)
			return false;
	return steered->p99 <= plain->p99 * 1.1 + 1;
}

static double last_fair_share(const struct situation *s)
{
	double sum = 0, last = 0;

	for (int i = 0; i < BACKENDS_MAX && s->backends[i].ms; i++) {
		last = s->backends[i].later_weight ?: MAX(s->backends[i].weight, 1);
		sum += last;
	}
	return last / sum;
}

static bool is_kept(
	const struct situation *s, const struct result *steered, const struct result *plain)
{
	switch (s->promise) {
	case PROMISE_NO_HARM:
		return does_no_harm(steered, plain);
	case PROMISE_FASTER:
		return steered->p99 <= plain->p99 * 2 / 3;
	case PROMISE_RECOVERY:
		return does_no_harm(steered, plain) && steered->ends_plain;
	case PROMISE_NO_FLOOD:
		return steered->flood <= 2 * last_fair_share(s) && steered->ends_plain;
	case PROMISE_ROLLBACK:
		return steered->last_share <= plain->last_share + 0.01;
	case PROMISE_NONE:
		break;
	}
	return true;
}

static void print_result(const char *name, const struct situation *s, const struct result *r)
{
	printf("  %s: p99 %5d ms, last at most %3.0f %%, shares", name, r->p99, 100 * r->flood);
	for (int i = 0; i < BACKENDS_MAX && s->backends[i].ms; i++)
		printf(" %2.0f", 100 * r->shares[i]);
}

static bool try(const struct situation *s, unsigned int seed)
{
	const struct result steered = play(s, seed, true), plain = play(s, seed, false);
	bool kept = is_kept(s, &steered, &plain);

	if (kept && !s->name)
		return true;
	if (!kept)
		printf("BROKEN with VIPD_SEED=%u, %d hosts, %d a second:\n", seed, s->n_hosts,
			s->rate);
	printf("%-28s", str_or(s->name, "random"));
	print_result("vipd", s, &steered);
	print_result("plain", s, &plain);
	putchar('\n');
	return kept;
}

/* Returns a number from 1 to `most`, with small ones as likely as on a logarithmic scale. */
static int draw_size(unsigned int *random, int most)
{
	return (int)pow(most + 1, draw(random));
}

/* Returns a random situation with backends of one speed, which may differ in weight and idle connections. Their
 * workers are busy for up to half of the time. */
static struct situation draw_healthy(unsigned int seed)
{
	unsigned int random = seed * 2654435761U;
	struct situation s = {.n_hosts = draw_size(&random, HOSTS_MAX)};
	int n = 1 + draw_size(&random, BACKENDS_MAX - 1), ms = draw_size(&random, 20000);
	int most_idle = draw_size(&random, 20), most_weight = draw(&random) < 0.3 ? 100 : 1,
	    workers;

	s.rate = draw_size(&random, 5000);
	workers = (int)ceil(2.0 * s.rate * (ms + 1) / 1000 / n);
	for (int i = 0; i < n; i++) {
		s.backends[i].ms = ms;
		s.backends[i].workers = workers <= WORKERS_MAX && most_weight == 1 ? workers : 0;
		s.backends[i].idle = draw_size(&random, most_idle) - 1;
		s.backends[i].weight = draw_size(&random, most_weight);
	}
	return s;
}

static const struct situation situations[] = {
	{"one is 10 times slower", PROMISE_FASTER, 1, 50, {{25, 2}, {25, 2}, {250, 2}}},
	{"the same, vipd restarts", PROMISE_FASTER, 1, 50, {{25, 2}, {25, 2}, {250, 2}}, true},
	{"the same, 3 hosts", PROMISE_FASTER, 3, 200, {{25, 8}, {25, 8}, {250, 8}}},
	{"the same, 30 hosts", PROMISE_NO_HARM, 30, 50, {{25, 2}, {25, 2}, {250, 2}}},
	{"the same, beside pools", PROMISE_NONE, 1, 50, {{25, 2, 3}, {25, 2, 3}, {250, 2, 3}}},
	{"the same, one of two", PROMISE_NO_HARM, 1, 30, {{25, 2}, {250, 2}}},
	{"one turns slow", PROMISE_FASTER, 1, 50, {{25, 2}, {25, 2}, {25, 2, .later_ms = 250}}},
	{"one is 3 times slower", PROMISE_FASTER, 1, 100, {{25, 2}, {25, 2}, {75, 2}}},
	{"it recovers", PROMISE_RECOVERY, 1, 50, {{25, 2}, {25, 2}, {250, 2, .later_ms = 25}}},
	/* This case does not end with the configured weights, so it cannot have PROMISE_RECOVERY. vipd adjusts the
	 * weights again whenever IPVS forgets the burst of connections that followed the recovery, and that goes on
	 * beyond the end of the run. */
	{"it recovers, 1,000 a second", PROMISE_NO_HARM, 1, 1000,
		{{5, 4}, {5, 4}, {50, 4, .later_ms = 5}}},
	{"it recovers, with 2 idle", PROMISE_RECOVERY, 1, 100,
		{{25, 2}, {25, 2}, {250, 2, 2, .later_ms = 25}}},
	{"1, 2 and 4 workers", PROMISE_NO_HARM, 1, 180, {{25, 1}, {25, 2}, {25, 4}}},
	{"equals at 75 %", PROMISE_NO_HARM, 1, 180, {{25, 2}, {25, 2}, {25, 2}}},
	{"the same, one has 5 idle", PROMISE_NO_HARM, 1, 180, {{25, 2}, {25, 2}, {25, 2, 5}}},
	{"one has 1 idle", PROMISE_NO_HARM, 1, 50, {{10}, {10}, {10, 0, 1}}},
	{"one has 5 idle", PROMISE_NO_HARM, 1, 50, {{10}, {10}, {10, 0, 5}}},
	{"one has 5 more idle, busy", PROMISE_NO_HARM, 1, 200,
		{{50, 0, 3}, {50, 0, 3}, {50, 0, 8}}},
	{"one fails at once", PROMISE_NO_HARM, 1, 100, {{100}, {100}, {1}}},
	{"two fail at once", PROMISE_NONE, 1, 100, {{100}, {1}, {1}}},
	{"a canary gets 10 %", PROMISE_NO_FLOOD, 1, 50,
		{{5, .weight = 45}, {5, .weight = 45}, {5, .later_weight = 10}}},
	{"the same, busy", PROMISE_NO_FLOOD, 1, 500,
		{{100, .weight = 45}, {100, .weight = 45}, {100, .later_weight = 10}}},
	{"a canary is rolled back", PROMISE_ROLLBACK, 1, 33,
		{{200, .weight = 100}, {200, .weight = 100},
			{200, .weight = 100, .later_weight = 1}}},
	{"green takes over from blue", PROMISE_ROLLBACK, 1, 33,
		{{200, .later_weight = 100}, {200, .weight = 100, .later_weight = 1}}},
	{"a weight falls to 10 %", PROMISE_NO_FLOOD, 1, 50,
		{{5, .weight = 45}, {5, .weight = 45}, {5, .weight = 45, .later_weight = 10}}},
};

int main(int argc, char **argv)
{
	unsigned int seed = test_seed(95), n_broken = 0;

	if (argc != 2) {
		fputs("usage: sim-balance RUNS\n", stderr);
		return 2;
	}
	for (size_t i = 0; i < ARRAY_SIZE(situations); i++)
		n_broken += !try(&situations[i], seed);
	for (unsigned int i = 0; i < strtoul(argv[1], NULL, 10); i++) {
		const struct situation s = draw_healthy(seed + i);

		n_broken += !try(&s, seed + i);
	}
	printf("%u situations broke a promise\n", n_broken);
	return n_broken > 0;
}
