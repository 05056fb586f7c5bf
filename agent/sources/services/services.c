/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/services.h"

#include <errno.h>
#include <sys/param.h>
#include <time.h>

#include "agent/base/disarm.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/state_file.h"
#include "agent/sources/services/hosts.h"
#include "agent/sources/services/leases.h"

/* The services that fail their check: lines "PORT NAME PROBLEM". It only explains. */
#define PROBLEMS "checks"

#define FORMAT "vipd services 1"
/* From a change until the memory is written: the kernel comes first. */
#define WRITE_AFTER (100 * NSEC_PER_MSEC)
/* Between two writes. Services that change all the time cost the disk 400 kB/s at most. */
#define PAUSE_PER_BYTE (5 * NSEC_PER_USEC / 2)
/* Bytes of changes that the main loop formats at once, in a few milliseconds. */
#define CHANGES_MAX (1 << 20)
/* Without a change it is written so often, for the times in it; more often with a short `forget_after`. */
#define WRITE_EVERY (300 * NSEC_PER_SEC)

/* Without a memory, the first neighbour may have just started too, and know only itself. So this node waits until the
 * overlay knows the members of its last run again, but not for hosts that stay away longer than this. */
#define WAIT_FOR_MEMBERS (600 * NSEC_PER_SEC)
/* Then their documents have this long to arrive. */
#define WAIT_FOR_DOCUMENTS NSEC_PER_SEC
/* A node that has only masters to join through is alone if it has met nobody by then. */
#define WAIT_FOR_MASTERS (2 * NSEC_PER_SEC)
/* A node that meets nobody for this long decides about new containers by what it knows. */
#define WAIT_TO_DECIDE (5 * NSEC_PER_SEC)
/* When all hosts boot, some take so much longer. */
#define WAIT_FOR_LATE (60 * NSEC_PER_SEC)

struct services {
	struct source source;
	const struct config *config;
	const struct node *node;
	struct cluster *cluster;
	struct facts *facts;
	struct services_handler handler;

	struct own_services *own;
	char *state;              /* of this node's services; NULL until they are known */
	bool has_spoken;          /* the other nodes have got them from this start of vipd */
	char *problems;           /* of this node; NULL: none yet */

	struct offering *offering;
	struct hosts *hosts;
	enum knowledge of_others;
	nsec_t opened;
	nsec_t compared;   /* when this node had first got all that a neighbour has; 0: not yet */
	nsec_t members_at; /* when it stopped waiting for members; 0: not yet */
	sd_event_source *tick, *age, *replace;

	struct state_file *file;
	sd_event_source *write;
	nsec_t write_at, rest_until;
	nsec_t pause; /* after the whole memory was last written */
};

static uint64_t wall(void)
{
	return (uint64_t)time(NULL);
}

/* ---- the memory ---- */

static const struct state_format memory_format = {.head = FORMAT,
	.has_checksum = true,
	.has_changes = true,
	.is_secret = true,
	.put = hosts_memory_put,
	.drop = hosts_memory_free,
	.loss = "after a restart only other nodes know the services"};

static void write_at(struct services *s, nsec_t when)
{
	if (timer_is_on(s->write) && s->write_at <= when)
		return;
	s->write_at = when;
	timer_at(s->write, when);
}

/* A part of the cluster would count as all of it after the next start. */
static void write_soon(struct services *s)
{
	if (s->of_others != KNOWLEDGE_NONE && !cluster_off(s->cluster))
		write_at(s, MAX(now_ns() + WRITE_AFTER, s->rest_until));
}

/* False if they are too many. Then the whole memory must be written. */
static bool write_changes(struct services *s)
{
	struct hosts_memory *m = hosts_save(s->hosts, boot_id(), s->source.confirmed, true);
	bool are_few = hosts_memory_size(m) <= CHANGES_MAX;
	AUTO_FREE char *text = NULL;
	size_t n;
	FILE *f = xopen_memstream(&text, &n);

	if (are_few)
		hosts_memory_put(f, m);
	fclose(f);
	hosts_memory_free(m);
	state_file_add(s->file, text, n);
	return are_few;
}

