/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/outlier/observer.h"

#include <inttypes.h>
#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/node.h"
#include "agent/base/state_file.h"
#include "agent/readiness/outlier/walker.h"
#include "agent/readiness/ports/diag.h"

/*
 * vipd reads up to REPORTS_MAX of the kernel's reports of closed sockets, and then pauses for REST. So a busy node
 * reads a sample of at most 3,200 per second.
 */
#define REST (20 * NSEC_PER_MSEC)
#define REPORTS_MAX 64
/* All accept queues are read every QUEUES_PAUSE, and those that are not empty every QUEUE_PAUSE. */
#define QUEUES_PAUSE (500 * NSEC_PER_MSEC)
#define QUEUE_PAUSE (100 * NSEC_PER_MSEC)
/*
 * The accept queues are read this long after listeners.c has polled the same sockets, so that a queue which it has just
 * found empty needs no second query.
 */
#define QUEUES_LAG (2 * NSEC_PER_MSEC)
/* A search of the host's open connections may take milliseconds. Such searches may use 1/WALK_IDLE of the time. */
#define WALK_IDLE 100
/*
 * Searches for connections whose clients have given up are at least ABANDONED_PAUSE apart, and may use 1/ABANDONED_IDLE
 * of the time.
 */
#define ABANDONED_PAUSE NSEC_PER_SEC
#define ABANDONED_IDLE 200
/*
 * The least time between two updates of the list of clients whose failed requests do not count against a backend. Each
 * update is sent to all nodes.
 */
#define PEERS_PAUSE (10 * NSEC_PER_SEC)
/*
 * After a restart of vipd, the saved state of an accept queue is used only if the queue was read within this time.
 * Later the program may have emptied and filled it unseen.
 */
#define STORED_LASTS (3 * STATE_PACE)

struct observed {
	uint16_t port; /* The port at which this node itself reaches the backend. */
	struct ip_addr address;
	uint32_t task;
	bool here; /* The backend has one of the host's own addresses, not that of a container. */
	bool listens;
	/* A thread is searching this backend's open connections for one on which it has lately sent data. */
	bool awaits_walk;
	struct observation told;
	/* The earliest time to update the list of clients with failed requests in `told`, which other nodes get. */
	nsec_t peers_at;
	struct outlier_record record;
};

struct observer {
	const struct node *node;
	const struct listeners *listeners;
	void (*changed)(void *userdata);
	void *userdata;
	/* The netlink sockets for queries and for reports of closed sockets; negative if they could not be opened. */
	int diag, reports;
	struct walker *walker;
	sd_event_source *io, *rest, *timer;
	nsec_t timer_due;
	bool has_news; /* An observation has changed, and changed() has not been called yet. */
	/* When to read all accept queues next, and when those that are not empty. */
	nsec_t queues_at, queue_at;
	/* Limits the rate of searches of open connections: each advances this time by WALK_IDLE times its cost. */
	nsec_t walked;
	/* When to search next for connections whose clients have given up; 0 before the first search. */
	nsec_t abandoned_at;
	/* The processor time of the last search for abandoned connections. */
	nsec_t abandoned_cost;
	size_t n_abandoned;
	/* The connections whose clients had given up at the last search, sorted by socket cookie. */
	struct closed_socket *abandoned;
	size_t n;
	struct observed *list; /* The watched backends, sorted by cmp_observed(). */
	struct state_file *file;
	struct state_content stored; /* What the previous run of vipd has left in the state file. */
	/* How many valid entries the state file has. Each is for an accept queue that has long been stuck. */
	size_t n_saved;
	nsec_t saved_at;
};

static int cmp_port(const void *a, const void *b)
{
	return COMPARE(((const struct observed *)a)->port, ((const struct observed *)b)->port);
}

static int cmp_observed(const void *pa, const void *pb)
{
	const struct observed *a = pa, *b = pb;

	return cmp_port(a, b) ?: ip_addr_cmp(&a->address, &b->address) ?: COMPARE(a->task, b->task);
}

