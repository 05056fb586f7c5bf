/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A client in "ping-pong" mode (TCP_QUICKACK 0) delays the acknowledgement that would complete the
 * handshake, by up to 200 ms, hoping to send it with data. Before that we reset the connection
 * (SO_LINGER 0): the listener forgets a request that never came into its accept queue.
 */
#include "agent/readiness/ports/handshake.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sodium.h>
#include <sys/socket.h>

#include "agent/base/sockaddr.h"

/* Ports that only root may use; those below are mostly services. */
#define LOW_FIRST 600
#define LOW_END 1024
#define BIND_TRIES 5

struct handshake {
	int fd;
	sd_event_source *io, *timer;
	handshake_done *done;
	void *userdata;
};

struct handshake *handshake_cancel(struct handshake *h)
{
	if (!h)
		return NULL;
	sd_event_source_disable_unref(h->io);
	sd_event_source_disable_unref(h->timer);
	cleanup_close(&h->fd);
	free(h);
	return NULL;
}

static struct handshake *finish(struct handshake *h, enum handshake_result result)
{
	h->done(h->userdata, result, h->fd);
	return handshake_cancel(h);
}

/* With nobody at the port, a client may be given that very port, and connect to itself. */
static bool is_to_itself(int fd)
{
	struct sockaddr_storage own = {0}, peer = {0};
	socklen_t n_own = sizeof(own), n_peer = sizeof(peer);

	return getsockname(fd, (struct sockaddr *)&own, &n_own) == 0 &&
	       getpeername(fd, (struct sockaddr *)&peer, &n_peer) == 0 && n_own == n_peer &&
	       memcmp(&own, &peer, n_own) == 0;
}

static enum handshake_result result_of(int error)
{
	switch (error) {
	case ECONNREFUSED:
	case ECONNRESET:
		return HANDSHAKE_REFUSED;
	case ETIMEDOUT:
	case EHOSTUNREACH:
	case EHOSTDOWN:
		return HANDSHAKE_SILENT;
	case ENETUNREACH:
	case EINVAL: /* a route of type blackhole */
		return HANDSHAKE_NO_ROUTE;
	default:
		return HANDSHAKE_FAILED;
	}
}

static enum handshake_result read_result(int fd)
{
	int error = socket_error(fd);

	if (error == EACCES) /* a firewall's rejection in IPv6 */
		return HANDSHAKE_SILENT;
	if (error)
		return result_of(error);
	return is_to_itself(fd) ? HANDSHAKE_REFUSED : HANDSHAKE_ANSWERED;
}

static int on_answer(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	finish(userdata, read_result(fd));
	return 0;
}

static int on_silence(sd_event_source *s, uint64_t usec, void *userdata)
{
	finish(userdata, HANDSHAKE_SILENT);
	return 0;
}

/* Binds to a port that no client is given. Through IPVS a client's connection reaches the backend from the same address
 * and port as ours would, if the kernel has chosen the same port for both. The backend's answer to our SYN would then
 * make our socket reset that connection. Without the right to use such a port the kernel chooses one. */
static void bind_source(int fd, sa_family_t family, enum handshake_from from)
{
	for (int i = 0; i < BIND_TRIES; i++) {
		uint32_t port = from == HANDSHAKE_FROM_LOW
					? LOW_FIRST + randombytes_uniform(LOW_END - LOW_FIRST)
					: CHECK_PORT_FIRST + 2 * randombytes_uniform(CHECK_PORTS);
		int r = socket_bind_port(fd, family, (uint16_t)port);

		if (r == 0 || r == -EACCES)
			return;
	}
}

bool handshake_has_port(uint16_t port)
{
	return port >= LOW_FIRST && port < LOW_END;
}

int handshake_prepare(int fd)
{
	const struct linger reset = {.l_onoff = 1};
	const int zero = 0;

	if (setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)) < 0 ||
		setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &zero, sizeof(zero)) < 0)
		return -errno;
	return 0;
}

/* 0 or a negative errno; without an answer yet. */
static int send_syn(
	struct handshake *h, const struct ip_addr *address, uint16_t port, enum handshake_from from)
{
	struct sockaddr_storage ss;
	socklen_t n = sockaddr_make(address, port, &ss);

	h->fd = socket(ss.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (h->fd < 0 || handshake_prepare(h->fd) < 0)
		return -errno;
	bind_source(h->fd, ss.ss_family, from);
	return connect(h->fd, (struct sockaddr *)&ss, n) < 0 && errno != EINPROGRESS ? -errno : 0;
}

struct handshake *handshake_start(sd_event *loop, const struct ip_addr *address, uint16_t port,
	enum handshake_from from, nsec_t patience, handshake_done *done, void *userdata)
{
	struct handshake *h = xcalloc(1, sizeof(*h));
	struct pollfd p = {.events = POLLOUT};
	int r;

	*h = (struct handshake){.fd = -1, .done = done, .userdata = userdata};
	r = send_syn(h, address, port, from);
	if (r < 0)
		return finish(h, result_of(-r));
	p.fd = h->fd;
	if (poll(&p, 1, 0) == 1)
		return finish(h, read_result(h->fd));
	r = sd_event_add_io(loop, &h->io, h->fd, EPOLLOUT, on_answer, h);
	if (r >= 0)
		r = sd_event_add_time_relative(loop, &h->timer, CLOCK_MONOTONIC,
			patience / NSEC_PER_USEC, 1, on_silence, h);
	return r < 0 ? finish(h, HANDSHAKE_FAILED) : h;
}
