/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/checker.h"

#include <sys/param.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/readiness/outlier/observer.h"
#include "agent/readiness/ports/probe.h"
#include "agent/readiness/outlier/reach.h"
#include "agent/readiness/outlier/udp_reach.h"
#include "ipvs/netconf.h"

/* Up to this many backends are probed even if no client of this node uses them. */
#define PROBED_ALWAYS 100
/* With the overlay, most nodes report their own backends soon after a start. Only the others are probed. */
#define PROBE_AFTER (2 * NSEC_PER_SEC)
/* While some are probed already, a new one likely has no vipd either. The choice then waits this long for each backend. */
#define PROBE_AFTER_EACH (20 * NSEC_PER_USEC)

/* Ports of this node that are checked. The report has room for so many, even if each has its own IPv6 address. */
#define WATCHED_MAX 1800
/* Results of probes make vipd judge all backends again. So it collects them, for this long per backend of the table. */
#define PROBES_PAUSE (2 * NSEC_PER_USEC)
/* After changes were told, the next ones are collected for as long as that took, up to this time. So ports that keep
 * opening and closing leave time for other work. */
#define REST_MAX (100 * NSEC_PER_MSEC)

/* Backends on other nodes that nobody reports. Several may have one port. */
struct untold {
	size_t n;
	struct listener *list;
};

struct checker {
	struct cluster *cluster;
	struct facts *facts;
	const struct node *node;
	struct checker_handler handler;
	struct readiness *readiness;
	struct listeners *listeners;
	struct observer *observer;
	struct reach *reach;
	struct udp_reach *udp_reach;
	bool blind; /* these three are turned off */
	size_t n_watched;
	struct own_backend *watched; /* texts are the table's */
	size_t n_checks;
	struct backend_check *checks; /* sorted by cmp_check() */
	size_t n_tasks;
	struct own_task *tasks;
	struct ports own;
	struct {
		const char *zone; /* NULL: nobody follows */
		void (*changed)(void *userdata);
		void *userdata;
		sd_event_source *soon;
	} follower;
	bool keeps_proxies;
	bool has_table;
	bool starting, lacking; /* no table before this one had the services; nor has this one */
	bool crowded; /* this node has more than WATCHED_MAX */
	struct probes *probes;
	struct untold untold; /* The backends that are probed, sorted by listener_cmp(). */
	struct ports probed;
	size_t n_backends; /* of the table */
	size_t n_nodes;    /* agents of the table */
	size_t n_in_use;
	struct service_key *in_use; /* VIPs with connections from here; sorted */
	sd_event_source *probe;     /* when to choose which backends to probe */
	sd_event_source *results;   /* when to take those of the probes */
	sd_event_source *timer;     /* readiness_tick() */
	sd_event_source *tell;      /* changes of one turn of the loop are told together */
	nsec_t since;               /* the first of them */
	nsec_t rest_until;          /* they are not told before */
};

struct judge_options checker_judge_options(const struct config *config)
{
	struct judge_options o = {
		.ports_ignored = !config->check_listening, .drain_timeout = config->drain_timeout};

	if (strcmp(config->eject_failing, "no") == 0)
		o.eject = EJECT_NO;
	else if (o.ports_ignored || strcmp(config->eject_failing, "report") == 0)
		o.eject = EJECT_REPORT;
	return o;
}

struct readiness *checker_readiness(struct checker *c)
{
	return c->readiness;
}

const struct listeners *checker_listeners(const struct checker *c)
{
	return c->listeners;
}

unsigned int checker_container_families(const struct checker *c)
{
	unsigned int families = 0;

	for (size_t i = 0; i < c->n_watched; i++)
		if (!ip_addr_equal(&c->watched[i].address, &c->watched[i].local_address))
			families |= netconf_bit(c->watched[i].address.family);
	return families;
}

/* --- telling the daemon ---------------------------------------------------- */

static void choose_soon(struct checker *c);

static void tell_soon(struct checker *c, nsec_t since)
{
	if (c->since)
		return;
	c->since = since;
	timer_at(c->tell, c->rest_until);
}

/* Something was learned. */
static void learned(struct checker *c, nsec_t since)
{
	timer_at(c->timer, readiness_deadline(c->readiness));
	if (readiness_take_untold_changed(c->readiness))
		choose_soon(c);
	if (readiness_has_changed(c->readiness))
		tell_soon(c, since);
}

