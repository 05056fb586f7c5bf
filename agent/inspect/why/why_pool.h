/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module tells `vipctl why` what the nodes of a pool report about one of the pool's
 * backends. An instance is one node's report about the pool.
 *
 * A pool is a load balancer for outside clients: a part of HAProxy's configuration that some nodes run.
 */
#include "agent/cluster/liveness.h"
#include "agent/inspect/findings.h"
#include "agent/inspect/pool_list.h"

/* Returns the name of the instance's node, or else its address. The result is `buf` or a static
 * text. */
const char *why_instance_host(const struct liveness *l, const struct listed_instance *instance,
	char buf[static HOST_STRLEN]);

struct pool_question {
	const struct liveness *hosts;
	const struct listed_pool *pool;
	const char *backend; /* The backend has a name like "web" or "/my/app:0". */
	/* If this is set, HAProxy must also have opened the application's own port. */
	bool needs_own_port;
	struct ip_addr node;   /* The client connects to this address. AF_UNSPEC means any node. */
	const char *authority; /* This file has the CA of the backend's servers. It may be NULL. */
};

/* Adds a step to the explanation for each node where clients fail. The step is an error, or a
 * warning if the client can use another node. */
void why_check_balancers(struct findings *steps, const struct pool_question *q);
