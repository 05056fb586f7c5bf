/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/cluster.h"

#include <assert.h>
#include <errno.h>
#include <sodium.h>
#include <stdio.h>

#include "agent/base/array.h"
#include "agent/base/dcos.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/cluster/contacts.h"
#include "agent/cluster/members_file.h"
#include "agent/cluster/node_log.h"
#include "agent/cluster/own_address.h"
#include "agent/cluster/roll_call.h"
#include "agent/cluster/seeds.h"

/* The members are written again after so many gaps (members_file.h) without a change. */
#define REMEMBER_GAPS 300
/* A node that has met nobody for so long has stopped waiting for them (PRIMARY_WAIT). */
#define SETTLED_ALONE (30 * NSEC_PER_SEC)
/* How long a node that returns for the second time in a row is held, which makes its backends weak: longer than a rebooting switch
 * takes. It doubles with each return up to HOLD_MAX. One return is forgiven per HOLD_MAX. */
#define HOLD (5 * NSEC_PER_SEC)
#define HOLD_MAX (60 * NSEC_PER_SEC)
/* So long before JOIN_TIME ends, a node looks whether another one has answered. */
#define JOIN_LOOK (200 * NSEC_PER_MSEC)
/* Between two tries to open the overlay. */
#define RETRY (5 * NSEC_PER_SEC)
/* A node that is refused again so soon after a new start under the same id has a twin. */
#define TWIN_WITHIN (60 * NSEC_PER_SEC)

struct cluster {
	sd_event *loop;
	const struct config *config;
	const struct node *node;
	size_t n_listeners;
	struct cluster_listener listeners[CLUSTER_LISTENERS_MAX];
	struct overlay *overlay;
	struct liveness *liveness;
	char *off;
	sd_event_source *tick, *remember, *retry, *join_over, *renew;
	struct joining joining;
	struct contacts contacts;
	struct members_file *members;
	struct roll_call roll_call;
	struct seeds seeds;
	struct own_address own;
	struct state_file *identity_file;
	nsec_t remembered_at;
	bool has_forgotten; /* a member, for an operator */
	struct node_log log;
	struct identity next; /* what the next start of the overlay continues */
	nsec_t renewed;       /* when it last started anew because it was refused; 0: never */
	nsec_t conflict;      /* when that last did not help; 0: never */
	size_t n_key_ids;
	uint8_t secret[32]; /* derived from the first key; zeros: there is none */
	uint8_t key_ids[KEYS_MAX];
	uint64_t id, incarnation; /* this node's; 0 before the overlay was first on */
	bool master;              /* a Mesos master runs on this node */
	bool leaving;             /* its host is shutting down */
};

