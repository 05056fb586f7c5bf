/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A pool is a load balancer for outside clients: a part of HAProxy's configuration that some nodes run.
 *
 * These rules decide which nodes run a pool, and which of them is the holder: the node that has the pool's address.
 * There is no leader: each node applies the rules to the reports of all nodes. A node's rank says how well it can serve
 * at the address. Moving the address ends all sessions at it, so:
 *
 * 1. A node's rank changes only by news: something that the node has observed, or was told.
 * 2. If the holder falls silent, the other nodes wait before they take the address.
 * 3. The holder gives the address only to a node of a better rank that is ready to take it.
 * 4. A node that has lost both the cluster and its servers leaves the address to the others.
 *
 * candidates.h makes the input, and ingress/address.h carries the decision out on the network.
 * tests/sim/address_promises.h has what the rules promise. The module is pure, and its times are
 * monotonic.
 *
 * Known limits:
 * - If the ranks of two nodes change within a second, the holder may hand the address over in vain.
 * - A holder behind a queue of 2 to 3 s keeps the address, although HAProxy's connections to other
 *   hosts run out of time.
 * - If half of the cluster is deleted and not forgotten, a pool without a working server is
 *   stranded everywhere.
 * - If a pool names its servers only by address, a spare of two that loses its private network can
 *   take a floating address before HAProxy's checks fail.
 * - Two hosts that boot together after months meet each other, and may run `address_command`. So
 *   may one whose `state_dir` was copied without its times.
 * - If a host gets an address that a pool already has, no node takes the address, but a holder
 *   keeps it. A node may still take it if that host has been off since all nodes restarted.
 */
#include "agent/base/util.h"

/* Nodes that can reach each other again have each other's reports after this time. */
#define ADDRESS_HEARD (2 * NSEC_PER_SEC)

/* ---- rule 1: news about this node's HAProxy and uplink ---- */

/* vipd regularly asks this node's HAProxy whether it lives. This is the result of the last question. */
enum proxy_news {
	PROXY_NEWS_ANSWER,
	PROXY_NEWS_SILENCE, /* HAProxy has not answered yet. */
	PROXY_NEWS_REFUSAL, /* No process listens at HAProxy's socket. */
};

enum proxy_state {
	PROXY_WORKS,
	/* HAProxy's answer is overdue. The node keeps its rank, but is not ready to take an address over. */
	PROXY_LATE,
	PROXY_HANGS,
	PROXY_ENDED,
	/* HAProxy ended so long ago that pools without an address move to other nodes, too. */
	PROXY_GONE,
};

/* The state of this node's HAProxy, and how long it has been silent or refused connections. Initialize it with
 * zeros. */
struct proxy_record {
	enum proxy_state state;
	nsec_t silent_for, refused_for;
};
/* Updates the record with the result of a question. `watched` is how long vipd has run since the last result. It leaves
 * out the time in which the whole host was paused, so that such a pause does not make HAProxy late. */
void pool_rules_take_news(struct proxy_record *r, enum proxy_news news, nsec_t watched);

/* The interval at which vipd checks the uplink: the interface by which visitors come to the pool's address. */
#define UPLINK_EVERY (500 * NSEC_PER_MSEC)

enum uplink_news {
	UPLINK_NEWS_CARRIER, /* The uplink has a carrier, and there is no gateway to ask. */
	UPLINK_NEWS_ANSWER,
	UPLINK_NEWS_SILENCE,
	UPLINK_NEWS_NO_CARRIER,
};

/* The state of the uplink in the last 3 s. In the first three states, it has had a carrier throughout. */
enum uplink_state {
	/* Nothing is sure about the gateway, or the node does not report its uplink. */
	UPLINK_UNPROVEN,
	UPLINK_ANSWERS,  /* The gateway has answered throughout. */
	UPLINK_SILENT,   /* The gateway has not answered at all. */
	UPLINK_UNSTEADY, /* The carrier was missing for a part of the time. */
	UPLINK_NO_CARRIER,
};

/* The state of one uplink, and how long its latest results have lasted. Initialize it with zeros. */
struct uplink_record {
	enum uplink_state state;
	nsec_t answered_for, silent_for, down_for;
	/* The time that must still pass before the last loss of the carrier is forgotten. */
	nsec_t unsteady_for;
};
/* Updates the record with the result of one check. Each call counts as UPLINK_EVERY, whatever the clock says, so a
 * pause of the whole host does not make the gateway seem silent. */
