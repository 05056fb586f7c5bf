/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Whenever something changes that decides about an instance (instance.h), on_timer() looks at all pools and starts a job
 * (job.h). One job runs at a time. on_done() takes its results and tells the other nodes.
 *
 * While nothing changes, a job compares every few seconds, because HAProxy can be restarted, and people can change it.
 */
#include "agent/ingress/balancer.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>

#include "agent/base/array.h"
#include "agent/base/arena.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/ingress/acme/acme.h"
#include "agent/ingress/address.h"
#include "agent/ingress/haproxy/folder.h"
#include "agent/ingress/job.h"
#include "agent/ingress/labels/grant.h"
#include "agent/ingress/pool/candidates.h"
#include "agent/ingress/stranded.h"
#include "agent/ingress/tasks.h"
#include "agent/ingress/vips.h"
#include "agent/ingress/watchdog.h"
#include "agent/readiness/maintainer.h"

/* Changes that come together are taken together. */
#define GATHER (10 * NSEC_PER_MSEC)
/* After a start a node takes no new pools before it has heard which ones others run. If many start together, it waits until no more
 * join, but no longer than SETTLE_MAX. */
#define SETTLE (3 * NSEC_PER_SEC)
#define SETTLE_MAX (20 * NSEC_PER_SEC)
/* A load balancer in front asks every 5 s, and takes a node out after 2 failures within 2 s each. */
#define LEAVE (12 * NSEC_PER_SEC)
/* Each reload leaves an old process behind for as long as its connections last. So there is one in this time on average, and
 * some may come early: clients of a dead node wait for it. */
#define RELOAD_GAP (3 * NSEC_PER_SEC)
#define RELOADS_EARLY 2
/* HAProxy may have been started, or the port that was taken may be free. */
#define RETRY (5 * NSEC_PER_SEC)
/* Between two comparisons with all that HAProxy has, which take it less than a millisecond for 100 tasks. */
#define WATCH (3 * NSEC_PER_SEC)
/* After a change, so that the report soon says what has come of it. */
#define WATCH_SOON NSEC_PER_SEC
/* systemd starts HAProxy again within a second. After this time other nodes take over. */
#define ABSENT_MAX (10 * NSEC_PER_SEC)
/* A node that could not start a pool leaves it to others for so long. */
#define FAILED_LIFE (60 * NSEC_PER_SEC)

/* Of a host's own addresses in its report. */
#define FIXED_MAX 64

#define ABSENT "HAProxy does not run; start it: systemctl start vipd-ingress"

struct balancer {
	const struct config *config;
	const struct node *node;
	struct cluster *cluster;
	struct facts *facts;
	struct checker *checker;
	balancer_servers_fn on_servers;
	void *userdata;
	struct haproxy_settings settings;
	struct acme *acme;             /* NULL: no authority gives certificates */
	struct haproxy_memory *memory; /* the job's, while one runs */
	struct addresses *addresses;
	struct watchdog *watchdog;
	const struct vip_table *table; /* in force; NULL: none yet */
	struct pool_leftovers *leftovers; /* NULL: none */
	size_t n;
	struct instance *instances;
	struct node_report report; /* without JSON: none yet */
	nsec_t started;
	nsec_t settled;   /* it has heard which pools others run */
	nsec_t doubts_since; /* it is cut off, or in a small partition; 0: it is not */
	nsec_t caught_up;    /* after that, it has heard the others again */
	nsec_t reload_at; /* the next one that is not early */
	nsec_t watch_at;  /* the next thorough comparison */
	struct job *job;  /* NULL: none runs */
	uint64_t n_reloads[_RELOAD_N];
	bool again; /* something changed while it runs */
	struct worker *worker;
	sd_event_source *done_source, *timer, *watch;
	enum haproxy_outcome outcome;
	nsec_t absent_since; /* HAProxy; 0: it runs */
	bool crowded;        /* a service has more than TASKS_MAX tasks, and the log says so */
	bool puts_off;       /* reloads, and the log says so */
	nsec_t first_change; /* of HAProxy: not before; UINT64_MAX: the leftovers are not known yet */
	bool follows_vips;   /* the last job has looked at some */
	size_t n_routed;     /* vips_count_routed() */
};

/* ---- instances ---- */

static struct instance *find(const struct balancer *b, const char *name)
{
	for (size_t i = 0; i < b->n; i++)
		if (strcmp(b->instances[i].name, name) == 0)
			return &b->instances[i];
	return NULL;
}

static struct instance *add(struct balancer *b, const char *name)
{
	b->instances = xrealloc(b->instances, b->n + 1, sizeof(*b->instances));
	b->instances[b->n] = (struct instance){.name = xstrdup(name)};
	return &b->instances[b->n++];
}

/* Clients can use it, or will in a moment. A node that may not have the pool's address reports a failure: nodes of all releases
 * then leave the address to another one. */
static bool runs(const struct balancer *b, const struct instance *i)
{
	if (i->address.family && i->error && !ip_addr_equal(&i->served, &i->address))
		return false;
	return i->text && !i->leave_at &&
	       (!b->absent_since || now_ns() < b->absent_since + ABSENT_MAX);
}

/* As a whole. */
static bool is_drained(const struct balancer *b)
{
	const struct vip_backend any = {.agent = *node_main_address(b->node), .task = ""};

	return readiness_drained(checker_readiness(b->checker), &any) != NULL;
}

