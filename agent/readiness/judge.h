/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Which backends of a VIP get new connections, and why the others do not. This is the only place that decides it: the
 * kernel, HAProxy and `vipctl why` read the result. Pure.
 *
 * The more an action can destroy, the more evidence it needs. To send a new connection to an equal backend costs nothing.
 * To wake a backup, to move a sticky client and to cut a connection can cost data.
 *
 *                                                new connections   wakes a   moves a         cuts open
 *   evidence                                     go to an equal    backup    sticky client   connections
 *   weak:
 *     requests end unanswered, or with a reset   yes               no        no              no
 *     its accept queue is full or stands still   yes               no        no              no
 *     this node cannot reach it                  yes               no        no              no
 *     its check has no clear result              yes               no        no              no
 *     its host is silent, or held                yes               no        no              no
 *     it is awaited after a pause of its host    yes               no        no              no
 *     it is unheard, as after a boot here        yes               no        yes             no
 *   strong:
 *     that queue has stood still for 30 s        yes               yes       yes             no
 *     its clients here have no way to it for 3 s yes               yes       yes             no
 *     its check fails, or its port is closed     yes               yes       yes             no
 *     its host is down for 3 s, or it is drained yes               yes       yes             no
 *     its host is dead                           yes               yes       yes             yes
 *
 * A backup is no equal of the others, and no measure for them. Backends that rest only by `prefer` are equals.
 *
 * Nothing is held against a host's silence while the VIP has nowhere else to go: its connections stay, and new ones wait. Hosts
 * that fell silent together keep their roles, and have HEALTH_RELINK to return together.
 *
 * A primary has no equal, and neither its closed sockets nor its queue nor its reach count. primary/rules.h says which server it is.
 */
#include "agent/cluster/health.h"
#include "agent/readiness/ports/ports.h"
#include "agent/table/vip_table.h"

