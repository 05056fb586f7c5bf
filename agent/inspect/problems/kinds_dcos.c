/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Detects conflicts between vipd and dcos-net, the network daemon of DC/OS, which keeps running on the same node. */
#include <unistd.h>

#include "agent/base/arena.h"
#include "agent/base/dcos.h"
#include "agent/dns/dcos_names.h"
#include "agent/inspect/problems/problems.h"

static void find_active(const struct daemon *d, struct problems *to)
{
	size_t n = d->forwarding.dcos_routes.n;
	struct problem *p;

	if (!n || d->forwarding.paused)
		return;
	p = problem_add(to, NULL,
		"dcos-l4lb is active on this node, and overwrites vipd's work: run vipd-migrate "
		"take");
	p->evidence = arena_printf(to->arena,
		"its link " DCOS_L4LB_LINK " has %zu of the routes to VIPs; "
		"an upgrade or a reconfiguration of DC/OS starts it again",
		n);
}

static void find_unfinished(const struct daemon *d, struct problems *to)
{
	struct problem *p;

	if (!d->config->observe || access(DCOS_OFF_SWITCH, F_OK) < 0)
		return;
	p = problem_add(to, NULL,
		"neither dcos-l4lb nor vipd follows the tasks: run vipd-migrate take, or back");
	p->evidence = "vipd runs with kernel = none, and " DCOS_OFF_SWITCH " turns dcos-l4lb off";
}

static void find_other_answers(const struct daemon *d, struct problems *to)
{
	char theirs[IP_ADDR_STRLEN], ours[IP_ADDR_STRLEN];
	const struct name_difference *list;
	struct problem group = {0};
	size_t n;

	if (!d->intake.table || d->config->source_kind == SOURCE_NONE)
		return;
	list = dcos_names_update(d->dcos_names, d->intake.table, &n);
	if (!n)
		return;
	for (size_t i = 0; i < n; i++)
		problem_note(to, &group, list[i].name);
	group.evidence = arena_printf(to->arena,
		"this node's resolver gives %s the address %s, and vipd has %s", list->name,
		ip_addr_format(&list->answer, theirs), ip_addr_format(&list->vip.address, ours));
	problem_add_group(to, &group, "name resolves to another address than its VIP has",
		"names resolve to other addresses than their VIPs have");
}

const struct problem_kind kinds_of_dcos[] = {
	{"dcos-active", "kernel", SEVERITY_WARNING, PROBLEM_TOLD, find_active,
		"dcos-l4lb is active beside vipd", DCOS_ACTIVE_FIX},
	{"dcos-unfinished", "kernel", SEVERITY_WARNING, PROBLEM_TOLD, find_unfinished,
		"the move from dcos-l4lb is not finished",
		"vipd-migrate take, or vipd-migrate back (docs/start/migration.md)"},
	{"name-differs", "names", SEVERITY_WARNING, PROBLEM_TOLD, find_other_answers,
		"a name resolves to another address than its VIP has", DCOS_ADDRESS_FIX},
	{0},
};
