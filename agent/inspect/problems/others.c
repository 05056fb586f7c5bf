/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/problems/others.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/inspect/put.h"

/* At most this many different problems of other nodes are listed with the object that they affect, such as a file or a
 * pool. Further ones are merged by kind. */
#define SHARED_MAX 100
/* The list of other nodes' problems never grows beyond this length; the rest is only counted. Problems beyond
 * SHARED_MAX are merged by kind, so only a flood of kinds that this release does not know can fill the list. */
#define SHARED_LIMIT 200

const char *node_state_text(enum node_state s)
{
	static const char *const texts[_NODE_STATE_N] = {"ok", "warning", "problem", "not known"};

	return texts[s];
}

static const char cut_off[] = "this node reaches too few nodes";
static const char dead[] = "the host does not answer";
static const char missed[] = "it was a member before this vipd started, and has not come back";

static const char *fix_of_unknown(const char *why)
{
	if (why == cut_off)
		return "repair this node's network, or run vipctl doctor there";
	if (why == dead || why == missed)
		return "start that host, or repair its network; if it is gone for good: vipctl "
		       "forget NODE";
	return "run vipctl doctor there";
}

/* Returns why the problems of node `id` are unknown, or NULL if the list that the node has shared can be trusted. */
static const char *why_not_known(const struct daemon *d, uint64_t id)
{
	const struct liveness *l = cluster_liveness(d->cluster);
	const struct overlay_node *n = liveness_get(l, id);
	struct exchange_status facts;

	if (id == cluster_id(d->cluster))
		return NULL;
	if (liveness_get_self(l) != GOSSIP_SELF_WELL)
		return cut_off;
	if (n && n->status == GOSSIP_STATUS_DOWN)
		return dead;
	if (!n || n->status != GOSSIP_STATUS_UP)
		return "vipd does not answer there";
	if (!facts_status(d->facts, &facts) || !facts.compared)
		return "this node has just joined";
	if (now_ns() < n->told + TOLD_AFTER + liveness_count_all(l) * TOLD_SPREAD)
		return "vipd has just started there, or has just come into reach";
	return NULL;
}

enum node_state others_state_of(
	const struct daemon *d, uint64_t id, struct told_list *ret_told, const char **ret_why)
{
	enum node_state state = NODE_OK;
	size_t n = 0;
	const uint8_t *bytes = facts_get(d->facts, id, TOLD_DOCUMENT, &n);

	*ret_why = why_not_known(d, id);
	told_from_text(ret_told, bytes, bytes && !*ret_why ? n : 0);
	for (const struct told *t = ret_told->list; t < ret_told->list + ret_told->n; t++)
		if (t->fails)
			state = NODE_PROBLEM;
		else if (t->severity >= SEVERITY_WARNING && state == NODE_OK)
			state = NODE_WARNING;
	return *ret_why ? NODE_NOT_KNOWN : state;
}

/* ---- all nodes ---- */

static void add_told(struct others *o, struct strset *keys, struct told t, const char *node)
{
	char key[sizeof(t.id) + sizeof(t.object)];
	struct shared_problem *s;
	uint32_t i;

	snprintf(key, sizeof(key), "%s %s", t.id, t.object);
	if (o->n >= SHARED_MAX && strset_find(keys, key, strlen(key)) == STRSET_NONE) {
		key[strlen(t.id) + 1] = *t.object = '\0';
		if (o->n == SHARED_LIMIT && strset_find(keys, key, strlen(key)) == STRSET_NONE) {
			o->n_dropped++;
			return;
		}
	}
	i = strset_number(keys, key);
	if (i == o->n)
		*ARRAY_ADD(o->list, o->n) = (struct shared_problem){t};
	s = &o->list[i];
	s->told.since = t.since < s->told.since ? t.since : s->told.since;
	problem_note(&o->texts, &s->nodes, node);
}

static void add_unknown(struct others *o, const char *why, const char *node)
{
	size_t i = 0;

	while (i < o->n_unknown && o->unknown[i].why != why)
		i++;
	if (i == o->n_unknown)
		*ARRAY_ADD(o->unknown, o->n_unknown) = (struct unknown_nodes){why};
	problem_note(&o->texts, &o->unknown[i].nodes, node);
}

