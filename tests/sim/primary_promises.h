/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The promises of agent/primary/rules.h, checked against what has really happened. Nothing here calls the rules or reads a record.
 */
#include "primary_world.h"

/* What vipd cannot promise. A check is left out only for one of these reasons; promises_limits[] has the sentences. */
enum limit {
	LIMIT_NOT_HEARD,
	LIMIT_EARLY_COMMAND,
	LIMIT_NOT_STORED,
	LIMIT_BETWEEN_CHECKS,
	LIMIT_NOT_SEEN_BESIDE,
	LIMIT_LOOKS_LIKE_STANDBY,
	LIMIT_NOT_SEEN_AS_STANDBY,
	LIMIT_LONG_BESIDE,
	LIMIT_NO_VIPD,
	LIMIT_LAPSED,
	LIMIT_FULL,
	LIMIT_TWO_PRIMARIES,
	LIMIT_TIE,
	LIMIT_JUST_STARTED,
	LIMIT_CUT_OFF,
	LIMIT_OTHER_DATABASE,
	LIMIT_NO_COPY,
	LIMIT_OLDER_DATA,
	LIMIT_ALONE,
	N_LIMITS,
};
extern const char *const promises_limits[N_LIMITS];

/* The truth about a server. */
struct history {
	int lost_to; /* the turn that took the name from it; 0: none, or it has been a standby since */
	int stood_by_in; /* the last of its turns in or after which it was a standby */
	int named_in;    /* the last of its turns that an operator gave */
	bool yielded;    /* it had the name in a tie, and was a standby then */
	bool beside;     /* it came back from a restart as a primary beside the holder */
	int noticed_at;  /* when its node saw that; 0: it has not */
	bool met_holder; /* its node has seen one pass since it started */
	bool doubted;    /* its node may have a reason to bar it */
	int due_at;      /* 2 s after the last reason ended why it need not have the name */
	int unwell_at;   /* when it last was no primary that passes its check */
	uint64_t socket; /* of the last check */
	uint64_t standby_socket,
		seen_socket; /* with which it was a standby, and its node had the time to see that */
	/* The database that the server served in its turn `served_in`; 0 if a power cut may have undone that. */
	uint64_t served_id;
	int served_in;
	/* Positions of the server as the holder of the turn `had_in`. It must not be used with less than `had`, which it
	 * had in the run `had_run`. `seen` is that of its last passed check, and `sampled` that at the time `sampled_at`. */
	uint64_t had, had_run, seen, sampled;
	int had_in, sampled_at;
	uint64_t most;        /* The highest position that a check of the server has seen. */
	uint64_t last_run;    /* The last run in which the server has passed. */
	bool swapped;         /* The server has had more than one volume. */
	bool checked_standby; /* it was one at its last check */
	int n_failed, n_standby, n_counted; /* checks in a row */
};

struct promises {
	struct news all;
	struct history servers[N_SERVERS];
	struct {
		bool informed; /* it has asked a majority since its start, or has waited */
		int connected; /* the server + 1 to which it has open connections */
		/* Whether each server's host has answered only without its vipd since a long silence. */
		bool may_be_stranger[N_SERVERS];
	} nodes[N_NODES];
	int changed_at;      /* a server, last */
	int disturbed_at;    /* the network or a node, last */
	unsigned int limits; /* a bit for each one that was met */
	const char *broken;  /* the first promise that was; NULL: none */
	int broken_by;       /* a node */
};

/* The world calls these. The two that move the name add to the node's `news`. */
void promises_event(struct world *w, const struct event *e);
void promises_started(struct world *w, int node);
void promises_power_cut(struct world *w, int node);
void promises_looked(struct world *w, int node, size_t n_up);
void promises_watched(struct world *w, int node, int server, bool answers);
void promises_checked(struct world *w, int server, enum answer answer);
void promises_before_step(struct world *w, int server);
void promises_taken(struct world *w, int server);
void promises_resigned(struct world *w, int server);
void promises_named(struct world *w, int server, int node);
void promises_decided(struct world *w, int node, const enum role *roles);
void promises_ticked(struct world *w);

void promises_break(struct world *w, int node, const char *promise);
/* Whether nothing has disturbed the network for so long that all nodes have the news. */
bool promises_is_calm(const struct world *w);
