/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/guard_errors.h"

#include <math.h>
#include <sys/param.h>

#include "agent/ingress/haproxy/guard.h"

#define FEW 10
#define MANY 20
#define FAILING_SHARE 0.5
#define HEALTHY_SHARE 0.1
/* Errors are forgotten after so many readings without one. A lowered server of a quiet site may get no request at all. */
#define FORGOTTEN_AFTER 240
/* After a try that has done harm, the server has its weight for so many readings. That doubles so many times. */
#define REST_MIN 60U
#define REST_DOUBLINGS 3U
/* The others suffer if they have so many times the open requests that their new load explains, and a margin. */
#define QUEUE_RATIO 1.25
/* A busy site's others get at most this part of their load on top with each reading. */
#define STEP 0.15
/* With so many times the requests that its weight explains, a server has visitors whom no weight can move. */
#define STICKY_RATIO 1.5
/* A reading has this part in a server's usual figures. */
#define SMOOTHING 0.2

/* The servers that neither fail nor are lowered. */
struct others {
	double n, weight, healthy_weight;
	double share; /* Of bad answers, because a server may shed load by 429. */
	struct guard_load last, usual;
	/* The weights of all servers: as the user has given them, and as they are now. */
	double all_weight, used_weight;
};

static void add_answers(struct recent_answers *to, double n_max, double n, double n_5xx)
{
	double n_kept = fmin(to->n, fmax(n_max - n, 0));

	to->share = (to->share * n_kept + n_5xx) / (n_kept + n);
	to->n = fmin(n_kept + n, n_max);
}

static void add_load(struct guard_load *to, struct guard_load more, double times)
{
	to->n_open += times * more.n_open;
	to->n_answers += times * more.n_answers;
}

static void take_reading(struct guard_errors *e, const struct guard_reading *r)
{
	bool is_reset = r->n_answers < e->n_answers || r->n_5xx < e->n_5xx;
	uint64_t n = r->n_answers - (is_reset ? 0 : e->n_answers);
	uint64_t n_5xx = MIN(r->n_5xx - (is_reset ? 0 : e->n_5xx), n);
	uint64_t n_bad = MIN(r->n_bad - (is_reset ? 0 : e->n_bad), n);

	/* A slot keeps the counters of its former servers. */
	if (!e->has_counters)
		n = n_5xx = 0;
	e->n_bad = r->n_bad;
	e->has_counters = true;
	e->n_answers = r->n_answers;
	e->n_5xx = r->n_5xx;
	e->last = (struct guard_load){(double)r->n_open, (double)n};
	add_load(&e->usual, e->usual, -SMOOTHING);
	add_load(&e->usual, e->last, SMOOTHING);
	if (n) {
		add_answers(&e->few, FEW, (double)n, (double)n_5xx);
		add_answers(&e->many, MANY, (double)n, (double)n_5xx);
		add_answers(&e->bad, MANY, (double)n, (double)n_bad);
	}
	e->n_good = n_5xx ? 0 : e->n_good + n;
	e->n_quiet = n_5xx ? 0 : MIN(e->n_quiet + 1, FORGOTTEN_AFTER);
	if (e->n_quiet == FORGOTTEN_AFTER) {
		e->few.share = e->many.share = 0;
		e->n_tries = 0;
	}
	e->rests_for -= e->rests_for > 0;
}

static bool fails(const struct guard_errors *e)
{
	return e->few.n >= FEW && e->few.share > FAILING_SHARE;
}

static struct others find_others(const struct guard_server *servers, size_t n)
{
	struct others o = {};

	for (const struct guard_server *s = servers; s < servers + n; s++) {
		const struct recent_answers *many = &s->errors.many;

		o.all_weight += s->is_up ? s->share : 0;
		o.used_weight += s->is_up ? s->share * guard_errors_factor(&s->errors) : 0;
		if (!s->is_up || fails(&s->errors) || s->errors.is_lowered)
			continue;
		o.n++;
		add_load(&o.last, s->errors.last, 1);
		add_load(&o.usual, s->errors.usual, 1);
		o.weight += s->share;
		o.share += (s->errors.bad.share - o.share) * s->share / o.weight;
		o.healthy_weight += many->n >= MANY && many->share <= HEALTHY_SHARE ? s->share : 0;
	}
	return o;
}

/* ---- the rule ---- */

static bool may_help(const struct guard_server *s, const struct others *o)
{
	double most = STICKY_RATIO * s->share / o->weight;

	return o->healthy_weight >= s->share && o->last.n_open <= o->usual.n_open + 1 &&
	       s->errors.last.n_answers <= most * o->last.n_answers + 1 &&
	       s->errors.usual.n_answers <= most * o->usual.n_answers;
}

/* Streams do not grow with the load. So whatever it explains, the queue may only grow by a second's answers. On a quiet
 * site, a few requests are a long wait, so the margin is small there. */
static bool does_harm(const struct guard_server *s, const struct others *o)
{
	const struct guard_errors *e = &s->errors;
	double part = o->weight / o->all_weight;
	double n_expected = fmin(QUEUE_RATIO * e->others_open * e->used_weight / o->used_weight,
		e->others_open + o->usual.n_answers);
	double margin = fmin(
		GUARD_MARGIN + GUARD_DEVIATIONS * sqrt(n_expected), 1 + o->usual.n_answers / 3);

	return o->healthy_weight < s->share || o->last.n_open > n_expected + margin ||
	       o->share > part * e->others_share + (1 - part) * e->few.share;
}

/* A server is busy for at most the part of the time that is its usual number of open requests. If that is low, the others
 * have room for certain. */
static double next_factor(const struct guard_errors *e, const struct others *o)
{
	if (o->usual.n_open * o->used_weight / o->weight < o->n / 2)
		return GUARD_FACTOR_MIN;
	return fmax(e->factor - STEP * o->weight / (o->all_weight - o->weight), GUARD_FACTOR_MIN);
}

static void judge(struct guard_server *s, const struct others *o)
{
	struct guard_errors *e = &s->errors;

	if (e->is_lowered && does_harm(s, o)) {
		e->rests_for = REST_MIN << e->n_tries;
		e->n_tries += e->n_tries < REST_DOUBLINGS;
	}
	if (e->rests_for || !fails(e)) {
		e->is_lowered = false;
	} else if (!e->is_lowered && o->n > 0 && may_help(s, o)) {
		e->is_lowered = true;
		e->factor = 1;
		e->others_share = o->share;
		e->others_open = o->usual.n_open;
		e->used_weight = o->used_weight;
	}
	if (e->is_lowered)
		e->factor = next_factor(e, o);
}

bool guard_errors_judge(struct guard_server *servers, size_t n)
{
	bool has_errors = false;
	struct others others;

	for (struct guard_server *s = servers; s < servers + n; s++)
		if (s->is_up)
			take_reading(&s->errors, &s->reading);
		else
			s->errors = guard_errors_forget(&s->errors);
	others = find_others(servers, n);
	for (struct guard_server *s = servers; s < servers + n; s++) {
		judge(s, &others);
		has_errors |= s->errors.is_lowered ||
			      (s->errors.n_quiet == 0 && s->errors.few.share > HEALTHY_SHARE);
	}
	return has_errors;
}

struct guard_errors guard_errors_forget(const struct guard_errors *e)
{
	return (struct guard_errors){.n_tries = e->n_tries, .rests_for = e->rests_for};
}

double guard_errors_factor(const struct guard_errors *e)
{
	return e->is_lowered ? fmin(e->factor * pow(4, (double)MIN(e->n_good, 3)), 1) : 1;
}