static struct observed key_of(const struct own_backend *b)
{
	return (struct observed){b->local_port, b->local_address, listener_task(b->task)};
}

/* --- remembering halted accept queues across a restart of vipd --- */

static const struct state_format queues_format = {.head = "vipd queues 1",
	.has_checksum = true,
	.loss = "after a restart of vipd, a backend that hangs gets clients again for 30 s"};

/* Returns the start of the backend's line in the state file. The caller frees it. */
static char *stored_key(const struct observed *b)
{
	char address[IP_ADDR_STRLEN];

	return xasprintf("%s %s %u %" PRIu32 " ", boot_id(), ip_addr_format(&b->address, address),
		b->port, b->task);
}

static bool is_halted(const struct observed *b)
{
	return outlier_queue_time(&b->record) == QUEUE_HALTED;
}

static void save_queues(struct observer *o, nsec_t now)
{
	size_t n = 0;
	char *text;

	for (size_t i = 0; i < o->n; i++)
		n += is_halted(&o->list[i]);
	if (n == o->n_saved && (n == 0 || now < o->saved_at + STATE_PACE))
		return;
	text = xstrdup("");
	for (const struct observed *b = o->list; b < o->list + o->n; b++)
		if (is_halted(b)) {
			AUTO_FREE char *key = stored_key(b);
			AUTO_FREE char *before = text;

			text = xasprintf("%s%s%" PRIu32 " %" PRIu64 " %" PRIu64 "\n", before, key,
				b->record.queue, b->record.queue_since, b->record.queue_seen);
		}
	state_file_save(o->file, text);
	o->n_saved = n;
	o->saved_at = now;
}

/*
 * Restores the backend's accept queue from the state file of the previous vipd, and returns whether that had a recent
 * entry. The line is overwritten in memory, so that it is used only once.
 */
static bool recall_queue(struct observer *o, struct observed *b, nsec_t now)
{
	AUTO_FREE char *key = stored_key(b);
	char *line = o->stored.bytes ? strstr(o->stored.bytes, key) : NULL, *at;
	struct outlier_record r = {0};

	if (!line)
		return false;
	*line = '#';
	r.queue = (uint32_t)strtoul(line + strlen(key), &at, 10);
	r.queue_since = strtoull(at, &at, 10);
	r.queue_seen = strtoull(at, NULL, 10);
	if (now - r.queue_seen > STORED_LASTS)
		return false;
	b->record = r;
	o->n_saved++;
	return true;
}

/* --- decisions ---------------------------------------------------------------- */

static bool known_answer(void *has_sent, nsec_t within)
{
	return *(bool *)has_sent;
}

static bool needs_walk(const struct observed *b)
{
	return b->here && b->record.decide_at;
}

/*
 * Returns when the next decision about the backend is due. One that needs a search of the open connections waits until
 * the walker thread is free, and until such searches are at most a second over their time budget.
 */
static nsec_t deadline_of(const struct observer *o, const struct observed *b)
{
	if (!needs_walk(b))
		return outlier_deadline(&b->record);
	if (walker_is_busy(o->walker))
		return UINT64_MAX;
	return MAX(outlier_deadline(&b->record), o->walked - MIN(o->walked, NSEC_PER_SEC));
}

/* Copies the addresses of the clients whose requests have failed into b->told. Returns whether they have changed. */
static bool update_peers(struct observed *b, nsec_t now)
{
	struct ip_addr peers[CLIENTS_MAX] = {0};
	size_t n = outlier_peers(&b->record, now, peers);

	if (n == b->told.n_peers && memcmp(peers, b->told.peers, sizeof(peers)) == 0)
		return false;
	memcpy(b->told.peers, peers, sizeof(peers));
	b->told.n_peers = n;
	b->peers_at = now + PEERS_PAUSE;
	return true;
}

/*
 * Updates b->told, which other nodes are told, from the backend's record. Returns whether the change is worth a
 * message; an accept queue that only fills and empties is not. While the backend is reported as failing, the listed
 * clients stay those that caused it.
 */