static void write_memory(struct services *s, bool only_changes)
{
	struct hosts_memory *m;

	if (s->of_others == KNOWLEDGE_COMPLETE &&
		liveness_get_self(cluster_liveness(s->cluster)) == GOSSIP_SELF_WELL)
		s->source.confirmed = wall();
	if (only_changes && write_changes(s)) {
		s->rest_until = now_ns() + MIN(s->pause, STATE_PACE);
		return;
	}
	m = hosts_save(s->hosts, boot_id(), s->source.confirmed, false);
	s->pause = hosts_memory_size(m) * PAUSE_PER_BYTE;
	s->rest_until = now_ns() + s->pause;
	state_file_save(s->file, m);
}

static int on_write(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct services *s = userdata;

	write_memory(s, state_file_takes_changes(s->file));
	write_at(s, now_ns() + MIN(WRITE_EVERY, s->config->forget_after / 3));
	return 0;
}

static void restore(void *userdata, struct document *d)
{
	struct services *s = userdata;

	facts_restore(s->facts, d);
}

static void load_memory(struct services *s, const char *path)
{
	const struct hosts_loader loader = {.boot = boot_id(),
		.wall = wall(),
		.max_age = s->config->forget_after / NSEC_PER_SEC,
		.restore = restore,
		.userdata = s};
	AUTO_CONTENT struct state_content c = {0};

	if (!state_file_read(s->file, &c))
		return;
	s->source.confirmed = hosts_load(s->hosts, c.bytes, c.n, &loader);
	if (s->source.confirmed)
		s->of_others = KNOWLEDGE_DISK;
	else
		log_notice("%s: no node has confirmed it within forget_after; ignoring it", path);
}

static bool keeps(void *userdata, uint64_t node)
{
	struct services *s = userdata;
	nsec_t max_age = s->compared ? s->config->forget_after : UINT64_MAX;

	return hosts_is_recent(s->hosts, node, wall(), max_age / NSEC_PER_SEC);
}

/* ---- how much is known ---- */

/* When the services of all other nodes are known; UINT64_MAX: that cannot be told yet. */
static nsec_t complete_at(struct services *s)
{
	bool through_masters = s->config->source_kind == SOURCE_MESOS && !cluster_off(s->cluster);
	enum join_state join = cluster_join_state(s->cluster);
	size_t n_missed, n_members = cluster_count_remembered(s->cluster, &n_missed);

	if (s->compared &&
		(s->of_others == KNOWLEDGE_DISK || (!n_members && hosts_are_all_known(s->hosts))))
		return 0;
	if (s->compared) {
		if (!s->members_at && (!n_missed || !cluster_awaits_missed(s->cluster)))
			s->members_at = now_ns();
		return s->members_at ? s->members_at + WAIT_FOR_DOCUMENTS
				     : s->compared + WAIT_FOR_MEMBERS;
	}
	if (join == JOIN_ALONE)
		return through_masters ? s->opened + WAIT_FOR_MASTERS : 0;
	return UINT64_MAX;
}

static void changed(struct services *s)
{
	source_changed(&s->source, s->state ? s->of_others : KNOWLEDGE_NONE, now_ns());
}

static void check_complete(struct services *s)
{
	nsec_t when;

	if (s->of_others == KNOWLEDGE_COMPLETE)
		return;
	when = complete_at(s);
	if (when > now_ns()) {
		timer_at(s->tick, when);
		return;
	}
	if (s->of_others == KNOWLEDGE_NONE)
		hosts_adopt(s->hosts, wall(), s->config->forget_after / NSEC_PER_SEC);
	s->of_others = KNOWLEDGE_COMPLETE;
	s->source.confirmed = wall();
	write_soon(s);
	changed(s);
}

static int on_tick(sd_event_source *source, uint64_t usec, void *userdata)
{
	check_complete(userdata);
	return 0;
}

static void on_compared(void *userdata)
{
	struct services *s = userdata;

	s->compared = now_ns();
	check_complete(s);
}