static int on_tell(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct checker *c = userdata;
	nsec_t since = c->since, begun = now_ns();

	c->since = 0;
	c->handler.changed(c->handler.userdata, since);
	c->rest_until = now_ns() + MIN(now_ns() - begun, REST_MAX);
	return 0;
}

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct checker *c = userdata;
	nsec_t now = now_ns();

	readiness_tick(c->readiness, now);
	learned(c, now);
	return 0;
}

/* --- this node's own backends ---------------------------------------------- */

static int cmp_word(const void *a, const void *b)
{
	return port_word_cmp(a, b);
}

/* A task that listened before has stopped; another one has not begun yet. */
static enum port_state state_of(
	const struct ports *before, const struct port_word *word, enum listening listening)
{
	const struct port_word *old = ports_find(before, word);

	switch (listening) {
	case LISTENING_UNKNOWN:
		return PORT_UNKNOWN;
	case LISTENING_YES:
		return PORT_LISTENING;
	case LISTENING_FULL:
		return PORT_FULL;
	case LISTENING_NO:
		break;
	}
	return !old || old->state == PORT_UNKNOWN || old->state == PORT_NOT_YET ? PORT_NOT_YET
										: PORT_STOPPED;
}

/* Converts a list of listeners to a report. `before` is the last one. */
static struct ports ports_of(const struct listener *list, size_t n, const struct ports *before)
{
	struct ports p = {.n = n, .words = xcalloc(n, sizeof(*p.words))};

	for (size_t i = 0; i < n; i++) {
		struct port_word *w = &p.words[i];

		*w = (struct port_word){.address = list[i].address,
			.port = list[i].port,
			.protocol = list[i].protocol,
			.diverted = list[i].diverted,
			.mapped = list[i].mapped,
			.task = list[i].task,
			.loopback = list[i].loopback,
			.since = (uint64_t)list[i].since / NSEC_PER_USEC};
		w->state = state_of(before, w, list[i].state);
	}
	if (p.n)
		qsort(p.words, p.n, sizeof(*p.words), cmp_word);
	p.n = 0;
	for (size_t i = 0; i < n; i++)
		if (p.n == 0 || port_word_cmp(&p.words[p.n - 1], &p.words[i]) != 0)
			p.words[p.n++] = p.words[i];
	return p;
}

static int cmp_check(const void *a, const void *b)
{
	const struct backend_check *x = a, *y = b;
	int c = COMPARE(x->task, y->task);

	if (c == 0)
		c = COMPARE(x->port, y->port);
	return c ? c : COMPARE(x->protocol, y->protocol);
}

/* Corrects what is said of the ports that listen by what their checks say. */
static void apply_checks(const struct checker *c, struct ports *p)
{
	size_t n = 0;

	for (size_t i = 0; i < p->n; i++) {
		struct port_word w = p->words[i];
		const struct backend_check key = {
			.task = w.task, .port = w.port, .protocol = w.protocol};
		const struct backend_check *k =
			port_state_rank(w.state) == 0
				? NULL
				: array_find(c->checks, c->n_checks, sizeof(key), &key, cmp_check);

		if (k && !k->known)
			continue;
		if (k && !k->healthy) {
			w.state = PORT_UNHEALTHY;
			w.since = k->since;
		}
		w.unclear = k && k->unclear;
		p->words[n++] = w;
	}
	p->n = n;
}

static int cmp_task(const void *task, const void *id)
{
	return COMPARE(((const struct own_task *)task)->id, *(const uint32_t *)id);
}

static void apply_tasks(const struct checker *c, struct ports *p)
{
	for (struct port_word *w = p->words; w < p->words + p->n; w++) {
		const struct own_task *t =
			array_find(c->tasks, c->n_tasks, sizeof(*t), &w->task, cmp_task);

		w->agent = t ? t->word : AGENT_UNASKED;
		if (t && t->before_boot && w->state == PORT_UNKNOWN)
			w->state = PORT_STOPPED;
	}
}

