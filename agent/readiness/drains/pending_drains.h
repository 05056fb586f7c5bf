/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A pending drain is an operator's order to drain a node whose vipd does not answer. Each is a document of the whole
 * cluster, which all nodes keep on their disks until that vipd has taken it over, or an operator undrains.
 * Its text is:
 *
 *	NODE AGENT LINE
 *
 * NODE is the id of the node, or 0 if the overlay knows none at the address AGENT. LINE is the drain, in the format of
 * maintenance.h.
 *
 * A drain that the node has taken over can be ended only while its vipd runs.
 *
 * A drained node or backend gets no new connections. A document is a value with a key, which gossip copies to all
 * nodes.
 */
#include "agent/cluster/facts/facts.h"
#include "agent/readiness/drains/maintenance.h"

bool pending_drains_is_key(const char *key);
/* Stores a pending drain for the node that `order->proxy` names. It replaces an earlier one for the same node or
 * backend. Returns 0, or an error of facts_write(). */
int pending_drains_give(struct facts *f, const struct drained *order);
/* Ends the pending drains for the same node or backend as `order`. */
void pending_drains_withdraw(struct facts *f, const struct drained *order);
/* Returns all pending drains that have not expired. `now` is in microseconds since 1970. */
struct drained_list pending_drains_list(const struct facts *f, uint64_t now);
