/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* A pool is a load balancer for outside clients: a part of HAProxy's configuration that some nodes run. An instance is
 * a pool that runs on this node, or should. A pool is defined by a JSON document, which has versions. A job (job.h) is
 * one run of the thread that applies these documents to HAProxy. */
#include "agent/base/util.h"
#include "agent/ingress/haproxy/unreached.h"
#include "agent/ingress/pool/pool.h"
#include "agent/ingress/pool/report.h"
#include "agent/ingress/pool/rules.h"

/* An address at which HAProxy was seen to serve the pool's version in force. */
struct served_at {
	struct ip_addr address; /* The family is AF_UNSPEC if there is no such address. */
	/* `lacks_port` is set if another program answers at a port that the pool's next version needs.
	 * `lacks_primary_port` is set, too, if that port should lead to a primary, such as a database's. */
	bool lacks_port, lacks_primary_port;
};

struct pool_instance {
	char *name;
	char *text; /* The pool's document that is in force; NULL if none is yet. */
	char *next; /* The document that a job is to try next; NULL if there is none. */
	uint64_t version, next_version; /* The versions of `text` and `next`; 0 if not known. */
	/* Why `next` is not in force, or why HAProxy does not run; NULL if all is well. */
	char *error;
	json_object *ports;   /* The port of each frontend, by its name; NULL if not known yet. */
	int taken_stats_port; /* See struct pool_report. */
	/* The latest thorough job has found these four parts of the pool's report. They are zero if not known. */
	struct pool_faults faults;
	json_object *sites;
	bool other_sites_valid;
	size_t n_old_processes;
	struct unreached unreached;
	/* Which of the operator's certificate files this node can use (pool/copies.h); NULL if not known. */
	json_object *copies;
	/* A server that a raw line names is on another machine, and has passed its latest check. */
	bool has_raw_server;
	/* The pool's addresses in its latest document. The family of a missing one is AF_UNSPEC. */
	struct ip_addr address, address6;
	struct served_at served, served6;
	struct holder_memory holder;
	nsec_t leave_at;  /* When this node stops running the pool; 0 if the pool stays. */
	nsec_t failed_at; /* When the pool last failed to start; 0 once it has started. */
	/* Why HAProxy did not start with `next`. While this is set, no job tries `next` again. */
	char *refusal;
	nsec_t refused_at;
	/* The current job leaves `next` out, because it tries another pool's new document alone. */
	bool held_back;
	/* The next job leaves `next` out, too, because HAProxy has not finished its reload with that other document. */
	bool stays_back;
	bool wanted; /* The latest placement of all pools has put this pool on this node. */
	/* This node is drained or shuts down, and another node is to run the pool instead. */
	bool relieved;
	/* The pool has no working server here, but may have one beyond a split of the network (stranded.h). */
	bool stranded;
	bool proven;        /* HAProxy has accepted `next` on another node. */
	bool awaits_others; /* Other nodes are about to start the pool. */
	/* The deadline for the other nodes to start the pool, before this node orders certificates; 0 if it does not
	 * wait. */
	nsec_t await_until;
	/* Since when a new version waits for its tasks of Mesos; 0 if none does. */
	nsec_t awaits_tasks_since;
	/* The host names that need a certificate, one per line; NULL if not known yet. */
	char *hosts;
	char *vips; /* The VIPs that the latest document names, in the format of vips_of_pool(). */
	/* The kinds of host names that the latest document publishes, as bits VIPS_OF_* (vips.h). */
	unsigned int publishes;
	/* Which of Traefik's routers the latest document may publish. The instance owns the strings. */
	struct router_policy routers;
	/* The backends of the latest document that ask for a password. A line break stands before and after each name. */
	char *logins;
};

#define INSTANCE_ABSENT "HAProxy does not run; start it: systemctl start vipd-ingress"
#define INSTANCE_HANGS                                                                             \
	"HAProxy runs, but has not answered for 9 s; look at the load of its host, or: systemctl " \
	"restart vipd-ingress"
#define INSTANCE_OFFLINE "it cannot serve visitors at the pool's address"

void instance_done(struct pool_instance *i);
/* Sets `vips`, `publishes`, `routers` and `logins` from `p`, the pool's latest document. */
void instance_take_vips(struct pool_instance *i, const struct pool *p);
bool instance_has_login(const struct pool_instance *i, const char *backend);
/* Copies the fields that a job needs. The job finds out the others anew. */
struct pool_instance instance_copy(const struct pool_instance *i);
/* Returns whether this node may take `address`: HAProxy serves the pool there, and lacks no port of a primary. */
bool instance_serves_at(const struct served_at *served, const struct ip_addr *address);
enum serving instance_serving(const struct pool_instance *i, enum proxy_state proxy);
/* Returns the pool's part of this node's report (pool/report.h). The caller adds the fields about the pool's address
 * and about ordered certificates. The result points into `i`. */
struct pool_report instance_report(const struct pool_instance *i, enum proxy_state proxy);

/* Frees a text of an instance, and puts another one in its place. */
static inline void instance_set(char **text, char *fresh)
{
	free(*text);
	*text = fresh;
}
