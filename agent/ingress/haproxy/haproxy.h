/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Brings the HAProxy of this node to what pools and tasks want, as ipvs/ does with the kernel: it compares, and changes
 * the difference. Tasks come and go through the runtime socket. Only another structure (a port, a rule, more slots)
 * needs a reload, which loses no connection.
 *
 * HAProxy's files always say what it should serve, so that it can start at any time without vipd.
 */
#include "agent/ingress/haproxy/haproxy_config.h"

struct spares;

/* What HAProxy was told by the last haproxy_apply(). */
struct haproxy_memory;
struct haproxy_memory *haproxy_memory_new(void);
struct haproxy_memory *haproxy_memory_free(struct haproxy_memory *m); /* takes NULL; returns NULL */

struct haproxy_wish {
	size_t n_pools;
	const struct pool *const *pools; /* with different names */
	const struct slots *tasks;       /* pool_select() of all of them */
	const bool *leaving;             /* of each pool: its health URL fails; NULL: none */
	/* HAProxy has accepted these pools before, here or on another node, so that it is not asked before a reload. That takes as
	 * long as the reload. If it refuses them all the same, it goes on as before. */
	bool proven;
	struct haproxy_memory *memory;
	/* Compare all that HAProxy has, which takes the longer, the more applications there are; else only what has changed since
	 * the last time, if that is enough. */
	bool thorough;
	bool silent; /* HAProxy does not answer now, so it is not waited for again */
	/* For haproxy.c itself, by pool: backends and routes of applications that publish themselves. */
	struct spares *const *spares;
	char *const *maps;
};

enum haproxy_outcome {
	HAPROXY_DONE,   /* it serves what is wanted */
	HAPROXY_WAITS,  /* it does as far as it can without a reload */
	HAPROXY_ABSENT, /* it does not run; its files are ready */
	HAPROXY_FAILED, /* it goes on as before */
	HAPROXY_SILENT, /* it has not ended, but does not answer; nothing was tried */
};

enum reload_reason {
	RELOAD_POOL,        /* a pool has come, gone or changed */
	RELOAD_APPLICATION, /* one needs a port, or there is no spare backend for it */
	RELOAD_TASKS,       /* a backend has more tasks than slots */
	_RELOAD_N,
};

struct haproxy_report {
	enum haproxy_outcome outcome;
	bool runs; /* HAProxy, whatever the outcome */
	bool reloaded;
	enum reload_reason reason; /* if so */
	size_t n_old;              /* HAProxy had so many old processes before that reload. */
	bool thorough;
	size_t n_commands; /* through the runtime socket */
	char *error;       /* of HAPROXY_FAILED: what HAProxy or the system says */
	bool refused;      /* of HAPROXY_FAILED: HAProxy has something against the configuration */
	/* HAPROXY_FAILED comes from a reload that took longer than vipd waits. Unless `refused` is set, it may still succeed. */
	bool late;
	char *put_off; /* services of applications whose reload has to wait (reloads.h), one a line; NULL: none has to */
	struct slots *had; /* its servers before; NULL: it does not run */
};
void haproxy_report_done(struct haproxy_report *r);

/* Takes milliseconds, a reload up to some seconds. */
struct haproxy_report haproxy_apply(
	const struct haproxy_settings *settings, const struct haproxy_wish *wish, bool may_reload);

/* Which applications have which backends of this pool; caller frees. */
struct spares *haproxy_read_spares(const char *folder, const char *pool);
