/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Turns what the detectors say about a backend into one piece of news for rule 1 (rules.h), and into findings that explain it.
 * The first row that fits counts:
 *
 *   silent       its host is down; or clients here get no answer, and no reported full queue or closed port explains that;
 *                or handshakes that it used to answer have got none for OUTLIER_HALT
 *   closed       its node reports that, or a handshake is refused
 *   check fails  its node reports that, or the table says so; or its accept queue has stood still for OUTLIER_HALT
 *   works        its node reports that it listens
 *   open         a handshake is answered; or there has been no news for NEWS_WAIT, its host answers, and it is not closed
 *   none         anything else
 *
 * Only a current report counts (ports/reports.h). For a backend with the option `address`, the table is the report. Pure.
 */
#include "agent/readiness/evidence.h"

/* How long a new backend waits for its node's first report: longer than any message takes. */
#define NEWS_WAIT_FIRST NSEC_PER_SEC
/* How long any other one waits: longer than a restart of vipd takes. */
#define NEWS_WAIT (10 * NSEC_PER_SEC)

/* Whether this node can reach a backend (outlier/reach.h). */
enum reachability {
	REACHABLE,
	UNREACHABLE_FOR_HANDSHAKES, /* no client has missed an answer */
	UNREACHABLE_FOR_CLIENTS,
};

/* What the detectors say about a backend now. */
struct detections {
	const struct vip_backend *backend;
	const struct port_word *reported;  /* by its node's current report; NULL: it is in none */
	const struct port_word *handshake; /* the last result; NULL: there is none, or a report */
	enum reachability reachability;
	enum health health; /* of its node */
	bool out_of_sight;  /* this node is cut off from that one */
};

/* What is kept from one piece of news to the next. */
struct port_memory {
	struct port_word word; /* the last that was heard of the port; at first PORT_AWAITED */
	nsec_t open_at;        /* when the lack of news becomes "open"; 0: that clock is stopped */
	nsec_t stuck_since;    /* since when it accepts nothing, if its node does not time that */
	nsec_t slow_until;     /* until when evidence.may_be_slow outlasts the present silence */
};

/* Gives the news to rule 1, and updates what the detectors know in `e`. Returns when to call it again; UINT64_MAX: only when
 * the detections change. */
nsec_t news_update(struct port_memory *memory, const struct detections *d,
	const struct judge_options *options, struct evidence *e, nsec_t now);
