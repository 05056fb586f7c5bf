/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * POST /v1/forget?q=NODE&force=1 makes all nodes forget a host that has left (agent/cluster/forget/). NODE is one of
 * the host's addresses, which selects all its node ids, or a single id. The answer has "id" (one of them), "ids"
 * and "address".
 *
 * A node that is up cannot be forgotten, and one that is down always can. If the host answers but its vipd does not,
 * its backends may still work, so the request needs `force` if any of them is in use. The request also needs `force`
 * if this node cannot tell which nodes are down; the operator may know better.
 */
#include <inttypes.h>
#include <stdio.h>

#include "agent/base/array.h"
#include "agent/inspect/put.h"
#include "agent/inspect/views/view.h"
#include "agent/table/task_id.h"

#define ID_STRLEN 17
/* The error of `vipctl forget` names at most this many backends that are still in use, and counts the others. */
#define NAMED_MAX 5

static const char *format_id(uint64_t id, char buf[static ID_STRLEN])
{
	snprintf(buf, ID_STRLEN, "%016" PRIx64, id);
	return buf;
}

static bool is_meant(const struct overlay_node *n, const char *q)
{
	struct ip_addr address;
	char id[ID_STRLEN];

	if (ip_addr_parse(q, &address) == 0)
		return addresses_include(n->addresses, n->n_addresses, &address);
	return strcasecmp(q, format_id(n->id, id)) == 0;
}

/* Returns copies of the members whose address or id is `q`. The caller frees the array. `unsure` means that this
 * node cannot judge the others, and so has declared none down; all unreachable members are then returned as down. */
static struct overlay_node *find_nodes(
	const struct overlay_snapshot *s, const char *q, bool unsure, size_t *ret_n)
{
	struct overlay_node *nodes = NULL;
	size_t n = 0;

	for (size_t i = 0; i < s->n_members; i++) {
		if (!is_meant(&s->nodes[i], q))
			continue;
		*ARRAY_ADD(nodes, n) = s->nodes[i];
		if (unsure && !s->members[i].reachable)
			nodes[n - 1].status = GOSSIP_STATUS_DOWN;
	}
	*ret_n = n;
	return nodes;
}

/* Returns whether the host at `address` is known to be alive, because a probe of one of its backends was accepted or
 * refused. */
static bool answers_probes(const struct daemon *d, const struct ip_addr *address)
{
	const struct vip_table *t = d->intake.table;

	for (size_t i = 0; t && i < t->n_vips; i++)
		for (size_t k = 0; k < t->vips[i].n_backends; k++) {
			const struct vip_backend *b = &t->vips[i].backends[k];
			enum port_state state =
				readiness_get(checker_readiness(d->checker), &t->vips[i], b).state;

			if (ip_addr_equal(&b->agent, address) &&
				(state == PORT_LISTENING || port_state_refuses(state)))
				return true;
		}
	return false;
}

/* Looks for the address `q` among the hosts whose services vipd has saved. If it is there, fills *ret and returns
 * true. A host that did not come back after a restart of all nodes is known only there, and not to gossip. */
static bool find_remembered(const struct daemon *d, const char *q, struct overlay_node *ret)
{
	const struct document_head *head;
	struct ip_addr address;

	if (ip_addr_parse(q, &address) != 0)
		return false;
	head = services_find_remembered(d->intake.services, &address);
	if (head)
		*ret = (struct overlay_node){.id = head->node,
			.incarnation = head->incarnation,
			.status = answers_probes(d, &address) ? GOSSIP_STATUS_AGENTLESS
							      : GOSSIP_STATUS_DOWN,
			.n_addresses = 1,
			.addresses = {address}};
	return head != NULL;
}

/* Returns why this node cannot know which nodes are gone, or NULL if it can. */
static const char *find_doubt(const struct daemon *d, const struct overlay_snapshot *s)
{
	enum join_state join = cluster_join_state(d->cluster);

	if (!s)
		return cluster_off(d->cluster) ? "its overlay is off"
					       : "its overlay's thread does not answer";
	if (join == JOIN_JOINING || join == JOIN_FAILED)
		return "it has not joined the cluster";
	if (s->stats.self == GOSSIP_SELF_CUT_OFF)
		return "it is cut off";
	return s->stats.self == GOSSIP_SELF_MINORITY ? "it reaches only a minority of the nodes"
						     : NULL;
}

