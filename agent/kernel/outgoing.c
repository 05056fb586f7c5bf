/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/outgoing.h"

#include <errno.h>
#include <linux/inet_diag.h>
#include <netinet/tcp.h>

#include "agent/base/array.h"
#include "agent/base/sockaddr.h"
#include "agent/readiness/ports/diag.h"
#include "agent/readiness/ports/handshake.h"

/* A connected UDP socket counts as established. */
#define STATES (~(1U << TCP_LISTEN | 1U << TCP_CLOSE | 1U << TCP_SYN_RECV))

struct reader {
	struct outgoing *out;
	const struct node *node;
	uint8_t protocol;
};

static int on_socket(void *userdata, const struct nlmsghdr *message)
{
	const struct reader *r = userdata;
	const struct inet_diag_msg *m = NLMSG_DATA(message);
	struct outgoing *o = r->out;
	struct service_key peer;
	struct ip_addr own;

	if (message->nlmsg_len < NLMSG_LENGTH(sizeof(*m)))
		return -EBADMSG;
	own = diag_address(m->idiag_family, m->id.idiag_src);
	peer = (struct service_key){diag_address(m->idiag_family, m->id.idiag_dst),
		ntohs(m->id.idiag_dport), r->protocol};
	if (!ip_addr_equal(&own, &r->node->address) && !ip_addr_equal(&own, &r->node->address6))
		o->from_vip |= own.family == AF_INET && ip_addr_equal(&own, &peer.address) &&
			       ip_addr_is_usable(&own) && !node_owns(r->node, &own);
	/* vipd's own handshakes are established for a moment, at their end. */
	else if (m->idiag_state != TCP_SYN_SENT && !is_check_port(ntohs(m->id.idiag_sport)) &&
		 !handshake_has_port(ntohs(m->id.idiag_sport)) &&
		 !(o->n_peers && service_key_equal(&o->peers[o->n_peers - 1], &peer)))
		*ARRAY_ADD(o->peers, o->n_peers) = peer;
	return 0;
}

int outgoing_read(struct outgoing *o, const struct node *node)
{
	int tcp, udp;

	*o = (struct outgoing){0};
	tcp = diag_dump(IPPROTO_TCP, STATES, 0, on_socket, &(struct reader){o, node, IPPROTO_TCP});
	udp = diag_dump(IPPROTO_UDP, STATES, 0, on_socket, &(struct reader){o, node, IPPROTO_UDP});
	if (o->n_peers)
		qsort(o->peers, o->n_peers, sizeof(*o->peers), array_cmp_service);
	return tcp < 0 ? tcp : udp;
}

struct visitor {
	int state;
	socket_fn fn;
	void *userdata;
};

static int on_one(void *userdata, const struct nlmsghdr *message)
{
	const struct visitor *v = userdata;
	const struct inet_diag_msg *m = NLMSG_DATA(message);

	if (message->nlmsg_len < NLMSG_LENGTH(sizeof(*m)))
		return -EBADMSG;
	if (m->idiag_state == v->state && (v->state == TCP_ESTABLISHED || m->idiag_inode))
		v->fn(v->userdata,
			&(struct tcp_end){diag_address(m->idiag_family, m->id.idiag_src),
				ntohs(m->id.idiag_sport)},
			&(struct tcp_end){diag_address(m->idiag_family, m->id.idiag_dst),
				ntohs(m->id.idiag_dport)});
	return 0;
}

int outgoing_each_established(socket_fn fn, void *userdata)
{
	return diag_dump(
		IPPROTO_TCP, STATES, 0, on_one, &(struct visitor){TCP_ESTABLISHED, fn, userdata});
}

int outgoing_each_half_closed(socket_fn fn, void *userdata)
{
	return diag_dump(IPPROTO_TCP, 1U << TCP_FIN_WAIT2, 0, on_one,
		&(struct visitor){TCP_FIN_WAIT2, fn, userdata});
}

void outgoing_done(struct outgoing *o)
{
	free(o->peers);
	*o = (struct outgoing){0};
}