static bool observe(struct observed *b, nsec_t now)
{
	enum conduct conduct = outlier_get(&b->record, now);
	enum queue_time queue = outlier_queue_time(&b->record);
	bool strangers = outlier_has_strangers(&b->record, now);
	bool changed = conduct != b->told.conduct || strangers != b->told.strangers ||
		       (queue == QUEUE_HALTED) != (b->told.queue == QUEUE_HALTED);

	if (conduct != b->told.conduct || (!b->record.failure && now >= b->peers_at))
		changed |= update_peers(b, now);
	b->told.conduct = conduct;
	b->told.queue = queue;
	b->told.strangers = strangers;
	return changed;
}

/* Updates the next deadline and the backend's observation after its record may have changed. Call tell() afterwards. */
static void follow_record(struct observer *o, struct observed *b, nsec_t now)
{
	o->timer_due = MIN(o->timer_due, deadline_of(o, b));
	o->has_news |= observe(b, now);
}

static void tell(struct observer *o)
{
	timer_at(o->timer, o->timer_due);
	if (!o->has_news)
		return;
	o->has_news = false;
	o->changed(o->userdata);
}

static void tick(struct observer *o, struct observed *b, nsec_t now)
{
	b->awaits_walk = needs_walk(b);
	if (b->awaits_walk)
		walker_start(o->walker, b->port, outlier_asks_since(&b->record, now));
	else
		outlier_tick(&b->record, now, known_answer, &(bool){false});
}

static void decide(struct observer *o, nsec_t now)
{
	o->timer_due = o->n ? MIN(o->queues_at, o->queue_at) : UINT64_MAX;
	for (struct observed *b = o->list; b < o->list + o->n; b++) {
		if (deadline_of(o, b) <= now)
			tick(o, b, now);
		follow_record(o, b, now);
	}
	if (o->n && now >= o->abandoned_at && !walker_is_busy(o->walker))
		walker_start(o->walker, 0, 0);
	tell(o);
}

/* --- connections that end ------------------------------------------------------- */

/*
 * Counts a closed socket for the backends with its address and port. If the kernel has forgotten the address, a socket
 * of the host counts for all the host's backends at that port, and a container's socket counts only if just one
 * container has that port.
 */
static void take_report(struct observer *o, const struct closed_socket *s, nsec_t now)
{
	const struct observed key = {.port = s->port};
	size_t first = array_lower_bound(o->list, o->n, sizeof(key), &key, cmp_port), end = first;
	size_t n_containers = 0;

	for (; end < o->n && o->list[end].port == s->port; end++)
		n_containers += !o->list[end].here;
	for (struct observed *b = o->list + first; b < o->list + end; b++)
		if (b->here != s->elsewhere &&
			(s->address.family ? ip_addr_equal(&s->address, &b->address)
					   : b->here || n_containers == 1)) {
			outlier_ended(&b->record, &s->close, now);
			follow_record(o, b, now);
		}
}

static int cmp_cookie(const void *a, const void *b)
{
	return COMPARE(((const struct closed_socket *)a)->cookie,
		((const struct closed_socket *)b)->cookie);
}

static bool has_counted(const struct observer *o, const struct closed_socket *s)
{
	return s->close.kind != CLOSE_ANSWERED &&
	       array_find(o->abandoned, o->n_abandoned, sizeof(*s), s, cmp_cookie);
}

/*
 * Counts the newly found connections whose clients have given up as failures. A program in a deadlock closes no socket,
 * so only this search reveals it. The first search counts nothing, because what it finds may be very old.
 */
static void take_abandoned(struct observer *o, const struct walk *walk, nsec_t now)
{
	struct closed_socket *list = walk->abandoned;
	size_t n = array_sort_unique(list, walk->n_abandoned, sizeof(*list), cmp_cookie);
	nsec_t cost = usual_cost(&o->abandoned_cost, walk->cost);

	for (size_t i = 0; i < n && o->n && o->abandoned_at; i++)
		if (!has_counted(o, &list[i]))
			take_report(o, &list[i], now);
	free(o->abandoned);
	o->abandoned = list;
	o->n_abandoned = n;
	/* Round down to the tick of the timer that started this search, so that the next one does not slip a tick. */
	o->abandoned_at = now - now % QUEUES_PAUSE + MAX(ABANDONED_PAUSE, ABANDONED_IDLE * cost);
}

