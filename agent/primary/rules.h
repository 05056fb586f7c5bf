/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The rules for a name with the option `primary` (docs/reference/primary.md). A shared record (record.h) says which
 * server is the name's holder, in which numbered term, and which servers are barred from taking the name. A server
 * passes if its health check says that it is a primary. Pure.
 *
 * - Every node sends to the holder of the record while that passes, and otherwise to nobody: primary_decide().
 * - Only a server's own node writes about it: that it takes the name, is barred, or has been a standby: primary_step().
 * - The record says which data the name has had, and a server that lacks it gets no connections. A holder that comes back
 *   without it is barred, if another server may have it. It takes the name again when the data is back, unless another
 *   server was promoted. What a standby has copied from it counts, too. A standby that lacks what the holder had
 *   a minute ago is `behind`. So is one that reports minutes of delay, or has another database.
 * - An operator gives the name with primary_record_give(). That is the way out wherever vipd cannot know.
 *
 * They promise that the name never goes back to a barred server, and that nodes which have heard the same use the same server.
 * tests/sim/sim_primary.c checks that. They are no fencing, and need no quorum.
 *
 * Known limits, beside those in docs/dev/failure-cases.md:
 * - The name refuses connections while the check of a promoted server cannot start or runs out of
 *   time. If a standby's check hangs at its promotion, the name follows only when that run has
 *   reached its time limit.
 * - A holder that has lost nothing can be barred: if it gets RESET MASTER and restarts while its
 *   vipd is stopped, if MySQL starts twice within a second, or by what a standby has copied from
 *   another primary of the same database. A barred server that writes past the recorded position
 *   stays barred even when the right data is back.
 * - A replica of MariaDB with replicate_events_marked_for_skip = FILTER_ON_MASTER gets no reads once
 *   the primary has written only skipped transactions for minutes.
 * - If a clock has jumped by minutes since a replica connected, that replica reports a delay whenever
 *   it is busy. It gets no reads while it is busy for a minute without a break.
 * - While a barred server runs and follows nobody, all reads go to the holder, unless Patroni or
 *   Sentinel is in use.
 * - If the primary stops while a standby lags, no server gets reads until that standby has caught
 *   up with a primary.
 * - An operator's order may have no effect on a node that has missed the last move.
 * - A holder that gives no answer keeps its clients until its host has left, if no other server can take over.
 * - A holder with a position that restarts, and whose check cannot log in, gets no reads, not even as the last resort.
 * - If a standby of PostgreSQL stops in the middle of its check, and the primary comes back with a new database within
 *   10 s, the standby still counts as having the old one. The primary is then barred.
 * - A primary that restarts after its host got another address is a new server, and needs an operator's order.
 * - A node that boots after most of the hosts that it knew were forgotten refuses connections for all of PRIMARY_WAIT.
 */
#include "agent/primary/record.h"
#include "agent/readiness/judge.h"
#include "agent/sources/services/attempt.h"
#include "agent/table/notes.h"

/* After its start, a node waits at most this long for the other nodes and for the holder. A host boots in less time. */
#define PRIMARY_WAIT (30 * NSEC_PER_SEC)
/* Some checks cannot answer "standby". For them, PRIMARY_FAILURES failures in a row mean that the server is a standby.
 * If it has not passed since its host booted, it takes PRIMARY_FAILURES_AFTER_BOOT, because a crash recovery looks the
 * same. */
#define PRIMARY_FAILURES 3
#define PRIMARY_FAILURES_AFTER_BOOT 60
/* If a server passes this many times while the holder works, too, its promotion was not the first step of a switchover.
 * It then lacks many writes, and is barred. */
#define PRIMARY_PASSES_BESIDE 60
/* After this many seconds, a standby has noticed that its primary's host is dead. PostgreSQL, Redis and MariaDB need 60
 * s. */
#define PRIMARY_NOTICED_AFTER 70
/* The holder's position goes into the record after this many seconds, and a standby has as long again to reach it. That is
 * twice the time for which a query may hold up a standby of PostgreSQL, and for which Linux keeps a write from the disk. */
#define PRIMARY_PROGRESS_EVERY 60
/* A stop and a start of a database add less than this to its log. */
#define PRIMARY_RESTART_BYTES (UINT64_C(1) << 20)

