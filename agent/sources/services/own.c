/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/own.h"

#include <errno.h>
#include <libgen.h>
#include <sys/inotify.h>
#include <time.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/state_file.h"
#include "agent/sources/services/claims.h"
#include "agent/sources/services/leases.h"
#include "agent/sources/services/units.h"

/* The head of the state file. A line "boot ID" follows, and then what offered_to_state() and units_to_state()
 * write. */
#define FORMAT "vipd own-services 1"
/* Service files are read this long after the last inotify event, because an editor causes several events for one
 * change. */
#define SETTLE (20 * NSEC_PER_MSEC)
/* How often service files that are links are polled, since inotify does not watch their targets. A change counts only
 * if it is the same after LINKS_SETTLE, so that a target is not read while somebody writes it. */
#define LINKS_INTERVAL NSEC_PER_SEC
#define LINKS_SETTLE (100 * NSEC_PER_MSEC)

struct own_services {
	const struct config *config;
	const struct node *node;
	struct cluster *cluster;
	void (*changed)(void *userdata);
	void *userdata;
	const struct hosts *hosts;
	struct programs programs;
	/* The services from files; those from Nomad, Consul and Docker; and both together, with the names that their
	 * owners reserve. */
	struct offered_list list, tagged, all;
	bool known, awaits_tagged;
	struct checks *checks;
	struct units *units;
	struct mistakes mistakes;
	int inotify;
	sd_event_source *io, *settle, *look, *claim_ends, *check_leases;
	/* The checksum of the linked files (service_files_links()) when they were last read, and last polled. */
	uint64_t links_read, links_seen;
	struct state_file *file;
	char *saved; /* The text of the state file; NULL if there is no such file. */
};

/* ---- the state file ---- */

static const struct state_format own_format = {.head = FORMAT,
	.has_checksum = true,
	.is_secret = true,
	.loss = "after a restart, checks start anew, and sections with mistakes are lost"};

static void save(struct own_services *o)
{
	AUTO_FREE char *services = offered_to_state(&o->all), *units = units_to_state(o->units);
	AUTO_FREE char *text = xasprintf("boot %s\n%s%s", boot_id(), services, units);

	if (o->saved ? strcmp(o->saved, text) == 0 : o->all.n == 0)
		return;
	state_file_save(o->file, xstrdup(text));
	free(o->saved);
	o->saved = STEAL(text);
}

static bool may_have_commands(const char *folder, const char *path)
{
	struct stat a, b;

	return stat(folder, &a) == 0 && stat(path, &b) == 0 && only_root_writes(&a) &&
	       only_root_writes(&b);
}

static bool tags_still_hold(const struct programs *p, const struct offered *o, bool rebooted)
{
	for (size_t i = 0; i < p->n; i++)
		if (offered_is_from(o, p->list[i].name))
			return !rebooted || p->list[i].outlasts_reboot ||
			       o->state == OFFERED_CRASHED;
	return false;
}

/* Restores one service from the state file. After a reboot its check results are dropped, because the server may have
 * come back in another role, such as a replica. */
static void restore(struct own_services *o, struct offered service, bool rebooted)
{
	if (service.owner && !tags_still_hold(&o->programs, &service, rebooted))
		return;
	if (service.words.old && !service.words.replaced &&
		(service.state == OFFERED_FAILS || service.state == OFFERED_NEVER_PASSED))
		service.standby_socket = OFFERED_SOME_SOCKET;
	if (rebooted && (service.check || service.state == OFFERED_PASSES ||
				service.state == OFFERED_FAILS)) {
		service.state = OFFERED_UNTRIED;
		service.listener = service.standby_socket = 0;
		service.words = (struct primary_words){.behind = service.words.behind,
			.copied = service.words.copied,
			.data = service.words.data,
			.replaced = service.words.replaced,
			.old = service.words.old && service.words.replaced};
	}
	service.lease.unheard = true;
	(void)offered_add_copy(service.owner ? &o->tagged : &o->list, &service);
}

