/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The main consumer of the table: this node's kernel. Makes the wanted state (desired.h), brings the kernel there
 * (reconcile.h), and keeps it there.
 */
#include "agent/cluster/cluster.h"
#include "agent/kernel/cause.h"
#include "agent/kernel/containers/namespaces.h"
#include "agent/kernel/dcos_routes.h"
#include "agent/kernel/desired.h"
#include "agent/kernel/fallback.h"
#include "agent/kernel/former.h"
#include "agent/kernel/ipsec.h"
#include "agent/kernel/lingering.h"
#include "agent/kernel/collisions/protection.h"
#include "agent/kernel/reconcile.h"
#include "agent/kernel/source_ports.h"
#include "agent/readiness/checker.h"
#include "agent/table/consumer.h"

struct forwarding_handler {
	/* Addresses that no VIP may have, beside agents; sorted; freed by the caller. */
	struct ip_addr *(*reserved)(void *userdata, size_t *ret_n);
	/* `desired` is new, and will be programmed now. `seen`: when vipd learned the cause. */
	void (*decided)(void *userdata, enum event_cause cause, nsec_t seen, nsec_t now);
	/* As in struct reconcile_handler. */
	void (*step)(void *userdata, const struct step *step, int error, bool repair);
	void (*settled)(void *userdata);
	/* The rules were checked. Other programs have changed them `n_repairs` times so far. */
	void (*rules_checked)(void *userdata, uint64_t n_repairs);
	void *userdata;
};

/* Others may read it; only forwarding.c changes it. */
struct forwarding {
	sd_event *loop;
	const struct config *config;
	const struct node *node;
	struct cluster *cluster;
	struct checker *checker;
	struct forwarding_handler handler;
	const struct vip_table *table; /* in force; NULL until the first one */
	struct kernel_state *inherited; /* leftovers.h; NULL: nothing */
	struct lingering *lingering;
	struct state_file *names_file;
	struct former former;
	struct fallbacks fallbacks; /* opened before forwarding_init() */
	size_t n_reserved;
	struct ip_addr *reserved; /* as the handler has said last */
	struct desired *desired;
	uint64_t lingered; /* the lingering_version() that it has */
	struct families families;
	/* While the kernel refuses routes because the node lacks its address: those with a barrier (former.h); sorted. Their names
	 * resolve, because at a boot the link may itself wait for names, as with wg-quick. */
	size_t n_waiting;
	struct ip_addr *waiting;
	uint64_t n_hidings; /* how often those, or the hidden addresses, have changed */
	struct dcos_routes dcos_routes; /* They are read only while the kernel is not as vipd wants it. */
	bool stale; /* `desired` lacks some change */
	bool moved; /* this node's addresses have changed: program the next table in any case */
	struct drains *drains;
	struct state_file *drains_file;
	struct ramps *ramps;
	nsec_t ramps_due;
	struct auditor *auditor;
	struct counters *counters; /* NULL: there is no kernel */
	struct reconcile *reconcile;
	struct ruleset *ruleset;       /* NULL: the operator wants no rules */
	struct protection *protection; /* NULL: there is no kernel */
	struct half_closed *half_closed; /* likewise */
	struct stale_udp *stale_udp;     /* likewise */
	struct source_ports *source_ports; /* likewise */
	struct namespaces *namespaces; /* NULL: the operator wants none */
	bool surrounded;               /* link, sets and rules were made: VIPs may appear */
	struct ipsec ipsec;
	bool paused;                   /* by a flush: nothing is programmed */
	bool has_resumed;              /* see ruleset_resume() */
	bool stopping;                 /* the last audits end while the rest is freed */
	sd_event_source *drain_tick, *ramp_tick, *glance_tick, *linger_tick;
	nsec_t last_glance_cost;
	sd_event_source *netconf; /* hears when IP forwarding is switched, or an interface comes; may be NULL */
};

/* Opens the kernel and reads it. Everything except the handler must outlive it. 0 or a negative errno (logged). */
int forwarding_init(struct forwarding *f, sd_event *loop, const struct config *config,
	const struct node *node, struct cluster *cluster, struct checker *checker,
	const struct forwarding_handler *handler);
/* Applies the sysctls, and opens `ruleset` and the other parts. It writes no rules yet. */
void forwarding_open(struct forwarding *f);
/* Then this makes link, sets and rules, and from then on programs tables. */
void forwarding_start(struct forwarding *f);
/* Leaves the kernel as it is. */
void forwarding_done(struct forwarding *f);

/* Fits struct consumer. */
void forwarding_take(void *forwarding, const struct table_change *change);
void forwarding_reload(void *forwarding);
/* Something other than the table has changed that the wanted state depends on. */
void forwarding_update(struct forwarding *f, enum event_cause cause, nsec_t since);
void forwarding_node_changed(struct forwarding *f);
/* As ruleset_set_pools(), but at once. */
void forwarding_set_pools(struct forwarding *f, struct ip_addr *addresses, size_t n);
/* As protection_set_servers(). */
void forwarding_set_servers(void *forwarding, struct service_key *servers, size_t n);
/* Repairs what others have changed. */
void forwarding_audit(struct forwarding *f);
/* Removes everything that vipd has made from the kernel, and programs nothing until the next forwarding_resume() or
 * forwarding_reload(). 0 or a negative errno. */
[[nodiscard]] int forwarding_flush(struct forwarding *f);
void forwarding_resume(struct forwarding *f);
/* Removes a VIP with this address. False if that is not possible. */
bool forwarding_evict(struct forwarding *f, const struct ip_addr *address);
/* The addresses of VIPs that are wanted, complete in the kernel or waiting, and not hidden; sorted. Caller frees. */
struct ip_addr *forwarding_reachable(const struct forwarding *f, size_t *ret_n);
/* Changes whenever those may have changed. 0: VIPs are not programmed at all. */
uint64_t forwarding_version(const struct forwarding *f);

/* Different on each node, and the same after a restart. */
uint64_t forwarding_seed(const struct node *n);
/* The work of a flush. A vipd that does nothing else has no `ruleset`. */
[[nodiscard]] int flush_kernel(struct reconcile *reconcile, struct ruleset *ruleset);
