/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What people call things: a VIP by its name, whole ("redis.marathon.l4lb.thisdcos.directory"), short ("redis.marathon")
 * or as in its label ("/redis:6379"), or by its address; a backend by its address; a task by its id, the beginning of that, or
 * the Marathon app's id ("/team/redis"). All of these with or without port. Pure.
 */
#include "agent/table/names.h"
#include "agent/table/vip_table.h"

struct query {
	const char *text;
	char host[NAMES_MAX + 3]; /* the text without port and brackets; "" if too long */
	char app[NAMES_MAX + 3];  /* "/team/redis" as task ids begin: "team_redis" */
	struct ip_addr address;   /* AF_UNSPEC: a name */
	uint16_t port;            /* 0: any */
};

/* `text` must outlive it. */
void query_parse(const char *text, struct query *q);

/* It is the name, label or address of this VIP. */
bool query_is_service(const struct query *q, const struct service_key *key, const char *name);
bool query_is_vip(const struct query *q, const struct vip *vip);
/* It is this DNS name, or the label of which the framework makes it; whatever the port. */
bool query_is_name(const struct query *q, const char *name, const char *framework);
/* It is this address. */
bool query_is_endpoint(const struct query *q, const struct ip_addr *address, uint16_t port);
/* A task's id begins with it, or with the app's id that it is. */
bool query_begins_task(const struct query *q, const char *id);

/* How well it fits: only what fits best is meant. */
enum query_fit {
	QUERY_NO,
	QUERY_PART,    /* it is a part of the VIP's name or address */
	QUERY_TASKS,   /* the task's id begins so, or it runs on this node */
	QUERY_BACKEND, /* it is the backend's address or task */
	QUERY_VIP,     /* it is the VIP */
};
/* QUERY_NO, QUERY_TASKS or QUERY_BACKEND. */
/* Whether the query names this instance (table/origin.h): by its id, which may be shortened or longer, or by its job. */
bool query_is_instance(const struct query *q, const char *instance);
enum query_fit query_fit_backend(const struct query *q, const struct vip_backend *b);
/* Of the VIP or its best backend. */
enum query_fit query_fit(const struct query *q, const struct vip *vip);
/* The best fit in a table, which may be NULL. */
enum query_fit query_best_fit(const struct query *q, const struct vip_table *t);