/* ---- the report ---- */

static void report_address(const struct balancer *b, const struct ip_addr *address,
	const struct address_keys *keys, json_object *to)
{
	const char *problem = addresses_problem(b->addresses, address);
	char text[IP_ADDR_STRLEN];

	if (addresses_has(b->addresses, address)) {
		json_object_object_add(
			to, keys->holds, json_object_new_string(ip_addr_format(address, text)));
		json_object_object_add(to, keys->since,
			json_object_new_uint64(addresses_since(b->addresses, address)));
	}
	if (problem)
		json_object_object_add(to, keys->error, json_object_new_string(problem));
}

static uint64_t clients_since(const struct balancer *b, const struct instance *i)
{
	uint64_t first = addresses_clients_since(b->addresses, &i->address);
	uint64_t second = addresses_clients_since(b->addresses, &i->address6);

	return !first || (second && second < first) ? second : first;
}

static json_object *report_of(const struct balancer *b, const struct instance *i)
{
	json_object *o = instance_report(i, runs(b, i));
	AUTO_FREE char *certificates = b->acme ? acme_error(b->acme, i->name) : NULL;

	if (!b->acme)
		json_object_object_add(o, "no_authority", json_object_new_boolean(true));
	if (certificates) {
		json_object_object_add(o, "certificates", json_object_new_string(certificates));
		json_object_object_add(o, "certificate_errors", acme_errors(b->acme, i->name));
	}
	report_address(b, &i->address, &report_address_keys[0], o);
	report_address(b, &i->address6, &report_address_keys[1], o);
	if (addresses_has(b->addresses, &i->address))
		json_object_object_add(o, "clients_since", json_object_new_uint64(clients_since(b, i)));
	return o;
}

static const char *role_of(const struct config *c)
{
	if (strcmp(c->ingress_role, "auto") != 0)
		return c->ingress_role;
	if (c->ingress_public || access("/etc/mesosphere/roles/slave_public", F_OK) == 0)
		return POOL_PUBLIC;
	return "*";
}

/* A pool's own address can be only on a node of its network. A provider can send any address here; nodes of all releases
 * understand that as a network that covers everything. */
static json_object *networks_of(const struct balancer *b)
{
	const struct node *n = b->node;
	json_object *list = json_object_new_array();
	char text[PREFIX_STRLEN];

	for (size_t i = 0; i < n->n_subnets; i++)
		json_object_array_add(
			list, json_object_new_string(prefix_format(&n->subnets[i], text)));
	if (*b->config->address_command) {
		json_object_array_add(list, json_object_new_string("0.0.0.0/0"));
		json_object_array_add(list, json_object_new_string("::/0"));
	}
	return list;
}

/* The overlay has all addresses of a node, and cannot tell its own from those of pools. */
static json_object *fixed_addresses_of(const struct balancer *b)
{
	json_object *list = json_object_new_array();
	char text[IP_ADDR_STRLEN];

	for (size_t i = 0; i < b->node->n_own && json_object_array_length(list) < FIXED_MAX; i++)
		if (node_is_usable(&b->node->own[i]) && addresses_is_fixed(b->addresses, &b->node->own[i]))
			json_object_array_add(
				list, json_object_new_string(ip_addr_format(&b->node->own[i], text)));
	return list;
}

static void tell(struct balancer *b)
{
	json_object *o = json_object_new_object(), *pools = json_object_new_object();
	const char *text, *external = b->config->external_address;
	char address[IP_ADDR_STRLEN];

	json_object_object_add(o, "role", json_object_new_string(role_of(b->config)));
	ip_addr_format(node_main_address(b->node), address);
	json_object_object_add(o, "address", json_object_new_string(address));
	if (strcmp(external, "-") == 0 && b->node->public_source.family == AF_INET)
		external = ip_addr_format(&b->node->public_source, address);
	json_object_object_add(o, "external", json_object_new_string(external));
	json_object_object_add(o, "own", fixed_addresses_of(b));
	json_object_object_add(o, "selects_vips", json_object_new_boolean(true));
	if (is_drained(b))
		json_object_object_add(o, "drained", json_object_new_boolean(true));
	json_object_object_add(o, "networks", networks_of(b));
	for (size_t i = 0; i < b->n; i++)
		json_object_object_add(pools, b->instances[i].name, report_of(b, &b->instances[i]));
	json_object_object_add(o, "pools", pools);
	report_shorten(o, DOCUMENT_BYTES_MAX);
	report_done(&b->report);
	b->report = report_read(cluster_id(b->cluster), o);
	text = json_object_to_json_string(o);
	(void)facts_set(b->facts, POOLS_REPORT, (const uint8_t *)text, strlen(text));
}

const struct node_report *balancer_report(const struct balancer *b)
{
	return b->report.json ? &b->report : NULL;
}

bool balancer_holds_address(const struct balancer *b)
{
	for (size_t i = 0; i < b->n; i++)
		if (addresses_has(b->addresses, &b->instances[i].address))
			return true;
	return false;
}

bool balancer_hands_over(const struct balancer *b)
{
	for (const struct instance *i = b->instances; i && i < b->instances + b->n; i++)
		if (i->text && !i->address.family && (i->leave_at || i->relieved || (b->job && b->again)))
			return !b->absent_since;
	return false;
}

