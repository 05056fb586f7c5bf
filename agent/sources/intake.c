/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/intake.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>
#include <time.h>

#include "agent/base/array.h"
#include "agent/base/checksum.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/state_file.h"
#include "agent/table/table_file.h"

/* How long after a change of owners they are written down, with those that follow it. */
#define OWNERS_DELAY (10 * NSEC_PER_SEC)
/* After the start a table from the disk waits this long for something newer. The kernel may be ahead of the disk, and
 * after a reboot a task's port may belong to another task. */
#define WAIT_FOR_NEWER (2 * NSEC_PER_SEC)
/* This node's addresses are looked at every poll_interval, and at least so often. */
#define LOOK_EVERY (5 * NSEC_PER_SEC)
/* And so often while the network is late at a boot, or restarts. */
#define LOOK_FOR_NETWORK_EVERY (200 * NSEC_PER_MSEC)
/* Changed VIPs of one table that are logged by name; the rest is summed up. */
#define CHANGES_LOGGED 20
/* What a framework of Mesos can have if max_framework_vips or max_framework_backends is not given. */
#define TENANT_VIPS 30000
#define TENANT_BACKENDS 300000

/* --- owners of addresses ---------------------------------------------------- */

struct ip_addr *intake_reserved(const struct intake *in, size_t *ret_n)
{
	const struct masters_sources sources = {
		.masters = &in->mesos.masters,
		.config = in->config,
		.resolver = in->mesos.resolver,
		.table = in->table ? in->table : in->mesos.choice.table,
		.members = cluster_liveness(in->cluster),
		.n_ip_vips = in->n_ip_vips,
		.ip_vips = in->ip_vips,
	};

	return masters_addresses(&sources, ret_n);
}

static void find_ip_vips(struct intake *in, const struct vip_table *t)
{
	in->n_ip_vips = 0;
	for (size_t i = 0; t && i < t->n_vips; i++)
		if (!t->vips[i].name)
			*ARRAY_ADD(in->ip_vips, in->n_ip_vips) = t->vips[i].key.address;
}

static void put_owners(FILE *f, const void *table)
{
	owners_save(table, f);
}

static void drop_table(void *table)
{
	vip_table_free(table);
}

static const struct state_format owners_format = {.head = TABLE_FILE_FORMAT,
	.is_paced = true,
	.delay = OWNERS_DELAY,
	.put = put_owners,
	.drop = drop_table,
	.loss = "only other nodes remember the owners of addresses"};

/* The next tables are made with the owners of the last ones, whoever made these. */
static void rebase(void *userdata)
{
	struct intake *in = userdata;
	const struct config *c = in->config;
	struct vip_table *in_force = in->table ? in->table : in->saved_owners;
	struct vip_table *tasks = in->mesos.choice.table;
	const char *error;
	size_t n;
	struct ip_addr *nodes;
	struct owners_basis *basis;

	if (!in->table)
		find_ip_vips(in, tasks);
	nodes = intake_reserved(in, &n);
	basis = owners_basis_new(vip_table_share(tasks ? tasks : in_force), nodes, n);
	basis->in_force = vip_table_share(in_force);
	cluster_derive_key(in->cluster, "owners", basis->key);
	if (*c->allow) {
		basis->allow = allow_new();
		basis->rules = checksum_add(CHECKSUM_START, c->allow, strlen(c->allow));
		(void)allow_parse(
			basis->allow, c->allow, &error); /* was checked when it was read */
	}
	basis->budget = (struct owners_budget){.vips = c->max_vips,
		.backends = c->max_backends,
		.framework_vips = c->max_framework_vips,
		.framework_backends = c->max_framework_backends,
		.vip_backends = c->max_vip_backends,
		.tenant_vips = TENANT_VIPS,
		.tenant_backends = TENANT_BACKENDS};
	ownership_set(in->ownership, basis);
}

static void load_owners(struct intake *in)
{
	AUTO_FREE char *path = xasprintf("%s/owners", in->config->state_dir);
	AUTO_CONTENT struct state_content c = {0};

	in->owners_file = state_file_new(&owners_format, path);
	if (state_file_read(in->owners_file, &c) &&
		owners_load(c.stream, (uint64_t)time(NULL), &in->saved_owners) < 0)
		state_file_set_aside(in->owners_file);
}

/* --- the table in force ------------------------------------------------------ */

static void log_vip(const struct vip *vip, const char *what)
{
	char key[SERVICE_KEY_STRLEN];

	log_info("table: %s %s%s%s%s: %zu backend%s", what, service_key_format(&vip->key, key),
		vip->name ? " (" : "", str_or(vip->name, ""), vip->name ? ")" : "", vip->n_backends,
		vip->n_backends == 1 ? "" : "s");
}

