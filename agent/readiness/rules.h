/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The three rules that say which backends of a VIP get connections. Each backend has one state.
 *
 * 1. Only news changes a state.
 * 2. A silence counts only while clients have somewhere else to go.
 * 3. New connections go to the backends with the best rank.
 *
 * news.h makes the news, readiness.h calls the rules 1 and 2, and judge.h calls rule 3. A VIP with a primary follows roles.h
 * instead. tests/sim/judge_promises.h has what the rules promise. Pure; times are monotonic.
 *
 * Silences do not add up: a host that is down again and again, each time for less than
 * HEALTH_PAUSE, wakes no backup. If all backends fell silent together and one returns, the clocks
 * of the others begin only then. A sticky client of a new VIP may get a backend that has not been
 * heard of yet.
 */
#include "agent/cluster/health.h"

/* News is what is known about a backend now: from gossip about its host, from its node's report, and from test
 * handshakes. */
enum backend_news {
	NEWS_NONE, /* Nothing current is known about the backend. */
	/* The backend's node reports that it listens, and that its check passes if it has one. */
	NEWS_WORKS,
	NEWS_OPEN, /* The backend listens, but its check has no new result. */
	/* The backend's check fails, or its accept queue has stood still for OUTLIER_HALT. */
	NEWS_CHECK_FAILS,
	NEWS_CLOSED, /* Nothing listens at the backend's port. */
	/* The backend's host is down, or this node's clients get no answer from the backend. */
	NEWS_SILENT,
};

/* The states of a backend, from best to worst. From BACKEND_DRAINED on a backend is "out": a backup takes over, and
 * sticky clients and UDP flows move. */
enum backend_state : uint8_t {
	BACKEND_WORKING,
	BACKEND_DOUBTED, /* The backend has fallen silent, or has not been heard of yet. */
	/* Only struct rank uses this value. A drain is an operator's order, and leaves the backend's state as it is. */
	BACKEND_DRAINED,
	BACKEND_UNCHECKED, /* The backend listens again, but its check has not passed since. */
	BACKEND_UNHEALTHY, /* The backend's check has failed. */
	/* The backend was silent for too long. A new backend of a VIP that this node already has begins here, too,
	 * until news comes. */
	BACKEND_ABSENT,
	BACKEND_CLOSED, /* Nothing listens at the backend's port. */
};

/* All that the rules remember of a backend. */
struct backend_record {
	/* Since when the backend's silence has counted by rule 2; 0 if it does not count. */
	nsec_t missed_since;
	/* Since when the backend has been sick while another one works; 0 if that is not so. */
	nsec_t sick_since;
	enum backend_state state;
	bool silent; /* The last news was NEWS_SILENT. */
	/* The backend's open connections are to be ended, unless it still has the best rank. */
	bool cut;
	bool cut_as_sick; /* The same, because it has been sick for too long. */
};

/* What is known of a backend when this vipd first sees it. */
struct arrival {
	bool failed;     /* The table says that the backend's check has failed. */
	bool in_use;     /* The previous vipd has left the backend in use. */
	bool long_gone;  /* The backend's host has been missing for HEALTH_PAUSE or longer. */
	bool vip_is_new; /* This node has not had the backend's VIP before. */
	/* The previous vipd has left UDP flows with the backend, so the backend was not out. */
	bool has_flows;
};
enum backend_state rules_first_state(struct arrival a);

/* Applies rule 1: changes the state by the news. `has_check` says that the backend is a service with a health check. */
void rules_take_news(struct backend_record *b, enum backend_news news, bool has_check);

/* Returns whether clients of a silent backend could go to this one. */
bool rules_could_serve(const struct backend_record *b);

/* What rule 2 needs to know beside the record. */
struct silence_facts {
	bool elsewhere; /* Another backend of the VIP could serve. */
	bool host_dead; /* The backend's host has been down for `dead_confirm`. */
	bool host_off;  /* The backend's host has shut down. */
	/* The setting that says after how long a silence the backend's connections are ended. */
	nsec_t dead_confirm;
};
/* Applies rule 2: a silence that counts for long enough makes the backend absent, and later sets `cut`. Call it after
 * rule 1, when the facts change, and at the time that it returns (UINT64_MAX means never). */
nsec_t rules_count_silence(struct backend_record *b, struct silence_facts facts, nsec_t now);

/* A backend is sick if it fails its check by its own word (notes.h). Its clients keep one connection for all their calls, so
 * they move only when that ends. This sets `cut_as_sick` once it has been sick for `timeout` while another backend has worked.
 * `counts` says that both hold now. Call it as rules_count_silence(). */
nsec_t rules_count_sickness(struct backend_record *b, bool counts, nsec_t timeout, nsec_t now);

/* What rule 3 needs to know beside the record. */
struct traits {
	/* When the backend was drained, in microseconds since 1970; 0 if it is not drained. */
	uint64_t drained;
	bool leaving; /* The backend is drained because its host is shutting down. */
	bool backup;  /* The backend has the option `backup`. */
	/* Something speaks against the backend that does not change its state, such as a full accept queue. */
	bool weak;
	bool far;    /* The option `prefer` wants nearer backends. */
	bool sticky; /* The VIP has the option `affinity`. */
};

/* The fields are compared in this order, and the smaller value is the better one. */
struct rank {
	uint8_t out; /* The backend's state if that is BACKEND_DRAINED or worse, and otherwise 0. */
	/* This is 0 without a drain. Among drained backends, the one that was drained last has the smallest value. */
	uint64_t drain;
	bool backup;
	/* These three are always false in a VIP with the option `affinity`. */
	bool silent, doubted, weak;
	bool far;
};
/* Returns the backend's rank for rule 3. */
struct rank rules_rank(const struct backend_record *b, struct traits traits);
/* Returns a negative number if `a` is the better rank, and 0 if they are equal. */
int rank_cmp(const struct rank *a, const struct rank *b);