uint64_t balancer_reloads(const struct balancer *b, enum reload_reason reason)
{
	return b->n_reloads[reason];
}

/* ---- placement ---- */

static void arm(struct balancer *b, nsec_t when)
{
	uint64_t usec = when / NSEC_PER_USEC, armed = 0;
	int on = SD_EVENT_OFF;

	sd_event_source_get_enabled(b->timer, &on);
	sd_event_source_get_time(b->timer, &armed);
	if (on != SD_EVENT_OFF && armed <= usec)
		return;
	sd_event_source_set_time(b->timer, usec);
	sd_event_source_set_enabled(b->timer, SD_EVENT_ONESHOT);
}

/* Whoever cannot judge the others leaves everything as it is, but see may_be_last(). */
static bool can_judge(const struct balancer *b)
{
	if (cluster_off(b->cluster))
		return true;
	return now_ns() > b->settled &&
	       liveness_get_self(cluster_liveness(b->cluster)) == GOSSIP_SELF_WELL;
}

/* A node that stays cut off may be the last one alive. ARP can tell that, unless a provider moves the address. */
static bool may_be_last(struct balancer *b)
{
	nsec_t from = b->doubts_since + ADDRESS_HEARD;

	if (*b->config->address_command ||
		liveness_get_self(cluster_liveness(b->cluster)) != GOSSIP_SELF_CUT_OFF)
		return false;
	if (now_ns() >= from)
		return true;
	arm(b, from);
	return false;
}

static struct place find_place(
	struct balancer *b, const struct reports *reports, const struct pool *p, uint64_t version)
{
	const struct instance *i = find(b, p->name);
	bool holds = addresses_has(b->addresses, &p->address);
	bool failed = i && !runs(b, i) && i->error;
	struct candidate self = {.node = cluster_id(b->cluster),
		.remote = p->address.family && !*b->config->address_command &&
			  !node_is_connected(b->node, &p->address),
		.holds = holds && !failed,
		.since = i ? clients_since(b, i) : 0,
		.runs = i && runs(b, i),
		.failed = failed,
		.lingers = failed && p->address.family && i->text && !i->leave_at,
		.drained = is_drained(b),
		.leaving = cluster_is_leaving(b->cluster)};
	const struct candidates_input in = {cluster_liveness(b->cluster), reports, self};
	struct place place = {0};

	if (strcmp(p->role, role_of(b->config)) != 0)
		return place;
	if (!can_judge(b))
		return (struct place){.here = i && i->text && !i->leave_at,
			.address = holds || (p->address.family && self.runs && !self.remote &&
						    may_be_last(b))};
	place = candidates_place(&in, p, version);
	if (place.again)
		arm(b, place.again);
	return place;
}

/* ---- updates ---- */

/* One look at all pools. */
struct round {
	struct balancer *balancer;
	struct reports reports;
};

static void want_address(const struct round *round, const struct instance *i, const struct pool *p,
	const struct place *place)
{
	struct balancer *b = round->balancer;
	const struct liveness *nodes = cluster_liveness(b->cluster);
	struct address_rivals rivals = {.contested = place->contested,
		.owned = candidates_find_owner(nodes, &round->reports, &p->address).family,
		.alone = may_be_last(b),
		.known_at = can_judge(b) ? b->caught_up : UINT64_MAX,
		.back_at = place->back_at};

	if (!ip_addr_equal(&i->served, &p->address))
		return;
	addresses_want(b->addresses, &p->address, &rivals);
	rivals.owned = candidates_find_owner(nodes, &round->reports, &p->address6).family;
	/* The second one follows the first, and has no say in where that is. */
	if (p->address6.family && ip_addr_equal(&i->served6, &p->address6) &&
		addresses_has(b->addresses, &p->address))
		addresses_want(b->addresses, &p->address6, &rivals);
}

static void take_pool(void *userdata, const struct pool *p, uint64_t version)
{
	const struct round *round = userdata;
	struct balancer *b = round->balancer;
	struct instance *i = find(b, p->name);
	const char *text = pool_to_json(p);
	struct place place = find_place(b, &round->reports, p, version);

	if (place.address && i)
		want_address(round, i, p, &place);
	if (!place.address && (place.contested || is_drained(b))) {
		addresses_reset(b->addresses, &p->address);
		addresses_reset(b->addresses, &p->address6);
	}
	/* The job has copies of the instances, and brings them back. */
	if (!place.here || b->job)
		return;
	if (!i)
		i = add(b, p->name);
	i->wanted = true;
	i->relieved = place.relieved;
	i->proven = place.proven;
	i->awaits = place.awaits;
	i->address = p->address;
	i->address6 = p->address6;
	instance_take_vips(i, p);
	pool_leftovers_update(b->leftovers, p);
	/* It runs again, which gives this node another place among the candidates. */
	b->again |= i->leave_at != 0;
	i->leave_at = 0;
	if (!i->text || strcmp(i->text, text) != 0) {
		if (i->next_version != version) {
			instance_set(&i->refusal, NULL);
			instance_set(&i->error, i->text ? NULL : STEAL(i->error));
		}
		instance_set(&i->next, xstrdup(text));
		i->next_version = version;
	} else {
		instance_set(&i->next, NULL);
		i->version = version;
	}
}

