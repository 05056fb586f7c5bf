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
 * instead. docs/reference/backends.md has the promises that tests/sim/sim_judge.c checks. Pure; times are monotonic.
 */
#include "agent/cluster/health.h"

/* What the detectors say about a backend now. */
enum backend_news {
	NEWS_NONE,  /* nothing current is known */
	NEWS_WORKS, /* its node reports that it listens, and that its check passes if it has one */
	NEWS_OPEN,  /* it listens, and its check has no new result */
	NEWS_CHECK_FAILS, /* or its accept queue has stood still for OUTLIER_HALT */
	NEWS_CLOSED,      /* nothing listens at its port */
	NEWS_SILENT,      /* its host is down, or this node's clients get no answer from it */
};

/* From best to worst. From BACKEND_DRAINED on a backend is out: a backup takes over, and sticky clients and UDP flows move. */
enum backend_state {
	BACKEND_WORKING,
	BACKEND_DOUBTED,   /* it has fallen silent, or has not been heard of yet */
	BACKEND_DRAINED,   /* only a rank: a drain is an order, and leaves the state as it is */
	BACKEND_UNCHECKED, /* it listens again, and its check has not passed since */
	BACKEND_UNHEALTHY, /* its check has failed */
	BACKEND_ABSENT,    /* it is new in a VIP that this node has, or was silent for too long */
	BACKEND_CLOSED,    /* nothing listens at its port */
};

/* All that the rules remember of a backend. */
struct backend_record {
	nsec_t missed_since; /* since when its silence counts; 0: it does not */
	uint8_t state;       /* enum backend_state */
	bool silent;         /* the last news was NEWS_SILENT */
	bool cut;            /* its open connections end, unless rule 3 chooses it */
};

/* What is known of a backend when this vipd first sees it. */
struct arrival {
	bool failed;     /* the table says that its check has failed */
	bool in_use;     /* the vipd before this one has left it in use */
	bool long_gone;  /* its host has been missing for HEALTH_PAUSE or longer */
	bool vip_is_new; /* this node has not had its VIP before */
};
enum backend_state rules_first_state(struct arrival a);

/* Rule 1. `has_check`: the backend is a service with a health check. */
void rules_take_news(struct backend_record *b, enum backend_news news, bool has_check);

/* Whether clients of a silent backend could go to this one. */
bool rules_could_serve(const struct backend_record *b);

/* What rule 2 needs to know beside the record. */
struct silence_facts {
	bool elsewhere;      /* another backend of the VIP could serve */
	bool host_dead;      /* the cluster has called its host down for `dead_confirm` */
	bool host_off;       /* its host has shut down */
	nsec_t dead_confirm; /* the setting */
};
/* Rule 2. Call it after rule 1, when the facts change, and at the time that it returns (UINT64_MAX: never). */
nsec_t rules_count_silence(struct backend_record *b, struct silence_facts facts, nsec_t now);

/* What rule 3 needs to know beside the record. */
struct traits {
	uint64_t drained; /* since when, in us since 1970; 0: it is not drained */
	bool leaving;     /* it is drained because its host is shutting down */
	bool backup;      /* it has that option */
	bool weak;        /* something speaks against it that is no news, such as a full queue */
	bool far;         /* the option `prefer` wants nearer backends */
	bool sticky;      /* the VIP has the option `affinity` */
};

/* The fields are compared in this order, and the smaller value is the better one. */
struct rank {
	uint8_t out;    /* its state if it is out, else 0 */
	uint64_t drain; /* 0 without a drain; otherwise the smaller, the later it was drained */
	bool backup;
	bool silent, doubted, weak; /* all false in a sticky VIP */
	bool far;
};
/* Rule 3. */
struct rank rules_rank(const struct backend_record *b, struct traits traits);
/* Negative if `a` is the better one, 0 if they are equal. */
int rank_cmp(const struct rank *a, const struct rank *b);