/* Calls this function of all listeners that have it. */
#define TELL(c, function, ...)                                                       \
	do                                                                           \
		for (size_t _i = 0; _i < (c)->n_listeners; _i++)                     \
			if ((c)->listeners[_i].function)                             \
				(c)->listeners[_i].function(                         \
					(c)->listeners[_i].userdata, ##__VA_ARGS__); \
	while (0)
void cluster_listen(struct cluster *c, const struct cluster_listener *listener)
{
	assert(c->n_listeners < CLUSTER_LISTENERS_MAX);
	c->listeners[c->n_listeners++] = *listener;
	if (c->overlay && listener->opened)
		listener->opened(listener->userdata);
}

const char *cluster_off(const struct cluster *c)
{
	return c->off;
}

const uint8_t *cluster_key_ids(const struct cluster *c, size_t *ret_n)
{
	*ret_n = c->overlay && !c->config->insecure ? c->n_key_ids : 0;
	return c->key_ids;
}

nsec_t cluster_conflict(const struct cluster *c)
{
	return c->conflict;
}

struct liveness *cluster_liveness(struct cluster *c)
{
	return c->liveness;
}

enum overlay_off cluster_why_off(const struct cluster *c)
{
	return c->joining.off;
}

bool cluster_has_conflict(const struct cluster *c)
{
	/* Longer than the time between two signs of it. */
	const nsec_t told_for = 600 * NSEC_PER_SEC;

	return cluster_conflict(c) && now_ns() - cluster_conflict(c) < told_for;
}

bool cluster_is_replaced(const struct cluster *c, const struct overlay_node *n)
{
	return liveness_is_replaced(c->liveness, n);
}

struct overlay_snapshot *cluster_ask(struct cluster *c, const struct overlay_question *question)
{
	return c->overlay ? overlay_snapshot(c->overlay, question) : NULL;
}

struct overlay_snapshot *cluster_snapshot(struct cluster *c)
{
	return cluster_ask(c, &(struct overlay_question){0});
}

bool cluster_is_far(struct cluster *c, const struct ip_addr *address)
{
	const struct overlay_node *n = liveness_find(c->liveness, address);
	struct overlay_snapshot *s;
	bool far = false;

	if (!n || n->status == GOSSIP_STATUS_DOWN || liveness_get_self(c->liveness) != GOSSIP_SELF_WELL)
		return false;
	s = cluster_ask(c, &(struct overlay_question){.n_ids = 2, .ids = {n->id, c->id}});
	for (size_t i = 0; s && i < s->n_members; i++)
		far |= s->members[i].far;
	overlay_snapshot_free(s);
	return far;
}

static char *state_path(const struct cluster *c, const char *name)
{
	return xasprintf("%s/%s", c->config->state_dir, name);
}

/* --- healths --------------------------------------------------------------- */

static void judged(struct cluster *c, bool changed, nsec_t since)
{
	timer_at(c->tick, liveness_deadline(c->liveness));
	if (changed)
		TELL(c, changed, since);
}

static int on_tick(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct cluster *c = userdata;
	nsec_t now = now_ns();

	if (usec && now > usec * NSEC_PER_USEC + HEALTH_STOOD_STILL)
		liveness_postpone(c->liveness, now);
	judged(c, liveness_tick(c->liveness, now), now);
	return 0;
}

/* --- who has a master ------------------------------------------------------ */

bool cluster_is_master(const struct cluster *c, uint64_t id, bool up)
{
	const struct overlay_node *n = liveness_get(c->liveness, id);
	bool listed = false;

	if (!n || !n->master || (up && n->status != GOSSIP_STATUS_UP))
		return false;
	for (char **m = c->config->masters; m && *m; m++) {
		struct ip_addr a = config_master_address(*m);

		/* A name may have any address. */
		listed |= !a.family || addresses_include(n->addresses, n->n_addresses, &a);
	}
	return listed;
}

struct ip_addr cluster_master_address(const struct cluster *c, uint64_t id)
{
	const struct overlay_node *n = liveness_get(c->liveness, id);

	if (id == c->id && id)
		return c->node->address.family ? c->node->address : c->node->address6;
	return n && n->master && n->n_addresses ? n->addresses[0] : (struct ip_addr){0};
}

/* --- this node in the overlay ---------------------------------------------- */

uint16_t cluster_port(const struct cluster *c)
{
	return (uint16_t)c->config->overlay_port;
}

uint64_t cluster_id(const struct cluster *c)
{
	return c->overlay ? c->id : 0;
}

uint64_t cluster_incarnation(const struct cluster *c)
{
	return c->incarnation;
}

void cluster_send(struct cluster *c, const struct peer_message *message)
{
	if (c->overlay)
		overlay_send(c->overlay, message);
}

/* --- the overlay's handlers ------------------------------------------------ */

static nsec_t remember_gap(const struct cluster *c)
{
	return members_file_gap(c->members, liveness_count_all(c->liveness));
}

static void remember_soon(struct cluster *c)
{
	timer_at(c->remember, c->remembered_at + remember_gap(c));
}

/* While Mesos lists an agent, the kernel at its address is no stranger's, however long it was away. */
static void vouch_for_agent(const struct cluster *c, const struct overlay_node *node)
{
	overlay_vouch(c->overlay, node->id, seeds_is_agent(&c->seeds, node));
}

static void on_node(void *userdata, const struct overlay_node *node)
{
	struct cluster *c = userdata;
	const struct overlay_node *known = liveness_get(c->liveness, node->id);
	enum gossip_status before = known ? known->status : GOSSIP_STATUS_UNKNOWN;
	nsec_t silent = known ? known->silent : 0;
	bool is_new = !known || !ip_addr_equal(&known->addresses[0], &node->addresses[0]);
	bool readdressed = known && (known->n_addresses != node->n_addresses ||
					    memcmp(known->addresses, node->addresses,
						    node->n_addresses * sizeof(*node->addresses)) != 0);
	bool had_left = known && known->left;
	/* Or it stays after all. */
	bool leaves = (known && known->leaving != node->leaving) || had_left != node->left;
	bool moved = readdressed || leaves || (known && known->incarnation != node->incarnation);
	bool changed;

	if (readdressed)
		roll_call_reset(&c->roll_call);
	if (!known)
		roll_call_arrive(&c->roll_call, node);
	changed = liveness_node(c->liveness, node, now_ns());
	c->joining.joined |= node->status == GOSSIP_STATUS_UP;
	if (before == GOSSIP_STATUS_UP || node->status == GOSSIP_STATUS_UP)
		members_file_hear(c->members);
	if (is_new || leaves)
		remember_soon(c);
	if (before != node->status) {
		node_log_status(&c->log, node, silent, c->id);
		TELL(c, status, node, before, silent);
	} else if (moved || !known) {
		TELL(c, moved, node);
	}
	if (node->left && !had_left) {
		vouch_for_agent(c, node);
		node_log_left(&c->log, node);
	}
	judged(c, changed, node->told);
}

static void on_forgotten(void *userdata, uint64_t id)
{
	struct cluster *c = userdata;
	nsec_t now = now_ns();

	node_log_forgotten(&c->log, id);
	roll_call_reset(&c->roll_call);
	judged(c, liveness_forgotten(c->liveness, id, now), now);
	TELL(c, forgotten, id);
	remember_soon(c);
}

static void on_answered(void *userdata, uint64_t id)
{
	struct cluster *c = userdata;

	liveness_answered(c->liveness, id, now_ns());
}

void cluster_forget(struct cluster *c, uint64_t id, uint64_t incarnation)
{
	if (!c->overlay)
		return;
	c->has_forgotten |= liveness_get(c->liveness, id) != NULL;
	liveness_retire(c->liveness, id);
	overlay_forget(c->overlay, id, incarnation);
}

void cluster_readmit(struct cluster *c, uint64_t id)
{
	if (c->overlay)
		overlay_readmit(c->overlay, id);
}

static bool knows_nobody(const struct cluster *c)
{
	return !liveness_count(c->liveness, GOSSIP_STATUS_UP) &&
	       !liveness_count(c->liveness, GOSSIP_STATUS_STALLED) &&
	       !liveness_count(c->liveness, GOSSIP_STATUS_AGENTLESS) &&
	       !liveness_count(c->liveness, GOSSIP_STATUS_DOWN);
}

static const char *self_text(const struct cluster *c, enum gossip_self self)
{
	static const char *const texts[] = {
		[GOSSIP_SELF_WELL] =
			"this node is part of the cluster again; failure detection is on",
		[GOSSIP_SELF_MINORITY] = "this node reaches only a minority of the nodes: failure "
					 "detection is off, and all backends stay in use",
		[GOSSIP_SELF_CUT_OFF] = "this node is cut off: failure detection is off, and all "
					"backends stay in use",
	};

	if (self == GOSSIP_SELF_MINORITY && liveness_get_self(c->liveness) == GOSSIP_SELF_CUT_OFF)
		return "this node is connected again, but only to a minority of the nodes: failure "
		       "detection is still off";
	if (!knows_nobody(c))
		return texts[self];
	/* vipd has just started. */
	return self == GOSSIP_SELF_WELL
		       ? "this node is part of the cluster; failure detection is on"
		       : "no peers found yet; failure detection is off";
}

static void on_self(void *userdata, enum gossip_self self)
{
	struct cluster *c = userdata;
	const char *text = self_text(c, self);
	bool is_new = liveness_get_self(c->liveness) != self;
	bool changed = liveness_self(c->liveness, self);

	if (is_new) {
		log_notice("overlay: %s", text);
		TELL(c, self, self, text);
		liveness_postpone(c->liveness, now_ns());
	}
	judged(c, changed, now_ns());
}

/* The overlay cannot be closed from its own handler: on_renew() does that. */
static void on_conflict(void *userdata, uint64_t incarnation, const struct ip_addr *address)
{
	struct cluster *c = userdata;
	char text[IP_ADDR_STRLEN];

	identity_outdo(&c->next, c->node, incarnation, address);
	if (timer_is_on(c->renew))
		return;
	timer_at(c->renew, c->renewed ? c->renewed + RETRY : 0);
	if (!c->next.id) {
		log_warning("overlay: %s has this node's id, because a state_dir was copied: "
			    "joining with a new id",
			ip_addr_format(address, text));
	} else if (!c->renewed || now_ns() - c->renewed > TWIN_WITHIN) {
		log_warning("overlay: other nodes know a later start of this node, whose state_dir "
			    "was restored or whose clock is wrong: joining again");
	} else {
		c->conflict = now_ns();
		log_error("overlay: another node has the same id and address. Give the copy "
			  "another address");
	}
}

static void on_message(void *userdata, const struct peer_message *message)
{
	const struct cluster *c = userdata;

	for (size_t i = 0; i < c->n_listeners; i++) {
		const struct cluster_listener *l = &c->listeners[i];

		if (l->message && l->message(l->userdata, message))
			return;
	}
}

static void on_neighbours(void *userdata, const uint64_t *ids, size_t n)
{
	struct cluster *c = userdata;

	TELL(c, neighbours, ids, n);
}

/* --- what the overlay is told ----------------------------------------------- */

static struct overlay_view make_view(const struct cluster *c)
{
	struct overlay_view v = {.master = c->master, .leaving = c->leaving};

	v.for_good = c->leaving && c->config->leave_on_shutdown;
	own_address_fill_view(&c->own, c->node, &v);
	if (gethostname(v.name, sizeof(v.name)) < 0)
		*v.name = '\0';
	liveness_set_own_name(c->liveness, v.name);
	seeds_fill_view(&c->seeds, &v);
	return v;
}

static void update_view(struct cluster *c)
{
	struct overlay_view v;

	if (!c->overlay)
		return;
	v = make_view(c);
	overlay_set_view(c->overlay, &v);
}

static bool has_backend_on(const void *table, const struct ip_addr *agent)
{
	for (const struct vip_table *t = table; t; t = t->pools)
		for (size_t i = 0; i < t->n_vips; i++)
			for (size_t k = 0; k < t->vips[i].n_backends; k++)
				if (ip_addr_equal(&t->vips[i].backends[k].agent, agent))
					return true;
	return false;
}

void cluster_set_table(struct cluster *c, const struct vip_table *table)
{
	liveness_release(c->liveness, has_backend_on, table);
	timer_at(c->tick, liveness_deadline(c->liveness));
	if (!seeds_set_agents(&c->seeds, table))
		return;
	update_view(c);
	for (const struct overlay_node *m = NULL; (m = liveness_next(c->liveness, m));)
		if (m->left)
			vouch_for_agent(c, m);
}

/* --- joining, and members remembered across restarts ------------------------ */

static void begin_joining(struct cluster *c)
{
	c->joining.since = now_ns();
	c->joining.answered = false;
	timer_at(c->join_over, c->joining.since + JOIN_TIME - JOIN_LOOK);
	if (!timer_is_on(c->remember))
		timer_at(c->remember, c->joining.since + SETTLED_ALONE);
}

/* The contacts or this node's addresses may have changed. */
static void update_peers(struct cluster *c)
{
	bool before = c->joining.has_peers;

	roll_call_reset(&c->roll_call);
	c->joining.has_peers = seeds_have_peers(&c->seeds);
	if (c->joining.has_peers && !before)
		begin_joining(c);
}

enum join_state cluster_join_state(const struct cluster *c)
{
	return joining_state(&c->joining, now_ns());
}

bool cluster_awaits_missed(const struct cluster *c)
{
	uint64_t now = wall_us() / 1000000;

	return now - liveness_first_start(c->liveness, now) < c->config->forget_after / NSEC_PER_SEC;
}

bool cluster_next_missed(const struct cluster *c, size_t *at, struct ip_addr *ret)
{
	return roll_call_next_missed(&c->roll_call, at, ret);
}

size_t cluster_count_remembered(struct cluster *c, size_t *ret_n_missed)
{
	return roll_call_count(&c->roll_call, ret_n_missed);
}

size_t cluster_count_departed(const struct cluster *c, bool recalled)
{
	return roll_call_count_departed(&c->roll_call, recalled);
}

bool cluster_has_lost_all(const struct cluster *c)
{
	return members_file_has_any(c->members) && knows_nobody(c);
}

/* After a power cut, the file lacks the time since its last write. */
bool cluster_is_outdated(struct cluster *c)
{
	size_t n_missed;

	return !c->joining.joined && cluster_count_remembered(c, &n_missed) > 0 &&
	       members_file_silence(c->members) >
		       (c->config->forget_after + REMEMBER_GAPS * remember_gap(c)) / NSEC_PER_SEC;
}

struct join_cause cluster_join_cause(struct cluster *c)
{
	struct overlay_snapshot *s = cluster_snapshot(c);
	struct join_cause cause = joining_cause(c->joining.off, c->off, s ? &s->failures : NULL,
		(unsigned int)c->config->overlay_port);
	AUTO_FREE char *trouble = node_link_trouble(c->node);

	overlay_snapshot_free(s);
	if (trouble && cause.may_be_link && !c->contacts.unresolved) {
		AUTO_FREE char *other = cause.text;

		/* Some networks do route between public and private addresses. */
		cause.text = *c->node->link && !c->node->is_link_down
				     ? xasprintf("%s; " NODE_LINK_FIX ". If the link is right: %s", trouble, other)
				     : xasprintf("%s; " NODE_LINK_FIX, trouble);
		return cause;
	}
	if (strcmp(cause.name, "unknown") == 0 && c->contacts.unresolved) {
		free(cause.text);
		cause = (struct join_cause){
			"unresolved", xasprintf("the host name %s does not resolve; correct "
						"`contacts`, or this node's DNS",
					      c->contacts.unresolved)};
	}
	return cause;
}

/* Also a node that knows the others only as Mesos agents logs why it reaches none. */
static int on_join_over(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct cluster *c = userdata;
	AUTO_FREE char *cause = NULL;

	if (c->joining.joined || !(c->joining.has_peers || (c->overlay && c->seeds.n_agents)))
		return 0;
	if (now_ns() < joining_deadline(&c->joining)) {
		struct overlay_snapshot *snapshot = cluster_snapshot(c);

		c->joining.answered |= snapshot && snapshot->stats.answered_since;
		overlay_snapshot_free(snapshot);
		timer_at(s, joining_deadline(&c->joining));
		return 0;
	}
	cause = cluster_join_cause(c).text;
	log_warning("overlay: not joined: %s", cause);
	return 0;
}

static void save_remembered(struct cluster *c)
{
	struct overlay_snapshot *s = cluster_ask(c, &(struct overlay_question){.list_all = true});

	/* An isolated node does not forget where it came from, unless an operator says so. */
	if (s && (s->n_roster >= 2 || c->has_forgotten))
		members_file_save(c->members, s, c->liveness);
	else if (!c->joining.joined && now_ns() >= c->joining.since + SETTLED_ALONE)
		members_file_renew(c->members);
	if (c->overlay && !s) /* the thread was busy */
		remember_soon(c);
	overlay_snapshot_free(s);
}

static int on_remember(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct cluster *c = userdata;

	c->remembered_at = now_ns();
	timer_at(s, c->remembered_at + REMEMBER_GAPS * remember_gap(c));
	save_remembered(c);
	return 0;
}

/* --- life ------------------------------------------------------------------ */

/* 0; or a negative errno, and why there are no keys (caller frees). */
static int read_keys(const struct cluster *c, struct keys *ret, char **ret_error)
{
	if (!c->config->insecure)
		return keys_read(c->config->key_file, ret, ret_error);
	keys_insecure(ret);
	return 0;
}

/* The ids are not secret: every packet has one. Operators compare nodes by them. */
static void note_keys(struct cluster *c, const struct keys *keys)
{
	c->n_key_ids = keys->n;
	for (size_t i = 0; i < keys->n; i++)
		c->key_ids[i] = keys->list[i].id;
	crypto_generichash(c->secret, sizeof(c->secret), (const uint8_t *)"derive", 6,
		keys->list[0].bytes, sizeof(keys->list[0].bytes));
}

void cluster_derive_key(const struct cluster *c, const char *purpose, uint8_t ret[static 16])
{
	crypto_generichash(
		ret, 16, (const uint8_t *)purpose, strlen(purpose), c->secret, sizeof(c->secret));
}

/* Logs why the overlay is off, once per reason. Takes `why` over. */
static void stay_off(struct cluster *c, enum overlay_off off, char *why)
{
	int level = off == OVERLAY_OFF_NO_KEY ? LOG_NOTICE : LOG_ERR;

	c->joining.off = off;
	if (!c->off || strcmp(c->off, why) != 0)
		log_at(level, "overlay: off: %s%s", why,
			level == LOG_NOTICE ? "; vipd notices no dead node. Run vipctl init on the "
					      "first host, and vipctl join on the others"
					    : "");
	free(c->off);
	c->off = why;
}

static void start_identity(struct cluster *c)
{
	AUTO_FREE char *path = state_path(c, "node");
	bool copied = false;

	if (!c->next.incarnation)
		c->next = identity_read(c->identity_file, c->node, &copied);
	if (copied)
		log_notice("%s is a copy from another host: this node takes a new id", path);
	identity_start(c->identity_file, c->node, &c->next);
	/* Before the loop runs, waiting holds nothing up. */
	if (sd_event_get_state(c->loop) == SD_EVENT_INITIAL)
		(void)state_file_flush(c->identity_file);
}

static int open_overlay(struct cluster *c, const struct keys *keys)
{
	struct overlay_handler handler = {on_node, on_forgotten, on_self, on_conflict, on_message,
		on_neighbours, on_answered, c};
	struct overlay_options options = {
		.keys = *keys,
		.cluster = c->config->cluster,
		.address = c->node->address,
		.address6 = c->node->address6,
		.port = (uint16_t)c->config->overlay_port,
		.minority_permille = (unsigned int)c->config->minority,
		.forget_after = c->config->forget_after,
		.view = make_view(c),
	};
	const char *what;
	int r;

	if (!options.address.family && !options.address6.family) {
		stay_off(c, OVERLAY_OFF_ERROR, xstrdup("this node has no address yet"));
		return -EADDRNOTAVAIL;
	}
	start_identity(c);
	options.identity = c->next;
	r = overlay_new(c->loop, &options, &handler, &c->overlay, &what);
	keys_wipe(&options.keys);
	if (r == -EADDRINUSE) {
		stay_off(c, OVERLAY_OFF_PORT_TAKEN,
			xasprintf("%s %u is taken by another program (ss -lnptu 'sport = :%u' "
				  "names it): %sset overlay_port",
				what, options.port, options.port, dcos_is_here() ? "" : "stop it, or "));
		return r;
	}
	if (r < 0) {
		stay_off(c, OVERLAY_OFF_ERROR,
			xasprintf("%s %u: %s", what, options.port, strerror(-r)));
		return r;
	}
	c->id = options.identity.id;
	c->incarnation = options.identity.incarnation;
	own_address_use(&c->own, c->node);
	free(STEAL(c->off));
	c->has_forgotten = false;
	c->joining.off = OVERLAY_ON;
	begin_joining(c);
	log_notice("overlay: on port %u of cluster \"%s\"%s", options.port, options.cluster,
		c->config->insecure ? ", INSECURE: open to anyone" : "");
	return 0;
}

/* Opens the overlay if there are keys. If that fails, vipd works without it, and tries again. */
static void try_open(struct cluster *c)
{
	struct keys keys = {0};
	char *error = NULL;
	int r = read_keys(c, &keys, &error);

	if (r == -ENOENT) { /* the operator wants no overlay */
		stay_off(c, OVERLAY_OFF_NO_KEY, error);
		return;
	}
	if (r < 0) {
		stay_off(c, OVERLAY_OFF_BAD_KEY_FILE, error);
		timer_at(c->retry, now_ns() + RETRY);
		return;
	}
	note_keys(c, &keys);
	r = open_overlay(c, &keys);
	keys_wipe(&keys);
	if (r < 0) {
		timer_at(c->retry, now_ns() + RETRY);
		return;
	}
	TELL(c, opened);
}

static int on_retry(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct cluster *c = userdata;

	if (!c->overlay)
		try_open(c);
	return 0;
}

static struct health_options health_options(const struct config *config)
{
	return (struct health_options){
		.confirm = config->dead_confirm,
		.hold = HOLD,
		.hold_max = HOLD_MAX,
	};
}

static void rejoin(struct cluster *c)
{
	struct health_options health = health_options(c->config);

	timer_at(c->renew, UINT64_MAX);
	save_remembered(c);
	c->overlay = overlay_free(c->overlay);
	/* As after a restart, no node is down until the overlay says so. */
	roll_call_reset(&c->roll_call);
	liveness_reset(c->liveness, &health);
	judged(c, true, now_ns());
	try_open(c);
}

static int on_renew(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct cluster *c = userdata;

	c->renewed = now_ns();
	rejoin(c);
	return 0;
}

static void on_resolved(void *userdata)
{
	struct cluster *c = userdata;

	TELL(c, resolved);
}

struct cluster *cluster_new(sd_event *loop, const struct config *config, const struct node *node)
{
	struct cluster *c = xcalloc(1, sizeof(*c));
	struct health_options health = health_options(config);
	AUTO_FREE char *path = xasprintf("%s/members", config->state_dir);
	AUTO_FREE char *identity = xasprintf("%s/node", config->state_dir);

	c->loop = sd_event_ref(loop);
	c->config = config;
	c->node = node;
	c->liveness = liveness_new(&health);
	liveness_set_own(c->liveness, node);
	c->members = members_file_new(path);
	c->identity_file = state_file_new(&identity_format, identity);
	c->log = (struct node_log){c->liveness};
	c->roll_call = (struct roll_call){c->members, node, c->liveness};
	c->seeds = (struct seeds){config, node, &c->contacts, c->members};
	own_address_init(&c->own, config, &c->contacts, c->members);
	c->tick = loop_timer(loop, on_tick, c);
	c->retry = loop_timer(loop, on_retry, c);
	c->remember = loop_timer(loop, on_remember, c);
	c->renew = loop_timer(loop, on_renew, c);
	c->join_over = loop_timer(loop, on_join_over, c);
	contacts_init(&c->contacts, loop, on_resolved, c);
	return c;
}

/* --- this node's address ---------------------------------------------------- */

void cluster_start(struct cluster *c, struct node *node)
{
	contacts_update(&c->contacts, c->config);
	own_address_start(&c->own, node);
	(void)own_address_note_route(&c->own, node, c->joining.joined);
	update_peers(c);
	try_open(c);
}

static void node_changed(struct cluster *c)
{
	if (!c->overlay) {
		timer_at(c->retry, 0);
		return;
	}
	if (!own_address_must_move(&c->own, c->node, c->joining.joined)) {
		update_view(c);
		return;
	}
	log_notice("overlay: this node's address has changed: joining again");
	if (!c->joining.joined)
		TELL(c, readdressed);
	rejoin(c);
}

bool cluster_refresh_node(struct cluster *c, struct node *node)
{
	bool other_contacts = contacts_update(&c->contacts, c->config);
	bool changed = own_address_refresh(&c->own, node);
	bool other_route = own_address_note_route(&c->own, node, c->joining.joined);

	update_peers(c);
	if (changed)
		node_changed(c);
	else if (other_contacts || other_route)
		update_view(c);
	return changed;
}

void cluster_set_master(struct cluster *c, bool master)
{
	if (c->master == master)
		return;
	c->master = master;
	update_view(c);
}

bool cluster_is_leaving(const struct cluster *c)
{
	return c->leaving;
}

void cluster_set_leaving(struct cluster *c, bool leaving)
{
	if (c->leaving == leaving)
		return;
	c->leaving = leaving;
	update_view(c);
}

void cluster_reload(struct cluster *c)
{
	AUTO_FREE char *error = NULL;
	struct keys keys = {0};

	contacts_update(&c->contacts, c->config);
	update_peers(c);
	if (!c->overlay)
		try_open(c);
	if (!c->overlay)
		return;
	if (read_keys(c, &keys, &error) == 0) {
		overlay_set_keys(c->overlay, &keys);
		note_keys(c, &keys);
		log_notice("overlay: %zu key%s read: %02x encrypts", keys.n, keys.n == 1 ? "" : "s",
			keys.list[0].id);
	} else {
		log_error("overlay: keeping the old keys: %s", error);
	}
	keys_wipe(&keys);
	update_view(c);
}

struct cluster *cluster_free(struct cluster *c)
{
	if (!c)
		return NULL;
	if (c->overlay)
		save_remembered(c);
	overlay_free(c->overlay);
	liveness_free(c->liveness);
	sd_event_source_disable_unref(c->tick);
	sd_event_source_disable_unref(c->remember);
	sd_event_source_disable_unref(c->retry);
	sd_event_source_disable_unref(c->join_over);
	sd_event_source_disable_unref(c->renew);
	sd_event_unref(c->loop);
	free(c->off);
	members_file_free(c->members);
	state_file_free(c->identity_file);
	own_address_done(&c->own);
	contacts_done(&c->contacts);
	seeds_done(&c->seeds);
	free(c);
	return NULL;
}