static void take_sent(struct observer *o, const struct walk *walk, nsec_t now)
{
	o->walked = MAX(o->walked, now) + WALK_IDLE * walk->cost;
	for (struct observed *b = o->list; b < o->list + o->n; b++) {
		if (b->awaits_walk)
			outlier_tick(&b->record, now, known_answer, &(bool){walk->has_sent});
		b->awaits_walk = false;
	}
}

/*
 * Reads a batch of the kernel's reports of closed sockets, but not while the walker thread searches the open ones.
 * Otherwise a connection that ends just after the search saw it would count twice.
 */
static void read_reports(struct observer *o, nsec_t now)
{
	bool waits = walker_is_busy(o->walker);
	struct closed_socket s;
	int n = 0;

	for (; !waits && n < REPORTS_MAX && closed_sockets_next(o->reports, &s); n++)
		if (s.port && o->n && !has_counted(o, &s))
			take_report(o, &s, now);
	(void)sd_event_source_set_enabled(o->io, waits || n ? SD_EVENT_OFF : SD_EVENT_ON);
	if (n == 0)
		return;
	timer_at(o->rest, now + REST);
	tell(o);
}

static int on_reports(sd_event_source *source, int fd, uint32_t revents, void *userdata)
{
	read_reports(userdata, now_ns());
	return 0;
}

static int on_rested(sd_event_source *source, uint64_t usec, void *userdata)
{
	read_reports(userdata, now_ns());
	return 0;
}

static void on_walked(void *userdata, const struct walk *walk)
{
	struct observer *o = userdata;
	nsec_t now = now_ns();

	if (walk->port)
		take_sent(o, walk, now);
	else
		take_abandoned(o, walk, now);
	if (o->io)
		read_reports(o, now);
	decide(o, now);
}

/* --- accept queues ---------------------------------------------------------------- */

/*
 * Records the length of the backend's accept queue. If the listener has gone, the backend's failures are forgotten, so
 * that the next process begins with a clean record.
 */
static void take_queue(struct observed *b, const struct diag_query *q, nsec_t now)
{
	if (b->listens && q->found != DIAG_LISTENER)
		b->record = (struct outlier_record){0};
	b->listens = q->found == DIAG_LISTENER;
	outlier_queue(&b->record, q->queue, now);
}

/* Returns whether listeners.c has just seen that the backend's accept queue is still empty, which saves a query. */
static bool stays_idle(const struct observer *o, const struct observed *b, nsec_t now)
{
	const struct service_key key = {b->address, b->port, IPPROTO_TCP};

	return b->listens && !b->record.queue &&
	       listeners_idle_at(o->listeners, &key) >= now - now % QUEUES_PAUSE;
}

static void look_at_queues(struct observer *o, bool all, nsec_t now)
{
	AUTO_FREE struct diag_query *queries = xcalloc(o->n + 1, sizeof(*queries));
	AUTO_FREE size_t *asked = xcalloc(o->n + 1, sizeof(*asked));
	size_t n = 0;

	for (size_t i = 0; i < o->n; i++) {
		const struct observed *b = &o->list[i];

		if (!b->here || !(all || b->record.queue) || stays_idle(o, b, now))
			continue;
		/* With SO_REUSEPORT the client's port selects the listener, so vary it to sample them all. */
		queries[n] = (struct diag_query){.protocol = IPPROTO_TCP,
			.address = b->address,
			.port = b->port,
			.client_port = (uint16_t)(now / NSEC_PER_MSEC)};
		asked[n++] = i;
	}
	o->queue_at = UINT64_MAX;
	if (o->diag < 0 || diag_ask(o->diag, queries, n) < 0)
		return;
	for (size_t i = 0; i < n; i++) {
		take_queue(&o->list[asked[i]], &queries[i], now);
		if (queries[i].queue)
			o->queue_at = now + QUEUE_PAUSE;
	}
}

