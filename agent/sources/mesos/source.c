/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/mesos/source.h"

#include <sys/param.h>
#include <time.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/sources/mesos/report.h"
#include "agent/table/vip_keep.h"

/* A backend on an unreachable Mesos agent counts as ended if it does not answer for this long. A restart of its process
 * takes less. */
#define GONE_AFTER (10 * NSEC_PER_SEC)
/* How often vipd checks whether backends on unreachable agents have ended. */
#define UNREACHABLE_TICK (3 * NSEC_PER_SEC)
/* A node begins to poll after WAIT_MIN without a proof, unless its settings say later. It then has TIME_TO_POLL to find the
 * leader. The sum is the bound that docs/reference/times.md promises. */
#define WAIT_MIN (6 * NSEC_PER_SEC)
#define TIME_TO_POLL (5 * NSEC_PER_SEC)

/* --- the table of tasks ------------------------------------------------------- */

static struct source_content get_content(void *self)
{
	struct mesos_source *m = self;

	return (struct source_content){.table = vip_table_share(m->choice.table)};
}

static void arm_sync(struct mesos_source *m)
{
	timer_at(m->memory_sync_tick, memory_sync_deadline(m->sync));
}

/* Records, also on disk, that the table of Mesos' tasks is known to be current at this time. */
static void confirm(struct mesos_source *m)
{
	m->source.confirmed = m->memory.confirmed = (uint64_t)time(NULL);
	if (m->memory.table)
		memory_file_save(m->file, &m->memory);
}

/* Makes `fresh` the current table of tasks, and announces the change. Takes ownership of `fresh`. */
static void take(
	struct mesos_source *m, struct vip_table *fresh, enum knowledge knowledge, nsec_t since)
{
	fresh->serial = ++m->serial;
	vip_table_free(choice_take(&m->choice, fresh));
	m->memory.table = fresh;
	if (m->published || (m->choice.master && vip_table_has_unreachable(fresh)))
		timer_at(m->unreachable_tick, now_ns() + UNREACHABLE_TICK);
	else
		timer_at(m->unreachable_tick, UINT64_MAX);
	if (knowledge == KNOWLEDGE_COMPLETE)
		memory_sync_stop(m->sync);
	arm_sync(m);
	m->needs.handler.rebase(m->needs.handler.userdata);
	source_changed(&m->source, knowledge, since);
}

/* --- the table that is remembered over a restart ------------------------------ */

static void take_memory(struct mesos_source *m, struct memory *memory, enum knowledge knowledge)
{
	m->memory.stamp = memory->stamp;
	m->source.confirmed = m->memory.confirmed = memory->confirmed;
	take(m, memory->table, knowledge, now_ns());
}

static void on_synced(void *userdata, struct memory *newer)
{
	struct mesos_source *m = userdata;

	if (newer) {
		log_notice("table: no master has answered yet; a neighbour remembers %zu backends",
			vip_table_count_backends(newer->table));
		take_memory(m, newer, KNOWLEDGE_NEIGHBOURS);
		memory_file_save(m->file, &m->memory);
	} else if (m->source.knowledge == KNOWLEDGE_DISK) {
		source_changed(&m->source, KNOWLEDGE_NEIGHBOURS, now_ns());
	}
}

/* Returns whether to fetch a neighbour's saved table of Mesos' tasks. That is not needed while a new table is being
 * fetched from the publisher, the vipd beside the leading Mesos master. */
static bool wants_memory(void *userdata)
{
	struct mesos_source *m = userdata;
	struct publish_status s;

	return !publisher_status(m->publisher, &s) || !s.fetching ||
	       version_cmp(&s.have, &s.announced) >= 0;
}

static void send_sync(void *userdata, const struct peer_message *message)
{
	struct mesos_source *m = userdata;

	cluster_send(m->needs.cluster, message);
}

static bool on_message(void *userdata, const struct peer_message *message)
{
	struct mesos_source *m = userdata;
	bool taken = memory_sync_take(m->sync, now_ns(), (uint64_t)time(NULL), message);

	if (taken)
		arm_sync(m);
	return taken;
}

static void on_neighbours(void *userdata, const uint64_t *ids, size_t n)
{
	struct mesos_source *m = userdata;

	memory_sync_set_neighbours(m->sync, now_ns(), ids, n);
	arm_sync(m);
}

static int on_sync_tick(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct mesos_source *m = userdata;

	memory_sync_tick(m->sync, now_ns());
	arm_sync(m);
	return 0;
}

/* --- publishing --------------------------------------------------------------- */

