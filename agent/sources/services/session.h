/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A session with a database server, which spares its checks a shell, a client and a login each second.
 *
 * The checks of all names of one server are the session's members. When each has evidence for its answer (evidence.h), the
 * session starts the database's client, and repeats the questions of that evidence. It never gives an answer of its own: it
 * either confirms the last one, or tells the members to run their checks again.
 *
 * A session that is late says nothing. So a member must run its check as usual unless it gets a confirmation in time.
 * If that check brings evidence while the session is still late, the session logs in again.
 *
 * A server may refuse new connections and still serve the session. That shows at the next login,
 * within 30 s. A name that Sentinel gives for the master is looked up only by the check.
 * PgBouncer's PAUSE waits for a session that leads through it.
 *
 * The session counts connection slots, and sees no refusals. So a job that fills all slots looks
 * like a full server, and bursts more than 10 s apart do not. It cannot count them
 * with Redis before 6.2, or without the right to read pg_stat_activity. Without pg_read_all_stats,
 * parallel workers count as clients.
 *
 * `vipctl status` reports a full server only if one of its services has `primary`. If PostgreSQL translates its errors,
 * or the check asks another port than clients use, a refusal is only `primary-unclear`: psql shows no error code, and a
 * pooler may still serve new clients. With 100,000 locks, the look at pg_locks takes about 5 % of a core. A server's
 * log of all queries shows the session's questions, too.
 */
#include "agent/sources/services/attempt.h"
#include "agent/sources/services/evidence.h"

/* A session that finds SLOTS_OVERFULL logs out for this long, so that an administrator can log in. */
#define SESSION_MAKE_WAY (5 * NSEC_PER_SEC)

struct session_member;

/* The session calls these from the loop. They must not add or remove members. */
struct session_handlers {
	/* The member's last answer was still right when the server replied to the question sent at `asked`. */
	void (*confirmed)(void *userdata, nsec_t asked, enum slot_use slots, const char *reply);
	/* The values or the check's file have changed, or the client has ended. */
	void (*doubted)(void *userdata);
};

/* Makes a session for a check that database_of() knows. It lasts until its last member has left. */
struct session_member *session_new(sd_event *loop, const char *check,
	const struct attempt_target *target, const struct session_handlers *handlers,
	void *userdata);
/* Adds a member to the session of `other`, which has the same check and target. */
struct session_member *session_join(const struct session_member *other, void *userdata);
/* Takes NULL, and returns NULL. */
struct session_member *session_leave(struct session_member *m);

/* Takes over the evidence of the member's last attempt. With NULL the session logs out, so that it never takes the last
 * connection slot from a check. Without a member, it only frees the evidence. */
void session_set_evidence(struct session_member *m, struct session_evidence *e);
