/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/services.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <pthread.h>
#include <sys/inotify.h>
#include <sys/stat.h>

#include "agent/base/arena.h"
#include "agent/base/log.h"
#include "agent/sources/services/service.h"
#include "agent/table/names.h"
#include "agent/table/vip_label.h"

#define DOCUMENT "services"
/* The services that fail their check: lines "PORT NAME PROBLEM". The document "ports" says so, too, and decides. */
#define PROBLEMS "checks"
/* Files of one folder that are read. */
#define FILES_MAX 1000
/* A change of files is read so long after the last event: editors make several of one change. */
#define SETTLE (20 * NSEC_PER_MSEC)

/* What another node offers. */
struct offering_node {
	uint64_t id;
	bool trusted; /* it has the addresses that it offers, by what the overlay says */
	struct offered_list offers;
};

struct services {
	const struct config *config;
	const struct node *node;
	struct cluster *cluster;
	struct facts *facts;
	struct services_handler handler;
	struct checks *checks;
	char *problems; /* this node's document; NULL: none yet */
	int inotify;
	sd_event_source *io, *settle;
	char *complaints;     /* of the last reading; told once */
	pthread_mutex_t lock; /* of the rest */
	struct offered_list own;
	size_t n_nodes;
	struct offering_node *nodes; /* sorted by id */
	uint64_t version;
};

/* ---- this node's files ---- */

static int is_service_file(const struct dirent *e)
{
	size_t n = strlen(e->d_name);

	return n > 5 && *e->d_name != '.' && strcmp(e->d_name + n - 5, ".conf") == 0;
}

/* Commands in files run as root, so nobody else may write them. */
static bool only_root_writes(const struct stat *st)
{
	return (st->st_uid == 0 || st->st_uid == geteuid()) && !(st->st_mode & (S_IWGRP | S_IWOTH));
}

static bool is_host(void *userdata, const struct ip_addr *address)
{
	const struct services *s = userdata;

	return node_owns(s->node, address) || liveness_find(cluster_liveness(s->cluster), address);
}

static void read_one(
	struct services *s, struct offered_list *to, const char *path, bool trusted, FILE *errors)
{
	FILE *f = fopen(path, "re");
	struct offered_file file = {.file = f, .path = path, .is_host = is_host, .userdata = s};
	struct stat st;

	if (!f || fstat(fileno(f), &st) < 0) {
		fprintf(errors, "%s: %s\n", path, strerror(errno));
		if (f)
			fclose(f);
		return;
	}
	file.trusted = trusted && only_root_writes(&st);
	file.since = (uint64_t)st.st_mtime;
	(void)offered_read(to, &file, errors);
	fclose(f);
}

static void read_folder(
	struct services *s, struct offered_list *to, const char *folder, FILE *errors)
{
	struct stat st;
	bool trusted = stat(folder, &st) == 0 && only_root_writes(&st);
	struct dirent **entries;
	int n = *folder ? scandir(folder, &entries, is_service_file, alphasort) : -ENOENT;

	if (n == -1 && errno != ENOENT)
		fprintf(errors, "%s: %s\n", folder, strerror(errno));
	for (int i = 0; i < n; i++) {
		AUTO_FREE char *path = xasprintf("%s/%s", folder, entries[i]->d_name);

		if (i < FILES_MAX)
			read_one(s, to, path, trusted, errors);
		free(entries[i]);
	}
	if (n > FILES_MAX)
		fprintf(errors, "%s: only the first %d files are read\n", folder, FILES_MAX);
	if (n >= 0)
		free(entries);
}

/* Each problem is told when it is new. */
static void complain(struct services *s, char *complaints)
{
	char *save = NULL;

	if (strcmp(str_or(s->complaints, ""), complaints) != 0) {
		AUTO_FREE char *copy = xstrdup(complaints);

		for (char *line = strtok_r(copy, "\n", &save); line;
			line = strtok_r(NULL, "\n", &save))
			log_warning("%s", line);
	}
	free(s->complaints);
	s->complaints = complaints;
}

static bool same_offers(const struct offered_list *a, const struct offered_list *b)
{
	AUTO_FREE char *text_a = offered_to_text(a), *text_b = offered_to_text(b);

	return strcmp(text_a, text_b) == 0;
}