/* ---- this node ---- */

struct check_result *services_checks(const struct services *s, size_t *ret_n)
{
	const struct instances *own = own_services_instances(s->own);
	struct check_result *list = checks_list(own_services_checks(s->own), ret_n);

	list = xrealloc(list, *ret_n + own->n + 1, sizeof(*list));
	EACH_INSTANCE (in, own) {
		const struct offered *o = &in->wanted;

		/* The report of the ports must tell of `awaits_first_pass`, too. Other nodes may still have a pass from
		 * before a reboot in their tables, and a report takes effect sooner than a new table. */
		if (!o->owner ||
			(o->state != OFFERED_FAILS && !o->unclear && !in->lease.ended && !in->awaits_first_pass))
			continue;
		list[*ret_n] = (struct check_result){.protocol = o->protocol,
			.port = o->port,
			.state = o->unclear ? CHECK_HEALTHY : CHECK_UNHEALTHY,
			.last = in->lease.ended ? OFFERED_STOPPING : o->state,
			.unclear = o->unclear,
			.problem = o->unclear || in->awaits_first_pass ? NULL : "timed out"};
		/* A service that is only stopping would keep its UDP flows, and the session cookies of a pool. */
		if (in->lease.ended) {
			list[*ret_n].state = CHECK_UNHEALTHY;
			list[*ret_n].problem = list[*ret_n].gist =
				"it has ended while vipd cannot ask its runtime, so " LEASES_DOUBT;
		}
		memcpy(list[(*ret_n)++].name, o->name, sizeof(o->name));
	}
	return list;
}

/* The first document of a start renews all results in it. A primary may have been demoted while vipd was stopped. */
static void tell_others(struct services *s)
{
	const struct offered_list *own = own_services_list(s->own);
	AUTO_FREE char *text = NULL;
	int r;

	if (!s->has_spoken && checks_await_primary(own_services_checks(s->own)))
		return;
	s->has_spoken = true;
	text = offered_to_text(own);
	r = facts_set(s->facts, SERVICES_DOCUMENT, (const uint8_t *)text,
		offered_is_empty(own) ? 0 : strlen(text));
	if (r < 0)
		log_error("services: cannot tell the other nodes: %s", facts_error_text(r));
}

static void tell_services(struct services *s)
{
	AUTO_FREE char *state = offered_to_state(own_services_list(s->own));
	bool same = s->state && strcmp(s->state, state) == 0;

	if (!same || !s->has_spoken)
		tell_others(s);
	if (same)
		return;
	free(s->state);
	s->state = STEAL(state);
	offering_set(s->offering, &(struct offering_node){OFFERING_SELF, s->state, strlen(s->state)});
	timer_at(s->replace, 0);
	changed(s);
}

static void tell_problems(struct services *s)
{
	size_t n, n_checks;
	AUTO_FREE struct check_result *list = services_checks(s, &n_checks);
	FILE *f;

	free(s->problems);
	f = xopen_memstream(&s->problems, &n);
	for (size_t i = 0; i < n_checks; i++)
		if (list[i].problem)
			fprintf(f, "%u %s %s\n", list[i].port, list[i].name, list[i].problem);
	for (size_t i = 0; i < n_checks; i++)
		if (list[i].problem && list[i].gist)
			fprintf(f, "gist %u %s %s\n", list[i].port, list[i].name, list[i].gist);
	fclose(f);
	/* Other nodes get the lines that fit. */
	while (n > DOCUMENT_BYTES_MAX || (n && s->problems[n - 1] != '\n'))
		n--;
	(void)facts_set(s->facts, PROBLEMS, (const uint8_t *)s->problems, n);
}

/* Until its services are known, the other nodes go on with the document of this node's last vipd. */
static void on_own(void *userdata)
{
	struct services *s = userdata;

	if (own_services_are_known(s->own))
		tell_services(s);
	s->handler.checked(s->handler.userdata);
	tell_problems(s);
}

/* Or the first document that the others get would have the old address. */
static void on_readdressed(void *userdata)
{
	struct services *s = userdata;

	own_services_update(s->own);
}

