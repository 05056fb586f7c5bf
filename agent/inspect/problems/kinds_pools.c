/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Detects problems with pools, the HAProxy load balancers. Every node can do that, because it has the reports of all
 * nodes that run a pool. */
#include "agent/base/arena.h"
#include "agent/ingress/instance.h"
#include "agent/ingress/labels/wish.h"
#include "agent/ingress/vips.h"
#include "agent/inspect/problems/problems.h"
#include "agent/inspect/sites/sites.h"

static size_t count_wanted(const struct pool_count *pool)
{
	return pool->count == POOL_COUNT_ALL ? 1 : (size_t)pool->count;
}

static void add_shortage(const struct daemon *d, struct problems *to, bool of_all)
{
	size_t n;
	const struct pool_count *pools = census_get(d->census, &n);

	for (const struct pool_count *p = pools; p && p < pools + n; p++) {
		AUTO_FREE char *failure = NULL;
		struct problem *problem;

		if (p->n_running >= count_wanted(p) || (p->n_running == 0) != of_all)
			continue;
		failure = census_failure(d->census, p);
		if (of_all)
			problem = problem_add(
				to, p->name, "no node runs pool %s (%s)", p->name, failure);
		else
			problem = problem_add(to, p->name, "only %zu of %zu nodes run pool %s (%s)",
				p->n_running, count_wanted(p), p->name, failure);
		problem->fix =
			arena_printf(to->arena, "vipctl pool status %s shows all nodes", p->name);
	}
}

static void find_not_running(const struct daemon *d, struct problems *to)
{
	add_shortage(d, to, true);
}

static void find_short(const struct daemon *d, struct problems *to)
{
	add_shortage(d, to, false);
}

static void find_outages(const struct daemon *d, struct problems *to)
{
	size_t n;
	const struct pool_count *pools = census_get(d->census, &n);

	for (size_t i = 0; i < n; i++) {
		AUTO_FREE char *outage = census_outage(d->census, &pools[i]);

		if (outage)
			problem_add(to, pools[i].name, "pool %s: %s", pools[i].name, outage);
	}
}

/* Returns "ADDRESS:PORT" of the unreachable server. If the address is not that of its host, as for a container, " on
 * HOST" follows. */
static const char *server_of(struct problems *to, const struct blocked_path *p)
{
	char endpoint[ENDPOINT_STRLEN], host[HOST_STRLEN];

	endpoint_format(&p->address, p->port, endpoint);
	if (ip_addr_equal(&p->address, &p->host))
		return problem_copy(to, endpoint);
	return arena_printf(
		to->arena, "%s on %s", endpoint, liveness_name(to->hosts, &p->host, 0, host));
}

static void find_unreached(const struct daemon *d, struct problems *to)
{
	size_t n;
	const struct blocked_path *paths = census_blocked_paths(d->census, &n);

	for (size_t i = 0; i < n;) {
		const struct ip_addr *balancer = &paths[i].balancer;
		char address[IP_ADDR_STRLEN];
		struct problem servers = {0}, *p;

		for (; i < n && ip_addr_equal(&paths[i].balancer, balancer); i++)
			problem_note(to, &servers, server_of(to, &paths[i]));
		ip_addr_format(balancer, address);
		p = problem_add(to, address, "HAProxy on %s cannot connect to %s",
			problem_name(to, address), problem_names(to, &servers));
		culprits_add(&p->culprits, &d->node, balancer);
	}
}

static void find_failing_here(const struct daemon *d, struct problems *to)
{
	size_t n;
	const struct pool_count *pools = census_get(d->census, &n);

	for (size_t i = 0; i < n; i++) {
		const char *name = pools[i].name;
		const char *error = report_pool(balancer_report(d->balancer), name).error;

		/* Skip the error that visitors cannot reach this node, which is reported as the problem
		 * "pool-address". */
		if (error && !str_equal(error, INSTANCE_OFFLINE))
			problem_add(to, name, "this node does not run pool %s as it should", name)
				->evidence = problem_copy(to, error);
	}
}

static void find_taken_stats(const struct daemon *d, struct problems *to)
{
	size_t n;
	const struct pool_count *pools = census_get(d->census, &n);

	for (size_t i = 0; i < n; i++) {
		const char *name = pools[i].name;
		int port = report_pool(balancer_report(d->balancer), name).taken_stats_port;

		if (port)
			problem_add(to, name, "pool %s on this node " POOL_STATS_TAKEN, name, port);
	}
}

static void find_addresses(const struct daemon *d, struct problems *to)
{
	const struct node_report *report = balancer_report(d->balancer);
	json_object *pools = report ? report->pools : NULL;

	if (!pools)
		return;
	json_object_object_foreach(pools, name, said)
	{
		const struct pool_report p = pool_report_read(said);

		for (size_t i = 0; i < POOL_N_ADDRESSES; i++) {
			const struct address_report *a = &p.addresses[i];

			if (!a->error)
				continue;
			problem_add(to, name,
				a->holds.family ? "this node has the %s of pool %s, but %s"
						: "this node cannot get the %s of pool %s: %s",
				pool_address_names[i], name, a->error);
			break; /* Report at most one address for each pool. */
		}
	}
}

