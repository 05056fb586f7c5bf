/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/outlier/reach.h"

#include "agent/base/array.h"
#include "agent/readiness/readiness.h"

/* The most backends that get test handshakes. With this many, each gets one every 2 s. */
#define WATCHED_MAX 100
/*
 * Backends that no client has failed to reach get test handshakes only up to this total of tested backends, since each
 * one slows the tests of all.
 */
#define FORESEEN_MAX 50
/* The bytes of IP and ICMP headers that an ICMP error has before the packet that it quotes. */
#define ICMP_HEADERS (20 + 8)
#define ICMP6_HEADERS (40 + 8)
/* The greatest size of a whole ICMP error, in bytes. */
#define ICMP_LONGEST 576
#define ICMP6_LONGEST 1280

/*
 * The backends that get test handshakes. The first `n_suspects` have left clients without an answer. The other backends
 * of their VIPs follow, up to index `n_doubted`. The rest are tested only as a precaution.
 */
struct watched {
	size_t n, n_doubted, n_suspects;
	struct listener list[WATCHED_MAX];
};

struct reach {
	void (*changed)(void *userdata);
	void *userdata;
	struct probes *probes;
	struct watched watched;
	size_t n_lost;
	struct unreachable lost[WATCHED_MAX];
};

static bool is_among(const struct listener *list, size_t n, const struct listener *l)
{
	for (size_t i = 0; i < n; i++)
		if (listener_cmp(&list[i], l) == 0)
			return true;
	return false;
}

static void on_probes(void *userdata)
{
	struct reach *r = userdata;
	size_t n, n_lost = 0;
	const struct listener *list = probes_list(r->probes, &n);
	bool same = true;

	for (size_t i = 0; i < n; i++) {
		const struct unreachable u = {{list[i].address, list[i].port, IPPROTO_TCP},
			.foreseen = !is_among(r->watched.list, r->watched.n_doubted, &list[i])};

		if (list[i].state != LISTENING_NO && !list[i].silent)
			continue;
		same &= n_lost < r->n_lost && service_key_equal(&r->lost[n_lost].to, &u.to) &&
			r->lost[n_lost].foreseen == u.foreseen;
		r->lost[n_lost++] = u;
	}
	same &= n_lost == r->n_lost;
	r->n_lost = n_lost;
	if (!same)
		r->changed(r->userdata);
}

static int cmp_listener(const void *a, const void *b)
{
	return listener_cmp(a, b);
}

static bool has_answered(const struct reach *r, const struct listener *l)
{
	size_t n;
	const struct listener *list = probes_list(r->probes, &n);
	const struct listener *found = array_find(list, n, sizeof(*l), l, cmp_listener);

	return found && found->state == LISTENING_YES;
}

/* Returns whether the backend was suspected of being unreachable, and has not answered a test handshake since. */
static bool is_still_suspect(const struct reach *r, const struct listener *l)
{
	return !has_answered(r, l) && is_among(r->watched.list, r->watched.n_suspects, l);
}

/* Returns how much the counters of an IPVS destination have grown since the reading `before`. */
static struct traffic growth_of(
	const struct service_traffic *before, const struct destination_traffic *d)
{
	const struct destination_traffic *then = service_traffic_find(before, &d->address, d->port);
	const struct traffic *now = &d->total;

	/* The destination is new, or was added again with fresh counters. */
	if (!then || then->total.packets_in > now->packets_in)
		return *now;
	return (struct traffic){now->connections - then->total.connections,
		now->packets_in - then->total.packets_in,
		now->packets_out - then->total.packets_out, now->bytes_in - then->total.bytes_in,
		now->bytes_out - then->total.bytes_out};
}

/*
 * Returns whether clients have got no real answer from `d` since the reading `before`. IPVS counts resets and ICMP
 * errors as packets from the backend, so they have to be recognized by number and size. If they come at once, each TCP
 * client sends only its SYN. After a failed ARP the errors come late, and each is as long as the packet that it quotes
 * plus its own headers. For a large datagram an error has the greatest size, and routers send only a few errors per
 * second.
 */
bool reach_gives_no_answer(
	const struct service_traffic *before, const struct destination_traffic *d, uint8_t protocol)
{
	const struct traffic t = growth_of(before, d);
	bool six = d->address.family == AF_INET6;
	uint64_t quoted = t.bytes_in + (six ? ICMP6_HEADERS : ICMP_HEADERS) * t.packets_in;
	bool only_errors = t.bytes_out * t.packets_in == quoted * t.packets_out;

	if (protocol == IPPROTO_UDP)
		return t.packets_in &&
		       (only_errors || 2 * t.packets_out < t.packets_in ||
			       t.bytes_out == t.packets_out * (six ? ICMP6_LONGEST : ICMP_LONGEST));
	/*
	 * Without new connections, judge only a destination that has active ones and still gets packets. That is how a
	 * hanging handshake looks: the scheduler avoids the destination, while the client repeats its SYN.
	 */
	if (!t.connections && !(d->n_active && t.packets_in))
		return false;
	return !t.packets_out || t.packets_in <= t.connections || only_errors;
}

static struct listener listener_of(const struct destination_traffic *d)
{
	return (struct listener){.protocol = IPPROTO_TCP, .address = d->address, .port = d->port};
}

