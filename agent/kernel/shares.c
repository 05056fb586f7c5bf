/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/shares.h"

#include <sys/param.h>

#include "agent/base/array.h"

/* Seconds between two sums of the totals of IPVS. */
#define SUMS_S 2.0
/* The part of a debt that one interval pays. Totals are up to three intervals late: more would oscillate. */
#define REPAID 0.25
/* A debt is at most the service's connections of so many intervals, and a few. A backend that hangs takes none. */
#define DEBT_INTERVALS 4
#define DEBT_FEW 4
/* The weight of a new reading in the rate. */
#define SMOOTHING 0.2
/* With `is_strict`, no destination may count more than this many times its share. */
#define STRICT_FACTOR 4

struct account {
	struct destination key;
	struct destination_traffic counted; /* by the last reading */
	double share;                       /* all have 1 together */
	double debt;                        /* connections that it should have got, and has not */
	double got;                         /* between the last two readings */
	double growth;                      /* of what IPVS counts, in that time */
};

void shares_done(struct shares *s)
{
	free(s->accounts);
	*s = (struct shares){0};
}

bool shares_are_counted(const struct counted *reading, const struct service_key *key)
{
	const struct service_traffic *t = traffic_table_find(reading->table, key);

	for (size_t i = 0; t && i < t->n_destinations; i++)
		if (t->destinations[i].n_active || t->destinations[i].n_inactive)
			return true;
	return false;
}

static int cmp_account(const void *account, const void *key)
{
	return destination_cmp(&((const struct account *)account)->key, key);
}

static void renew_accounts(struct shares *s, const struct service *svc, const double *parts,
	const struct service_traffic *t)
{
	struct account *list = xcalloc(svc->n_destinations + 1, sizeof(*list));
	double sum = 0;
	size_t n = 0;

	for (size_t i = 0; i < svc->n_destinations; i++)
		sum += parts[i];
	for (size_t i = 0; i < svc->n_destinations; i++) {
		const struct destination *d = &svc->destinations[i];
		const struct account *old =
			array_find(s->accounts, s->n, sizeof(*old), d, cmp_account);
		const struct destination_traffic *now =
			service_traffic_find(t, &d->address, d->port);
		struct account a = {.key = *d, .debt = old ? old->debt : 0};

		if (parts[i] <= 0)
			continue;
		a.share = parts[i] / sum;
		if (now)
			a.counted = *now;
		if (old && old->counted.port) {
			a.got = MAX(0, (double)a.counted.total.connections -
					       (double)old->counted.total.connections);
			a.growth = (double)a.counted.n_active + a.counted.n_inactive -
				   old->counted.n_active - old->counted.n_inactive;
		}
		list[n++] = a;
	}
	free(s->accounts);
	s->accounts = list;
	s->n = n;
}

static double per_interval(const struct shares *s)
{
	return s->rate * (double)s->interval / NSEC_PER_SEC;
}

/* Once for each reading. */
static void settle_accounts(struct shares *s, nsec_t at)
{
	double got = 0, ended = 0, growth = 0, limit;

	for (size_t i = 0; i < s->n; i++) {
		got += s->accounts[i].got;
		growth += s->accounts[i].growth;
		ended += s->accounts[i].counted.n_inactive;
	}
	s->interval = s->read_at ? at - s->read_at : NSEC_PER_SEC;
	s->read_at = at;
	if (s->measured)
		s->rate += SMOOTHING * (got * NSEC_PER_SEC / (double)s->interval - s->rate);
	else if (got > 0)
		s->rate = got / MAX(SUMS_S, (double)s->interval / NSEC_PER_SEC);
	else
		s->rate = ended / WLC_MEMORY_S;
	/* The totals show late that traffic has dropped. The counts show it at once, but for what IPVS has forgotten. */
	s->expected = MIN(per_interval(s),
		growth + 2 * ended / WLC_MEMORY_S * (double)s->interval / NSEC_PER_SEC);
	limit = DEBT_INTERVALS * per_interval(s) + DEBT_FEW;
	/* The first sum reaches back to before the newest backend came. */
	for (size_t i = 0; i < s->n && s->measured; i++) {
		struct account *a = &s->accounts[i];

		a->debt = MAX(-limit, MIN(limit, a->debt + a->share * got - a->got));
	}
	s->measured |= got > 0;
}

/* What IPVS should count at the next reading. Open connections are levelled: that is what the scheduler is for.
 * Half a connection less, or on a quiet VIP any fraction would win the next one for the destination with the fewest. */
static double target_of(const struct shares *s, const struct account *a, double n_active)
{
	uint64_t active = (uint64_t)(a->share * n_active);

	return a->counted.n_inactive + (double)(WLC_OPEN_COST * active) +
	       a->share * MAX(1, s->expected) + REPAID * a->debt - 0.5;
}

/* `sum` is that of target_of() for all accounts. */
static double limited_target(
	const struct shares *s, const struct account *a, double n_active, double sum)
{
	double target = target_of(s, a, n_active);

	return s->is_strict ? MIN(target, STRICT_FACTOR * a->share * sum) : target;
}

void shares_weigh(
	struct shares *s, struct service *svc, const double *parts, const struct counted *reading)
{
	double n_active = 0, sum = 0, greatest = 0;

	if (!shares_are_counted(reading, &svc->key))
		return;
	renew_accounts(s, svc, parts, traffic_table_find(reading->table, &svc->key));
	if (reading->at != s->read_at)
		settle_accounts(s, reading->at);
	for (size_t i = 0; i < s->n; i++)
		n_active += s->accounts[i].counted.n_active;
	for (size_t i = 0; i < s->n; i++)
		sum += target_of(s, &s->accounts[i], n_active);
	for (size_t i = 0; i < s->n; i++)
		greatest = MAX(greatest, limited_target(s, &s->accounts[i], n_active, sum));
	for (size_t i = 0, k = 0; i < svc->n_destinations && greatest > 0; i++) {
		double weight;

		if (parts[i] <= 0)
			continue;
		weight = SHARES_FULL * limited_target(s, &s->accounts[k++], n_active, sum) /
				 greatest +
			 0.5;
		svc->destinations[i].weight = (uint32_t)MAX(1, weight);
	}
}