/* What is not wanted here any more serves until load balancers in front know. What failed is remembered, so that it is
 * not tried again and again. Returns until when it stays. */
static nsec_t end_of(struct instance *i, nsec_t now)
{
	instance_set(&i->next, NULL);
	if (!i->text)
		return i->failed_at ? i->failed_at + FAILED_LIFE : now;
	if (!i->leave_at)
		i->leave_at = now + LEAVE;
	return i->leave_at;
}

static void remove_unwanted(struct balancer *b, nsec_t now)
{
	size_t n = 0;

	for (size_t k = 0; k < b->n; k++) {
		struct instance *i = &b->instances[k];
		nsec_t end = i->wanted || (i->text && !can_judge(b)) ? UINT64_MAX : end_of(i, now);

		if (end <= now) {
			pool_leftovers_forget(b->leftovers, i->name);
			instance_done(i);
			continue;
		}
		if (end != UINT64_MAX)
			arm(b, end);
		b->instances[n++] = *i;
	}
	b->n = n;
}

/* ---- tasks ---- */

/* Whether this node runs the pool of this service: "lb.web/service1". */
static bool is_mine(const struct balancer *b, const char *service)
{
	size_t n = strcspn(service, ".");

	for (size_t i = 0; i < b->n; i++)
		if (strlen(b->instances[i].name) == n &&
			strncmp(b->instances[i].name, service, n) == 0)
			return true;
	return false;
}

/* The backends of the VIPs that a pool names. */
static void add_vips(const struct balancer *b, const struct instance *i,
	const struct tasks_input *in, struct slots *to)
{
	AUTO_FREE char *lines = xstrdup(str_or(i->vips, ""));
	char *rest = lines, *group;

	while ((group = strsep(&rest, " ")) && rest) {
		const struct vip *v =
			vips_find(b->table, b->config->services_zone, strsep(&rest, "\n"));

		if (v)
			(void)tasks_add_as(in, v, group, to);
	}
}

/* The VIPs with host names, as applications of a pool. Returns whether there are any. */
static bool add_hosts(const struct instance *i, const struct tasks_input *in,
	const struct vip_table *table, struct slots *to)
{
	CLEANUP(vips_routes_done) struct host_routes r = vips_routes(table, i->publishes, &i->routers);
	AUTO_FREE char *prefix = xasprintf("%s" GRANT_MARK, i->name);
	const struct tasks_input guarded = {
		in->liveness, in->readiness, vips_withholds, &r};

	for (size_t k = 0; r.of_files.n && k < to->n; k++) {
		struct slot_group *g = &to->groups[k];
		char *trimmed = g->wish && strncmp(g->name, prefix, strlen(prefix)) == 0
					? vips_trim_wish(&r, g->wish)
					: NULL;

		if (trimmed)
			instance_set(&g->wish, trimmed);
	}
	for (size_t k = 0; k < r.n;) {
		const struct vip *vip = r.list[k].vip;
		AUTO_FREE char *name = vips_published_name(vip), *wish = vips_wish(&r, &k);
		AUTO_FREE char *group = xasprintf("%s%s", prefix, name);

		if (slots_find(to, group))
			continue;
		(void)tasks_add_as(&guarded, vip, group, to);
		slots_find(to, group)->wish = STEAL(wish);
	}
	return r.n > 0;
}

static bool has_hosts(const struct balancer *b)
{
	for (size_t i = 0; i < b->n; i++)
		if (b->instances[i].publishes)
			return b->n_routed > 0;
	return false;
}

/* The tasks of the pools that run here. */
static struct slots *find_tasks(struct balancer *b)
{
	const struct vip_table *t =
		b->table && !(b->table->lacks & TABLE_TASKS) ? b->table->pools : NULL;
	const struct tasks_input in = {cluster_liveness(b->cluster), checker_readiness(b->checker)};
	const struct pool_leftovers_input known = {
		b->table, b->config->services_zone, b->node, in.liveness, in.readiness};
	struct slots *tasks = slots_new();
	const char *crowded = NULL;

	for (size_t i = 0; t && i < t->n_vips; i++)
		if (t->vips[i].name && is_mine(b, t->vips[i].name) &&
			!tasks_add(&in, &t->vips[i], tasks))
			crowded = t->vips[i].name;
	if (crowded && !b->crowded)
		log_warning("ingress: service %s has too many backends; HAProxy gets %d of them",
			crowded, TASKS_MAX);
	b->crowded = crowded != NULL;
	b->follows_vips = false;
	for (size_t i = 0; i < b->n; i++) {
		add_vips(b, &b->instances[i], &in, tasks);
		b->follows_vips |= b->instances[i].vips != NULL;
		b->follows_vips |= add_hosts(&b->instances[i], &in, b->table, tasks);
	}
	b->leftovers = pool_leftovers_add(b->leftovers, &known, tasks);
	return tasks;
}

void balancer_take(void *balancer, const struct table_change *change)
{
	struct balancer *b = balancer;
	const struct vip_table *old = change->before ? change->before->pools : NULL;
	const struct vip_table *new = change->table->pools;

	b->table = change->table;
	b->n_routed = vips_count_routed(b->n_routed, change->diff);
	balancer_look(b);
	if (!change->before || b->leftovers || change->before->lacks != change->table->lacks ||
		change->before->incomplete != change->table->incomplete ||
		(change->before->lacks & TABLE_TASKS) ||
		((!vip_table_diff_is_empty(change->diff) ||
			 !vips_have_same_idle(change->before, change->table)) &&
			(b->follows_vips || has_hosts(b))) ||
		(old != new && (!old || !new || !vip_table_equal(old, new))))
		arm(b, now_ns());
}