static void tell_others(struct services *s)
{
	AUTO_FREE char *text = offered_to_text(&s->own);
	int r = facts_set(s->facts, DOCUMENT, (const uint8_t *)text, s->own.n ? strlen(text) : 0);

	if (r < 0)
		log_error("services: cannot tell the other nodes: %s", strerror(-r));
}

static void replace(struct services *s, struct offered_list *old, struct offered_list *fresh)
{
	pthread_mutex_lock(&s->lock);
	offered_done(old);
	*old = *fresh;
	s->version++;
	pthread_mutex_unlock(&s->lock);
}

/* ---- health checks ---- */

struct check_result *services_checks(const struct services *s, size_t *ret_n)
{
	return checks_list(s->checks, ret_n);
}

static void on_checked(void *userdata)
{
	struct services *s = userdata;
	size_t n, n_checks;
	AUTO_FREE struct check_result *list = checks_list(s->checks, &n_checks);
	FILE *f;

	free(s->problems);
	f = open_memstream(&s->problems, &n);
	for (size_t i = 0; i < n_checks; i++)
		if (list[i].problem)
			fprintf(f, "%u %s %s\n", list[i].port, list[i].name, list[i].problem);
	fclose(f);
	(void)facts_set(s->facts, PROBLEMS, (const uint8_t *)s->problems, n);
	s->handler.checked(s->handler.userdata);
}

/* The document of the node on which a backend runs; NULL: it has none. */
static const char *get_problems(
	const struct services *s, const struct vip_backend *b, size_t *ret_n)
{
	const struct overlay_node *node;

	if (node_owns(s->node, &b->agent)) {
		*ret_n = strlen(str_or(s->problems, ""));
		return s->problems;
	}
	node = liveness_find(cluster_liveness(s->cluster), &b->agent);
	return node ? (const char *)facts_get(s->facts, node->id, PROBLEMS, ret_n) : NULL;
}

char *services_problem(const struct services *s, const struct vip_backend *b)
{
	size_t n = 0, n_key;
	const char *text = s ? get_problems(s, b, &n) : NULL;
	AUTO_FREE char *all = text ? xstrndup(text, n) : NULL;
	AUTO_FREE char *key = xasprintf("%u %.*s ", b->port, (int)strcspn(b->task, "@"), b->task);
	char *save = NULL;

	n_key = strlen(key);
	for (char *line = all ? strtok_r(all, "\n", &save) : NULL; line;
		line = strtok_r(NULL, "\n", &save)) {
		if (strncmp(line, key, n_key) != 0)
			continue;
		for (char *p = line; *p; p++) /* another node wrote it, and a terminal shows it */
			if (*p < ' ' || *p > '~')
				*p = '?';
		return xasprintf("%.120s", line + n_key);
	}
	return NULL;
}

/* ---- this node's offers ---- */

/* While the folder is missing, its parent is watched. */
static void watch(struct services *s, const char *folder, FILE *errors)
{
	const uint32_t changes =
		IN_CLOSE_WRITE | IN_MOVED_TO | IN_MOVED_FROM | IN_DELETE | IN_ATTRIB;
	AUTO_FREE char *copy = xstrdup(folder);

	if (!*folder || inotify_add_watch(s->inotify, folder, changes) >= 0)
		return;
	if (errno == ENOENT)
		(void)inotify_add_watch(
			s->inotify, dirname(copy), IN_CREATE | IN_MOVED_TO | IN_MASK_ADD);
	else
		fprintf(errors, "%s: %s: changes are not noticed\n", folder, strerror(errno));
}

void services_update(struct services *s)
{
	struct offered_list fresh = {.address = s->node->address, .address6 = s->node->address6};
	char *complaints = NULL;
	size_t n;
	FILE *errors = open_memstream(&complaints, &n);

	watch(s, s->config->services_dir, errors);
	watch(s, s->config->offers_dir, errors);
	read_folder(s, &fresh, s->config->services_dir, errors);
	read_folder(s, &fresh, s->config->offers_dir, errors);
	fclose(errors);
	complain(s, complaints);
	checks_set(s->checks, &fresh);
	on_checked(s);
	if (same_offers(&fresh, &s->own)) {
		offered_done(&fresh);
		return;
	}
	if (fresh.n || s->own.n)
		log_notice("services: this node offers %zu", fresh.n);
	replace(s, &s->own, &fresh);
	tell_others(s);
	s->handler.changed(s->handler.userdata);
}

