/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/own.h"

#include <errno.h>
#include <libgen.h>
#include <sys/inotify.h>
#include <time.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/state_file.h"
#include "agent/sources/services/claims.h"
#include "agent/sources/services/leases.h"
#include "agent/sources/services/losses.h"
#include "agent/sources/services/units.h"

/* The head of the state file. A line "boot ID" follows, and then what offered_to_state(), units_to_state(),
 * losses_to_state(), projects_to_state() and withheld_to_state() write. */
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
	struct instances instances;
	struct losses losses;
	struct projects projects;
	struct withheld withheld;
	/* The last reading of the files, and what is derived from the instances, with the names that their owners
	 * reserve. */
	struct offered_list files, all;
	bool known, awaits_tagged;
	bool has_stored_units; /* `saved` was loaded, and the files have not been read yet. */
	struct checks *checks;
	struct units *units;
	struct mistakes mistakes;
	int inotify;
	sd_event_source *io, *settle, *look, *claim_ends, *check_leases, *calm;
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
	AUTO_FREE char *services = offered_to_state(&o->all), *text = NULL;
	size_t n;
	FILE *f = xopen_memstream(&text, &n);

	fprintf(f, "boot %s\n%s", boot_id(), services);
	units_to_state(&o->instances, f);
	losses_to_state(&o->losses, f);
	projects_to_state(&o->projects, f);
	withheld_to_state(&o->withheld, f);
	fclose(f);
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
	o->known = o->has_stored_units = true;
	rebooted = strncmp(o->saved, boot, strlen(boot)) != 0;
	for (size_t i = 0; i < o->all.n; i++) {
		const struct offered *service = &o->all.list[i];
		struct instance *in;

		if (service->owner && !tags_still_hold(&o->programs, service, rebooted))
			continue;
		in = instances_add_stored(&o->instances, service);
		if (rebooted)
			(void)instances_deliver(in, (struct instance_event){ON_BOOT});
		if (!service->owner)
			(void)offered_add_copy(&o->files, &in->wanted);
	}
	projects_from_state(&o->projects, o->saved, wall_us());
	withheld_from_state(&o->withheld, o->saved, wall_us());
	losses_from_state(&o->losses, o->saved);
	(void)losses_follow(&o->losses, &o->instances, 0);
}

/* ---- deriving the list ---- */

static void derive(struct own_services *o)
{
	struct offered_list all = {.address = o->files.address,
		.address6 = o->files.address6,
		.is_address6_spare = o->files.is_address6_spare};
	struct claims_others others;
	AUTO_FREE const struct offered_list **lists = hosts_lists(o->hosts, &others.n);
	uint64_t now = (uint64_t)time(NULL), ends;

	others.lists = lists;
	memcpy(all.zone, o->files.zone, sizeof(all.zone));
	instances_tell(&o->instances, &all);
	offered_set_backups(&all);
	ends = claims_update(&all, &o->all, &others, now);
	timer_at(o->claim_ends, ends ? now_ns() + (ends - now) * NSEC_PER_SEC : UINT64_MAX);
	offered_done(&o->all);
	o->all = all;
}

/* Returns whether an instance has something else to tell. */
static bool follow_runs(struct own_services *o)
{
	const uint64_t now = wall_us();
	const bool has_changed = losses_follow(&o->losses, &o->instances, now);
	const uint64_t calm = losses_next(&o->losses);

	timer_at(o->calm, calm ? now_ns() + (calm > now ? calm - now : 0) * 1000 : UINT64_MAX);
	units_follow(o->units);
	return has_changed;
}

static void tell(void *userdata)
{
	struct own_services *o = userdata;

	(void)leases_check(&o->instances);
	timer_at(o->check_leases,
		leases_are_watched(&o->instances) ? now_ns() + LEASES_CHECK_EVERY : UINT64_MAX);
	(void)follow_runs(o);
	derive(o);
	o->known |= checks_are_tried(o->checks) && !o->awaits_tagged;
	if (o->known)
		save(o);
	o->changed(o->userdata);
}

/* ---- events ---- */

void own_services_deliver(struct own_services *o, struct instance *in, struct instance_event e)
{
	if (instances_deliver(in, e) & EFFECT_TELL)
		tell(o);
}

void own_services_set_tagged(
	struct own_services *o, const struct offered_list *const *lists, size_t n)
{
	CLEANUP(offered_done) struct offered_list tagged = {0};
	struct instances ended;

	for (size_t i = 0; i < n; i++) {
		for (size_t k = 0; k < lists[i]->n; k++)
			(void)offered_add_copy(&tagged, &lists[i]->list[k]);
		for (size_t k = 0; k < lists[i]->n_endings; k++)
			*ARRAY_ADD(tagged.endings, tagged.n_endings) = lists[i]->endings[k];
	}
	ended = instances_read(&o->instances, &tagged, true);
	instances_done(&ended);
	o->awaits_tagged = false;
	tell(o);
}

