/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The TCP connections that carry gossip's links, sealed (seal.c).
 *
 * gossip knows each link by a handle. A connection that gossip asked for has one from the start. One that was
 * accepted gets it when the other side has proved the key.
 *
 * Bounds: GOSSIP_LINKS_MAX links with a handle; GREETINGS_MAX without (a new one replaces the oldest of the address
 * that has most); LINK_BACKLOG bytes that wait to be sent on each (then the link is closed).
 */
#include "agent/cluster/overlay/engine.h"

#include <errno.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <sodium.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <syslog.h>

#include <utlist.h>

#include "agent/base/node.h"
#include "agent/base/sockaddr.h"

#define GREETINGS_MAX 64
/* Each takes one round trip. */
#define GREETING_TIME GOSSIP_ANSWER_TIME
#define CONNECT_TIME GOSSIP_ANSWER_TIME
#define LINK_BACKLOG (1024 * 1024)
#define READ_CHUNK 65536
/* Small messages of one turn are written together: a system call for each would not keep up with a burst. */
#define WRITE_CHUNK 16384
/* Without a free descriptor, accept nothing for this long. */
#define ACCEPT_PAUSE (100 * NSEC_PER_MSEC)
/* Links of a key that was removed end at random times within this one. */
#define STALE_LINK_TIME (10 * NSEC_PER_SEC)
/* A spent link ends then if gossip could not replace it, so that the other side calls. A new link takes three steps. */
#define SPENT_LINK_TIME (4 * GOSSIP_ANSWER_TIME)
/* Between two looks at links with unacknowledged bytes, at least. They need no timer: each heartbeat makes a turn. */
#define WATCH_INTERVAL (100 * NSEC_PER_MSEC)
/* A link that has got no acknowledgement for so long is reported: gossip has failed to replace it. */
#define STUCK_AFTER (5 * GOSSIP_ANSWER_TIME)

struct link {
	struct engine *engine;
	uint32_t handle; /* 0: accepted, and the other side has not proved the key yet */
	int fd;
	bool connecting, told_open, closing;
	bool spent;         /* Its next nonce may have been used, so it only receives. */
	size_t n_collected; /* bytes since the last attempt to write */
	nsec_t connected_at;
	size_t n_unacknowledged; /* at the last look, and all that was written since */
	nsec_t waits_since;      /* for an acknowledgement of any of them */
	struct gossip_addr from;
	struct seal_link *seal;
	sd_event_source *io, *timer;
	uint32_t events; /* that io waits for */
	struct link *next, *prev;
};

static void link_free(struct link *l)
{
	DL_DELETE(l->engine->links, l);
	sd_event_source_disable_unref(l->io);
	sd_event_source_disable_unref(l->timer);
	cleanup_close(&l->fd);
	seal_link_free(l->seal);
	free(l);
}

/* How this node's call has ended. */
static void note_call(struct engine *e, const struct gossip_addr *to, enum failure failure)
{
	struct ip_addr ip = overlay_ip(to);
	char address[IP_ADDR_STRLEN];

	if (failures_note_out(&e->failures, &ip, failure, now_ns()))
		engine_say(e, LOG_WARNING,
			"overlay: %s rejects this node: it probably has another key or cluster "
			"name; its log says which",
			ip_addr_format(&ip, address));
}

/* Only if this node has called, and the link has not opened. */
static void note_failure(const struct link *l, enum failure failure)
{
	if (l->handle && !l->told_open)
		note_call(l->engine, &l->from, failure);
}

static void note_timeout(const struct link *l)
{
	note_failure(l, l->connecting ? FAILURE_SILENT : FAILURE_STALLED);
}

static enum failure connect_failure(int error)
{
	return error == ECONNREFUSED ? FAILURE_REFUSED : FAILURE_UNREACHABLE;
}

