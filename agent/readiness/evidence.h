/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What a node knows about a backend beside the table. readiness.h keeps it, and judge.h reads it. */
#include "agent/readiness/ports/ports.h"
#include "agent/readiness/rules.h"
#include "agent/table/vip_table.h"

/* What speaks against a backend; a bit each. Views show the lowest one. */
enum reason {
	/* The table says it. */
	REASON_REFUSED = 1 << 0, /* see vip_backend.refused */
	REASON_TASK = 1 << 1,    /* see evidence_task_health() */
	/* The overlay has found it out. */
	REASON_HOST_DOWN = 1 << 2, /* or it is back, and held because it flaps */
	REASON_HOST_DEAD = 1 << 3, /* it has shut down, or is down for `dead_confirm` */
	/* Its node reports it, or a handshake shows it. */
	REASON_NOT_YET = 1 << 4,
	REASON_STOPPED = 1 << 5,
	REASON_CHECK_FAILS = 1 << 6,
	REASON_AWAITED = 1 << 7, /* it is new or was away, and nothing shows yet that it works */
	/* An operator has ordered it. */
	REASON_DRAINED = 1 << 8,
	/* It listens, and does not work. */
	REASON_QUEUE_HALTED = 1 << 9, /* one of the next two, for OUTLIER_HALT */
	REASON_QUEUE_FULL = 1 << 10,  /* or handshakes have stopped to get an answer */
	REASON_QUEUE_STUCK = 1 << 11,
	REASON_UNANSWERED = 1 << 12,
	REASON_RESETS = 1 << 13,
	REASON_UNREACHABLE = 1 << 14, /* from this node */
	/* It is on this node behind a DNAT rule, which IPVS does not pass when it delivers to a local address. */
	REASON_MAPPED = 1 << 15,
	REASON_CHECK_UNCLEAR = 1 << 16, /* as port_word.unclear */
	/* The VIP's options give the connections to others. */
	REASON_UNMARKED = 1 << 20,   /* others have `primary`, and it has not */
	REASON_NO_PRIMARY = 1 << 21, /* nor does any other get them */
	REASON_TIED = 1 << 22,       /* it has the name, and so has another one */
	REASON_RIVAL = 1 << 23,      /* its check passes, but it does not have the name */
	REASON_STANDBY = 1 << 24,    /* another one is the primary */
	REASON_BACKUP = 1 << 25,
	REASON_FAR = 1 << 26,
	REASON_FORCED_OUT = 1 << 27, /* a drain's cut is due, or it is forced with `primary` */
};
/* Nothing is wrong with it. */
#define REASONS_RESTING (REASON_STANDBY | REASON_BACKUP | REASON_FAR)
#define REASONS_NOT_PRIMARY \
	(REASON_UNMARKED | REASON_NO_PRIMARY | REASON_TIED | REASON_RIVAL | REASON_STANDBY)
#define REASONS_OPTIONS (REASONS_NOT_PRIMARY | REASON_BACKUP | REASON_FAR)
#define REASONS_HOST (REASON_HOST_DOWN | REASON_HOST_DEAD)
#define REASONS_CLOSED (REASON_NOT_YET | REASON_STOPPED)
/* The setting `check_listening` turns these off. */
#define REASONS_PORT \
	(REASONS_CLOSED | REASON_CHECK_FAILS | REASON_AWAITED | REASON_MAPPED | REASON_QUEUE_FULL)
/* These count only against an outlier (outlier/ejection.h). */
#define REASONS_OUTLIER \
	(REASON_QUEUE_STUCK | REASON_UNANSWERED | REASON_RESETS | REASON_CHECK_UNCLEAR)
/* The setting `eject_failing` turns these off. */
#define REASONS_FAILING (REASONS_OUTLIER | REASON_QUEUE_HALTED | REASON_UNREACHABLE)

/* What the rules for primaries say of a server. */
enum role {
	ROLE_WAITING, /* it gets no new connections, and keeps its open ones */
	ROLE_PRIMARY,
	/* The connections of the others end. */
	ROLE_STANDBY,
	ROLE_RIVAL,
	ROLE_TIED,
};

/* All zero: the backend works, and nothing speaks against it. */
struct evidence {
	struct backend_record record; /* what the rules 1 and 2 have made of the news */
	uint64_t drained;             /* since when, in us since 1970; 0: it is not drained */
	uint32_t findings;            /* enum reason: what the detectors hold against it */
	uint8_t health;               /* enum health: of the machine on which it runs */
	uint8_t conduct;              /* enum conduct: how it treats its clients */
	uint8_t agent;                /* enum agent_word: in a current report */
	bool strangers;               /* it fails peers that it has never answered (clients.h) */
	bool may_be_slow; /* it is doubted only because its answers to this node are late */
	bool forced;      /* its drain holds even if the VIP has no other backend */
	bool drain_cuts;  /* the time of `drain --cut-after` is up */
	bool leaving;     /* it is drained because its host is shutting down */
	bool in_kernel;   /* it had a weight in the kernel when this vipd started */
	uint8_t nearness; /* enum prefer: to this node; only with the option `prefer` */
	uint8_t role;     /* enum role; only with the option `primary` */
};

/* This node's settings. */
struct judge_options {
	bool ports_ignored; /* REASONS_PORT are waived */
	enum {
		EJECT_YES,
		EJECT_REPORT,
		EJECT_NO
	} eject; /* REASONS_FAILING count, are waived, are left out */
};

/* The reasons that are shown, and have no effect. */
static inline uint32_t judge_options_waive(const struct judge_options *o)
{
	return (o->ports_ignored ? REASONS_PORT : 0) | (o->eject ? REASONS_FAILING : 0);
}

/* The agent's result of a health check is newer than the master's. It knows nothing of Marathon's. */
static inline enum weight_reason evidence_task_health(
	const struct evidence *e, const struct vip_backend *b)
{
	if (e->agent < AGENT_PASSES || b->by_marathon || b->weight_reason == WEIGHT_KILLING)
		return (enum weight_reason)b->weight_reason;
	return e->agent == AGENT_PASSES ? WEIGHT_HEALTHY : WEIGHT_UNHEALTHY;
}

/* A backend that does not take part gets nothing even as the last one, and is nowhere to go in rule 2. */
static inline bool evidence_takes_part(
	const struct evidence *e, const struct vip_backend *b, const struct judge_options *o)
{
	return evidence_task_health(e, b) == WEIGHT_HEALTHY && !b->refused && !e->forced &&
	       !(e->findings & REASON_MAPPED & ~judge_options_waive(o));
}
