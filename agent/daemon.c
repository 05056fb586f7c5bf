/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * What there is, in the order in which it starts: the overlay, the sources of tables (intake.h), and the consumers of the
 * table in force.
 */
#include "agent/daemon.h"

#include <arpa/nameser.h>
#include <errno.h>
#include <signal.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <systemd/sd-daemon.h>
#include <time.h>

#include "agent/base/heap.h"
#include "agent/base/kept.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/state_file.h"
#include "agent/base/version.h"
#include "agent/dns/catcher.h"
#include "agent/dns/startup.h"
#include "agent/ingress/pool/pools.h"
#include "agent/inspect/left_out_routers.h"
#include "agent/cluster/clocks.h"
#include "agent/inspect/usage.h"
#include "agent/inspect/history/timeline.h"
#include "agent/inspect/history/watch.h"
#include "agent/inspect/missed.h"
#include "agent/inspect/problems/survey.h"
#include "agent/inspect/problems/teller.h"
#include "agent/inspect/sites/sites.h"
#include "agent/inspect/views/views.h"
#include "agent/kernel/stopped.h"
#include "agent/kernel/wanted.h"

/* Another node may have an older table than this one for so long: it goes back from polling to a
 * publisher, and keeps what it has polled until it has heard that one twice. */
#define RETURN_TIME (8 * NSEC_PER_SEC)

struct life {
	struct daemon d;
	const struct daemon_options *options;
	sd_event *loop;
	sd_event_source *audit, *signals[3];
	struct clocks clocks;
	struct startup *startup; /* NULL: it is over */
};

/* --- consumers of the table ------------------------------------------------ */

static void take_in_left_out(void *self, const struct table_change *change)
{
	struct daemon *d = self;

	left_out_tell(d);
	router_log_look(d->router_log);
}

static void take_in_history(void *self, const struct table_change *change)
{
	struct daemon *d = self;

	if (!vip_table_diff_is_empty(change->diff))
		watch_table(d->watch, change, now_ns());
	sites_table_changed(d->sites);
	timeline_table(d->timeline, change);
}

/* Agents can be joined through. */
static void take_in_cluster(void *self, const struct table_change *change)
{
	struct daemon *d = self;

	cluster_set_table(d->cluster, change->table);
}

/* Who makes the table reads the service ports: the publisher, or each node that hears none. */
static void follow_marathon(void *self)
{
	struct daemon *d = self;

	marathon_follow(d->marathon, publisher_mode(d->intake.mesos.publisher));
}

static void take_in_marathon(void *self, const struct table_change *change)
{
	follow_marathon(self);
}

static void reload_marathon(void *self)
{
	struct daemon *d = self;

	marathon_reload(d->marathon);
}

static void reload_cluster(void *self)
{
	struct daemon *d = self;

	cluster_reload(d->cluster);
}

static void reload_readiness(void *self)
{
	struct daemon *d = self;

	own_tasks_reload(d->own_tasks);
	checker_set_options(d->checker, checker_judge_options(d->config));
}

/* Who of the table's backends listens is found out. */
static void take_in_readiness(void *self, const struct table_change *change)
{
	struct daemon *d = self;
	nsec_t lag =
		d->config->poll_interval > RETURN_TIME ? d->config->poll_interval : RETURN_TIME;
	const struct readiness_table t = {.table = change->table,
		.have = reconcile_have(d->forwarding.reconcile),
		.lag = lag + NEWS_WAIT_FIRST,
		.has_overlay = !cluster_off(d->cluster)};

	checker_set_table(d->checker, &t);
	own_tasks_set_table(d->own_tasks, change->table);
	maintainer_table_changed(d->maintainer);
	remaining_look(d->remaining);
}

static void tell_dns_backends(struct daemon *d)
{
	struct wanted *wanted = reconcile_wanted(d->forwarding.reconcile);

	if (wanted == d->dns_wanted)
		return;
	dns_set_backends(d->dns, wanted ? wanted->state : NULL);
	wanted_unref(d->dns_wanted);
	d->dns_wanted = wanted_ref(wanted);
}

