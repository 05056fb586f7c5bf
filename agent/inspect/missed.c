/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/missed.h"

#include <ctype.h>
#include <inttypes.h>
#include <sys/param.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/url.h"
#include "agent/inspect/daemon.h"
#include "agent/kernel/lingering.h"
#include "agent/table/names.h"
#include "agent/table/task_id.h"
#include "agent/table/vip_label.h"

#define MISSED_DOCUMENT "missed-names"
#define FORGOTTEN_DOCUMENT "forgotten-names"

/* A large cluster looks less often. So if the clients of all nodes miss a name, a node receives at most 200 documents per
 * second. Even the longest interval must be shorter than LINGERING_TIME. */
#define LOOK_EVERY NSEC_PER_SEC
#define LOOK_PER_NODE (5 * NSEC_PER_MSEC)
#define LOOK_AT_LEAST (LINGERING_TIME / 2)

/* A node keeps its own dismissal among the gone names, as this label before the name. Its time is when clients were last
 * seen to ask. It ends after so many seconds without that, as when they have stopped, or the name is back for good. */
#define DISMISSED "_dismissed."
#define DISMISSED_KEPT 86400
#define DISMISSED_RENEWED 600

struct missed {
	const struct daemon *d;
	struct gone_names *names; /* The name server owns them. */
	struct state_file *file;
	sd_event_source *timer;
	char *own;     /* This is the node's document, which `facts` has only with an overlay. */
	char *changes; /* These lines are not in the state file yet. */
	size_t n_changes;
	FILE *unsaved; /* This stream writes `changes`. It is NULL if there are none. */
};

static const struct state_format file_format = {.head = "vipd gone-names 1",
	.has_checksum = true,
	.has_changes = true,
	.is_paced = true,
	.may_be_empty = true,
	.loss = "after a restart, vipd does not notice clients that look up a name that has gone"};

static uint64_t wall_s(void)
{
	return wall_us() / 1000000;
}

static void put_line(FILE *f, struct gone_name line)
{
	fprintf(f, "%" PRIu64 " %s\n", line.since, line.name);
}

/* ---- which names have gone ---- */

static char *bare_name(const char *name)
{
	return xstrndup(name, names_bare_length(name));
}

static void note_change(struct missed *m, struct gone_name line)
{
	if (!m->unsaved)
		m->unsaved = xopen_memstream(&m->changes, &m->n_changes);
	put_line(m->unsaved, line);
}

static void add_name(struct missed *m, char *name, uint64_t wall)
{
	gone_names_add(m->names, name, wall, now_ns());
	note_change(m, (struct gone_name){name, wall});
}

static void save(struct missed *m)
{
	char *text = NULL;
	size_t n;
	FILE *f;

	if (!m->unsaved)
		return;
	fclose(STEAL(m->unsaved));
	if (state_file_takes_changes(m->file)) {
		state_file_add(m->file, m->changes, m->n_changes);
	} else {
		f = xopen_memstream(&text, &n);
		gone_names_save(m->names, f);
		fclose(f);
		state_file_save(m->file, text);
	}
	free(STEAL(m->changes));
}

void missed_take(void *missed, const struct table_change *change)
{
	struct missed *m = missed;

	for (size_t i = 0; change->diff->other_names && i < change->diff->n_changes; i++) {
		const struct vip *vip = change->diff->changes[i].fresh;
		AUTO_FREE char *name = vip && vip->name ? bare_name(vip->name) : NULL;

		if (name && gone_names_remove(m->names, name))
			note_change(m, (struct gone_name){name, 0});
	}
}

/* The lingering names include those that went while vipd was stopped. One whose source is incomplete may still come. */
static void add_lingering(struct missed *m, const struct vip_table *table)
{
	size_t n;
	const struct vip *list = lingering_vips(m->d->forwarding.lingering, &n);
	uint64_t wall = wall_s();

	for (size_t i = 0; i < n; i++) {
		AUTO_FREE char *name = bare_name(list[i].name);

		if (table->incomplete & (vip_is_in_zone(&list[i]) ? TABLE_SERVICES : TABLE_TASKS))
			continue;
		/* An older entry is from the loss of only one of the name's address families. */
		if (gone_names_since(m->names, name) + 2 * LINGERING_TIME / NSEC_PER_SEC > wall)
			continue;
		add_name(m, name, wall);
	}
}

