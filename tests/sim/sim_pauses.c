/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Measures the price of fast failure detection: how often a host that only pauses is declared dead. The result is
 * deterministic.
 */
#include "sim.h"

#include <stdio.h>

#define NODES 24

struct row {
	const char *what;
	unsigned n_hosts; /* Each pause hits a random one of this many hosts. */
	nsec_t apart;     /* The average time between two pauses. */
	unsigned n_clusters, n_pauses;
};

static const struct row rows[] = {
	{"some host pauses each second", NODES, SEC, 40, 1800},
	{"some host pauses every 10 s", NODES, 10 * SEC, 40, 200},
	{"the same host pauses every 10 s", 1, 10 * SEC, 40, 200},
	{"the first pause in a calm cluster", NODES, SEC, 4000, 1},
};

/* Returns how many of 1,000 pauses get the host declared down. Each pause lasts up to `longest`. */
static double measure(const struct row *row, nsec_t longest)
{
	double verdicts = 0;

	for (unsigned seed = 1; seed <= row->n_clusters; seed++) {
		struct sim_options options = sim_options(NODES, seed);
		struct sim *s;

		options.loss = 0.01;
		s = sim_new(&options);
		sim_run(s, 5 * SEC);
		for (unsigned k = 0; k < row->n_pauses; k++) {
			unsigned host = sim_random(s, row->n_hosts);

			sim_run(s, row->apart / 2 + sim_random(s, row->apart));
			sim_pause_for(s, host, 1 + sim_random(s, longest));
		}
		sim_run(s, SEC);
		verdicts += (double)sim_counts(s).down / (NODES - 1);
		sim_free(s);
	}
	return verdicts * 1000 / row->n_clusters / row->n_pauses;
}

int main(void)
{
	printf("False verdicts in 1,000 pauses of up to 200 and 500 ms; %d nodes, 1 %% loss\n",
		NODES);
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		printf("%-34s %6.2f %6.2f\n", rows[i].what, measure(&rows[i], 200 * MSEC),
			measure(&rows[i], 500 * MSEC));
		fflush(stdout);
	}
	return 0;
}