static void tell_dns_names(
	struct daemon *d, const struct vip_table *table, const struct vip_table_diff *diff)
{
	const struct lingering *l = d->forwarding.lingering;
	struct dns_names names = {.table = table,
		.diff = d->dns_follows ? diff : NULL,
		.serial = (uint32_t)time(NULL),
		.other_lingering = d->dns_lingering != lingering_version(l)};

	names.lingering = lingering_vips(l, &names.n_lingering);
	dns_set_names(d->dns, &names);
	d->dns_lingering = lingering_version(l);
	d->dns_follows = diff != NULL;
}

/* A name resolves only while its VIP works. So DNS learns of a change before the kernel takes its next step. */
static void tell_dns_kernel(struct daemon *d)
{
	uint64_t version = forwarding_version(&d->forwarding);
	struct ip_addr *reachable;
	size_t n = 0;

	tell_dns_backends(d);
	if (version == d->dns_version)
		return;
	d->dns_version = version;
	reachable = version ? forwarding_reachable(&d->forwarding, &n) : NULL;
	dns_set_reachable(d->dns, reachable, n);
}

static void tell_dns(struct daemon *d)
{
	static const struct vip_table_diff none;

	if (d->dns_lingering != lingering_version(d->forwarding.lingering))
		tell_dns_names(d, d->intake.table, &none);
	tell_dns_kernel(d);
}

static void take_in_primaries(void *self, const struct table_change *change)
{
	keeper_set_table(self, change->table, change->diff);
}

static void take_in_dns(void *self, const struct table_change *change)
{
	struct daemon *d = self;

	dns_set_table(d->dns, change->table);
	if (vip_table_diff_is_empty(change->diff) && change->before)
		return;
	tell_dns_kernel(d); /* first, or names would briefly get NXDOMAIN after a restart */
	tell_dns_names(d, change->table, change->diff);
}

/* Tells the ruleset which look-ups to catch. Returns NULL, or in a few words why there are none. */
static const char *want_look_ups(struct daemon *d, struct look_ups *ret)
{
	const char *why_none = catcher_choose(d->config, ret);

	if (!why_none && d->catch_error) {
		why_none = "vipd cannot read netfilter's queue";
		ret->n_zones = 0;
	}
	dns_add_needs(d->dns, ret);
	if (d->forwarding.ruleset)
		ruleset_set_look_ups(d->forwarding.ruleset, ret);
	return why_none;
}

/* The same, and notes whether the ruleset catches them. */
static void catch_look_ups(void *daemon)
{
	struct daemon *d = daemon;
	struct look_ups wanted;

	d->not_caught = want_look_ups(d, &wanted) ?: ruleset_why_no_look_ups(d->forwarding.ruleset);
	dns_set_caught(d->dns, &wanted, !d->not_caught);
}

static void reload_dns(void *self)
{
	struct daemon *d = self;

	dns_listen(d->dns, &d->config->dns_listen);
	catch_look_ups(d);
}

/* Calls `f` for each consumer, in the order in which they take a table. */
static void each_consumer(
	struct daemon *d, void (*f)(const struct consumer *c, const void *arg), const void *arg)
{
	const struct consumer consumers[] = {
		{"history", take_in_history, NULL, d},
		{"left out", take_in_left_out, NULL, d},
		{"cluster", take_in_cluster, reload_cluster, d},
		{"marathon", take_in_marathon, reload_marathon, d},
		{"readiness", take_in_readiness, reload_readiness, d},
		{"primaries", take_in_primaries, NULL, d->primaries},
		{"kernel", forwarding_take, forwarding_reload, &d->forwarding},
		{"dns", take_in_dns, reload_dns, d},
		{"gone names", missed_take, NULL, d->missed},
		{"ingress", balancer_take, NULL, d->balancer},
		{"holds", expiry_take, NULL, d->holds},
	};