static void load(struct own_services *o, const char *path)
{
	AUTO_FREE char *boot = xasprintf("boot %s\n", boot_id());
	AUTO_CONTENT struct state_content c = {0};
	bool rebooted;

	if (!state_file_read(o->file, &c))
		return;
	o->saved = xstrdup(c.bytes);
	if (!may_have_commands(o->config->state_dir, path)) {
		log_warning(
			"%s: others than root can write it or its directory; ignoring it", path);
		return;
	}
	offered_from_state(&o->all, o->saved);
	units_from_state(o->units, o->saved);
	o->known = true;
	rebooted = strncmp(o->saved, boot, strlen(boot)) != 0;
	for (size_t i = 0; i < o->all.n; i++) {
		struct offered *service = &o->all.list[i];

		restore(o, *service, rebooted);
		service->awaits_first_pass = rebooted;
		if (rebooted)
			memset(service->targets, 0, sizeof(service->targets));
	}
}

/* ---- files and tags together ---- */

static bool is_same(const struct offered *a, const struct offered *b)
{
	return a->port == b->port && a->protocol == b->protocol && strcmp(a->name, b->name) == 0 &&
	       ip_addr_equal(&a->address, &b->address);
}

/* Copies what is known of a service's port from the previous list. Its DNAT targets hold only while its container's
 * address and port stay. */
static void carry_port(struct offered *fresh, const struct offered_list *before)
{
	memset(fresh->targets, 0, sizeof(fresh->targets));
	fresh->listens_only6 = false;
	fresh->awaits_first_pass = fresh->owner && (fresh->state == OFFERED_UNTRIED ||
							   fresh->state == OFFERED_NEVER_PASSED);
	for (size_t i = 0; i < before->n; i++) {
		const struct offered *old = &before->list[i];

		if (!is_same(old, fresh))
			continue;
		fresh->listens_only6 = old->listens_only6;
		fresh->awaits_first_pass &= old->awaits_first_pass;
		if (old->state != OFFERED_CRASHED)
			fresh->port_state = old->port_state;
		if (container_port_equal(&old->container, &fresh->container))
			memcpy(fresh->targets, old->targets, sizeof(old->targets));
	}
}

static void gather(struct own_services *o)
{
	struct offered_list all = {.address = o->list.address,
		.address6 = o->list.address6,
		.is_address6_spare = o->list.is_address6_spare};
	struct claims_others others;
	AUTO_FREE const struct offered_list **lists = hosts_lists(o->hosts, &others.n);
	uint64_t now = (uint64_t)time(NULL), ends;

	others.lists = lists;
	memcpy(all.zone, o->list.zone, sizeof(all.zone));
	for (size_t i = 0; i < o->list.n; i++)
		(void)offered_add_copy(&all, &o->list.list[i]);
	for (size_t i = 0; i < o->tagged.n; i++)
		(void)offered_add_copy(&all, &o->tagged.list[i]);
	for (size_t i = 0; i < all.n; i++)
		carry_port(&all.list[i], &o->all);
	leases_update(&all, &o->all);
	timer_at(o->check_leases,
		leases_are_watched(&all) ? now_ns() + LEASES_CHECK_EVERY : UINT64_MAX);
	offered_set_backups(&all);
	ends = claims_update(&all, &o->all, &others, now);
	timer_at(o->claim_ends, ends ? now_ns() + (ends - now) * NSEC_PER_SEC : UINT64_MAX);
	offered_done(&o->all);
	o->all = all;
}

/* ---- checks ---- */

/* Copies check results from the previous list. A result holds until there is a new one, even if the check was edited. A
 * service that gets its first check stays in use meanwhile, unless the check must first show that it is a database's
 * primary. */
static void carry_results(struct offered_list *fresh, const struct offered_list *before)
{
	for (size_t i = 0; i < fresh->n; i++) {
		struct offered *o = &fresh->list[i];

		for (size_t k = 0; o->check && k < before->n; k++) {
			const struct offered *old = &before->list[k];

			if (!old->check && old->state != OFFERED_CRASHED && !o->options.primary &&
				is_same(old, o))
				o->state = OFFERED_PASSES;
			if (!old->check || !is_same(old, o))
				continue;
			o->state = old->state;
			o->listener = old->listener;
			if (o->options.primary) {
				o->standby_socket = old->standby_socket;
				o->words = old->words;
			}
		}
	}
}

