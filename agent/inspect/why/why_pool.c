/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/why/why_pool.h"

#include "agent/base/items.h"
#include "agent/base/util.h"
#include "agent/ingress/pool/report.h"
#include "agent/inspect/sites/verdict.h"

const char *why_instance_host(
	const struct liveness *l, json_object *instance, char buf[static HOST_STRLEN])
{
	struct ip_addr a;

	return ip_addr_parse(get_text(instance, "address", ""), &a) == 0
		       ? liveness_name(l, &a, 0, buf)
		       : "a node";
}

static const char *fault_of(json_object *instance, const char *kind, const struct pool_question *q)
{
	return get_text(json_object_object_get(instance, kind), q->backend, NULL);
}

static bool is_meant(json_object *instance, const struct ip_addr *node)
{
	static const char *const keys[] = {"address", "external", "holds", "holds6"};
	struct ip_addr a;

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (ip_addr_parse(get_text(instance, keys[i], ""), &a) == 0 &&
			ip_addr_equal(&a, node))
			return true;
	return false;
}

static void check_instance(struct findings *steps, const struct pool_question *q,
	json_object *instance, enum severity s)
{
	char host[HOST_STRLEN];
	const char *node = why_instance_host(q->hosts, instance, host);
	const char *down = fault_of(instance, "down", q), *closed = fault_of(instance, "closed", q);
	const struct pool_report report = pool_report_read(instance);
	const char *lack = pool_report_lack(&report, q->authority);

	if (closed && q->needs_own_port)
		findings_add(steps, SEVERITY_ERROR, NULL,
			"free the port, or give the application another one",
			"HAProxy on %s cannot open %s", node, closed);
	if (down && lack)
		findings_add(steps, s, NULL, SITE_FIX_AUTHORITY,
			"HAProxy on %s cannot verify the servers without /etc/vipd/secrets%s: %s",
			node, strchrnul(q->authority, '/'), lack);
	else if (down)
		findings_add(steps, s, NULL,
			"check the target's name and port, and that this node can reach it",
			"HAProxy on %s has no working server for %s: %s", node, q->backend, down);
	else if (fault_of(instance, "unchecked", q))
		findings_add(steps, s, NULL, "ask again in a moment",
			"HAProxy on %s has not checked the servers of %s yet", node, q->backend);
	else if (json_object_object_get(instance, "incomplete"))
		findings_add(steps, SEVERITY_WARNING, NULL, "see vipctl pool status NAME",
			"HAProxy on %s has more faults than its node can report", node);
}

void why_check_balancers(struct findings *steps, const struct pool_question *q)
{
	size_t n_well = 0;

	FOR_ITEMS (instance, q->instances)
		n_well += pool_report_read(instance).state == POOL_STATE_RUNS &&
			  !fault_of(instance, "down", q) && !fault_of(instance, "unchecked", q);
	FOR_ITEMS (instance, q->instances)
		if (pool_report_read(instance).state == POOL_STATE_RUNS)
			check_instance(steps, q, instance,
				n_well && !is_meant(instance, &q->node) ? SEVERITY_WARNING
									: SEVERITY_ERROR);
}
