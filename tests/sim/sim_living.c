/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Counts the verdicts on hosts that live, in storms after which a faster verdict is likely to be a wrong one.
 *
 *	sim-living [RUNS [FIRST_SEED [STORM]]]
 *
 * STORM is a word of one storm's name. A verdict is one node's report that a host is down. It is *needless* if no cut is
 * between the two at that moment. The exit status is 1 if a storm has more verdicts than its limits, or breaks an
 * invariant. The result is deterministic.
 */
#include "sim.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NODES 12
#define QUIET_WITHIN (45 * SEC)

static void run_up_to(struct sim *s, nsec_t most)
{
	sim_run(s, 1 + sim_random(s, most));
}

/* The cluster falls into three parts, of which one may be a single host. The three cuts end one after the other. */
static void split_heals_in_stages(struct sim *s)
{
	unsigned a = 1 + sim_random(s, 3), b = 1 + sim_random(s, NODES - a - 1), c = NODES - a - b;
	unsigned cuts[] = {sim_cut(s, 0, a, a, b, false), sim_cut(s, 0, a, a + b, c, false),
		sim_cut(s, a, b, a + b, c, false)};
	unsigned first = sim_random(s, 3);
	nsec_t gap_max = sim_random(s, 2) ? 300 * MSEC : 2 * SEC;

	sim_run(s, SEC);
	run_up_to(s, 8 * SEC);
	for (unsigned k = 0; k < 3; k++) {
		sim_heal(s, cuts[(first + k) % 3]);
		run_up_to(s, gap_max);
	}
}

/* All hosts lose their carrier at once. Their ports come back one by one, within about two seconds. */
static void switch_restarts(struct sim *s)
{
	unsigned first = sim_random(s, NODES);

	for (unsigned i = 0; i < NODES; i++)
		sim_unplug(s, i);
	sim_run(s, SEC);
	run_up_to(s, 8 * SEC);
	for (unsigned k = 0; k < NODES; k++) {
		sim_join(s, (first + k) % NODES);
		run_up_to(s, 4 * SEC / NODES);
	}
}

static void host_loses_packets(struct sim *s)
{
	unsigned host = sim_random(s, NODES);
	double loss = 0.2 + 0.01 * (double)sim_random(s, 61);

	sim_host_loss(s, host, loss, loss);
	sim_run(s, 30 * SEC);
	sim_host_loss(s, host, 0, 0);
}

static const struct storm {
	const char *what;
	void (*run)(struct sim *s);
	/* The limits are for each run. They leave room for the chance in 500 runs. */
	double all_max, needless_max;
} storms[] = {
	{"a split heals in stages", split_heals_in_stages, 49, 0.3},
	{"a switch restarts", switch_restarts, 40, 0.3},
	{"a host loses 20 to 80 % for 30 s", host_loses_packets, 7.5, 7.5},
};

static const char *comes_to_rest(struct sim *s)
{
	const char *error = "";

	for (nsec_t t = 0; t < QUIET_WITHIN && error; t += SEC) {
		sim_run(s, SEC);
		error = sim_check_quiet(s);
	}
	return error ? error : sim_check(s);
}

static bool measure(const struct storm *storm, unsigned n_runs, uint64_t first_seed)
{
	double all = 0, needless = 0;
	bool ok = true;

	for (uint64_t seed = first_seed; seed < first_seed + n_runs; seed++) {
		struct sim_options options = sim_options(NODES, seed);
		struct sim *s = sim_new(&options);
		const char *error;

		sim_run(s, 5 * SEC);
		storm->run(s);
		error = comes_to_rest(s);
		if (error)
			printf("%s, seed %llu: %s\n", storm->what, (unsigned long long)seed, error);
		ok &= !error;
		all += (double)sim_counts(s).living_down / n_runs;
		needless += (double)sim_counts(s).reachable_down / n_runs;
		sim_free(s);
	}
	printf("%-33s %6.2f verdicts (limit %g), %.3f needless (limit %g)\n", storm->what, all,
		storm->all_max, needless, storm->needless_max);
	return ok && all <= storm->all_max && needless <= storm->needless_max;
}

int main(int argc, char **argv)
{
	unsigned n_runs = argc > 1 ? (unsigned)atoi(argv[1]) : 2000;
	uint64_t first_seed = argc > 2 ? strtoull(argv[2], NULL, 10) : 1;
	bool ok = true;

	printf("For each of %u runs from seed %llu, among %d nodes:\n", n_runs,
		(unsigned long long)first_seed, NODES);
	for (size_t i = 0; i < sizeof(storms) / sizeof(storms[0]); i++)
		if (argc < 4 || strstr(storms[i].what, argv[3]))
			ok &= measure(&storms[i], n_runs, first_seed);
	return !ok;
}
