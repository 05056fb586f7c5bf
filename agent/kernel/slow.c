/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/slow.h"

#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/kernel/shares.h"

/*
 * A backend's gap is how many fewer ended connections IPVS counts for it than for a typical backend. Only a gap above
 * this size suggests a slow backend: the scheduler counts an open connection as WLC_OPEN_COST ended ones, so a single
 * open one can cause a smaller gap.
 */
#define GAP_MIN (1.5 * WLC_OPEN_COST)
/*
 * A probe lowers a backend's weight, to see whether its open connections are queued or only idle. If they look idle,
 * the probe ends when their number has not fallen for this many readings. There is one reading a second.
 */
#define PROBE_LENGTH 2
/*
 * If a backend looks slow, its probe (a time with a low weight) ends when its open connections have not fallen for this
 * many readings. This is longer than PROBE_LENGTH, because a longer probe is more exact, and the low weight does a slow
 * backend no harm.
 */
#define PROBE_LENGTH_IF_SLOW 10
/*
 * After this many readings of the IPVS counters, a slow backend is probed again: its weight is lowered, to see how many
 * of its open connections are only idle. That number may have changed.
 */
#define SLOW_LENGTH 30
/*
 * A backend that only looked slow because of idle connections is tested again, with a low weight, after this many
 * readings of the IPVS counters.
 */
#define EXCUSED_LENGTH 600
/* The weight of a new reading in `usual_open`, the moving average of a normal backend's open connections. */
#define SMOOTHING 0.5
/* A smaller change of the factor for a backend's weight is ignored, because it is not worth a command to the kernel. */
#define STEP_MIN (1.0 / SHARES_FULL)

enum phase { PHASE_PROBE, PHASE_SLOW, PHASE_EXCUSED };

struct slow_backend {
	struct destination key;
	enum phase phase;
	/*
	 * The number of counter readings in this phase. During a probe (a time with a low weight), the count restarts
	 * whenever `n_idle` falls.
	 */
	unsigned int age;
	/*
	 * The fewest open connections since the last probe (a time with a low weight) began. Queued connections end
	 * meanwhile, so at most this many are idle.
	 */
	uint32_t n_idle;
	uint32_t n_ended; /* The ended connections at the last reading. */
	/*
	 * How many ended connections the backend lacked, compared with a typical one, when the last probe began. The
	 * value is kept because the probe's low weight widens that gap.
	 */
	double first_gap;
	double factor;
};

/* The IPVS counters, at one reading, of a destination whose weight is above 0. */
struct sample {
	const struct destination *destination;
	double weight; /* The weight that the user has configured, not the current one in IPVS. */
	uint32_t n_open, n_ended;
	double gap;
};

void slow_backends_done(struct slow_backends *s)
{
	free(s->list);
	*s = (struct slow_backends){0};
}

static int cmp_backend(const void *backend, const void *key)
{
	return destination_cmp(&((const struct slow_backend *)backend)->key, key);
}

static const struct slow_backend *find(const struct slow_backends *s, const struct destination *d)
{
	return array_find(s->list, s->n, sizeof(*s->list), d, cmp_backend);
}

double slow_backends_factor(const struct slow_backends *s, const struct destination *d)
{
	const struct slow_backend *b = find(s, d);

	return b ? b->factor : 1;
}

bool slow_backends_are_steered(const struct slow_backends *s)
{
	for (size_t i = 0; i < s->n; i++)
		if (s->list[i].factor < 1)
			return true;
	return false;
}

/* ---- a reading ---- */

bool slow_backends_are_possible(const struct service_traffic *counted)
{
	double n_ended = 0;

	for (size_t i = 0; i < counted->n_destinations; i++)
		n_ended += counted->destinations[i].n_inactive;
	return n_ended > GAP_MIN;
}

static int cmp_ended(const void *first, const void *second)
{
	const struct sample *a = first, *b = second;

	return COMPARE(a->n_ended / a->weight, b->n_ended / b->weight);
}

/* Returns the weighted lower median of the backends' ended connections per unit of weight. */
static double find_usual_ended(const struct sample *samples, size_t n)
{
	AUTO_FREE struct sample *sorted = array_assign(NULL, samples, n, sizeof(*samples));
	double half = 0;
	size_t at = 0;

	qsort(sorted, n, sizeof(*sorted), cmp_ended);
	for (size_t i = 0; i < n; i++)
		half += sorted[i].weight / 2;
	while (sorted[at].weight < half)
		half -= sorted[at++].weight;
	return sorted[at].n_ended / sorted[at].weight;
}

/*
 * Returns the open connections per unit of weight, over the backends that do not lag in ended connections. The median
 * backend always has a gap of 0, so the divisor is never 0.
 */
static double find_usual_open(const struct sample *samples, size_t n)
{
	double n_open = 0, weight = 0;

	for (size_t i = 0; i < n; i++)
		if (samples[i].gap <= GAP_MIN) {
			n_open += samples[i].n_open;
			weight += samples[i].weight;
		}
	return n_open / weight;
}

