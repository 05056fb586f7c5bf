/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/intake.h"

#include <errno.h>
#include <time.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/saver.h"
#include "agent/sources/last_table.h"
#include "agent/sources/report.h"
#include "agent/table/vip_keep.h"

/* How long after a change of owners they are written down, with those that follow it. */
#define OWNERS_TICK (10 * NSEC_PER_SEC)
/* An unreachable agent's backend that does not answer for this long has ended: longer than a restart of its
 * process. */
#define GONE_AFTER (10 * NSEC_PER_SEC)
/* How often vipd looks for such backends. */
#define UNREACHABLE_TICK (3 * NSEC_PER_SEC)

/* --- owners of addresses ---------------------------------------------------- */

struct ip_addr *intake_reserved(const struct intake *in, size_t *ret_n)
{
	const struct masters_sources sources = {
		.masters = &in->masters,
		.config = in->config,
		.resolver = in->resolver,
		.table = in->choice.table,
		.members = cluster_liveness(in->cluster),
	};

	return masters_addresses(&sources, ret_n);
}

static char *owners_path(const struct intake *in)
{
	return xasprintf("%s/owners", in->config->state_dir);
}

static int write_owners(void *table, const char *path)
{
	return owners_save(table, path);
}

static void drop_table(void *table)
{
	vip_table_free(table);
}

static const struct saver_type owners_file = {
	write_owners, drop_table, "only other nodes remember the owners of addresses"};

static void save_owners(struct intake *in)
{
	if (in->choice.table)
		saver_put(in->saver, vip_table_share(in->choice.table));
}

static void save_owners_soon(struct intake *in)
{
	sd_event_source_set_time(in->owners_tick, (now_ns() + OWNERS_TICK) / NSEC_PER_USEC);
	sd_event_source_set_enabled(in->owners_tick, SD_EVENT_ONESHOT);
}

static bool owners_are_unsaved(const struct intake *in)
{
	return in->owners_tick &&
	       sd_event_source_get_enabled(in->owners_tick, NULL) != SD_EVENT_OFF;
}

static int on_owners_tick(sd_event_source *s, uint64_t usec, void *userdata)
{
	save_owners(userdata);
	return 0;
}

/* The next table is made with the owners of the one that is in force, whoever made it. */
static void remember_owners(struct intake *in, struct vip_table *table)
{
	const struct config *c = in->config;
	const char *error;
	size_t n;
	struct ip_addr *nodes = intake_reserved(in, &n);
	struct owners_basis *basis = owners_basis_new(vip_table_share(table), nodes, n);

	cluster_derive_key(in->cluster, "owners", basis->key);
	if (*c->allow) {
		basis->allow = allow_new();
		(void)allow_parse(
			basis->allow, c->allow, &error); /* was checked when it was read */
	}
	basis->budget = (struct owners_budget){.vips = c->max_vips,
		.backends = c->max_backends,
		.framework_vips = c->max_framework_vips,
		.framework_backends = c->max_framework_backends,
		.vip_backends = c->max_vip_backends};
	ownership_set(in->ownership, basis);
}

static void load_owners(struct intake *in)
{
	AUTO_FREE char *path = owners_path(in);
	struct vip_table *before = NULL;
	int r = owners_load(path, (uint64_t)time(NULL), &before);

	if (r < 0 && r != -ENOENT)
		log_warning("%s: %s; starting without the owners of addresses", path, strerror(-r));
	remember_owners(in, before);
	vip_table_free(before);
}

/* --- the table in force ------------------------------------------------------ */

static void take(struct intake *in, struct vip_table *fresh, nsec_t since)
{
	struct vip_table *before = choice_take(&in->choice, fresh);
	struct vip_table_diff diff;
	const struct table_change change = {before, fresh, &diff, since};

	if (!before)
		last_table_remove(in->config->state_dir);
	vip_table_diff(before, fresh, &diff);
	if (!vip_table_diff_is_empty(&diff)) {
		report_change(&change);
		in->changed_at = now_ns();
		in->n_changes++;
	}
	remember_owners(in, fresh);
	if (diff.n_added + diff.n_removed > 0 && !owners_are_unsaved(in))
		save_owners_soon(in);
	timer_at(in->unreachable_tick, in->choice.master && vip_table_has_unreachable(fresh)
					       ? now_ns() + UNREACHABLE_TICK
					       : UINT64_MAX);
	in->handler.take(in->handler.userdata, &change);
	vip_table_diff_done(&diff);
	vip_table_free(before);
}

