/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/stopped.h"

#include <pwd.h>

#include "agent/base/array.h"
#include "ipvs/netconf.h"
#include "ipvs/nft_rules.h"

static bool is_own_container(const struct node *node, const struct vip_backend *b)
{
	return node_owns(node, &b->agent) && !node_owns(node, &b->local_address) &&
	       !ip_addr_equal(&b->address, &b->local_address);
}

static bool is_chosen(const struct host_ports *ports, const struct service_key *port)
{
	for (const struct service_key *c = ports->chosen; c && c < ports->chosen + ports->n_chosen;
		c++)
		if (c->port == port->port && c->protocol == port->protocol)
			return true;
	return false;
}

void stopped_leave_rules(struct ruleset *ruleset, const struct node *node,
	const struct vip_table *table, const struct host_ports *ports)
{
	AUTO_FREE struct service_key *backends = NULL;
	AUTO_FREE struct ip_addr *vips = NULL;
	size_t n_backends = 0, n_vips = 0;
	const struct passwd *haproxy;
	int last_port;

	for (size_t i = 0; ruleset && table && i < table->n_vips; i++) {
		const struct vip *vip = &table->vips[i];

		for (size_t k = 0; k < vip->n_backends; k++) {
			const struct vip_backend *b = &vip->backends[k];
			const struct service_key published = {
				b->address, b->port, vip->key.protocol};

			if (!is_own_container(node, b))
				continue;
			*ARRAY_ADD(vips, n_vips) = vip->key.address;
			*ARRAY_ADD(backends, n_backends) = (struct service_key){
				b->local_address, b->local_port, vip->key.protocol};
			if (is_chosen(ports, &published))
				*ARRAY_ADD(backends, n_backends) = published;
		}
	}
	last_port = n_vips ? netconf_last_port() : 0;
	if (last_port <= 0)
		return;
	haproxy = getpwnam("haproxy");
	ruleset_stop(
		ruleset, &(struct nft_stopped){{n_vips, n_backends, vips, backends},
				 haproxy ? haproxy->pw_uid : (uid_t)-1, (uint32_t)last_port + 1});
}