	for (size_t i = 0; i < ARRAY_SIZE(consumers); i++)
		f(&consumers[i], arg);
}

static void hand_table(const struct consumer *c, const void *change)
{
	c->take(c->self, change);
}

static void hand_reload(const struct consumer *c, const void *unused)
{
	if (c->reload)
		c->reload(c->self);
}

/* --- what the parts tell each other ---------------------------------------- */

static void on_table(void *userdata, const struct table_change *change)
{
	each_consumer(userdata, hand_table, change);
}

/* After a restart the kernel still forwards, so names need not wait. After a reboot they would get NXDOMAIN. */
static void on_preview(void *userdata, const struct vip_table *table)
{
	struct daemon *d = userdata;

	dns_set_table(d->dns, table);
	if (reconcile_have(d->forwarding.reconcile)->n_routes)
		tell_dns_names(d, table, NULL);
}

static void on_node_changed(void *userdata)
{
	struct daemon *d = userdata;

	checker_node_moved(d->checker);
	forwarding_node_changed(&d->forwarding);
}

static void on_masters_changed(void *userdata)
{
	struct daemon *d = userdata;

	forwarding_update(&d->forwarding, CAUSE_NODE, now_ns());
}

static bool on_evict(void *userdata, const struct ip_addr *address)
{
	struct daemon *d = userdata;

	return forwarding_evict(&d->forwarding, address);
}

static void on_source(void *userdata, const char *error)
{
	struct daemon *d = userdata;

	watch_source(d->watch, error);
}

static void on_healths_changed(void *userdata, nsec_t since)
{
	struct daemon *d = userdata;

	forwarding_update(&d->forwarding, CAUSE_NODE, since);
}

static void on_status(
	void *userdata, const struct overlay_node *node, enum gossip_status before, nsec_t since)
{
	struct daemon *d = userdata;

	watch_status(d->watch, node, before, since);
}

static void on_problems(void *userdata, const struct problems *quick, const struct problems *slow)
{
	struct daemon *d = userdata;

	timeline_look(d->timeline, quick, slow);
}

static void on_self(void *userdata, enum gossip_self self, const char *text)
{
	struct daemon *d = userdata;

	watch_self(d->watch, self, text);
	counters_hurry(d->forwarding.counters); /* reach.h chooses its backends at a reading */
}

static void on_forgotten(void *userdata, const char *text)
{
	struct daemon *d = userdata;

	watch_forgotten(d->watch, text);
}

static void on_ready_changed(void *userdata, nsec_t since)
{
	struct daemon *d = userdata;
	const struct readiness *r = checker_readiness(d->checker);

	balancer_look(d->balancer);
	if (readiness_has_changed(r)) /* otherwise an earlier update has applied it */
		forwarding_update(&d->forwarding,
			readiness_has_changed_by_silence(r) ? CAUSE_NODE : CAUSE_LISTENER, since);
	remaining_look(d->remaining);
}

static struct ip_addr *get_reserved(void *userdata, size_t *ret_n)
{
	const struct daemon *d = userdata;

	return intake_reserved(&d->intake, ret_n);
}

static void on_decided(void *userdata, enum event_cause cause, nsec_t seen, nsec_t now)
{
	struct daemon *d = userdata;

	watch_desired(d->watch, cause, seen, now);
}

static void on_step(void *userdata, const struct step *step, int error, bool repair)
{
	struct daemon *d = userdata;

	watch_step(d->watch, step, error, repair);
}

static void on_settled(void *userdata)
{
	struct daemon *d = userdata;
	const struct vip_table *t = d->intake.table;
	const struct reconcile_stats *s = reconcile_stats(d->forwarding.reconcile);

	watch_settled(d->watch);
	sd_notifyf(0, "STATUS=%zu VIPs, %zu backends; kernel %s", t ? t->n_vips : 0,
		vip_table_count_backends(t), s->n_failing ? "differs" : "in step");
}

