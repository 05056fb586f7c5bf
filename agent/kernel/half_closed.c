/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/half_closed.h"

#include "agent/base/array.h"
#include "agent/base/loop.h"
#include "agent/kernel/collisions/outgoing.h"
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
#define SOCKETS_MAX 4096

struct half_closed {
	struct auditor *auditor;
	const struct reconcile *reconcile;
	const struct protection_state *protection;
	sd_event_source *timer, *moved_timer;
	struct audit audit;
	/* `n` and `list` hold the half-closed connections. The auditor's thread owns them while `audit` runs. */
	size_t n;
	struct vip_connection *list;
};

static void on_socket(void *userdata, const struct tcp_end *own, const struct tcp_end *peer)
{
	struct half_closed *h = userdata;

	if (h->n < SOCKETS_MAX)
		*ARRAY_ADD(h->list, h->n) = (struct vip_connection){.client = *own, .vip = *peer};
}

static int look(struct audit *a, struct kernel *kernel)
{
	return outgoing_each_half_closed(on_socket, a->userdata);
}

/*
 * Renews the IPVS entries of the connections in `list` that go to a VIP. With `tracked`, also sets the timeout of their
 * conntrack entries to a minute.
 */
static void keep_all(
	const struct half_closed *h, const struct vip_connection *list, size_t n, bool tracked)
{
	const struct kernel_state *have = reconcile_have(h->reconcile);
	struct tickle sockets;

	if (!have || tickle_open(&sockets, tracked) < 0)
		return;
	for (size_t i = 0; i < n && i < SOCKETS_MAX; i++) {
		const struct tcp_end *vip = &list[i].vip;

		if (kernel_state_has_port(
			    have, &(struct service_key){vip->address, vip->port, IPPROTO_TCP}))
			(void)tickle_keep(&sockets, &list[i]);
	}
	tickle_close(&sockets);
}

static void on_looked(struct audit *a)
{
	struct half_closed *h = a->userdata;

	if (h->n && h->reconcile)
		keep_all(h, h->list, h->n, sysctl_read(&sysctl_n_tracked) > 0);
	free(STEAL(h->list));
	h->n = 0;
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

	if (h->reconcile && h->protection->n_moved)
		keep_all(h, h->protection->moved, h->protection->n_moved, false);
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
	free(h->list);
	free(h);
	return NULL;
}
