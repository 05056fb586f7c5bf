/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/ports/reports.h"

#include <errno.h>

#include "agent/base/strset.h"

#define HASH_FUNCTION STRSET_UTHASH
#include <uthash.h>

struct node_report {
	UT_hash_handle hh;
	uint64_t node;
	struct ports ports;
};

static struct node_report *find(const struct port_reports *r, uint64_t node)
{
	struct node_report *report;

	HASH_FIND(hh, r->by_node, &node, sizeof(node), report);
	return report;
}

static void drop(struct port_reports *r, struct node_report *report)
{
	HASH_DEL(r->by_node, report);
	ports_done(&report->ports);
	free(report);
}

void port_reports_done(struct port_reports *r)
{
	struct node_report *report, *next;

	HASH_ITER (hh, r->by_node, report, next)
		drop(r, report);
}

int port_reports_set(struct port_reports *r, uint64_t node, const uint8_t *bytes, size_t n)
{
	struct node_report *report = find(r, node);
	struct ports ports;

	if (n > 0 && ports_decode(bytes, n, &ports) < 0)
		return -EINVAL;
	if (report)
		drop(r, report);
	if (n == 0)
		return 0;
	report = xcalloc(1, sizeof(*report));
	report->node = node;
	report->ports = ports;
	HASH_ADD(hh, r->by_node, node, sizeof(node), report);
	return 0;
}

const struct ports *port_reports_find_current(const struct port_reports *r,
	const struct liveness *liveness, const struct ip_addr *address)
{
	const struct overlay_node *n = liveness_find(liveness, address);
	/*
	 * While this node is cut off from the cluster it declares no other node dead, so their status "up" proves
	 * nothing.
	 */
	bool linked = n && n->status == GOSSIP_STATUS_UP &&
		      liveness_get_self(liveness) != GOSSIP_SELF_CUT_OFF;
	const struct node_report *report = linked ? find(r, n->id) : NULL;

	return report && report->ports.life >= n->incarnation ? &report->ports : NULL;
}