static void on_rules_checked(void *userdata, uint64_t n_repairs)
{
	struct daemon *d = userdata;

	watch_rules(d->watch, n_repairs);
	catch_look_ups(d);
}

/* The same tasks can make another table now. */
static void on_selector_news(void *userdata)
{
	struct daemon *d = userdata;

	selection_ports_changed(d->selection);
	mesos_source_publish_anew(&d->intake.mesos);
}

static uint16_t get_service_port(void *userdata, const char *app, size_t index)
{
	return marathon_service_port(userdata, app, index);
}

static struct port_check get_port_check(void *userdata, const char *app, size_t index)
{
	return marathon_check(userdata, app, index);
}

static enum weight_reason get_task_health(
	void *userdata, const char *app, const char *task, enum weight_reason last)
{
	return marathon_health(userdata, app, task, last);
}

static void on_selection_changed(void *userdata)
{
	struct daemon *d = userdata;

	router_log_look(d->router_log);
	mesos_source_select_anew(&d->intake.mesos);
}

/* --- the HTTP port ---------------------------------------------------------- */

static bool is_loopback(const struct ip_addr *a)
{
	static const uint8_t one[16] = {[15] = 1};

	return a->family == AF_INET ? a->bytes[0] == 127 : memcmp(a->bytes, one, sizeof(one)) == 0;
}

/* A reload has moved it. */
static void leave_old_port(struct daemon *d)
{
	const struct endpoint *e = &d->config->http_listen;

	if (e->port == d->http_at.port && ip_addr_equal(&e->address, &d->http_at.address))
		return;
	d->http = control_free(d->http);
	d->http_error = 0;
	d->http_at = *e;
}

/* Without the port vipd does its work all the same, so somebody who has it (dcos-net, which is about
 * to go) is waited for: tried again with every audit, and told when it begins and ends. */
static void open_http(struct daemon *d, sd_event *loop)
{
	const struct endpoint *e = &d->http_at;
	char text[ENDPOINT_STRLEN];
	int r;

	leave_old_port(d);
	if (!e->port || d->http)
		return;
	endpoint_format(&e->address, e->port, text);
	r = control_new_port(loop, &e->address, e->port, views_handle, d, &d->http);
	if (r < 0 && r != d->http_error)
		log_warning("http_listen: %s: %s; trying again", text, strerror(-r));
	else if (r >= 0 && d->http_error)
		log_notice("http_listen: %s is free now", text);
	if (r >= 0 && !is_loopback(&e->address))
		log_warning("http_listen: %s is not a loopback address: everyone who reaches it "
			    "can see this node's VIPs, backends and members",
			text);
	d->http_error = r < 0 ? r : 0;
}

/* --- timers and signals ------------------------------------------------------ */

static int on_audit(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct life *l = userdata;
	struct daemon *d = &l->d;

	/* With the connections that the last audit has counted. */
	checker_set_kernel(d->checker, reconcile_have(d->forwarding.reconcile));
	open_http(d, l->loop);
	left_out_tell(d); /* it may be the publisher since, or no longer */
	heap_trim();
	forwarding_audit(&d->forwarding);
	catch_look_ups(d); /* also while it is flushed */
	sd_event_source_set_time_relative(s, d->config->audit_interval / NSEC_PER_USEC);
	return sd_event_source_set_enabled(s, SD_EVENT_ONESHOT);
}

static int on_stop(sd_event_source *s, const struct signalfd_siginfo *si, void *userdata)
{
	struct life *l = userdata;

	log_notice("stopping; the kernel keeps forwarding");
	sd_notify(0, "STOPPING=1");
	return sd_event_exit(l->loop, 0);
}

static void log_lines(const char *prefix, char *text)
{
	char *save = NULL;

	for (char *line = strtok_r(text, "\n", &save); line; line = strtok_r(NULL, "\n", &save))
		log_warning("%s%s", prefix, line);
}