static unsigned int deliver_ports(const struct own_services *o, struct instance *in,
	const struct listeners *ports, const struct target_finder *finder)
{
	struct ports_seen seen = {.has_ipv4 = o->files.address.family,
		.is_ipv6_spare = o->files.is_address6_spare,
		.count_for_checks = o->config->check_listening};
	struct service_key targets[2];

	for (size_t six = 0; six < 2; six++) {
		const struct service_key key = {six ? o->files.address6 : o->files.address,
			in->wanted.port, in->wanted.protocol};
		const struct listener *found = listeners_find(ports, &key);

		if (found)
			seen.at[six] = found->state == LISTENING_NO ? SEEN_CLOSED : SEEN_OPEN;
		if (finder->find(finder->userdata, &key, &targets[six]))
			seen.targets[six] = &targets[six];
	}
	return instances_deliver(in, (struct instance_event){ON_PORTS, .ports = seen});
}

void own_services_follow_ports(
	struct own_services *o, const struct listeners *ports, const struct target_finder *finder)
{
	bool has_changed = false;

	EACH_INSTANCE (in, &o->instances)
		if (!in->wanted.options.elsewhere) {
			unsigned int effects = deliver_ports(o, in, ports, finder);

			checks_follow(o->checks, in, effects);
			has_changed |= effects & EFFECT_TELL;
		}
	if (has_changed || follow_runs(o))
		tell(o);
}

static void on_units(void *userdata)
{
	struct own_services *o = userdata;

	checks_set(o->checks, &o->instances, &o->files);
	tell(o);
}

static int on_time_to_tell(sd_event_source *source, uint64_t usec, void *userdata)
{
	tell(userdata);
	return 0;
}

static int on_check_leases(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct own_services *o = userdata;

	if (leases_check(&o->instances))
		tell(o);
	else if (leases_are_watched(&o->instances))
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
	if (fresh->n != o->files.n)
		log_notice("services: this node offers %zu", fresh->n);
}

void own_services_update(struct own_services *o)
{
	const struct offered_file how = {.before = &o->files, .is_host = is_host, .userdata = o};
	struct offered_list fresh = {.address = o->node->address,
		.address6 = o->config->ipv6 ? o->node->address6 : (struct ip_addr){0},
		.is_address6_spare = o->config->ipv6 && o->node->is_address6_spare};
	struct instances ended;
	struct mistakes mistakes = {0};

	snprintf(fresh.zone, sizeof(fresh.zone), "%s", o->config->node_zone);
	watch(o, o->config->services_dir);
	watch(o, o->config->offers_dir);
	o->links_read = service_files_links(o->config);
	timer_at(o->look, now_ns() + LINKS_INTERVAL);
	service_files_read(o->config, &how, &fresh, &mistakes);
	log_news(o, &fresh, &mistakes);
	offered_done(&o->files);
	mistakes_done(&o->mistakes);
	o->files = fresh;
	o->mistakes = mistakes;
	ended = instances_read(&o->instances, &o->files, false);
	if (o->has_stored_units)
		units_from_state(&o->instances, o->saved);
	o->has_stored_units = false;
	checks_set(o->checks, &o->instances, &o->files);
	instances_done(&ended); /* Only now does no check point to them. */
	tell(o);
}

static int on_settled(sd_event_source *source, uint64_t usec, void *userdata)
{
	own_services_update(userdata);
	return 0;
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

const struct instances *own_services_instances(const struct own_services *o)
{
	return &o->instances;
}

bool own_services_are_known(const struct own_services *o)
{
	return o->known;
}

struct projects *own_services_projects(struct own_services *o)
{
	return &o->projects;
}

struct withheld *own_services_withheld(struct own_services *o)
{
	return &o->withheld;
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
	o->checks = checks_new(loop, tell, o);
	o->units = units_new(loop, &o->instances, on_units, o);
	o->io = loop_watch(loop, inotify, on_inotify, o);
	o->settle = loop_timer(loop, on_settled, o);
	o->look = loop_timer(loop, on_look, o);
	o->claim_ends = loop_timer(loop, on_time_to_tell, o);
	o->calm = loop_timer(loop, on_time_to_tell, o);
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
	sd_event_source_disable_unref(o->calm);
	close(o->inotify);
	checks_free(o->checks);
	units_free(o->units);
	state_file_free(o->file);
	instances_done(&o->instances);
	losses_done(&o->losses);
	projects_done(&o->projects);
	withheld_done(&o->withheld);
	offered_done(&o->files);
	offered_done(&o->all);
	mistakes_done(&o->mistakes);
	free(o->saved);
	free(o);
	return NULL;
}
