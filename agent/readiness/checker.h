/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Keeps a `struct readiness` up to date: with what this node's kernel says about its own backends (and tells that to
 * the other nodes), with the reports of the other nodes, and with probes of backends that no node reports.
 */
#include <systemd/sd-event.h>

#include "agent/cluster/cluster.h"
#include "agent/cluster/facts/facts.h"
#include "agent/readiness/ports/listeners.h"
#include "agent/readiness/readiness.h"
#include "ipvs/traffic.h"

/* The key of the document (ports.h). */
#define CHECKER_DOCUMENT "ports"

struct checker;

/* What the health check of a service on this node says. It counts while the port listens. */
struct backend_check {
	uint32_t task; /* listener_task() */
	uint16_t port;
	uint8_t protocol;
	bool known; /* false: the report leaves it out, so the backend keeps its state */
	bool healthy;
	bool unclear;   /* as in struct port_word */
	uint64_t since; /* us since 1970 */
};

/* What this node knows of a task of Mesos beside its ports. */
struct own_task {
	uint32_t id; /* listener_task() */
	enum agent_word word;
	bool before_boot; /* so a port that vipd cannot see is closed */
};

struct checker_handler {
	/* Weights may have to change; see readiness_take_changed(). `since` is when vipd learned the first change.
	 * Never called from within the functions below. */
	void (*changed)(void *userdata, nsec_t since);
	void *userdata;
};

/* All but the handler must outlive it. */
struct checker *checker_new(sd_event *loop, struct cluster *cluster, struct facts *facts,
	const struct node *node, const char *state_dir, const struct checker_handler *handler);
struct checker *checker_free(struct checker *c); /* takes NULL; returns NULL */

/* As reach_list(). */
const struct unreachable *checker_unreachable(const struct checker *c, size_t *ret_n);

void checker_set_table(struct checker *c, const struct readiness_table *table);
/* What the kernel holds, with its connections. If there are many backends to probe, only those of VIPs in use are. */
void checker_set_kernel(struct checker *c, const struct kernel_state *have);
/* As reach_counted(). */
void checker_set_traffic(struct checker *c, const struct traffic_table *before,
	const struct traffic_table *now, const struct kernel_state *ours);
/* This node's settings; at first all zero. With EJECT_NO it does not look for backends that listen and fail. */
void checker_set_options(struct checker *c, struct judge_options options);
/* What is drained has changed; see readiness_set_maintenance(). */
void checker_set_maintenance(struct checker *c, const struct maintenance *m);
/* As readiness_roles_changed(). */
void checker_roles_changed(struct checker *c);
/* Of all services that have a check. Copied. */
void checker_set_checks(struct checker *c, const struct backend_check *list, size_t n);
/* Sorted by id. Copied. */
void checker_set_tasks(struct checker *c, const struct own_task *list, size_t n);
/* The table's services, whose framework is `zone`, follow the targets of their ports (struct listener). changed() is called
 * from the loop when checker_listeners() may have changed. */
void checker_follow_own(
	struct checker *c, const char *zone, void (*changed)(void *userdata), void *userdata);
/* Without vipd's rules for their answers, a container's neighbours reach it only through the proxy at its published
 * port. With `keep`, services do not go past a TCP socket that may be one. */
void checker_keep_proxies(struct checker *c, bool keep);
/* Where this node should send in place of one of its ports; all zero: nothing is known. False: it is not checked yet. */
bool checker_find_target(const struct checker *c, const struct service_key *port, struct service_key *ret);
/* This node's addresses have changed. */
void checker_node_moved(struct checker *c);

/* What the settings mean for judge_vip(). */
struct judge_options checker_judge_options(const struct config *config);

/* The families (NETCONF_*) in which this node sends to a container of its own instead of its published port. */
unsigned int checker_container_families(const struct checker *c);

struct readiness *checker_readiness(struct checker *c);
const struct listeners *checker_listeners(const struct checker *c);