static void on_checked(void *userdata)
{
	struct own_services *o = userdata;
	size_t n, at = 0;
	AUTO_FREE struct check_result *results = checks_list(o->checks, &n);
	bool all_tried = true;

	/* `results` has one element for each service with a check, in the order of o->list. */
	for (size_t i = 0; i < o->list.n && at < n; i++) {
		struct offered *service = &o->list.list[i];

		if (!service->check)
			continue;
		/* `shaky` tells other nodes that a database primary may be failing. A slow check sets it only while the
		 * VIP leads to this server (`holds`). So a slow server can get the VIP, but loses it to a newly
		 * promoted one. */
		service->slow = results[at].slow;
		service->words.shaky =
			service->options.primary &&
			(results[at].shaky || (service->slow && service->words.holds));
		service->words.standby = service->options.primary && results[at].standby;
		service->words.system_id = service->options.primary ? results[at].system_id : 0;
		service->words.start = results[at].start;
		service->listener = results[at].listener;
		service->sick = results[at].sick;
		service->state = results[at++].last;
		all_tried &= service->state != OFFERED_UNTRIED;
	}
	gather(o);
	units_follow(o->units);
	o->known |= all_tried && !o->awaits_tagged;
	if (o->known)
		save(o);
	o->changed(o->userdata);
}

void own_services_set_primary(
	struct own_services *o, size_t i, const struct primary_words *now, uint64_t standby_socket)
{
	struct offered *service = &o->list.list[i];
	struct primary_words *w = &service->words;

	if (!w->old && w->holds == now->holds && w->replaced == now->replaced &&
		w->behind == now->behind && w->astray == now->astray &&
		w->unclear == now->unclear && w->full == now->full &&
		w->detached == now->detached && w->data == now->data &&
		primary_copy_equal(&w->copied, &now->copied) &&
		service->standby_socket == standby_socket)
		return;
	*w = *now;
	service->standby_socket = standby_socket;
	on_checked(o);
}

void own_services_set_tagged(
	struct own_services *o, const struct offered_list *const *lists, size_t n)
{
	offered_done(&o->tagged);
	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < lists[i]->n; k++)
			(void)offered_add_copy(&o->tagged, &lists[i]->list[k]);
	o->awaits_tagged = false;
	on_checked(o);
}

/* Returns whether the service listens at the node's spare IPv6 address alone. Without news, the last answer holds. */
static bool listens_only6(
	const struct offered_list *node, const struct offered *o, const struct listeners *ports)
{
	const struct listener *four, *six;

	if (!node->is_address6_spare || o->options.elsewhere)
		return false;
	four = listeners_find(ports, &(struct service_key){node->address, o->port, o->protocol});
	six = listeners_find(ports, &(struct service_key){node->address6, o->port, o->protocol});
	if (!four || !six)
		return o->listens_only6;
	return four->state == LISTENING_NO && six->state != LISTENING_NO;
}

/* Notes whether the service's port is open at any of the node's addresses. Without news, the last answer holds. */
static void note_port(
	const struct offered_list *node, struct offered *o, const struct listeners *ports)
{
	for (size_t six = 0; six < 2 && !o->options.elsewhere; six++) {
		const struct service_key key = {
			six ? node->address6 : node->address, o->port, o->protocol};
		const struct listener *found = listeners_find(ports, &key);

		if (!found)
			continue;
		o->port_state =
			found->state == LISTENING_NO ? OFFERED_PORT_CLOSED : OFFERED_PORT_OPEN;
		if (o->port_state == OFFERED_PORT_OPEN)
			return;
	}
}

void own_services_follow_ports(
	struct own_services *o, const struct listeners *ports, const struct target_finder *finder)
{
	bool changed = leases_follow_ports(&o->all, ports);

