/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The services of all nodes at one moment, as the content of a source, and the offers that they make. Pure. */
#include "agent/sources/services/service.h"
#include "agent/table/source.h"

/* A node's document, read. Nobody changes it; only the main loop counts the references. */
struct shared_list {
	unsigned int n_refs;
	struct offered_list list;
};

struct shared_list *shared_list_new(const void *document, size_t n);
/* This node's own, of offered_to_state(). */
struct shared_list *shared_list_new_own(const char *state);
struct shared_list *shared_list_unref(struct shared_list *l); /* takes NULL; returns NULL */

struct offering_node {
	struct shared_list *services;
	bool remembered; /* as in struct vip_backend */
	bool lapsed;     /* the successes of its checks have ended */
	bool stale;      /* nobody has renewed their results for long */
	bool down;
};

struct offering;

/* `zone` must outlive it. With `ipv6`, IPv6 VIPs are wanted. */
struct offering *offering_new(const char *zone, bool ipv6);
/* Takes a reference of its own. */
void offering_add(struct offering *g, const struct offering_node *node);
/* Takes `g` over. */
struct source_content offering_content(struct offering *g);