/* Returns this node's status in distributing the table of VIPs among the nodes; all zeros if gossip is off. */
static struct publish_status published(const struct mesos_source *m)
{
	struct publish_status s = {0};

	(void)publisher_status(m->publisher, &s);
	return s;
}

static bool is_fit_to_publish(const struct mesos_source *m, const struct vip_table *whole)
{
	return m->own_from && whole && whole->tasks && whole->tasks->serial >= m->own_from;
}

/* Sends the tasks of `whole`, the table of all VIPs, to the other nodes if they come from the Mesos master on this node.
 * Call this while that master leads. Returns whether this node should use that master's tables, and not those that
 * another node still sends. */
static bool lead(struct mesos_source *m, const struct vip_table *whole)
{
	bool fit = is_fit_to_publish(m, whole);
	const struct feed_stats *feed = feed_stats(m->feed);
	bool used = publisher_lead(
		m->publisher, feed->last_success, feed->slowness, fit ? whole->tasks : NULL);
	struct publish_status s = published(m);

	if (fit && s.mode == PUBLISH_LEADING && whole->tasks == m->choice.table &&
		version_cmp(&s.have, &m->memory.stamp.version) > 0) {
		m->memory.stamp = (struct stamp){.version = s.have};
		memory_file_save(m->file, &m->memory);
	}
	return used;
}

/* --- unreachable agents ------------------------------------------------------- */

/* Returns whether a backend on an unreachable Mesos agent has ended. A host that takes part in vipd's gossip must be
 * down, or refuse connections to the port, for GONE_AFTER. For other hosts a silent port is enough, since nothing else
 * would show the end. */
static bool has_gone(void *userdata, const struct vip *vip, const struct vip_backend *b)
{
	const struct mesos_source *m = userdata;
	const struct liveness *hosts = cluster_liveness(m->needs.cluster);
	const struct node_health *health = liveness_health(hosts, &b->agent);
	struct backend_readiness port = readiness_find(checker_readiness(m->needs.checker), vip, b);
	bool answers = liveness_find(hosts, &b->agent)
			       ? !port_state_refuses(port.state)
			       : port.state == PORT_LISTENING || port.state == PORT_AWAITED;

	if (health && !health->reported_up)
		return now_ns() - health->since > GONE_AFTER;
	/* A port without a probe result has not ended. Its probes may begin only once its agent is unreachable. */
	if (!port.since)
		return false;
	return !answers && wall_age_us(port.since) > GONE_AFTER / NSEC_PER_USEC;
}

/* Returns whether to drop a backend that is missing in the table from the leading Mesos master's node. The backend
 * stays while its own Mesos agent lists it and it has not ended. After a network split, the master lacks the tasks of
 * the other side until their agents register again, which can take minutes. */
static bool is_not_vouched_for(void *userdata, const struct vip *vip, const struct vip_backend *b)
{
	const struct mesos_source *m = userdata;

	return !readiness_find(checker_readiness(m->needs.checker), vip, b).agent ||
	       has_gone(userdata, vip, b);
}

static bool is_kept_but_gone(
	struct mesos_source *m, const struct vip *vip, const struct vip_backend *b)
{
	if (m->published)
		return b->kept == KEPT_FORGOTTEN && is_not_vouched_for(m, vip, b);
	return b->kept >= KEPT_UNREACHABLE && has_gone(m, vip, b);
}

static bool has_any_gone(struct mesos_source *m, const struct vip_table *t)
{
	for (const struct vip *vip = t->vips; vip && vip < t->vips + t->n_vips; vip++)
		for (const struct vip_backend *b = vip->backends;
			b < vip->backends + vip->n_backends; b++)
			if (is_kept_but_gone(m, vip, b))
				return true;
	return t->pools && has_any_gone(m, t->pools);
}

/* Takes ownership of a table from the leading Mesos master's node. Returns it, or a copy that also has the backends
 * that the master has lost but their agents still list as running. */
static struct vip_table *keep_running(struct mesos_source *m, struct vip_table *published)
{
	const struct vip_keep_judge judge = {is_not_vouched_for, m, .new_master = true};
	struct vip_table *more =
		vip_table_keep_beside(published, m->choice.table, &m->needs.options, &judge);

	vip_table_free(m->published);
	m->published = more ? published : NULL;
	return more ?: published;
}

/* Gets a new table if a backend on an unreachable agent has ended, so that the backend is removed. Mesos sends no event
 * for that, so a subscription to the master's events is restarted to get the whole state. */
