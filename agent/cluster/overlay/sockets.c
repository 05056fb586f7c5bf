/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/overlay/engine.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <syslog.h>

#include "agent/base/kept.h"
#include "agent/base/sockaddr.h"

/* A single destination may have no route. After this many failures of path_is_broken_by() without a success between,
 * this node's own path is broken, and gossip declares no node dead. */
#define LOCAL_ERRORS 3
/* Seconds. The kernel waits for the first bytes before it passes a connection on. So a probe costs vipd nothing, and
 * cannot fill the accept queue of a stopped process. */
#define DEFER_ACCEPT 2

/* Segments are no larger than datagrams, so they pass an MTU of 1280 without ICMP. The other end obeys this, too. */
static void limit_segments(int fd)
{
	setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &(int){SEAL_PACKET_MAX}, sizeof(int));
}

socklen_t sockets_to_sockaddr(const struct gossip_addr *a, struct sockaddr_storage *ret)
{
	struct ip_addr ip = overlay_ip(a);

	return sockaddr_make(&ip, a->port, ret);
}

struct gossip_addr sockets_from_sockaddr(const struct sockaddr_storage *ss)
{
	struct ip_addr ip = sockaddr_address((const struct sockaddr *)ss);

	return ip.family ? overlay_address(&ip, sockaddr_port((const struct sockaddr *)ss))
			 : (struct gossip_addr){0};
}

/* With net.ipv4.ip_nonlocal_bind, bind() accepts an address that the host lacks. But no route starts at such an address,
 * not even the one to itself. This sends nothing. */
static bool is_lost(const struct gossip_addr *own)
{
	struct sockaddr_storage ss;
	socklen_t len = sockets_to_sockaddr(own, &ss);
	AUTO_CLOSE int fd = socket(ss.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	return fd >= 0 && bind(fd, (struct sockaddr *)&ss, len) == 0 &&
	       connect(fd, (struct sockaddr *)&ss, len) < 0 && errno == ENETUNREACH;
}

int sockets_dial(const struct engine *e, const struct gossip_addr *to)
{
	struct gossip_addr own = e->self[to->family == 6];
	struct sockaddr_storage ss;
	socklen_t len;
	int one = 1, fd, r;

	if (!own.family || !to->family)
		return -EAFNOSUPPORT;
	fd = socket(to->family == 6 ? AF_INET6 : AF_INET,
		SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	own.port = 0;
	limit_segments(fd);
	setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &one, sizeof(one));
	len = sockets_to_sockaddr(&own, &ss);
	r = bind(fd, (struct sockaddr *)&ss, len) < 0 ? -errno : 0;
	len = sockets_to_sockaddr(to, &ss);
	if (r == 0 && connect(fd, (struct sockaddr *)&ss, len) < 0 && errno != EINPROGRESS)
		r = -errno;
	if (r == -ENETUNREACH && own.family != 6 && is_lost(&own))
		r = -EADDRNOTAVAIL;
	if (r < 0) {
		close(fd);
		return r;
	}
	return fd;
}

/* Close the socket with kept_close(). */
int sockets_listen(const struct gossip_addr *a, int type)
{
	struct sockaddr_storage ss;
	socklen_t len = sockets_to_sockaddr(a, &ss);
	int fd = kept_take((struct sockaddr *)&ss, type), r = 0;
	int one = 1, defer = DEFER_ACCEPT;

	if (fd >= 0)
		return fd;
	fd = socket(ss.ss_family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	if (type == SOCK_STREAM) {
		setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one));
		setsockopt(fd, IPPROTO_TCP, TCP_DEFER_ACCEPT, &defer, sizeof(defer));
		limit_segments(fd);
	}
	/* For an address that the kernel still checks for duplicates. */
	setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &one, sizeof(one));
	if (a->family == 6) {
		setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &one, sizeof(one));
		setsockopt(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, &one, sizeof(one));
	} else {
		setsockopt(fd, IPPROTO_IP, IP_PKTINFO, &one, sizeof(one));
	}
	if (bind(fd, (struct sockaddr *)&ss, len) < 0 ||
		(type == SOCK_STREAM && listen(fd, SOMAXCONN) < 0))
		r = -errno;
	if (r < 0) {
		close(fd);
		return r;
	}
	kept_add(fd);
	return fd;
}

/* --- the own path ---------------------------------------------------------- */

bool path_is_broken_by(int error)
{
	return error == ENETUNREACH || error == ENETDOWN || error == EADDRNOTAVAIL ||
	       error == EPERM;
}

static void set_local(struct engine *e, bool ok)
{
	if (e->local_ok == ok)
		return;
	e->local_ok = ok;
	engine_say(e, LOG_NOTICE,
		ok ? "overlay: this node can send packets again"
		   : "overlay: this node cannot send packets: check its network");
	gossip_set_local(e->gossip, now_ns(), ok);
}

void path_used(struct engine *e, int error)
{
	if (!error) {
		e->n_local_errors = 0;
		set_local(e, true);
	} else if (path_is_broken_by(error) && ++e->n_local_errors >= LOCAL_ERRORS) {
		set_local(e, false);
	}
}
