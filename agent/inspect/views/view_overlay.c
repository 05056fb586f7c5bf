/* SPDX-License-Identifier: GPL-2.0-or-later */
/* GET /v1/nodes and /v1/links: the overlay, as this node knows it. */
#include <stdio.h>
#include <sys/param.h>

#include "agent/base/items.h"
#include "agent/inspect/views/figures.h"
#include "agent/inspect/problems/others.h"
#include "agent/inspect/put.h"
#include "agent/inspect/views/view.h"

struct ip_addr view_member_address(const struct overlay_snapshot *s, uint64_t id)
{
	for (size_t i = 0; i < s->n_roster; i++)
		if (s->roster[i].id == id)
			return overlay_ip(&s->roster[i].address);
	return (struct ip_addr){0};
}

static void put_id(json_object *o, const char *key, uint64_t id)
{
	char text[17];

	snprintf(text, sizeof(text), "%016llx", (unsigned long long)id);
	put_string(o, key, text);
}

/* What is known of one that is not up: for how long, who tested it, and whether the node at its
 * address is up under a new id. */
static void put_silence(const struct daemon *d, const struct overlay_snapshot *s, json_object *o,
	const struct gossip_member *m)
{
	const struct liveness *l = cluster_liveness(d->cluster);
	const struct overlay_node *n = liveness_get(l, m->id), *now;
	struct ip_addr address = overlay_ip(&m->address);

	if (!n || n->status == GOSSIP_STATUS_UP)
		return;
	now = liveness_find(l, &address);
	put_bool(o, "replaced",
		node_owns(&d->node, &address) ||
			(now && now != n && now->status == GOSSIP_STATUS_UP));
	if (m->seconds_away >= now_ns() / NSEC_PER_SEC) /* since before this host booted */
		put_seconds(o, "silent", (double)m->seconds_away);
	else if (n->silent)
		put_age(o, "silent", n->silent);
	if (n->accuser) {
		address = view_member_address(s, n->accuser);
		put_address(o, "tested_by", &address);
	}
}

static void put_problems(const struct daemon *d, json_object *o, uint64_t id)
{
	json_object *ids = json_object_new_array();
	struct told_list told;
	const char *why;

	put_string(o, "state", node_state_text(others_state_of(d, id, &told, &why)));
	for (size_t i = 0; i < told.n; i++)
		if (i == 0 || strcmp(told.list[i].id, told.list[i - 1].id) != 0)
			put_append(ids, told.list[i].id);
	json_object_object_add(o, "problems", ids);
}

static json_object *member_view(const struct daemon *d, const struct overlay_snapshot *s,
	const struct gossip_member *m, const struct overlay_node *node)
{
	json_object *o = json_object_new_object(), *list = json_object_new_array();
	struct ip_addr a = overlay_ip(&m->address);
	const struct node_health *health = liveness_health(cluster_liveness(d->cluster), &a);
	const struct drained_list drains = maintenance_get(
		maintainer_maintenance(d->maintainer), m->id == s->id ? MAINTENANCE_SELF : m->id);
	const struct liveness *l = cluster_liveness(d->cluster);
	char buf[HOST_STRLEN];

	put_string(o, "label", liveness_name(l, &a, 0, buf));
	view_put_drained(o, drained_list_find(drains, &(struct drained){0}), l, &a);
	put_seconds(o, "clock_ahead", (double)liveness_clock_ahead(l, m->id));
	put_id(o, "id", m->id);
	put_bool(o, "self", m->id == s->id);
	put_address(o, "address", &a);
	put_string(o, "host", *node->name ? node->name : NULL);
	put_int(o, "port", m->address.port);
	put_string(o, "status", gossip_status_name(m->id == s->id ? GOSSIP_STATUS_UP : m->status));
	put_bool(o, "leaving", node->leaving);
	put_bool(o, "left", node->left);
	put_silence(d, s, o, m);
	put_problems(d, o, m->id);
	put_id(o, "incarnation", m->incarnation);
	put_int(o, "version", m->version);
	put_string(o, "software", *node->version ? node->version : NULL);
	for (size_t k = 0; k < node->n_addresses; k++)
		json_object_array_add(
			list, json_object_new_string(ip_addr_format(&node->addresses[k], buf)));
	json_object_object_add(o, "addresses", list);
	list = json_object_new_array();
	for (size_t k = 0; k < m->n_neighbours; k++) {
		snprintf(buf, sizeof(buf), "%016llx", (unsigned long long)m->neighbours[k]);
		json_object_array_add(list, json_object_new_string(buf));
	}
	json_object_object_add(o, "neighbours", list);
	if (health) {
		put_bool(o, "held", health->until != 0);
		put_duration(o, "held_for", health->until > now_ns() ? health->until - now_ns() : 0);
		put_int(o, "flaps", health->n_flaps);
		put_bool(o, "backends_removed", health->health == HEALTH_CONFIRMED);
	}
	return o;
}

