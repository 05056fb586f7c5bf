/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* How many nodes run each pool, for those who look often: documents are read again only when something has changed. */
#include "agent/ingress/balancer.h"

struct pool_count {
	char *name;
	int count;        /* how many nodes should run it */
	size_t n_others;  /* that run it */
	size_t n_running; /* the same with this node */
	char *certificates; /* why another node gets no new one: "example.com: ..."; NULL: no problem */
	char *outage;       /* the same for a backend that is down */
	char *failure;      /* the same for a node that cannot run it */
	char *absence;      /* "host2 is down", of another node with its role */
	json_object *server_errors; /* This list has a sentence for each server with recent 5xx at another node. */
	struct ip_addr holder; /* another node that has its first address; AF_UNSPEC: none */
	char *role;
	struct ip_addr address, address6; /* its own; AF_UNSPEC: none */
};

/* HAProxy on the node `balancer` gets no connection to a server on `host` (haproxy/unreached.h). */
struct blocked_path {
	struct ip_addr balancer, host, address;
	uint16_t port;
};

struct census;

/* All that it is handed must outlive it. */
struct census *census_new(
	struct cluster *cluster, struct facts *facts, const struct balancer *balancer);
struct census *census_free(struct census *c); /* takes NULL; returns NULL */
/* All pools, sorted by name. Valid until the next call. */
const struct pool_count *census_get(struct census *c, size_t *ret_n);
/* Which host of this pool gets no new certificate, and why, whichever node has ordered it; NULL: no problem. */
const char *census_certificates(const struct census *c, const struct pool_count *pool);
/* Why a node does not run this pool, or what a node needs to run it; one line. Caller frees. */
char *census_failure(const struct census *c, const struct pool_count *pool);
/* A backend of this pool that has no working server on some node, and why; NULL: there is none. Caller frees. */
char *census_outage(const struct census *c, const struct pool_count *pool);
/* Returns a sentence for each server of this pool with recent 5xx, at whichever node. The caller releases the list. */
json_object *census_server_errors(const struct census *c, const struct pool_count *pool);
/* Whether this node has that address. */
bool census_holds(const struct census *c, const struct pool_count *pool);
/* Returns the blocked paths of this node and of all that are up, grouped by balancer. The list is valid until the next call. */
const struct blocked_path *census_blocked_paths(struct census *c, size_t *ret_n);
