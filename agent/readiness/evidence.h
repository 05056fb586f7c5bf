/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What a node has found out about a backend, in addition to its entry in the table of VIPs. It comes from the overlay
 * (the gossip about which hosts are up), from the report in which each node describes its own backends, and from test
 * handshakes by TCP. readiness.h keeps this evidence, and judge.h chooses backends by it. */
#include "agent/readiness/ports/ports.h"
#include "agent/readiness/rules.h"
#include "agent/table/vip_table.h"

/* The reasons why a backend may get no connections, with one bit each. Views show the lowest bit that is set. */
enum reason {
	/* ---- from the table ---- */
	/* The backend may not have the VIP's address; vip_backend.refused says why. */
	REASON_REFUSED = 1 << 0,
	REASON_TASK = 1 << 1, /* The task is not healthy, according to evidence_task_health(). */
	/* ---- from the overlay ---- */
	/* The backend's host is down; or it is up again, but still avoided because it has failed often. */
	REASON_HOST_DOWN = 1 << 2,
	/* The backend's host has shut down, or has been down for as long as the setting `dead_confirm` says. */
	REASON_HOST_DEAD = 1 << 3,
	/* ---- from the report of the backend's node, or from a test handshake ---- */
	REASON_NOT_YET = 1 << 4,
	REASON_STOPPED = 1 << 5,
	REASON_CHECK_FAILS = 1 << 6,
	/* The backend is new or was away, and nothing shows yet that it works. */
	REASON_AWAITED = 1 << 7,
	/* ---- from an operator ---- */
	REASON_DRAINED = 1 << 8,
	/* ---- the backend listens, but does not work ---- */
	/* The backend's accept queue has been full or stuck for OUTLIER_HALT. */
	REASON_QUEUE_HALTED = 1 << 9,
	/* The backend's accept queue is full, or test handshakes no longer get an answer. */
	REASON_QUEUE_FULL = 1 << 10,
	REASON_QUEUE_STUCK = 1 << 11,
	REASON_UNANSWERED = 1 << 12,
	REASON_RESETS = 1 << 13,
	REASON_UNREACHABLE = 1 << 14, /* This node cannot reach the backend. */
	/* The backend is on this node behind a DNAT rule, which IPVS does not pass when it delivers to a local
	 * address. */
	REASON_MAPPED = 1 << 15,
	/* The backend's check may have failed, but its last success still holds. */
	REASON_CHECK_UNCLEAR = 1 << 16,
	/* ---- the VIP's options give the connections to other backends ---- */
	/* Other backends of the VIP have the option `primary`, and this one does not. */
	REASON_UNMARKED = 1 << 20,
	/* The VIP has no primary now, so no backend gets connections. */
	REASON_NO_PRIMARY = 1 << 21,
	REASON_TIED = 1 << 22, /* This backend and another one both hold the name as its primary. */
	/* The backend's check says that it is a primary, but it does not hold the name. */
	REASON_RIVAL = 1 << 23,
	REASON_STANDBY = 1 << 24, /* Another backend is the primary. */
	REASON_BACKUP = 1 << 25,
	REASON_FAR = 1 << 26,
	/* An operator's drain ends the backend's connections: the time of `vipctl drain --cut-after` is up, or the
	 * drain was forced in a VIP with the option `primary`. */
	REASON_FORCED_OUT = 1 << 27,
	/* The backend's address is a spare one (notes.h), and this node reaches the same server by IPv4. */
	REASON_SPARE_ADDRESS = 1 << 28,
	REASON_CUT_OFF = 1 << 29, /* The primary may have been replaced beyond a cut. */
};
/* These reasons do not mean that anything is wrong with the backend. */
#define REASONS_RESTING (REASON_STANDBY | REASON_BACKUP | REASON_FAR | REASON_SPARE_ADDRESS)
#define REASONS_NOT_PRIMARY                                                                  \
	(REASON_UNMARKED | REASON_NO_PRIMARY | REASON_TIED | REASON_RIVAL | REASON_STANDBY | \
		REASON_CUT_OFF)
#define REASONS_OPTIONS (REASONS_NOT_PRIMARY | REASON_BACKUP | REASON_FAR)
#define REASONS_HOST (REASON_HOST_DOWN | REASON_HOST_DEAD)
#define REASONS_CLOSED (REASON_NOT_YET | REASON_STOPPED)
/* These reasons count only while the setting `check_listening` is on. */
#define REASONS_PORT \
	(REASONS_CLOSED | REASON_CHECK_FAILS | REASON_AWAITED | REASON_MAPPED | REASON_QUEUE_FULL)