/* The other side has sent what seal.c refuses. */
static void note_bad_bytes(const struct link *l)
{
	enum seal_mismatch mismatch = seal_link_mismatch(l->seal);
	bool key = mismatch == SEAL_MISMATCH_KEY;
	struct ip_addr ip = overlay_ip(&l->from);
	char address[IP_ADDR_STRLEN];

	if (l->handle)
		note_failure(l, FAILURE_OTHER_PROGRAM);
	else if (mismatch != SEAL_MISMATCH_NONE &&
		 failures_note_in(&l->engine->failures, &ip,
			 key ? FAILURE_OTHER_KEY : FAILURE_OTHER_CLUSTER, now_ns()))
		engine_say(l->engine, LOG_WARNING,
			"overlay: rejected %s: it has another %s; if it belongs to this cluster, "
			"make %s the same on both",
			ip_addr_format(&ip, address), key ? "key" : "cluster name, or another key",
			key ? "the key file" : "`cluster` and the key file");
}

/* Frees a link that broke, and tells gossip if it knows the link. */
static void link_broke(struct link *l, enum gossip_close reason)
{
	struct engine *e = l->engine;
	uint32_t handle = l->closing ? 0 : l->handle;

	if (!l->told_open && !l->connecting)
		e->stats.handshakes_failed++;
	link_free(l);
	if (handle)
		engine_must(gossip_link_closed(e->gossip, now_ns(), handle, reason));
}

static enum gossip_close close_reason(int error)
{
	if (error == ECONNRESET || error == EPIPE)
		return GOSSIP_CLOSE_RESET;
	return error == ECONNREFUSED ? GOSSIP_CLOSE_REFUSED : GOSSIP_CLOSE_ERROR;
}

static void want_events(struct link *l, uint32_t events)
{
	if (l->events == events)
		return;
	l->events = events;
	sd_event_source_set_io_events(l->io, events);
}

/* Writes what it can. False if the link is gone after that. */
static bool link_flush(struct link *l)
{
	const uint8_t *bytes;
	size_t n, left;

	l->n_collected = 0;
	for (;;) {
		ssize_t w;

		bytes = seal_link_output(l->seal, &n);
		if (n == 0)
			break;
		w = send(l->fd, bytes, n, MSG_DONTWAIT | MSG_NOSIGNAL);
		if (w < 0 && errno == EAGAIN)
			break;
		if (w < 0) {
			link_broke(l, close_reason(errno));
			return false;
		}
		seal_link_output_done(l->seal, (size_t)w);
		if (!l->n_unacknowledged)
			l->waits_since = now_ns();
		l->n_unacknowledged += (size_t)w;
		l->engine->stats.links_bytes_out += (size_t)w;
	}
	seal_link_output(l->seal, &left);
	if (left > LINK_BACKLOG) {
		link_broke(l, GOSSIP_CLOSE_ERROR);
		return false;
	}
	if (l->closing && left == 0) {
		link_free(l);
		return false;
	}
	if (l->handle && !l->closing)
		gossip_link_backlog(l->engine->gossip, l->handle, left);
	want_events(l, left ? EPOLLIN | EPOLLOUT : EPOLLIN);
	return true;
}

static void tell_round_trip(const struct link *l, nsec_t now)
{
	if (seal_link_peer(l->seal) != l->engine->id)
		engine_must(gossip_link_round_trip(
			l->engine->gossip, now, l->handle, now - l->connected_at));
}

/* Both sides have proved the key: tells gossip. False if the link is gone after that. */
static bool link_proved(struct link *l)
{
	struct engine *e = l->engine;
	nsec_t now = now_ns();

	l->told_open = true;
	sd_event_source_set_enabled(l->timer, SD_EVENT_OFF);
	if (l->handle) {
		note_call(e, &l->from,
			seal_link_peer(l->seal) == e->id ? FAILURE_SAME_ID : FAILURE_NONE);
		tell_round_trip(l, now);
		engine_must(gossip_link_opened(e->gossip, now, l->handle));
		return true;
	}
	if (gossip_link_accepted(e->gossip, now, &l->from, &l->handle) < 0) {
		e->stats.links_refused++;
		l->handle = 0;
		link_free(l);
		return false;
	}
	tell_round_trip(l, now);
	return true;
}

