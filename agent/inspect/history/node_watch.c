/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/history/node_watch.h"

#include <stdio.h>

/* Of the nodes that go down together, so many get an event when they are out of the kernel. That is more than a person
 * reads. */
#define LEAVING_MAX 1000

struct node_watch {
	size_t n_healths;
	struct node_health *healths; /* The healths as they were last told, sorted by agent. */
	size_t n_leaving;
	struct ip_addr *leaving; /* The nodes that have gone down since the kernel last settled. */
};

struct node_watch *node_watch_new(void)
{
	return xcalloc(1, sizeof(struct node_watch));
}

struct node_watch *node_watch_free(struct node_watch *w)
{
	if (!w)
		return NULL;
	free(w->healths);
	free(w->leaving);
	free(w);
	return NULL;
}

/* Puts an event about a node on the timeline, for the first of its addresses. The texts are valid until the next call.
 * `since` is the beginning of what the event ends, or 0. */
static void set_story(const struct liveness *l, struct event *e, const struct ip_addr *agent,
	const char *what, nsec_t since)
{
	const struct overlay_node *n = liveness_find(l, agent);
	static char host[HOST_STRLEN], text[128];
	char time[32];

	if (!n || !ip_addr_equal(n->addresses, agent))
		return;
	snprintf(text, sizeof(text), since ? "%s, after %s" : "%s", what,
		time_text((double)(now_ns() - since) / 1e9, time));
	e->subject = (char *)liveness_name(l, agent, 0, host);
	e->text = text;
}

/* `h` is the node's health now, or NULL if it is simply up. `silent` is the time since which it was away. */
static void tell_node(struct node_watch *w, const struct liveness *l, const struct ip_addr *agent,
	const struct node_health *h, nsec_t silent, enum event_cause cause, struct event_sink sink)
{
	enum health health = h ? h->health : HEALTH_UP;
	AUTO_FREE char *confirmed = NULL;
	static const enum event_kind kinds[] = {
		[HEALTH_UP] = EVENT_NODE_UP,
		[HEALTH_DOWN] = EVENT_NODE_DOWN,
		[HEALTH_CONFIRMED] = EVENT_NODE_CONFIRMED,
		[HEALTH_HELD] = EVENT_NODE_HELD,
		[HEALTH_SILENT] = EVENT_NODE_DOWN,
	};
	char buf[IP_ADDR_STRLEN];
	struct event e = {
		.kind = kinds[health],
		.cause = cause,
		.detail = (char *)ip_addr_format(agent, buf),
	};

	if (health == HEALTH_UP && !liveness_find(l, agent))
		return; /* it is not up, but forgotten */
	if (health == HEALTH_CONFIRMED) {
		confirmed = xasprintf("%s: down for %.1f s, so its backends are removed", buf,
			(double)(now_ns() - h->since) / (double)NSEC_PER_SEC);
		e.detail = confirmed;
	}
	if (e.kind == EVENT_NODE_DOWN)
		set_story(l, &e, agent, h->off ? "has shut down" : "is silent", 0);
	else if (e.kind == EVENT_NODE_UP)
		set_story(l, &e, agent, "is back", silent);
	sink.tell(sink.userdata, &e);
	if (kinds[health] != EVENT_NODE_DOWN || w->n_leaving >= LEAVING_MAX)
		return;
	w->leaving = xrealloc(w->leaving, w->n_leaving + 1, sizeof(*w->leaving));
	w->leaving[w->n_leaving++] = *agent;
}

/* tell_held() has told when a hold begins, and when the node goes down meanwhile. */
static bool is_news(enum health before, enum health now)
{
	if (now == HEALTH_HELD || now == HEALTH_SILENT || now == HEALTH_DOWN)
		return before == HEALTH_UP;
	return before != now;
}

/* A node that has no health in a list is up. */
void node_watch_healths(struct node_watch *w, const struct liveness *l, enum event_cause cause,
	struct event_sink sink)
{
	size_t n, i = 0, k = 0;
	const struct node_health *fresh = liveness_healths(l, &n);

	while (i < w->n_healths || k < n) {
		int c = i == w->n_healths ? 1
			: k == n          ? -1
					  : ip_addr_cmp(&w->healths[i].agent, &fresh[k].agent);
		enum health before = c <= 0 ? w->healths[i].health : HEALTH_UP;
		enum health now = c >= 0 ? fresh[k].health : HEALTH_UP;

		if (before == HEALTH_UP && now == HEALTH_CONFIRMED) /* it has shut down */
			tell_node(w, l, &fresh[k].agent,
				&(struct node_health){.health = HEALTH_DOWN, .off = fresh[k].off},
				0, cause, sink);
		if (is_news(before, now))
			tell_node(w, l, c <= 0 ? &w->healths[i].agent : &fresh[k].agent,
				c >= 0 ? &fresh[k] : NULL, c <= 0 ? w->healths[i].silent_since : 0,
				cause, sink);
		i += c <= 0;
		k += c >= 0;
	}
	w->healths = xrealloc(w->healths, n, sizeof(*w->healths));
	if (n)
		memcpy(w->healths, fresh, n * sizeof(*fresh));
	w->n_healths = n;
}