void pool_rules_take_uplink(struct uplink_record *r, enum uplink_news news);

/* How a node serves a pool. The last three are in order from better to worse. */
enum serving {
	SERVING_NOT,   /* The node has not tried to start the pool yet, or is giving it up. */
	SERVING_WHOLE, /* The node serves the pool, in its latest version or an earlier one. */
	/* The node serves the pool, but another program has a port that an update has added. */
	SERVING_PARTLY,
	SERVING_HANGS, /* Visitors get no answer, because HAProxy hangs or the node is offline. */
	SERVING_FAILED,
};

static inline bool serving_works(enum serving s)
{
	return s == SERVING_WHOLE || s == SERVING_PARTLY;
}

/* The facts about a pool on this node from which pool_rules_serving() decides how the node serves it. */
struct own_pool {
	enum proxy_state proxy;
	bool has_address; /* The pool has an address of its own. */
	bool in_force;    /* HAProxy has some version of the pool, and is to keep it. */
	bool at_address; /* HAProxy was seen to serve the version in force at the pool's address. */
	bool has_error;  /* The last attempt to start or update the pool has failed. */
	bool is_offline; /* Visitors get nothing from this node; see holder_ranks_offline(). */
	/* `lacks_port` is set if another program answers at a port that the pool's next version needs.
	 * `lacks_primary_port` is set, too, if that port should lead to a primary, such as a database's. */
	bool lacks_port, lacks_primary_port;
};
enum serving pool_rules_serving(struct own_pool own);

/* ---- the decision ---- */

enum presence {
	PRESENCE_UP,
	PRESENCE_HOST_ONLY, /* The node's host answers, but its vipd does not. */
	/* The node's host answers again after a silence, so its report may be from an earlier boot. */
	PRESENCE_RETURNED,
	PRESENCE_DOWN,
};

/* A node that could run the pool. */
struct candidate {
	uint64_t node;
	enum presence presence;
	nsec_t presence_since;
	/* When the node's vipd last answered a ping while it had no gossip connection; 0 if it has not. */
	nsec_t ping_answered_at;
	/* The fields below come from the node's last report. */
	enum serving serving;
	enum uplink_state uplink;
	uint64_t tried_version; /* The last version of the pool that the node has tried to run. */
	bool remote;            /* The node is not in the network of the pool's address. */
	bool drained;           /* An operator has drained the node. */
	bool leaving;           /* The node's host is shutting down, or has shut down. */
	/* The node is ready to take the address: it has heard the other nodes, and its HAProxy is not late. */
	bool ready;
	/* The node has no usable copy of a certificate file that another node has, and no excuse (copies.h). */
	bool lacks_certificate;
	bool all_down; /* The node's HAProxy has no server of the pool that works. */
	bool holds_address;
	/* When the first client came to the address on this node, in ms since 1970; 0 if none has. Of two holders, the
	 * one with the later time has taken over. */
	uint64_t clients_since_ms;
};

/* How well this node knows the state of the other nodes. */
enum sight {
	SIGHT_CLEAR,
	SIGHT_NONE,  /* This node has just started, or is in a minority of the cluster. */
	SIGHT_ALONE, /* This node reaches no other node, and may be the last one alive. */
};

/* What this node has lost in a split of the network, as input for rule 4. All fields are false if it has lost
 * nothing. */
struct isolation {
	/* This node reaches at most half of the cluster, and a node that it has lost may have the address. */
	bool is_apart;
	/* vipd's own list of backends and of live hosts leaves this node no server of the pool. That is known at
	 * once. */
	bool lacks_servers;
	/* A server that a raw line of the pool names is on another machine, and has passed its latest check. */
	bool has_raw_server;
	/* HAProxy has no server that works, and the split can be the cause. That takes seconds to show. */
	bool servers_fail;
	/* When this node started, it had heard no other node for the time `forget_after`, and it has met none since. */
	bool is_outdated;
	/* Another node wants the address, and has asked the network who has it (ingress/askers.h). */
	bool is_asked;
	/* This node has asked the network who has the address, and another machine has answered. */
	bool is_answered;
};