static int on_time(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct observer *o = userdata;
	nsec_t now = now_ns();
	bool all = now >= o->queues_at;

	if (all)
		o->queues_at = listeners_next_round(now, QUEUES_PAUSE) + QUEUES_LAG;
	if (all || now >= o->queue_at)
		look_at_queues(o, all, now);
	save_queues(o, now);
	decide(o, now);
	return 0;
}

/* --- the list of watched backends --- */

void observer_watch(struct observer *o, const struct own_backend *list, size_t n_list)
{
	struct observed *fresh = xcalloc(n_list + 1, sizeof(*fresh));
	AUTO_FREE uint16_t *ports = xcalloc(n_list + 1, sizeof(*ports));
	nsec_t now = now_ns();
	bool recalled = false;
	size_t n = 0;

	for (size_t i = 0; i < n_list; i++) {
		const struct observed key = key_of(&list[i]);
		const struct observed *old =
			array_find(o->list, o->n, sizeof(key), &key, cmp_observed);

		if (list[i].protocol != IPPROTO_TCP)
			continue;
		ports[n] = key.port;
		fresh[n] = old ? *old : key;
		recalled |= !old && recall_queue(o, &fresh[n], now);
		fresh[n++].here = node_owns(o->node, &key.address);
	}
	qsort(fresh, n, sizeof(*fresh), cmp_observed);
	free(o->list);
	o->list = fresh;
	o->n = n;
	/* Check the restored queues at once, so that this node's first report already shows a backend that hangs. */
	if (recalled) {
		look_at_queues(o, false, now);
		for (size_t i = 0; i < n; i++)
			(void)observe(&fresh[i], now);
	}
	if (o->reports >= 0)
		(void)closed_sockets_watch(o->reports, ports, n);
	if (n > 0 && !timer_is_on(o->timer)) {
		o->timer_due = now + QUEUES_PAUSE;
		timer_at(o->timer, o->timer_due);
	}
}

struct observation observer_get(const struct observer *o, const struct own_backend *b)
{
	const struct observed key = key_of(b);
	const struct observed *found = array_find(o->list, o->n, sizeof(key), &key, cmp_observed);

	return found && b->protocol == IPPROTO_TCP ? found->told : (struct observation){0};
}

struct observer *observer_new(sd_event *loop, const struct node *node,
	const struct listeners *listeners, const char *state_dir, void (*changed)(void *userdata),
	void *userdata)
{
	struct observer *o = xcalloc(1, sizeof(*o));
	AUTO_FREE char *path = xasprintf("%s/queues", state_dir);

	*o = (struct observer){.node = node,
		.listeners = listeners,
		.changed = changed,
		.userdata = userdata,
		.file = state_file_new(&queues_format, path),
		.diag = diag_open(),
		.reports = closed_sockets_open(),
		.walker = walker_new(loop, on_walked, o),
		.rest = loop_timer(loop, on_rested, o),
		.timer = loop_timer(loop, on_time, o)};
	(void)state_file_read(o->file, &o->stored);
	if (o->reports >= 0)
		o->io = loop_watch(loop, o->reports, on_reports, o);
	else
		log_warning("the kernel does not report closed sockets: %s; not noticing backends "
			    "of this node that do not answer",
			strerror(-o->reports));
	return o;
}

struct observer *observer_free(struct observer *o)
{
	if (!o)
		return NULL;
	walker_free(o->walker);
	sd_event_source_disable_unref(o->io);
	sd_event_source_disable_unref(o->rest);
	sd_event_source_disable_unref(o->timer);
	state_file_free(o->file);
	state_content_done(&o->stored);
	cleanup_close(&o->diag);
	cleanup_close(&o->reports);
	free(o->abandoned);
	free(o->list);
	free(o);
	return NULL;
}