	for (size_t i = 0; i < o->all.n; i++) {
		struct offered *service = &o->all.list[i];
		bool only6 = listens_only6(&o->all, service, ports);

		changed |= only6 != service->listens_only6;
		service->listens_only6 = only6;
		note_port(&o->all, service, ports);
		for (size_t six = 0; six < 2 && !service->options.elsewhere; six++) {
			const struct service_key port = {six ? o->all.address6 : o->all.address,
				service->port, service->protocol};
			struct service_key target;

			if (!finder->find(finder->userdata, &port, &target) ||
				service_key_equal(&target, &service->targets[six]))
				continue;
			service->targets[six] = target;
			changed = true;
		}
	}
	if (changed)
		on_checked(o);
	else
		units_follow(o->units);
	checks_follow_ports(o->checks, o->config->check_listening ? ports : NULL);
}

static int on_claim_ends(sd_event_source *source, uint64_t usec, void *userdata)
{
	on_checked(userdata);
	return 0;
}

static int on_check_leases(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct own_services *o = userdata;

	if (leases_check(&o->all))
		on_checked(o);
	else
		timer_at(o->check_leases, now_ns() + LEASES_CHECK_EVERY);
	return 0;
}

/* ---- files ---- */

static bool is_host(void *userdata, const struct ip_addr *address)
{
	const struct own_services *o = userdata;

	return node_owns(o->node, address) || liveness_find(cluster_liveness(o->cluster), address);
}

/* Watches a folder with inotify. While the folder is missing, its parent is watched to see it appear. */
static void watch(struct own_services *o, const char *folder)
{
	const uint32_t changes =
		IN_CLOSE_WRITE | IN_MOVED_TO | IN_MOVED_FROM | IN_DELETE | IN_ATTRIB;
	AUTO_FREE char *copy = xstrdup(folder);

	if (!*folder || inotify_add_watch(o->inotify, folder, changes) >= 0)
		return;
	if (errno == ENOENT)
		(void)inotify_add_watch(
			o->inotify, dirname(copy), IN_CREATE | IN_MOVED_TO | IN_MASK_ADD);
	else
		log_warning("%s: %s: changes are not noticed", folder, strerror(errno));
}

static bool has_mistake(const struct mistakes *m, const char *text)
{
	for (size_t i = 0; i < m->n; i++)
		if (strcmp(m->list[i].text, text) == 0)
			return true;
	return false;
}

static bool has_remark(const struct mistakes *m, const char *text)
{
	for (size_t i = 0; i < m->n_remarks; i++)
		if (strcmp(m->remarks[i], text) == 0)
			return true;
	return false;
}

/* Logs the mistakes and remarks about service files that the previous reading did not have. */
static void log_news(
	const struct own_services *o, const struct offered_list *fresh, const struct mistakes *m)
{
	bool any = false;

	for (size_t i = 0; i < m->n; i++)
		if (!has_mistake(&o->mistakes, m->list[i].text)) {
			log_warning("%s", m->list[i].text);
			any = true;
		}
	for (size_t i = 0; any && i < fresh->n; i++)
		if (fresh->list[i].kept)
			log_warning("service %s: its last good version stays in force",
				fresh->list[i].name);
	for (size_t i = 0; i < m->n_remarks; i++)
		if (!has_remark(&o->mistakes, m->remarks[i]))
			log_notice("%s", m->remarks[i]);
	if (fresh->n != o->list.n)
		log_notice("services: this node offers %zu", fresh->n);
}

void own_services_update(struct own_services *o)
{
	const struct offered_file how = {.before = &o->list, .is_host = is_host, .userdata = o};
	struct offered_list fresh = {.address = o->node->address,
		.address6 = o->config->ipv6 ? o->node->address6 : (struct ip_addr){0},
		.is_address6_spare = o->config->ipv6 && o->node->is_address6_spare};
	struct mistakes mistakes = {0};

	snprintf(fresh.zone, sizeof(fresh.zone), "%s", o->config->node_zone);
	watch(o, o->config->services_dir);
	watch(o, o->config->offers_dir);
	o->links_read = service_files_links(o->config);
	timer_at(o->look, now_ns() + LINKS_INTERVAL);
	service_files_read(o->config, &how, &fresh, &mistakes);
	units_apply(o->units, &fresh);
	carry_results(&fresh, &o->list);
	log_news(o, &fresh, &mistakes);
	offered_done(&o->list);
	mistakes_done(&o->mistakes);
	o->list = fresh;
	o->mistakes = mistakes;
	checks_set(o->checks, &o->list);
	on_checked(o);
}