/* Moves the keys that can be reloaded into the configuration in force. False: nothing was changed. */
static bool reload_config(struct life *l)
{
	AUTO_FREE char *text = NULL;
	size_t n = 0;
	FILE *out = xopen_memstream(&text, &n);
	struct config *fresh = l->options->load_config(l->options->userdata, out);

	if (fresh)
		config_reload(l->d.config, fresh, out);
	fclose(out);
	log_lines("reload: ", text);
	config_free(fresh);
	return fresh;
}

static int on_reload(sd_event_source *s, const struct signalfd_siginfo *si, void *userdata)
{
	struct life *l = userdata;

	sd_notifyf(0, "RELOADING=1\nMONOTONIC_USEC=%llu",
		(unsigned long long)(now_ns() / NSEC_PER_USEC));
	l->d.config_refused = !reload_config(l);
	if (!l->d.config_refused) {
		log_set_level(l->d.config->log_level);
		open_http(&l->d, l->loop);
		log_notice("reload: done");
		each_consumer(&l->d, hand_reload, NULL);
		intake_reload(&l->d.intake);
	} else {
		log_error("reload: nothing was changed");
	}
	sd_notify(0, "READY=1");
	return 0;
}

static const struct {
	int number;
	sd_event_signal_handler_t handler;
} signals[] = {{SIGTERM, on_stop}, {SIGINT, on_stop}, {SIGHUP, on_reload}};

/* Before any thread is made: all of them inherit this, and the loop alone takes signals. */
static void block_signals(void)
{
	sigset_t set;

	sigemptyset(&set);
	for (size_t i = 0; i < ARRAY_SIZE(signals); i++)
		sigaddset(&set, signals[i].number);
	sigaddset(&set, SIGCHLD); /* or sd-event cannot wait for processes */
	sigprocmask(SIG_BLOCK, &set, NULL);
	signal(SIGPIPE, SIG_IGN);
}

static int add_signals(struct life *l)
{
	int r = 0;

	for (size_t i = 0; i < ARRAY_SIZE(signals) && r >= 0; i++)
		r = sd_event_add_signal(
			l->loop, &l->signals[i], signals[i].number, signals[i].handler, l);
	return r;
}

/* --- life ------------------------------------------------------------------ */

static int open_control(struct daemon *d, sd_event *loop)
{
	int r = control_new(loop, d->config->socket, views_handle, d, &d->control);

	if (r == -EADDRINUSE)
		log_error("%s: another vipd is running (it holds %s.lock)", d->config->socket,
			d->config->socket);
	else if (r < 0)
		log_error("%s: %s", d->config->socket, strerror(-r));
	return r;
}

/* The overlay, and what nodes tell each other by it. */
static void open_cluster(struct daemon *d, sd_event *loop)
{
	const struct cluster_listener listener = {
		.changed = on_healths_changed, .status = on_status, .self = on_self, .userdata = d};
	const struct checker_handler ready = {on_ready_changed, d};

	d->cluster = cluster_new(loop, d->config, &d->node);
	cluster_start(d->cluster, &d->node);
	d->facts = facts_new(loop, d->cluster);
	if (totals_teller_new(loop, d->facts, &d->totals) < 0)
		log_warning("the other nodes do not learn the traffic of this node");
	d->checker = checker_new(loop, d->cluster, d->facts, &d->node, d->config->state_dir, &ready);
	cluster_listen(d->cluster, &listener); /* after the checker, whose states it applies */
	reload_readiness(d);
	d->maintainer = maintainer_new(
		loop, d->config->state_dir, d->cluster, d->facts, &d->node, d->checker);
}

static nsec_t renew_sessions(void *d)
{
	return sessions_renew(((struct daemon *)d)->sessions);
}

static bool pools_are_in_step(void *d)
{
	return balancer_is_in_step(((struct daemon *)d)->balancer);
}

static uint32_t take_sessions(void *d, const struct ip_addr *address, uint16_t port)
{
	return sessions_take(((struct daemon *)d)->sessions, address, port);
}

static const char *pools_with_sessions(void *d)
{
	return sessions_pools(((struct daemon *)d)->sessions);
}

