/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Runs the real guard on models of sites, and compares the visitors' times with those of plain round robin. Both get the
 * same requests. A server has some workers and one queue. Each public node has its own guard, and sees only its own
 * requests.
 */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/base/util.h"
#include "agent/ingress/haproxy/guard.h"
#include "tests/lib/seed.h"

#define SERVERS_MAX 6
#define WORKERS_MAX 32
#define NODES_MAX 3
#define SECONDS 180
#define REQUESTS_MIN 100000
#define PAUSE_AT 90
#define POLL_S 25
/* The times are counted in bins from 1 ms on, of which each is 0.5 % wide. */
#define N_BINS 4000
#define BIN_WIDTH 0.005

struct situation {
	int n_servers, n_nodes;
	int n_workers;   /* A server has this many workers for each unit of its weight. */
	int first_share; /* The first server has this weight, and the others have 1. */
	double work_s;   /* A request takes a worker for this time on average. */
	double sigma;    /* The logarithm of that time has this standard deviation. */
	double load;     /* The requests need this part of the healthy servers' capacity. */
	int burst;       /* A visitor sends this many requests at once. */
	double sticky;   /* This part of the visitors has a cookie for one server. */
	double polls;    /* This part of the visitors also begins a long poll. */
	int n_streams;   /* The first server suddenly gets this many idle streams. */
	int pause_s;     /* The first server once stands still for this time. */
	double slowness; /* The first server takes this many times as long. */
	double from_s;   /* The visitors count from this time on. */
};

struct public_node {
	struct guard_server servers[SERVERS_MAX];
	double credits[SERVERS_MAX];
	unsigned int n_ending[SECONDS][SERVERS_MAX];
};

struct world {
	const struct situation *s;
	struct public_node nodes[NODES_MAX];
	double free_at[SERVERS_MAX][WORKERS_MAX];
	size_t n_times;
	unsigned int bins[N_BINS];
};

struct result {
	double p50, p90, p99;
};

static int draw(int low, int high)
{
	return low + (int)(drand48() * (high - low + 1));
}

static double draw_work(const struct situation *s)
{
	double radius = sqrt(-2 * log(1 - drand48()));
	double normal = radius * cos(2 * M_PI * drand48());

	return s->work_s * exp(s->sigma * normal - s->sigma * s->sigma / 2);
}

static int take_turn(struct public_node *node, int n_servers)
{
	double total = 0;
	int best = 0;

	for (int i = 0; i < n_servers; i++) {
		double weight = node->servers[i].share * guard_factor(&node->servers[i]);

		total += weight;
		node->credits[i] += weight;
		if (node->credits[i] > node->credits[best])
			best = i;
	}
	node->credits[best] -= total;
	return best;
}

static void open_request(struct public_node *node, int server, double until)
{
	node->servers[server].reading.n_requests++;
	node->servers[server].reading.n_open++;
	if (until < SECONDS)
		node->n_ending[(int)until][server]++;
}

static void serve(struct world *w, struct public_node *node, int server, double now)
{
	double *worker = w->free_at[server];

	for (int i = 1; i < w->s->n_workers * (int)node->servers[server].share; i++)
		if (w->free_at[server][i] < *worker)
			worker = &w->free_at[server][i];
	if (server == 0 && now >= PAUSE_AT)
		*worker = fmax(*worker, PAUSE_AT + w->s->pause_s);
	*worker = fmax(*worker, now) + draw_work(w->s) * (server == 0 ? w->s->slowness : 1);
	open_request(node, server, *worker);
	if (now < w->s->from_s)
		return;
	w->bins[(int)(log(fmax(1000 * (*worker - now), 1)) / BIN_WIDTH)]++;
	w->n_times++;
}

static void visit(struct world *w, double now)
{
	const struct situation *s = w->s;
	struct public_node *node = &w->nodes[draw(0, s->n_nodes - 1)];
	int cookie = draw(1 - s->first_share, s->n_servers - 1);
	bool is_sticky = drand48() < s->sticky;

	if (cookie < 0)
		cookie = 0;
	for (int i = 0; i < s->burst; i++)
		serve(w, node, is_sticky ? cookie : take_turn(node, s->n_servers), now);
	if (drand48() < s->polls)
		open_request(node, take_turn(node, s->n_servers), now + POLL_S);
}

static void end_second(struct public_node *node, const struct situation *s, int second)
{
	for (int i = 0; second == SECONDS / 3 && i < s->n_streams; i++) {
		open_request(node, 0, INFINITY);
		node->servers[0].reading.n_good++;
	}
	for (int i = 0; i < s->n_servers; i++) {
		node->servers[i].reading.n_open -= node->n_ending[second][i];
		node->servers[i].reading.n_good += node->n_ending[second][i];
	}
	(void)guard_judge(node->servers, (size_t)s->n_servers, true);
}