/* A server, as this node knows it now. */
struct primary_server {
	struct service_key id;
	bool passes;  /* The server's check passes, and its port is not known to be closed. */
	bool closed;  /* The server's port is closed. */
	bool streams; /* The server is a standby that receives data. */
	/* The server listens, and is not known to follow another server as a standby. */
	bool adrift;
	/* The server still counts as passing, but its last check has failed or is slow. */
	bool shaky;
	bool down; /* The server's host has been silent for HEALTH_PAUSE. */
	/* The server is only remembered from before this vipd started; its node has not confirmed it. */
	bool unknown;
	bool unwatched; /* The vipd on the server's node does not answer. */
	/* The server's vipd has not answered for HOSTS_STALE_AFTER, so the check's result is old. */
	bool stale;
	bool drained, forced;
	bool deposed; /* These two are as in struct primary_words. */
	uint64_t history;
	/* The kernel sent the name's connections to this server when this vipd started. */
	bool in_kernel;
	uint64_t system_id; /* The identifier of the server's database; 0 if it is not known. */
	struct primary_start start;
	struct primary_copy copied;
};

struct primary_view {
	size_t n;
	struct primary_server *servers; /* The name's servers, sorted by id. */
	bool any; /* The name has `primary = any`: all servers may pass, and none is ever barred. */
	bool heard;   /* This node may trust its records: primary_has_heard() has returned true. */
	bool waited;  /* This vipd has run for PRIMARY_WAIT. */
	bool cut_off; /* This node reaches too few other nodes to tell which of them are down. */
	/* The holder's port was closed while its vipd did not answer, and nobody has accepted it since. */
	bool restarted_unchecked;
	bool in_minority; /* The holder may have been replaced, so this node refuses (minority.h). */
};

/* Returns whether a node that has just started may trust its records. `compared` says that it has got all records of
 * another node, or has nobody to join. It knew `n_members` other nodes before, not counting those that have left or
 * shut down, and hears `n_up` now. */
bool primary_has_heard(bool compared, size_t n_up, size_t n_members, bool waited);

/* ---- what every node does ---- */

/* The state of a name. `holder` and `other` are the servers in struct primary_outcome. */
enum primary_state {
	PRIMARY_SERVED,    /* `holder` gets the connections. */
	PRIMARY_DOUBLED,   /* `holder` gets the connections, but `other` passes, too. */
	PRIMARY_STARTING,  /* This node has not heard the other nodes yet. */
	PRIMARY_MISSING,   /* No server passes. */
	PRIMARY_BARRED,    /* Only barred servers pass, such as `other`. */
	PRIMARY_UNTAKEN,   /* `other` passes, but has not taken the name. */
	PRIMARY_UNCHECKED, /* The result of the holder's check is stale, and `other` passes. */
	PRIMARY_CONFLICT,  /* `holder` and `other` have the same term. */
	PRIMARY_CUT_OFF,   /* `holder` is in a minority, and misses another server. */
};

struct primary_outcome {
	enum primary_state state;
	/* Each of the two is NULL if there is no such server, or if no node offers it now. */
	const struct primary_server *holder, *other;
};

static inline bool primary_is_served(enum primary_state state)
{
	return state == PRIMARY_SERVED || state == PRIMARY_DOUBLED;
}

struct primary_outcome primary_decide(const struct primary_record *r, const struct primary_view *v);
/* Returns the role that the outcome of primary_decide() gives to `s`, one of the view's servers. */
enum role primary_role(const struct primary_record *r, const struct primary_view *v,
	const struct primary_outcome *outcome, const struct primary_server *s);
/* Returns the holder's entry in the record, even if no node offers that server now. Returns NULL if there is no holder,
 * or a conflict. */
const struct primary_entry *primary_holder(
	const struct primary_record *r, const struct primary_view *v);
/* Returns whether the record has a server as holder, as free or as barred. With `primary = any` no server is barred,
 * and of two holders only the first counts. */
enum primary_standing primary_standing(
	const struct primary_record *r, const struct primary_view *v, const struct service_key *id);

/* Returns a server that has the database which the record has for its latest term, or NULL. It prefers a living host. */
const struct primary_server *primary_find_database(
	const struct primary_record *r, const struct primary_view *v);

/* Returns whether the server shows the database that the record has for its latest term, and has started with all its
 * recorded writes. */
bool primary_has_data(const struct primary_record *r, const struct primary_view *v,
	const struct primary_server *s);

