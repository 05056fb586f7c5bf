/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The list of what was left out of a document or a table, while it grows. All are counted,
 * the first REJECTIONS_KEPT keep their texts, cut at REJECT_TEXT_MAX bytes.
 */
#include <stdbool.h>
#include <stddef.h>

struct arena;

/* Why something of a document was left out. */
enum reject_reason {
	REJECT_NO_FRAMEWORK, /* task: its framework is not in the document */
	REJECT_NO_AGENT,     /* task: its agent is not in the document */
	REJECT_NO_ADDRESS,   /* task: its agent has no address (yet) */
	REJECT_LABEL,        /* label: no valid "host:port", unusable name, ... */
	REJECT_PORT,         /* label: the port it stands on has no usable number or protocol */
	REJECT_TOO_LARGE,    /* task: over a limit */
	REJECT_MALFORMED,    /* task: not of the expected types */
	REJECT_BUDGET,       /* VIP: its framework, or all together, have too many (owners.h) */
	REJECT_UNPUBLISHED, /* label: it would publish the task by a pool (agent/ingress/labels/grant.h) */
	REJECT_ROUTER,      /* of Traefik: the key is the cause, the value has its routes (traefik/router.h) */
	_REJECT_N,
};
/* A short fixed phrase: "no such framework". */
const char *reject_text(enum reject_reason reason);

/* The key of a rejection that is about the tags of a service. */
#define REJECT_KEY_TAG "vipd.vip"
/* Of one that is about a name that another project of Compose had. */
#define REJECT_KEY_PROJECT "vipd.project"
/* Of one that is about a host name, its value, whichever label asks for it. */
#define REJECT_KEY_HOST "host"
/* What its detail begins with. For the tags of a service, the host name comes before that. */
#define REJECT_RESERVED "is reserved for others by an allow rule"

struct rejection {
	enum reject_reason reason;
	const char *task, *framework, *key, *value; /* "" where it does not apply */
	const char *detail; /* a sentence for people: "port 99999 is out of range" */
	const char *fix;    /* what to do; NULL: it follows from the reason */
	bool closes;        /* It is a public router, so a host is down unless others serve it. */
	bool waits;         /* The next update of the pool publishes this router. */
	/* The remaining fields are only for services. */
	const char *taken; /* Another owner has this name or address. Otherwise it is NULL. */
	/* The router is fine, but lacks a port or a frontend. These are its bits ROUTER_HTTP and ROUTER_HTTPS. */
	unsigned int lacking;
	/* The label vipd.host has no effect because of this: "GROUP a.com/ b.com/". Otherwise it is NULL. */
	const char *routes;
	bool is_of_router; /* Only a pool for Traefik's labels misses the service. */
};

/* At most this many rejections are kept with their texts; all are counted. */
#define REJECTIONS_KEPT 1000

#define REJECT_TEXT_MAX ((size_t)200)

/* An empty one is zeroed, with the arena that is to hold it. */
struct reject_list {
	struct arena *arena;
	size_t n_rejected[_REJECT_N], n_all;
	size_t n;
	struct rejection *list;
};

/* The texts of `what` are copied; NULL counts as "". The rest becomes its detail. */
__attribute__((format(printf, 3, 4))) void reject_add(
	struct reject_list *l, const struct rejection *what, const char *format, ...);
void reject_add_all(struct reject_list *l, const struct reject_list *from);