/* True with an answer if there is nothing to tell. */
static bool no_overlay(struct daemon *d, bool has_answered, struct control_reply *reply)
{
	const char *off = cluster_off(d->cluster);
	AUTO_FREE char *text = off ? xasprintf("the overlay is off: %s", off) : NULL;

	if (has_answered)
		return false;
	reply->status = 503;
	reply->body = put_error(text ? text : "the overlay's thread does not answer");
	return true;
}

/* Whoever shows some of very many shows himself and those that are not well first. */
static bool comes_first(const struct daemon *d, const struct overlay_snapshot *s, size_t i)
{
	size_t n;

	return s->roster[i].id == s->id || s->roster[i].status != GOSSIP_STATUS_UP ||
	       facts_get(d->facts, s->roster[i].id, TOLD_DOCUMENT, &n);
}

/* The members of one answer. The overlay describes them piece by piece. */
struct listing {
	const struct daemon *d;
	struct overlay_snapshot *all;
	size_t n, at;
	uint64_t *ids;
	bool begun; /* the answer has a member */
};

/* Takes `all` over. */
static struct listing *listing_new(const struct daemon *d, struct overlay_snapshot *all, uint64_t limit)
{
	struct listing *l = xcalloc(1, sizeof(*l));
	AUTO_FREE uint64_t *rest = xcalloc(all->n_roster + 1, sizeof(*rest));
	size_t n_first = 0, n_rest = 0;

	*l = (struct listing){d, all, MIN(all->n_roster, limit)};
	l->ids = xcalloc(all->n_roster + 1, sizeof(*l->ids));
	for (size_t i = 0; i < all->n_roster; i++)
		if (comes_first(d, all, i))
			l->ids[n_first++] = all->roster[i].id;
		else
			rest[n_rest++] = all->roster[i].id;
	memcpy(l->ids + n_first, rest, n_rest * sizeof(*rest));
	return l;
}

static void listing_free(void *userdata)
{
	struct listing *l = userdata;

	overlay_snapshot_free(l->all);
	free(l->ids);
	free(l);
}

/* The next members, as an array; NULL: the overlay does not answer. */
static json_object *listing_next(struct listing *l)
{
	struct overlay_question q = {.n_ids = MIN(l->n - l->at, OVERLAY_DESCRIBED_MAX)};
	struct overlay_snapshot *s;
	json_object *list;

	memcpy(q.ids, l->ids + l->at, q.n_ids * sizeof(*q.ids));
	l->at += q.n_ids;
	s = cluster_ask(l->d->cluster, &q);
	if (!s)
		return NULL;
	list = json_object_new_array();
	for (size_t i = 0; i < s->n_members; i++)
		json_object_array_add(list, member_view(l->d, l->all, &s->members[i], &s->nodes[i]));
	overlay_snapshot_free(s);
	return list;
}

/* If the overlay stops answering, the array gets no end, so that no client takes it for whole. */
static char *listing_piece(void *userdata, bool *ret_end)
{
	struct listing *l = userdata;
	bool is_first = l->at == 0, has_members;
	json_object *list = listing_next(l);
	char *text;

	*ret_end = !list || l->at == l->n;
	if (!list)
		return NULL;
	has_members = json_object_array_length(list) > 0;
	text = put_to_text(list);
	if (!is_first)
		text[0] = l->begun && has_members ? ',' : ' ';
	if (!*ret_end)
		*strrchr(text, ']') = '\0';
	l->begun |= has_members;
	return text;
}

/* Of all but what changes by itself as time passes. Takes `list`. */
static char *ageless_etag(json_object *list)
{
	AUTO_FREE char *text = NULL;

	FOR_ITEMS (o, list) {
		json_object_object_del(o, "silent");
		json_object_object_del(o, "held_for");
	}
	text = put_to_text(list);
	return view_etag(text);
}

