/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Tasks that serve a pool (agent/ingress/) need no VIP labels: the pool's document selects them. So whoever makes a table asks a
 * selector about all tasks that run.
 */
#include "agent/table/offers.h"

struct vip_table;

struct task_label {
	const char *key, *value;
};

struct running_port {
	const char *name;        /* "": none */
	uint16_t host_port;      /* at the agent's address; 0: not mapped */
	uint16_t container_port; /* at the container's; 0: not known */
	uint16_t place;          /* among the ports of its application, from 1; 0: none */
	uint16_t vip_port;       /* of its first VIP; 0: it has none */
};

/* The health check that Marathon has for a port of an application. */
struct port_check {
	enum {
		PORT_CHECK_NONE,  /* or none that speaks HTTP */
		PORT_CHECK_HTTP,  /* Marathon's own, with the protocol HTTP */
		PORT_CHECK_OTHER, /* HTTPS, or by Mesos */
	} kind;
	unsigned int interval_s, timeout_s, failures;
	char path[200]; /* "": the check asks at another port, or HAProxy cannot repeat it */
};

struct running_task {
	const char *id, *name;
	const char *framework, *framework_id;
	struct ip_addr agent;
	struct ip_addr container; /* AF_UNSPEC: it has the agent's */
	size_t n_ports;
	const struct running_port *ports;
	size_t n_labels;
	const struct task_label *labels; /* only HAPROXY_* and traefik.* */
};

/* The task serves this service at this address and port. */
typedef void (*selector_found_t)(
	void *userdata, const char *service, const struct ip_addr *address, uint16_t port);

/* Who hears what labels publish. */
struct publication {
	/* A task, by its index, serves this service at this address and port. */
	void (*serves)(void *userdata, size_t task, const char *service,
		const struct ip_addr *address, uint16_t port);
	/* How clients are to reach the service; for vip.wish. */
	void (*wants)(void *userdata, const char *service, const char *wish);
	/* A service without tasks since then keeps what it had; for vip_table.left. */
	void (*keeps)(void *userdata, const char *service, const char *wish, uint64_t left);
	/* A label, of the application of this task, has no effect. */
	void (*refuses)(
		void *userdata, size_t task, const struct task_label *label, const char *why);
	void *userdata;
	uint64_t now; /* s since 1970 */
	/* A router of that application is left out; `why` has neither task nor framework. */
	void (*leaves_out)(void *userdata, size_t task, const struct rejection *why);
	/* The allow rule that keeps a host name from this task; NULL: none. */
	const char *(*reserved_by)(void *userdata, size_t task, const char *host);
};

/* Called in whatever thread makes the table. */
struct selector {
	/* False: nothing is selected, so only tasks with VIP labels matter. */
	bool (*is_active)(void *userdata);
	void (*select)(void *userdata, const struct running_task *task, selector_found_t found,
		void *found_userdata);
	void *userdata;
	/* The same for tasks that publish themselves by their labels, all at once. `before` is the table in force; NULL: there is
	 * none. NULL: labels publish nothing. */
	void (*publish)(void *userdata, const struct running_task *tasks, size_t n,
		const struct vip_table *before, const struct publication *to);
	/* Grows when the labels of the same tasks may publish something else. NULL: that never happens. */
	uint64_t (*version)(void *userdata);
	/* What health checks that Mesos does not know say about a task, also for VIPs. It changes with the version.
	 * `last` is what they said in the last table. NULL: nothing. */
	enum weight_reason (*health)(
		void *userdata, const char *framework, const char *task, enum weight_reason last);
};
