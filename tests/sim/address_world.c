/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tests/sim/address_world.h"

#include <stdio.h>

#define VERDICT (300 * MS)
/* The overlay cannot open a connection if packets are delayed for longer than this. */
#define LINK_QUEUE_MAX (700 * MS)
#define PULSE (500 * MS)
#define LEASE_STOPPED (5 * SECOND)
#define RELOAD (200 * MS)
#define LEAVE (12 * SECOND)
#define RETRY (5 * SECOND)
/* The interval at which a node repeats address_command, which asks the hosting provider to route the floating IP
 * address to it. The interval is far shorter than the daemon's, so that repetitions occur within one simulated run. */
#define CALL_LATER (10 * SECOND)

static const char *const fault_names[N_FAULTS] = {"power cut", "goodbye", "pause", "queue", "split",
	"drain", "stop of vipd", "freeze of vipd", "end of HAProxy", "hang of HAProxy",
	"taken port", "taken port of a primary", "no carrier", "dead public switch port",
	"dead gateway", "dead private network", "blocked overlay", "boot after months",
	"wall before the servers"};

static void trace(const struct world *w, const struct host *h, const char *what, const char *more)
{
	if (w->traces)
		printf("%7.2f s  host %d: %s%s\n", (double)w->now / SECOND, (int)(h - w->hosts),
			what, more);
}

unsigned int world_draw(struct world *w, unsigned int n)
{
	return (unsigned int)rand_r(&w->random) % n;
}

/* ---- faults ---- */

static void start_vipd(struct world *w, struct host *h)
{
	h->vipd = (struct vipd){.started = w->now,
		.holds = world_has_address(w, h),
		.is_outdated = host_has(h, FAULT_OUTDATED)};
	EACH_NODE (other, w)
		h->vipd.peers[other - w->hosts].contact = PRESENCE_DOWN;
}

/* Returns whether a queue delays the packets of any host. Only one host may have that fault at a time, because two
 * delays would add up to more than the overlay's timeout. */
static bool has_queue(const struct world *w)
{
	EACH_NODE (h, w)
		if (h->queue)
			return true;
	return false;
}

static bool is_update(enum fault f)
{
	return f == FAULT_PORT_TAKEN || f == FAULT_PRIMARY_PORT_TAKEN;
}

void world_begin_fault(struct world *w, struct host *h, enum fault f, nsec_t duration)
{
	if (host_has(h, f) || (host_has(h, FAULT_POWER) && f < FAULT_PORT_TAKEN) ||
		(f == FAULT_QUEUE && has_queue(w)))
		return;
	if (f == FAULT_VIPD_STOPPED && host_runs_vipd(h) && world_has_address(w, h))
		h->lease_ends = w->now + LEASE_STOPPED;
	if (f == FAULT_PROXY_HANGS && (host_has(h, FAULT_PROXY_ENDED) || h->vipd.proxy.silent_for))
		/* HAProxy cannot begin to hang before it has recovered from its last fault. */
		return;
	if (f == FAULT_PROXY_ENDED)
		h->began[FAULT_PROXY_HANGS] = 0;
	if (f == FAULT_POWER || f == FAULT_OUTDATED)
		h->lease_ends = 0;
	if (f == FAULT_QUEUE)
		h->queue = (4 + world_draw(w, 37)) * TICK;
	w->version += is_update(f);
	h->began[f] = w->changed = w->now;
	h->ends[f] = w->now + duration;
	if (f == FAULT_OUTDATED)
		start_vipd(w, h);
	trace(w, h, "begins: ", fault_names[f]);
}

static void end_fault(struct world *w, struct host *h, enum fault f)
{
	w->version += is_update(f);
	h->began[f] = 0;
	w->changed = w->now;
	trace(w, h, "ends: ", fault_names[f]);
	if (f == FAULT_QUEUE)
		h->queue = 0;
	if (f == FAULT_POWER || f == FAULT_VIPD_STOPPED)
		start_vipd(w, h);
	if (f == FAULT_GOODBYE)
		world_begin_fault(w, h, FAULT_POWER, (1 + world_draw(w, 30)) * SECOND);
}