static int on_settled(sd_event_source *source, uint64_t usec, void *userdata)
{
	own_services_update(userdata);
	return 0;
}

static void on_units(void *userdata)
{
	struct own_services *o = userdata;

	timer_at(o->settle, now_ns() + SETTLE);
}

static int on_look(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct own_services *o = userdata;
	uint64_t links = service_files_links(o->config);
	bool changed = links != o->links_read;

	if (changed && links == o->links_seen)
		own_services_update(o);
	else
		timer_at(o->look, now_ns() + (changed ? LINKS_SETTLE : LINKS_INTERVAL));
	o->links_seen = links;
	return 0;
}

static int on_inotify(sd_event_source *source, int fd, uint32_t events, void *userdata)
{
	struct own_services *o = userdata;
	char buf[4096];

	while (read(fd, buf, sizeof(buf)) > 0)
		;
	timer_at(o->settle, now_ns() + SETTLE);
	return 0;
}

/* ---- queries, creating and freeing ---- */

const struct offered_list *own_services_list(const struct own_services *o)
{
	return &o->all;
}

bool own_services_are_known(const struct own_services *o)
{
	return o->known;
}

const struct checks *own_services_checks(const struct own_services *o)
{
	return o->checks;
}

const struct mistakes *own_services_mistakes(const struct own_services *o)
{
	return &o->mistakes;
}

int own_services_new(sd_event *loop, const struct config *config, const struct node *node,
	struct cluster *cluster, const struct hosts *hosts, struct programs programs,
	void (*changed)(void *userdata), void *userdata, struct own_services **ret)
{
	AUTO_FREE char *path = xasprintf("%s/own-services", config->state_dir);
	int inotify = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
	struct own_services *o;

	if (inotify < 0)
		return -errno;
	o = xcalloc(1, sizeof(*o));
	*o = (struct own_services){.config = config,
		.node = node,
		.cluster = cluster,
		.hosts = hosts,
		.programs = programs,
		.awaits_tagged = programs.n > 0,
		.changed = changed,
		.userdata = userdata,
		.inotify = inotify,
		.file = state_file_new(&own_format, path)};
	o->checks = checks_new(loop, on_checked, o);
	o->units = units_new(loop, &o->all, on_units, o);
	o->io = loop_watch(loop, inotify, on_inotify, o);
	o->settle = loop_timer(loop, on_settled, o);
	o->look = loop_timer(loop, on_look, o);
	o->claim_ends = loop_timer(loop, on_claim_ends, o);
	o->check_leases = loop_timer(loop, on_check_leases, o);
	/* The folder gets the mode that tmpfiles.conf gives it, in spite of the umask. */
	if (*config->offers_dir && mkdir(config->offers_dir, 0755) == 0)
		(void)chmod(config->offers_dir, 0755);
	load(o, path);
	*ret = o;
	return 0;
}

struct own_services *own_services_free(struct own_services *o)
{
	if (!o)
		return NULL;
	sd_event_source_disable_unref(o->io);
	sd_event_source_disable_unref(o->settle);
	sd_event_source_disable_unref(o->look);
	sd_event_source_disable_unref(o->claim_ends);
	sd_event_source_disable_unref(o->check_leases);
	close(o->inotify);
	checks_free(o->checks);
	units_free(o->units);
	state_file_free(o->file);
	offered_done(&o->list);
	offered_done(&o->tagged);
	offered_done(&o->all);
	mistakes_done(&o->mistakes);
	free(o->saved);
	free(o);
	return NULL;
}
