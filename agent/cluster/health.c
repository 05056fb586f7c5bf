/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/health.h"

#include <sys/param.h>

#include "agent/base/array.h"

/* A node that was restarted once does not have to wait. */
#define FREE_FLAPS 1

struct healths {
	struct health_options options;
	size_t n;
	struct node_health *list; /* sorted by agent */
};

struct healths *healths_new(const struct health_options *options)
{
	struct healths *h = xcalloc(1, sizeof(*h));

	h->options = *options;
	return h;
}

struct healths *healths_free(struct healths *h)
{
	if (h)
		free(h->list);
	free(h);
	return NULL;
}

static struct node_health *find(const struct healths *h, const struct ip_addr *agent)
{
	return array_find(h->list, h->n, sizeof(*h->list), agent, array_cmp_address);
}

static struct node_health *add(struct healths *h, const struct ip_addr *agent, nsec_t now)
{
	size_t i = array_lower_bound(h->list, h->n, sizeof(*h->list), agent, array_cmp_address);
	struct node_health *place = ARRAY_INSERT(h->list, h->n, i);

	*place = (struct node_health){
		.agent = *agent, .reported_up = true, .since = now, .forgiven = now};
	return place;
}

/* How long to hold a node that returns for the n-th time. */
static nsec_t hold_time(const struct healths *h, unsigned int n_flaps)
{
	nsec_t hold = h->options.hold;

	if (n_flaps <= FREE_FLAPS)
		return 0;
	for (unsigned int i = FREE_FLAPS + 1; i < n_flaps && hold < h->options.hold_max; i++)
		hold *= 2;
	return hold < h->options.hold_max ? hold : h->options.hold_max;
}

static bool enter(struct node_health *n, enum health health)
{
	bool changed = n->health != health;

	n->health = health;
	return changed;
}

static bool report_down(struct node_health *n, enum health_report report, nsec_t now)
{
	n->since = n->silent_since = now;
	n->until = 0;
	n->off = report == HEALTH_REPORT_OFF;
	return enter(n, n->off ? HEALTH_CONFIRMED : HEALTH_SILENT);
}

static bool report_up(const struct healths *h, struct node_health *n, nsec_t now)
{
	if (n->return_counts) {
		n->hold_ends = now + hold_time(h, ++n->n_flaps);
		n->forgiven = now;
	}
	n->return_counts = false;
	n->since = now;
	n->until = n->hold_ends > now ? n->hold_ends : 0;
	return enter(n, n->until ? HEALTH_HELD : HEALTH_UP);
}

bool healths_report(
	struct healths *h, const struct ip_addr *agent, enum health_report report, nsec_t now)
{
	struct node_health *n = find(h, agent);
	bool up = report == HEALTH_REPORT_UP;

	if (!n && up)
		return false;
	if (!n)
		n = add(h, agent, now);
	n->dropped = false;
	n->return_counts |= report == HEALTH_REPORT_DOWN;
	if (n->reported_up == up)
		return false;
	n->reported_up = up;
	return up ? report_up(h, n, now) : report_down(n, report, now);
}

bool healths_backdate(struct healths *h, const struct ip_addr *agent, nsec_t silent, nsec_t now)
{
	struct node_health *n = find(h, agent);

	if (!n || (n->health != HEALTH_SILENT && n->health != HEALTH_DOWN))
		return false;
	n->silent_since = silent;
	return enter(n, now < silent + HEALTH_PAUSE ? HEALTH_SILENT : HEALTH_DOWN);
}

void healths_drop(struct healths *h, const struct ip_addr *agent)
{
	struct node_health *n = find(h, agent);

	if (n)
		n->dropped = true;
}

void healths_postpone(struct healths *h, nsec_t now)
{
	for (size_t i = 0; i < h->n; i++)
		h->list[i].not_before = now + HEALTH_RELINK;
}

/* When a silent or down node gets the next worse health; UINT64_MAX: it is neither. */
static nsec_t worsens_at(const struct healths *h, const struct node_health *n)
{
	nsec_t at = n->since + h->options.confirm;

	if (n->health == HEALTH_SILENT)
		at = MIN(at, n->silent_since + HEALTH_PAUSE);
	else if (n->health != HEALTH_DOWN)
		return UINT64_MAX;
	return MAX(at, n->not_before);
}

static bool tick_node(const struct healths *h, struct node_health *n, nsec_t now)
{
	bool changed = false;

	if (n->until && now >= n->until) {
		n->until = 0;
		changed |= enter(n, HEALTH_UP);
	}
	if (now >= worsens_at(h, n))
		changed |= enter(
			n, now - n->since >= h->options.confirm ? HEALTH_CONFIRMED : HEALTH_DOWN);
	while (n->n_flaps && n->health == HEALTH_UP && now - n->forgiven >= h->options.hold_max) {
		n->n_flaps--;
		n->forgiven += h->options.hold_max;
	}
	return changed;
}

bool healths_tick(struct healths *h, nsec_t now)
{
	bool changed = false;
	size_t kept = 0;

	for (size_t i = 0; i < h->n; i++) {
		struct node_health *n = &h->list[i];

		changed |= tick_node(h, n, now);
		changed |= n->dropped;
		if (!n->dropped && (n->health != HEALTH_UP || n->n_flaps > 0))
			h->list[kept++] = *n;
	}
	h->n = kept;
	return changed;
}

static nsec_t node_deadline(const struct healths *h, const struct node_health *n)
{
	if (n->dropped)
		return 0;
	if (n->until)
		return n->until;
	return n->health == HEALTH_UP && n->n_flaps ? n->forgiven + h->options.hold_max : worsens_at(h, n);
}

nsec_t healths_deadline(const struct healths *h)
{
	nsec_t first = UINT64_MAX;

	for (size_t i = 0; i < h->n; i++) {
		nsec_t t = node_deadline(h, &h->list[i]);

		if (t < first)
			first = t;
	}
	return first;
}

enum health healths_get(const struct healths *h, const struct ip_addr *agent)
{
	const struct node_health *n = find(h, agent);

	return n ? n->health : HEALTH_UP;
}

const struct node_health *healths_list(const struct healths *h, size_t *ret_n)
{
	*ret_n = h->n;
	return h->list;
}