/* ---- the overlay ---- */

/* Returns whether a host's packets have just begun to be delayed. None arrives until the delay has passed once. */
static bool is_filling_queue(const struct world *w, const struct host *h)
{
	return w->now < h->began[FAULT_QUEUE] + h->queue;
}

static enum presence contact_of(
	const struct world *w, const struct host *h, const struct host *other)
{
	if (!host_is_in_overlay(h) || !host_is_in_overlay(other))
		return PRESENCE_DOWN;
	if (!hosts_are_connected(h, other) || is_filling_queue(w, h) || is_filling_queue(w, other))
		return PRESENCE_DOWN;
	return host_runs_vipd(other) && h->queue + other->queue <= LINK_QUEUE_MAX
		       ? PRESENCE_UP
		       : PRESENCE_HOST_ONLY;
}

static void take_presence(struct world *w, struct vipd *v, struct peer *p)
{
	enum presence presence = p->contact;

	if (presence == PRESENCE_HOST_ONLY && p->seen.presence >= PRESENCE_RETURNED)
		presence = PRESENCE_RETURNED;
	if (w->now < p->noticed_at || presence == p->seen.presence)
		return;
	p->seen.presence = presence;
	p->seen.presence_since = w->now;
	v->has_news = true;
}

static void take_report(
	struct vipd *v, struct peer *p, struct candidate report, unsigned int serial)
{
	report.presence = p->seen.presence;
	report.presence_since = p->seen.presence_since;
	p->seen = report;
	p->serial = serial;
	v->has_news = true;
}

static void watch_peer(struct world *w, struct host *h, const struct host *other)
{
	struct peer *p = &h->vipd.peers[other - w->hosts];
	enum presence contact = contact_of(w, h, other);

	if (contact != p->contact)
		p->noticed_at =
			w->now + VERDICT + (contact == PRESENCE_UP) * world_draw(w, 15) * TICK;
	p->contact = contact;
	take_presence(w, &h->vipd, p);
	if (!peer_is_heard(p) || p->serial == other->serial) {
		p->report_at = 0;
	} else if (!p->report_at) {
		p->report_at = w->now + other->queue + (1 + world_draw(w, 2)) * TICK;
	} else if (w->now >= p->report_at) {
		take_report(&h->vipd, p, other->report, other->serial);
	}
}

/* Lets `h` learn the third node's last report from `neighbour`, if the neighbour has a newer one. */
static void hear_through(const struct world *w, struct host *h, const struct host *neighbour)
{
	size_t third = 0 + 1 + 2 - (h - w->hosts) - (neighbour - w->hosts);
	const struct peer *theirs = &neighbour->vipd.peers[third];
	struct peer *p = &h->vipd.peers[third];

	if (theirs->serial > p->serial)
		take_report(&h->vipd, p, theirs->seen, theirs->serial);
}

static void watch_peers(struct world *w, struct host *h)
{
	struct vipd *v = &h->vipd;
	bool is_alone = w->doubts && !v->is_outdated;
	enum sight sight;

	EACH_NODE (other, w)
		if (other != h) {
			watch_peer(w, h, other);
			if (peer_is_heard(&v->peers[other - w->hosts]) && !h->queue &&
				!other->queue)
				hear_through(w, h, other);
			is_alone &= v->peers[other - w->hosts].seen.presence == PRESENCE_DOWN;
		}
	sight = is_alone ? SIGHT_ALONE : w->now < v->started + SETTLE ? SIGHT_NONE : SIGHT_CLEAR;
	v->has_news |= sight != v->sight;
	v->sight = sight;
}

/* ---- servers and the uplink ---- */

bool world_reaches_server(const struct world *w, const struct host *h)
{
	if (host_has(h, FAULT_WALL))
		return false;
	if (h->has_server || host_has(h, FAULT_PRIVATE))
		return h->has_server;
	EACH_NODE (other, w)
		if (other->has_server && hosts_are_connected(h, other) &&
			!host_has(other, FAULT_PRIVATE))
			return true;
	return w->has_private_server && !host_has(h, FAULT_SPLIT);
}

