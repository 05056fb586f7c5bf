/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Checks once whether a service of this node is healthy, beside the event loop. */
#include <systemd/sd-event.h>

#include "agent/base/util.h"
#include "agent/sources/services/evidence.h"
#include "agent/sources/services/position.h"
#include "agent/table/options.h"
#include "ipvs/model.h"

/* An answer that takes longer is none. It is just below what clients commonly wait, and a hang is noticed within 10 s. */
#define ATTEMPT_LIMIT (9 * NSEC_PER_SEC)
/* One that takes longer than this is late. It counts, but neither a failover nor the start of vipd waits for it. */
#define ATTEMPT_PROMPT (2 * NSEC_PER_SEC)

/* Where commands find programs. */
#define ATTEMPT_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

struct attempt;

/* Where a check by TCP or HTTP connects: to the first of the addresses that accepts. The check of a database
 * gets the backend's addresses, and asks one at which the port listens. */
struct attempt_target {
	struct ip_addr addresses[3];
	size_t n_addresses;
	uint16_t port;
	bool names_port; /* problems say which port was asked */
	bool elsewhere;  /* the backend is not on this host */
	/* Without it, a database calls itself a standby only if it can serve reads. */
	enum primary primary;
};

/* Exit statuses of a command. curl and the clients of databases end with none of them. */
#define ATTEMPT_STATUS_UNSURE 75
#define ATTEMPT_STATUS_STANDBY 76
#define ATTEMPT_STATUS_DETACHED 176

enum answer {
	ANSWER_BROKEN,
	ANSWER_PASSES,
	ANSWER_STANDBY,  /* it works, and follows another server */
	ANSWER_DETACHED, /* it is a standby, but receives nothing */
	ANSWER_UNSURE,   /* it cannot tell, as when PostgreSQL has no slot for it */
	ANSWER_UNASKED,  /* vipd had no process or socket to ask with */
};

static inline bool answer_is_standby(enum answer a)
{
	return a == ANSWER_STANDBY || a == ANSWER_DETACHED;
}

struct attempt_result {
	enum answer answer;
	const char *problem; /* One printable line; NULL exactly with ANSWER_PASSES. */
	const char *gist;    /* The problem in vipd's own words, which anybody may read: "GET /health gives 404". */
	uint64_t run;        /* It changes with each start of the database; 0 if that has not told. */
	uint64_t system_id;  /* The identifier that the built-in check of PostgreSQL has read, or 0. */
	/* With Sentinel: hashes of the ids of a master's stream of writes, and of the stream that it had copied before; or 0. */
	uint64_t history, parent;
	bool is_deposed; /* Sentinel has promoted a replica of this master. */
	struct position position;
	bool is_full;     /* A database has reached its limit for the connections of all users. */
	bool not_durable; /* The server is a master of Redis that has replicas, but no append-only file. */
	bool is_sick;     /* gRPC's health service has answered with another status than SERVING. */
	struct session_evidence *evidence; /* done() may take it over. It is NULL if there is none. */
};
typedef void attempt_done(void *userdata, struct attempt_result *result);

/* `check` is "tcp": the port answers a handshake, which is never completed; "http:/PATH": it answers with a status from
 * 200 to 399, and " host=NAME" and " FILE", which has a login, may follow;
 * "grpc:SERVICE": its health service says SERVING (grpc.h); one of database.h; or a command line for the shell, which ends with status 0.
 * Calls done() once, later, from the loop, unless it is cancelled. */
struct attempt *attempt_start(sd_event *loop, const char *check,
	const struct attempt_target *target, attempt_done *done, void *userdata);
struct attempt *attempt_cancel(struct attempt *a); /* takes NULL; returns NULL */

/* Whether a check (may be NULL) is sure to give ANSWER_STANDBY for a standby: those of database.h are. */
bool attempt_knows_standby(const char *check);
/* Whether it starts a process, or costs as much as the checks of databases that do. */
bool attempt_is_process(const char *check);
