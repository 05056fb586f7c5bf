/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Mesos documents, read as they arrive. One parser takes the three shapes that vipd meets, told
 * apart by their content: the master's /state, an agent's /state, and the v1 operator API's
 * GET_STATE answer (of a master, or of an agent with its GET_AGENT beside it). Bytes go in as the
 * network delivers them; out comes a `struct mesos_state`: the tasks that can matter to a VIP, with
 * the frameworks and agents that they name.
 *
 * The document is never held as a whole: tasks pass one at a time, and those without VIP labels cost only
 * their bytes, as does what stands elsewhere (completed tasks, flags, attributes).
 */
#include "agent/table/offers.h"
#include "agent/table/selector.h"

struct mesos_limits {
	size_t document;   /* bytes of a whole document; 0: 1 GiB */
	size_t element;    /* bytes of one task, framework or agent; 0: 4 MiB */
	size_t tasks;      /* tasks that are kept; 0: 1,000,000 */
	size_t agents;     /* recovered ones too; 0: 100,000 */
	size_t frameworks; /* 0: 100,000 */
	size_t labels;     /* VIP labels of one task; 0: 1,000 */
	bool all;          /* all tasks are kept, not only those with VIP labels */
	size_t depth;      /* nesting of the document; 0: 64 */
};

struct mesos_agent {
	const char *id;
	const char *hostname;   /* as registered; may be a name */
	struct ip_addr address; /* hostname if literal, else from pid; AF_UNSPEC: needs resolving */
	const char *zone;       /* of its fault domain; NULL: none */
	bool returning; /* registered a moment ago, its tasks may still be missing: see stream.h */
};

/* One port of a task after its sources (port mappings, discovery ports, vip_port labels) are
 * merged: entries of one protocol with the same container or host port are one. */
struct mesos_port {
	uint8_t protocol;        /* IPPROTO_TCP, IPPROTO_UDP */
	uint16_t container_port; /* 0: none */
	uint16_t host_port;      /* 0: none */
	uint16_t n_vips;
	uint16_t place;          /* only with mesos_limits.all: see port_entry */
	const char *name;        /* only with mesos_limits.all; NULL: none */
	struct task_label *vips; /* "VIP_0", "/redis:6379" */
};

/* What one task says of itself. Documents share it: never changed, see task_pool.h. */
struct mesos_task {
	const char *id;
	const char *name; /* only with mesos_limits.all, as ports without VIP labels; NULL: none */
	struct ip_addr *addresses; /* of its newest status of TASK_RUNNING */
	struct mesos_port *ports;  /* only those with VIP labels */
	struct task_label *labels; /* only with mesos_limits.all: those that publish it */
	const struct backend_options *options; /* of its labels "vipd.NAME"; NULL: none */
	uint32_t framework, agent; /* numbers of their ids in the pool; MESOS_NO_ID */
	uint16_t n_ports;
	uint8_t n_labels;
	uint8_t n_addresses;
	bool docker;           /* container type DOCKER: keeps its host port on its own node */
	bool waiting;          /* neither runs nor is being killed, but may come to it */
	enum weight_reason weight_reason;
};
#define MESOS_NO_ID UINT32_MAX

/* A task among the frameworks and agents of a document. */
struct mesos_placed {
	const struct mesos_task *task;
	const struct offering_framework *framework;
	const struct mesos_agent *agent;
};

struct task_pool;

struct mesos_state {
	const char *master; /* a new id at each start; "" where the document does not say */
	size_t n_tasks, n_agents, n_recovered;
	struct mesos_placed *tasks; /* those that run or are being killed, in document order */
	/* The master knows recovered agents only from its registry: it has not heard from them since it took over. */
	struct mesos_agent *agents, *recovered;
	size_t n_unreachable;
	struct unreachable_task *unreachable; /* those that may have VIP labels */
	size_t n_tasks_seen; /* all tasks of the document that run or are being killed */
	uint64_t n_bytes;
	struct reject_list rejects;
	struct arena *arena;    /* everything above lives here, but for */
	struct task_pool *pool; /* tasks and ids */
	size_t n_ids;           /* of frameworks and agents, for task_pool_is_worn() */
	uint8_t digest[16];     /* of all that the above was made of; zeroed: none */
};
struct mesos_state *mesos_state_free(struct mesos_state *s); /* takes NULL; returns NULL */

struct mesos_parser;

/* `limits` may be NULL. With the `pool` of earlier documents tasks that they had already cost no
 * more than their bytes; NULL: a pool of its own. Never fails (out of memory aborts, as
 * everywhere in agent/). */
struct mesos_parser *mesos_parser_new(const struct mesos_limits *limits, struct task_pool *pool);
struct mesos_parser *mesos_parser_free(struct mesos_parser *p);
/* Takes the next bytes. 0, or -EBADMSG (not JSON, or over a limit): mesos_parser_error() then
 * says what and where ("byte 1234: ..."), and every later call fails alike. */
int mesos_parser_feed(struct mesos_parser *p, const void *bytes, size_t n_bytes);
/* The document ends here. 0 and the state; MESOS_UNCHANGED if it says what a state with the digest
 * `known` said (NULL: none is known); -EBADMSG if it is truncated, malformed or of none of the
 * known shapes (an empty document is). The parser can only be freed afterwards. */
#define MESOS_UNCHANGED 1
int mesos_parser_finish(struct mesos_parser *p, const uint8_t known[16], struct mesos_state **ret);
/* Bytes so far. */
uint64_t mesos_parser_position(const struct mesos_parser *p);
const char *mesos_parser_error(const struct mesos_parser *p);