static int on_unreachable_tick(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct mesos_source *m = userdata;

	timer_at(s, now_ns() + UNREACHABLE_TICK);
	if (!(m->published || feed_stats(m->feed)->subscribed) || !has_any_gone(m, m->choice.table))
		return 0;
	if (m->published)
		take(m, keep_running(m, STEAL(m->published)), KNOWLEDGE_COMPLETE, now_ns());
	else
		feed_restart(m->feed);
	return 0;
}

/* Copies backends of the last table into `fresh` whose tasks may run although the master does not list them. If the
 * last table is from before vipd's start, no backend is tested for having ended (`judge` is NULL): its master is not
 * known, and its ports may not be probed yet. */
static void keep_backends(struct mesos_source *m, struct vip_table *fresh)
{
	const struct vip_keep_judge known = {
		.has_gone = has_gone,
		.userdata = m,
		.new_master = feed_stats(m->feed)->master != m->choice.master,
	};
	const struct vip_keep_judge *judge = source_is_remembered(&m->source) ? NULL : &known;
	const struct vip_table *old = m->choice.table;

	vip_table_keep(fresh, old, &m->needs.options, judge);
	if (fresh->pools) {
		vip_table_keep(fresh->pools, old ? old->pools : NULL, NULL, judge);
		/* Drop the agents from the table for HAProxy pools: only vip_table_keep() needs them. */
		fresh->pools->n_agents = 0;
	}
}

/* --- from the masters --------------------------------------------------------- */

/* Called with a table that this node has read from a Mesos master. Returns whether to use it; false if this node takes
 * its tables from another vipd, the publisher. If the leading master runs on this node, a new table is sent to the
 * other nodes later, once it is in force here. */
static bool use_polled(void *userdata, const struct vip_table *table)
{
	struct mesos_source *m = userdata;
	bool is_new = table != m->choice.table;

	if (feed_stats(m->feed)->from_own) {
		if (!m->own_from)
			m->own_from = m->serial + is_new;
		if (lead(m, is_new ? NULL : m->whole))
			return true;
		/* The table in force may lack this news, so it is not to be published. */
		m->own_from = 0;
		return false;
	}
	m->own_from = 0;
	if (publisher_mode(m->publisher) == PUBLISH_FOLLOWING)
		return false;
	publisher_polled(m->publisher, feed_stats(m->feed)->last_success);
	return true;
}

static void answers(struct mesos_source *m)
{
	if (!m->failing)
		return;
	m->failing = false;
	log_notice("source: answers again: %s", str_or(feed_stats(m->feed)->url, "?"));
	m->needs.handler.failing(m->needs.handler.userdata, NULL);
}

static void take_polled(struct mesos_source *m, struct vip_table *fresh, nsec_t since)
{
	const struct feed_stats *s = feed_stats(m->feed);
	const struct polled polled = {.own = s->from_own,
		.master = s->master,
		.now = (uint64_t)time(NULL),
		.use = use_polled,
		.userdata = m};
	const struct vip_table *held = m->choice.held_polled;

	if (fresh) {
		keep_backends(m, fresh);
		if (s->from_own)
			masters_publish(&m->masters, m->needs.node, fresh);
	}
	fresh = choice_polled(&m->choice, fresh, &polled);
	if (m->choice.held_polled && !held) {
		report_held(m->choice.table);
		feed_hurry(m->feed);
	}
	if (fresh) {
		struct version heard = published(m).announced;

		report_polled(m->choice.table, fresh);
		m->published = vip_table_free(m->published);
		m->memory.stamp = memory_sync_next_stamp(m->sync, now_ns(), &heard);
		take(m, fresh, KNOWLEDGE_COMPLETE, since);
	}
}

static void on_table(void *userdata, struct vip_table *fresh)
{
	struct mesos_source *m = userdata;

	answers(m);
	take_polled(m, fresh, feed_stats(m->feed)->last_byte);
	if (!choice_is_holding(&m->choice))
		confirm(m);
}

/* Called when the subscription's last table still holds. If this node has dropped that one for a publisher's, it
 * needs the whole state again before it can publish. */
static void on_proved(void *userdata)
{
	struct mesos_source *m = userdata;
	const struct feed_stats *s = feed_stats(m->feed);

	if (m->choice.master == s->master || m->choice.held_polled)
		on_table(m, NULL);
	else if (!s->from_own || lead(m, NULL))
		feed_restart(m->feed);
}

/* Takes a table that was rebuilt from a master's earlier answer, but only if the current table comes from that same
 * answer. Another node may have sent newer tables since. */