/* Models HAProxy's health checks. In a pool that has just started, all servers count as working. */
static void check_servers(const struct world *w, struct host *h)
{
	bool reaches = world_reaches_server(w, h);

	if (reaches)
		h->reached_server_at = w->now;
	h->wrong_for = h->has_pool && h->all_down == reaches ? h->wrong_for + TICK : 0;
	if (!h->has_pool || h->wrong_for >= h->checks_take)
		h->all_down = h->has_pool && !reaches;
}

/* Only a wall starts the count, because after other faults vipd knows that the servers' hosts are lost. */
static void watch_unreached(struct host *h)
{
	struct vipd *v = &h->vipd;
	bool counts =
		h->all_down && (host_has(h, FAULT_WALL) || (v->unreached_for && h->wrong_for));

	v->unreached_for = counts ? v->unreached_for + TICK : 0;
	v->has_news |= v->has_unreached != (v->unreached_for >= UNREACHED);
	v->has_unreached = v->unreached_for >= UNREACHED;
}

static void watch_isolation(const struct world *w, struct host *h)
{
	struct vipd *v = &h->vipd;
	struct isolation own = {.is_apart = true,
		.servers_fail = w->now > h->reached_server_at + h->checks_take,
		.is_asked = v->is_asked,
		.is_answered = v->was_answered};

	EACH_NODE (other, w) {
		const struct peer *p = &v->peers[other - w->hosts];

		own.is_apart &= other == h || p->seen.presence == PRESENCE_DOWN;
		v->is_outdated &= !p->serial;
	}
	own.is_outdated = v->is_outdated;
	own.lacks_servers =
		own.is_apart && !h->has_server &&
		(!w->has_private_server || !host_is_in_overlay(h) || host_has(h, FAULT_SPLIT));
	v->has_news |= memcmp(&own, &v->isolation, sizeof(own)) != 0;
	v->isolation = own;
}

static bool reaches_gateway(const struct host *h)
{
	return host_is_online(h) && !host_has(h, FAULT_SPLIT) && !host_has(h, FAULT_GATEWAY);
}

static enum uplink_news uplink_news_of(const struct world *w, const struct host *h)
{
	if (!w->is_wide)
		return UPLINK_NEWS_CARRIER;
	if (host_has(h, FAULT_CARRIER))
		return UPLINK_NEWS_NO_CARRIER;
	return reaches_gateway(h) && !is_filling_queue(w, h) ? UPLINK_NEWS_ANSWER
							     : UPLINK_NEWS_SILENCE;
}

/* ---- HAProxy ---- */

static void feel_pulse(const struct world *w, struct host *h)
{
	if (w->now < h->vipd.pulse_at)
		return;
	h->vipd.pulse_at = w->now + PULSE;
	pool_rules_take_uplink(&h->vipd.uplink, uplink_news_of(w, h));
	pool_rules_take_news(&h->vipd.proxy,
		host_has(h, FAULT_PROXY_ENDED)   ? PROXY_NEWS_REFUSAL
		: host_has(h, FAULT_PROXY_HANGS) ? PROXY_NEWS_SILENCE
						 : PROXY_NEWS_ANSWER,
		PULSE);
}

static bool lacks_port(const struct host *h)
{
	return host_has(h, FAULT_PORT_TAKEN) || host_has(h, FAULT_PRIMARY_PORT_TAKEN);
}

static void start_pool(struct world *w, struct host *h)
{
	struct vipd *v = &h->vipd;

	if (!v->starts_at)
		v->starts_at = w->now + (v->failed_at ? RETRY : RELOAD);
	if (w->now < v->starts_at || host_has(h, FAULT_PROXY_HANGS))
		return;
	h->has_pool = !host_has(h, FAULT_PROXY_ENDED) && !lacks_port(h);
	v->failed_at = h->has_pool ? 0 : w->now;
	v->starts_at = 0;
	if (h->has_pool)
		w->changed = w->now;
	trace(w, h, h->has_pool ? "runs the pool" : "cannot start the pool", "");
}

