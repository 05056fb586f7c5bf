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
#include "agent/cluster/home_file.h"
#include "agent/cluster/members_file.h"

/* The members are written again after so many gaps (members_file.h) without a change. */
#define REMEMBER_GAPS 300
/* A node that has met nobody for so long has stopped waiting for them (PRIMARY_WAIT). */
#define SETTLED_ALONE (30 * NSEC_PER_SEC)
/* So many of them are tried to find this node's address. */
#define MEMBER_HINTS_MAX 256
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
/* Changes of nodes that are logged by name per second. Of the others the log has only the number. */
#define LOGGED_PER_SECOND 10

struct cluster {
	sd_event *loop;
	const struct config *config;
	const struct node *node;
	size_t n_listeners;
	struct cluster_listener listeners[CLUSTER_LISTENERS_MAX];
	struct overlay *overlay;
	struct liveness *liveness;
	char *off;
	struct ip_addr address, address6; /* of the overlay */
	struct overlay_route route;
	sd_event_source *tick, *remember, *retry, *join_over, *renew;
	struct joining joining;
	struct contacts contacts;
	struct members_file *members;
	struct state_file *identity_file, *home_file;
	nsec_t remembered_at;
	bool counted;              /* these two are up to date */
	size_t n_others, n_missed; /* as cluster_count_remembered() says */
	bool has_forgotten; /* a member, for an operator */
	size_t n_agents;
	struct gossip_addr *agents; /* of Mesos; sorted */
	nsec_t log_second;
	size_t n_logged;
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

/* --- what the overlay says ------------------------------------------------- */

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

/* Whether to log another change of a node: a rack that goes down should not fill the log. */
static bool may_log(struct cluster *c)
{
	nsec_t second = now_ns() / NSEC_PER_SEC;

	if (second != c->log_second) {
		if (c->n_logged > LOGGED_PER_SECOND)
			log_notice("overlay: %zu more changes of nodes within that second",
				c->n_logged - LOGGED_PER_SECOND);
		c->log_second = second;
		c->n_logged = 0;
	}
	return ++c->n_logged <= LOGGED_PER_SECOND;
}

/* "10.0.0.1", or "10.0.0.1 (id ...)" if another node has that address, too: an old id of the same machine. */
#define NODE_STRLEN (IP_ADDR_STRLEN + 24)

static const char *name_node(
	const struct cluster *c, const struct overlay_node *n, char buf[static NODE_STRLEN])
{
	const struct overlay_node *other;
	char address[IP_ADDR_STRLEN];

	if (!n || !n->n_addresses)
		return "?";
	ip_addr_format(&n->addresses[0], address);
	other = liveness_find(c->liveness, &n->addresses[0]);
	if (other && other->id != n->id)
		snprintf(buf, NODE_STRLEN, "%s (id %016llx)", address, (unsigned long long)n->id);
	else
		snprintf(buf, NODE_STRLEN, "%s", address);
	return buf;
}

static double seconds_since(nsec_t when)
{
	nsec_t now = now_ns();

	return when && now > when ? (double)(now - when) / (double)NSEC_PER_SEC : 0.0;
}

static void log_up_again(
	const struct cluster *c, const struct overlay_node *n, const char *name, nsec_t since)
{
	const struct node_health *h =
		n->n_addresses ? liveness_health(c->liveness, &n->addresses[0]) : NULL;
	nsec_t now = now_ns();

	if (h && h->until > now)
		log_notice(
			"overlay: node %s is up again, after %.1f s; it went down %u times: held "
			"down for %.0f s",
			name, seconds_since(since), h->n_flaps,
			(double)(h->until - now) / (double)NSEC_PER_SEC);
	else
		log_notice(
			"overlay: node %s is up again, after %.1f s", name, seconds_since(since));
}

/* Names the node that found this one down, so that a node with a problem of its own shows. */
static void log_down(const struct cluster *c, const struct overlay_node *n, const char *name)
{
	char buf[NODE_STRLEN];
	const char *accuser = n->accuser == c->id
				      ? "this node"
				      : name_node(c, liveness_get(c->liveness, n->accuser), buf);

	log_notice("overlay: node %s is down: no answer from its vipd and its host%s%s, for %.2f s",
		name, n->accuser ? ", tested by " : "", n->accuser ? accuser : "",
		seconds_since(n->missed ? n->missed : n->silent));
}

static void log_status(const struct cluster *c, const struct overlay_node *n, nsec_t since)
{
	char buf[NODE_STRLEN];
	const char *name = name_node(c, n, buf), *status = gossip_status_name(n->status);

	if (n->status == GOSSIP_STATUS_DOWN && n->leaving)
		log_notice("overlay: node %s has shut down%s", name, n->for_good ? " for good" : "");
	else if (liveness_is_earlier_id(c->liveness, n))
		log_notice("overlay: node %s is %s: a later id has its address", name, status);
	else if (n->status == GOSSIP_STATUS_DOWN && !n->left)
		log_down(c, n, name);
	else if (liveness_only_host_answers(n->status) && !n->leaving)
		log_notice("overlay: node %s is %s: vipd %s, %s", name, status,
			n->status == GOSSIP_STATUS_AGENTLESS ? "does not run" : "does not answer",
			liveness_host_text(n));
	else if (n->status == GOSSIP_STATUS_UP && since)
		log_up_again(c, n, name, since);
	else
		log_notice("overlay: node %s is %s", name, status);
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

static nsec_t remember_gap(const struct cluster *c)
{
	return members_file_gap(c->members, liveness_count_all(c->liveness));
}

/* Before liveness takes the node. While thousands arrive after a start, each must not cause a new count. */
static void count_arrival(struct cluster *c, const struct overlay_node *node)
{
	struct overlay_node n = *node;

	n.n_addresses = addresses_sort(n.addresses, n.n_addresses);
	for (const struct ip_addr *a = n.addresses; a < n.addresses + n.n_addresses; a++)
		if (c->counted && !node_owns(c->node, a) && !liveness_find(c->liveness, a))
			c->n_missed -= members_file_count(c->members, a);
}

static void remember_soon(struct cluster *c)
{
	timer_at(c->remember, c->remembered_at + remember_gap(c));
}

static int cmp_agent(const void *agent, const void *address)
{
	struct ip_addr a = overlay_ip(agent);

	return ip_addr_cmp(&a, address);
}

/* While Mesos lists an agent, the kernel at its address is no stranger's, however long it was away. */
static void vouch_for_agent(const struct cluster *c, const struct overlay_node *node)
{
	bool is_agent = false;

	for (size_t i = 0; i < node->n_addresses && !is_agent; i++)
		is_agent = array_find(
			c->agents, c->n_agents, sizeof(*c->agents), &node->addresses[i], cmp_agent);
	overlay_vouch(c->overlay, node->id, is_agent);
}

static void note_left(struct cluster *c, const struct overlay_node *node)
{
	char buf[NODE_STRLEN];

	vouch_for_agent(c, node);
	if (node->status == GOSSIP_STATUS_DOWN && may_log(c))
		log_notice("overlay: node %s has left: only its own vipd brings its services back",
			name_node(c, node, buf));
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

	c->counted &= !readdressed;
	if (!known)
		count_arrival(c, node);
	changed = liveness_node(c->liveness, node, now_ns());
	c->joining.joined |= node->status == GOSSIP_STATUS_UP;
	if (before == GOSSIP_STATUS_UP || node->status == GOSSIP_STATUS_UP)
		members_file_hear(c->members);
	if (is_new || leaves)
		remember_soon(c);
	if (before != node->status) {
		if (may_log(c))
			log_status(c, node, silent);
		TELL(c, status, node, before, silent);
	} else if (moved || !known) {
		TELL(c, moved, node);
	}
	if (node->left && !had_left)
		note_left(c, node);
	judged(c, changed, node->told);
}

static void on_forgotten(void *userdata, uint64_t id)
{
	struct cluster *c = userdata;
	const struct overlay_node *n = liveness_get(c->liveness, id);
	char buf[NODE_STRLEN];
	nsec_t now = now_ns();

	if (n && !n->for_good && may_log(c))
		log_notice("overlay: node %s is no member any more", name_node(c, n, buf));
	c->counted = false;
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

/* --- whom to join through -------------------------------------------------- */

static void add_contact(struct overlay_view *v, const struct gossip_addr *a)
{
	for (size_t i = 0; i < v->n_contacts; i++)
		if (gossip_addr_equal(&v->contacts[i], a))
			return;
	if (v->n_contacts < GOSSIP_CONTACTS_MAX)
		v->contacts[v->n_contacts++] = *a;
}

/* Some of a list, at random, so that the nodes of a cluster do not all ask the same. */
static void add_some(struct overlay_view *v, const struct gossip_addr *list, size_t n, size_t some)
{
	for (size_t i = 0; i < some && n > 0; i++)
		add_contact(v, &list[randombytes_uniform((uint32_t)n)]);
}

/* Masters are contacts and witnesses, except the one on this node: its answer proves nothing about this node's path. */
static void add_masters(const struct cluster *c, struct overlay_view *v)
{
	for (char **m = c->config->masters; m && *m; m++) {
		struct ip_addr ip = config_master_address(*m);
		struct gossip_addr a = overlay_address(&ip, (uint16_t)c->config->overlay_port);

		if (!ip.family || node_owns(c->node, &ip)) /* no family: it is a name */
			continue;
		add_contact(v, &a);
		if (v->n_witnesses < GOSSIP_WITNESSES_MAX)
			v->witnesses[v->n_witnesses++] = a;
	}
}

/* The addresses that others may know this node by; the main ones first. */
static void add_own(const struct node *n, struct overlay_view *v)
{
	if (n->address.family)
		v->own[v->n_own++] = n->address;
	if (n->address6.family)
		v->own[v->n_own++] = n->address6;
	for (size_t i = 0; i < n->n_own && v->n_own < OVERLAY_ADDRESSES_MAX; i++)
		if (node_is_usable(&n->own[i]) && ip_addr_cmp(&n->own[i], &n->address) != 0 &&
			ip_addr_cmp(&n->own[i], &n->address6) != 0)
			v->own[v->n_own++] = n->own[i];
}

static struct overlay_view make_view(const struct cluster *c)
{
	struct overlay_view v = {.master = c->master, .leaving = c->leaving, .route = c->route};
	size_t n_remembered;
	const struct gossip_addr *remembered = members_file_list(c->members, &n_remembered);

	v.for_good = c->leaving && c->config->leave_on_shutdown;
	add_own(c->node, &v);
	if (gethostname(v.name, sizeof(v.name)) < 0)
		*v.name = '\0';
	liveness_set_own_name(c->liveness, v.name);
	for (size_t i = 0; i < c->contacts.n; i++) {
		const struct endpoint *e = &c->contacts.list[i];
		struct gossip_addr a = overlay_address(&e->address, e->port);

		add_contact(&v, &a);
	}
	add_masters(c, &v);
	add_some(&v, remembered, n_remembered, 16);
	add_some(&v, c->agents, c->n_agents, GOSSIP_CONTACTS_MAX);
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

static bool same_addresses(
	const struct gossip_addr *a, size_t n_a, const struct gossip_addr *b, size_t n_b)
{
	for (size_t i = 0; n_a == n_b && i < n_a; i++)
		if (!gossip_addr_equal(&a[i], &b[i]))
			return false;
	return n_a == n_b;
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
	struct gossip_addr *fresh = xcalloc(table->n_agents, sizeof(*fresh));
	size_t n = 0;

	liveness_release(c->liveness, has_backend_on, table);
	timer_at(c->tick, liveness_deadline(c->liveness));
	for (size_t i = 0; i < table->n_agents; i++)
		if (!node_owns(c->node, &table->agents[i]))
			fresh[n++] = overlay_address(
				&table->agents[i], (uint16_t)c->config->overlay_port);
	if (same_addresses(fresh, n, c->agents, c->n_agents)) {
		free(fresh);
		return;
	}
	free(c->agents);
	c->agents = fresh;
	c->n_agents = n;
	update_view(c);
	for (const struct overlay_node *m = NULL; (m = liveness_next(c->liveness, m));)
		if (m->left)
			vouch_for_agent(c, m);
}

/* --- joining, and members remembered across restarts ------------------------ */

static bool has_peers(const struct cluster *c)
{
	size_t n;
	const struct gossip_addr *remembered = members_file_list(c->members, &n);

	if (c->contacts.unresolved)
		return true;
	for (size_t i = 0; i < c->contacts.n; i++)
		if (!node_owns(c->node, &c->contacts.list[i].address))
			return true;
	for (size_t i = 0; i < n; i++) {
		struct ip_addr a = overlay_ip(&remembered[i]);

		if (!node_owns(c->node, &a))
			return true;
	}
	return false;
}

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

	c->counted = false;
	c->joining.has_peers = has_peers(c);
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
	size_t n;
	const struct gossip_addr *remembered = members_file_list(c->members, &n);

	while (*at < n) {
		*ret = overlay_ip(&remembered[(*at)++]);
		if (!node_owns(c->node, ret) && !liveness_find(c->liveness, ret))
			return true;
	}
	return false;
}

static void count_remembered(struct cluster *c)
{
	size_t n;
	const struct gossip_addr *remembered = members_file_list(c->members, &n);

	c->counted = true;
	c->n_others = c->n_missed = 0;
	for (size_t i = 0; i < n; i++) {
		struct ip_addr a = overlay_ip(&remembered[i]);

		if (node_owns(c->node, &a))
			continue;
		c->n_others++;
		c->n_missed += !liveness_find(c->liveness, &a);
	}
}

size_t cluster_count_remembered(struct cluster *c, size_t *ret_n_missed)
{
	if (!c->counted)
		count_remembered(c);
	*ret_n_missed = c->n_missed;
	return c->n_others;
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

size_t cluster_count_departed(const struct cluster *c, bool recalled)
{
	size_t n, n_departed = 0;
	const struct gossip_addr *remembered = members_file_list(c->members, &n);

	for (size_t i = 0; i < n; i++) {
		struct ip_addr a = overlay_ip(&remembered[i]);
		const struct overlay_node *node = liveness_find(c->liveness, &a);

		if (!node_owns(c->node, &a))
			n_departed += node ? (node->leaving || node->left) && node->status != GOSSIP_STATUS_UP
					   : recalled && members_file_has_left(c->members, i);
	}
	return n_departed;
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

	if (c->joining.joined || !(c->joining.has_peers || (c->overlay && c->n_agents)))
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
	c->address = c->node->address;
	c->address6 = c->node->address6;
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
	c->counted = false;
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
	c->home_file = home_file_new(config->state_dir);
	c->tick = loop_timer(loop, on_tick, c);
	c->retry = loop_timer(loop, on_retry, c);
	c->remember = loop_timer(loop, on_remember, c);
	c->renew = loop_timer(loop, on_renew, c);
	c->join_over = loop_timer(loop, on_join_over, c);
	contacts_init(&c->contacts, loop, on_resolved, c);
	return c;
}

/* --- this node's address ---------------------------------------------------- */

/* Masters decide. Then a contact that is this node, because the others call it there; then the other contacts; then
 * the members of the last run, which need no look-up. As node_update(). */
static int find_node(const struct cluster *c, struct node *node)
{
	const struct contacts *given = &c->contacts;
	struct node_hints hints = {
		c->config->node_address, c->config->node_address6, (uint16_t)c->config->mtu};
	size_t n_members;
	const struct gossip_addr *members = members_file_list(c->members, &n_members);
	AUTO_FREE struct ip_addr *list = NULL;
	const struct node_home home = node->home;
	int r;

	for (size_t i = 0; i < given->n_masters; i++)
		*ARRAY_ADD(list, hints.n_toward) = given->masters[i];
	for (int own = 1; own >= 0; own--)
		for (size_t i = 0; i < given->n; i++)
			if (node_owns(node, &given->list[i].address) == own)
				*ARRAY_ADD(list, hints.n_toward) = given->list[i].address;
	for (size_t i = 0; i < n_members && i < MEMBER_HINTS_MAX; i++)
		*ARRAY_ADD(list, hints.n_toward) = overlay_ip(&members[i]);
	hints.toward = list;
	hints.is_member = true;
	hints.public_link = *c->config->close_public.link ? c->config->close_public.link : NULL;
	hints.n_masters = given->n_masters;
	r = node_refresh(node, &hints);
	home_file_update(c->home_file, &home, &node->home);
	return r;
}

/* A first start before the private link is up finds the public address. The cluster must not learn that one, in the seconds between the
 * link's arrival and the next look at the routes. True: the overlay needs a new view. */
static bool note_route(struct cluster *c)
{
	const struct node *n = c->node;
	const struct overlay_route before = c->route;

	c->route = (struct overlay_route){0};
	if (!c->joining.joined && !node_owns(n, &n->toward) &&
		(n->toward.family == AF_INET ? n->choice : n->choice6) != NODE_FIXED)
		c->route = (struct overlay_route){n->toward, n->toward_source};
	return !ip_addr_equal(&before.to, &c->route.to) ||
	       !ip_addr_equal(&before.source, &c->route.source);
}

void cluster_start(struct cluster *c, struct node *node)
{
	contacts_update(&c->contacts, c->config);
	node_update(node, &(struct node_hints){0}); /* only for node_owns() */
	node->address = node->address6 = (struct ip_addr){0};
	node->home = home_file_read(c->home_file);
	find_node(c, node);
	note_route(c);
	update_peers(c);
	try_open(c);
}

/* Whether the overlay has to give up the address `used` of one family for `fresh`. It keeps one that still exists,
 * unless the cluster is reached from the other, or nobody has been met: an IPv6 host may prefer a new one every day. */
static bool must_move(
	const struct cluster *c, const struct ip_addr *used, const struct ip_addr *fresh)
{
	if (!fresh->family) /* it was a container bridge's, until a contact's name resolved to IPv6 */
		return used->family == AF_INET && node_owns(c->node, used) &&
		       c->node->toward.family == AF_INET6;
	if (ip_addr_equal(used, fresh))
		return false;
	return (used->family && !node_owns(c->node, used)) || !c->joining.joined ||
	       (fresh->family == c->node->toward.family &&
		       (fresh->family == AF_INET || !used->family));
}

static void node_changed(struct cluster *c)
{
	if (!c->overlay) {
		timer_at(c->retry, 0);
		return;
	}
	if (!must_move(c, &c->address, &c->node->address) &&
		!must_move(c, &c->address6, &c->node->address6)) {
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
	bool changed = find_node(c, node) > 0;
	bool other_route = note_route(c);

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
	state_file_free(c->home_file);
	contacts_done(&c->contacts);
	free(c->agents);
	free(c);
	return NULL;
}