/* Plaintext to gossip. gossip may answer only through effects, so the link stays. */
static void link_deliver(struct link *l)
{
	size_t n;
	const uint8_t *bytes = seal_link_input(l->seal, &n);

	if (l->closing) { /* gossip has let go of it */
		seal_link_input_done(l->seal, n);
		return;
	}
	if (n == 0)
		return;
	engine_must(gossip_link_bytes(l->engine->gossip, now_ns(), l->handle, bytes, n));
	seal_link_input_done(l->seal, n);
}

static void link_read(struct link *l)
{
	static __thread uint8_t chunk[READ_CHUNK];
	ssize_t n = recv(l->fd, chunk, sizeof(chunk), MSG_DONTWAIT);

	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	if (n <= 0) {
		note_failure(l, FAILURE_REJECTED);
		link_broke(l, n == 0 ? GOSSIP_CLOSE_EOF : close_reason(errno));
		return;
	}
	l->engine->stats.links_bytes_in += (size_t)n;
	if (seal_link_receive(l->seal, chunk, (size_t)n) < 0) {
		note_bad_bytes(l);
		link_broke(l, GOSSIP_CLOSE_ERROR);
		return;
	}
	if (seal_link_is_open(l->seal) && !l->told_open && !link_proved(l))
		return;
	if (l->told_open)
		link_deliver(l);
	link_flush(l);
}

static bool has_changed(const struct overlay_route *route)
{
	struct ip_addr source;

	if (!route->to.family)
		return false;
	source = node_source_toward(&route->to);
	return source.family && !ip_addr_equal(&source, &route->source);
}

static void link_connected(struct link *l)
{
	int error = socket_error(l->fd);

	if (!error && has_changed(&l->engine->route))
		error = EADDRNOTAVAIL;
	if (error) {
		note_failure(l, connect_failure(error));
		link_broke(l, close_reason(error));
		return;
	}
	l->connecting = false;
	l->connected_at = now_ns();
	sd_event_source_set_time_relative(l->timer, GREETING_TIME / NSEC_PER_USEC);
	link_flush(l);
}

static int on_link(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct link *l = userdata;

	if (l->connecting)
		link_connected(l);
	else if (events & (EPOLLIN | EPOLLHUP | EPOLLERR))
		link_read(l);
	else
		link_flush(l);
	return 0;
}

static int on_link_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	note_timeout(userdata);
	link_broke(userdata, GOSSIP_CLOSE_ERROR);
	return 0;
}

