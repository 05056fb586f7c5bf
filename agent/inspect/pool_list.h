/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A snapshot of all pools, each with the reports of the nodes that have it. GET /v1/pools prints the list, and `vipctl
 * why` follows requests through it. The list owns all its data, so it stays valid while the daemon goes on.
 */
#include "agent/ingress/pool/pool.h"
#include "agent/ingress/pool/report.h"

struct daemon;

/* The result of a test connection from this node to a port of a pool. */
enum port_test {
	PORT_TEST_NONE, /* The port was not tested, or this node could not send the test. */
	PORT_TEST_ACCEPTED,
	PORT_TEST_REFUSED,
	PORT_TEST_TIMED_OUT,
};

/* One pool on one node. */
struct listed_instance {
	struct pool_report report;
	/* The node's own address, and the one by which outside clients know it, as the node has written them. */
	char *address_text, *external_text;
	/* The two texts as addresses. The family is AF_UNSPEC if a text is empty or malformed. */
	struct ip_addr address, external;
	bool silent; /* This node does not hear the other one, so the report may be out of date. */
	enum port_test port_test; /* Only `vipctl why URL` tests a port. */
};

struct listed_pool {
	struct pool *pool;
	uint64_t version;
	/* The number of nodes that can run the pool: they are up, have its role, and are not drained. */
	size_t n_nodes;
	size_t n_instances, n_lost;
	struct listed_instance *instances;
	char **lost; /* The addresses of the nodes whose update to this version was lost. */
};

struct pool_list {
	size_t n;
	struct listed_pool *pools;
};

/* NOLINTBEGIN(bugprone-macro-parentheses): the first argument is declared */
#define FOR_INSTANCES(instance, listed)                                    \
	for (const struct listed_instance *instance = (listed)->instances; \
		instance && instance < (listed)->instances + (listed)->n_instances; instance++)
/* NOLINTEND(bugprone-macro-parentheses) */

/* Returns the pools sorted by name, with their instances sorted by address. Free the list with pool_list_done(). */
struct pool_list pool_list_get(const struct daemon *d);
void pool_list_done(struct pool_list *l);

/* Appends a pool, and takes ownership of it. The result is valid until the next call. */
struct listed_pool *pool_list_add(struct pool_list *l, struct pool *pool, uint64_t version);
/* Appends an instance with copies of the arguments. `report` is one pool's object of a node's report. The result is
 * valid until the next call. It is NULL if `report` is NULL or cannot be copied. */
struct listed_instance *listed_pool_add(
	struct listed_pool *p, json_object *report, const char *address, const char *external);

/* Returns whether `address` is the own or the external address of the instance's node. AF_UNSPEC never matches. */
bool listed_instance_is_at(const struct listed_instance *instance, const struct ip_addr *address);
/* Returns whether `address` is an address of the pool that the instance's node holds. AF_UNSPEC never matches. */
bool listed_instance_holds(const struct listed_instance *instance, const struct ip_addr *address);
