/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Detects problems with this node's kernel, and with the network namespaces of its containers. */
#include "agent/base/arena.h"
#include "agent/inspect/problems/problems.h"
#include "agent/kernel/sysctl.h"
#include "ipvs/route.h"

static void find_flushed(const struct daemon *d, struct problems *to)
{
	if (d->forwarding.paused)
		problem_add(to, NULL,
			"vipctl flush has removed all VIPs from this node; vipctl resume brings "
			"them back");
}

static void find_refused(const struct daemon *d, struct problems *to)
{
	const struct reconcile_stats *s = reconcile_stats(d->forwarding.reconcile);

	/* Each route that DC/OS's load balancer has to a VIP makes the kernel refuse one command. Those refusals are
	 * reported as the problem "dcos-active", so only further refusals count here. */
	if (s->n_failing > d->forwarding.dcos_routes.n)
		problem_add(to, NULL, "the kernel refuses %zu command%s: %s", s->n_failing,
			s->n_failing == 1 ? "" : "s", s->failing);
}

static void find_conflicts(const struct daemon *d, struct problems *to)
{
	size_t n;
	const struct service_key *list = reconcile_conflicts(d->forwarding.reconcile, &n);
	char text[ENDPOINT_STRLEN];
	struct problem group = {0};

	for (size_t i = 0; i < n; i++)
		if (!dcos_routes_have(&d->forwarding.dcos_routes, &list[i].address))
			problem_note(
				to, &group, endpoint_format(&list[i].address, list[i].port, text));
	problem_add_group(to, &group, "VIP needs an IPVS service that another program has made",
		"VIPs need IPVS services that another program has made");
}

static void find_rules(const struct daemon *d, struct problems *to)
{
	const struct ruleset *rules = d->forwarding.ruleset;

	if (rules && ruleset_stats(rules)->error)
		problem_add(to, NULL, "vipd's rules are missing: %s", ruleset_stats(rules)->error);
}

static void find_blocked(const struct daemon *d, struct problems *to)
{
	unsigned int blocked =
		d->forwarding.ruleset ? ruleset_stats(d->forwarding.ruleset)->blocked : 0;
	const char *families = "IPv4 and IPv6";

	if (blocked == NETCONF_IPV4)
		families = "IPv4";
	else if (blocked == NETCONF_IPV6)
		families = "IPv6";
	if (blocked)
		problem_add(to, NULL,
			"this host's firewall drops connections from containers to VIPs of %s",
			families);
}

static void find_sysctls(const struct daemon *d, struct problems *to)
{
	for (size_t i = 0; d->config->sysctls && !d->config->observe && i < n_sysctls; i++) {
		const struct sysctl *s = &sysctls[i];
		int value = sysctl_read(s);
		struct problem *p;

		if (value < 0 || value == s->value ||
			(s->if_masquerade && d->config->masquerade == MASQUERADE_NO))
			continue;
		p = problem_add(to, s->name, "%s should be %d: %s", s->name, s->value, s->reason);
		p->evidence = arena_printf(to->arena, "%s = %d", s->name, value);
		p->fix = arena_printf(to->arena, "sysctl -w %s=%d", s->name, s->value);
	}
}

static void find_idle_timeout(const struct daemon *d, struct problems *to)
{
	uint32_t now, wanted = idle_timeout_seconds(d->config->idle_timeout);
	struct problem *p;

	if (d->config->observe || !d->config->idle_timeout || kernel_read_idle_timeout(&now) < 0 ||
		now >= wanted)
		return;
	p = problem_add(to, NULL,
		"another program has lowered the timeout of IPVS: TCP connections that are idle "
		"for %u s are reset",
		now);
	p->evidence = arena_printf(
		to->arena, "ipvsadm -L --timeout: tcp %u; idle_timeout = %us", now, wanted);
	p->fix = arena_printf(to->arena,
		"ipvsadm --set %u 0 0, and find out who has changed it (keepalived, kube-proxy, a "
		"script)",
		wanted);
}

static void note_namespace(
	struct problems *to, struct problem *group, const char *name, const char *why)
{
	problem_note(to, group, name);
	if (!group->evidence)
		group->evidence = arena_printf(to->arena, "%s: %s", name, str_or(why, "?"));
}

static void find_namespaces(const struct daemon *d, struct problems *to)
{
	struct namespaces *all = d->forwarding.namespaces;
	struct namespace_view *views;
	const struct registry_file *files;
	struct problem group = {0};
	size_t n;

	if (!all)
		return;
	files = registry_files(namespaces_registry(all), &n);
	for (size_t i = 0; i < n; i++)
		if (files[i].problem)
			note_namespace(to, &group, files[i].name, files[i].problem);
	if (namespaces_stats(all).n_by_state[NAMESPACE_FAILING]) {
		n = namespaces_list(all, &views);
		for (size_t i = 0; i < n; i++)
			if (views[i].state == NAMESPACE_FAILING)
				note_namespace(to, &group, views[i].name, views[i].problem);
		namespace_views_free(views, n);
	}
	problem_add_group(to, &group, "namespace of containers cannot be programmed",
		"namespaces of containers cannot be programmed");
}

/* Reports if the setting `close_public`, the interface that vipd's firewall rules should close, names the cluster's own
 * interface, or none that exists. route_link_index() also accepts an interface's alternative names, but firewall rules do
 * not, so the name is converted back and compared. */