/* ---- which of them this node's clients miss ---- */

static bool is_forgotten(const struct daemon *d, struct gone_name name)
{
	AUTO_FREE char *text = facts_get_text(d->facts, DOCUMENT_OF_CLUSTER, FORGOTTEN_DOCUMENT);
	char *rest = text;

	for (struct gone_name line; (line = gone_names_read_line(&rest)).name;)
		if (line.since >= name.since && strcmp(line.name, name.name) == 0)
			return true;
	return false;
}

static bool may_resolve(const struct daemon *d, const char *name)
{
	const struct dns_zone *zone = dns_get_zone(d->dns);
	uint8_t key[DNS_ZONE_NAME_MAX];
	size_t n = dns_zone_name(name, key);
	const struct dns_name *found = zone && n ? dns_zone_find(zone, key, n - 1) : NULL;

	return !zone || (found && (found->v4.family || found->v6.family));
}

/* Returns false unless it is about a tag or label that asks for a name. */
static bool name_of(const struct rejection *r, char name[static NAMES_MAX + 1])
{
	struct vip_label label;
	const char *error;

	return task_id_is_service(r->task) && strcmp(r->key, REJECT_KEY_TAG) == 0 &&
	       vip_label_parse(r->value, &label, &error) == 0 && !label.address.family &&
	       vip_label_name(r->value, label.n_name, r->framework, name, NAMES_MAX + 1, &error) ==
		       0;
}

static void add_rejected(struct missed *m, const struct vip_table *table)
{
	char name[NAMES_MAX + 1];

	for (size_t i = 0; i < table->n_rejections; i++)
		if (name_of(&table->rejections[i], name) && !gone_names_since(m->names, name) &&
			!may_resolve(m->d, name))
			gone_names_add(m->names, name, wall_s(), now_ns());
}

const struct rejection *missed_find_cause(const struct daemon *d, const char *name)
{
	const struct vip_table *t = d->intake.table;
	char asked[NAMES_MAX + 1];

	for (size_t i = 0; t && i < t->n_rejections; i++)
		if (name_of(&t->rejections[i], asked) && strcmp(asked, name) == 0)
			return &t->rejections[i];
	return NULL;
}

/* For a name that this node's clients ask for. It may set *to_renew, which the caller adds to the names and frees. */
static bool stays_dismissed(const struct missed *m, struct gone_name name, char **to_renew)
{
	AUTO_FREE char *own = xasprintf(DISMISSED "%s", name.name);
	uint64_t wall = wall_s(), last = gone_names_since(m->names, own);

	if (last + DISMISSED_KEPT <= wall && !is_forgotten(m->d, name))
		return false;
	if (last + DISMISSED_RENEWED <= wall && !*to_renew)
		*to_renew = STEAL(own);
	return true;
}

/* vipd itself looks up the hosts of these URLs, and other problems say that they do not answer. */
static bool is_host_of(char *const *urls, const char *name)
{
	for (; urls && *urls; urls++) {
		AUTO_FREE char *host = url_host(*urls);

		host[names_bare_length(host)] = '\0';
		if (strcasecmp(host, name) == 0)
			return true;
	}
	return false;
}

static void tell_others(struct missed *m)
{
	const struct daemon *d = m->d;
	const struct gone_name *g = NULL;
	AUTO_FREE char *text = NULL, *to_renew = NULL;
	size_t n, n_names = 0;
	FILE *f = xopen_memstream(&text, &n);
	int r;

	while (n_names < MISSED_MAX && (g = gone_names_next_asked(m->names, g, now_ns()))) {
		if (may_resolve(d, g->name) || stays_dismissed(m, *g, &to_renew) ||
			is_host_of(d->config->marathon, g->name) ||
			is_host_of(d->config->masters, g->name))
			continue;
		put_line(f, *g);
		n_names++;
	}
	fclose(f);
	if (to_renew)
		add_name(m, to_renew, wall_s());
	free(m->own);
	m->own = STEAL(text);
	r = facts_set(d->facts, MISSED_DOCUMENT, (const uint8_t *)m->own, n);
	if (r < 0)
		log_debug(
			"cannot tell which gone names are looked up here: %s", facts_error_text(r));
}

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct missed *m = userdata;
	size_t n_nodes = liveness_count_all(cluster_liveness(m->d->cluster));

	if (m->d->intake.table) {
		add_lingering(m, m->d->intake.table);
		add_rejected(m, m->d->intake.table);
	}
	gone_names_expire(m->names, wall_s());
	save(m);
	tell_others(m);
	timer_at(s, now_ns() + MIN(LOOK_EVERY + n_nodes * LOOK_PER_NODE, LOOK_AT_LEAST));
	return 0;
}