static void on_rebuilt(void *userdata, struct vip_table *fresh)
{
	struct mesos_source *m = userdata;
	const struct vip_table *now = m->choice.table;

	if (now && memcmp(now->digest, fresh->digest, sizeof(now->digest)) == 0) {
		take_polled(m, fresh, now_ns());
		memory_file_save(m->file, &m->memory);
		return;
	}
	m->choice.anew = true;
	vip_table_free(fresh);
}

static const struct vip_table *known_table(void *userdata)
{
	const struct mesos_source *m = userdata;

	return choice_known(&m->choice);
}

/* Called before this node connects to a master; from now on no VIP may have that address. A VIP that already has it,
 * from an older label or an earlier vipd, would capture the connection, and is removed first. Returns false if the VIP
 * is still there. */
static bool on_connecting(void *userdata, const struct ip_addr *address)
{
	struct mesos_source *m = userdata;
	bool news = masters_meet(&m->masters, address);

	if (!node_is_usable(address))
		return true;
	if (!m->needs.handler.evict(m->needs.handler.userdata, address))
		return false;
	if (news) {
		m->needs.handler.rebase(m->needs.handler.userdata);
		m->needs.handler.masters_changed(m->needs.handler.userdata);
	}
	return true;
}

static void on_not_leading(void *userdata)
{
	struct mesos_source *m = userdata;

	answers(m);
	m->own_from = 0;
	publisher_stop_leading(m->publisher);
}

static void on_failure(void *userdata, const char *reason)
{
	struct mesos_source *m = userdata;

	choice_failed(&m->choice);
	m->own_from = 0;
	if (m->failing)
		return;
	m->failing = true;
	log_warning("source: %s; the table stays as it is", reason);
	m->needs.handler.failing(m->needs.handler.userdata, reason);
}

static void on_resolved(void *userdata)
{
	struct mesos_source *m = userdata;

	feed_rebuild(m->feed);
	/* The name that was resolved may be that of a master. */
	m->needs.handler.masters_changed(m->needs.handler.userdata);
}

/* --- from the publisher -------------------------------------------------------- */

static void follow(struct mesos_source *m, struct vip_table *fresh)
{
	m->own_from = 0;
	if (fresh) {
		m->memory.stamp = (struct stamp){.version = publisher_delivered(m->publisher)};
		take(m, keep_running(m, fresh), KNOWLEDGE_COMPLETE, now_ns());
	}
	if (!choice_is_holding(&m->choice))
		confirm(m);
}

static void on_published(void *userdata, struct vip_table *fresh)
{
	struct mesos_source *m = userdata;

	fresh = choice_published(&m->choice, fresh);
	if (!fresh)
		report_held(m->choice.table);
	follow(m, fresh);
}

static void on_confirmed(void *userdata)
{
	struct mesos_source *m = userdata;

	follow(m, choice_confirmed(&m->choice));
}

static void on_lead(void *userdata)
{
	struct mesos_source *m = userdata;

	feed_kick(m->feed);
}

/* Chooses which Mesos masters to ask: any while this node polls for itself, and none while another node sends it the
 * table. A node that runs a master always asks that one, since it may become the leader. */
static void on_mode(void *userdata, enum publish_mode mode, enum publish_mode before)
{
	struct mesos_source *m = userdata;
	const char *own = publisher_own_master(m->publisher);
	nsec_t spread = MIN(m->needs.config->poll_interval, publisher_spread(m->publisher));
	nsec_t within = before != PUBLISH_LEADING && mode == PUBLISH_POLLING && !own ? spread : 0;

	if (mode != before)
		report_mode(m->publisher, m->needs.cluster, mode, before);
	feed_set_own(m->feed, own);
	if (mode == PUBLISH_POLLING)
		feed_set_mode(m->feed, FEED_ANY, within);
	else
		feed_set_mode(m->feed, own ? FEED_OWN : FEED_NONE, 0);
	if (mode != before && (mode == PUBLISH_LEADING || mode == PUBLISH_POLLING) && !within)
		m->needs.handler.makes_tables(m->needs.handler.userdata);
}

/* --- calls from the daemon, start and end ---------------------------------------- */

void mesos_source_set_whole(struct mesos_source *m, const struct vip_table *whole)
{
	m->whole = whole;
	if (is_fit_to_publish(m, whole))
		(void)lead(m, whole);
}

nsec_t mesos_source_proved(const struct mesos_source *m)
{
	return MAX(feed_stats(m->feed)->last_success, published(m).confirmed);
}