/* These reasons count only against an outlier: a backend that fails where an equal one does not
 * (outlier/ejection.h). */
#define REASONS_OUTLIER \
	(REASON_QUEUE_STUCK | REASON_UNANSWERED | REASON_RESETS | REASON_CHECK_UNCLEAR)
/* These reasons count only if the setting `eject_failing` allows it. */
#define REASONS_FAILING (REASONS_OUTLIER | REASON_QUEUE_HALTED | REASON_UNREACHABLE)

/* What the rules for primaries say of a server. */
enum role : uint8_t {
	ROLE_WAITING, /* The server gets no new connections, but keeps its open ones. */
	ROLE_PRIMARY,
	/* In the roles below, the server's open connections are ended. */
	ROLE_STANDBY,
	ROLE_RIVAL,
	ROLE_TIED,
	ROLE_CUT_OFF,
};

/* A struct of zeros means that the backend works, and nothing speaks against it. */
struct evidence {
	/* The backend's state, such as working or closed. The rules of rules.h keep it up to date. */
	struct backend_record record;
	/* When the backend was drained, in microseconds since 1970; 0 if it is not drained. */
	uint64_t drained;
	/* The bits of enum reason that reports, handshakes and the overlay hold against the backend. */
	uint32_t findings;
	enum health health; /* The health of the backend's host. */
	/* Whether the backend answers its clients, leaves them waiting or resets them. */
	enum conduct conduct;
	/* What the Mesos agent says about the task in its node's current report. */
	enum agent_word agent;
	/* The backend fails requests from addresses that it has never answered (outlier/clients.h). */
	bool strangers;
	/* The backend is doubted only because its answers to this node are late. */
	bool may_be_slow;
	/* The backend's port may belong to another container by now (news.h). */
	bool port_lost;
	bool forced;     /* The backend's drain holds even if the VIP has no other backend. */
	bool drain_cuts; /* The time of `drain --cut-after` is up. */
	bool leaving;    /* The backend is drained because its host is shutting down. */
	bool in_kernel;  /* The backend had a weight in the kernel when this vipd started. */
	/* How near the backend is to this node. It is set only with the option `prefer`. */
	enum prefer nearness;
	enum role role; /* The role is set only with the option `primary`. */
};

/* This node's settings. */
struct judge_options {
	bool ports_ignored; /* REASONS_PORT are shown, but have no effect. */
	enum {
		/* REASONS_FAILING keep connections from a backend. */
		EJECT_YES,
		/* REASONS_FAILING are shown, but have no effect. */
		EJECT_REPORT,
		/* REASONS_FAILING are not even shown. */
		EJECT_NO
	} eject;
	bool has_ipv4;        /* This node has an IPv4 address. */
	nsec_t drain_timeout; /* A sick backend keeps its connections for this long. */
};

/* Returns the reasons that the settings waive: they are shown, but have no effect. */
static inline uint32_t judge_options_waive(const struct judge_options *o)
{
	return (o->ports_ignored ? REASONS_PORT : 0) | (o->eject ? REASONS_FAILING : 0);
}

/* Returns a task's health. The Mesos agent's result is newer than the master's in the table, so it wins. The exceptions
 * are a task that is being killed, and Marathon's own checks, which the agent does not know. A backend that has
 * lost its port counts as being killed. */
static inline enum weight_reason evidence_task_health(
	const struct evidence *e, const struct vip_backend *b)
{
	if (e->port_lost)
		return WEIGHT_KILLING;
	if (e->agent < AGENT_PASSES || b->by_marathon || b->weight_reason == WEIGHT_KILLING)
		return b->weight_reason;
	return e->agent == AGENT_PASSES ? WEIGHT_HEALTHY : WEIGHT_UNHEALTHY;
}

/* Returns whether the backend can be chosen at all. If not, it gets no connections even as the VIP's last backend. Nor
 * do clients move to it when their own backend stops answering. */
static inline bool evidence_takes_part(
	const struct evidence *e, const struct vip_backend *b, const struct judge_options *o)
{
	return evidence_task_health(e, b) == WEIGHT_HEALTHY && !b->refused && !e->forced &&
	       !(e->findings & (REASON_MAPPED | REASON_NO_PRIMARY) & ~judge_options_waive(o));
}