const struct offered_list *services_own(const struct services *s)
{
	return own_services_list(s->own);
}

const struct instances *services_instances(const struct services *s)
{
	return own_services_instances(s->own);
}

void services_deliver(struct services *s, struct instance *in, struct instance_event e)
{
	own_services_deliver(s->own, in, e);
}

void services_set_tagged(struct services *s, const struct offered_list *const *lists, size_t n)
{
	own_services_set_tagged(s->own, lists, n);
}

bool services_decide_projects(struct services *s, const struct offered_list *reading)
{
	return (s->of_others == KNOWLEDGE_COMPLETE || now_ns() > s->opened + WAIT_TO_DECIDE) &&
	       projects_decide(own_services_projects(s->own), reading,
		       &(struct project_others){hosts_each_claiming, s->hosts});
}

const struct projects *services_projects(const struct services *s)
{
	return own_services_projects(s->own);
}

void services_hold(struct services *s, const char *id, uint64_t duration)
{
	const uint64_t now = wall_us();

	withheld_set(own_services_withheld(s->own), id, now + duration, now);
}

const struct withheld *services_withheld(const struct services *s)
{
	return own_services_withheld(s->own);
}

void services_follow_ports(
	struct services *s, const struct listeners *ports, const struct target_finder *finder)
{
	own_services_follow_ports(s->own, ports, finder);
}

void services_check_complete(struct services *s)
{
	check_complete(s);
}

void services_update(struct services *s)
{
	own_services_update(s->own);
	check_complete(s); /* the contacts may have changed */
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

static char *find_line(const struct services *s, const struct vip_backend *b, const char *kind)
{
	size_t n = 0, n_key;
	const char *text = s ? get_problems(s, b, &n) : NULL;
	AUTO_FREE char *all = text ? xstrndup(text, n) : NULL;
	AUTO_FREE char *key =
		xasprintf("%s%u %.*s ", kind, b->port, (int)strcspn(b->task, "@"), b->task);
	char *save = NULL;

	n_key = strlen(key);
	for (char *line = all ? strtok_r(all, "\n", &save) : NULL; line;
		line = strtok_r(NULL, "\n", &save)) {
		if (strncmp(line, key, n_key) != 0)
			continue;
		return disarm(xasprintf("%.120s", line + n_key)); /* another node wrote it */
	}
	return NULL;
}

char *services_problem(const struct services *s, const struct vip_backend *b)
{
	return find_line(s, b, "");
}

char *services_answer(const struct services *s, const struct vip_backend *b, bool trusted)
{
	AUTO_FREE char *gist = find_line(s, b, "gist ");

	return trusted && !(gist && strstr(gist, "GET /")) ? services_problem(s, b) : STEAL(gist);
}

/* ---- other nodes ---- */

static bool find_replaced(struct services *s)
{
	bool again, any = hosts_find_replaced(
			    s->hosts, s->state ? node_main_address(s->node) : NULL, wall(), &again);

	if (again)
		timer_at(s->replace, now_ns() + NSEC_PER_SEC);
	return any;
}

static struct source_content get_content(void *self)
{
	struct services *s = self;

	if (find_replaced(s))
		write_soon(s);
	hosts_offer(s->hosts, s->offering);
	return offering_content(s->offering);
}

static void others_changed(struct services *s)
{
	write_soon(s);
	if (hosts_have_news(s->hosts))
		changed(s);
	timer_at(s->age, 0);
}

static int on_age(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct services *s = userdata;
	nsec_t next;

	if (hosts_age(s->hosts, now_ns(), &next))
		others_changed(s);
	timer_at(s->age, next);
	return 0;
}

static int on_replace(sd_event_source *source, uint64_t usec, void *userdata)
{
	if (find_replaced(userdata))
		others_changed(userdata);
	return 0;
}

static void on_node(void *userdata, const struct overlay_node *node)
{
	struct services *s = userdata;

	if (hosts_node_changed(s->hosts, node->id, wall()))
		others_changed(s);
	timer_at(s->replace, 0); /* once for all nodes of this turn */
	check_complete(s);
}

static void on_status(
	void *userdata, const struct overlay_node *node, enum gossip_status before, nsec_t since)
{
	on_node(userdata, node);
}

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct services *s = userdata;

	if (strcmp(key, SERVICES_DOCUMENT) != 0 || node == cluster_id(s->cluster) ||
		node == DOCUMENT_OF_CLUSTER)
		return;
	if (hosts_set_document(s->hosts, node, facts_find(s->facts, node, key), wall()))
		others_changed(s);
}