static void print_step(FILE *f, const char *what, nsec_t at, nsec_t first)
{
	if (at)
		fprintf(f, ", %s +%llu ms", what,
			(unsigned long long)((at - first) / NSEC_PER_MSEC));
}

/* "10.0.0.12: missed a ping +0 ms, its kernel asked +51 ms, ..." Caller frees. */
static char *steps_text(const struct ip_addr *agent, const struct node_steps *s, nsec_t kernel)
{
	char *text = NULL, buf[IP_ADDR_STRLEN];
	nsec_t first = node_steps_first(s);
	size_t n;
	FILE *f = xopen_memstream(&text, &n);

	fprintf(f, "%s: is down", ip_addr_format(agent, buf));
	print_step(f, "missed a ping", s->missed, first);
	print_step(f, "its kernel asked", s->probed, first);
	print_step(f, "a link closed", s->severed, first);
	print_step(f, "known to be down", s->told, first);
	print_step(f, "out of the kernel", kernel, first);
	fclose(f);
	return text;
}

/* A node with several addresses gets one event, for the first of them. */
void node_watch_settled(struct node_watch *w, const struct liveness *l, nsec_t decided, nsec_t now,
	struct event_sink sink)
{
	for (size_t i = 0; i < w->n_leaving; i++) {
		const struct ip_addr *agent = &w->leaving[i];
		const struct overlay_node *n = liveness_find(l, agent);
		struct event e = {.kind = EVENT_NODE_OUT, .cause = CAUSE_NODE, .kernel = now};
		AUTO_FREE char *detail = NULL;

		if (!n || ip_addr_cmp(&n->addresses[0], agent) != 0)
			continue;
		e.steps = (struct node_steps){n->missed, n->severed, n->probed, n->told};
		e.seen = n->told;
		e.decided = decided;
		detail = steps_text(agent, &e.steps, now);
		e.detail = detail;
		sink.tell(sink.userdata, &e);
	}
	w->n_leaving = 0;
}

/* Returns whether node_watch_healths() has last told that this node is down. */
static bool told_down(const struct node_watch *w, const struct ip_addr *agent)
{
	for (size_t i = 0; i < w->n_healths; i++)
		if (ip_addr_cmp(&w->healths[i].agent, agent) == 0)
			return w->healths[i].health != HEALTH_UP;
	return false;
}

/* Tells that a node is back but held, or has gone down while it was held. Neither changes anything for its backends.
 * Returns whether there was such an event. */
static bool tell_held(const struct node_watch *w, const struct liveness *l,
	const struct overlay_node *node, struct event_sink sink)
{
	const struct ip_addr *agent = &node->addresses[0];
	const struct node_health *h = liveness_health(l, agent);
	nsec_t now = now_ns();
	AUTO_FREE char *detail = NULL;
	char buf[IP_ADDR_STRLEN];
	struct event e = {.cause = CAUSE_NODE};

	ip_addr_format(agent, buf);
	if (!h || !told_down(w, agent))
		return false;
	if (node->status == GOSSIP_STATUS_DOWN) {
		e.kind = EVENT_NODE_DOWN;
		detail = xstrdup(buf);
	} else if (node->status == GOSSIP_STATUS_UP && h->until > now) {
		e.kind = EVENT_NODE_HELD;
		detail = xasprintf("%s: up again, went down %u times: held down for %.0f s", buf,
			h->n_flaps, (double)(h->until - now) / (double)NSEC_PER_SEC);
	} else {
		return false;
	}
	e.detail = detail;
	sink.tell(sink.userdata, &e);
	return true;
}

void node_watch_status(const struct node_watch *w, const struct liveness *l,
	const struct overlay_node *node, enum gossip_status before, nsec_t since,
	struct event_sink sink)
{
	bool gone = node->status == GOSSIP_STATUS_AGENTLESS;
	AUTO_FREE char *detail = NULL;
	char buf[IP_ADDR_STRLEN];
	struct event e = {.cause = CAUSE_NODE};

	if (!node->n_addresses || liveness_is_earlier_id(l, node) || tell_held(w, l, node, sink))
		return;
	ip_addr_format(&node->addresses[0], buf);
	if (liveness_only_host_answers(node->status)) {
		e.kind = gone ? EVENT_VIPD_GONE : EVENT_VIPD_STALLED;
		detail = xasprintf("%s: vipd %s, %s", buf,
			gone ? "does not run" : "does not answer", liveness_host_text(node));
		set_story(l, &e, node->addresses, strchr(detail, ' ') + 1, 0);
	} else if (node->status == GOSSIP_STATUS_UP && liveness_only_host_answers(before)) {
		nsec_t now = now_ns();

		e.kind = EVENT_VIPD_BACK;
		set_story(l, &e, node->addresses, "vipd is back", since);
		detail = xasprintf("%s: after %.1f s", buf,
			since && now > since ? (double)(now - since) / (double)NSEC_PER_SEC : 0.0);
	} else {
		return;
	}
	e.detail = detail;
	sink.tell(sink.userdata, &e);
}
