/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/outlier/udp_reach.h"

#include "agent/base/array.h"
#include "agent/readiness/outlier/reach.h"
#include "agent/readiness/ports/probe.h"
#include "agent/readiness/readiness.h"

/* The most hosts that get test handshakes. With this many, each gets one only every 2 s. */
#define HOSTS_MAX 100
/*
 * A node that has rejoined the cluster goes on testing hosts for this long. By then gossip has found the hosts that
 * died while the node was cut off.
 */
#define AFTER_REJOIN (10 * NSEC_PER_SEC)

struct remote {
	struct service_key to;
	struct ip_addr host;
	/* A client of this backend's VIP has got no answer from a host that also ignores test handshakes. */
	bool missed;
};

struct watched {
	size_t n_hosts;
	/* The hosts to test by TCP, each at the port number of one of its backends. */
	struct listener hosts[HOSTS_MAX];
	size_t n;
	struct remote *backends; /* The UDP backends on those hosts, sorted by `to`. */
};

struct udp_reach {
	const struct liveness *liveness;
	const struct node *node;
	const struct readiness *readiness;
	void (*changed)(void *userdata);
	void *userdata;
	struct probes *probes;
	struct watched watched;
	nsec_t until;
};

static const struct listener *find_host(
	const struct listener *list, size_t n, const struct ip_addr *host)
{
	for (size_t i = 0; i < n; i++)
		if (ip_addr_equal(&list[i].address, host))
			return &list[i];
	return NULL;
}

/* Returns whether test handshakes to the host go unanswered. It returns false while there is no result yet. */
static bool is_silent(const struct udp_reach *u, const struct ip_addr *host)
{
	size_t n;
	const struct listener *list = probes_list(u->probes, &n), *l = find_host(list, n, host);

	return l && l->silent;
}

/*
 * Adds all remote hosts of the VIP's backends to those that are tested, or adds none and returns false: an untested
 * backend would look better than the others. Only hosts that run vipd can be tested, as only they are sure to answer
 * TCP.
 */
static bool add_hosts(const struct udp_reach *u, struct watched *w, const struct vip *vip)
{
	size_t n = w->n_hosts;

	for (const struct vip_backend *b = vip->backends; b < vip->backends + vip->n_backends;
		b++) {
		const struct listener *old =
			find_host(u->watched.hosts, u->watched.n_hosts, &b->agent);

		if (options_or_none(b->options)->elsewhere)
			return false;
		if (node_owns(u->node, &b->agent) || find_host(w->hosts, n, &b->agent))
			continue;
		if (n == HOSTS_MAX || !liveness_find(u->liveness, &b->agent))
			return false;
		/*
		 * A host that is already being tested keeps its port, because results are stored by address and port.
		 */
		w->hosts[n++] = (struct listener){.protocol = IPPROTO_TCP,
			.address = b->agent,
			.port = old ? old->port : b->port};
	}
	w->n_hosts = n;
	return true;
}

static bool was_missed(const struct udp_reach *u, const struct remote *b)
{
	const struct remote *old = array_find(
		u->watched.backends, u->watched.n, sizeof(*old), &b->to, array_cmp_service);

	return old && old->missed;
}

/*
 * Returns whether the backend's host ignores test handshakes, and clients have gone without an answer, now or earlier.
 * The earlier result is needed because vipd removes such a backend from IPVS to move its flows, and then has no
 * counters for it.
 */
static bool is_missed(const struct udp_reach *u, const struct service_traffic *before,
	const struct service_traffic *now, const struct remote *b)
{
	const struct destination_traffic *d = service_traffic_find(now, &b->to.address, b->to.port);

	return is_silent(u, &b->host) &&
	       (was_missed(u, b) || (d && reach_gives_no_answer(before, d, IPPROTO_UDP)));
}

static void add_vip(const struct udp_reach *u, struct watched *w,
	const struct service_traffic *before, const struct service_traffic *now)
{
	const struct vip *vip = readiness_find_vip(u->readiness, &now->key);
	size_t first = w->n;
	bool missed = false;

	if (!readiness_has_choice(u->readiness, &now->key) || !add_hosts(u, w, vip))
		return;
	for (const struct vip_backend *b = vip->backends; b < vip->backends + vip->n_backends;
		b++) {
		const struct remote r = {{b->address, b->port, IPPROTO_UDP}, b->agent};

		if (node_owns(u->node, &b->agent))
			continue;
		*ARRAY_ADD(w->backends, w->n) = r;
		missed |= is_missed(u, before, now, &r);
	}
	for (size_t i = first; i < w->n; i++)
		w->backends[i].missed = missed;
}

static int cmp_remote(const void *pa, const void *pb)
{
	const struct remote *a = pa, *b = pb;

	return service_key_cmp(&a->to, &b->to) ?: COMPARE(b->missed, a->missed);
}

/*
 * Sorts the backends, and keeps one entry for a backend that several VIPs share: one with `missed` set, if there is
 * any.
 */
static void sort_backends(struct watched *w)
{
	size_t n;

	if (!w->n)
		return;
	n = array_sort_unique(w->backends, w->n, sizeof(*w->backends), cmp_remote);
	w->n = 0;
	for (size_t i = 0; i < n; i++)
		if (!w->n || !service_key_equal(&w->backends[w->n - 1].to, &w->backends[i].to))
			w->backends[w->n++] = w->backends[i];
}

void udp_reach_counted(
	struct udp_reach *u, const struct traffic_table *before, const struct traffic_table *now)
{
	bool knows = readiness_knows_hosts(u->readiness);
	bool watches = now && (!knows || now_ns() < u->until);
	struct watched w = {0};

	if (!knows)
		u->until = now_ns() + AFTER_REJOIN;
	for (size_t i = 0; watches && i < now->n_services; i++) {
		const struct service_traffic *s = &now->services[i];

		if (s->key.protocol == IPPROTO_UDP && s->total.connections)
			add_vip(u, &w, traffic_table_find(before, &s->key), s);
	}
	if (!w.n && !u->watched.n)
		return;
	sort_backends(&w);
	free(u->watched.backends);
	u->watched = w;
	probes_spare(u->probes, readiness_count_side(u->readiness));
	probes_watch(u->probes, w.hosts, w.n_hosts, 1);
	u->changed(u->userdata);
}

void udp_reach_add(const struct udp_reach *u, struct unreachable **list, size_t *n)
{
	for (size_t i = 0; i < u->watched.n; i++) {
		const struct remote *b = &u->watched.backends[i];

		if (is_silent(u, &b->host))
			*ARRAY_ADD(*list, *n) = (struct unreachable){b->to, .foreseen = !b->missed};
	}
}

struct udp_reach *udp_reach_new(sd_event *loop, struct cluster *cluster, const struct node *node,
	const struct readiness *readiness, void (*changed)(void *userdata), void *userdata)
{
	struct udp_reach *u = xcalloc(1, sizeof(*u));

	*u = (struct udp_reach){.liveness = cluster_liveness(cluster),
		.node = node,
		.readiness = readiness,
		.changed = changed,
		.userdata = userdata,
		.probes = probes_new(loop, changed, userdata)};
	probes_ask_hosts(u->probes, cluster_port(cluster));
	return u;
}

struct udp_reach *udp_reach_free(struct udp_reach *u)
{
	if (!u)
		return NULL;
	probes_free(u->probes);
	free(u->watched.backends);
	free(u);
	return NULL;
}