static double percentile(const struct world *w, size_t percent)
{
	size_t n = 0;
	int bin = 0;

	while (n < w->n_times * percent / 100)
		n += w->bins[bin++];
	return exp(bin * BIN_WIDTH) / 1000;
}

static void run_once(struct world *w, bool is_guarded)
{
	const struct situation *s = w->s;
	int n_workers = (s->n_servers - 1 + s->first_share) * s->n_workers;
	double gap_s = s->burst * s->work_s / n_workers / s->load, now = 0;

	memset(w->nodes, 0, sizeof(w->nodes));
	memset(w->free_at, 0, sizeof(w->free_at));
	for (int k = 0; k < s->n_nodes; k++)
		for (int i = 0; i < s->n_servers; i++)
			w->nodes[k].servers[i] = (struct guard_server){
				.is_up = true, .share = i ? 1 : (unsigned int)s->first_share};
	for (int second = 0; second < SECONDS; second++) {
		while (now < second + 1) {
			visit(w, now);
			now -= gap_s * log(1 - drand48());
		}
		for (int k = 0; is_guarded && k < s->n_nodes; k++)
			end_second(&w->nodes[k], s, second);
	}
}

/* A situation is repeated until it has REQUESTS_MIN requests, because the p99 of a short run is mostly chance. */
static struct result run(const struct situation *s, long seed, bool is_guarded)
{
	AUTO_FREE struct world *w = xcalloc(1, sizeof(*w));

	w->s = s;
	srand48(seed);
	while (w->n_times < REQUESTS_MIN)
		run_once(w, is_guarded);
	return (struct result){percentile(w, 50), percentile(w, 90), percentile(w, 99)};
}

static struct situation draw_healthy(void)
{
	struct situation s = {.slowness = 1};

	s.n_servers = draw(2, SERVERS_MAX);
	s.n_nodes = draw(0, 1) ? 1 : draw(2, NODES_MAX);
	s.n_workers = 1 << draw(0, 3);
	s.first_share = draw(0, 3) ? 1 : draw(2, 4);
	s.work_s = 0.02 * pow(25, drand48());
	s.sigma = draw(2, 15) / 10.0;
	s.load = draw(0, 1) ? 0.75 : draw(30, 75) / 100.0;
	s.burst = draw(0, 2) ? 1 : draw(2, 20);
	s.sticky = draw(0, 4) ? 0 : 0.8;
	s.polls = draw(0, 3) ? 0 : draw(1, 30) / 100.0;
	s.n_streams = draw(0, 3) ? 0 : 100;
	s.pause_s = draw(0, 3) ? 0 : draw(1, 6);
	return s;
}

static void test_healthy_sites_fare_as_with_round_robin(void **state)
{
	double worst = 0;

	srand48(test_seed(1));
	for (int i = 0; i < 40; i++) {
		const struct situation s = draw_healthy();
		long seed = lrand48();
		const struct result plain = run(&s, seed, false), ours = run(&s, seed, true);
		double ratio = fmax(
			ours.p50 / plain.p50, fmax(ours.p90 / plain.p90, ours.p99 / plain.p99));

		if (ratio > 1.1)
			printf("# %d servers, %d nodes, %d workers, share %d, %.2f s, sigma %.1f, "
			       "load %.2f, "
			       "burst %d, sticky %.1f, polls %.2f, %d streams, pause %d s: %.2f, "
			       "%.2f and %.2f times\n",
				s.n_servers, s.n_nodes, s.n_workers, s.first_share, s.work_s,
				s.sigma, s.load, s.burst, s.sticky, s.polls, s.n_streams, s.pause_s,
				ours.p50 / plain.p50, ours.p90 / plain.p90, ours.p99 / plain.p99);
		worst = fmax(worst, ratio);
	}
	printf("# the worst percentile is %.3f times that of round robin\n", worst);
	assert_true(worst <= 1.1);
}

static void test_a_slow_server_gets_no_long_queue(void **state)
{
	struct situation s = {.n_workers = 2,
		.first_share = 1,
		.work_s = 0.05,
		.sigma = 0.3,
		.load = 0.25,
		.burst = 1,
		.slowness = 10,
		.from_s = 20};
	long seed = test_seed(1);

	for (s.n_servers = 2; s.n_servers <= 3; s.n_servers++)
		for (s.n_nodes = 1; s.n_nodes <= NODES_MAX; s.n_nodes++) {
			const struct result plain = run(&s, seed, false),
					    ours = run(&s, seed, true);

			printf("# %d servers, %d nodes: p90 %.2f s, p99 %.2f s; round robin's p90 "
			       "is %.0f s\n",
				s.n_servers, s.n_nodes, ours.p90, ours.p99, plain.p90);
			assert_true(plain.p90 > 30);
			assert_true(ours.p90 < 1);
		}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_healthy_sites_fare_as_with_round_robin),
		cmocka_unit_test(test_a_slow_server_gets_no_long_queue),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