/* ---- all nodes ---- */

/* Frees `text`, which may be NULL. */
static void each_line(const struct daemon *d, char *text, const struct ip_addr *host,
	missed_fn each, void *userdata)
{
	char *rest = text;
	struct gone_name line;

	for (size_t i = 0; i < MISSED_MAX && (line = gone_names_read_line(&rest)).name; i++)
		if (!is_forgotten(d, line))
			each(userdata, line, host);
	free(text);
}

void missed_each(const struct daemon *d, missed_fn each, void *userdata)
{
	const struct liveness *l = cluster_liveness(d->cluster);
	uint64_t self = cluster_id(d->cluster);

	each_line(d, xstrdup(str_or(d->missed->own, "")), node_main_address(&d->node), each,
		userdata);
	for (const struct overlay_node *n = NULL; (n = liveness_next(l, n));)
		if (n->id != self && n->status == GOSSIP_STATUS_UP && n->n_addresses)
			each_line(d, facts_get_text(d->facts, n->id, MISSED_DOCUMENT), n->addresses,
				each, userdata);
}

static void take_latest(void *userdata, struct gone_name name, const struct ip_addr *host)
{
	struct gone_name *wanted = userdata;

	if (strcasecmp(name.name, wanted->name) == 0)
		wanted->since = MAX(wanted->since, name.since);
}

struct gone_name missed_find(const struct daemon *d, const char *text)
{
	AUTO_FREE char *host = xstrndup(text, strcspn(text, ":"));

	for (char *c = host; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	for (int in_zone = 0; in_zone < 2; in_zone++) {
		struct gone_name g = {in_zone ? xasprintf("%s.%s", host, d->config->services_zone)
					      : bare_name(host)};

		g.since = gone_names_since(d->missed->names, g.name);
		missed_each(d, take_latest, &g);
		if (g.since)
			return g;
		free(g.name);
	}
	return (struct gone_name){0};
}

int missed_forget(const struct daemon *d, struct gone_name name)
{
	AUTO_FREE char *old = facts_get_text(d->facts, DOCUMENT_OF_CLUSTER, FORGOTTEN_DOCUMENT);
	AUTO_FREE char *text = NULL;
	char *rest = old;
	size_t n;
	FILE *f = xopen_memstream(&text, &n);

	name.since = MAX(name.since, wall_s()); /* The clock of a client's host may be ahead. */
	put_line(f, name);
	for (struct gone_name line; (line = gone_names_read_line(&rest)).name;)
		if (line.since + GONE_NAMES_KEPT > wall_s() && strcmp(line.name, name.name) != 0 &&
			ftell(f) < DOCUMENT_BYTES_MAX - 2 * NAMES_MAX)
			put_line(f, line);
	fclose(f);
	return facts_write(d->facts, FORGOTTEN_DOCUMENT,
		facts_version(d->facts, FORGOTTEN_DOCUMENT), (const uint8_t *)text, n);
}

/* ---- life ---- */

struct missed *missed_new(const struct daemon *d)
{
	AUTO_FREE char *path = xasprintf("%s/gone-names", d->config->state_dir);
	AUTO_CONTENT struct state_content c = {0};
	struct missed *m = xcalloc(1, sizeof(*m));

	*m = (struct missed){d, dns_gone_names(d->dns), state_file_new(&file_format, path),
		loop_timer(d->loop, on_time, m)};
	if (state_file_read(m->file, &c))
		gone_names_load(m->names, c.bytes);
	timer_at(m->timer, now_ns() + LOOK_EVERY);
	return m;
}

struct missed *missed_free(struct missed *m)
{
	if (!m)
		return NULL;
	save(m);
	sd_event_source_disable_unref(m->timer);
	state_file_free(m->file);
	free(m->own);
	free(m);
	return NULL;
}