/* The same table again: whoever depends on the node's addresses looks once more. */
static void take_again(struct intake *in, nsec_t since)
{
	static const struct vip_table_diff none = {.same_agents = true};
	struct vip_table *t = in->choice.table;
	const struct table_change change = {t, t, &none, since};

	if (t)
		in->handler.take(in->handler.userdata, &change);
}

/* The node's addresses may have changed; each word of a source is an occasion to look. */
static bool node_changed(struct intake *in)
{
	struct ip_addr toward = {0};

	if (in->config->masters && in->config->masters[0])
		toward = config_master_address(in->config->masters[0]);
	if (node_refresh(
		    in->node, &in->config->node_address, &in->config->node_address6, &toward) <= 0)
		return false;
	cluster_node_changed(in->cluster);
	publisher_update(in->publisher);
	services_update(in->services);
	in->handler.node_changed(in->handler.userdata);
	return true;
}

/* Puts `fresh` in force; NULL: the one that is stays. `moved`: this node has other addresses. */
static void settle(struct intake *in, struct vip_table *fresh, bool moved, nsec_t since)
{
	if (fresh)
		take(in, fresh, since);
	else if (moved)
		take_again(in, since);
}

/* --- from Mesos --------------------------------------------------------------- */

/* Whether an unreachable agent's backend is no more. Where the overlay knows its host, that is dead or has closed the
 * port; elsewhere the port has to answer, or nobody would ever notice. */
static bool has_gone(void *userdata, const struct vip *vip, const struct vip_backend *b)
{
	const struct intake *in = userdata;
	const struct liveness *hosts = cluster_liveness(in->cluster);
	const struct node_health *health = liveness_health(hosts, &b->agent);
	struct backend_readiness port = readiness_get(checker_readiness(in->checker), vip, b);
	bool answers = liveness_find(hosts, &b->agent)
			       ? !port_state_refuses(port.state)
			       : port.state == PORT_LISTENING || port.state == PORT_AWAITED;

	if (health && !health->reported_up)
		return now_ns() - health->since > GONE_AFTER;
	if (!port.since) /* not probed yet: that begins once the backend is kept */
		return false;
	return !answers && wall_age_us(port.since) > GONE_AFTER / NSEC_PER_USEC;
}

static bool has_any_gone(struct intake *in, const struct vip_table *t)
{
	for (size_t i = 0; i < t->n_vips; i++)
		for (size_t k = 0; k < t->vips[i].n_backends; k++)
			if (t->vips[i].backends[k].kept >= KEPT_UNREACHABLE &&
				has_gone(in, &t->vips[i], &t->vips[i].backends[k]))
				return true;
	return t->pools && has_any_gone(in, t->pools);
}

/* Such a backend leaves with the next table. Mesos has no event for it, so a subscription has to begin again. */
static int on_unreachable_tick(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct intake *in = userdata;

	timer_at(s, now_ns() + UNREACHABLE_TICK);
	if (feed_stats(in->feed)->subscribed && has_any_gone(in, in->choice.table))
		feed_restart(in->feed);
	return 0;
}

/* vip_table_keep() for the VIPs and for the pools. */
static void keep_from(const struct intake *in, struct vip_table *fresh, const struct vip_table *old,
	const struct vip_keep_judge *judge)
{
	const struct vip_table_options options = {
		.range4 = in->config->named_range,
		.range6 = in->config->named_range6,
		.basis = ownership_get,
		.zone = in->config->services_zone,
	};

	vip_table_keep(fresh, old, &options, judge);
	if (fresh->pools) {
		vip_table_keep(fresh->pools, old ? old->pools : NULL, NULL, judge);
		fresh->pools->n_agents = 0; /* they were needed only for this */
	}
}

/* Backends stay whose tasks may run although the master does not list them. After a start they come from the saved
 * table, and nothing is known of their ports yet. */
static void keep_backends(struct intake *in, struct vip_table *fresh)
{
	const struct vip_keep_judge judge = {
		.has_gone = has_gone,
		.userdata = in,
		.new_master = feed_stats(in->feed)->master != in->choice.master,
	};
	struct vip_table *saved;

	if (in->choice.table) {
		keep_from(in, fresh, in->choice.table, &judge);
		return;
	}
	saved = last_table_load(in->config->state_dir, !in->config->ipv6);
	keep_from(in, fresh, saved, NULL);
	vip_table_free(saved);
}

/* A polled table is believed. It is published if it came from this node's own leading master. True if it is to be used
 * here, where a publisher may be followed. */
static bool use_polled(void *userdata, const struct vip_table *table)
{
	struct intake *in = userdata;

	if (feed_stats(in->feed)->from_own)
		return publisher_lead(in->publisher, table);
	if (publisher_mode(in->publisher) == PUBLISH_FOLLOWING)
		return false;
	publisher_polled(in->publisher);
	return true;
}

