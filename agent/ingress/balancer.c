/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Whenever something changes that decides about an instance (instance.h), on_timer() places all pools and starts a job. When that is
 * done, the other nodes are told. balancer_state.h lists the files that do these steps.
 */
#include "agent/ingress/balancer.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/ingress/balancer_jobs.h"
#include "agent/ingress/balancer_place.h"
#include "agent/ingress/balancer_report.h"
#include "agent/ingress/balancer_tasks.h"
#include "agent/ingress/haproxy/folder.h"
#include "agent/ingress/vips.h"
#include "agent/ingress/watchdog.h"
#include "agent/readiness/maintainer.h"

/* Changes that come together are taken together. */
#define GATHER (10 * NSEC_PER_MSEC)

void balancer_look(struct balancer *b)
{
	struct readiness *r = checker_readiness(b->checker);

	if ((readiness_take_pools_changed(r, b->follows_vips) && b->n) ||
		(b->report.json && b->report.drained != balancer_is_drained(b)) ||
		(b->n && cluster_is_leaving(b->cluster)))
		balancer_arm(b, now_ns());
}

void balancer_take(void *balancer, const struct table_change *change)
{
	struct balancer *b = balancer;

	b->table = change->table;
	b->n_routed = vips_count_routed(b->n_routed, change->diff);
	balancer_look(b);
	if (balancer_is_affected(b, change))
		balancer_arm(b, now_ns());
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
	for (const struct pool_instance *i = b->instances; i && i < b->instances + b->n; i++)
		if (i->text && !i->address.family &&
			(i->leave_at || i->relieved || (b->job && b->needs_another_job)))
			return pulse_state(b->pulse) < PROXY_HANGS;
	return false;
}

uint64_t balancer_reloads(const struct balancer *b, enum reload_reason reason)
{
	return b->n_reloads[reason];
}

const struct slots *balancer_slowed(const struct balancer *b)
{
	return b->slowed;
}

bool balancer_is_in_step(const struct balancer *b)
{
	if (!b || b->job)
		return !b;
	return b->n == 0 || (b->outcome == HAPROXY_DONE && now_ns() >= b->first_change_at);
}

/* A disk that has become read-only does not stop the pools that run. */
static bool takes_part(const struct balancer *b)
{
	return access(b->settings.folder, W_OK) == 0 || (errno == EROFS && b->n);
}

/* While nothing may be changed, an address must still not outlive HAProxy. */
static void stand_by(struct balancer *b)
{
	if (now_ns() < b->first_change_at)
		balancer_arm(b, b->first_change_at);
	if (b->first_change_at == UINT64_MAX && !b->job)
		balancer_read_leftovers(b);
	if (pulse_state(b->pulse) >= PROXY_ENDED) {
		addresses_begin(b->addresses);
		addresses_end(b->addresses);
	}
}

/* Whether a slow link, or the first documents by it, are on their way. */
static bool is_catching_up(const struct balancer *b)
{
	struct overlay_snapshot *s;
	struct exchange_status facts;
	bool is_connected;

	if (!facts_status(b->facts, &facts) || facts.compared ||
		cluster_join_state(b->cluster) == JOIN_FAILED)
		return false;
	s = cluster_snapshot(b->cluster);
	is_connected = !s || s->is_connected;
	overlay_snapshot_free(s);
	return is_connected;
}

static void settle(struct balancer *b, nsec_t now)
{
	if (b->settles_at && now > b->settles_at)
		b->settles_at = now < b->started + SETTLE_MAX && is_catching_up(b) ? now + SETTLE : 0;
	if (b->settles_at)
		balancer_arm(b, b->settles_at + GATHER);
}

static int on_timer(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct balancer *b = userdata;

	settle(b, now_ns());
	if (!takes_part(b) || now_ns() < b->first_change_at) {
		stand_by(b);
	} else {
		balancer_place(b);
		b->needs_another_job |= b->job != NULL;
		if (!b->job)
			balancer_start_job(b);
	}
	pulse_switch(b->pulse, b->n > 0);
	return 0;
}

const struct acme *balancer_acme(const struct balancer *b)
{
	return b->acme;
}

/* There is something for acme_take(). */
static void on_acme(void *userdata)
{
	balancer_arm(userdata, now_ns());
}

/* ---- what others say ---- */

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct balancer *b = userdata;

	if (node == DOCUMENT_OF_CLUSTER && pools_is_key(key))
		b->pools_changed_at = now_ns();
	if (pools_is_key(key) || strcmp(key, MAINTAINER_DOCUMENT) == 0)
		balancer_arm(b, now_ns() + GATHER);
}

static void on_status(
	void *userdata, const struct overlay_node *node, enum gossip_status before, nsec_t since)
{
	struct balancer *b = userdata;
	nsec_t now = now_ns();

	if (node->status == GOSSIP_STATUS_UP && b->settles_at && now < b->started + SETTLE_MAX)
		b->settles_at = now + SETTLE;
	balancer_arm(b, now + GATHER);
}

