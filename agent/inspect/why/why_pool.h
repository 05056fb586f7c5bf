/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What the nodes of a pool report about one of its backends, for `why` on an application and on a URL. */
#include "agent/cluster/liveness.h"
#include "agent/inspect/findings.h"

/* What people call the node of an instance. Returns buf, or a static text. */
const char *why_instance_host(
	const struct liveness *l, json_object *instance, char buf[static HOST_STRLEN]);

struct pool_question {
	const struct liveness *hosts;
	json_object *instances; /* of the pool, as in GET /v1/pools */
	const char *backend;    /* "web", or "/my/app:0" */
	bool own_port;          /* the application's matters */
	struct ip_addr node;    /* that the client connects to; AF_UNSPEC: any */
};

/* Adds a step for each node where clients fail. That is an error, unless the client can have another node. */
void why_check_balancers(struct findings *steps, const struct pool_question *q);
