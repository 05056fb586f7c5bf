/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Turns what the detectors (the overlay, nodes' reports and test handshakes) say about a backend into one piece of
 * news, which changes the backend's state (rules.h), and into findings that explain it. The first row that fits the
 * backend counts:
 *
 *   silent       its host is down; or clients here get no answer, and no reported full queue or closed port explains that;
 *                or handshakes that it used to answer have got none for OUTLIER_HALT
 *   closed       its node reports that, or a handshake is refused
 *   check fails  its node reports that, or the table says so; or its accept queue has stood still for OUTLIER_HALT
 *   works        its node reports that it listens
 *   open         a handshake is answered; or there has been no news for NEWS_WAIT, its host answers, and it is not closed
 *   none         anything else
 *
 * A port that Docker has chosen is lost if it closes while its node's vipd is away: after a restart, Docker gives the same
 * numbers to other containers. The backend then stays closed, and is not even the last resort, until that vipd is back.
 *
 * Only a current report counts (ports/reports.h). For a backend with the option `address`, the table is the report. Pure.
 *
 * Handshakes begin only when a restart of the backend's vipd would be over, so a backend that stops
 * just after its vipd fails clients for 3 s. They may miss a restart of less than 3 s, and show
 * neither a hang nor a recovery. After this node's reboot, an open port stands for a remembered
 * pass.
 *
 * No handshake can test a UDP port. So if a host crashes and answers again within HEALTH_PAUSE, UDP
 * flows to it do not move.
 *
 * A backend that recovers while this node is cut off or stopped stays unhealthy here if its own vipd then stops. A UDP
 * backend that starts or stops while its vipd is away keeps its state. If a host answers again and its vipd or its IPv6
 * comes more than NEWS_WAIT later, its backends can get connections until a handshake is refused or that vipd reports.
 * A node that has rejoined may for 3 s use a backend that stopped meanwhile.
 *
 * The overlay is the gossip network by which nodes learn who is up. In its report, a node tells the others which of its
 * backends listen.
 */
#include "agent/readiness/evidence.h"

/* How long a new backend waits for its node's first report: longer than any message takes. */
#define NEWS_WAIT_FIRST NSEC_PER_SEC
/* How long a backend that is not new waits for news before its port is assumed to be open. A restart of vipd takes
 * less. */
#define NEWS_WAIT (10 * NSEC_PER_SEC)

/* Whether this node can reach a backend (outlier/reach.h). */
enum reachability {
	REACHABLE,
	UNREACHABLE_FOR_HANDSHAKES, /* Test handshakes fail, but no client has missed an answer. */
	UNREACHABLE_FOR_CLIENTS,
};

/* What the detectors say about a backend now. */
struct detections {
	const struct vip_backend *backend;
	/* The backend's entry in its node's current report; NULL if there is none. */
	const struct port_word *reported;
	/* The result of the last test handshake; NULL if there is none, or if there is a report. */
	const struct port_word *handshake;
	enum reachability reachability;
	enum health health; /* The health of the backend's node. */
	bool out_of_sight;  /* This node is cut off from the backend's node. */
};

/* What is kept from one piece of news to the next. */
struct port_memory {
	/* The last thing that was heard about the port. Its state is PORT_AWAITED at first. */
	struct port_word word;
	/* When the port will be assumed open if no news comes; 0 while that clock is stopped. */
	nsec_t open_at;
	/* Since when the backend has accepted no connection. It is 0 if the backend accepts, or if its own node
	 * measures that time. */
	nsec_t stuck_since;
	/* Until this time, the backend's present silence may be mere slowness, so evidence.may_be_slow stays set. */
	nsec_t slow_until;
	bool lost; /* The port has closed, and may be another container's now. */
};

/* Makes news of the detections, and updates the backend's state and findings in `e`. Returns when to call it again, or
 * UINT64_MAX if that is needed only when the detections change. */
nsec_t news_update(struct port_memory *memory, const struct detections *d,
	const struct judge_options *options, struct evidence *e, nsec_t now);