static void find_certificates(const struct daemon *d, struct problems *to)
{
	size_t n;
	const struct pool_count *pools = census_get(d->census, &n);

	for (size_t i = 0; i < n; i++) {
		const char *error = census_certificates(d->census, &pools[i]);
		struct problem *p;

		if (!error)
			continue;
		p = problem_add(to, pools[i].name,
			"pool %s gets no new certificate, and uses the old or the self-signed one",
			pools[i].name);
		p->evidence = problem_copy(to, error);
		sites_blame_failed_orders(d->sites, pools[i].name, &p->culprits);
	}
}

static void add_own_certificates(struct problems *to, const char *pool, json_object *all)
{
	if (!all)
		return;
	json_object_object_foreach(all, object, why)
	{
		problem_add(to, problem_copy(to, object), "pool %s: %s: %s", pool, object,
			json_object_get_string(why));
	}
}

static void find_own_certificates(const struct daemon *d, struct problems *to, enum pool_fault kind)
{
	const struct node_report *report = balancer_report(d->balancer);
	json_object *pools = report ? report->pools : NULL;

	if (!pools)
		return;
	json_object_object_foreach(pools, name, said)
	{
		const struct pool_faults faults = pool_report_read(said).faults;

		add_own_certificates(
			to, name, kind == POOL_FAULT_UNFIT ? faults.unfit : faults.expiring);
	}
}

static void find_unfit(const struct daemon *d, struct problems *to)
{
	find_own_certificates(d, to, POOL_FAULT_UNFIT);
}

static void find_expiring(const struct daemon *d, struct problems *to)
{
	find_own_certificates(d, to, POOL_FAULT_EXPIRING);
}

bool problems_pools_publish(const struct daemon *d, unsigned int kind)
{
	size_t n;
	const struct pool *const *pools = selection_pools(d->selection, &n);

	for (size_t i = 0; i < n; i++)
		if (vips_are_published_by(pools[i]) & kind)
			return true;
	return false;
}

static void find_hosts_without_pool(const struct daemon *d, struct problems *to)
{
	struct host_routes routes;
	struct problem group = {0};

	if (problems_pools_publish(d, VIPS_OF_HOST) || !problems_tally(d, to)->has_hosts)
		return;
	routes = vips_routes(d->intake.table, VIPS_OF_HOST, &ROUTER_POLICY_DEFAULT);
	for (size_t i = 0; i < routes.n; i++)
		if (!wish_is_upgrade(routes.list[i].route))
			problem_note(to, &group,
				arena_strndup(to->arena, routes.list[i].route,
					strcspn(routes.list[i].route, "/")));
	vips_routes_done(&routes);
	problem_add_group(to, &group, "host name has no pool that serves it",
		"host names have no pool that serves them");
}

#define RENEW "put a valid one with its key into /etc/vipd/secrets on that node; vipd then loads it"

const struct problem_kind kinds_of_pools[] = {
	{"pool-not-running", "pools", SEVERITY_ERROR, PROBLEM_FAILS | PROBLEM_ANYWHERE,
		find_not_running, "no node runs a pool", "vipctl pool status NAME"},
	{"pool-short", "pools", SEVERITY_WARNING, PROBLEM_ANYWHERE, find_short,
		"too few nodes run a pool", "vipctl pool status NAME"},
	{"pool-backend-down", "pools", SEVERITY_WARNING, PROBLEM_ANYWHERE, find_outages,
		"a backend of a pool has no server that works",
		"vipctl why URL, with a URL of that backend, names what is missing"},
	{"pool-server-unreached", "pools", SEVERITY_WARNING, PROBLEM_ANYWHERE, find_unreached,
		"HAProxy cannot connect to a server that seems to work",
		"look for a firewall between the two hosts, and at the server's load"},
	{"pool-failing", "pools", SEVERITY_WARNING, PROBLEM_TOLD, find_failing_here,
		"it does not run a pool as it should",
		"vipctl pool status NAME; systemctl status vipd-ingress; journalctl -u "
		"vipd-ingress"},
	{"pool-stats-port", "pools", SEVERITY_NOTE, 0, find_taken_stats,
		"a pool runs without its port for statistics",
		"if you need the port, free it; the pool opens it at its next change"},
	{"pool-address", "pools", SEVERITY_WARNING, PROBLEM_TOLD, find_addresses,
		"it cannot get an address of a pool", "vipctl pool status NAME"},
	{"certificate-failing", "pools", SEVERITY_WARNING, PROBLEM_ANYWHERE, find_certificates,
		"a pool gets no new certificate",
		"if the authority names a time, wait, or name a certificate of your own in the "
		"pool. Else check that the pool's "
		"nodes reach acme_directory, and that the host name leads to their port 80; then: "
		"vipctl pool renew HOST"},
	{"certificate-unfit", "pools", SEVERITY_ERROR, PROBLEM_TOLD, find_unfit,
		"a certificate of your own is missing, expired or wrong", RENEW},
	{"certificate-expiring", "pools", SEVERITY_WARNING, PROBLEM_TOLD, find_expiring,
		"a certificate of your own expires soon", RENEW},
	{"host-without-pool", "pools", SEVERITY_WARNING, PROBLEM_ANYWHERE, find_hosts_without_pool,
		"no pool serves a host name",
		"vipctl pool create --labels, or give a pool \"haproxyGroups\": [\"external\"]"},
	{0},
};