void balancer_look(struct balancer *b)
{
	struct readiness *r = checker_readiness(b->checker);

	if ((readiness_take_pools_changed(r, b->follows_vips) && b->n) ||
		(b->report.json && b->report.drained != is_drained(b)) ||
		(b->n && cluster_is_leaving(b->cluster)))
		arm(b, now_ns());
}

static bool serves_address(const struct balancer *b)
{
	for (size_t i = 0; i < b->n; i++)
		if (b->instances[i].served.family)
			return true;
	return false;
}

/* True if that has changed for some pool. */
static bool find_stranded(struct balancer *b)
{
	const struct stranded_input in = {b->cluster, b->facts, b->node, role_of(b->config)};
	bool changed = false;

	for (struct instance *i = b->instances; i && i < b->instances + b->n; i++) {
		bool stranded = stranded_is(&in, i->faults);

		changed |= stranded != i->stranded;
		i->stranded = stranded;
	}
	return changed;
}

static void copy_instances(const struct balancer *b, struct job *j)
{
	j->n = b->n;
	j->instances = xcalloc(b->n, sizeof(*j->instances));
	for (size_t i = 0; i < b->n; i++)
		j->instances[i] = instance_copy(&b->instances[i]);
}

/* While nothing may be changed, an address must still not outlive HAProxy. The first question is also about the leftovers. */
static void start_asking(struct balancer *b)
{
	bool first = b->first_change == UINT64_MAX;

	if (b->job || !(first || serves_address(b)))
		return;
	b->job = xcalloc(1, sizeof(*b->job));
	*b->job = (struct job){.settings = b->settings,
		.serves_address = serves_address(b),
		.only_asks = true,
		.leftovers = first ? pool_leftovers_new() : NULL};
	copy_instances(b, b->job);
	worker_start(b->worker, b->job);
}

/* Gives the job the ports of this host's. True if any host has one: a pool can lead to it by its servers, or through the VIP. */
static bool find_primaries(const struct balancer *b, struct job *j)
{
	bool any = false;

	for (size_t i = 0; b->table && i < b->table->n_vips; i++)
		for (size_t k = 0; k < b->table->vips[i].n_backends; k++) {
			const struct vip_backend *server = &b->table->vips[i].backends[k];

			if (!options_or_none(server->options)->primary)
				continue;
			any = true;
			if (b->table->vips[i].key.protocol == IPPROTO_TCP &&
				node_owns(b->node, &server->address))
				*ARRAY_ADD(j->ports, j->n_ports) = server->port;
		}
	return any;
}

static bool answers_names_at(const struct config *config, const char *nameserver)
{
	char text[ENDPOINT_STRLEN];

	for (size_t i = 0; !config->observe && i < config->dns_listen.n; i++) {
		const struct endpoint *e = &config->dns_listen.list[i];

		if (strcmp(endpoint_format(&e->address, e->port ?: 53, text), nameserver) == 0)
			return true;
	}
	return false;
}

static void tell_servers(const struct balancer *b, const struct slots *tasks)
{
	struct service_key *list = NULL;
	size_t n = 0;

	for (size_t i = 0; i < tasks->n; i++)
		for (size_t k = 0; k < tasks->groups[i].n; k++) {
			const struct slot *s = &tasks->groups[i].slots[k];

			*ARRAY_ADD(list, n) = (struct service_key){s->address, s->port, IPPROTO_TCP};
		}
	n = array_sort_unique(list, n, sizeof(*list), array_cmp_service);
	b->on_servers(b->userdata, list, n);
}

static void start_job(struct balancer *b)
{
	struct job *j = xcalloc(1, sizeof(*j));

	j->settings = b->settings;
	if (answers_names_at(b->config, b->settings.nameserver))
		j->settings.zone = b->config->services_zone;
	j->may_reload = now_ns() + RELOADS_EARLY * RELOAD_GAP >= b->reload_at;
	j->failing = b->outcome == HAPROXY_FAILED;
	j->thorough = now_ns() >= b->watch_at;
	j->serves_address = serves_address(b);
	j->memory = b->memory;
	j->tasks = find_tasks(b);
	tell_servers(b, j->tasks);
	watchdog_set_short(b->watchdog, b->n && find_primaries(b, j));
	if (b->acme)
		j->news = acme_take(b->acme);
	(void)find_stranded(b);
	copy_instances(b, j);
	b->job = j;
	worker_start(b->worker, j);
}

/* A disk that has become read-only does not stop the pools that run. */
static bool takes_part(const struct balancer *b)
{
	return access(b->settings.folder, W_OK) == 0 || (errno == EROFS && b->n);
}