static int compare_shared(const void *pa, const void *pb)
{
	const struct shared_problem *a = pa, *b = pb;
	int r = COMPARE(b->told.fails, a->told.fails);

	r = r ? r : COMPARE(b->told.severity, a->told.severity);
	r = r ? r : COMPARE(b->nodes.n_all, a->nodes.n_all);
	r = r ? r : strcmp(a->told.id, b->told.id);
	return r ? r : strcmp(a->told.object, b->told.object);
}

static bool is_forgotten(const struct daemon *d, const struct ip_addr *address)
{
	const struct tombstones *all = forgetter_tombstones(d->forgetter);

	for (size_t i = 0; i < all->n; i++)
		if (tombstone_is_in_force(&all->list[i]) &&
			ip_addr_equal(&all->list[i].address, address))
			return true;
	return false;
}

/* Counts as "not known" the hosts that were members before this vipd started, and have not come back. After a power cut
 * of the whole cluster, gossip does not know them. They are counted for the time in the setting `forget_after`, like a
 * node that is down. */
static void add_missed(const struct daemon *d, struct others *o)
{
	char text[IP_ADDR_STRLEN];
	struct ip_addr address;
	size_t at = 0;

	if (o->why_unknown || now_ns() - d->started >= d->config->forget_after ||
		!cluster_awaits_missed(d->cluster))
		return;
	while (cluster_next_missed(d->cluster, &at, &address)) {
		if (is_forgotten(d, &address))
			continue;
		o->n_nodes++;
		o->by_state[NODE_NOT_KNOWN]++;
		problem_note(&o->texts, &o->by_node_state[NODE_NOT_KNOWN],
			ip_addr_format(&address, text));
		add_unknown(o, missed, text);
	}
}

static const char *why_no_cluster(const struct cluster *c)
{
	enum join_state state = cluster_join_state(c);

	if (cluster_off(c))
		return "the overlay is off";
	return state == JOIN_JOINING || state == JOIN_FAILED ? "this node has not joined" : NULL;
}

/* Counts one node once for each kind of problem in its list `told`. Problems of the same kind are adjacent in that
 * list. */
static void count_ids(struct others *o, const struct told_list *told)
{
	for (const struct told *t = told->list; t < told->list + told->n; t++) {
		size_t i = 0;

		while (i < o->n_ids && strcmp(o->ids[i].id, t->id) != 0)
			i++;
		if (i == o->n_ids && i < ARRAY_SIZE(o->ids))
			memcpy(o->ids[o->n_ids++].id, t->id, sizeof(t->id));
		if (i < o->n_ids && (t == told->list || strcmp(t[-1].id, t->id) != 0))
			o->ids[i].n_nodes++;
	}
}

struct others others_find(const struct daemon *d)
{
	const struct liveness *l = cluster_liveness(d->cluster);
	struct others o = {.texts = problems_make(d), .why_unknown = why_no_cluster(d->cluster)};
	char address[IP_ADDR_STRLEN];
	struct told_list told;
	struct strset keys;

	strset_init(&keys, o.texts.arena);
	for (const struct overlay_node *n = liveness_next(l, NULL); n; n = liveness_next(l, n)) {
		enum node_state state;
		const char *why;

		if (n->id == cluster_id(d->cluster) || !n->n_addresses ||
			(n->for_good && n->status == GOSSIP_STATUS_DOWN) ||
			cluster_is_replaced(d->cluster, n) ||
			(n->status != GOSSIP_STATUS_UP && !liveness_stands_for_host(l, n)))
			continue;
		state = others_state_of(d, n->id, &told, &why);
		o.n_nodes++;
		o.by_state[state]++;
		if (state == NODE_OK && !told.n)
			continue;
		ip_addr_format(&n->addresses[0], address);
		problem_note(&o.texts, &o.by_node_state[state], address);
		for (size_t i = 0; i < told.n; i++) {
			if (told.list[i].since)
				told.list[i].since -= (uint64_t)liveness_clock_ahead(l, n->id);
			add_told(&o, &keys, told.list[i], address);
		}
		count_ids(&o, &told);
		if (why)
			add_unknown(&o, why, address);
	}
	strset_done(&keys);
	add_missed(d, &o);
	if (o.n)
		qsort(o.list, o.n, sizeof(*o.list), compare_shared);
	return o;
}

void others_done(struct others *o)
{
	problems_done(&o->texts);
	free(o->list);
	free(o->unknown);
}

