/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What the labels of an application say about how clients are to reach it: Marathon-LB's (HAPROXY_0_VHOST and so on) and
 * Traefik's. A pure function.
 *
 * Anybody who may start tasks writes labels. So nothing of them is taken as HAProxy's own language, and each value is
 * checked for what it should be.
 */
#include <json-c/json.h>
#include <string.h>

#include "agent/table/options.h"
#include "agent/table/selector.h"
#include "agent/traefik/traefik.h"

struct arena;

/* Of one application: more routes fit into no wish. */
#define LABELS_PORTS_MAX 64
#define LABELS_ROUTES_MAX 100

/* vipd's own label for a host name, and the group of the pools that serve such names. */
#define LABELS_HOST "vipd.host"
#define LABELS_HOST_GROUP OPTIONS_HOST_GROUP

#define LABELS_DEPLOYMENT_GROUP "HAPROXY_DEPLOYMENT_GROUP"
#define LABELS_DEPLOYMENT_DATE "HAPROXY_DEPLOYMENT_STARTED_AT"

/* What one port of an application wants. */
struct label_port {
	const char *groups; /* "external,internal"; NULL: it is not published */
	bool disabled, tcp, has_mode;
	bool withheld; /* a label that restricts access has a mistake */
	bool any_case; /* of the paths */
	bool upgrades; /* its hosts come from vipd.host (WISH_UPGRADE) */
	const char *outer_path; /* that redirects of the application begin with; NULL: none */
	bool closed;   /* the same for one that protects only its own port */
	const char *certificate; /* as the label names it, for its own port; NULL: no TLS */
	size_t n_hosts, n_paths;
	const char **hosts, **paths; /* "example.com", "/api" */
	int check_of; /* the port whose health check counts if this has none, from 1; 0: not said */
	int port;                    /* that the load balancer opens for it alone; 0: not said */
	const char *address;         /* where it does so; NULL: everywhere */
	json_object *backend;        /* options, as a pool's backend has them; NULL: none */
	bool routed;                 /* routers of Traefik lead to it, in place of `hosts` */
	bool waits; /* only routers publish it, and 0.11.0 has left all of them out */
	const char *guards; /* the application's routers as text, if they need more than HTTP; else NULL */
};

/* The routers of an application. */
struct label_routers {
	struct traefik_routers all;
	size_t *places; /* of the port that each leads to; LABELS_PORTS_MAX: none */
};

static inline bool labels_has_hosts(const struct label_port *port)
{
	return port->n_hosts || port->routed;
}

/* A reason begins so if clients can reach the application all the same. */
#define LABELS_NO_EFFECT "has no effect: "
static inline bool labels_is_harmless(const char *why)
{
	return strncmp(why, LABELS_NO_EFFECT, strlen(LABELS_NO_EFFECT)) == 0;
}

typedef void (*labels_refuse_t)(void *userdata, const struct task_label *label, const char *why);

/* Where the labels are, and who hears what is wrong with them. */
struct labels_input {
	const struct running_task *task;
	struct arena *arena;
	labels_refuse_t refuse;
	struct port_check (*check)(void *userdata, size_t index); /* of the application */
	void *userdata;
};

/* Fills `ports`, by place in the application less 1. Texts are in the arena. The caller frees what labels_done() frees. */
struct label_routers labels_read(
	const struct labels_input *in, struct label_port ports[static LABELS_PORTS_MAX]);
void labels_done(struct label_port ports[static LABELS_PORTS_MAX]);
/* Whether one of these groups ("external,internal") is that. "*" is any. */
bool labels_has_group(const char *groups, const char *group);
/* The value of a label; NULL: the task has none with this key. */
const char *labels_find(const struct running_task *task, const char *key);
/* Whether `port` has every restriction of access that `other` wants. */
bool labels_protect(const struct label_port *port, const struct label_port *other);
/* The TCP port that labels mean by this number; NULL: the task has none. */
const struct running_port *labels_port_at(const struct running_task *task, size_t number);
