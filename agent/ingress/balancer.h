/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This node's load balancer: runs the pools that are placed here (pool/rules.h) on its HAProxy (haproxy.h), and tells the
 * others what it runs. A node takes part if the folder `ingress_dir` exists, which the package vipd-ingress makes.
 *
 * HAProxy is a process of its own that goes on while vipd restarts. What it takes time to do, a thread does.
 */
#include "agent/cluster/cluster.h"
#include "agent/ingress/haproxy/haproxy.h"
#include "agent/ingress/haproxy/statistics.h"
#include "agent/ingress/pool/pools.h"
#include "agent/readiness/checker.h"
#include "agent/table/consumer.h"

struct acme;
struct balancer;

/* Called before HAProxy connects to these servers. They are sorted, and the callee frees them. */
typedef void (*balancer_servers_fn)(void *userdata, struct service_key *servers, size_t n);

/* All that it is handed must outlive it. 0 or a negative errno. */
int balancer_new(sd_event *loop, const struct config *config, const struct node *node,
	struct cluster *cluster, struct facts *facts, struct checker *checker,
	const struct statistics *statistics, balancer_servers_fn on_servers, void *userdata,
	struct balancer **ret);
/* HAProxy goes on. Takes NULL; returns NULL. */
struct balancer *balancer_free(struct balancer *b);

/* Fits struct consumer: the table has the tasks that pools select. */
void balancer_take(void *balancer, const struct table_change *change);
/* It may be known of other tasks than before that they take connections. */
void balancer_look(struct balancer *b);
/* Returns whether HAProxy has all changes so far. `b` may be NULL. */
bool balancer_is_in_step(const struct balancer *b);

/* What this node says of itself; NULL: it runs no load balancer. Valid until the loop goes on. */
const struct node_report *balancer_report(const struct balancer *b);
/* Whether this node has the address of some pool. */
bool balancer_holds_address(const struct balancer *b);
/* Whether a pool without an address is on its way out, so that a load balancer in front may still send its clients here. */
bool balancer_hands_over(const struct balancer *b);
/* What gets the certificates of this node's pools (acme.h); NULL: nothing does. */
const struct acme *balancer_acme(const struct balancer *b);
/* Returns the groups of the sites in which a task has a `slow_factor`, or NULL. Valid until the loop goes on. */
const struct slots *balancer_slowed(const struct balancer *b);
/* How often vipd has reloaded HAProxy since its own start. */
uint64_t balancer_reloads(const struct balancer *b, enum reload_reason reason);