static void open_remaining(struct daemon *d, sd_event *loop)
{
	AUTO_FREE char *master = xasprintf("%s/master.sock", d->config->ingress_dir);

	d->sessions = sessions_new(master);
	d->remaining = remaining_new(loop, d->facts, &d->forwarding,
		maintainer_maintenance(d->maintainer),
		(struct direct_connections){
			renew_sessions, pools_are_in_step, take_sessions, pools_with_sessions, d});
}

static int open_kernel(struct daemon *d, sd_event *loop)
{
	const struct forwarding_handler handler = {.reserved = get_reserved,
		.decided = on_decided,
		.step = on_step,
		.settled = on_settled,
		.rules_checked = on_rules_checked,
		.userdata = d};
	int r = forwarding_init(
		&d->forwarding, loop, d->config, &d->node, d->cluster, d->checker, &handler);

	d->survey = survey_new(d, (struct survey_handler){0});
	d->meter = meter_new(d->loop, d->forwarding.auditor, d->config->device);
	d->usage = usage_new(d);
	open_remaining(d, loop);
	return r;
}

static int open_dns(struct daemon *d, sd_event *loop)
{
	const struct config *c = d->config;
	int r = dns_new(c->services_zone, &d->dns);

	if (r < 0) {
		log_error("dns: %s", strerror(-r));
		return r;
	}
	d->missed = missed_new(d);
	/* A reload can change the other conditions of catcher_choose(). */
	if (c->dns_catch && c->rules && !c->observe)
		d->catch_error = dns_catch(d->dns, loop, catch_look_ups, d);
	if (d->catch_error)
		log_warning("dns: cannot read netfilter's queue %d: %s; names resolve only by a "
			    "resolver that asks vipd",
			LOOK_UPS_QUEUE, strerror(-d->catch_error));
	dns_listen(d->dns, &c->dns_listen);
	return r;
}

static int open_ingress(struct daemon *d, sd_event *loop)
{
	AUTO_FREE char *socket = xasprintf("%s/haproxy.sock", d->config->ingress_dir);
	int counting = statistics_new(loop, socket, &d->haproxy);
	int r = balancer_new(loop, d->config, &d->node, d->cluster, d->facts, d->checker,
		d->haproxy, forwarding_set_servers, &d->forwarding, &d->balancer);

	d->selection = selection_new(d->facts, on_selection_changed, d);
	d->router_log = router_log_new(d);
	d->holds = expiry_new(loop, on_selector_news, d);
	d->census = census_new(d->cluster, d->facts, d->balancer);
	d->sites = sites_new(d);
	d->updates = updates_new(d->facts, &d->node);
	if (r >= 0)
		r = counting;
	if (r < 0)
		log_error("ingress: %s", strerror(-r));
	return r;
}

static void close_pools(struct daemon *d)
{
	size_t n = 0;
	struct ip_addr *addresses = d->config->close_public.on ? pools_addresses(d->facts, &n) : NULL;

	forwarding_set_pools(&d->forwarding, addresses, n);
}

static void close_ports(void *userdata)
{
	struct daemon *d = userdata;

	if (d->forwarding.ruleset)
		ruleset_set_ports(d->forwarding.ruleset, locals_ports(d->intake.locals));
}

static void on_document(void *userdata, uint64_t node, const char *key)
{
	if (node == DOCUMENT_OF_CLUSTER && pools_is_key(key))
		close_pools(userdata);
}

/* The documents that all nodes keep: pools, also where none runs, and the nodes that operators have forgotten. */
static void open_documents(struct daemon *d, sd_event *loop)
{
	const struct forgetter_handler handler = {on_forgotten, d};
	AUTO_FREE char *path = xasprintf("%s/documents", d->config->state_dir);

	facts_keep(d->facts, path);
	d->forgetter = forgetter_new(loop, d->config, d->cluster, d->facts, &handler);
}