static void find_wrong_public(const struct daemon *d, struct problems *to)
{
	const char *link = d->config->close_public.link;
	char name[IF_NAMESIZE];

	if (!*link)
		return;
	if (strcmp(link, d->node.link) == 0)
		problem_add(to, NULL,
			"close_public names %s, but the cluster uses that link, so it stays open",
			link);
	else if (!if_indextoname(route_link_index(link), name) || strcmp(name, link) != 0)
		problem_add(to, NULL, "close_public names %s, but no link has that name", link);
}

/* close_public is on by default, so only a host with a public link has a problem. */
static void find_open_public(const struct daemon *d, struct problems *to)
{
	const struct ruleset *rules = d->forwarding.ruleset;

	if (d->config->close_public.on && *d->node.public_link && rules &&
		!ruleset_uses_nftables(rules))
		problem_add(to, NULL,
			"close_public does not close %s, because nftables does not work here",
			d->node.public_link);
}

const struct problem_kind kinds_of_kernel[] = {
	{"flushed", "kernel", SEVERITY_ERROR, PROBLEM_FAILS | PROBLEM_TOLD, find_flushed,
		"vipctl flush has removed all VIPs", "vipctl resume"},
	{"kernel-refuses", "kernel", SEVERITY_ERROR, PROBLEM_FAILS | PROBLEM_TOLD, find_refused,
		"the kernel refuses commands",
		"vipctl diff lists what is missing; vipd's log says why each was refused"},
	{"kernel-conflict", "kernel", SEVERITY_ERROR, PROBLEM_FAILS | PROBLEM_TOLD, find_conflicts,
		"another program has made the IPVS service of a VIP",
		"remove the other service (ipvsadm -D -t ADDRESS:PORT), or give the VIP another "
		"address"},
	{"rules-missing", "rules", SEVERITY_WARNING, PROBLEM_TOLD, find_rules,
		"vipd's rules are missing",
		"check that nftables or iptables works (nft list ruleset), or set rules = no if "
		"there are no containers"},
	{"public-link", "rules", SEVERITY_WARNING, PROBLEM_TOLD, find_wrong_public,
		"close_public names a wrong link",
		"name the outer link in vipd.conf as ip -brief link shows it, and restart vipd"},
	{"public-open", "rules", SEVERITY_WARNING, PROBLEM_TOLD, find_open_public,
		"close_public closes nothing without nftables",
		"boot Linux 4.18 or later with the module nf_tables; or close the link with your "
		"firewall, and set close_public = no"},
	{"containers-blocked", "rules", SEVERITY_WARNING, PROBLEM_TOLD, find_blocked,
		"the host's firewall drops connections from containers to VIPs",
		"accept them as incoming connections (docs/operate/hosts.md, Firewalls)"},
	{"sysctl", "sysctls", SEVERITY_WARNING, PROBLEM_TOLD | PROBLEM_SLOW, find_sysctls,
		"a setting of the kernel was changed", "vipctl doctor has the command"},
	{"idle-timeout", "idle", SEVERITY_WARNING, PROBLEM_TOLD | PROBLEM_SLOW, find_idle_timeout,
		"another program has lowered the timeout of IPVS", "vipctl doctor has the command"},
	{"container-failing", "containers", SEVERITY_WARNING, PROBLEM_TOLD, find_namespaces,
		"a container's namespace cannot be programmed", "vipctl namespaces lists them all"},
	{0},
};

static void find_lost_link(const struct daemon *d, struct problems *to)
{
	AUTO_FREE char *trouble = node_link_trouble(&d->node);

	if (trouble && (!*d->node.link || d->node.is_link_off))
		problem_add(to, NULL, "%s", trouble);
}

/* Returns why clients come to this node's spare IPv6 address, or NULL if none do. */
static const char *find_spare_user(const struct daemon *d, struct problems *to)
{
	const struct offered_list *own = services_own(d->intake.services);
	const struct liveness *l = cluster_liveness(d->cluster);

	if (!own->is_address6_spare || !own->n)
		return NULL;
	for (size_t i = 0; i < own->n; i++)
		if (own->list[i].state != OFFERED_MISTAKEN && offered_needs_ipv6(&own->list[i]))
			return own->list[i].vip;
	for (const struct overlay_node *n = NULL; (n = liveness_next(l, n));) {
		char host[HOST_STRLEN];

		if (n->status == GOSSIP_STATUS_UP && n->addresses[0].family == AF_INET6)
			return problem_copy(to, liveness_name(l, n->addresses, 0, host));
	}
	return NULL;
}

static void find_public_ipv6(const struct daemon *d, struct problems *to)
{
	const char *user = find_spare_user(d, to);
	char address[IP_ADDR_STRLEN];

	if (user)
		problem_add(to, NULL,
			"%s has only IPv6, so clients come to the public address %s (see "
			"node_address6)",
			user, ip_addr_format(&d->node.address6, address));
}

/* A lost network link has its own table so that it can be listed first: it causes many of the other problems. */
const struct problem_kind kinds_of_link[] = {
	{"link-lost", "link", SEVERITY_ERROR, PROBLEM_FAILS, find_lost_link,
		"the link to the cluster is down", NODE_LINK_FIX},
	{"public-ipv6", "link", SEVERITY_NOTE, PROBLEM_NO_EVENT, find_public_ipv6,
		"clients come to a public IPv6 address",
		"set node_address6 in vipd.conf: to a private address, or to this one if its path "
		"is safe"},
	{0},
};
