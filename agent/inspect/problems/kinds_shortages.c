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

#define NOT_REUSED "it does not reuse those of closed connections"
#define TOO_MANY_OPEN "too many connections are open"

/* Returns the name of the VIP at this place, or else the address and the port. */
static const char *peer_name(
	const struct daemon *d, struct problems *to, const struct service_key *peer)
{
	const struct vip *vip = vip_table_find(d->intake.table, peer);
	AUTO_FREE char *name = vip ? view_vip_short_text(vip) : NULL;
	char text[ENDPOINT_STRLEN];

	return problem_copy(to, name ? name : endpoint_format(&peer->address, peer->port, text));
}

static void add_own_ports(const struct daemon *d, struct problems *to, const struct port_use *use)
{
	const struct sysctl *lacking = sysctl_lacking_for_reuse();
	const char *name = peer_name(d, to, &use->peer);
	char text[ENDPOINT_STRLEN];
	struct problem *p = problem_add(to, name,
		"this node is running out of ports for new connections to %s: %s", name,
		lacking ? NOT_REUSED : TOO_MANY_OPEN);

	p->evidence =
		arena_printf(to->arena, "%zu of %zu local ports are taken toward %s", use->n_taken,
			use->n_ports, endpoint_format(&use->peer.address, use->peer.port, text));
	if (lacking)
		p->fix = arena_printf(to->arena,
			"have the client keep its connections open, or: sysctl -w %s=1 (and in "
			"/etc/sysctl.d/)",
			lacking->name);
}

static void add_client_ports(
	const struct daemon *d, struct problems *to, const struct short_client *c)
{
	const bool is_by_closed = 2 * c->n_closed >= c->n_taken;
	char address[IP_ADDR_STRLEN];
	struct problem *p;

	ip_addr_format(&c->address, address);
	p = problem_add(to, address,
		"the %s at %s is running out of ports for new connections to %s: %s",
		c->is_container ? "container" : "client", address, peer_name(d, to, &c->vip),
		is_by_closed ? NOT_REUSED : TOO_MANY_OPEN);
	p->evidence = arena_printf(to->arena,
		"about %zu of its %zu local ports are taken, %zu of them in TIME_WAIT", c->n_taken,
		c->n_ports, c->n_closed);
	if (is_by_closed && c->is_container)
		p->fix = "have it keep its connections open, or create it with --sysctl "
			 "net.ipv4.tcp_tw_reuse=1 (in Compose: sysctls); it does not inherit that "
			 "from the host";
	else if (is_by_closed)
		p->fix = "have it keep its connections open, or run there: sysctl -w "
			 "net.ipv4.tcp_tw_reuse=1";
}

static void find_ports(const struct daemon *d, struct problems *to)
{
	const struct protection_state *audits = protection_state(d->forwarding.protection);
	const struct short_clients others = source_ports_short(d->forwarding.source_ports);

	if (audits && audits->ports.n_taken)
		add_own_ports(d, to, &audits->ports);
	for (size_t i = 0; i < others.n; i++)
		add_client_ports(d, to, &others.list[i]);
}

const struct problem_kind kinds_of_shortages[] = {
	{"tracking-full", "conntrack", SEVERITY_ERROR,
		PROBLEM_FAILS | PROBLEM_TOLD | PROBLEM_SLOW | PROBLEM_HITS_VIPS, find_tracking,
		"the connection tracking table is full",
		"raise net.netfilter.nf_conntrack_max; vipctl doctor has the command"},
	{"ports-short", "ports", SEVERITY_WARNING, PROBLEM_TOLD | PROBLEM_HITS_VIPS, find_ports,
		"its clients are running out of source ports",
		"have the client use fewer connections, or widen its "
		"net.ipv4.ip_local_port_range"},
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
