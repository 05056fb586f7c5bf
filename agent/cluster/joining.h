/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Whether this node has found its cluster since vipd started, and if not, why. Pure.
 */
#include "agent/cluster/overlay/failures.h"
#include "gossip/gossip.h"

/* A node that has not joined after this time has a problem. By then it has called its contacts six times or more, and
 * even the slowest contact has proved that it has the cluster's key. */
#define JOIN_TIME (5 * NSEC_PER_SEC)
_Static_assert(JOIN_TIME > 2 * GOSSIP_ANSWER_TIME, "a connection and the proof");
/* If another vipd has answered within JOIN_TIME, the node gets this much more time, for the greeting and to compare the
 * lists of members. */
#define JOIN_TIME_ANSWERED (4 * GOSSIP_ANSWER_TIME)

/* The advice that is shown on a node without the cluster's key. */
#define JOIN_KEY_FIX                                                                           \
	"run vipctl join (vipctl token on a member shows a token), or copy the key file from " \
	"another node with mode 600, then: systemctl reload vipd"

enum join_state {
	/* The node has no contacts and remembers no members, so it has nobody to join. */
	JOIN_ALONE,
	JOIN_JOINING, /* The node tries to join, and joining_deadline() has not passed. */
	JOIN_FAILED,  /* The deadline has passed, but the node goes on trying. */
	JOIN_JOINED,  /* The node has reached another node. It may have been cut off since. */
};

/* Why this node takes no part in the overlay, the gossip network of all nodes. */
enum overlay_off {
	OVERLAY_ON,
	OVERLAY_OFF_NO_KEY,
	OVERLAY_OFF_BAD_KEY_FILE,
	OVERLAY_OFF_PORT_TAKEN,
	OVERLAY_OFF_ERROR,
};

struct joining {
	bool has_peers; /* This node has contacts or remembered members other than itself. */
	bool joined;
	bool answered; /* Another vipd has answered within JOIN_TIME. */
	nsec_t since;  /* When this node began to try to join. */
	enum overlay_off off;
};

nsec_t joining_deadline(const struct joining *j);
enum join_state joining_state(const struct joining *j, nsec_t now);
/* Returns the name of a state, such as "not-joined". */
const char *join_state_text(enum join_state state);

struct join_cause {
	const char *name; /* A short id of the cause, such as "no-key". */
	char *text;       /* What is wrong, and what to do. Caller frees. */
	/* Nothing has answered, so this node's own network interface may be the cause. */
	bool may_be_link;
};

/* Returns the likely reason why this node has not joined. If the overlay is off, `off_text` is the message that says
 * why. `failures` has the failed calls to other nodes, or is NULL if they are not known. */
struct join_cause joining_cause(enum overlay_off off, const char *off_text,
	const struct failures *failures, unsigned int port);