/* The first peer of each backend comes first, then the second one, and so on: the document has room for few. */
static void add_peers(struct ports *p, const struct observation *seen)
{
	for (size_t k = 0; k < CLIENTS_MAX; k++)
		for (size_t i = 0; i < p->n; i++)
			if (k < seen[i].n_peers)
				*ARRAY_ADD(p->peers, p->n_peers) = (struct failed_peer){
					p->words[i].task, p->words[i].port, seen[i].peers[k]};
}

static void apply_conduct(const struct checker *c, struct ports *p)
{
	AUTO_FREE struct observation *seen = xcalloc(p->n + 1, sizeof(*seen));

	for (size_t i = 0; i < c->n_watched; i++) {
		const struct own_backend *b = &c->watched[i];
		const struct port_word key = {
			b->address, b->port, b->protocol, .task = listener_task(b->task)};
		const struct port_word *found = ports_find(p, &key);
		const struct observation o = observer_get(c->observer, b);
		struct port_word *w = found ? &p->words[found - p->words] : NULL;

		/* Other nodes do not come to a socket that a DNAT rule hides. */
		if (!w || port_state_refuses(w->state) ||
			(w->diverted && o.conduct == CONDUCT_STUCK))
			continue;
		seen[w - p->words] = o;
		w->conduct = o.conduct;
		w->strangers = o.strangers;
		if (!w->diverted && (w->state == PORT_FULL || o.conduct == CONDUCT_STUCK ||
					    o.queue == QUEUE_HALTED))
			w->queue = o.queue;
	}
	add_peers(p, seen);
}

static void tell_others(const struct checker *c)
{
	static uint8_t bytes[DOCUMENT_BYTES_MAX];
	int r = facts_set(
		c->facts, CHECKER_DOCUMENT, bytes, ports_encode(&c->own, bytes, sizeof(bytes)));

	if (r < 0)
		log_warning("cannot tell other nodes which backends listen here: %s", facts_error_text(r));
}

static struct service_key target_of(const struct checker *c, const struct listener *l)
{
	if (c->keeps_proxies && l->protocol == IPPROTO_TCP && l->diverted && (!l->mapped || l->state == LISTENING_NO))
		return (struct service_key){l->address, l->port, l->protocol};
	return l->target;
}

bool checker_find_target(const struct checker *c, const struct service_key *port, struct service_key *ret)
{
	const struct listener *l = listeners_find(c->listeners, port);

	if (l)
		*ret = target_of(c, l);
	return l;
}

void checker_keep_proxies(struct checker *c, bool keep)
{
	if (keep != c->keeps_proxies && c->follower.zone)
		timer_at(c->follower.soon, 0);
	c->keeps_proxies = keep;
}

/* Whether this node's kernel would send to where the backend is not. Until the table has followed a target, a socket at the
 * port is not trusted. After a start it is: it may be a proxy through which an earlier vipd has sent. */
static bool is_missed(
	const struct checker *c, const struct own_backend *b, const struct listener *l)
{
	const struct service_key port = {b->address, b->port, b->protocol},
				 local = {b->local_address, b->local_port, b->protocol},
				 target = target_of(c, l);

	if (b->follows && l->target.port && l->state == LISTENING_NO)
		return true; /* another container may get that address */
	if (b->follows && target.port && !c->starting)
		return !service_key_equal(&local, &target);
	return l->mapped && service_key_equal(&local, &port);
}

/* For a container without IPv6, docker-proxy takes the connections of IPv6 and passes them on. If no runtime tells of the
 * container, the same port shows it in IPv4. */
static bool is_closed_behind(
	const struct checker *c, const struct own_backend *b, const struct listener *l)
{
	const struct listener *four = listeners_find(
		c->listeners, &(struct service_key){c->node->address, b->port, b->protocol});

	return b->address.family == AF_INET6 && node_owns(c->node, &b->local_address) &&
	       !l->diverted && four && four->diverted && four->state == LISTENING_NO;
}

/* What is known of each watched backend: several services may have one port. The caller frees. */
static struct listener *list_own(const struct checker *c, size_t *ret_n)
{
	size_t n = 0;
	struct listener *list = xcalloc(c->n_watched + 1, sizeof(*list));