/* Fills in a sample for each destination with a weight, and returns their number. `samples` must have room for all. */
static size_t take_samples(
	const struct service *svc, const struct service_traffic *counted, struct sample *samples)
{
	double usual_ended;
	size_t n = 0;

	for (size_t i = 0; i < svc->n_destinations; i++) {
		const struct destination *d = &svc->destinations[i];
		const struct destination_traffic *t =
			service_traffic_find(counted, &d->address, d->port);

		if (t && d->weight > 0)
			samples[n++] =
				(struct sample){d, MAX(d->share, 1), t->n_active, t->n_inactive};
	}
	usual_ended = n > 0 ? find_usual_ended(samples, n) : 0;
	for (size_t i = 0; i < n; i++)
		samples[i].gap = usual_ended * samples[i].weight - samples[i].n_ended;
	return n;
}

/* ---- one backend ---- */

/*
 * Returns the part of `gap`, the ended connections that a backend lacks compared with a typical one, that its idle
 * connections cannot explain. For the scheduler, each idle connection takes the place of WLC_OPEN_COST ended ones.
 */
static double unexplained(const struct slow_backend *b, double gap)
{
	return gap - (double)WLC_OPEN_COST * b->n_idle;
}

static void enter(struct slow_backend *b, enum phase phase)
{
	b->phase = phase;
	b->age = 0;
}

static void begin_probe(struct slow_backend *b, const struct sample *now)
{
	enter(b, PHASE_PROBE);
	b->n_idle = now->n_open;
	b->first_gap = now->gap;
}

static void advance(struct slow_backend *b, const struct sample *now)
{
	b->age++;
	if (b->phase == PHASE_PROBE && now->n_open < b->n_idle)
		b->age = 0;
	b->n_idle = MIN(b->n_idle, now->n_open);
	switch (b->phase) {
	case PHASE_PROBE:
		if (unexplained(b, b->first_gap) <= WLC_OPEN_COST / 2.0 && b->age >= PROBE_LENGTH)
			enter(b, PHASE_EXCUSED);
		else if (b->age >= PROBE_LENGTH_IF_SLOW)
			enter(b, PHASE_SLOW);
		break;
	case PHASE_SLOW:
		if (unexplained(b, now->gap) <= 0)
			enter(b, PHASE_EXCUSED);
		else if (b->age >= SLOW_LENGTH)
			begin_probe(b, now);
		break;
	case PHASE_EXCUSED:
		if (unexplained(b, now->gap) > GAP_MIN || b->age >= EXCUSED_LENGTH)
			begin_probe(b, now);
		break;
	}
}

/*
 * Returns the factor, up to 1, for the weight of a backend that may be slow. IPVS keeps the connection counts
 * proportional to the weights. So the factor is the count that this backend should have, divided by that of a typical
 * backend.
 */
static double choose_factor(
	const struct slow_backend *b, const struct sample *now, double usual_open)
{
	double usual_ended = now->n_ended + now->gap;
	double open = WLC_OPEN_COST * usual_open * now->weight;
	double idle = b->phase == PHASE_SLOW ? (double)WLC_OPEN_COST * b->n_idle : 0;
	/* Allow some extra connections, so that a backend that has recovered can get its share and catch up. */
	double room = MIN(usual_ended / WLC_MEMORY_S, WLC_OPEN_COST / 2.0) +
		      MAX(0, (double)now->n_ended - b->n_ended);

	if (b->phase == PHASE_EXCUSED || idle + room >= now->gap)
		return 1;
	return (now->n_ended + open + idle + room) / (usual_ended + open);
}

/* Returns the backend's state after this reading. `old` is NULL if the backend has only now begun to look slow. */
static struct slow_backend follow(
	const struct slow_backend *old, const struct sample *now, double usual_open)
{
	struct slow_backend b = {.key = *now->destination, .n_ended = now->n_ended, .factor = 1};
	double factor;

	if (old) {
		b = *old;
		advance(&b, now);
	} else {
		begin_probe(&b, now);
	}
	factor = choose_factor(&b, now, usual_open);
	if (factor == 1 || MAX(factor, b.factor) - MIN(factor, b.factor) >= STEP_MIN)
		b.factor = factor;
	b.n_ended = now->n_ended;
	return b;
}

bool slow_backends_observe(
	struct slow_backends *s, const struct service *svc, const struct service_traffic *counted)
{
	AUTO_FREE struct sample *samples = xcalloc(svc->n_destinations + 1, sizeof(*samples));
	size_t n = take_samples(svc, counted, samples);
	struct slow_backends next = {.usual_open = n > 0 ? find_usual_open(samples, n) : 0};
	bool changed = false;

	if (s->n > 0)
		next.usual_open = s->usual_open + SMOOTHING * (next.usual_open - s->usual_open);
	for (const struct sample *now = samples; now < samples + n; now++) {
		const struct slow_backend *old = find(s, now->destination);
		struct slow_backend b;

		if (!old && now->gap <= GAP_MIN)
			continue;
		b = follow(old, now, next.usual_open);
		changed |= b.factor != slow_backends_factor(s, now->destination);
		if (b.factor < 1 || now->gap > WLC_OPEN_COST / 2.0)
			*ARRAY_ADD(next.list, next.n) = b;
	}
	changed |= next.n != s->n;
	slow_backends_done(s);
	*s = next;
	return changed;
}