static int on_timer(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct balancer *b = userdata;
	struct round round = {b};

	if (now_ns() < b->first_change && b->first_change != UINT64_MAX)
		arm(b, b->first_change);
	if (!takes_part(b) || now_ns() < b->first_change) {
		start_asking(b);
		return 0;
	}
	for (size_t i = 0; i < b->n && !b->job; i++)
		b->instances[i].wanted = false;
	addresses_begin(b->addresses);
	round.reports = pools_reports(b->facts);
	pools_each(b->facts, take_pool, &round);
	reports_done(&round.reports);
	addresses_end(b->addresses);
	if (b->job) {
		b->again = true;
		return 0;
	}
	remove_unwanted(b, now_ns());
	if (now_ns() <= b->settled)
		arm(b, b->settled + GATHER);
	start_job(b);
	return 0;
}

/* Nothing has changed that this node knows of. */
static int on_watch(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct balancer *b = userdata;

	if (!b->job && b->n) {
		start_job(b);
	} else if (!b->job) { /* the host's addresses may have changed */
		tell(b);
		timer_at(b->watch, now_ns() + WATCH);
	}
	return 0;
}

/* ---- results ---- */

static void log_result(const struct instance *before, const struct instance *after)
{
	if (after->error && (!before->error || strcmp(before->error, after->error) != 0))
		log_warning("ingress: pool %s: %s%s", after->name, after->error,
			after->text ? "; the earlier version stays in force" : "");
	else if (!before->text && after->text)
		log_notice("ingress: pool %s runs on this node", after->name);
	else if (before->text && after->text && strcmp(before->text, after->text) != 0)
		log_notice("ingress: pool %s: version %llu is in force", after->name,
			(unsigned long long)after->version);
}

static void log_outcome(struct balancer *b, const struct haproxy_report *r)
{
	if (r->outcome == HAPROXY_ABSENT && b->outcome != HAPROXY_ABSENT && b->n)
		log_warning("ingress: HAProxy does not run; its configuration is in %s/config",
			b->settings.folder);
	if (r->outcome == HAPROXY_FAILED && b->outcome != HAPROXY_FAILED)
		log_warning("ingress: HAProxy keeps its configuration: %s", r->error);
	if (r->put_off && !b->puts_off)
		log_warning("ingress: HAProxy has many old processes with open connections; some "
			    "applications wait for their reload until these end");
	b->puts_off = r->put_off != NULL;
	b->outcome = r->outcome;
	if (r->runs)
		b->absent_since = 0;
	else if (!b->absent_since)
		b->absent_since = now_ns();
}

/* Moves what the thread has found out into the instances, which nobody changed meanwhile. */
static void take_results(struct balancer *b, struct job *j)
{
	b->settings.hop = j->settings.hop;
	for (size_t i = 0; i < j->n; i++) {
		struct instance *result = &j->instances[i];

		if (!result->error && j->report.outcome == HAPROXY_ABSENT)
			result->error = xstrdup(ABSENT);
		else if (!result->error && j->report.outcome == HAPROXY_FAILED)
			result->error = xstrdup(j->report.error);
		else if (!result->error && j->report.outcome == HAPROXY_WAITS && result->next)
			result->error = STEAL(b->instances[i].error); /* it was not tried again */
		if (result->text || (result->next && result->error))
			result->failed_at = result->text ? 0 : now_ns();
		if (result->text && !b->instances[i].text)
			result->await_until = now_ns() + SETTLE_MAX;
		if (!j->report.thorough)
			result->faults = STEAL(b->instances[i].faults);
		log_result(&b->instances[i], result);
		b->again |= !ip_addr_equal(&b->instances[i].served, &result->served) ||
			    !ip_addr_equal(&b->instances[i].served6, &result->served6);
		instance_done(&b->instances[i]);
		b->instances[i] = *result;
		*result = (struct instance){0};
	}
	b->again |= find_stranded(b);
	log_outcome(b, &j->report);
}

/* At once: the next look at the pools may have to wait for a source. */
static void drop_unserved(struct balancer *b)
{
	for (size_t i = 0; i < b->n; i++) {
		if (!b->instances[i].address.family || b->instances[i].served.family)
			continue;
		addresses_drop(b->addresses, &b->instances[i].address6);
		addresses_drop(b->addresses, &b->instances[i].address);
	}
}

/* Of start_asking(). HAProxy goes on with what it has until other nodes have said which tasks listen. */
static void take_answer(struct balancer *b, struct job *j)
{
	if (j->leftovers) {
		b->leftovers = STEAL(j->leftovers);
		b->first_change = cluster_off(b->cluster) ? 0 : b->started + NEWS_WAIT_FIRST;
		arm(b, b->first_change);
	}
	arm(b, now_ns() + (b->again ? 0 : WATCH));
	b->again = false;
	if (j->report.runs)
		return;
	log_outcome(b, &(struct haproxy_report){.outcome = HAPROXY_ABSENT});
	for (size_t i = 0; i < b->n; i++) {
		b->instances[i].served = (struct ip_addr){0};
		instance_set(&b->instances[i].error, xstrdup(ABSENT));
	}
	drop_unserved(b);
	tell(b);
}

/* ---- certificates ---- */

/* The authority may connect to any node of a new pool, and each one that runs it first would order for itself. */
static bool awaits_others(struct instance *i)
{
	if (!i->awaits || now_ns() >= i->await_until)
		i->await_until = 0;
	return i->await_until != 0;
}