	for (size_t i = 0; i < c->n_watched; i++) {
		const struct own_backend *b = &c->watched[i];
		const struct listener *l = listeners_find(
			c->listeners, &(struct service_key){b->address, b->port, b->protocol});

		if (!l)
			continue;
		list[n] = *l;
		list[n].mapped = is_missed(c, b, l);
		if (is_closed_behind(c, b, l))
			list[n].state = LISTENING_NO;
		list[n++].task = listener_task(b->task);
	}
	*ret_n = n;
	return list;
}

/* Tells the other nodes first, because that takes longer. */
static void take_own(struct checker *c)
{
	AUTO_FREE struct listener *list = NULL;
	struct ports ports;
	size_t n;

	if (!c->has_table)
		return;
	list = list_own(c, &n);
	ports = ports_of(list, n, &c->own);
	apply_tasks(c, &ports);
	apply_checks(c, &ports);
	apply_conduct(c, &ports);
	ports.life = cluster_incarnation(c->cluster);
	ports_done(&c->own);
	c->own = ports;
	tell_others(c);
	readiness_set_own_peers(c->readiness, c->own.peers, c->own.n_peers);
	readiness_set_own(c->readiness, c->own.words, c->own.n, now_ns());
	if (c->follower.zone)
		timer_at(c->follower.soon, 0);
}

static int on_own_changed(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct checker *c = userdata;

	c->follower.changed(c->follower.userdata);
	return 0;
}

void checker_follow_own(
	struct checker *c, const char *zone, void (*changed)(void *userdata), void *userdata)
{
	c->follower.zone = zone;
	c->follower.changed = changed;
	c->follower.userdata = userdata;
}

void checker_set_checks(struct checker *c, const struct backend_check *list, size_t n)
{
	nsec_t now = now_ns();

	c->checks = xrealloc(c->checks, n + 1, sizeof(*list));
	if (n)
		memcpy(c->checks, list, n * sizeof(*list));
	qsort(c->checks, n, sizeof(*list), cmp_check);
	c->n_checks = n;
	take_own(c);
	learned(c, now);
}

static void on_listeners(void *userdata)
{
	struct checker *c = userdata;
	nsec_t now = now_ns();

	take_own(c);
	learned(c, now);
}

void checker_set_tasks(struct checker *c, const struct own_task *list, size_t n)
{
	bool same = n == c->n_tasks;

	for (size_t i = 0; same && i < n; i++)
		same = list[i].id == c->tasks[i].id && list[i].word == c->tasks[i].word &&
		       list[i].before_boot == c->tasks[i].before_boot;
	if (same)
		return;
	c->tasks = array_assign(c->tasks, list, c->n_tasks = n, sizeof(*list));
	on_listeners(c);
}

struct watching {
	struct checker *checker;
	struct strset seen;
};

/* Each only once: a port can be behind a thousand VIPs. */
static void add_watched(void *userdata, uint8_t protocol, const struct vip_backend *b)
{
	struct watching *w = userdata;
	struct checker *c = w->checker;
	const struct __attribute__((packed)) {
		struct ip_addr address;
		uint8_t protocol;
		uint16_t port;
		uint32_t task;
	} key = {b->address, protocol, b->port, listener_task(b->task)};
	const struct container_port *behind = &notes_or_none(b->notes)->container;
	bool by_six = b->address.family == AF_INET6 && behind->address6.family;

	if (options_or_none(b->options)->elsewhere ||
		strset_add(&w->seen, &key, sizeof(key)) < c->n_watched)
		return;
	*ARRAY_ADD(c->watched, c->n_watched) = (struct own_backend){
		.protocol = protocol,
		.address = b->address,
		.local_address = b->local_address,
		.port = b->port,
		.local_port = b->local_port,
		.task = b->task,
		.follows = vip_backend_is_service(b, c->follower.zone),
		.container = by_six ? behind->address6 : behind->address,
		.container_port = behind->port,
	};
}

/* Keeps the first port of each task, then the second one, and so on. So no task can crowd out another. */
static void limit_watched(struct checker *c, struct arena *arena)
{
	size_t *n_ports = arena_array(arena, c->n_watched, sizeof(size_t)); /* by task */
	size_t *round = arena_array(arena, c->n_watched, sizeof(size_t));   /* by port */
	size_t *room = arena_array(arena, c->n_watched, sizeof(size_t));    /* by round */
	size_t n = 0;
	struct strset tasks;

	strset_init(&tasks, arena);
	for (size_t i = 0; i < c->n_watched; i++) {
		round[i] = n_ports[strset_number(&tasks, c->watched[i].task)]++;
		room[round[i]]++;
	}
	strset_done(&tasks);
	for (size_t i = 0, left = WATCHED_MAX; i < c->n_watched; i++) {
		room[i] = room[i] < left ? room[i] : left;
		left -= room[i];
	}
	for (size_t i = 0; i < c->n_watched; i++)
		if (room[round[i]] > 0) {
			room[round[i]]--;
			c->watched[n++] = c->watched[i];
		}
	c->n_watched = n;
}