/* Why this node does not take the address, and does not run the address_command that asks a provider for it. */
enum restraint {
	RESTRAINT_NONE,
	/* The node has lost both the cluster and the pool's servers (rule 4). */
	RESTRAINT_STRANDED,
	/* One of the other reasons applied until a moment ago, and the node waits to hear of a holder. */
	RESTRAINT_ENDING,
	/* The node is outdated (see struct isolation). It runs no command, but may still take the address, in case the
	 * provider still sends the traffic here. */
	RESTRAINT_OUTDATED,
};

/* The input of a decision: one pool and its candidates, as this node sees them. */
struct pool_view {
	const char *name;
	size_t count; /* The number of nodes that should run the pool. */
	bool has_address;
	/* A hosting provider moves the address, so a node cannot ask the network who has it. */
	bool floats;
	enum sight sight;
	struct isolation isolation;
	nsec_t pause;  /* How long the other nodes wait for a holder whose host is silent. */
	bool in_force; /* This node's HAProxy has some version of the pool, and is to keep it. */
	size_t n;
	const struct candidate *list; /* The `n` candidates. This node comes first, and is up. */
	/* This node's HAProxy has long got no connection to a server that works (haproxy/unreached.h). */
	bool has_unreached;
	/* This node reaches no other node, and its drain has ended since it lost them. */
	bool is_undrained_alone;
};

/* What the rules remember about a pool from one decision to the next. Initialize it with zeros. */
struct holder_memory {
	/* The last node that was seen up and with the address, and when it was last seen so. */
	uint64_t node;
	nsec_t at;
	/* The fields below are about this node. Each time is 0 while its condition does not apply. */
	bool is_offline;
	/* This node's HAProxy has reached no server while another node's did, as behind a firewall. */
	bool is_walled_off;
	/* These times say since when this node, and some other ready node, have had a server without a break. */
	nsec_t own_server_since, other_server_since;
	enum restraint restraint;
	nsec_t apart_since, lacks_servers_since;
	/* When RESTRAINT_ENDING is over. Other restraints do not use it. */
	nsec_t restrained_until;
	/* When this node gave the address up by rule 4. It is reset once another node is seen with the address. */
	nsec_t let_go_at;
};

static inline bool holder_ranks_offline(const struct holder_memory *m)
{
	return m->is_offline || m->is_walled_off;
}

/* Returns whether this node is offline: its uplink fails while another node has a better one. The node then stays
 * offline until its own uplink recovers. Call this before each decision. */
bool pool_rules_is_offline(const struct pool_view *v, bool was_offline);

/* What this node knows about the last holder, which decides how long it waits. All zeros mean that it knows nothing. */
struct address_wait {
	bool is_released; /* The last holder reports that it has given the address up. */
	nsec_t pause;     /* How long to wait for a silent holder; 0 if no holder is silent. */
	/* When the holder's host will have been down for `pause`. It is UINT64_MAX if only asking the network can tell
	 * whether the address is free. */
	nsec_t ends;
};

/* The result of a decision: what this node does about one pool. */
struct placement {
	bool runs_here; /* This node is to run the pool. */
	/* This node is drained or shuts down, and another node is to run the pool instead. */
	bool relieved;
	/* Another node that should run the pool has neither started it yet nor failed. */
	bool awaits_others;
	bool address;   /* This node keeps the address, or takes it if no machine answers for it. */
	bool yields;    /* This node gives the address to another node. */
	bool contested; /* Another node reports that it has the address. */
	/* This node would give the address up if another public node asked the network for it. */
	bool listens;
	/* This node gave the address up, and no other node has taken it in time. */
	bool takes_back;
	struct address_wait wait;
	/* The latest time at which another node that can have the address came up. */
	nsec_t back_at;
	/* When to decide again even if the view stays the same; UINT64_MAX means never. */
	nsec_t decide_again_at;
};
/* Applies the rules to one pool, and updates `memory`. Call it whenever the view has changed. */
struct placement pool_rules_decide(
	const struct pool_view *v, struct holder_memory *memory, nsec_t now);

/* Applies rule 2 to a node that asks the network who has the address. Its questions have got no answer for the time
 * `unanswered`, and `was_answered` says whether earlier ones got one. Returns how much longer the node must ask, or 0
 * if it may take the address. */
nsec_t pool_rules_ask_for(
	struct address_wait wait, nsec_t unanswered, bool was_answered, nsec_t now);

/* Sorts the nodes so that those that should run the pool come first. All nodes get the same order. */
void pool_rules_sort(const char *pool, struct candidate *list, size_t n);
