/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A pool is stranded if it can serve nobody on this node, and may work on the other side of a split. Its health URL then fails.
 * It does not for servers that fail everywhere: a load balancer would only be slow to come back.
 */
#include <json-c/json.h>

#include "agent/cluster/cluster.h"
#include "agent/cluster/facts/facts.h"

struct stranded_input {
	struct cluster *cluster;
	const struct facts *facts;
	const struct node *node;
	const char *role; /* of this node */
};

/* `faults`: the pool's, as from faults_find(); NULL: not known. */
bool stranded_is(const struct stranded_input *in, json_object *faults);