static void watch_own(struct checker *c)
{
	struct watching w = {c};

	strset_init(&w.seen, arena_new());
	c->n_watched = 0;
	for (size_t i = 0; i < c->node->n_own; i++)
		readiness_each_backend(c->readiness, &c->node->own[i], add_watched, &w);
	if (c->n_watched > WATCHED_MAX && !c->crowded)
		log_warning("the backends on this node have %zu ports; checking %d of them, and "
			    "assuming that the others listen",
			c->n_watched, WATCHED_MAX);
	c->crowded = c->n_watched > WATCHED_MAX;
	if (c->crowded)
		limit_watched(c, w.seen.arena);
	arena_free(w.seen.arena);
	strset_done(&w.seen);
	listeners_watch(c->listeners, c->watched, c->n_watched);
	observer_watch(c->observer, c->watched, c->blind ? 0 : c->n_watched);
	take_own(c);
}

/* --- others', where nobody speaks for them ---------------------------------- */

static void add_untold(void *untold, const struct vip *vip, const struct vip_backend *b)
{
	struct untold *u = untold;

	*ARRAY_ADD(u->list, u->n) = (struct listener){.protocol = vip->key.protocol,
		.address = b->address,
		.port = b->port,
		.task = listener_task(b->task)};
}

static int cmp_listener(const void *a, const void *b)
{
	return listener_cmp(a, b);
}

/* Returns what the probe of the backend's port has found, or NULL. */
static const struct listener *find_result(const struct checker *c, const struct listener *backend)
{
	size_t n;
	const struct listener *results = probes_list(c->probes, &n);

	return array_find(results, n, sizeof(*results), backend, cmp_listener);
}

/* A port has one probe, whose result counts for all backends at that port. */
static void take_probed(struct checker *c)
{
	nsec_t now = now_ns();
	size_t n = 0;
	AUTO_FREE struct listener *list = xcalloc(c->untold.n + 1, sizeof(*list));
	struct ports ports;

	for (size_t i = 0; i < c->untold.n; i++) {
		const struct listener *result = find_result(c, &c->untold.list[i]);

		if (!result)
			continue;
		list[n] = *result;
		list[n++].task = c->untold.list[i].task;
	}
	ports = ports_of(list, n, &c->probed);
	ports_done(&c->probed);
	c->probed = ports;
	readiness_set_probed(c->readiness, ports.words, ports.n, now);
	learned(c, now);
}

static int on_results(sd_event_source *s, uint64_t usec, void *userdata)
{
	take_probed(userdata);
	return 0;
}

static void on_probes(void *userdata)
{
	struct checker *c = userdata;

	if (!timer_is_on(c->results))
		timer_at(c->results, now_ns() + c->n_backends * PROBES_PAUSE);
}

static bool is_far(void *userdata, const struct ip_addr *address)
{
	const struct checker *c = userdata;

	return cluster_is_far(c->cluster, address);
}

/* Probes each port of c->untold once. A probe with another task starts anew, so it keeps its task for as long as any
 * backend stays that has its result. */
static void watch_untold(struct checker *c)
{
	size_t n = 0;
	AUTO_FREE struct listener *list = xcalloc(c->untold.n + 1, sizeof(*list));

	for (size_t i = 0; i < c->untold.n; i++) {
		const struct listener *b = &c->untold.list[i], *result = find_result(c, b);
		const struct port_word key = {b->address, b->port, b->protocol, .task = b->task};

		if (n == 0 || listener_cmp(&list[n - 1], b) != 0)
			list[n++] = *b;
		if (result && ports_find(&c->probed, &key))
			list[n - 1].task = result->task;
	}
	probes_watch(c->probes, list, n, c->n_nodes);
}