static void want_certificates(struct balancer *b)
{
	struct acme_pool *pools = xcalloc(b->n, sizeof(*pools));
	struct reports reports = pools_reports(b->facts);
	const struct candidates_input in = {cluster_liveness(b->cluster), &reports,
		{.node = cluster_id(b->cluster), .runs = true}};
	size_t n = 0;

	for (size_t k = 0; k < b->n; k++) {
		struct instance *i = &b->instances[k];
		struct acme_pool *p = &pools[n];

		if (!runs(b, i) || !i->hosts || awaits_others(i))
			continue;
		*p = (struct acme_pool){.name = xstrdup(i->name), .hosts = xstrdup(i->hosts)};
		p->nodes = candidates_running(&in, i->name, role_of(b->config), &p->n_nodes);
		n++;
	}
	reports_done(&reports);
	acme_set_pools(b->acme, pools, n);
}

const struct acme *balancer_acme(const struct balancer *b)
{
	return b->acme;
}

/* There is something for acme_take(). */
static void on_acme(void *userdata)
{
	arm(userdata, now_ns());
}

static void take_job(struct balancer *b, struct job *j)
{
	bool retry = j->report.outcome == HAPROXY_ABSENT || j->report.outcome == HAPROXY_FAILED;

	take_results(b, j);
	drop_unserved(b);
	b->n_reloads[j->report.reason] += j->report.reloaded;
	if (j->report.reloaded)
		b->reload_at = (b->reload_at > now_ns() ? b->reload_at : now_ns()) + RELOAD_GAP;
	for (size_t i = 0; i < b->n; i++) {
		retry |= b->instances[i].error != NULL;
		b->again |= b->instances[i].held_back;
	}
	if (b->again)
		arm(b, now_ns());
	else if (j->report.outcome == HAPROXY_WAITS)
		arm(b, b->reload_at - RELOADS_EARLY * RELOAD_GAP);
	else if (retry)
		arm(b, now_ns() + RETRY);
	b->again = false;
	if (j->report.thorough)
		b->watch_at = now_ns() + WATCH;
	if ((j->report.n_commands || j->report.reloaded) && b->watch_at > now_ns() + WATCH_SOON)
		b->watch_at = now_ns() + WATCH_SOON;
	timer_at(b->watch, b->watch_at);
	if (b->acme && can_judge(b))
		want_certificates(b);
	if (j->not_written < 0)
		acme_lose(b->acme, &j->news, strerror(-j->not_written));
	else if (j->answers)
		acme_applied(b->acme, &j->news);
	tell(b);
}

static int on_done(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct balancer *b = userdata;
	struct job *j;

	if (!worker_wait(b->worker, 0))
		return 0;
	j = STEAL(b->job);
	if (j->only_asks)
		take_answer(b, j);
	else
		take_job(b, j);
	job_free(j);
	return 0;
}

/* ---- what others say ---- */

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct balancer *b = userdata;

	if (pools_is_key(key) || strcmp(key, MAINTAINER_DOCUMENT) == 0)
		arm(b, now_ns() + GATHER);
}

static void on_status(
	void *userdata, const struct overlay_node *node, enum gossip_status before, nsec_t since)
{
	struct balancer *b = userdata;
	nsec_t now = now_ns();

	if (node->status == GOSSIP_STATUS_UP && now < b->settled && now < b->started + SETTLE_MAX)
		b->settled = now + SETTLE;
	arm(b, now + GATHER);
}

static void on_moved(void *userdata, const struct overlay_node *node)
{
	if (node->leaving)
		arm(userdata, now_ns() + GATHER);
}

/* Hosts of tasks. */
static void on_healths(void *userdata, nsec_t since)
{
	struct balancer *b = userdata;

	if (b->n)
		arm(b, now_ns());
}

/* An address that this node has lost may be another one's by now. */
static void on_address(void *userdata)
{
	struct balancer *b = userdata;

	if (!b->report.json)
		return;
	tell(b);
	arm(b, now_ns() + GATHER);
}

/* A node often doubts for a moment when another one dies. It has missed nothing then, and must not be slow to take over. */
static void on_self(void *userdata, enum gossip_self self, const char *text)
{
	struct balancer *b = userdata;
	nsec_t now = now_ns(), doubted = now - b->doubts_since;

	if (self != GOSSIP_SELF_WELL && !b->doubts_since) {
		b->doubts_since = now;
	} else if (self == GOSSIP_SELF_WELL && b->doubts_since) {
		b->caught_up = now + (doubted < ADDRESS_HEARD ? doubted : ADDRESS_HEARD);
		b->doubts_since = 0;
	}
	arm(b, now + GATHER);
}

/* ---- life ---- */

/* Returns the address if this node still has it. It counts as served until HAProxy has been asked. */
static struct ip_addr adopt(struct balancer *b, const struct ip_addr *address)
{
	if (address->family)
		addresses_adopt(b->addresses, address);
	return addresses_has(b->addresses, address) ? *address : (struct ip_addr){0};
}

/* What HAProxy has run until now. */
static void load_instances(struct balancer *b)
{
	AUTO_FREE char *folder = xasprintf("%s/config", b->settings.folder);
	DIR *dir = opendir(folder);
	struct dirent *e;

	while (dir && (e = readdir(dir))) {
		AUTO_FREE char *path = xasprintf("%s/%s", folder, e->d_name);
		AUTO_FREE char *text = str_ends_with(path, ".json") ? file_content(path) : NULL;
		AUTO_FREE char *error = NULL;
		struct pool *p = text ? pool_parse(text, strlen(text), &error) : NULL;

		if (p) {
			struct instance *i = add(b, p->name);

			i->text = xstrdup(pool_to_json(p));
			i->address = p->address;
			i->address6 = p->address6;
			instance_take_vips(i, p);
			b->first_change = UINT64_MAX;
			i->served = adopt(b, &p->address);
			i->served6 = adopt(b, &p->address6);
		}
		pool_free(p);
	}
	if (dir)
		closedir(dir);
}

