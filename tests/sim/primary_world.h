/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Five hosts in virtual time; the first three have a database. The rules, the record and each server's instance are the
 * real ones. All around them is a model of agent/primary/keeper.c, of the timers of checks.c and of hosts.c in
 * agent/sources/services/, and of the overlay.
 */
#include <limits.h>
#include <sys/param.h>

#include "agent/primary/own_server.h"

#define N_SERVERS 3
#define N_NODES 5
#define NOBODY (-1)
/* All times are ticks of 250 ms, the keeper's interval. */
#define SECOND 4
#define NEVER INT_MAX
#define DOWN_AFTER (3 * SECOND)   /* HEALTH_PAUSE */
#define DEAD_AFTER (15 * SECOND)  /* dead_confirm */
#define STALE_AFTER (30 * SECOND) /* HOSTS_STALE_AFTER */
#define START_WAIT (30 * SECOND)  /* PRIMARY_WAIT */
#define STORED_AFTER SECOND       /* a document is on the disk */
#define LATE_MAX (3 * SECOND)     /* of a message in a rough network */
/* A host has left after this time, as with `forget_after = 80s`. Few sequences last for the usual ten minutes. */
#define LEFT_AFTER (40 * SECOND)

/* NOLINTBEGIN(bugprone-macro-parentheses): they declare their argument */
#define EACH_SERVER(s) for (int s = 0; s < N_SERVERS; s++)
#define EACH_NODE(i) for (int i = 0; i < N_NODES; i++)
/* NOLINTEND(bugprone-macro-parentheses) */

enum mode {
	MODE_BUILT_IN, /* the check says "standby" */
	MODE_ELECTED,  /* likewise, and it asks a failover tool */
	MODE_PLAIN,    /* it fails on a standby */
	MODE_ANY,      /* primary = any */
	N_MODES,
};

enum event_kind {
	/* `who` is a server. */
	EVENT_PROMOTE,
	EVENT_DEMOTE,
	EVENT_STOP,
	EVENT_WITHDRAW, /* it stops, and is not offered until it listens again */
	EVENT_RESTART,
	EVENT_RESTART_EMPTY, /* it comes back as a primary, whatever it was */
	/* The server restarts as a primary with a database that was made anew, or with its former one again. Only
	 * MODE_BUILT_IN has this event. */
	EVENT_SWAP_VOLUME,
	EVENT_RESTORE, /* The same, but the other volume has an old backup of the same database. */
	EVENT_RECOVER, /* it crashes, and listens for a while before it answers */
	EVENT_FAIL,    /* its check does, once */
	EVENT_FULL,    /* begins or ends: its check cannot tell, or with `arg` runs out of time */
	EVENT_COMMAND, /* an operator names it, on node `arg` */
	/* `who` is a node. Each begins or ends. */
	EVENT_POWER,
	EVENT_PAUSE,
	EVENT_VIPD,
	/* Of all. */
	EVENT_POWER_ALL, /* they boot one by one, node `who` first */
	EVENT_SPLIT,     /* `arg` has a bit for each node of one side; 0 heals */
	EVENT_ROUGH,     /* begins or ends: messages are late, lost and out of order */
	N_EVENT_KINDS,
};

struct event {
	enum event_kind kind;
	int who, arg;
	int then; /* ticks until the next one */
};

/* For the promises only, and never shown to the rules: how many moves of the name led to each server's last turn, as far as news
 * of them has come to a place. 0: it had no turn. */
struct news {
	int turn[N_SERVERS];
	int barred_in
		[N_SERVERS]; /* The last turn in which the server was barred for a lack of data. */
};

/* One version of the cluster's document. */
struct version {
	int number, author;
	size_t n;
	struct primary_entry entries[N_SERVERS];
	struct primary_database database;
	struct primary_progress progress;
	struct news news;
};

/* What a node tells of its check. */
struct result {
	int serial, run; /* `run` counts the starts of its vipd */
	bool passes, shaky, withdrawn;
	uint64_t system_id;
	struct primary_start start;
};

/* The data of a server. All fields are zero unless the mode is MODE_BUILT_IN. */
struct volume {
	uint64_t system_id;
	struct position position;
	uint64_t n_unsynced; /* How much of `position.applied` a power cut takes back. */
};

struct database {
	bool primary; /* or it will be, when it has started */
	bool full, slow, fails_once;
	uint64_t socket; /* 0: its port is closed */
	int listens_at, answers_at;
};

/* What a node knows of a server. */
struct peer {
	struct result result;
	int n_silent, n_unwatched; /* ticks */
	bool closed, known, fell, died, lapsed;
};

struct host {
	bool off, paused, stopped; /* the last: only its vipd */
	int boots_at, started_at, run;

	struct primary_record record;
	struct news news;
	int document, stored; /* in world.versions */
	int store_at, write_at;
	bool compared, heard;
	struct peer peers[N_SERVERS];

	struct database db;
	struct volume data, unmounted;
	struct result result;
	struct instance *instance;
	struct own_server server;
	bool is_offered, has_booted, must_tell;
	int check_at;
	bool passed_before, withdrawn;

	struct primary_server servers[N_SERVERS], offered[N_SERVERS];
	struct primary_view view; /* has the offered ones */
	bool changed;             /* the record or the view, since the last decision */
	enum primary_state state;
	int uses; /* the server that its kernel gives new connections */
};

struct message {
	int due, from, to, document;
	struct result results[N_SERVERS];
};

struct world {
	enum mode mode;
	unsigned int random;
	int now;
	unsigned int side; /* a bit for each node */
	bool rough;
	uint64_t n_sockets;
	struct host hosts[N_NODES];
	size_t n_versions, n_messages;
	struct version *versions;
	struct message *messages;
	struct promises *promises;
};

void world_init(struct world *w, enum mode mode, unsigned int seed, struct promises *promises);
void world_done(struct world *w);
/* False: it cannot happen now, and nothing has changed. */
bool world_apply(struct world *w, const struct event *e);
void world_tick(struct world *w);

static inline void news_add(struct news *to, const struct news *from)
{
	EACH_SERVER (s) {
		to->turn[s] = MAX(to->turn[s], from->turn[s]);
		to->barred_in[s] = MAX(to->barred_in[s], from->barred_in[s]);
	}
}

static inline bool host_is_alive(const struct host *h)
{
	return !h->off && !h->paused;
}

static inline bool host_runs_vipd(const struct host *h)
{
	return host_is_alive(h) && !h->stopped;
}

static inline bool world_answers(const struct world *w, int server)
{
	const struct host *h = &w->hosts[server];

	return host_is_alive(h) && h->db.socket && w->now >= h->db.answers_at;
}

static inline bool world_is_primary(const struct world *w, int server)
{
	return world_answers(w, server) && w->hosts[server].db.primary;
}

static inline bool world_is_standby(const struct world *w, int server)
{
	return world_answers(w, server) && !w->hosts[server].db.primary;
}