/* On an unreachable agent only a probe shows that a task has ended. */
static void choose_probed(struct checker *c)
{
	struct untold u = {0};

	readiness_each_untold(c->readiness, PROBED_ALWAYS + 1, add_untold, &u);
	if (u.n > PROBED_ALWAYS) {
		u.n = 0;
		readiness_each_untold_of(c->readiness, c->in_use, c->n_in_use, add_untold, &u);
	}
	if (u.n)
		qsort(u.list, u.n, sizeof(*u.list), cmp_listener);
	free(c->untold.list);
	c->untold = u;
	watch_untold(c);
	if (c->probed.n > 0)
		take_probed(c); /* old results are not valid any more */
}

static int on_probe_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	choose_probed(userdata);
	return 0;
}

/* The backends to be probed may have changed. */
static void choose_soon(struct checker *c)
{
	bool alone = cluster_off(c->cluster);
	nsec_t after = c->untold.n ? MIN(c->n_backends * PROBE_AFTER_EACH, PROBE_AFTER) : PROBE_AFTER;

	if (alone || !timer_is_on(c->probe))
		timer_at(c->probe, now_ns() + (alone ? 0 : after));
}

static bool is_used(const struct service *svc)
{
	for (size_t i = 0; i < svc->n_destinations; i++)
		if (svc->destinations[i].n_active || svc->destinations[i].n_inactive)
			return true;
	return false;
}

void checker_set_kernel(struct checker *c, const struct kernel_state *have)
{
	size_t n = 0;

	c->in_use = xrealloc(c->in_use, have->n_services, sizeof(*c->in_use));
	for (size_t i = 0; i < have->n_services; i++)
		if (is_used(have->services[i]))
			c->in_use[n++] = have->services[i]->key;
	c->n_in_use = n;
	choose_soon(c);
}

/* --- backends that fail while they listen ------------------------------------ */

const struct unreachable *checker_unreachable(const struct checker *c, size_t *ret_n)
{
	return reach_list(c->reach, ret_n);
}

static void on_reach(void *userdata)
{
	struct checker *c = userdata;
	nsec_t now = now_ns();
	size_t n;
	const struct unreachable *tcp = reach_list(c->reach, &n);
	AUTO_FREE struct unreachable *list = array_assign(NULL, tcp, n, sizeof(*tcp));

	udp_reach_add(c->udp_reach, &list, &n);
	readiness_set_unreachable(c->readiness, list, n, now);
	learned(c, now);
}

void checker_set_traffic(struct checker *c, const struct traffic_table *before,
	const struct traffic_table *now, const struct kernel_state *ours)
{
	reach_counted(c->reach, before, c->blind ? NULL : now, ours, c->readiness);
	udp_reach_counted(c->udp_reach, before, c->blind ? NULL : now);
}

void checker_set_options(struct checker *c, struct judge_options options)
{
	bool was_blind = c->blind;

	readiness_set_options(c->readiness, options, now_ns());
	c->blind = options.eject == EJECT_NO;
	if (c->has_table && c->blind != was_blind)
		watch_own(c);
	learned(c, now_ns());
}

/* --- what happens ---------------------------------------------------------- */

void checker_set_table(struct checker *c, const struct readiness_table *table)
{
	c->starting = !c->has_table || c->lacking;
	c->lacking = c->starting && table->table->lacks & TABLE_SERVICES;
	c->has_table = true;
	c->n_backends = vip_table_count_backends(table->table);
	c->n_nodes = table->table->n_agents;
	readiness_set_table(c->readiness, table, now_ns());
	watch_own(c);
	timer_at(c->timer, readiness_deadline(c->readiness));
	if (readiness_take_untold_changed(c->readiness))
		choose_soon(c);
}

void checker_set_maintenance(struct checker *c, const struct maintenance *m)
{
	nsec_t now = now_ns();

	readiness_set_maintenance(c->readiness, m, now);
	learned(c, now);
	tell_soon(c, now); /* the pools of a node follow its drain, also if it has no backends */
}

void checker_roles_changed(struct checker *c)
{
	readiness_roles_changed(c->readiness);
	learned(c, now_ns());
}

void checker_node_moved(struct checker *c)
{
	nsec_t now = now_ns();

	if (!c->has_table)
		return;
	readiness_refresh(c->readiness, now);
	watch_own(c);
	learned(c, now);
}