static void answers(struct intake *in)
{
	if (!in->failing)
		return;
	in->failing = false;
	log_notice("source: answers again: %s", str_or(feed_stats(in->feed)->url, "?"));
	in->handler.source(in->handler.userdata, NULL);
}

static void take_polled(struct intake *in, struct vip_table *fresh, nsec_t since)
{
	const struct feed_stats *s = feed_stats(in->feed);
	const struct polled polled = {.own = s->from_own,
		.master = s->master,
		.now = (uint64_t)time(NULL),
		.use = use_polled,
		.userdata = in};
	const struct vip_table *held = in->choice.held_polled;
	bool moved = node_changed(in);

	if (fresh) {
		keep_backends(in, fresh);
		if (s->from_own)
			masters_publish(&in->masters, in->node, fresh);
	}
	fresh = choice_polled(&in->choice, fresh, &polled);
	if (in->choice.held_polled && !held)
		report_held(in->choice.table);
	if (fresh)
		report_polled(in->choice.table, fresh);
	settle(in, fresh, moved, since);
}

static void on_table(void *userdata, struct vip_table *fresh)
{
	struct intake *in = userdata;

	answers(in);
	take_polled(in, fresh, feed_stats(in->feed)->last_byte);
}

/* It counts only if the table in force is made of the same document. A publisher may have sent newer ones since. */
static void on_rebuilt(void *userdata, struct vip_table *fresh)
{
	struct intake *in = userdata;
	const struct vip_table *now = in->choice.table;

	if (now && memcmp(now->digest, fresh->digest, sizeof(now->digest)) == 0) {
		take_polled(in, fresh, now_ns());
		return;
	}
	in->choice.anew = true;
	vip_table_free(fresh);
}

static const struct vip_table *known_table(void *userdata)
{
	const struct intake *in = userdata;

	return choice_known(&in->choice);
}

/*
 * Before this node connects to a master: from now on no VIP may have that address. One that has it already, by a
 * label that came before this master did, or that a vipd of before has left in the kernel, would
 * lead there instead, so it goes first.
 */
static bool on_connecting(void *userdata, const struct ip_addr *address)
{
	struct intake *in = userdata;
	bool news = masters_meet(&in->masters, address);

	if (!node_is_usable(address))
		return true;
	if (!in->handler.evict(in->handler.userdata, address))
		return false;
	if (news && in->choice.table)
		remember_owners(in, in->choice.table);
	if (news)
		in->handler.masters_changed(in->handler.userdata);
	return true;
}

static void on_not_leading(void *userdata)
{
	struct intake *in = userdata;

	answers(in);
	publisher_stop_leading(in->publisher);
}

static void on_failure(void *userdata, const char *reason)
{
	struct intake *in = userdata;

	choice_failed(&in->choice);
	if (in->failing)
		return;
	in->failing = true;
	log_warning("source: %s; the table stays as it is", reason);
	in->handler.source(in->handler.userdata, reason);
}

static void on_resolved(void *userdata)
{
	struct intake *in = userdata;

	feed_rebuild(in->feed);
	in->handler.masters_changed(in->handler.userdata); /* a master's name, perhaps */
}

/* --- from the nodes themselves --------------------------------------------------- */

static void on_services(void *userdata)
{
	struct intake *in = userdata;

	feed_rebuild(in->feed);
}

static void on_checked(void *userdata)
{
	const struct intake *in = userdata;
	const struct offered_list node = {
		.address = in->node->address, .address6 = in->node->address6};
	size_t n;
	AUTO_FREE struct check_result *results = services_checks(in->services, &n);
	AUTO_FREE struct backend_check *list = xcalloc(n + 1, sizeof(*list));

	for (size_t i = 0; i < n; i++) {
		AUTO_FREE char *task = offered_task(&node, results[i].name);

		list[i] = (struct backend_check){.task = listener_task(task),
			.port = results[i].port,
			.protocol = results[i].protocol,
			.known = results[i].state != CHECK_UNKNOWN,
			.healthy = results[i].state == CHECK_HEALTHY,
			.since = results[i].since};
	}
	checker_set_checks(in->checker, list, n);
}

/* --- from the publisher -------------------------------------------------------- */

static void on_published(void *userdata, struct vip_table *fresh)
{
	struct intake *in = userdata;
	bool moved = node_changed(in);

	fresh = choice_published(&in->choice, fresh);
	if (!fresh)
		report_held(in->choice.table);
	settle(in, fresh, moved, now_ns());
}

