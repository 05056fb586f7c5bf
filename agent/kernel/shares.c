/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/shares.h"

#include <math.h>
#include <sys/param.h>

#include "agent/base/array.h"

/* IPVS updates its totals of connections at this interval, in seconds. */
#define SUMS_S 2.0
/*
 * A backend's debt is the connections that it should have got and has not. This fraction of the debt is made up between
 * two readings of the IPVS counters. More would oscillate, because the kernel's totals lag by up to three readings.
 */
#define REPAID 0.25
/*
 * A backend's debt (the connections that it should have got and has not) is limited to what the whole service gets in
 * DEBT_INTERVALS readings of the IPVS counters, plus DEBT_FEW. Otherwise the debt of a hanging backend would grow
 * without end.
 */
#define DEBT_INTERVALS 4
#define DEBT_FEW 4
/* The weight of a new reading in the moving average of connections per second. */
#define SMOOTHING 0.2
/*
 * After an operator has changed a weight (`is_strict`), a destination's target number of connections is at most this
 * many times its share of the total.
 */
#define STRICT_FACTOR 4

struct account {
	struct destination key;
	/* The destination's IPVS counters at the last reading. */
	struct destination_traffic counted;
	/* The fraction of new connections that the destination should get. A service's shares add up to 1. */
	double share;
	/* The connections that the destination should have got, and has not. */
	double debt;
	double got; /* The new connections between the last two readings. */
	/* The change in active plus inactive connections between the last two readings. */
	double growth;
	uint32_t n_lasting; /* At least this many connections have been open at each reading. */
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
		a.n_lasting = old ? MIN(old->n_lasting, a.counted.n_active) : a.counted.n_active;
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

/*
 * Updates the service's connection rate and each destination's debt: the connections that it should have got and has
 * not. Call this once for each reading of the IPVS counters.
 */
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
	/*
	 * The rate comes from the kernel's totals, which show a drop in traffic late. The numbers of active and
	 * inactive connections show it at once. So expect no more than their growth, plus an allowance for the entries
	 * that have expired meanwhile.
	 */
	s->expected = MIN(per_interval(s),
		growth + 2 * ended / WLC_MEMORY_S * (double)s->interval / NSEC_PER_SEC);
	limit = DEBT_INTERVALS * per_interval(s) + DEBT_FEW;
	/*
	 * Add to each debt what the destination got less than its share. Skip the first measurement, because it
	 * includes connections from before the newest backend came.
	 */
	for (size_t i = 0; i < s->n && s->measured; i++) {
		struct account *a = &s->accounts[i];

		a->debt = MAX(-limit, MIN(limit, a->debt + a->share * got - a->got));
	}
	s->measured |= got > 0;
}

/* Lasting connections may be idle, or a new one may replace each that ends. A destination with fewer than its share of
 * them shows which is true: it gets too many new connections if idle ones count as busy, and too few in the other case.
 * A debt within one step of IPVS' totals shows nothing. */
static void judge_lasting(struct shares *s)
{
	double n_lasting = 0;

	for (size_t i = 0; i < s->n; i++)
		n_lasting += s->accounts[i].n_lasting;
	for (const struct account *a = s->accounts; a < s->accounts + s->n; a++)
		if (a->n_lasting < a->share * n_lasting &&
			fabs(a->debt) > SUMS_S * a->share * s->rate + DEBT_FEW)
			s->has_idle = a->debt < 0;
}

static uint32_t count_idle(const struct shares *s, const struct account *a)
{
	return s->has_idle ? a->n_lasting : 0;
}

/*
 * Returns the load that IPVS should count for this destination at the next reading, in units of inactive connections.
 * The destination is assumed to have its own idle connections, and its share of the service's `n_busy` other open ones,
 * because the scheduler evens these out. Half a connection is subtracted: otherwise, on a quiet VIP, any small fraction
 * would give the next connection to the destination with the fewest.
 */
static double target_of(const struct shares *s, const struct account *a, double n_busy)
{
	uint64_t active = count_idle(s, a) + (uint64_t)(a->share * n_busy);

	return a->counted.n_inactive + (double)(WLC_OPEN_COST * active) +
	       a->share * MAX(1, s->expected) + REPAID * a->debt - 0.5;
}

/*
 * Returns target_of(), the load that IPVS should count for a destination. After an operator has changed a weight
 * (`is_strict`), it is capped at STRICT_FACTOR times the destination's share of `sum`, the total of all targets.
 */
static double limited_target(
	const struct shares *s, const struct account *a, double n_busy, double sum)
{
	double target = target_of(s, a, n_busy);

	return s->is_strict ? MIN(target, STRICT_FACTOR * a->share * sum) : target;
}

void shares_weigh(
	struct shares *s, struct service *svc, const double *parts, const struct counted *reading)
{
	double n_busy = 0, sum = 0, greatest = 0;

	if (!shares_are_counted(reading, &svc->key))
		return;
	renew_accounts(s, svc, parts, traffic_table_find(reading->table, &svc->key));
	if (reading->at != s->read_at)
		settle_accounts(s, reading->at);
	judge_lasting(s);
	for (size_t i = 0; i < s->n; i++)
		n_busy += s->accounts[i].counted.n_active - count_idle(s, &s->accounts[i]);
	for (size_t i = 0; i < s->n; i++)
		sum += target_of(s, &s->accounts[i], n_busy);
	for (size_t i = 0; i < s->n; i++)
		greatest = MAX(greatest, limited_target(s, &s->accounts[i], n_busy, sum));
	for (size_t i = 0, k = 0; i < svc->n_destinations && greatest > 0; i++) {
		double weight;

		if (parts[i] <= 0)
			continue;
		weight =
			SHARES_FULL * limited_target(s, &s->accounts[k++], n_busy, sum) / greatest +
			0.5;
		svc->destinations[i].weight = (uint32_t)MAX(1, weight);
	}
}