bool mesos_source_is_overdue(const struct mesos_source *m)
{
	const struct feed_stats *s = feed_stats(m->feed);
	const struct config *c = m->needs.config;
	const nsec_t proved = MAX(mesos_source_proved(m), m->opened);
	nsec_t polls, wait;

	if (!m->feed || c->source_kind != SOURCE_MESOS)
		return false;
	polls = MAX(c->poll_interval + c->poll_interval / 10, WAIT_MIN);
	wait = published(m).timeout;
	if (proved == s->last_success)
		polls += s->slowness;
	if (wait > c->publisher_timeout) /* a large cluster also spreads its polls */
		wait += MIN(c->poll_interval, publisher_spread(m->publisher));
	return now_ns() - proved > MAX(polls, wait) + TIME_TO_POLL;
}

void mesos_source_publish_anew(struct mesos_source *m)
{
	if (m->feed)
		feed_rebuild(m->feed);
}

void mesos_source_select_anew(struct mesos_source *m)
{
	if (!m->feed)
		return;
	m->choice.anew = true;
	feed_restart(m->feed);
}

void mesos_source_node_changed(struct mesos_source *m)
{
	if (m->feed)
		publisher_update(m->publisher);
}

void mesos_source_reload(struct mesos_source *m)
{
	if (!m->feed)
		return;
	publisher_update(m->publisher);
	m->choice.anew = true;
	feed_reload(m->feed);
}

static int open_feed(struct mesos_source *m)
{
	const struct feed_handler handler = {.table = on_table,
		.proved = on_proved,
		.rebuilt = on_rebuilt,
		.known = known_table,
		.failure = on_failure,
		.connecting = on_connecting,
		.not_leading = on_not_leading,
		.userdata = m};
	int r = resolver_new(m->needs.loop, on_resolved, m, &m->resolver);

	m->needs.options.resolve = resolver_ask;
	m->needs.options.userdata = m->resolver;
	if (r < 0)
		return r;
	return feed_new(m->needs.loop, m->needs.config, &m->needs.options, &handler, &m->feed);
}

static void open_memory(struct mesos_source *m)
{
	const struct memory_sync_handler handler = {send_sync, wants_memory, on_synced, m};
	const struct cluster_listener listener = {
		.neighbours = on_neighbours, .message = on_message, .userdata = m};
	struct memory memory;

	m->file = memory_file_new(m->needs.config);
	m->sync = memory_sync_new(&m->memory, !m->needs.config->ipv6, &handler);
	m->memory_sync_tick = loop_timer(m->needs.loop, on_sync_tick, m);
	/* Neighbours exchange tables only if these come from Mesos. If the source is a file, each node has its own. */
	if (m->needs.config->source_kind == SOURCE_MESOS)
		cluster_listen(m->needs.cluster, &listener);
	memory = memory_file_load(m->file);
	if (memory.table)
		take_memory(m, &memory, KNOWLEDGE_DISK);
}

int mesos_source_init(struct mesos_source *m, const struct mesos_source_needs *needs)
{
	const struct publisher_handler handler = {on_mode, on_published, on_confirmed, on_lead, m};
	int r;

	*m = (struct mesos_source){
		.source = {.name = "mesos", .part = TABLE_TASKS, .content = get_content, .self = m},
		.needs = *needs,
		.choice = {.zone = needs->options.zone},
		.opened = now_ns()};
	m->unreachable_tick = loop_timer(needs->loop, on_unreachable_tick, m);
	r = open_feed(m);
	if (r < 0)
		return r;
	/* open_memory() listens for messages from other nodes. It must precede publisher_new(), whose listener consumes
	 * all messages that earlier listeners leave. */
	open_memory(m);
	publisher_new(
		needs->loop, needs->config, needs->node, needs->cluster, &handler, &m->publisher);
	publisher_update(m->publisher);
	return 0;
}

void mesos_source_done(struct mesos_source *m)
{
	/* Save the table as confirmed now if it is known to be current. A subscription or a file reports only changes,
	 * so the last confirmation may be old. */
	if (m->source.knowledge == KNOWLEDGE_COMPLETE && !m->failing &&
		(feed_stats(m->feed)->subscribed || m->needs.config->source_kind == SOURCE_FILE))
		confirm(m);
	publisher_free(m->publisher);
	feed_free(m->feed);
	resolver_free(m->resolver);
	memory_sync_free(m->sync);
	memory_file_free(m->file);
	choice_done(&m->choice);
	vip_table_free(m->published);
	sd_event_source_disable_unref(m->memory_sync_tick);
	sd_event_source_disable_unref(m->unreachable_tick);
}
