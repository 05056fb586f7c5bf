/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A walk follows a request through a pool, and collects the steps that `vipctl why` prints.
 * why_url.c and why_pool_name.c share this code.
 *
 * A pool is a load balancer for outside clients: a part of HAProxy's configuration that some nodes run.
 */
#include "agent/inspect/findings.h"
#include "agent/inspect/sites/verdict.h"
#include "agent/inspect/why/why.h"

/* A place is a pool's frontend that listens on the request's port. */
struct place {
	const struct pool *pool;
	const struct listed_pool *listed; /* This has the nodes' reports about `pool`. */
	size_t frontend;
	/* From weakest to best, the request matches only the port, a default backend or
	 * redirect, a rule, or an address of the pool. */
	enum { FIT_PORT, FIT_DEFAULT, FIT_RULE, FIT_ADDRESS } fit;
};

struct walk {
	const struct why_input *in;
	struct arena *arena;
	const struct listed_pool *current; /* The walk now follows this pool. */
	/* This is the address in the URL, or AF_UNSPEC if the URL has a host name. */
	struct ip_addr node;
	struct findings steps;
	json_object *request; /* vipctl should send this request as a test. It may be NULL. */
	/* This file has the CA of the servers that are being checked. It may be NULL. */
	const char *authority;
};

struct walk walk_begin(const struct why_input *in);
void walk_end(struct walk *w);

/* Adds steps about the pool's nodes and addresses. Call it before the next two functions. */
void walk_check_pool(struct walk *w, const struct place *p);
/* Adds steps about the servers of one backend. */
void walk_check_servers(struct walk *w, const struct place *p, const struct pool_backend *b);
void walk_show_site(struct walk *w, const struct site_standing *s);
/* Returns the VIP or the group of tasks that b->services[service] selects, or NULL if it selects
 * nothing. */
const struct vip *walk_tasks_of(
	const struct walk *w, const struct place *p, const struct pool_backend *b, size_t service);

/* Adds an explanation to `list` for each pool that is named in->query, or that selects an
 * application of that name. */
void why_trace_pool_name(const struct why_input *in, json_object *list);
