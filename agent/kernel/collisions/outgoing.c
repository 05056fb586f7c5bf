/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/collisions/outgoing.h"

#include <errno.h>
#include <linux/inet_diag.h>
#include <netinet/tcp.h>
#include <stdio.h>

#include "agent/base/array.h"
#include "agent/base/sockaddr.h"
#include "agent/kernel/source_ports.h"
#include "agent/kernel/sysctl.h"
#include "agent/readiness/ports/diag.h"
#include "agent/readiness/ports/handshake.h"

/* The socket states that sock_diag is asked for. It reports a connected UDP socket as TCP_ESTABLISHED. */
#define STATES (~(1U << TCP_LISTEN | 1U << TCP_CLOSE | 1U << TCP_SYN_RECV))
/*
 * Each PORTION_SOCKETS sockets of the host add PORTION_PAUSE to the pause between two listings of its sockets. Listing
 * that many takes about 50 ms, so the listings use about 0.3 % of a core.
 */
#define PORTION_SOCKETS 20000
#define PORTION_PAUSE (20 * NSEC_PER_SEC)

struct reader {
	struct outgoing *out;
	const struct node *node;
	uint8_t protocol;
	bool reuses; /* The kernel reuses ports in TIME_WAIT, so they count as free. */
	size_t n_takers;
	struct service_key *takers; /* The peer of each TCP socket that occupies a source port. */
};

static int on_socket(void *userdata, const struct nlmsghdr *message)
{
	struct reader *r = userdata;
	const struct inet_diag_msg *m = NLMSG_DATA(message);
	struct outgoing *o = r->out;
	struct service_key peer;
	struct ip_addr own;

	if (message->nlmsg_len < NLMSG_LENGTH(sizeof(*m)))
		return -EBADMSG;
	o->n_sockets++;
	own = diag_address(m->idiag_family, m->id.idiag_src);
	peer = (struct service_key){diag_address(m->idiag_family, m->id.idiag_dst),
		ntohs(m->id.idiag_dport), r->protocol};
	if (r->protocol == IPPROTO_TCP && ip_addr_is_usable(&peer.address) &&
		!(r->reuses && m->idiag_state == TCP_TIME_WAIT))
		*ARRAY_ADD(r->takers, r->n_takers) = peer;
	if (!ip_addr_equal(&own, &r->node->address) && !ip_addr_equal(&own, &r->node->address6))
		o->from_vip |= own.family == AF_INET && ip_addr_equal(&own, &peer.address) &&
			       ip_addr_is_usable(&own) && !node_owns(r->node, &own);
	/*
	 * Record the peer, unless the source port shows that this is one of vipd's health probes. The state does not
	 * show that, because a probe is also established for a moment.
	 */
	else if (m->idiag_state != TCP_SYN_SENT && !is_check_port(ntohs(m->id.idiag_sport)) &&
		 !handshake_has_port(ntohs(m->id.idiag_sport)) &&
		 !(o->n_peers && service_key_equal(&o->peers[o->n_peers - 1], &peer)))
		*ARRAY_ADD(o->peers, o->n_peers) = peer;
	return 0;
}

static struct port_use find_port_use(struct service_key *peers, size_t n)
{
	AUTO_FREE char *range = file_content("/proc/sys/net/ipv4/ip_local_port_range");
	struct port_use most = {0};
	size_t low, high, nearly_all;

	if (!range || sscanf(range, "%zu %zu", &low, &high) != 2)
		return most;
	nearly_all = (high - low + 1) * SOURCE_PORTS_SHORT_PERCENT / 100;
	if (!peers || n < nearly_all)
		return most;
	qsort(peers, n, sizeof(*peers), array_cmp_service);
	for (size_t i = 0, n_same = 0; i < n; i++) {
		n_same = i && service_key_equal(&peers[i - 1], &peers[i]) ? n_same + 1 : 1;
		if (n_same >= nearly_all && n_same > most.n_taken)
			most = (struct port_use){peers[i], n_same, high - low + 1};
	}
	return most;
}

int outgoing_read(struct outgoing *o, const struct node *node)
{
	struct reader of_tcp = {o, node, IPPROTO_TCP, .reuses = !sysctl_lacking_for_reuse()};
	int tcp, udp;

	*o = (struct outgoing){0};
	tcp = diag_dump(IPPROTO_TCP, STATES, 0, on_socket, &of_tcp);
	o->ports = find_port_use(of_tcp.takers, of_tcp.n_takers);
	free(of_tcp.takers);
	udp = diag_dump(IPPROTO_UDP, STATES, 0, on_socket, &(struct reader){o, node, IPPROTO_UDP});
	if (o->n_peers)
		qsort(o->peers, o->n_peers, sizeof(*o->peers), array_cmp_service);
	return tcp < 0 ? tcp : udp;
}

nsec_t outgoing_pause(const struct outgoing *o)
{
	return o->n_sockets / PORTION_SOCKETS * PORTION_PAUSE;
}

/* Each function gets the sockets in one state, and may be NULL. */
struct visitor {
	socket_fn established, fin_wait, close_wait;
	void *userdata;
};

static socket_fn function_for(const struct visitor *v, const struct inet_diag_msg *m)
{
	if (m->idiag_state == TCP_ESTABLISHED)
		return v->established;
	if (!m->idiag_inode) /* No program has the socket. */
		return NULL;
	if (m->idiag_state == TCP_FIN_WAIT2)
		return v->fin_wait;
	return m->idiag_state == TCP_CLOSE_WAIT ? v->close_wait : NULL;
}

static int on_one(void *userdata, const struct nlmsghdr *message)
{
	const struct visitor *v = userdata;
	const struct inet_diag_msg *m = NLMSG_DATA(message);
	socket_fn fn;

	if (message->nlmsg_len < NLMSG_LENGTH(sizeof(*m)))
		return -EBADMSG;
	fn = function_for(v, m);
	if (fn)
		fn(v->userdata,
			&(struct tcp_end){diag_address(m->idiag_family, m->id.idiag_src),
				ntohs(m->id.idiag_sport)},
			&(struct tcp_end){diag_address(m->idiag_family, m->id.idiag_dst),
				ntohs(m->id.idiag_dport)});
	return 0;
}

int outgoing_each_established(socket_fn fn, void *userdata)
{
	return diag_dump(IPPROTO_TCP, STATES, 0, on_one,
		&(struct visitor){.established = fn, .userdata = userdata});
}

int outgoing_each_half_closed(socket_fn finished, socket_fn peer_finished, void *userdata)
{
	return diag_dump(IPPROTO_TCP, 1U << TCP_FIN_WAIT2 | 1U << TCP_CLOSE_WAIT, 0, on_one,
		&(struct visitor){NULL, finished, peer_finished, userdata});
}

void outgoing_done(struct outgoing *o)
{
	free(o->peers);
	*o = (struct outgoing){0};
}
