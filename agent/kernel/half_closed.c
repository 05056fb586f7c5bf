/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/half_closed.h"

#include "agent/base/array.h"
#include "agent/base/loop.h"
#include "agent/kernel/collisions/outgoing.h"
#include "agent/kernel/shares.h"
#include "agent/kernel/sysctl.h"
#include "ipvs/tickle.h"

/*
 * How often the IPVS entries of half-closed connections are renewed. An entry lasts for a minute, so it survives one
 * missed renewal. The first renewal comes early, because one may have been missed while vipd restarted.
 */
#define LOOK_EVERY (20 * NSEC_PER_SEC)
#define FIRST_LOOK (2 * NSEC_PER_SEC)
/*
 * How often the IPVS entries of connections whose source port NAT has changed are renewed. IPVS can attribute another
 * connection's reset to such an entry, which then lasts for only 10 s.
 */
#define MOVED_EVERY (4 * NSEC_PER_SEC)
/* The most connections whose IPVS entries are renewed at a time. Each takes the event loop about 5 microseconds. */
#define RENEWALS_MAX 4096
/* The most sockets of one kind that are listed. It is larger, because not all of them lead to a VIP. */
#define LISTED_MAX (4 * RENEWALS_MAX)
/*
 * The most connections to one VIP that are renewed after the server has finished. Leaked ones would never go away, and
 * keep IPVS from using a new backend. This many weigh as much as one open connection.
 */
#define FINISHED_PER_VIP WLC_OPEN_COST

struct sockets {
	size_t n;
	struct vip_connection *list;
};

struct half_closed {
	struct auditor *auditor;
	const struct reconcile *reconcile;
	const struct protection_state *protection;
	sd_event_source *timer, *moved_timer;
	struct audit audit;
	/* The half-closed sockets, by the end that has finished sending. The auditor's thread owns them while `audit`
	 * runs. */
	struct sockets client_finished, server_finished;
};

static void add(struct sockets *to, const struct tcp_end *own, const struct tcp_end *peer)
{
	if (to->n < LISTED_MAX)
		*ARRAY_ADD(to->list, to->n) = (struct vip_connection){.client = *own, .vip = *peer};
}

static void on_finished(void *userdata, const struct tcp_end *own, const struct tcp_end *peer)
{
	add(&((struct half_closed *)userdata)->client_finished, own, peer);
}

static void on_peer_finished(void *userdata, const struct tcp_end *own, const struct tcp_end *peer)
{
	add(&((struct half_closed *)userdata)->server_finished, own, peer);
}

static int by_vip(const void *first, const void *second)
{
	const struct vip_connection *a = first, *b = second;

	return tcp_end_cmp(&a->vip, &b->vip) ?: tcp_end_cmp(&a->client, &b->client);
}

/* Keeps the first FINISHED_PER_VIP sockets of each VIP, in an order that is the same each time. */
static void thin_out(struct sockets *s)
{
	size_t n_kept = 0;

	if (s->n)
		qsort(s->list, s->n, sizeof(*s->list), by_vip);
	for (size_t i = 0; i < s->n; i++)
		if (n_kept < FINISHED_PER_VIP ||
			tcp_end_cmp(&s->list[n_kept - FINISHED_PER_VIP].vip, &s->list[i].vip) != 0)
			s->list[n_kept++] = s->list[i];
	s->n = n_kept;
}

static int look(struct audit *a, struct kernel *kernel)
{
	struct half_closed *h = a->userdata;
	int r = outgoing_each_half_closed(on_finished, on_peer_finished, h);

	thin_out(&h->server_finished);
	return r;
}

/*
 * Renews the IPVS entries of up to `most` connections in `list` that go to a VIP, and returns their number. With
 * `tracked`, also sets the timeout of their conntrack entries to a minute.
 */
static size_t keep_all(const struct half_closed *h, const struct vip_connection *list, size_t n,
	size_t most, bool tracked)
{
	const struct kernel_state *have = n && h->reconcile ? reconcile_have(h->reconcile) : NULL;
	struct tickle sockets;
	size_t n_kept = 0;

	if (!have || tickle_open(&sockets, tracked) < 0)
		return 0;
	for (size_t i = 0; i < n && n_kept < most; i++) {
		const struct tcp_end *vip = &list[i].vip;

		if (!kernel_state_has_port(
			    have, &(struct service_key){vip->address, vip->port, IPPROTO_TCP}))
			continue;
		(void)tickle_keep(&sockets, &list[i]);
		n_kept++;
	}
	tickle_close(&sockets);
	return n_kept;
}

/* Works like keep_all(), and empties the list. */
static size_t keep_listed(const struct half_closed *h, struct sockets *s, size_t most)
{
	size_t n_kept =
		keep_all(h, s->list, s->n, most, s->n && sysctl_read(&sysctl_n_tracked) > 0);

	free(s->list);
	*s = (struct sockets){0};
	return n_kept;
}

static void on_looked(struct audit *a)
{
	struct half_closed *h = a->userdata;
	size_t n_kept = keep_listed(h, &h->client_finished, RENEWALS_MAX);

	(void)keep_listed(h, &h->server_finished, RENEWALS_MAX - n_kept);
	timer_at(h->timer, now_ns() + LOOK_EVERY);
}

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct half_closed *h = userdata;

	h->audit = (struct audit){.open.dry = true, .look = look, .done = on_looked, .userdata = h};
	auditor_submit(h->auditor, &h->audit);
	return 0;
}

static int on_moved_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	const struct half_closed *h = userdata;

	if (h->reconcile)
		(void)keep_all(
			h, h->protection->moved, h->protection->n_moved, RENEWALS_MAX, false);
	timer_at(h->moved_timer, now_ns() + MOVED_EVERY);
	return 0;
}

struct half_closed *half_closed_new(sd_event *loop, struct auditor *auditor,
	const struct reconcile *reconcile, const struct protection_state *protection)
{
	struct half_closed *h = xcalloc(1, sizeof(*h));

	*h = (struct half_closed){auditor, reconcile, protection, loop_timer(loop, on_time, h),
		loop_timer(loop, on_moved_time, h)};
	timer_at(h->moved_timer, now_ns() + MOVED_EVERY);
	timer_at(h->timer, now_ns() + FIRST_LOOK);
	return h;
}

void half_closed_stop(struct half_closed *h)
{
	if (h)
		h->reconcile = NULL;
}

struct half_closed *half_closed_free(struct half_closed *h)
{
	if (!h)
		return NULL;
	sd_event_source_disable_unref(h->timer);
	sd_event_source_disable_unref(h->moved_timer);
	free(h->client_finished.list);
	free(h->server_finished.list);
	free(h);
	return NULL;
}