static void on_moved(void *userdata, const struct overlay_node *node)
{
	if (node->leaving)
		balancer_arm(userdata, now_ns() + GATHER);
}

/* Hosts of tasks. */
static void on_healths(void *userdata, nsec_t since)
{
	struct balancer *b = userdata;

	if (b->n)
		balancer_arm(b, now_ns());
}

/* An address that this node has lost may be another one's by now. */
static void on_address(void *userdata)
{
	struct balancer *b = userdata;

	if (!b->report.json)
		return;
	balancer_tell(b);
	balancer_arm(b, now_ns() + GATHER);
}

/* An HAProxy that has started anew may have old files, so the next job compares all. */
static void on_pulse(void *userdata)
{
	struct balancer *b = userdata;

	if (pulse_state(b->pulse) == PROXY_HANGS)
		log_warning("ingress: " INSTANCE_HANGS);
	if (b->report.json)
		balancer_tell(b);
	b->watch_at = 0;
	balancer_arm(b, now_ns());
}

/* A node often doubts for a moment when another one dies. It has missed nothing then, and must not be slow to take over. */
static void on_self(void *userdata, enum gossip_self self, const char *text)
{
	struct balancer *b = userdata;
	nsec_t now = now_ns(), doubted = now - b->doubts_since;

	if (self != GOSSIP_SELF_WELL && !b->doubts_since) {
		b->doubts_since = now;
	} else if (self == GOSSIP_SELF_WELL && b->doubts_since) {
		b->caught_up_at = now + (doubted < ADDRESS_HEARD ? doubted : ADDRESS_HEARD);
		b->doubts_since = 0;
	}
	balancer_arm(b, now + GATHER);
}

/* ---- life ---- */

/* Returns the address if this node still has it. It counts as served until HAProxy has been asked. */
static struct ip_addr adopt(struct balancer *b, const struct ip_addr *address)
{
	if (address->family)
		addresses_adopt(b->addresses, address);
	return addresses_has(b->addresses, address) ? *address : (struct ip_addr){0};
}

/* What HAProxy has run until now. During a reload, those files are in the folder `old` (haproxy/master.h). */
static void load_instances(struct balancer *b)
{
	AUTO_FREE char *old = xasprintf("%s/old", b->settings.folder);
	AUTO_FREE char *config = xasprintf("%s/config", b->settings.folder);
	const char *folder = access(old, F_OK) == 0 ? old : config;
	DIR *dir = opendir(folder);
	struct dirent *e;

	while (dir && (e = readdir(dir))) {
		AUTO_FREE char *path = xasprintf("%s/%s", folder, e->d_name);
		AUTO_FREE char *text = str_ends_with(path, ".json") ? file_content(path) : NULL;
		AUTO_FREE char *error = NULL;
		struct pool *p = text ? pool_parse(text, strlen(text), &error) : NULL;

		if (p) {
			struct pool_instance *i = balancer_add(b, p->name);

			i->text = xstrdup(pool_to_json(p));
			i->address = p->address;
			i->address6 = p->address6;
			instance_take_vips(i, p);
			b->first_change_at = UINT64_MAX;
			i->served.address = adopt(b, &p->address);
			i->served6.address = adopt(b, &p->address6);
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
	FILE *out = xopen_memstream(&text, &n);

	for (size_t i = 0; i < c->ingress_readers.n; i++) {
		const struct prefix *p = &c->ingress_readers.list[i];

		fprintf(out, "%s%s/%u", i ? " " : "", ip_addr_format(&p->address, address),
			p->length);
	}
	fclose(out);
	return text;
}

/* Linux begins after 7,200 s by default. */
static bool has_tuned_keep_alives(void)
{
	AUTO_FREE char *seconds = file_content("/proc/sys/net/ipv4/tcp_keepalive_time");

	return seconds && strtol(seconds, NULL, 10) < 7200;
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
	b->settings.has_tuned_keep_alives = has_tuned_keep_alives();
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
	const struct statistics *statistics, balancer_servers_fn on_servers, void *userdata,
	struct balancer **ret)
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
		.settles_at = now_ns() + SETTLE};
	*ret = b;
	b->statistics = statistics;
	b->memory = haproxy_memory_new();
	set_paths(b);
	b->addresses = addresses_new(loop, config->address_command, config->sysctls, on_address, b);
	b->uplinks = uplinks_new(loop, b->addresses, on_address, b);
	b->peers = peers_new(config->state_dir);
	b->pulse = pulse_new(loop, b->settings.socket, on_pulse, b);
	b->watchdog = watchdog_new(loop);
	load_instances(b);
	r = balancer_open_jobs(b, loop);
	if (r >= 0)
		r = sd_event_add_time(loop, &b->timer, CLOCK_MONOTONIC, now_ns() / NSEC_PER_USEC,
			1000, on_timer, b);
	if (r < 0)
		return r;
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
	uplinks_free(b->uplinks);
	addresses_free(b->addresses);
	peers_free(b->peers);
	pulse_free(b->pulse);
	watchdog_free(b->watchdog);
	slots_free(b->slowed);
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