static int open_marathon(struct daemon *d, sd_event *loop)
{
	int r = marathon_new(loop, d->config, d->facts, on_selector_news, d, &d->marathon);

	if (r < 0)
		log_error("marathon: %s", strerror(-r));
	else
		selection_set_ports(
			d->selection, &(struct service_ports){get_service_port, d->marathon,
					      get_port_check, get_task_health});
	return r;
}

static int open_sources(struct daemon *d, sd_event *loop)
{
	const struct intake_handler handler = {.take = on_table,
		.preview = on_preview,
		.node_changed = on_node_changed,
		.masters_changed = on_masters_changed,
		.evict = on_evict,
		.source = on_source,
		.makes_tables = follow_marathon,
		.ports_read = close_ports,
		.userdata = d};
	int r = intake_init(&d->intake, loop, d->config, &d->node, d->cluster, d->facts, d->checker,
		selection_selector(d->selection), &handler);

	d->own_tasks = own_tasks_new(loop, d->config, &d->node, d->checker);
	d->primaries = keeper_new(
		loop, d->config, &d->node, d->cluster, d->facts, d->checker, d->intake.services);
	return r;
}

static int start_timers(struct life *l)
{
	int r = sd_event_add_time_relative(l->loop, &l->audit, CLOCK_MONOTONIC,
		l->d.config->audit_interval / NSEC_PER_USEC, 0, on_audit, l);

	if (r >= 0)
		r = add_signals(l);
	if (r >= 0)
		r = sd_event_set_watchdog(l->loop, true);
	if (r < 0)
		log_error("event loop: %s", strerror(-r));
	return r;
}

static int start(struct life *l)
{
	struct daemon *d = &l->d;
	const struct kernel_state *have;
	AUTO_FREE char *events = NULL;
	bool socket_was_left = access(d->config->socket, F_OK) == 0;
	int r;

	d->started = now_ns();
	d->watch = watch_new(d);
	r = state_make_folder(d->config->state_dir, 0755);
	if (r < 0)
		log_warning("%s: %s", d->config->state_dir, strerror(-r));
	/* The control socket's lock comes first: two vipds must not drive one kernel. */
	r = open_control(d, l->loop);
	if (r < 0)
		return r;
	crashes_init(&d->crashes, d->config->state_dir, socket_was_left);
	if (!d->config->observe)
		fallbacks_open(
			&d->forwarding.fallbacks, d->config->state_dir, d->config->close_public.on);
	open_cluster(d, l->loop);
	if ((r = open_kernel(d, l->loop)) < 0 || (r = open_dns(d, l->loop)) < 0 ||
		(r = open_ingress(d, l->loop)) < 0)
		return r;
	open_documents(d, l->loop);
	if ((r = open_marathon(d, l->loop)) < 0 || (r = open_sources(d, l->loop)) < 0 ||
		(r = start_timers(l)) < 0)
		return r;
	events = xasprintf("%s/events", d->config->state_dir);
	watch_keep(d->watch, l->loop, events);
	forwarding_open(&d->forwarding);
	if (!d->forwarding.ruleset)
		ruleset_hold_look_ups(&(struct look_ups){0});
	(void)want_look_ups(d, &(struct look_ups){0});
	forwarding_start(&d->forwarding);
	catch_look_ups(d);
	close_pools(d);
	close_ports(d);
	facts_listen(d->facts, on_document, d);
	d->resolved = resolved_new(l->loop, d->config, &d->node);
	d->dcos_names = dcos_names_new(l->loop);
	d->name_check = name_check_new(l->loop, d->config, &d->node, d->dns, d->resolved);
	open_http(d, l->loop);
	clocks_init(&l->clocks, l->loop, d->cluster, d->facts);
	d->timeline = timeline_new(d);
	d->teller = teller_new(d, on_problems, d);
	kept_drop_rest();
	have = reconcile_have(d->forwarding.reconcile);
	log_notice("vipd %s started; the kernel holds %zu IPVS services, %zu VIP routes",
		version_text, have->n_services, have->n_routes);
	sd_notify(0, "STATUS=waiting for the first table");
	l->startup = startup_new(l->loop, d->dns);
	return 0;
}

