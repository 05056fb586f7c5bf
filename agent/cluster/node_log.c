/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/node_log.h"

#include <stdio.h>

#include "agent/base/log.h"

/* Changes of nodes that are logged by name per second. Of the others the log has only the number. */
#define LOGGED_PER_SECOND 10

/* Counts a change, and returns whether to log it by name. */
static bool may_log(struct node_log *log)
{
	nsec_t second = now_ns() / NSEC_PER_SEC;

	if (second != log->second) {
		if (log->n_changes > LOGGED_PER_SECOND)
			log_notice("overlay: %zu more changes of nodes within that second",
				log->n_changes - LOGGED_PER_SECOND);
		log->second = second;
		log->n_changes = 0;
	}
	return ++log->n_changes <= LOGGED_PER_SECOND;
}

/* "10.0.0.1", or "10.0.0.1 (id ...)" if another node has that address, too: an old id of the same machine. */
#define NODE_STRLEN (IP_ADDR_STRLEN + 24)

static const char *name_node(
	const struct liveness *l, const struct overlay_node *n, char buf[static NODE_STRLEN])
{
	const struct overlay_node *other;
	char address[IP_ADDR_STRLEN];

	if (!n || !n->n_addresses)
		return "?";
	ip_addr_format(&n->addresses[0], address);
	other = liveness_find(l, &n->addresses[0]);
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
	const struct liveness *l, const struct overlay_node *n, const char *name, nsec_t since)
{
	const struct node_health *h = n->n_addresses ? liveness_health(l, &n->addresses[0]) : NULL;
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
static void log_down(
	const struct liveness *l, const struct overlay_node *n, const char *name, uint64_t own_id)
{
	char buf[NODE_STRLEN];
	const char *accuser =
		n->accuser == own_id ? "this node" : name_node(l, liveness_get(l, n->accuser), buf);

	log_notice("overlay: node %s is down: no answer from its vipd and its host%s%s, for %.2f s",
		name, n->accuser ? ", tested by " : "", n->accuser ? accuser : "",
		seconds_since(n->missed ? n->missed : n->silent));
}

void node_log_status(
	struct node_log *log, const struct overlay_node *n, nsec_t since, uint64_t own_id)
{
	const struct liveness *l = log->liveness;
	char buf[NODE_STRLEN];
	const char *name, *status = gossip_status_name(n->status);

	if (!may_log(log))
		return;
	name = name_node(l, n, buf);
	if (n->status == GOSSIP_STATUS_DOWN && n->leaving)
		log_notice(
			"overlay: node %s has shut down%s", name, n->for_good ? " for good" : "");
	else if (liveness_is_earlier_id(l, n))
		log_notice("overlay: node %s is %s: a later id has its address", name, status);
	else if (n->status == GOSSIP_STATUS_DOWN && !n->left)
		log_down(l, n, name, own_id);
	else if (liveness_only_host_answers(n->status) && !n->leaving)
		log_notice("overlay: node %s is %s: vipd %s, %s", name, status,
			n->status == GOSSIP_STATUS_AGENTLESS ? "does not run" : "does not answer",
			liveness_host_text(n));
	else if (n->status == GOSSIP_STATUS_UP && since)
		log_up_again(l, n, name, since);
	else
		log_notice("overlay: node %s is %s", name, status);
}

void node_log_left(struct node_log *log, const struct overlay_node *n)
{
	char buf[NODE_STRLEN];

	if (n->status == GOSSIP_STATUS_DOWN && may_log(log))
		log_notice("overlay: node %s has left: only its own vipd brings its services back",
			name_node(log->liveness, n, buf));
}

void node_log_forgotten(struct node_log *log, uint64_t id)
{
	const struct overlay_node *n = liveness_get(log->liveness, id);
	char buf[NODE_STRLEN];

	if (n && !n->for_good && may_log(log))
		log_notice(
			"overlay: node %s is no member any more", name_node(log->liveness, n, buf));
}