static void log_change(const struct table_change *change)
{
	const struct vip_table *old = change->before, *new = change->table;
	const struct vip_table_diff *diff = change->diff;
	size_t n_lines = CHANGES_LOGGED;

	for (size_t i = 0; i < diff->n_added + diff->n_changed && n_lines > 0; i++, n_lines--)
		log_vip(vip_table_find(new, &diff->keys[i]),
			old && vip_table_find(old, &diff->keys[i]) ? "changed" : "added");
	for (size_t i = 0; i < diff->n_changes && n_lines > 0; i++)
		if (!diff->changes[i].fresh) {
			log_vip(diff->changes[i].old, "removed");
			n_lines--;
		}
	log_notice("table: %zu VIPs, %zu backends (%zu VIPs added, %zu removed, %zu changed)",
		new->n_vips, vip_table_count_backends(new), diff->n_added, diff->n_removed,
		diff->n_changed);
}

static void log_doubts(const struct intake *in)
{
	for (size_t i = 0; i < in->n_sources; i++) {
		const struct source *s = in->sources[i];

		if (source_is_remembered(s))
			log_notice(
				"table: source %s is not complete yet; using what it knew %" PRIu64
				" s ago",
				s->name, source_age(s));
		else if (s->knowledge == KNOWLEDGE_NONE)
			log_notice(
				"table: source %s knows nothing yet; its VIPs stay in the kernel",
				s->name);
	}
}

static void look_later(struct intake *in)
{
	bool is_late = in->node->lost6_at || node_awaits_network(in->node, in->opened, now_ns());

	timer_at(in->look, now_ns() + MIN(in->config->poll_interval,
					      is_late ? LOOK_FOR_NETWORK_EVERY : LOOK_EVERY));
}

/* The node's addresses may have changed. */
static bool node_changed(struct intake *in)
{
	if (!cluster_refresh_node(in->cluster, in->node))
		return false;
	look_later(in);
	mesos_source_node_changed(&in->mesos);
	services_update(in->services);
	locals_update(in->locals);
	in->handler.node_changed(in->handler.userdata);
	return true;
}

static void take(struct intake *in, struct vip_table *fresh, nsec_t since)
{
	struct vip_table *before = in->table;
	struct vip_table_diff diff;
	const struct table_change change = {before, fresh, &diff, since};

	(void)node_changed(in);
	in->table = fresh;
	in->waiting = vip_table_free(in->waiting);
	in->saved_owners = vip_table_free(in->saved_owners);
	timer_at(in->wait_over, UINT64_MAX);
	mesos_source_set_whole(&in->mesos, fresh); /* the other nodes first: that takes longer */
	if (!before)
		log_doubts(in);
	vip_table_diff(before, fresh, &diff);
	if (!vip_table_diff_is_empty(&diff)) {
		log_change(&change);
		in->changed_at = now_ns();
		in->n_changes++;
	}
	if (!before || diff.other_names)
		find_ip_vips(in, fresh);
	rebase(in);
	if (diff.n_added + diff.n_removed > 0 || !state_file_is_saved(in->owners_file, NULL))
		state_file_save(in->owners_file, vip_table_share(in->table));
	in->handler.take(in->handler.userdata, &change);
	vip_table_diff_done(&diff);
	vip_table_free(before);
}

/* A node without a memory knows its own services first. A backup among them would seem to be the only backend. */
static bool would_wake_backup(const struct intake *in, const struct vip_table *t)
{
	const struct offered_list *own = services_own(in->services);

	for (size_t i = 0; t->lacks & TABLE_SERVICES && i < own->n; i++)
		if (own->list[i].options.backup)
			return true;
	return false;
}

static void on_built(void *userdata, struct vip_table *fresh, nsec_t since)
{
	struct intake *in = userdata;

	if (!timer_is_on(in->wait_over) || !(fresh->unchecked || would_wake_backup(in, fresh))) {
		take(in, fresh, since);
		return;
	}
	vip_table_free(in->waiting);
	in->waiting = fresh;
	in->handler.preview(in->handler.userdata, fresh);
}

static int on_wait_over(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct intake *in = userdata;

	if (in->waiting)
		take(in, STEAL(in->waiting), now_ns());
	return 0;
}

static void look_now(void *userdata)
{
	struct intake *in = userdata;

	timer_at(in->look, 0);
}

static int on_look(sd_event_source *s, uint64_t usec, void *userdata)
{
	static const struct vip_table_diff none = {.same_agents = true};
	struct intake *in = userdata;
	const struct table_change again = {in->table, in->table, &none, now_ns()};

	look_later(in);
	if (node_changed(in) && in->table)
		in->handler.take(in->handler.userdata, &again);
	services_check_complete(in->services); /* the contacts may have changed */
	if (owners_have_expired(in->table, (uint64_t)time(NULL)))
		builder_kick(in->builder);
	return 0;
}

