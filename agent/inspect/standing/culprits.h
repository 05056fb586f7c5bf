/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The culprits of a fault are the hosts on which its cause lies. Every node sees that a VIP or a
 * site is down, but the dashboard marks only the culprits. This module is pure.
 *
 * - A backend has crashed, hangs, fails its check or answers only with errors: the backend's host.
 * - HAProxy does not run, cannot connect to a working backend, or lacks a certificate or its address: that public node.
 * - This node is cut off, cannot reach a backend, or cannot program its kernel: this node.
 * - A backend is drained or withdrawn: no host.
 */
#include "agent/base/node.h"

/* A set keeps at most this many other hosts, as many as a problem names objects. */
#define CULPRITS_MAX 20

/* A struct of zeros is the empty set: the cause is on no host, or its host is unknown. */
struct culprits {
	bool has_this_node;
	size_t n_others;
	struct ip_addr others[CULPRITS_MAX];
};

/* Adds the host with this address, which may be one of this node, `self`. */
void culprits_add(struct culprits *c, const struct node *self, const struct ip_addr *host);
void culprits_merge(struct culprits *c, const struct culprits *more);