static void follow_pool(struct world *w, struct host *h)
{
	struct vipd *v = &h->vipd;

	if (v->place.runs_here) {
		v->leaves_at = 0;
		if (!h->has_pool)
			start_pool(w, h);
	} else if (h->has_pool && !v->leaves_at) {
		v->leaves_at = w->now + LEAVE;
		trace(w, h, "leaves the pool", "");
	} else if (h->has_pool && w->now >= v->leaves_at) {
		h->has_pool = false;
	}
}

/* ---- the link ---- */

static void ask_link(struct world *w, struct host *h)
{
	struct vipd *v = &h->vipd;

	EACH_NODE (other, w)
		if (other != h && world_has_address(w, other) && hosts_are_connected(h, other) &&
			host_is_online(h) && host_is_online(other)) {
			v->answers |= UINT64_C(1) << (h->queue + other->queue) / TICK;
			other->vipd.is_asked = other->vipd.place.listens;
		}
	if (v->answers & 1) {
		v->was_answered = true;
		v->unanswered = v->since = 0;
		v->holds = false;
	} else if (pool_rules_ask_for(v->place.wait, v->unanswered, v->was_answered, w->now)) {
		v->unanswered += TICK;
	} else {
		v->holds = true;
		h->lease_ends = w->now + LEASE;
		trace(w, h, "takes the address", "");
	}
	v->answers >>= 1;
}

/* Asks the hosting provider to route the floating address to `h`, if that call is allowed and due. The call succeeds
 * during every fault, which is the worst case. */
static void call_provider(struct world *w, struct host *h)
{
	struct vipd *v = &h->vipd;

	if (v->place.contested)
		v->call_at = 0;
	if (v->place.contested || v->sight != SIGHT_CLEAR || v->memory.restraint ||
		w->now < v->call_at)
		return;
	v->call_at = w->now + CALL_LATER;
	v->since = v->since ?: w->now / MS;
	h->called_at = w->now;
	if (w->target != h)
		trace(w, h, "has the provider move the address", "");
	w->target = h;
}

static void follow_address(struct world *w, struct host *h)
{
	struct vipd *v = &h->vipd;
	bool lacks_gateway =
		v->sight == SIGHT_ALONE && !reaches_gateway(h) && !v->holds && !v->place.takes_back;

	v->is_asked &= v->place.listens && v->place.address;
	if (w->floats) {
		v->holds |= v->place.address;
	} else if (v->place.address && !world_has_address(w, h) && !lacks_gateway) {
		ask_link(w, h);
		return;
	}
	v->answers = v->unanswered = 0;
	v->was_answered = false;
	if (v->holds && !v->place.address) {
		v->holds = false;
		v->since = v->call_at = h->lease_ends = 0;
		trace(w, h, "gives the address up", "");
	} else if (v->holds) {
		h->lease_ends = w->now + LEASE;
		if (w->floats)
			call_provider(w, h);
		else if (!v->since && !v->place.contested && reaches_gateway(h))
			v->since = w->now / MS;
	}
}

/* ---- vipd ---- */