/* ---- for people ---- */

/* Returns a summary like "7 other nodes: 2 with a PROBLEM (10.0.0.1, 10.0.0.2); 1 not known (10.0.0.3); 4 OK". */
static const char *summarize(struct others *o)
{
	static const char *const words[_NODE_STATE_N] = {
		"OK", "with a WARNING", "with a PROBLEM", "not known"};
	static const enum node_state order[] = {
		NODE_PROBLEM, NODE_WARNING, NODE_NOT_KNOWN, NODE_OK};
	struct arena *arena = o->texts.arena;
	const char *text =
		arena_printf(arena, "%zu other node%s", o->n_nodes, o->n_nodes == 1 ? "" : "s");
	const char *between = ": ";

	if (o->why_unknown)
		return arena_printf(
			arena, "the other nodes are not known, because %s", o->why_unknown);
	if (o->by_state[NODE_OK] == o->n_nodes)
		return o->n_nodes ? arena_printf(arena, "%s: OK", text) : "no other nodes";
	for (size_t i = 0; i < ARRAY_SIZE(order); i++) {
		enum node_state s = order[i];

		if (!o->by_state[s])
			continue;
		text = arena_printf(arena, "%s%s%zu %s", text, between, o->by_state[s], words[s]);
		if (s != NODE_OK)
			text = arena_printf(arena, "%s (%s)", text,
				problem_names(&o->texts, &o->by_node_state[s]));
		between = "; ";
	}
	return text;
}

static json_object *of_nodes(struct others *o, const struct problem *nodes, const char *what)
{
	json_object *entry = json_object_new_object();
	const char *names = problem_names(&o->texts, nodes);

	put_strings(entry, "nodes", nodes->objects, nodes->n_objects);
	put_int(entry, "count", nodes->n_all);
	if (nodes->n_all > 2)
		names = arena_printf(o->texts.arena, "%zu nodes (%s)", nodes->n_all, names);
	put_string(entry, "text", arena_printf(o->texts.arena, "%s: %s", names, what));
	return entry;
}

static json_object *shared_to_json(struct others *o, const struct shared_problem *s)
{
	const struct told *t = &s->told;
	const struct problem_kind *kind = problems_find_kind(t->id);
	json_object *entry = of_nodes(o, &s->nodes,
		arena_printf(o->texts.arena, "%s%s%s", kind ? kind->title : t->id,
			*t->object ? ": " : "", problem_object_name(&o->texts, kind, t->object)));

	put_string(entry, "id", t->id);
	put_string(entry, "check", kind ? kind->check : "cluster");
	put_string(entry, "severity", severity_name(t->severity));
	put_bool(entry, "connections_fail", t->fails);
	put_string(entry, "object", *t->object ? t->object : NULL);
	put_int(entry, "since", t->since);
	put_string(entry, "fix",
		arena_printf(o->texts.arena, "on %s: %s",
			s->nodes.n_all == 1 ? "that node" : "those nodes",
			kind ? kind->fix : "vipctl doctor explains it"));
	return entry;
}

json_object *others_to_json(struct others *o)
{
	static const char *const keys[_NODE_STATE_N] = {"ok", "warning", "problem", "not_known"};
	json_object *cluster = json_object_new_object(), *list = json_object_new_array();
	json_object *unknown = json_object_new_array();

	put_string(cluster, "summary", summarize(o));
	put_bool(cluster, "known", !o->why_unknown);
	put_int(cluster, "nodes", o->n_nodes);
	for (size_t i = 0; i < _NODE_STATE_N; i++)
		put_int(cluster, keys[i], o->by_state[i]);
	for (size_t i = 0; i < o->n; i++)
		json_object_array_add(list, shared_to_json(o, &o->list[i]));
	for (const struct unknown_nodes *u = o->unknown; u && u < o->unknown + o->n_unknown; u++) {
		json_object *entry = of_nodes(o, &u->nodes,
			arena_printf(o->texts.arena, "not known, because %s", u->why));

		put_string(entry, "fix", fix_of_unknown(u->why));
		json_object_array_add(unknown, entry);
	}
	json_object_object_add(cluster, "problems", list);
	put_int(cluster, "more_problems", o->n_dropped);
	json_object_object_add(cluster, "unknown", unknown);
	return cluster;
}