/* --- what sources tell beside their offers ------------------------------------ */

static void on_masters_changed(void *userdata)
{
	struct intake *in = userdata;

	in->handler.masters_changed(in->handler.userdata);
}

static bool on_evict(void *userdata, const struct ip_addr *address)
{
	struct intake *in = userdata;

	return in->handler.evict(in->handler.userdata, address);
}

static void on_failing(void *userdata, const char *error)
{
	struct intake *in = userdata;

	in->handler.source(in->handler.userdata, error);
}

static void on_makes_tables(void *userdata)
{
	struct intake *in = userdata;

	if (in->table)
		in->handler.makes_tables(in->handler.userdata);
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
			.healthy = results[i].state == CHECK_HEALTHY && !results[i].closed,
			.unclear = results[i].unclear,
			.since = results[i].since};
	}
	checker_set_checks(in->checker, list, n);
}

static bool find_target(void *checker, const struct service_key *port, struct service_key *ret)
{
	return checker_find_target(checker, port, ret);
}

static void on_own_ports(void *userdata)
{
	struct intake *in = userdata;

	services_follow_ports(in->services, checker_listeners(in->checker),
		&(struct target_finder){find_target, in->checker});
}

/* --- life ------------------------------------------------------------------------ */

void intake_reload(struct intake *in)
{
	look_now(in);
	rebase(in);
	mesos_source_reload(&in->mesos);
	services_update(in->services);
	locals_update(in->locals);
	builder_kick(in->builder);
	look_later(in);
}

static void add_source(struct intake *in, struct source *source)
{
	builder_add(in->builder, source);
	in->sources[in->n_sources++] = source;
}

static int open_sources(
	struct intake *in, sd_event *loop, struct facts *facts, const struct selector *selector)
{
	const struct config *c = in->config;
	const struct mesos_source_needs needs = {.loop = loop,
		.config = c,
		.node = in->node,
		.cluster = in->cluster,
		.checker = in->checker,
		.options = {.no_ipv6 = !c->ipv6,
			.range4 = c->named_range,
			.range6 = c->named_range6,
			.basis = ownership_get,
			.basis_userdata = in->ownership,
			.zone = c->services_zone,
			.selector = selector},
		.handler = {rebase, on_masters_changed, on_evict, on_failing, on_makes_tables, in}};
	const struct builder_handler built = {on_built, in};
	const struct services_handler checked = {on_checked, in};
	int r = builder_new(loop, &needs.options, &built, &in->builder);

	if (r >= 0 && c->source_kind != SOURCE_NONE) {
		r = mesos_source_init(&in->mesos, &needs);
		if (r >= 0)
			add_source(in, &in->mesos.source);
	}
	if (r >= 0)
		r = services_new(loop, c, in->node, in->cluster, facts, locals_programs(c),
			&checked, &in->services);
	if (r >= 0) {
		add_source(in, services_source(in->services));
		services_update(in->services);
		in->locals = locals_new(
			loop, c, in->services, in->handler.ports_read, in->handler.userdata);
		checker_follow_own(in->checker, c->services_zone, on_own_ports, in);
	}
	return r;
}

int intake_init(struct intake *in, sd_event *loop, const struct config *config, struct node *node,
	struct cluster *cluster, struct facts *facts, struct checker *checker,
	const struct selector *selector, const struct intake_handler *handler)
{
	int r;

	*in = (struct intake){.config = config,
		.node = node,
		.cluster = cluster,
		.checker = checker,
		.handler = *handler,
		.opened = now_ns(),
		.ownership = ownership_new()};
	in->wait_over = loop_timer(loop, on_wait_over, in);
	in->look = loop_timer(loop, on_look, in);
	load_owners(in);
	rebase(in);
	r = open_sources(in, loop, facts, selector);
	if (r < 0) {
		log_error("%s: %s", config->source, strerror(-r));
		return r;
	}
	rebase(in);
	timer_at(in->wait_over, now_ns() + WAIT_FOR_NEWER);
	cluster_listen(cluster, &(struct cluster_listener){.resolved = look_now, .userdata = in});
	look_later(in);
	return 0;
}

void intake_done(struct intake *in)
{
	builder_free(in->builder);
	mesos_source_done(&in->mesos);
	locals_free(in->locals);
	services_free(in->services);
	state_file_free(in->owners_file);
	ownership_free(in->ownership);
	vip_table_free(in->table);
	vip_table_free(in->waiting);
	vip_table_free(in->saved_owners);
	free(in->ip_vips);
	sd_event_source_disable_unref(in->wait_over);
	sd_event_source_disable_unref(in->look);
}