static int on_settled(sd_event_source *source, uint64_t usec, void *userdata)
{
	services_update(userdata);
	return 0;
}

static int on_inotify(sd_event_source *source, int fd, uint32_t events, void *userdata)
{
	struct services *s = userdata;
	char buf[4096];

	while (read(fd, buf, sizeof(buf)) > 0)
		;
	sd_event_source_set_time_relative(s->settle, SETTLE / NSEC_PER_USEC);
	sd_event_source_set_enabled(s->settle, SD_EVENT_ONESHOT);
	return 0;
}

/* ---- other nodes ---- */

/* Where the node is, or would be. */
static size_t find_node(const struct services *s, uint64_t id)
{
	size_t low = 0, high = s->n_nodes;

	while (low < high) {
		size_t middle = (low + high) / 2;

		if (s->nodes[middle].id < id)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static bool has_address(const struct overlay_node *node, const struct ip_addr *a)
{
	for (size_t i = 0; i < node->n_addresses; i++)
		if (ip_addr_equal(&node->addresses[i], a))
			return true;
	return !a->family;
}

/* A node speaks for its own addresses only. */
static void check_addresses(struct services *s, struct offering_node *n)
{
	const struct overlay_node *known = liveness_get(cluster_liveness(s->cluster), n->id);
	bool trusted = known && has_address(known, &n->offers.address) &&
		       has_address(known, &n->offers.address6);

	if (trusted == n->trusted)
		return;
	pthread_mutex_lock(&s->lock);
	n->trusted = trusted;
	s->version++;
	pthread_mutex_unlock(&s->lock);
	s->handler.changed(s->handler.userdata);
}

static void on_status(
	void *userdata, const struct overlay_node *node, enum gossip_status before, nsec_t since)
{
	struct services *s = userdata;
	size_t i = find_node(s, node->id);

	if (i < s->n_nodes && s->nodes[i].id == node->id)
		check_addresses(s, &s->nodes[i]);
}

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct services *s = userdata;
	size_t i = find_node(s, node), n;
	struct offered_list fresh;
	const uint8_t *text;

	if (strcmp(key, DOCUMENT) != 0 || node == cluster_id(s->cluster))
		return;
	text = facts_get(s->facts, node, key, &n);
	offered_from_text(&fresh, text, n);
	if (i == s->n_nodes || s->nodes[i].id != node) {
		if (!fresh.n)
			return;
		pthread_mutex_lock(&s->lock);
		s->nodes = xrealloc(s->nodes, s->n_nodes + 1, sizeof(*s->nodes));
		memmove(&s->nodes[i + 1], &s->nodes[i], (s->n_nodes++ - i) * sizeof(*s->nodes));
		s->nodes[i] = (struct offering_node){.id = node};
		pthread_mutex_unlock(&s->lock);
	}
	replace(s, &s->nodes[i].offers, &fresh);
	check_addresses(s, &s->nodes[i]);
	s->handler.changed(s->handler.userdata);
}

/* ---- offers ---- */

struct offering {
	struct offers *to;
	bool ipv6; /* IPv6 VIPs are wanted */
	const char *zone;
	uint32_t framework;
};

static void reject(struct offering *g, const char *task, const struct offered *o, const char *why)
{
	reject_add(&g->to->rejects,
		&(struct rejection){.reason = REJECT_LABEL,
			.task = task,
			.framework = g->zone,
			.key = "vip",
			.value = o->vip},
		"%s", why);
}

/* The offer of a service at one of its node's addresses. */
static void add_at(struct offering *g, const struct offer *base, const struct ip_addr *address)
{
	struct offer offer = *base;

	if (!address->family || (address->family == AF_INET6 && !g->ipv6))
		return;
	if (offer.name != OFFER_NO_NAME)
		offer.key.address.family = address->family;
	else if (offer.key.address.family != address->family)
		return;
	offer.address = offer.local_address = *address;
	offers_add(g->to, &offer);
}

static void add_service(
	struct offering *g, const struct offered_list *node, const struct offered *o)
{
	AUTO_FREE char *id = offered_task(node, o->name);
	const char *task = arena_strdup(g->to->arena, id), *error;
	char name[NAMES_MAX + 1];
	struct vip_label label;
	struct offer offer = {
		.name = OFFER_NO_NAME, .weight = 1, .port = o->port, .local_port = o->port};

	if (vip_label_parse(o->vip, &label, &error) < 0 ||
		(!label.address.family && vip_label_name(o->vip, label.n_name, g->zone, name,
						  sizeof(name), &error) < 0)) {
		reject(g, task, o, error);
		return;
	}
	offer.key = (struct service_key){
		.protocol = o->protocol, .port = label.port, .address = label.address};
	if (!label.address.family)
		offer.name = strset_add(&g->to->names, name, strlen(name));
	offer.by = offers_add_by(
		g->to, &(struct offerer){.task = task,
			       .since = o->since < UINT32_MAX ? o->since : UINT32_MAX,
			       .framework = g->framework,
			       .agent = arena_copy(g->to->scratch,
				       node->address.family ? &node->address : &node->address6,
				       sizeof(node->address))});
	if (!offers_allow(g->to, &offer, "vip", o->vip))
		return;
	add_at(g, &offer, &node->address);
	add_at(g, &offer, &node->address6);
	g->to->n_tasks++;
	g->to->n_tasks_seen++;
}

static void add_node(struct offering *g, const struct offered_list *node)
{
	if (!node->n || (!node->address.family && !node->address6.family))
		return;
	for (size_t i = 0; i < node->n; i++)
		add_service(g, node, &node->list[i]);
}

uint64_t services_offer(void *services, struct offers *to)
{
	struct services *s = services;
	uint64_t version;

	pthread_mutex_lock(&s->lock);
	version = s->version;
	if (to && (s->own.n || s->n_nodes)) {
		const char *zone = s->config->services_zone;
		struct offering g = {.to = to,
			.ipv6 = s->config->ipv6,
			.zone = zone,
			.framework = offers_add_framework(
				to, &(struct offering_framework){zone, zone, ""})};

		add_node(&g, &s->own);
		for (size_t i = 0; i < s->n_nodes; i++)
			if (s->nodes[i].trusted)
				add_node(&g, &s->nodes[i].offers);
	}
	pthread_mutex_unlock(&s->lock);
	return version;
}

size_t services_count(struct services *s, size_t *ret_own)
{
	size_t n = s->own.n;

	*ret_own = n;
	for (size_t i = 0; i < s->n_nodes; i++)
		n += s->nodes[i].offers.n;
	return n;
}

/* ---- life ---- */

int services_new(sd_event *loop, const struct config *config, const struct node *node,
	struct cluster *cluster, struct facts *facts, const struct services_handler *handler,
	struct services **ret)
{
	struct services *s = xcalloc(1, sizeof(*s));
	const struct cluster_listener listener = {.status = on_status, .userdata = s};
	int r;

	s->config = config;
	s->node = node;
	s->cluster = cluster;
	s->facts = facts;
	s->handler = *handler;
	s->checks = checks_new(loop, on_checked, s);
	pthread_mutex_init(&s->lock, NULL);
	if (*config->offers_dir)
		(void)mkdir(config->offers_dir, 0755);
	s->inotify = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
	r = s->inotify < 0 ? -errno
			   : sd_event_add_io(loop, &s->io, s->inotify, EPOLLIN, on_inotify, s);
	if (r >= 0)
		r = sd_event_add_time_relative(
			loop, &s->settle, CLOCK_MONOTONIC, 0, 1000, on_settled, s);
	if (r < 0) {
		services_free(s);
		return r;
	}
	facts_listen(facts, on_fact, s);
	cluster_listen(cluster, &listener);
	*ret = s;
	return 0;
}

struct services *services_free(struct services *s)
{
	if (!s)
		return NULL;
	sd_event_source_disable_unref(s->io);
	sd_event_source_disable_unref(s->settle);
	if (s->inotify >= 0)
		close(s->inotify);
	offered_done(&s->own);
	for (size_t i = 0; i < s->n_nodes; i++)
		offered_done(&s->nodes[i].offers);
	free(s->nodes);
	free(s->complaints);
	free(s->problems);
	checks_free(s->checks);
	pthread_mutex_destroy(&s->lock);
	free(s);
	return NULL;
}
