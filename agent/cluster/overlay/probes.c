/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Checks whether a host's kernel answers: connects to its port 61420 by TCP, and resets the connection as soon as
 * there is an answer, so that no socket stays in TIME_WAIT. GOSSIP_PROBE_ANSWERED and REFUSED both mean that the host
 * lives.
 *
 * vipd does not ask this node's own address, which a member has if it is an old id of this machine. It always
 * answers, even if this node is cut off.
 *
 * If there are GOSSIP_PROBES_MAX at a time, or no descriptor is left, gossip learns that the host was not asked.
 */
#include "agent/cluster/overlay/engine.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <utlist.h>

#include "agent/base/sockaddr.h"

/* An older probe gives its place to a new one: when many hosts die, the wait for late answers must not delay the tests. */
#define PROBE_TIME_MIN NSEC_PER_SEC

struct probe {
	struct engine *engine;
	uint32_t handle;
	int fd;
	nsec_t started;
	sd_event_source *io, *timer;
	struct probe *next, *prev;
};

static void probe_free(struct probe *p)
{
	struct engine *e = p->engine;

	sd_event_source_disable_unref(p->io);
	sd_event_source_disable_unref(p->timer);
	DL_DELETE(e->probes, p);
	close(p->fd);
	free(p);
	e->n_probes--;
}

static void probe_done(struct probe *p, enum gossip_probe result)
{
	struct engine *e = p->engine;
	uint32_t handle = p->handle;

	probe_free(p);
	engine_must(gossip_probe_result(e->gossip, now_ns(), handle, result));
}

static int on_probe(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	int error = socket_error(fd);

	if (error == 0)
		probe_done(userdata, GOSSIP_PROBE_ANSWERED);
	else if (error == ECONNREFUSED || error == ECONNRESET)
		probe_done(userdata, GOSSIP_PROBE_REFUSED);
	else
		probe_done(userdata, GOSSIP_PROBE_SILENT);
	return 0;
}

static int on_probe_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	probe_done(userdata, GOSSIP_PROBE_SILENT);
	return 0;
}

static bool is_own(const struct engine *e, const struct gossip_addr *a)
{
	const struct gossip_addr *own = &e->self[a->family == 6];

	return a->family && a->family == own->family &&
	       memcmp(a->bytes, own->bytes, sizeof(a->bytes)) == 0;
}

/* What it means that a probe could not be sent. */
static enum gossip_probe not_begun(int error)
{
	if (error == EMFILE || error == ENFILE || error == ENOBUFS || error == ENOMEM ||
		error == EADDRNOTAVAIL)
		return GOSSIP_PROBE_NOT_ASKED;
	return path_is_broken_by(error) ? GOSSIP_PROBE_LOCAL : GOSSIP_PROBE_SILENT;
}

void probes_start(struct engine *e, const struct gossip_effect *effect)
{
	struct linger reset = {.l_onoff = 1};
	struct probe *p;
	int fd, r;

	if (is_own(e, &effect->address))
		return;
	if (e->n_probes == GOSSIP_PROBES_MAX && now_ns() - e->probes->started >= PROBE_TIME_MIN)
		probe_free(e->probes);
	fd = e->n_probes < GOSSIP_PROBES_MAX ? sockets_dial(e, &effect->address) : -EMFILE;
	if (fd < 0) {
		enum gossip_probe result = not_begun(-fd);

		e->stats.probes_not_asked += result == GOSSIP_PROBE_NOT_ASKED;
		engine_must(gossip_probe_result(e->gossip, now_ns(), effect->link, result));
		return;
	}
	setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
	p = xcalloc(1, sizeof(*p));
	*p = (struct probe){.engine = e, .handle = effect->link, .fd = fd, .started = now_ns()};
	e->n_probes++;
	DL_APPEND(e->probes, p);
	r = sd_event_add_io(e->loop, &p->io, fd, EPOLLOUT, on_probe, p);
	if (r >= 0)
		r = sd_event_add_time_relative(e->loop, &p->timer, CLOCK_MONOTONIC,
			GOSSIP_ANSWER_TIME / NSEC_PER_USEC, TIMER_ACCURACY, on_probe_time, p);
	if (r < 0)
		probe_done(p, GOSSIP_PROBE_NOT_ASKED);
}

void probes_done(struct engine *e)
{
	while (e->probes)
		probe_done(e->probes, GOSSIP_PROBE_SILENT);
}