static void look_at_startup(struct life *l)
{
	const struct daemon *d = &l->d;
	const struct reconcile_stats *kernel = reconcile_stats(d->forwarding.reconcile);
	const struct startup_progress progress = {.table = d->intake.table,
		.programmed = reconcile_wanted(d->forwarding.reconcile) && !kernel->busy &&
			      (!kernel->n_failing || d->forwarding.n_waiting) &&
			      builder_is_idle(d->intake.builder) &&
			      !keeper_awaits_members(d->primaries),
		.names_resolve = dns_get_zone(d->dns),
		.resolver_waits = resolved_is_pending(d->resolved)};

	l->startup = startup_look(l->startup, &progress);
}

static int run(struct life *l)
{
	int r = 0;

	while (r >= 0 && sd_event_get_state(l->loop) != SD_EVENT_FINISHED) {
		nsec_t begun, held;

		loop_wait(l->loop);
		begun = now_ns();
		r = sd_event_dispatch(l->loop);
		tell_dns(&l->d);
		if (l->startup)
			look_at_startup(l);
		held = now_ns() - begun;
		if (held > l->d.longest_hold)
			l->d.longest_hold = held;
	}
	return r < 0 ? r : 0;
}

static void stop(struct life *l)
{
	struct daemon *d = &l->d;

	keeper_stop(d->primaries);
	kept_end();
	ruleset_leave_look_ups(d->forwarding.ruleset);
	if (d->intake.locals)
		stopped_leave_rules(d->forwarding.ruleset, &d->node, d->intake.table,
			locals_ports(d->intake.locals));
	teller_free(d->teller);
	d->timeline = timeline_free(d->timeline);
	clocks_done(&l->clocks);
	usage_free(d->usage);
	d->control = control_free(d->control);
	d->http = control_free(d->http);
	maintainer_free(d->maintainer); /* looks at the table in force once more */
	keeper_free(d->primaries);
	intake_done(&d->intake);
	own_tasks_free(d->own_tasks);
	marathon_free(d->marathon);
	expiry_free(d->holds);
	router_log_free(d->router_log);
	selection_free(d->selection);
	updates_free(d->updates);
	d->sites = sites_free(d->sites);
	census_free(d->census);
	balancer_free(d->balancer);
	statistics_free(d->haproxy);
	startup_free(l->startup);
	dcos_names_free(d->dcos_names);
	name_check_free(d->name_check);
	resolved_free(d->resolved);
	missed_free(d->missed);
	dns_free(d->dns);
	wanted_unref(d->dns_wanted);
	remaining_free(d->remaining);
	sessions_free(d->sessions);
	forwarding_done(&d->forwarding);
	survey_free(d->survey);
	meter_free(d->meter);
	checker_free(d->checker);
	totals_teller_free(d->totals);
	forgetter_free(d->forgetter);
	facts_free(d->facts);
	cluster_free(d->cluster);
	node_done(&d->node);
	watch_free(d->watch);
	crashes_done(&d->crashes);
	sd_event_source_disable_unref(l->audit);
	for (size_t i = 0; i < ARRAY_SIZE(l->signals); i++)
		sd_event_source_disable_unref(l->signals[i]);
	sd_event_unref(l->loop);
}

int daemon_run(const struct daemon_options *options)
{
	struct life l = {.options = options, .d.config = options->config};
	int r;

	/* Each document of Mesos needs larger arrays, and new pages would double its time. */
	if (options->config->source_kind == SOURCE_NONE)
		heap_init();
	kept_begin();
	block_signals();
	r = sd_event_default(&l.loop);
	l.d.loop = l.loop;
	if (r >= 0)
		r = start(&l);
	if (r >= 0)
		r = run(&l);
	if (r < 0)
		log_error("giving up: %s", strerror(-r));
	stop(&l);
	return r;
}