/* As HAProxy has it in a condition. */
static char *readers_of(const struct config *c)
{
	char *text, address[IP_ADDR_STRLEN];
	size_t n;
	FILE *out = open_memstream(&text, &n);

	for (size_t i = 0; i < c->ingress_readers.n; i++) {
		const struct prefix *p = &c->ingress_readers.list[i];

		fprintf(out, "%s%s/%u", i ? " " : "", ip_addr_format(&p->address, address),
			p->length);
	}
	fclose(out);
	return text;
}

static void set_paths(struct balancer *b)
{
	const char *folder = b->config->ingress_dir;
	int r = access(folder, W_OK) == 0 ? folder_make_hops(folder) : -ENOENT;

	if (r < 0 && r != -ENOENT)
		log_warning("ingress: any local user can forge a client's address, because vipd cannot "
			    "give the user haproxy a folder of its own in %s: %s",
			folder, strerror(-r));
	b->settings = haproxy_settings_default;
	b->settings.hop = r < 0 ? HOP_ABSTRACT : HOP_BOTH;
	b->settings.folder = folder;
	b->settings.socket = xasprintf("%s/haproxy.sock", folder);
	b->settings.master = xasprintf("%s/master.sock", folder);
	b->settings.certificate = xasprintf("%s/autocert.pem", folder);
	b->settings.readers = readers_of(b->config);
	b->settings.max_files =
		haproxy_max_files((uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE));
}

/* A node without HAProxy needs none. */
static void open_acme(struct balancer *b, sd_event *loop)
{
	AUTO_FREE char *folder = xasprintf("%s/certificates", b->settings.folder);

	if (access(b->settings.folder, W_OK) == 0)
		b->acme = acme_new(loop, b->config, b->cluster, b->facts, folder, on_acme, b);
	if (b->acme) {
		b->settings.certificates = STEAL(folder);
		b->settings.challenges = xasprintf("%s/challenges.map", b->settings.folder);
	}
}

int balancer_new(sd_event *loop, const struct config *config, const struct node *node,
	struct cluster *cluster, struct facts *facts, struct checker *checker,
	balancer_servers_fn on_servers, void *userdata, struct balancer **ret)
{
	struct balancer *b = xcalloc(1, sizeof(*b));
	const struct cluster_listener listener = {.changed = on_healths,
		.status = on_status,
		.moved = on_moved,
		.self = on_self,
		.userdata = b};
	int r;

	*b = (struct balancer){.config = config,
		.node = node,
		.cluster = cluster,
		.facts = facts,
		.checker = checker,
		.on_servers = on_servers,
		.userdata = userdata,
		.started = now_ns(),
		.settled = now_ns() + SETTLE};
	*ret = b;
	b->memory = haproxy_memory_new();
	set_paths(b);
	b->addresses = addresses_new(loop, config->address_command, config->sysctls, on_address, b);
	b->watchdog = watchdog_new(loop);
	load_instances(b);
	r = worker_new(&b->worker);
	if (r >= 0)
		r = sd_event_add_io(loop, &b->done_source, worker_fd(b->worker), EPOLLIN, on_done, b);
	if (r >= 0)
		r = sd_event_add_time(loop, &b->timer, CLOCK_MONOTONIC, now_ns() / NSEC_PER_USEC,
			1000, on_timer, b);
	if (r < 0)
		return r;
	b->watch = loop_timer(loop, on_watch, b);
	if (config->ingress_public && access(b->settings.folder, W_OK) != 0)
		log_warning("ingress: this node is public, but runs no pools: install the package "
			    "vipd-ingress");
	open_acme(b, loop);
	cluster_listen(cluster, &listener);
	facts_listen(facts, on_fact, b);
	return 0;
}

struct balancer *balancer_free(struct balancer *b)
{
	if (!b)
		return NULL;
	if (b->job) {
		/* A reload can take longer than an address stays. */
		while (!worker_wait(b->worker, now_ns() + NSEC_PER_SEC))
			addresses_keep(b->addresses);
		job_free(b->job);
	}
	for (size_t i = 0; i < b->n; i++)
		instance_done(&b->instances[i]);
	free(b->instances);
	pool_leftovers_free(b->leftovers);
	addresses_free(b->addresses);
	watchdog_free(b->watchdog);
	report_done(&b->report);
	haproxy_memory_free(b->memory);
	sd_event_source_disable_unref(b->done_source);
	sd_event_source_disable_unref(b->timer);
	sd_event_source_disable_unref(b->watch);
	worker_free(b->worker);
	free((char *)b->settings.socket);
	free((char *)b->settings.master);
	free((char *)b->settings.certificate);
	free((char *)b->settings.readers);
	free((char *)b->settings.certificates);
	free((char *)b->settings.challenges);
	acme_free(b->acme);
	free(b);
	return NULL;
}