static int set_up_link(struct link *l, uint32_t events, nsec_t time)
{
	int one = 1, r;

	DL_APPEND(l->engine->links, l);
	setsockopt(l->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
	l->events = events;
	r = sd_event_add_io(l->engine->loop, &l->io, l->fd, events, on_link, l);
	if (r >= 0)
		r = sd_event_source_set_priority(l->io, PRIORITY_LINK);
	if (r >= 0)
		r = sd_event_add_time_relative(l->engine->loop, &l->timer, CLOCK_MONOTONIC,
			time / NSEC_PER_USEC, TIMER_ACCURACY, on_link_time, l);
	return r;
}

/* --- what gossip wants ------------------------------------------------------ */

void links_open(struct engine *e, const struct gossip_effect *effect)
{
	struct link *l;
	int fd = sockets_dial(e, &effect->address);

	if (fd < 0) {
		note_call(e, &effect->address, connect_failure(-fd));
		path_used(e, -fd);
		engine_must(
			gossip_link_closed(e->gossip, now_ns(), effect->link, close_reason(-fd)));
		return;
	}
	l = xcalloc(1, sizeof(*l));
	l->engine = e;
	l->fd = fd;
	l->handle = effect->link;
	l->connecting = true;
	l->from = effect->address;
	l->seal = seal_link_new(e->seal, true);
	if (set_up_link(l, EPOLLOUT, CONNECT_TIME) < 0)
		link_broke(l, GOSSIP_CLOSE_ERROR);
}

static struct link *find_link(struct engine *e, uint32_t handle)
{
	for (struct link *l = e->links; l; l = l->next)
		if (l->handle == handle && !l->closing)
			return l;
	return NULL;
}

void links_send(struct engine *e, const struct gossip_effect *effect)
{
	struct link *l = find_link(e, effect->link);

	if (!l || !l->told_open || l->spent)
		return;
	seal_link_send(l->seal, effect->bytes, effect->n_bytes);
	l->n_collected += effect->n_bytes;
	if (l->n_collected >= WRITE_CHUNK)
		link_flush(l);
}

bool links_flush(struct engine *e)
{
	bool any = false;

	for (struct link *l = e->links, *next; l; l = next) {
		next = l->next;
		any |= l->n_collected > 0;
		if (l->n_collected)
			link_flush(l);
	}
	return any;
}

void links_close(struct engine *e, const struct gossip_effect *effect)
{
	struct link *l = find_link(e, effect->link);

	if (!l)
		return;
	l->closing = true;
	if (!l->told_open) {
		note_timeout(l);
		link_free(l);
		return;
	}
	sd_event_source_set_time_relative(l->timer, GREETING_TIME / NSEC_PER_USEC);
	sd_event_source_set_enabled(l->timer, SD_EVENT_ONESHOT);
	link_flush(l);
}

/* Otherwise the kernel would go on sending unacknowledged data to a host that is gone. */
void links_abort(struct engine *e, const struct gossip_effect *effect)
{
	struct linger reset = {.l_onoff = 1};
	struct link *l = find_link(e, effect->link);

	if (!l)
		return;
	setsockopt(l->fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
	link_free(l);
}

/* --- those that come --------------------------------------------------------- */

static int on_accept_again(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct engine *e = userdata;

	for (int i = 0; i < 2; i++)
		if (e->tcp_io[i])
			sd_event_source_set_enabled(e->tcp_io[i], SD_EVENT_ON);
	return 0;
}

/* Without a free descriptor the connection stays in the queue, and would wake the loop at once again. */
static void pause_accept(struct engine *e)
{
	e->stats.accepts_paused++;
	for (int i = 0; i < 2; i++)
		if (e->tcp_io[i])
			sd_event_source_set_enabled(e->tcp_io[i], SD_EVENT_OFF);
	sd_event_source_set_time_relative(e->accept_again, ACCEPT_PAUSE / NSEC_PER_USEC);
	sd_event_source_set_enabled(e->accept_again, SD_EVENT_ONESHOT);
}

/* Counts the links without a proven key that come from the address of `first`, and are not older than it. */
static size_t count_greetings(const struct link *first)
{
	size_t n = 0;

	for (const struct link *l = first; l; l = l->next)
		n += !l->handle && l->from.family == first->from.family &&
		     memcmp(l->from.bytes, first->from.bytes, sizeof(l->from.bytes)) == 0;
	return n;
}

/* Makes room for one more link whose other side has not proved the key yet. The address that has most such links
 * loses its oldest, so that a flood from one host does not keep the others out. */
static void make_room_for_greeting(struct engine *e)
{
	struct link *chosen = NULL;
	size_t n = 0, most = 0;

	for (struct link *l = e->links; l; l = l->next) {
		size_t count = l->handle ? 0 : count_greetings(l);

		n += !l->handle;
		if (count > most) {
			most = count;
			chosen = l;
		}
	}
	if (n >= GREETINGS_MAX)
		link_broke(chosen, GOSSIP_CLOSE_ERROR);
}

static int on_accept(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct engine *e = userdata;
	struct sockaddr_storage ss;
	socklen_t len = sizeof(ss);
	int conn = accept4(fd, (struct sockaddr *)&ss, &len, SOCK_NONBLOCK | SOCK_CLOEXEC);
	struct link *l;

	if (conn < 0) {
		if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM)
			pause_accept(e);
		return 0;
	}
	make_room_for_greeting(e);
	l = xcalloc(1, sizeof(*l));
	l->engine = e;
	l->fd = conn;
	l->connected_at = now_ns();
	l->from = sockets_from_sockaddr(&ss);
	l->seal = seal_link_new(e->seal, false);
	if (set_up_link(l, EPOLLIN, GREETING_TIME) < 0)
		link_broke(l, GOSSIP_CLOSE_ERROR);
	return 0;
}

int links_listen(struct engine *e, int i)
{
	int r = sockets_listen(&e->self[i], SOCK_STREAM);

	if (r < 0)
		return r;
	e->tcp[i] = r;
	return sd_event_add_io(e->loop, &e->tcp_io[i], e->tcp[i], EPOLLIN, on_accept, e);
}

/* --- all of them ------------------------------------------------------------- */

void links_end_stale(struct engine *e)
{
	for (struct link *l = e->links; l; l = l->next) {
		/* A link that is opening, closing or already stale has a deadline, which must not move. */
		if (sd_event_source_get_enabled(l->timer, NULL) > 0 || seal_link_is_current(l->seal))
			continue;
		sd_event_source_set_time_relative(
			l->timer, randombytes_uniform(STALE_LINK_TIME / NSEC_PER_USEC));
		sd_event_source_set_enabled(l->timer, SD_EVENT_ONESHOT);
	}
}

/*
 * To close the open links would cut this node off for a moment. So links_watch() reports them as stuck: gossip opens a new
 * link beside each, and both ends then fetch what they have missed.
 */
void links_renew(struct engine *e)
{
	for (struct link *l = e->links, *next; l; l = next) {
		next = l->next;
		l->spent = l->told_open;
		if (!l->told_open && !l->connecting) {
			link_broke(l, GOSSIP_CLOSE_ERROR);
		} else if (sd_event_source_get_enabled(l->timer, NULL) == 0) {
			sd_event_source_set_time_relative(l->timer, SPENT_LINK_TIME / NSEC_PER_USEC);
			sd_event_source_set_enabled(l->timer, SD_EVENT_ONESHOT);
		}
	}
	e->links_watched = 0;
}

int links_init(struct engine *e)
{
	int r = sd_event_add_time(
		e->loop, &e->accept_again, CLOCK_MONOTONIC, 0, TIMER_ACCURACY, on_accept_again, e);

	return r < 0 ? r : sd_event_source_set_enabled(e->accept_again, SD_EVENT_OFF);
}

void links_done(struct engine *e)
{
	while (e->links)
		link_free(e->links);
}

void links_watch(struct engine *e)
{
	nsec_t now = now_ns();

	if (now < e->links_watched + WATCH_INTERVAL)
		return;
	e->links_watched = now;
	for (struct link *l = e->links; l; l = l->next) {
		int left;

		if (l->spent)
			engine_must(gossip_link_waiting(e->gossip, now, l->handle, NSEC_NEVER));
		if (l->spent || !l->told_open || !l->n_unacknowledged ||
			ioctl(l->fd, SIOCOUTQ, &left) < 0)
			continue;
		if ((size_t)left < l->n_unacknowledged)
			l->waits_since = now;
		l->n_unacknowledged = (size_t)left;
		engine_must(gossip_link_waiting(e->gossip, now, l->handle, now - l->waits_since));
	}
}

void links_describe(const struct engine *e, struct overlay_snapshot *s)
{
	for (const struct link *l = e->links; l; l = l->next) {
		s->is_connected |= l->handle && !l->connecting;
		if (l->n_unacknowledged && e->links_watched >= l->waits_since + STUCK_AFTER &&
			s->n_stuck < ARRAY_SIZE(s->stuck))
			s->stuck[s->n_stuck++] = overlay_ip(&l->from);
	}
}
