/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/slow.h"

#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/kernel/shares.h"

/* A gap counts from this size on. One open connection more than the others is only chance. */
#define GAP_MIN (1.5 * WLC_OPEN_COST)
/* The lengths below are numbers of readings, of which there is one a second. */
/* A probe ends when the open connections have not fallen for this long. */
#define PROBE_LENGTH 2
/* The same for a backend that was found slow before. A longer probe is more exact, and hurts only healthy backends. */
#define PROBE_LENGTH_IF_SLOW 10
/* Idle connections come and go, so a slow backend gets a new probe after this time. */
#define SLOW_LENGTH 30
/* The same for a backend whose gap was explained by idle connections. */
#define EXCUSED_LENGTH 600
/* The weight of a new reading in `usual_open`. */
#define SMOOTHING 0.5
/* A smaller change of a factor is not worth a command to the kernel. */
#define STEP_MIN (1.0 / SHARES_FULL)

enum phase { PHASE_PROBE, PHASE_SLOW, PHASE_EXCUSED };

struct slow_backend {
	struct destination key;
	enum phase phase;
	unsigned int
		age; /* The number of readings in this phase; in a probe, since `n_idle` has fallen. */
	uint32_t
		n_idle; /* The fewest open connections since the last probe began. No more than these are idle. */
	uint32_t n_ended; /* The ended connections at the last reading. */
	double first_gap; /* The gap when the last probe began. The probe itself widens it. */
	double factor;
};

/* A destination with a weight, as one reading shows it. */
struct sample {
	const struct destination *destination;
	double weight; /* The backend's option `weight`. */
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

/* The lower median of the ended connections for each unit of weight. A backend counts as often as its weight says. */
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

/* The median backend has no gap, so some backend counts here. */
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

/* `samples` has room for all destinations. Returns how many it has filled in. */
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

/* The part of a gap that idle connections cannot explain. */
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

/* IPVS makes its counts proportional to the weights. So the factor is what it should count for this backend, over what
 * it counts for a usual one. */
static double choose_factor(
	const struct slow_backend *b, const struct sample *now, double usual_open)
{
	double usual_ended = now->n_ended + now->gap;
	double open = WLC_OPEN_COST * usual_open * now->weight;
	double idle = b->phase == PHASE_SLOW ? (double)WLC_OPEN_COST * b->n_idle : 0;
	/* With this room, a backend that has recovered gets its share, and so closes its gap. */
	double room = MIN(usual_ended / WLC_MEMORY_S, WLC_OPEN_COST / 2.0) +
		      MAX(0, (double)now->n_ended - b->n_ended);

	if (b->phase == PHASE_EXCUSED || idle + room >= now->gap)
		return 1;
	return (now->n_ended + open + idle + room) / (usual_ended + open);
}

/* Returns the backend's state after this reading. `old` is NULL for a backend whose gap is new. */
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
