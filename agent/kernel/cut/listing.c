/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The connections are listed so that both ends can be reset with a tickle, a TCP segment with a wrong sequence number.
 *
 * Connection tracking is asked first. Only it knows the address and port that NAT has chosen, and without these no
 * tickle reaches the server. So its table is read to the end, however long the kernel takes: the first reading even
 * loads a module. The kernel filters the entries, where it can.
 *
 * IPVS' own table adds the connections that are not tracked. IPVS counts the active ones of each destination, so it is
 * known when all of those are found. Handshakes are listed too, because they may end before the deletion.
 *
 * On a busy host with an older kernel, IPVS' table cannot be read in time. Such a host tracks its connections, or it
 * does not forward, so that all clients are its own. So if connections are still missing, each local socket to the VIP
 * is assumed to lead to the destination. A wrong guess costs a few packets, because a tickle does not harm a connection
 * that works.
 */
#include "agent/kernel/cut/listing.h"

#include <errno.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/kernel/collisions/outgoing.h"
#include "agent/kernel/sysctl.h"

/*
 * The time limit for reading IPVS' connection table. It is short because the deletion of a backend waits for this
 * reading, and until then a database that is no longer the primary still gets writes.
 */
#define PATIENCE (400 * NSEC_PER_MSEC)
/*
 * The time limit for reading IPVS' connection table once all active connections are found. Only half-closed ones can
 * then be missing, and IPVS does not tell how many there are.
 */
#define PATIENCE_HALF_CLOSED (50 * NSEC_PER_MSEC)
/* The most connections in one listing; they take 21 MB. */
#define CONNECTIONS_MAX 262144

struct search {
	const struct doomed_list *doomed;
	struct listing found;
	size_t n_sorted; /* This many entries at the start of `found` are sorted. */
	int64_t n_missing;
	/* Reading stops at `soon` if all active connections are found, and otherwise at `deadline`. */
	nsec_t soon, deadline;
	bool gave_up;
	/* The destinations for which connections are still missing. Here `n_active` is the number of missing ones. */
	struct doomed_list lacking;
};

static int cmp_connection(const void *x, const void *y)
{
	const struct vip_connection *a = x, *b = y;
	int c = tcp_end_cmp(&a->vip, &b->vip);

	if (c == 0)
		c = tcp_end_cmp(&a->backend, &b->backend);
	return c ? c : tcp_end_cmp(&a->client, &b->client);
}

/* Adds a connection to s->found. Returns false if its destination is not being deleted, or if it is known already. */
static bool take(struct search *s, const struct vip_connection *c)
{
	const struct drain_key key = doomed_key_of(c);

	if (!doomed_get(s->doomed, &key) ||
		array_find(s->found.list, s->n_sorted, sizeof(*c), c, cmp_connection))
		return false;
	*ARRAY_ADD(s->found.list, s->found.n) = *c;
	s->n_missing -= !c->half_closed;
	return true;
}

static bool on_connection(void *userdata, const struct vip_connection *c)
{
	struct search *s = userdata;

	s->gave_up = s->found.n == CONNECTIONS_MAX ||
		     now_ns() > (s->n_missing > 0 ? s->deadline : s->soon);
	if (c && !s->gave_up)
		take(s, c);
	return !s->gave_up;
}

static void sort_found(struct search *s)
{
	if (s->found.n > s->n_sorted)
		qsort(s->found.list, s->found.n, sizeof(*s->found.list), cmp_connection);
	s->n_sorted = s->found.n;
}

static int cmp_vip(const void *doomed, const void *key)
{
	return service_key_cmp(&((const struct doomed *)doomed)->key.service, key);
}