/* Returns why the node must not be forgotten even with --force, or NULL if nothing forbids it. */
static const char *find_objection(const struct daemon *d, const struct overlay_node *n)
{
	if (n->id == cluster_id(d->cluster))
		return "is this node; stop vipd here, and run the command on another node";
	if (n->status == GOSSIP_STATUS_UP)
		return "is up; drain it, then remove vipd there or switch the host off";
	if (n->status == GOSSIP_STATUS_UNKNOWN && !cluster_is_replaced(d->cluster, n))
		return "has not been tested yet; try again in a few seconds";
	return NULL;
}

/* Returns why clients of the backend `b` would suffer if the cluster forgot its host, or NULL if they would not. */
static const char *find_harm(const struct daemon *d, const struct vip *vip,
	const struct vip_backend *b, const struct backend_standing *s)
{
	enum port_state state = readiness_get(checker_readiness(d->checker), vip, b).state;

	if (port_state_refuses(state))
		return NULL;
	/* Even a drained Mesos task is a risk: Mesos keeps listing the task, while its drain is forgotten with the
	 * node. */
	if (!task_id_is_service(b->task))
		return "a task, which would get connections while nobody watches its host";
	if (state != PORT_DRAINED && state != PORT_UNHEALTHY)
		return "in use";
	if (s->weight > 0)
		return "no other backend takes its place";
	return remaining_count(d->remaining, &vip->key, b) > 0 ? "has open connections" : NULL;
}

struct harms {
	size_t n;
	/* The text names the first NAMED_MAX backends whose clients would fail after `vipctl forget`; NULL if none. */
	char *text;
};

static void add_harm(
	struct harms *to, const struct vip *vip, const struct vip_backend *b, const char *harm)
{
	AUTO_FREE char *before = NULL, *name = NULL;

	if (to->n++ >= NAMED_MAX)
		return;
	before = to->text;
	name = view_vip_short_text(vip);
	to->text = xasprintf("%s%s%s at port %u (%s)", str_or(before, ""), before ? ", " : "", name,
		b->port, harm);
}

/* Adds to `to` each backend on the node `n` whose clients would suffer if the node were forgotten. The table `t` may
 * be NULL. */
static void add_harms(const struct daemon *d, const struct vip_table *t,
	const struct overlay_node *n, struct harms *to)
{
	const struct why_input in = view_node(d, NULL);

	for (size_t i = 0; t && i < t->n_vips; i++) {
		const struct vip *vip = &t->vips[i];
		AUTO_STANDING struct standing *s = NULL;

		for (size_t k = 0; k < vip->n_backends; k++) {
			const char *harm;

			if (!addresses_include(
				    n->addresses, n->n_addresses, &vip->backends[k].agent))
				continue;
			s = s ?: standing_new_for_pool(&in, vip);
			harm = find_harm(d, vip, &vip->backends[k], &s->backends[k]);
			if (harm)
				add_harm(to, vip, &vip->backends[k], harm);
		}
	}
}

/* Returns why forgetting the node needs --force, or NULL if it does not. The caller frees the text. */
static char *find_risk(const struct daemon *d, const char *q, const struct overlay_node *n)
{
	const struct vip_table *t = d->intake.table;
	struct harms harms = {0};
	AUTO_FREE char *named = NULL, *more = NULL;

	if (!liveness_only_host_answers(n->status) || cluster_is_replaced(d->cluster, n))
		return NULL;
	if (!t || t->lacks & TABLE_SERVICES)
		return xasprintf("%s lives, and this node does not know yet what it serves; try "
				 "again in a few seconds, or add --force",
			q);
	add_harms(d, t, n, &harms);
	add_harms(d, t->pools, n, &harms);
	named = harms.text;
	if (!named)
		return NULL;
	more = harms.n > NAMED_MAX ? xasprintf(", and %zu more", harms.n - NAMED_MAX) : NULL;
	return xasprintf(
		"%s lives: the host answers, and still has backends for %s%s. Stop them or drain "
		"the node first; or add --force, which takes its services from their clients",
		q, named, str_or(more, ""));
}