static void on_opened(void *userdata)
{
	take_own(userdata); /* the report contains the incarnation */
}

static void on_status(
	void *userdata, const struct overlay_node *node, enum gossip_status before, nsec_t since)
{
	struct checker *c = userdata;
	nsec_t now = now_ns();

	for (size_t i = 0; before == GOSSIP_STATUS_DOWN && i < node->n_addresses; i++)
		reach_forget(c->reach, &node->addresses[i]);
	readiness_node_changed(c->readiness, node, now);
	learned(c, now);
	/* If it has rebooted, its ports are closed. */
	if (before == GOSSIP_STATUS_DOWN && liveness_only_host_answers(node->status))
		timer_at(c->probe, now);
}

static void on_moved(void *userdata, const struct overlay_node *node)
{
	struct checker *c = userdata;
	nsec_t now = now_ns();

	readiness_node_changed(c->readiness, node, now);
	learned(c, now);
}

static void on_healths(void *userdata, nsec_t since)
{
	struct checker *c = userdata;
	size_t n;
	const struct node_health *list = liveness_healths(cluster_liveness(c->cluster), &n);

	readiness_set_healths(c->readiness, list, n, now_ns());
	learned(c, since);
}

static void on_self(void *userdata, enum gossip_self self, const char *text)
{
	struct checker *c = userdata;
	nsec_t now = now_ns();

	on_healths(c, now);
	readiness_refresh(c->readiness, now);
	learned(c, now);
}

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct checker *c = userdata;
	nsec_t now = now_ns();
	const uint8_t *bytes;
	size_t n;

	if (strcmp(key, CHECKER_DOCUMENT) != 0 || node == cluster_id(c->cluster))
		return;
	bytes = facts_get(c->facts, node, key, &n);
	if (readiness_set_document(c->readiness, node, bytes, n, now) < 0)
		log_debug("node %016llx: cannot read its report about its backends",
			(unsigned long long)node);
	learned(c, now);
}

/* --- life ------------------------------------------------------------------ */

struct checker *checker_new(sd_event *loop, struct cluster *cluster, struct facts *facts,
	const struct node *node, const char *state_dir, const struct checker_handler *handler)
{
	struct checker *c = xcalloc(1, sizeof(*c));
	const struct cluster_listener listener = {.opened = on_opened,
		.changed = on_healths,
		.status = on_status,
		.moved = on_moved,
		.self = on_self,
		.userdata = c};

	c->cluster = cluster;
	c->facts = facts;
	c->node = node;
	c->handler = *handler;
	c->readiness = readiness_new(cluster_liveness(cluster), node);
	c->timer = loop_timer(loop, on_time, c);
	c->probe = loop_timer(loop, on_probe_time, c);
	c->results = loop_timer(loop, on_results, c);
	c->tell = loop_timer(loop, on_tell, c);
	c->follower.soon = loop_timer(loop, on_own_changed, c);
	c->listeners = listeners_new(loop, state_dir, on_listeners, c);
	c->observer = observer_new(loop, node, c->listeners, state_dir, on_listeners, c);
	c->reach = reach_new(loop, on_reach, is_far, c);
	c->udp_reach = udp_reach_new(loop, cluster, node, c->readiness, on_reach, c);
	c->probes = probes_new(loop, on_probes, c);
	probes_mind_distance(c->probes, is_far, c);
	cluster_listen(cluster, &listener);
	facts_listen(facts, on_fact, c);
	return c;
}

struct checker *checker_free(struct checker *c)
{
	if (!c)
		return NULL;
	observer_free(c->observer);
	listeners_free(c->listeners);
	reach_free(c->reach);
	udp_reach_free(c->udp_reach);
	probes_free(c->probes);
	readiness_free(c->readiness);
	sd_event_source_disable_unref(c->timer);
	sd_event_source_disable_unref(c->tell);
	sd_event_source_disable_unref(c->follower.soon);
	sd_event_source_disable_unref(c->probe);
	sd_event_source_disable_unref(c->results);
	ports_done(&c->own);
	ports_done(&c->probed);
	free(c->untold.list);
	free(c->in_use);
	free(c->watched);
	free(c->checks);
	free(c->tasks);
	free(c);
	return NULL;
}
