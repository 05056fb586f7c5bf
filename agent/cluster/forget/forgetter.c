/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/forget/forgetter.h"

#include <inttypes.h>
#include <sodium.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/cluster/forget/tombstones.h"

#define DOCUMENT "forgotten"
/*
 * A tombstone (the note that a node is forgotten) is kept this many seconds longer than the setting `forget_after`.
 * After `forget_after`, nodes forget a dead host by themselves. The extra time covers nodes that were cut off, and
 * wrong clocks.
 */
#define SPARE_LIFE (7ULL * 86400)
/* The interval between two checks for tombstones that have expired. */
#define CHECK_INTERVAL (3600 * NSEC_PER_SEC)
/*
 * A node waits for a random time of up to this long, plus a share for each node, before it adds missing entries to the
 * cluster's shared list of forgotten nodes. Most nodes then see another node's write first, and need not write.
 */
#define REPAIR_SPREAD (200 * NSEC_PER_MSEC)
#define REPAIR_SPREAD_PER_NODE (2 * NSEC_PER_MSEC)
/*
 * A host that has shut down for good is forgotten after this time, in which the news of its lost links spreads. To
 * forget a host drops all unsent news about it. A node without that news would see the host up, and revoke its
 * tombstone.
 */
#define DEPARTURE_DELAY (500 * NSEC_PER_MSEC)

struct forgetter {
	const struct config *config;
	struct cluster *cluster;
	struct facts *facts;
	struct forgetter_handler handler;
	/* The forgotten nodes, merged from all versions of the cluster's shared list that this node has seen. */
	struct tombstones tombstones;
	sd_event_source *check, *repair, *departures;
};

static uint64_t wall_seconds(void)
{
	return wall_us() / 1000000;
}

const struct tombstones *forgetter_tombstones(const struct forgetter *f)
{
	return &f->tombstones;
}

/* ---- the shared document that lists the tombstones ---- */

static void read_document(const struct forgetter *f, struct tombstones *ret)
{
	size_t n;
	const uint8_t *bytes = facts_get(f->facts, DOCUMENT_OF_CLUSTER, DOCUMENT, &n);

	tombstones_from_text(ret, bytes, n);
	tombstones_expire(ret, wall_seconds());
}

/*
 * Writes the list of forgotten nodes to the document that all nodes share. The list takes effect through on_fact(), on
 * this node as on all others.
 */
static int write_document(struct forgetter *f, const struct tombstones *s)
{
	AUTO_FREE char *text = tombstones_to_text(s);

	return facts_write(f->facts, DOCUMENT, facts_version(f->facts, DOCUMENT),
		(const uint8_t *)text, strlen(text));
}

/*
 * Writes the cluster's shared list of forgotten nodes again if it lacks entries that this node knows. Expired entries
 * cause no write, because nodes whose clocks differ would never agree on them.
 */
static int on_repair(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct forgetter *f = userdata;
	struct tombstones own = f->tombstones, shared;
	int r;

	read_document(f, &shared);
	tombstones_expire(&own, wall_seconds());
	r = tombstones_merge(&shared, &own) ? write_document(f, &shared) : 0;
	if (r < 0)
		log_warning("cannot tell the other nodes which nodes are forgotten: %s",
			facts_error_text(r));
	return 0;
}

static nsec_t repair_delay(const struct forgetter *f)
{
	nsec_t spread = REPAIR_SPREAD +
			liveness_count_all(cluster_liveness(f->cluster)) * REPAIR_SPREAD_PER_NODE;

	return randombytes_uniform((uint32_t)(spread / NSEC_PER_USEC)) * NSEC_PER_USEC;
}

/* ---- applying tombstones ---- */

static void refuse_documents(struct forgetter *f)
{
	struct exchange_life list[TOMBSTONES_KEPT];
	size_t n = 0;

	for (size_t i = 0; i < f->tombstones.n; i++) {
		const struct node_tombstone *t = &f->tombstones.list[i];

		if (tombstone_is_in_force(t))
			list[n++] = (struct exchange_life){t->id, t->incarnation};
	}
	facts_refuse(f->facts, list, n);
}