/* What speaks against a backend; a bit each. Views show the lowest one. */
enum reason {
	/* The table says it. */
	REASON_REFUSED = 1 << 0, /* see vip_backend.refused */
	REASON_TASK = 1 << 1,    /* see vip_backend.weight_reason */
	/* The overlay has found it out. */
	REASON_HOST_DOWN = 1 << 2,
	REASON_HOST_DEAD = 1 << 3, /* confirmed: its open connections end, too */
	/* Its node reports it, or a probe. */
	REASON_NOT_YET = 1 << 4,
	REASON_STOPPED = 1 << 5,
	REASON_CHECK_FAILS = 1 << 6,
	REASON_AWAITED = 1 << 7,
	/* An operator has ordered it. */
	REASON_DRAINED = 1 << 8,
	/* It listens, and does not work. */
	REASON_QUEUE_HALTED = 1 << 9, /* one of the next two, for OUTLIER_HALT */
	REASON_QUEUE_FULL = 1 << 10,
	REASON_QUEUE_STUCK = 1 << 11,
	REASON_UNANSWERED = 1 << 12,
	REASON_RESETS = 1 << 13,
	REASON_UNREACHABLE = 1 << 14, /* from this node */
	/* It is on this node behind a DNAT rule, which IPVS does not pass when it delivers to a local address. */
	REASON_MAPPED = 1 << 15,
	REASON_CHECK_UNCLEAR = 1 << 16, /* as port_word.unclear; the weakest of REASONS_FAILING */
	/* The VIP's options give the connections to others (roles.h). */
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
/* Its open connections end, too. */
#define REASONS_CUT \
	(REASON_HOST_DEAD | REASON_TIED | REASON_RIVAL | REASON_STANDBY | REASON_FORCED_OUT)
#define REASONS_HOST (REASON_HOST_DOWN | REASON_HOST_DEAD)
/* Where these are weak, its host may only pause, or have paused. */
#define REASONS_PAUSE (REASON_HOST_DOWN | REASON_AWAITED)
#define REASONS_CLOSED (REASON_NOT_YET | REASON_STOPPED)
#define REASONS_PORT                                                                             \
	(REASON_NOT_YET | REASON_STOPPED | REASON_CHECK_FAILS | REASON_AWAITED | REASON_MAPPED | \
		REASON_QUEUE_FULL)
#define REASONS_FAILING                                                                 \
	(REASON_QUEUE_HALTED | REASON_QUEUE_STUCK | REASON_UNANSWERED | REASON_RESETS | \
		REASON_UNREACHABLE | REASON_CHECK_UNCLEAR)

/* What the rules for primaries say of a server. */
enum role {
	ROLE_WAITING, /* it gets no new connections, and keeps its open ones */
	ROLE_PRIMARY,
	/* The connections of the others end. */
	ROLE_STANDBY,
	ROLE_RIVAL,
	ROLE_TIED,
};

/* What is known about a backend beside the table. All zero: nothing speaks against it. */
struct evidence {
	enum health health;   /* of its host */
	enum port_state port; /* never PORT_DRAINED */
	bool mapped;          /* REASON_MAPPED */
	uint64_t drained;     /* by an operator, since when: us since 1970; 0: it is not */
	enum prefer nearness; /* to this node; only known for a backend with `prefer` */
	bool forced;          /* that drain holds even if the VIP has no other backend */
	bool cut;             /* the time of `drain --cut-after` is up */
	bool in_kernel;       /* it got connections when this vipd started */
	bool unheard;         /* no news of it yet, in a VIP that is new on this node */
	bool paused;          /* it is awaited only because its host has probably paused */
	bool was_ready;       /* it is awaited, and took connections until its host fell silent */
	bool open;            /* it is awaited only for its check: its port is known to be open */
	enum role role;       /* only with the option `primary` */
	bool leaving;         /* it is drained, and its host is shutting down */
	enum conduct conduct; /* as its node reports it */
	bool strangers;       /* as in struct port_word */
	bool unclear;         /* likewise */
	bool halted;          /* REASON_QUEUE_HALTED */
	bool unreachable;     /* from this node; no other node knows it */
	bool unsure; /* that is new or only foreseen, or its full accept queue explains it */
	bool split;  /* this node is cut off or in a minority, and may reach another backend */
	nsec_t pause_ends, flapping; /* as in struct node_health */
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

struct ruling {
	uint32_t weight;  /* 0: it gets no new connections, and `reasons` is not 0 */
	uint32_t reasons; /* enum reason: what keeps connections from it */
	uint32_t waived;  /* what would, if another backend did better or the settings let it */
	uint32_t weak;    /* those of both that are weak evidence */
};

/* What a VIP that is not silent has for a new connection. */
enum prospect {
	PROSPECT_AWAITED,   /* no backend is known to listen */
	PROSPECT_MAKESHIFT, /* only one that is drained, fails its check, or whose host is silent */
	PROSPECT_GOOD,
};

struct judgement {
	bool all_down; /* no host is up, so all count as up: rather this node is cut off */
	bool silent;   /* no backend can take connections, and some refuse them */
	bool sticky;   /* a client stays with its backend */
	enum prospect prospect;
	const struct vip_backend *primary; /* the one that has the VIP; NULL: none */
	struct ruling backends[];          /* in the order of the VIP's */
};

/*
 * A backend gets new connections if the table gives it a weight, its host is up, and no other such backend is readier.
 * The order is: takes connections; has no room for them; is drained; awaits its check; fails it; refuses them. So if no backend listens, all get
 * connections, except those with REASON_MAPPED: a socket that never accepts may have their port.
 *
 * Of drained backends the one that was drained last is the readiest: work on one node after the other never leaves a
 * VIP without a backend. One whose drain is forced takes part in this, and gets nothing. One whose host is shutting down is
 * the least ready, because its port may close when nobody is left to report it.
 *
 * Of these backends, one that fails gets nothing only while an equal one does better, and at most half of them do, unless
 * more lie beyond a split. When a backup has taken over, none of the others gets connections.
 *
 * `evidence` has an element for each backend. The caller frees the result with free().
 */
struct judgement *judge_vip(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options);
/* Of two hosts that are silent or have just returned: whether they fell silent within HEALTH_RELINK of each other. For one
 * that flaps, the first time counts and the last. */
bool judge_fell_together(const struct evidence *a, const struct evidence *b);
/* The health of the backend's own host, which is not that of its node if it is elsewhere. */
enum health judge_health(const struct vip_backend *b, const struct evidence *e);