void view_nodes(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	struct overlay_snapshot *s;
	struct listing *l;
	json_object *list;
	uint64_t limit;

	if (!control_number(request, "limit", UINT64_MAX, &limit)) {
		reply->status = 400;
		reply->body = put_error("limit is a number");
		return;
	}
	s = cluster_ask(d->cluster, &(struct overlay_question){.list_all = true});
	if (no_overlay(d, s, reply))
		return;
	l = listing_new(d, s, limit);
	if (l->n > OVERLAY_DESCRIBED_MAX) {
		reply->stream = (struct control_stream){listing_piece, listing_free, l};
		return;
	}
	list = listing_next(l);
	listing_free(l);
	if (no_overlay(d, list, reply))
		return;
	reply->body = put_to_text(json_object_get(list));
	reply->etag = ageless_etag(list);
}

static json_object *link_view(const struct overlay_snapshot *s, const struct gossip_neighbour *n)
{
	json_object *o = json_object_new_object();
	struct ip_addr a = view_member_address(s, n->id);

	put_id(o, "id", n->id);
	put_address(o, "address", &a);
	put_bool(o, "listed", n->listed);
	put_bool(o, "testing", n->testing);
	put_bool(o, "tcp_only", n->degraded);
	put_bool(o, "udp_unproven", !n->proven);
	put_bool(o, "udp_unheard", n->unheard);
	put_bool(o, "eager", n->eager);
	put_string(o, "opened_by", n->incoming ? "them" : "us");
	put_age(o, "heard", n->heard);
	put_duration(o, "rtt_min", n->rtt_min);
	put_duration(o, "rtt_median", n->rtt_median);
	put_duration(o, "rtt_max", n->rtt_max);
	put_duration(o, "timeout", n->timeout);
	put_seconds(o, "loss", n->loss_permille / 1000.0);
	return o;
}

/* By type of message; those that were never sent are left out. */
static json_object *sent_view(const struct gossip_stats *g)
{
	json_object *o = json_object_new_object();

	for (unsigned int i = 0; i < GOSSIP_MESSAGE_KINDS; i++) {
		json_object *kind;

		if (!g->sent[i].messages)
			continue;
		kind = json_object_new_object();
		put_int(kind, "messages", g->sent[i].messages);
		put_int(kind, "bytes", g->sent[i].bytes);
		json_object_object_add(o, gossip_message_name(i), kind);
	}
	return o;
}

static json_object *gossip_view(const struct gossip_stats *g)
{
	json_object *o = json_object_new_object();

	put_id(o, "digest", g->digest);
	put_seconds(o, "loss", g->loss_permille / 1000.0);
	json_object_object_add(o, "sent", sent_view(g));
	figures_gossip(g, (struct figures){.json = o});
	return o;
}

static json_object *totals_view(const struct totals *sum)
{
	json_object *o = json_object_new_object();

	put_int(o, "nodes", sum->n_nodes);
	put_seconds(o, "connection_rate", sum->connections);
	put_seconds(o, "bytes_in_rate", sum->bytes_in);
	put_seconds(o, "bytes_out_rate", sum->bytes_out);
	return o;
}

/* Of all nodes that are up; null: none has told any. */
static json_object *traffic_view(const struct daemon *d, const struct overlay_snapshot *s)
{
	const struct liveness *l = cluster_liveness(d->cluster);
	struct totals others = {0}, all;
	json_object *o;

	for (const struct overlay_node *n = NULL; (n = liveness_next(l, n));)
		if (n->id != s->id && n->status == GOSSIP_STATUS_UP)
			totals_add(&others, d->facts, n->id);
	all = others;
	totals_add(&all, d->facts, s->id);
	if (!all.n_nodes)
		return NULL;
	o = totals_view(&all);
	json_object_object_add(o, "others", totals_view(&others));
	return o;
}

void view_links(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	struct overlay_snapshot *s = cluster_snapshot(d->cluster);
	json_object *o, *list, *transport;

	if (no_overlay(d, s, reply))
		return;
	o = json_object_new_object();
	list = json_object_new_array();
	for (size_t i = 0; i < s->n_neighbours; i++)
		json_object_array_add(list, link_view(s, &s->neighbours[i]));
	put_id(o, "id", s->id);
	json_object_object_add(o, "links", list);
	json_object_object_add(o, "traffic", traffic_view(d, s));
	transport = json_object_new_object();
	figures_transport(&s->transport, (struct figures){.json = transport});
	json_object_object_add(o, "transport", transport);
	json_object_object_add(o, "gossip", gossip_view(&s->stats));
	overlay_snapshot_free(s);
	reply->body = put_to_text(o);
}