static void report_forgotten(const struct forgetter *f, const struct node_tombstone *t)
{
	char address[IP_ADDR_STRLEN];
	AUTO_FREE char *text = xasprintf("%s (id %016" PRIx64 ") is forgotten, with its services",
		ip_addr_format(&t->address, address), t->id);

	log_notice("overlay: node %s", text);
	f->handler.forgotten(f->handler.userdata, text);
}

static void readmit(const struct forgetter *f, const struct node_tombstone *t, bool returned)
{
	char address[IP_ADDR_STRLEN];

	if (returned)
		log_notice("overlay: node %s was forgotten, and has returned",
			ip_addr_format(&t->address, address));
	cluster_readmit(f->cluster, t->id);
}

/*
 * Replaces this node's tombstones (its notes of which nodes are forgotten) with `fresh`. Readmits the nodes whose
 * tombstone is no longer in force, and forgets the nodes that have a new one.
 */
static void apply_tombstones(struct forgetter *f, const struct tombstones *fresh)
{
	const struct tombstones *old = &f->tombstones;

	for (const struct node_tombstone *t = old->list; t && t < old->list + old->n; t++)
		if (tombstone_is_in_force(t) && !tombstones_cover(fresh, t->id, t->incarnation))
			readmit(f, t, tombstones_find(fresh, t->id));
	for (const struct node_tombstone *t = fresh->list; t && t < fresh->list + fresh->n; t++)
		if (tombstone_is_in_force(t) && !tombstones_cover(old, t->id, t->incarnation) &&
			t->id != cluster_id(f->cluster)) {
			report_forgotten(f, t);
			cluster_forget(f->cluster, t->id, t->incarnation);
		}
	f->tombstones = *fresh;
	refuse_documents(f);
	if (!timer_is_on(f->repair))
		timer_at(f->repair, now_ns() + repair_delay(f));
}

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct forgetter *f = userdata;
	struct tombstones fresh;

	if (node != DOCUMENT_OF_CLUSTER || strcmp(key, DOCUMENT) != 0)
		return;
	read_document(f, &fresh);
	tombstones_merge(&fresh, &f->tombstones);
	apply_tombstones(f, &fresh);
	timer_at(f->check, 0);
}

/* ---- expiring and revoking tombstones ---- */

static int on_check(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct forgetter *f = userdata;
	struct tombstones fresh = f->tombstones;
	uint64_t self = cluster_id(f->cluster);

	tombstones_expire(&fresh, wall_seconds());
	if (tombstones_cover(&fresh, self, cluster_incarnation(f->cluster)))
		tombstones_revoke(&fresh, self);
	timer_at(f->check, now_ns() + CHECK_INTERVAL);
	apply_tombstones(f, &fresh);
	return 0;
}

static void on_opened(void *userdata)
{
	struct forgetter *f = userdata;

	for (size_t i = 0; i < f->tombstones.n; i++) {
		const struct node_tombstone *t = &f->tombstones.list[i];

		if (tombstone_is_in_force(t))
			cluster_forget(f->cluster, t->id, t->incarnation);
	}
}

/* ---- forgetting nodes at an operator's request ---- */

static void find_latest(void *userdata, const struct document *d)
{
	struct exchange_life *life = userdata;

	if (d->head.node == life->node && d->head.incarnation > life->incarnation)
		life->incarnation = d->head.incarnation;
}

/* Adds a tombstone for `node` to the set `to`. `now` is in seconds since 1970. */
static void add_tombstone(const struct forgetter *f, struct tombstones *to,
	const struct overlay_node *node, uint64_t now)
{
	struct exchange_life life = {node->id, node->incarnation};

	/*
	 * Extend the tombstone to later incarnations (runs of vipd) that are known only from documents that the node
	 * has published. Skip that if the host has announced its final shutdown: a later document then means that it
	 * has booted again.
	 */
	if (!node->for_good)
		facts_each(f->facts, find_latest, &life);
	tombstones_forget(to, node->id, life.incarnation, &node->addresses[0],
		now + f->config->forget_after / NSEC_PER_SEC + SPARE_LIFE);
}