static void on_confirmed(void *userdata)
{
	struct intake *in = userdata;
	bool moved = node_changed(in);

	settle(in, choice_confirmed(&in->choice), moved, now_ns());
}

/* What the own master says now is to be published: a subscription keeps the table current, else it
 * has to be asked. */
static void on_lead(void *userdata)
{
	struct intake *in = userdata;
	const struct feed_stats *s = feed_stats(in->feed);

	if (s->subscribed && s->from_own && in->choice.own)
		publisher_lead(in->publisher, in->choice.table);
	else
		feed_kick(in->feed);
}

/* Whom the feed asks. Who has a master asks that one always, since it may come to lead. */
static void on_mode(void *userdata, enum publish_mode mode, enum publish_mode before)
{
	struct intake *in = userdata;
	const char *own = publisher_own_master(in->publisher);
	nsec_t within = before == PUBLISH_FOLLOWING && !own ? in->config->poll_interval : 0;

	if (mode != before)
		report_mode(in->publisher, in->cluster, mode, before);
	feed_set_own(in->feed, own);
	if (mode == PUBLISH_POLLING)
		feed_set_mode(in->feed, FEED_ANY, within);
	else
		feed_set_mode(in->feed, own ? FEED_OWN : FEED_NONE, 0);
}

/* --- life ------------------------------------------------------------------------ */

void intake_publish_anew(struct intake *in)
{
	feed_rebuild(in->feed);
}

void intake_select_anew(struct intake *in)
{
	in->choice.anew = true;
	feed_restart(in->feed);
}

void intake_reload(struct intake *in)
{
	publisher_update(in->publisher);
	in->choice.anew = true;
	if (in->choice.table)
		remember_owners(in, in->choice.table);
	else
		load_owners(in);
	services_update(in->services);
	feed_kick(in->feed);
}

static int open_feed(struct intake *in)
{
	const struct vip_table_options options = {
		.no_ipv6 = !in->config->ipv6,
		.range4 = in->config->named_range,
		.range6 = in->config->named_range6,
		.resolve = resolver_ask,
		.userdata = in->resolver,
		.basis = ownership_get,
		.basis_userdata = in->ownership,
		.more = services_offer,
		.more_userdata = in->services,
		.zone = in->config->services_zone,
		.selector = in->selector,
	};
	const struct feed_handler handler = {.table = on_table,
		.rebuilt = on_rebuilt,
		.known = known_table,
		.failure = on_failure,
		.connecting = on_connecting,
		.not_leading = on_not_leading,
		.userdata = in};

	return feed_new(in->loop, in->config, &options, &handler, &in->feed);
}

static void open_publisher(struct intake *in)
{
	const struct publisher_handler handler = {on_mode, on_published, on_confirmed, on_lead, in};

	publisher_new(in->loop, in->config, in->node, in->cluster, &handler, &in->publisher);
	publisher_update(in->publisher);
}

int intake_init(struct intake *in, sd_event *loop, const struct config *config, struct node *node,
	struct cluster *cluster, struct facts *facts, struct checker *checker,
	const struct selector *selector, const struct intake_handler *handler)
{
	const struct services_handler services = {on_services, on_checked, in};
	AUTO_FREE char *path = NULL;
	int r;

	*in = (struct intake){.loop = loop,
		.config = config,
		.node = node,
		.cluster = cluster,
		.checker = checker,
		.selector = selector,
		.handler = *handler,
		.choice = {.zone = config->services_zone},
		.ownership = ownership_new()};
	path = owners_path(in);
	in->saver = saver_new(&owners_file, path);
	in->owners_tick = loop_timer(loop, on_owners_tick, in);
	in->unreachable_tick = loop_timer(loop, on_unreachable_tick, in);
	r = resolver_new(loop, on_resolved, in, &in->resolver);
	if (r >= 0)
		r = services_new(loop, config, node, cluster, facts, &services, &in->services);
	if (r >= 0) {
		load_owners(in);
		r = open_feed(in);
	}
	if (r >= 0) {
		open_publisher(in);
		services_update(in->services);
	}
	if (r < 0)
		log_error("%s: %s", config->source, strerror(-r));
	return r;
}

void intake_done(struct intake *in)
{
	if (owners_are_unsaved(in))
		save_owners(in);
	if (in->choice.table)
		last_table_save(in->config->state_dir, in->choice.table);
	publisher_free(in->publisher);
	feed_free(in->feed);
	services_free(in->services);
	resolver_free(in->resolver);
	saver_free(in->saver);
	ownership_free(in->ownership);
	choice_done(&in->choice);
	sd_event_source_disable_unref(in->owners_tick);
	sd_event_source_disable_unref(in->unreachable_tick);
}