static void write_report(const struct world *w, struct host *h)
{
	struct vipd *v = &h->vipd;
	const struct own_pool own = {.proxy = v->proxy.state,
		.has_address = true,
		.in_force = h->has_pool && !v->leaves_at,
		.at_address = h->has_pool,
		.is_offline = holder_ranks_offline(&v->memory),
		.has_error = v->failed_at || (h->has_pool && holder_ranks_offline(&v->memory)) ||
			     v->proxy.state >= PROXY_HANGS || (h->has_pool && lacks_port(h)),
		.lacks_port = host_has(h, FAULT_PORT_TAKEN),
		.lacks_primary_port = host_has(h, FAULT_PRIMARY_PORT_TAKEN)};
	const struct candidate *old = &h->report;
	const struct candidate c = {.node = h->id,
		.serving = pool_rules_serving(own),
		.uplink = v->uplink.state,
		.tried_version = w->version,
		.drained = host_has(h, FAULT_DRAIN),
		.leaving = host_has(h, FAULT_GOODBYE),
		.ready = v->sight == SIGHT_CLEAR && v->proxy.state != PROXY_LATE,
		.all_down = h->all_down,
		.holds_address = v->holds,
		.clients_since_ms = v->since};

	if (h->serial && c.serving == old->serving && c.tried_version == old->tried_version &&
		c.drained == old->drained && c.leaving == old->leaving && c.ready == old->ready &&
		c.holds_address == old->holds_address && c.all_down == old->all_down &&
		c.clients_since_ms == old->clients_since_ms && c.uplink == old->uplink)
		return;
	h->report = c;
	h->serial++;
	v->has_news = true;
}

static void decide(const struct world *w, struct host *h)
{
	struct vipd *v = &h->vipd;
	struct candidate list[N_HOSTS] = {h->report};
	struct pool_view view = {"web", w->count, .has_address = true, .floats = w->floats,
		.sight = v->sight, .isolation = v->isolation, .pause = PAUSE_TIME,
		.in_force = h->has_pool && !v->leaves_at, .n = 1, .list = list,
		.has_unreached = v->has_unreached};

	for (size_t i = 0; i < N_HOSTS; i++)
		if (v->peers[i].serial)
			list[view.n++] = v->peers[i].seen;
	v->memory.is_offline = pool_rules_is_offline(&view, v->memory.is_offline);
	write_report(w, h);
	list[0] = h->report;
	v->place = pool_rules_decide(&view, &v->memory, w->now);
	v->has_news = false;
}

static void run_vipd(struct world *w, struct host *h)
{
	watch_peers(w, h);
	if (w->is_wide)
		watch_isolation(w, h);
	watch_unreached(h);
	feel_pulse(w, h);
	write_report(w, h);
	if (h->vipd.has_news || w->now >= h->vipd.place.decide_again_at)
		decide(w, h);
	follow_pool(w, h);
	follow_address(w, h);
}

void world_tick(struct world *w)
{
	w->now += TICK;
	EACH_NODE (h, w)
		for (enum fault f = 0; f < N_FAULTS; f++)
			if (host_has(h, f) && w->now >= h->ends[f])
				end_fault(w, h, f);
	EACH_NODE (h, w)
		if (w->is_wide)
			check_servers(w, h);
	EACH_NODE (h, w)
		if (host_runs_vipd(h))
			run_vipd(w, h);
		else
			h->vipd.answers = h->vipd.unanswered = 0;
}

void world_init(struct world *w, unsigned int seed, bool traces)
{
	*w = (struct world){.now = 100 * SECOND,
		.changed = 100 * SECOND,
		.random = seed * 2654435761U,
		.traces = traces};
	w->count = 1 + world_draw(w, N_HOSTS);
	w->doubts = world_draw(w, 2);
	EACH_NODE (h, w) {
		h->id = world_draw(w, 1000) * N_HOSTS + (h - w->hosts) + 1;
		start_vipd(w, h);
	}
	if (traces)
		printf("count %zu; a node that is alone %s\n", w->count,
			w->doubts ? "doubts" : "decides");
}

void world_widen(struct world *w)
{
	unsigned int servers = world_draw(w, 2) ? world_draw(w, 1U << N_HOSTS) : 0;

	w->is_wide = true;
	w->floats = world_draw(w, 2);
	w->has_private_server = !servers;
	EACH_NODE (h, w) {
		h->has_server = servers >> (h - w->hosts) & 1;
		h->checks_take = (1 + world_draw(w, 200)) * TICK;
		h->vipd.pulse_at = w->now + world_draw(w, PULSE / TICK) * TICK;
		if (h->has_server)
			trace(w, h, "has a server", "");
	}
	if (w->traces)
		printf("two interfaces; the address %s\n", w->floats ? "floats" : "moves by ARP");
}
