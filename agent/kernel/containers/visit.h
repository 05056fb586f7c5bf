/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A visit to the network namespace of a container: opens its path, makes sockets inside, changes, audits or clears
 * it, and closes everything. An open socket or descriptor would keep the namespace alive after its container. Blocks.
 */
#include "agent/base/util.h"
#include "agent/kernel/order.h"
#include "agent/kernel/wanted.h"

/* Longest text about what is wrong, with its final NUL. */
#define VISIT_PROBLEM_SIZE (STEP_STRLEN + 64)

/* Identifies a namespace. The kernel may use an inode number again, but not a cookie (0 before Linux 5.14). */
struct netns_id {
	uint64_t device, inode, cookie;
};
/* Whether two ids mean the same namespace; both must exist now. */
bool netns_id_same(const struct netns_id *a, const struct netns_id *b);

/* What is remembered between visits; zeroed: nothing. */
struct visit_memory {
	struct netns_id id;
	struct plan_sources sources; /* of its routes */
	struct wanted *reached;      /* what it holds; NULL: not known */
	bool settings_done;          /* sysctls and idle_timeout were set */
};
void visit_forget(struct visit_memory *m);

struct tickler;

struct visit {
	/* given */
	const char *device;
	struct tickler *tickler; /* resets the connections that the visit ends; may be NULL */
	uint64_t seed;
	bool sysctls;        /* whether those of sysctl.h are set */
	nsec_t idle_timeout; /* of TCP connections in IPVS; 0: left alone */
	struct visit_memory *memory;

	/* found */
	struct netns_id id;          /* cookie: by visit_enter() */
	bool ipv6;                   /* VIPs of IPv6 can be routed in there */
	struct plan_sources sources; /* addresses of its own; AF_UNSPEC if there is none yet */
	size_t n_steps;              /* commands sent */
	size_t n_repairs;            /* those of visit_audit() that succeeded */
	size_t n_failing;            /* commands that failed even after a new reading */
	size_t n_conflicts;          /* wanted services that exist and belong to someone else */
	bool was_read;               /* by visit_change(): that is as good as an audit */
	bool unfinished;             /* visit_change() has more to do */
	char problem[VISIT_PROBLEM_SIZE]; /* "": none */

	/* its own */
	int fd;
	struct kernel *kernel;
	struct order_queue unordered;
	bool rests; /* a destination does, here only: the next visit has to read (sticky.h) */
};

/* These return 0, or a negative errno with v->problem set. Always call visit_close() at the end. */

/* Opens the file if it is a network namespace. */
int visit_open(struct visit *v, const char *path);
/* Opens the sockets inside. */
int visit_enter(struct visit *v);
/* Changes it to `want`, or one stage towards it (wanted_stage()). 0 even if some commands failed: see
 * n_failing and problem. */
[[nodiscard]] int visit_change(struct visit *v, struct wanted *want);
/* Compares it with `want`, which it has reached, and repairs what others have changed. Without `full`, destinations
 * of services that exist are not compared. */
int visit_audit(struct visit *v, struct wanted *want, bool full);
/* Removes everything that vipd has made. */
[[nodiscard]] int visit_remove(struct visit *v);
void visit_close(struct visit *v);