/* Returns whether the holder must wait for its vipd or for a standby: it has restarted unchecked, and none streams. */
bool primary_awaits_standby(const struct primary_record *r, const struct primary_view *v);

/* ---- what a server's own node does ---- */

/* The result of one run of a server's check. */
struct primary_attempt {
	enum answer answer;
	/* An id that changes when the server restarts, such as that of its listening socket. It is 1 if no id is known,
	 * and 0 if nothing listens. */
	uint64_t socket;
	bool built_in;      /* The check comes with vipd, so it can answer "standby". */
	bool passed_before; /* The server has passed at some time since its host booted. */
	/* The check asks a failover tool, so a pass means that the tool has chosen this server. */
	bool elected;
	bool late;       /* The check was slow: it took ATTEMPT_PROMPT or longer. */
	uint64_t run;    /* The run that the server has told, as in struct primary_start; or 0. */
	uint64_t parent; /* The `history` of the server that it has been a standby of; or 0. */
	struct position position;
	nsec_t at; /* When the result came. */
};

/* What a node remembers about the checks of its own server. When vipd starts, all fields are zero except `behind`,
 * `data`, the copies, and `standby_socket`, which lasts until a reboot. */
struct primary_watch {
	struct primary_attempt last;
	struct primary_attempt passed; /* The last attempt that has passed. */
	/* When this node last recorded the holder's position `applied`, in seconds since 1970; 0 if it has not. */
	uint64_t noted;
	/* The record's position `stored` before the attempt `last`, and at its end. */
	uint64_t stored_before, stored_after;
	/* The record's term before the attempt `last`, and at its end. */
	uint32_t term_before, term_after;
	/* How many attempts in a row have failed while the same socket listened. */
	unsigned int n_failed;
	/* How many of these failures in a row came while another server passed as the holder. */
	unsigned int n_beside;
	/* How many times in a row the server was a standby that receives nothing, while the holder passed. */
	unsigned int n_detached;
	/* How many times in a row the server has passed while another server passed as the holder. */
	unsigned int n_doubled;
	/* How many attempts in a row have told no role, although the server listened. */
	unsigned int n_unclear;
	/* The `socket` that the server had while it was a standby or the holder. If it passes with the same one, it has
	 * not restarted since. */
	uint64_t standby_socket;
	bool saw_holder; /* This node has seen another server pass as the holder. */
	/* The server has missed writes of the holder, and has not caught up since. */
	bool behind;
	/* Since when the server has been a standby that receives data, without a lasting delay; 0 if it is none. */
	nsec_t steady_since;
	nsec_t prompt_at; /* When it has last reported at most a minute of delay, or else `steady_since`. */
	enum primary_data data;
	/* At the attempt `last`, the server streamed from the holder of the term `term_after`. */
	bool follows;
	/* What the server has copied from a holder. The other nodes learn that only when the stream or the holder ends,
	 * since it changes with each write; `told` is what they have learned. */
	struct primary_copy copied, told;
};

/* Adds an attempt to the watch. Call it once for each attempt, before primary_step(). */
void primary_watch_take(struct primary_watch *w, const struct primary_record *r,
	const struct primary_view *v, const struct primary_server *own,
	const struct primary_attempt *attempt);
/* Writes into the record that this node's server `own` takes the name, is barred, or is free again, or which data
 * it has, if one of these is due. Call it whenever an argument may have changed. `wall` is in seconds since 1970.
 * Returns whether the record has changed. */
bool primary_step(struct primary_watch *w, struct primary_record *r, const struct primary_view *v,
	const struct primary_server *own, uint64_t wall);

/* Records the position of the last passed check of this node's server `own`, if that is the holder. Call it when vipd
 * stops. Returns whether the record has changed. */
bool primary_note_last(
	const struct primary_watch *w, struct primary_record *r, const struct service_key *own);

/* Returns whether the server's check has told no role for a while, so that vipd would miss a promotion or a
 * demotion. */
static inline bool primary_is_unclear(const struct primary_watch *w)
{
	return w->n_unclear >= PRIMARY_FAILURES;
}

/* Returns whether the standby `own` might be following a server other than the holder. No check tells which server a
 * standby follows. */
bool primary_may_follow_another(const struct primary_watch *w, const struct primary_record *r,
	const struct primary_view *v, const struct primary_server *own, uint64_t wall);
