/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/balancer_state.h"

void balancer_arm(struct balancer *b, nsec_t when)
{
	uint64_t usec = when / NSEC_PER_USEC, armed = 0;
	int on = SD_EVENT_OFF;

	sd_event_source_get_enabled(b->timer, &on);
	sd_event_source_get_time(b->timer, &armed);
	if (when == UINT64_MAX || (on != SD_EVENT_OFF && armed <= usec))
		return;
	sd_event_source_set_time(b->timer, usec);
	sd_event_source_set_enabled(b->timer, SD_EVENT_ONESHOT);
}

struct pool_instance *balancer_add(struct balancer *b, const char *name)
{
	b->instances = xrealloc(b->instances, b->n + 1, sizeof(*b->instances));
	b->instances[b->n] = (struct pool_instance){.name = xstrdup(name)};
	return &b->instances[b->n++];
}

const char *balancer_role(const struct config *c)
{
	if (strcmp(c->ingress_role, "auto") != 0)
		return c->ingress_role;
	if (c->ingress_public || access("/etc/mesosphere/roles/slave_public", F_OK) == 0)
		return POOL_PUBLIC;
	return "*";
}

struct stranded_input balancer_stranded_input(const struct balancer *b)
{
	return (struct stranded_input){
		b->cluster, b->facts, b->node, balancer_role(b->config), b->peers};
}

enum sight balancer_sight(const struct balancer *b)
{
	enum gossip_self self = liveness_get_self(cluster_liveness(b->cluster));

	if (cluster_off(b->cluster) || (self == GOSSIP_SELF_WELL && !b->settles_at))
		return SIGHT_CLEAR;
	return self == GOSSIP_SELF_CUT_OFF ? SIGHT_ALONE : SIGHT_NONE;
}

bool balancer_can_judge(const struct balancer *b)
{
	return balancer_sight(b) == SIGHT_CLEAR;
}

bool balancer_is_drained(const struct balancer *b)
{
	const struct vip_backend any = {.agent = *node_main_address(b->node), .task = ""};

	return readiness_drained(checker_readiness(b->checker), &any) != NULL;
}

bool balancer_is_ready(const struct balancer *b)
{
	return balancer_can_judge(b) && pulse_state(b->pulse) != PROXY_LATE;
}

uint64_t balancer_clients_since(const struct balancer *b, const struct pool_instance *i)
{
	uint64_t first = addresses_clients_since(b->addresses, &i->address);
	uint64_t second = addresses_clients_since(b->addresses, &i->address6);

	return !first || (second && second < first) ? second : first;
}

char *balancer_hindrance(const struct balancer *b, const struct pool_instance *i)
{
	enum uplink_state uplink = uplinks_state(b->uplinks, &i->address);
	const char *interface = uplinks_name(b->uplinks, &i->address);

	if (i->holder.restraint == RESTRAINT_OUTDATED)
		return xasprintf("it runs no address_command, because it has heard no member for "
				 "longer than forget_after. Run vipctl join - there; or, if it "
				 "is the last host: stop vipd, remove %s/members, and start vipd",
			b->config->state_dir);
	if (uplink == UPLINK_NO_CARRIER)
		return xasprintf("its interface %s has no carrier; check the cable and the switch",
			interface);
	if (uplink == UPLINK_SILENT && i->holder.is_offline)
		return xasprintf("its gateway on %s does not answer, unlike another node's; check "
				 "the switch and the routes",
			interface);
	if (i->holder.restraint == RESTRAINT_STRANDED)
		return xstrdup("it reaches at most half of the cluster, and no server of the pool; "
			       "repair its network, or start a server that it reaches");
	if (i->holder.is_walled_off)
		return xstrdup("its HAProxy has reached no server while another node's did; check "
			       "the firewalls");
	return NULL;
}
