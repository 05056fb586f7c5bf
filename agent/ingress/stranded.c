/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/stranded.h"

#include "agent/base/items.h"
#include "agent/ingress/pool/pools.h"

/* Returns whether this node reaches at most half of the cluster's hosts, of which the overlay lacks `n_missed`. Hosts
 * that have announced their shutdown, or were replaced, do not count. */
static bool is_in_minority(const struct stranded_input *in, size_t n_missed)
{
	const struct liveness *l = cluster_liveness(in->cluster);
	size_t n_reached = 1, n_lost = n_missed;

	if (cluster_off(in->cluster) || cluster_join_state(in->cluster) == JOIN_ALONE)
		return false;
	for (const struct overlay_node *n = NULL; (n = liveness_next(l, n));) {
		if (n->leaving || liveness_is_replaced(l, n))
			continue;
		if (n->status == GOSSIP_STATUS_DOWN)
			n_lost++;
		else
			n_reached++;
	}
	return liveness_get_self(l) != GOSSIP_SELF_WELL || n_lost >= n_reached;
}

/* Returns whether this node is in a minority, and remembers members that its overlay does not know. */
static bool misses_half(const struct stranded_input *in)
{
	size_t n_missed;

	if (cluster_has_lost_all(in->cluster))
		return !cluster_off(in->cluster);
	if (!cluster_awaits_missed(in->cluster))
		return false;
	(void)cluster_count_remembered(in->cluster, &n_missed);
	if (n_missed == 0)
		return false;
	/* The difference is the missed members that had announced their shutdown. */
	n_missed -= cluster_count_departed(in->cluster, true) -
		    cluster_count_departed(in->cluster, false);
	return n_missed > 0 && is_in_minority(in, n_missed);
}

/* Returns whether a peer (peers.h) that has sent a report is unreachable. */
static bool has_lost_peer(const struct stranded_input *in)
{
	const struct liveness *l = cluster_liveness(in->cluster);
	CLEANUP(reports_done) struct reports reports = pools_reports(in->facts);

	for (const struct node_report *r = reports.list; r && r < reports.list + reports.n; r++) {
		const struct overlay_node *n = peers_sender(l, r, in->role);

		if (n && (n->status == GOSSIP_STATUS_DOWN ||
				 liveness_get_self(l) != GOSSIP_SELF_WELL))
			return true;
	}
	return false;
}

void stranded_remember(const struct stranded_input *in, const struct reports *reports)
{
	if (!misses_half(in))
		peers_remember(in->peers, cluster_liveness(in->cluster), reports, in->role);
}

/* Returns whether a server on another host fails HAProxy's health check. */
static bool remote_server_fails(const struct stranded_input *in, const struct pool_faults *faults)
{
	FOR_ITEMS (server, faults->failing) {
		const char *text = json_object_get_string(server);
		struct ip_addr address;
		uint16_t port;

		if (endpoint_parse(text, &address, &port) < 0 || !node_owns(in->node, &address))
			return true;
	}
	return false;
}

static bool has_no_server(const struct pool_instance *pool)
{
	return pool->faults.all_down && !pool->has_raw_server;
}

bool stranded_is(const struct stranded_input *in, const struct pool_instance *pool)
{
	if (!has_no_server(pool) || !remote_server_fails(in, &pool->faults))
		return false;
	return stranded_is_apart(in, false) ||
	       (peers_are_missed(in->peers, cluster_liveness(in->cluster)) && misses_half(in));
}

bool stranded_is_apart(const struct stranded_input *in, bool presumes)
{
	return (presumes && cluster_has_lost_all(in->cluster)) ||
	       (is_in_minority(in, 0) && has_lost_peer(in));
}

/* Returns whether the group has a server that is switched on and believed to be reachable. A remote server that is
 * known only from saved state (`remembered`) does not count, because this vipd has not met its host since it
 * started. */
static bool has_usable_server(const struct stranded_input *in, const struct slot_group *g)
{
	for (const struct slot *s = g->slots; s && s < g->slots + g->n; s++)
		if (s->state == SLOT_READY && !s->away &&
			(!s->remembered || node_owns(in->node, &s->address)))
			return true;
	return false;
}

struct isolation stranded_isolation(const struct stranded_input *in,
	const struct pool_instance *pool, const struct slots *tasks)
{
	bool has_any = false, has_usable = false;
	size_t length = strlen(pool->name);

	for (const struct slot_group *g = tasks->groups; g && g < tasks->groups + tasks->n; g++)
		if (strncmp(g->name, pool->name, length) == 0 && g->name[length] == '.') {
			has_any |= g->n > 0;
			has_usable |= has_usable_server(in, g);
		}
	/* A lack of usable servers counts like a failed check, because HAProxy does not check a server that vipd has
	 * switched off for its dead host. */
	return (struct isolation){.is_apart = true,
		.lacks_servers = has_any && !has_usable,
		.has_raw_server = pool->has_raw_server,
		.servers_fail = has_no_server(pool) &&
				(!has_usable || remote_server_fails(in, &pool->faults))};
}
