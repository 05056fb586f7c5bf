/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The ports that containers publish at the node's address, or at all addresses (0.0.0.0 or ::). */
#include "agent/base/util.h"
#include "ipvs/model.h"

struct host_ports {
	size_t n_chosen, n_others;
	/* The ports that Docker itself has chosen for containers with vipd's labels. */
	struct service_key *chosen;
	struct service_key *others;
	bool is_partial; /* An answer from Docker is missing, so there may be other ports by now. */
};

static inline bool host_port_is_everywhere(const struct service_key *port)
{
	return ip_addr_equal(&port->address, &(struct ip_addr){port->address.family});
}

static inline void host_ports_done(struct host_ports *p)
{
	free(p->chosen);
	free(p->others);
}