/* ---- to look at, and life ---- */

struct source *services_source(struct services *s)
{
	return &s->source;
}

size_t services_count(const struct services *s, size_t *ret_own)
{
	*ret_own = own_services_list(s->own)->n - own_services_list(s->own)->n_mistaken;
	return *ret_own + hosts_count_services(s->hosts);
}

const struct mistakes *services_mistakes(const struct services *s)
{
	return own_services_mistakes(s->own);
}

size_t services_count_kept(const struct services *s)
{
	const struct offered_list *own = own_services_list(s->own);
	size_t n = 0;

	for (size_t i = 0; i < own->n; i++)
		n += own->list[i].kept;
	return n;
}

struct ip_addr *services_list_remembered(const struct services *s, size_t *ret_n)
{
	*ret_n = 0;
	if (!s || !s->compared || now_ns() < s->compared + WAIT_FOR_LATE)
		return NULL;
	return hosts_list_remembered(s->hosts, ret_n);
}

const struct document_head *services_find_remembered(
	const struct services *s, const struct ip_addr *address)
{
	return hosts_find_remembered(s->hosts, address);
}

int services_new(sd_event *loop, const struct config *config, const struct node *node,
	struct cluster *cluster, struct facts *facts, struct programs programs,
	const struct services_handler *handler, struct services **ret)
{
	struct services *s = xcalloc(1, sizeof(*s));
	const struct cluster_listener listener = {
		.status = on_status, .moved = on_node, .readdressed = on_readdressed, .userdata = s};
	const struct facts_keeper keeper = {keeps, on_compared, s};
	AUTO_FREE char *path = xasprintf("%s/known-services", config->state_dir);
	int r;

	*s = (struct services){.source = {.name = "services",
				       .part = TABLE_SERVICES,
				       .content = get_content,
				       .self = s},
		.config = config,
		.node = node,
		.cluster = cluster,
		.facts = facts,
		.handler = *handler,
		.hosts = hosts_new(cluster_liveness(cluster)),
		.opened = now_ns()};
	s->replace = loop_timer(loop, on_replace, s);
	r = own_services_new(loop, config, node, cluster, s->hosts, programs, on_own, s, &s->own);
	if (r < 0) {
		sd_event_source_disable_unref(s->replace);
		hosts_free(s->hosts);
		free(s);
		return r;
	}
	s->offering = offering_new(config->services_zone, config->ipv6);
	s->file = state_file_new(&memory_format, path);
	s->tick = loop_timer(loop, on_tick, s);
	s->age = loop_timer(loop, on_age, s);
	s->write = loop_timer(loop, on_write, s);
	facts_listen(facts, on_fact, s);
	facts_set_keeper(facts, &keeper);
	cluster_listen(cluster, &listener);
	/* A node that was taken out of its cluster has no use for the services there. */
	if (!cluster_off(cluster) || cluster_join_state(cluster) != JOIN_ALONE)
		load_memory(s, path);
	*ret = s;
	return 0;
}

struct services *services_free(struct services *s)
{
	if (!s)
		return NULL;
	if (timer_is_on(s->write))
		write_memory(s, false);
	state_file_free(s->file);
	sd_event_source_disable_unref(s->write);
	sd_event_source_disable_unref(s->tick);
	sd_event_source_disable_unref(s->age);
	sd_event_source_disable_unref(s->replace);
	own_services_free(s->own);
	hosts_free(s->hosts);
	offering_free(s->offering);
	free(s->state);
	free(s->problems);
	free(s);
	return NULL;
}