int forgetter_forget(struct forgetter *f, const struct overlay_node *nodes, size_t n)
{
	struct tombstones fresh = f->tombstones;
	uint64_t now = wall_seconds();

	tombstones_expire(&fresh, now);
	for (const struct overlay_node *node = nodes; node && node < nodes + n; node++)
		add_tombstone(f, &fresh, node, now);
	return write_document(f, &fresh);
}

/* ---- hosts that shut down for good ---- */

/*
 * Forgets a host that has shut down for good, including the node ids that it had earlier. Every node does this by
 * itself. on_repair() then writes the cluster's shared list of forgotten nodes, for nodes that are away or run an older
 * release. The expiry time is rounded to the hour, so that all nodes make the same tombstone, and one write is enough.
 */
static void forget_host(struct forgetter *f, const struct overlay_node *host)
{
	const struct liveness *l = cluster_liveness(f->cluster);
	uint64_t next_hour = (wall_seconds() / 3600 + 1) * 3600;
	struct tombstones fresh = f->tombstones;

	for (const struct overlay_node *n = liveness_next(l, NULL); n; n = liveness_next(l, n))
		if (n->status != GOSSIP_STATUS_UP && n->incarnation <= host->incarnation &&
			ip_addr_equal(&n->addresses[0], &host->addresses[0]))
			add_tombstone(f, &fresh, n, next_hour);
	apply_tombstones(f, &fresh);
}

/* Forgets each host that shut down for good at least DEPARTURE_DELAY ago. */
static int on_departures(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct forgetter *f = userdata;
	const struct liveness *l = cluster_liveness(f->cluster);
	nsec_t now = now_ns(), next = UINT64_MAX;

	for (const struct overlay_node *n = liveness_next(l, NULL); n; n = liveness_next(l, n)) {
		if (!n->for_good || n->status != GOSSIP_STATUS_DOWN ||
			tombstones_cover(&f->tombstones, n->id, n->incarnation))
			continue;
		if (n->told + DEPARTURE_DELAY <= now)
			forget_host(f, n);
		else if (n->told + DEPARTURE_DELAY < next)
			next = n->told + DEPARTURE_DELAY;
	}
	timer_at(f->departures, next);
	return 0;
}

static void on_status(
	void *userdata, const struct overlay_node *node, enum gossip_status before, nsec_t since)
{
	struct forgetter *f = userdata;

	if (tombstones_cover(&f->tombstones, node->id, node->incarnation))
		timer_at(f->check, 0);
	else if (node->for_good && node->status == GOSSIP_STATUS_DOWN &&
		 !timer_is_on(f->departures))
		timer_at(f->departures, node->told + DEPARTURE_DELAY);
}

/* ---- creating and freeing ---- */

struct forgetter *forgetter_new(sd_event *loop, const struct config *config,
	struct cluster *cluster, struct facts *facts, const struct forgetter_handler *handler)
{
	struct forgetter *f = xcalloc(1, sizeof(*f));
	const struct cluster_listener listener = {
		.opened = on_opened, .status = on_status, .userdata = f};

	f->config = config;
	f->cluster = cluster;
	f->facts = facts;
	f->handler = *handler;
	f->check = loop_timer(loop, on_check, f);
	f->repair = loop_timer(loop, on_repair, f);
	f->departures = loop_timer(loop, on_departures, f);
	read_document(f, &f->tombstones);
	refuse_documents(f);
	timer_at(f->check, 0);
	facts_listen(facts, on_fact, f);
	cluster_listen(cluster, &listener);
	return f;
}

struct forgetter *forgetter_free(struct forgetter *f)
{
	if (!f)
		return NULL;
	sd_event_source_disable_unref(f->check);
	sd_event_source_disable_unref(f->repair);
	sd_event_source_disable_unref(f->departures);
	free(f);
	return NULL;
}
