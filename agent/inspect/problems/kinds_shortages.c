/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Detects resources that this host has run out of. These problems are listed early, because a shortage can make
 * healthy servers look faulty. */
#include "agent/base/arena.h"
#include "agent/base/shortage.h"
#include "agent/inspect/problems/problems.h"
#include "agent/inspect/standing/why_input.h"
#include "agent/kernel/sysctl.h"

/* The conntrack table counts as full from this level on. Entries expire all the time, so a table that drops
 * connections is seldom seen at 100 %. */
#define FULL_PERCENT 97

static void add_shortage(struct problems *to, enum shortage kind)
{
	AUTO_FREE char *text = shortage_get(kind);

	if (text)
		problem_add(to, NULL, "vipd cannot %s", text);
}

static void find_tasks(const struct daemon *d, struct problems *to)
{
	add_shortage(to, SHORTAGE_TASKS);
}

static void find_disk(const struct daemon *d, struct problems *to)
{
	add_shortage(to, SHORTAGE_DISK);
}

static void find_tracking(const struct daemon *d, struct problems *to)
{
	long long n = sysctl_read(&sysctl_n_tracked), max = sysctl_read(&sysctl_max_tracked);
	struct problem *p;

	if (max <= 0 || n * 100 < max * FULL_PERCENT)
		return;
	p = problem_add(to, NULL,
		"the connection tracking table is full, so this host drops new connections");
	p->evidence = arena_printf(
		to->arena, "%s = %lld of nf_conntrack_max = %lld", sysctl_n_tracked.name, n, max);
	p->fix = arena_printf(to->arena,
		"sysctl -w %s=%lld (and in /etc/sysctl.d/), or find out who opens so many "
		"connections: conntrack -L",
		sysctl_max_tracked.name, 2 * (n > max ? n : max));
}

static void find_ports(const struct daemon *d, struct problems *to)
{
	const struct protection *audits = d->forwarding.protection;
	const struct port_use *use = audits ? &protection_state(audits)->ports : NULL;
	char text[ENDPOINT_STRLEN];
	AUTO_FREE char *name = NULL;
	const struct vip *vip;

	if (!use || !use->n_taken)
		return;
	endpoint_format(&use->peer.address, use->peer.port, text);
	vip = vip_table_find(d->intake.table, &use->peer);
	name = vip ? view_vip_short_text(vip) : xstrdup(text);
	problem_add(to, name, "this node is running out of ports for new connections to %s", name)
		->evidence = arena_printf(to->arena, "%zu of %zu local ports are taken toward %s",
		use->n_taken, use->n_ports, text);
}

const struct problem_kind kinds_of_shortages[] = {
	{"tracking-full", "conntrack", SEVERITY_ERROR,
		PROBLEM_FAILS | PROBLEM_TOLD | PROBLEM_SLOW | PROBLEM_HITS_VIPS, find_tracking,
		"the connection tracking table is full",
		"raise net.netfilter.nf_conntrack_max; vipctl doctor has the command"},
	{"ports-short", "ports", SEVERITY_WARNING, PROBLEM_TOLD | PROBLEM_HITS_VIPS, find_ports,
		"its clients are running out of source ports",
		"have the client keep its connections open; until then: sysctl -w "
		"net.ipv4.tcp_tw_reuse=1"},
	{"vipd-starved", "vipd", SEVERITY_WARNING, PROBLEM_TOLD | PROBLEM_HITS_VIPS, find_tasks,
		"vipd cannot start a process or open a socket",
		"the host or vipd's unit is out of processes, memory or descriptors: see systemctl "
		"status vipd, and systemd-cgtop. Until then, health checks keep their last "
		"results"},
	{"pool-unwritable", "pools", SEVERITY_WARNING, PROBLEM_TOLD, find_disk,
		"vipd cannot write HAProxy's files to the disk",
		"check that the disk has room and can be written (df, dmesg). Until then, pools "
		"follow their backends, but their updates wait"},
	{0},
};