/* Two successive readings of the IPVS counters, with the services that vipd owns and the states of their backends. */
struct count {
	const struct traffic_table *before, *now;
	const struct kernel_state *ours;
	const struct readiness *readiness;
};

static void watch(struct watched *w, const struct count *c, const struct service_traffic *s,
	const struct listener *l)
{
	if (w->n < WATCHED_MAX && !is_among(w->list, w->n, l) &&
		!readiness_is_closed(c->readiness, &s->key, &l->address, l->port))
		w->list[w->n++] = *l;
}

static void watch_all(struct watched *w, const struct count *c, const struct service_traffic *s)
{
	for (size_t k = 0; k < s->n_destinations; k++) {
		const struct listener l = listener_of(&s->destinations[k]);

		watch(w, c, s, &l);
	}
}

static bool is_ours(const struct count *c, const struct service_traffic *s)
{
	return s->key.protocol == IPPROTO_TCP && kernel_state_has_port(c->ours, &s->key);
}

static void foresee(struct watched *w, const struct count *c)
{
	for (size_t i = 0; c->now && i < c->now->n_services; i++) {
		const struct service_traffic *s = &c->now->services[i];

		if (s->total.connections && w->n + s->n_destinations <= FORESEEN_MAX &&
			is_ours(c, s) && readiness_has_choice(c->readiness, &s->key))
			watch_all(w, c, s);
	}
}

/* Adds to `w` the service's destinations that seem unreachable. Returns whether there are any. */
static bool add_suspects(const struct reach *r, struct watched *w, const struct count *c,
	const struct service_traffic *s)
{
	const struct service_traffic *then = traffic_table_find(c->before, &s->key);
	bool found = false;

	for (size_t k = 0; k < s->n_destinations && w->n < WATCHED_MAX; k++) {
		const struct listener l = listener_of(&s->destinations[k]);

		if (!reach_gives_no_answer(then, &s->destinations[k], IPPROTO_TCP) &&
			!is_still_suspect(r, &l))
			continue;
		watch(w, c, s, &l);
		found = true;
	}
	return found;
}

static struct watched choose(const struct reach *r, const struct count *c)
{
	AUTO_FREE const struct service_traffic **doubted = NULL;
	size_t n_doubted = 0;
	struct watched w = {0};

	for (size_t i = 0; c->now && i < c->now->n_services; i++) {
		const struct service_traffic *s = &c->now->services[i];

		if ((s->total.connections || r->watched.n) && is_ours(c, s) &&
			add_suspects(r, &w, c, s) && !readiness_knows_hosts(c->readiness))
			*ARRAY_ADD(doubted, n_doubted) = s;
	}
	w.n_suspects = w.n;
	for (size_t i = 0; i < n_doubted; i++)
		watch_all(&w, c, doubted[i]);
	w.n_doubted = w.n;
	if (!readiness_knows_hosts(c->readiness))
		foresee(&w, c);
	return w;
}

static void set_watched(struct reach *r, const struct watched *w)
{
	/* Retest a backend that clients have just failed to reach, because its last successful test may be old. */
	for (size_t i = r->watched.n_suspects; i < r->watched.n; i++) {
		const struct listener *l = &r->watched.list[i];

		if (is_among(w->list, w->n_suspects, l) && has_answered(r, l))
			probes_renew(r->probes, l);
	}
	r->watched = *w;
	probes_watch(r->probes, w->list, w->n, 1);
	on_probes(r);
}

void reach_counted(struct reach *r, const struct traffic_table *before,
	const struct traffic_table *now, const struct kernel_state *ours,
	const struct readiness *readiness)
{
	struct watched w;

	/*
	 * A suspect is a backend that seems unreachable, and is tested until it answers. While this node was cut off
	 * from the cluster, it also tested the other backends of a suspect's VIP. Once it is back, these become
	 * suspects too, instead of being trusted at once.
	 */
	if (readiness_knows_hosts(readiness))
		r->watched.n_suspects = r->watched.n_doubted;
	w = choose(r, &(struct count){before, now, ours, readiness});
	probes_spare(r->probes, w.n > w.n_doubted ? readiness_count_side(readiness) : 0);
	if (w.n || r->watched.n)
		set_watched(r, &w);
}

void reach_forget(struct reach *r, const struct ip_addr *address)
{
	struct watched w = {0};

	for (size_t i = 0; i < r->watched.n; i++) {
		if (ip_addr_equal(&r->watched.list[i].address, address))
			continue;
		w.list[w.n++] = r->watched.list[i];
		w.n_suspects += i < r->watched.n_suspects;
		w.n_doubted += i < r->watched.n_doubted;
	}
	if (w.n < r->watched.n)
		set_watched(r, &w);
}

const struct unreachable *reach_list(const struct reach *r, size_t *ret_n)
{
	*ret_n = r->n_lost;
	return r->lost;
}

struct reach *reach_new(
	sd_event *loop, void (*changed)(void *userdata), probes_far_fn is_far, void *userdata)
{
	struct reach *r = xcalloc(1, sizeof(*r));

	r->changed = changed;
	r->userdata = userdata;
	r->probes = probes_new(loop, on_probes, r);
	probes_mind_distance(r->probes, is_far, userdata);
	return r;
}

struct reach *reach_free(struct reach *r)
{
	if (r)
		probes_free(r->probes);
	free(r);
	return NULL;
}