static void on_socket(void *userdata, const struct tcp_end *own, const struct tcp_end *peer)
{
	struct search *s = userdata;
	struct doomed *list = s->lacking.list;
	const struct service_key vip = {peer->address, peer->port, IPPROTO_TCP};
	size_t i = array_lower_bound(list, s->lacking.n, sizeof(*list), &vip, cmp_vip);

	for (; i < s->lacking.n && cmp_vip(&list[i], &vip) == 0 && s->found.n < CONNECTIONS_MAX;
		i++) {
		const struct vip_connection guess = {.vip = *peer,
			.backend = {list[i].key.address, list[i].key.port},
			.client = *own,
			.source = *own,
			.surplus = list[i].n_active == 0};

		if (take(s, &guess) && !guess.surplus)
			list[i].n_active--;
	}
}

static void guess_missing(struct search *s)
{
	for (size_t i = 0; i < s->doomed->n; i++) {
		const struct doomed *d = &s->doomed->list[i];
		size_t first, n = listing_find(&s->found, &d->key, &first);
		uint32_t n_active = 0;

		for (size_t k = 0; k < n; k++)
			n_active += !s->found.list[first + k].half_closed;
		if (n_active < d->n_active)
			*ARRAY_ADD(s->lacking.list, s->lacking.n) =
				(struct doomed){.key = d->key, .n_active = d->n_active - n_active};
	}
	(void)outgoing_each_established(on_socket, s);
	free(s->lacking.list);
	sort_found(s);
}

static void keep_common(struct tcp_end *end, const struct ip_addr *address, uint16_t port)
{
	if (end->address.family != address->family)
		end->address = (struct ip_addr){0};
	else if (!ip_addr_equal(&end->address, address))
		end->address = (struct ip_addr){.family = address->family};
	if (end->port != port)
		end->port = 0;
}

/*
 * Returns a filter for connection tracking: the VIP and backend addresses and ports that all these destinations share,
 * with zeros where they differ. Usually they share one backend, or one host.
 */
static struct vip_connection find_common(const struct doomed_list *d)
{
	struct vip_connection c = {0};

	for (size_t i = 0; i < d->n; i++) {
		const struct drain_key *key = &d->list[i].key;

		if (i == 0) {
			c.vip = (struct tcp_end){key->service.address, key->service.port};
			c.backend = (struct tcp_end){key->address, key->port};
		}
		keep_common(&c.vip, &key->service.address, key->service.port);
		keep_common(&c.backend, &key->address, key->port);
	}
	return c;
}

struct listing listing_make(const struct doomed_list *d)
{
	struct search s = {.doomed = d, .found.tracked = sysctl_read(&sysctl_n_tracked) > 0};
	const struct vip_connection like = find_common(d);
	int r;

	for (size_t i = 0; i < d->n; i++)
		s.n_missing += d->list[i].n_active;
	s.soon = s.deadline = UINT64_MAX;
	r = s.found.tracked ? connections_read_tracked(&like, on_connection, &s) : 0;
	if (r < 0)
		log_warning("cut: connection tracking cannot be read: %s; backends may not learn "
			    "that connections through NAT have ended",
			strerror(-r));
	sort_found(&s);
	s.soon = now_ns() + PATIENCE_HALF_CLOSED;
	s.deadline = now_ns() + PATIENCE;
	r = connections_read(on_connection, &s);
	sort_found(&s);
	if (s.n_missing <= 0 || (r == 0 && !s.gave_up))
		return s.found;
	log_notice(
		"cut: %lld connections were not found in IPVS: %s; trying all of this host's own "
		"connections to their VIPs",
		(long long)s.n_missing, r < 0 ? strerror(-r) : "it has too many to read in time");
	guess_missing(&s);
	return s.found;
}

static int cmp_destination(const void *connection, const void *key)
{
	const struct drain_key own = doomed_key_of(connection);

	return drain_key_cmp(&own, key);
}

size_t listing_find(const struct listing *l, const struct drain_key *key, size_t *ret_first)
{
	size_t first = array_lower_bound(l->list, l->n, sizeof(*l->list), key, cmp_destination);
	size_t end = first;

	while (end < l->n && cmp_destination(&l->list[end], key) == 0)
		end++;
	*ret_first = first;
	return end - first;
}