/* Returns why the nodes that match `q` may not all be forgotten, or NULL if they may. The caller frees the text. */
static char *find_refusal(const struct daemon *d, const char *q, const struct overlay_node *nodes,
	size_t n, bool force)
{
	char id[ID_STRLEN], *risk = NULL;

	/* Different hosts can share the address `q`, such as that of a container bridge. */
	for (size_t i = 1; i < n; i++)
		if (!ip_addr_equal(&nodes[i].addresses[0], &nodes[0].addresses[0]))
			return xasprintf("%zu nodes have the address %s; name one by its id from "
					 "vipctl members",
				n, q);
	for (size_t i = 0; i < n; i++) {
		const char *why = find_objection(d, &nodes[i]);

		if (why && n == 1)
			return xasprintf("%s %s", q, why);
		if (why)
			return xasprintf("%zu nodes have the address %s, and %s %s. To forget only "
					 "an earlier id, name it as vipctl members does",
				n, q, format_id(nodes[i].id, id), why);
	}
	for (size_t i = 0; i < n && !force && !risk; i++)
		risk = find_risk(d, q, &nodes[i]);
	return risk;
}

static char *answer(const struct overlay_node *nodes, size_t n)
{
	json_object *o = json_object_new_object();
	json_object *ids = json_object_new_array();
	char id[ID_STRLEN];

	for (size_t i = 0; i < n; i++)
		put_append(ids, format_id(nodes[i].id, id));
	put_string(o, "id", format_id(nodes[0].id, id));
	json_object_object_add(o, "ids", ids);
	put_address(o, "address", &nodes[0].addresses[0]);
	return put_to_text(o);
}

/* Makes the cluster forget the nodes that match `q`, and returns the HTTP status. *ret_text is the JSON answer for
 * status 200, and otherwise the error message. The caller frees it. */
static unsigned int forget(struct daemon *d, const struct overlay_snapshot *s, const char *q,
	bool force, char **ret_text)
{
	const char *why = find_doubt(d, s);
	AUTO_FREE struct overlay_node *nodes = NULL;
	struct overlay_node remembered;
	size_t n;
	int r;

	if (why && !(s && force)) {
		*ret_text = xasprintf("this node cannot know whether %s is gone, because %s; run "
				      "the command on another node%s",
			q, why, s ? ", or add --force if you know it" : "");
		return 503;
	}
	nodes = find_nodes(s, q, why, &n);
	if (n == 0 && find_remembered(d, q, &remembered))
		*ARRAY_ADD(nodes, n) = remembered;
	if (n == 0) {
		*ret_text = xasprintf(
			"no node has the address or id %s; vipctl members lists the nodes", q);
		return 404;
	}
	*ret_text = find_refusal(d, q, nodes, n, force);
	if (*ret_text)
		return 409;
	r = forgetter_forget(d->forgetter, nodes, n);
	if (r < 0) {
		*ret_text = xasprintf("cannot tell the other nodes: %s", facts_error_text(r));
		return 503;
	}
	*ret_text = answer(nodes, n);
	return 200;
}

void view_forget(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	struct overlay_snapshot *s =
		cluster_ask(d->cluster, &(struct overlay_question){.describe_all = true});
	bool force = strcmp(str_or(control_argument(request, "force"), ""), "1") == 0;
	AUTO_FREE char *text = NULL;

	reply->status = forget(d, s, str_or(control_argument(request, "q"), ""), force, &text);
	reply->promised = reply->status == 200;
	if (reply->promised)
		view_answer_when_saved(d, control_promise(request), json_tokener_parse(text),
			facts_file(d->facts), NULL);
	else
		reply->body = put_error(text);
	overlay_snapshot_free(s);
}
