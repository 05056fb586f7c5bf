/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * `struct why_input` is the state of this node as a value. Whether a VIP works (standing.h) and the answers of `vipctl
 * why` are computed from it, so their tests need no daemon. The table is the list of all VIPs with their backends.
 */
#include <json-c/json.h>

#include "agent/cluster/liveness.h"
#include "agent/dns/dns.h"
#include "agent/inspect/gone.h"
#include "agent/inspect/left_out.h"
#include "agent/inspect/pool_list.h"
#include "agent/kernel/collisions/protection.h"
#include "agent/kernel/dcos_routes.h"
#include "agent/kernel/desired.h"
#include "agent/kernel/reconcile.h"
#include "agent/primary/keeper.h"
#include "agent/readiness/ports/listeners.h"
#include "agent/sources/mesos/feed.h"
#include "agent/sources/services/services.h"

struct daemon;
struct sites;

struct why_input {
	/* The query is what the user asks `why` about. It can be a VIP ("redis.marathon", with
	 * or without port and suffix, or "1.2.3.4:80"), a backend ("10.0.0.5:31000"), the
	 * address of several backends, or the beginning of a task's id. */
	const char *query;
	/* These figures are about reading from Mesos. They are NULL without masters. */
	const struct feed_stats *source;
	json_object *problems; /* This is the result of problems_to_json(), or NULL. */
	/* The setting `services_zone`, such as "vip.internal", with which the DNS names of services end. It may be
	 * NULL. */
	const char *zone;
	/* The user asks at the control socket, and so may see the output of health checks. */
	bool trusted;
	/* With `from_file`, Mesos' state is read from a file. With `emptying_held`, the last state would remove all
	 * VIPs, and vipd waits for a second one that says the same. */
	bool from_file, emptying_held;
	bool without_mesos; /* The node does not use Mesos, so no answer mentions it. */
	/* This node gets its table from the vipd beside the leading master, and so has no
	 * document of Mesos itself. */
	bool followed;
	/* The table comes from this address. AF_UNSPEC means that it is unknown. */
	struct ip_addr publisher;
	/* At this time, a master or the publisher has last shown that the tasks are current. */
	nsec_t confirmed;
	const struct vip_table *table; /* The table is NULL until the first one is built. */
	/* Names get their addresses from these ranges. All zeros means names_default_range(). */
	struct address_range range4, range6;
	/* These Mesos tasks and labels are not in the table, each with its reason. */
	struct left_out left_out;
	struct pool_list pools; /* The list is empty if the pools are unknown. */
	/* This says how well each host name and port of the load balancers works. It is NULL if that is unknown. */
	struct sites *sites;
	/* This node's HAProxy gives less to some servers of these sites (balancer_slowed()). It may be NULL. */
	const struct slots *slowed;
	const struct gone *gone;
	const struct node *node;
	/* These say whether node->address and node->address6 can be used as source addresses. */
	enum source_state source_state, source_state6;
	/* This is what the kernel should contain, or NULL if that is not computed yet. */
	const struct desired *desired;
	const struct ramps *ramps; /* This knows which backends are slow. It may be NULL. */
	/* This pairs the IPv4 and IPv6 VIPs of each name in `table`. NULL means no pairs. */
	const struct families *families;
	/* The hosts' health is sorted by address. A host that is not listed is up. */
	const struct node_health *healths;
	size_t n_healths;
	const struct readiness *readiness; /* This has the states of the backends in `table`. */
	/* The services give the results of health checks. NULL means that these are unknown. */
	const struct services *services;
	/* This knows which server is the primary of each database. It may be NULL. */
	const struct keeper *primaries;
	/* This says which backends of this node listen. It is NULL if they are not watched. */
	const struct listeners *own_ports;
	/* This says which nodes are up, as far as gossip knows. It is NULL if gossip is off. */
	const struct liveness *liveness;
	const struct drains *drains;
	/* `paused` is set after `vipctl flush`. `surrounded` is set once vipd has made the
	 * interface, sets and rules that VIPs need. */
	bool paused, surrounded;
	const struct reconcile_stats *kernel;
	const struct service_key *conflicts;
	size_t n_conflicts;
	const struct dcos_routes *dcos_routes; /* NULL means that dcos-l4lb has no routes. */
	/* `have` is what the kernel contains. If reading it has failed, it is NULL, and `error`
	 * has the errno. */
	const struct kernel_state *have;
	int error;
	bool in_step; /* `have` is known to contain all that `desired` wants. */
	nsec_t audit_interval;
	/* The state of vipd's firewall rules is NULL if no rules are wanted. */
	const struct firewall_stats *firewall;
	/* This says which VIPs' connections could collide. It is NULL if vipd programs no
	 * kernel. */
	const struct protection_state *protection;
	/* Each entry of sysctls[] has its value from sysctl_read() here. The array is NULL if
	 * vipd does not manage the sysctls. */
	const int *sysctl_values;
	bool masquerade; /* The setting `masquerade` is yes or auto. */
	/* vipd answers DNS queries at these sockets. */
	const struct dns_listener_view *listeners;
	size_t n_listeners;
	bool gave_subsets; /* A caught look-up has got only some SRV records, and no sign of that. */
	nsec_t now;
};

/* Returns what people call the VIP, such as "redis.marathon.l4lb.thisdcos.directory:6379" or
 * "1.2.3.4:5000". The caller frees it. */
char *view_vip_text(const struct vip *vip);
/* Works like view_vip_text(), but omits the suffix that all names share: "redis.marathon:6379". */
char *view_vip_short_text(const struct vip *vip);
/* Fills the fields that standing_new() needs from the running daemon. `have` is a fresh reading
 * of the kernel; with NULL, vipd's own record of the kernel is used. */
struct why_input view_node(const struct daemon *d, const struct kernel_state *have);
