/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/instance.h"

#include <stdio.h>

#include "agent/ingress/vips.h"

/* A pool's version that HAProxy has refused is not tried again for this time, because each try can stop all ports of
 * the node for a moment. A newer version is tried at once. */
#define REFUSAL_BACKOFF (600 * NSEC_PER_SEC)

static void free_policy(struct router_policy *p)
{
	free((char *)p->entry_points);
	free((char *)p->middlewares);
	free((char *)p->hosts);
}

void instance_done(struct pool_instance *i)
{
	free(i->name);
	free(i->text);
	free(i->next);
	free(i->error);
	free(i->hosts);
	free(i->vips);
	free(i->logins);
	free_policy(&i->routers);
	free(i->refusal);
	json_object_put(i->ports);
	pool_faults_done(&i->faults);
	json_object_put(i->sites);
	json_object_put(i->copies);
}

static char *copy_of(const char *text)
{
	return text ? xstrdup(text) : NULL;
}

static struct router_policy copy_policy(const struct router_policy *p)
{
	struct router_policy copy = *p;

	copy.entry_points = copy_of(p->entry_points);
	copy.middlewares = copy_of(p->middlewares);
	copy.hosts = copy_of(p->hosts);
	return copy;
}

static char *list_logins(const struct pool *p)
{
	char *text;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	for (size_t k = 0; k < p->haproxy->n_backends; k++)
		if (p->haproxy->backends[k].auth)
			fprintf(out, "\n%s\n", p->haproxy->backends[k].name);
	fclose(out);
	return text;
}

void instance_take_vips(struct pool_instance *i, const struct pool *p)
{
	instance_set(&i->vips, vips_of_pool(p));
	i->publishes = vips_are_published_by(p);
	free_policy(&i->routers);
	i->routers = copy_policy(&p->routers);
	instance_set(&i->logins, list_logins(p));
}

bool instance_has_login(const struct pool_instance *i, const char *backend)
{
	AUTO_FREE char *line = xasprintf("\n%s\n", backend);

	return i->logins && strstr(i->logins, line);
}

struct pool_instance instance_copy(const struct pool_instance *i)
{
	return (struct pool_instance){.name = xstrdup(i->name),
		.text = copy_of(i->text),
		.next = copy_of(i->next),
		.vips = copy_of(i->vips),
		.logins = copy_of(i->logins),
		.publishes = i->publishes,
		.routers = copy_policy(&i->routers),
		.relieved = i->relieved,
		.stranded = i->stranded,
		.proven = i->proven,
		.awaits_others = i->awaits_others,
		.await_until = i->await_until,
		.awaits_tasks_since = i->awaits_tasks_since,
		.version = i->version,
		.next_version = i->next_version,
		.error = i->next ? NULL : copy_of(i->error),
		.refusal = now_ns() < i->refused_at + REFUSAL_BACKOFF ? copy_of(i->refusal) : NULL,
		.refused_at = i->refused_at,
		.held_back = i->stays_back,
		.failed_at = i->failed_at,
		.address = i->address,
		.address6 = i->address6,
		.served = i->served,
		.served6 = i->served6,
		.holder = i->holder,
		.unreached = i->unreached,
		.leave_at = i->leave_at};
}

bool instance_serves_at(const struct served_at *served, const struct ip_addr *address)
{
	return address->family && ip_addr_equal(&served->address, address) &&
	       !served->lacks_primary_port;
}

static const char *error_of(const struct pool_instance *i, enum proxy_state proxy)
{
	if (proxy == PROXY_HANGS)
		return INSTANCE_HANGS;
	if (i->error || proxy >= PROXY_ENDED)
		return str_or(i->error, INSTANCE_ABSENT);
	return i->text && holder_ranks_offline(&i->holder) ? INSTANCE_OFFLINE : NULL;
}

/* Returns how well this node serves the pool. If another program has a port that the pool's next version needs, that
 * counts only once this version has been tried and has failed. A taken port that should lead to a database's primary
 * counts until a try shows that the port is free or not needed. */
enum serving instance_serving(const struct pool_instance *i, enum proxy_state proxy)
{
	return pool_rules_serving((struct own_pool){.proxy = proxy,
		.has_address = i->address.family,
		.in_force = i->text && !i->leave_at,
		.at_address = ip_addr_equal(&i->served.address, &i->address),
		.has_error = error_of(i, proxy),
		.is_offline = holder_ranks_offline(&i->holder),
		.lacks_port = i->served.lacks_port && i->next && i->error,
		.lacks_primary_port = i->served.lacks_primary_port});
}

struct pool_report instance_report(const struct pool_instance *i, enum proxy_state proxy)
{
	struct pool_report p = {.serving = instance_serving(i, proxy),
		.has_next = i->next != NULL,
		.next = i->next_version,
		.error = error_of(i, proxy),
		.offline = holder_ranks_offline(&i->holder),
		.copies = i->copies,
		.faults = i->faults,
		.sites = i->sites,
		.other_sites_valid = i->other_sites_valid,
		.old_processes = i->n_old_processes};

	if (i->leave_at)
		p.state = POOL_STATE_LEAVES;
	if (i->text) {
		p.version = i->version;
		p.ports = i->ports;
		p.taken_stats_port = i->taken_stats_port;
	}
	return p;
}
