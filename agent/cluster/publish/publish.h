/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Spreads the VIP table over the overlay. The vipd beside the leading Mesos master publishes it. All others follow,
 * and poll Mesos only while they hear no publisher.
 *
 * This is a state machine without sockets, clocks, logs or randomness. It gets messages and the time, and returns
 * messages and what the daemon has to do. The simulation runs the same code.
 *
 * What is published. The whole table is a set of small records with a digest (record.h, store.h); wire.h shows the
 * messages. A table has a version: term, node and sequence, compared in this order. After each answer of its master the
 * publisher multicasts an announcement (nothing is new) or a delta. A delta names the digests of the content before
 * and after it. A node applies it to a copy if it holds the content before, and uses the copy if its digest is right.
 * A node that has missed something compares the digests of 1,024 buckets with a neighbour, and fetches the buckets
 * that differ into a copy, page by page. So a node never uses a part of a table, and any node that has a version can
 * serve it: when ten thousand nodes start at once, they load each other and not a master. After a change
 * that is too large for a delta, the publisher holds back other large ones while the nodes fetch it.
 *
 * Who publishes. Mesos elects the leader. A vipd publishes while the master beside it says that it leads. Its first
 * version has a greater term than any that this node has heard of or written down: a Lamport clock. Wall clocks are
 * not used, because a master whose clock is an hour fast would win for an hour. The cases:
 *
 * - A new leader: its vipd knows the old publisher's term from the overlay, and claims a greater one.
 * - A publisher that restarts, perhaps without its disk: it asks its neighbours before it claims.
 * - Two masters believe that they lead, until the old one notices: the one that claimed last has the greater term,
 *   and the other one yields. It does not claim again while it hears the winner. When a publisher's master stops
 *   leading, the publisher says so, and a node that had yielded claims at once.
 * - Two nodes claim the same term without having heard each other: the greater node id wins.
 * - Two partitions, each with a publisher, join again: a node that hears a publisher with a lesser term than another
 *   one tells its neighbours of the greater one. When the publisher learns of it, it claims a greater term.
 *
 * So while a master wrongly believes that it leads, and only its vipd is heard or has the greater term, nodes believe
 * its table. Nodes that poll that master do, too. This ends when the master notices, within the time-out of its
 * ZooKeeper session.
 *
 * Who follows. A node believes versions only from nodes that its daemon takes for masters. Its table is confirmed while
 * it is the announced one, and the publisher announces only when its master has just proved that it leads. So one rule
 * covers all faults of masters, publishers and the overlay: a node whose table was not confirmed for `timeout` polls Mesos
 * itself. It does so earlier if the publisher's process has ended. It waits longer by the time that a slow master needs
 * for its state, because its own poll would take as long, and make that master slower still.
 *
 * Which is newer, a polled or a published table? A node that polls returns to a publisher when it has heard it for a
 * while, and holds a version that the publisher sent after this node's last poll. The overlay may deliver
 * announcements up to a minute late, but then all at once. So an announcement is that new if it arrives RETURN_AFTER
 * later than another one that arrived after the poll. The node puts its next poll off for that, but only by seconds. A
 * node that has just started needs only a neighbour that hears the publisher.
 *
 * For the same reason a greater term alone changes nothing. See contest() in publish.c for when a new publisher must
 * be heard twice.
 */
#include "agent/base/util.h"
#include "agent/cluster/publish/wire.h"

/* Terms grow by one with each new publisher. Nobody could claim a greater term than the greatest number, so a node
 * does not believe a term that is more than PUBLISH_TERM_LEAP above the one it knows. If it knows none, it believes
 * any up to PUBLISH_TERM_MAX. */
#define PUBLISH_TERM_MAX (UINT64_C(1) << 48)
#define PUBLISH_TERM_LEAP (UINT64_C(1) << 16)

struct publish_options {
	uint64_t node;  /* this node's id in the overlay; not 0 */
	uint64_t term;  /* the greatest that was written down; 0: none */
	bool may_lead;  /* a Mesos master runs beside it */
	nsec_t timeout; /* poll Mesos without a confirmation for this long; 0: 6 s */
	uint64_t seed;  /* of all randomness */
	/* Whether `node` is a master, so that its versions count; and, if it `speaks` itself, whether it is up now.
	 * Do not pass on what a node sent before it was restarted. */
	bool (*believes)(void *userdata, uint64_t node, bool speaks);
	void *userdata;
};

enum publish_mode {
	PUBLISH_LISTENING, /* there may be a publisher: does not poll Mesos for a while */
	PUBLISH_FOLLOWING, /* the table is the publisher's */
	PUBLISH_POLLING,   /* hears no publisher: the table is polled */
	PUBLISH_LEADING,   /* publishes its own master's table */
};

struct publish;

struct publish *publish_new(const struct publish_options *options, nsec_t now);
struct publish *publish_free(struct publish *p); /* takes NULL; returns NULL */

/* ---- in: from the overlay ---- */

/* Any bytes are safe: what it does not understand or believe is counted. */
void publish_take(struct publish *p, nsec_t now, const struct peer_message *message);
/* The nodes that can be asked. */
void publish_set_neighbours(struct publish *p, nsec_t now, const uint64_t *ids, size_t n);

/* The vipd of this node has ended. If that is the publisher, poll after `wait`, unless a publisher is heard by then. */
void publish_node_ended(struct publish *p, nsec_t now, uint64_t node, nsec_t wait);

/* ---- in: from the daemon ---- */

/* The own master leads, as it has last shown at the time `proved`, and this is its table. Call this after each proof, even
 * if nothing has changed. True if this node should use the table; false if it follows another publisher. With `table`
 * NULL it is not ready yet, and nothing is published. It may keep a share of the table (vip_table_share()). */
bool publish_lead(struct publish *p, nsec_t now, nsec_t proved, const struct vip_table *table);
/* The own master has needed this long for its last state. Call this before publish_lead(). */
void publish_set_slowness(struct publish *p, nsec_t slowness);
/* Whether a Mesos master runs beside it. */
void publish_set_may_lead(struct publish *p, nsec_t now, bool may);
/* The own master does not lead. */
void publish_stop_leading(struct publish *p, nsec_t now);

/* Nodes wait so much longer for a publisher, because the polls of a large cluster would load a slow master more. */
void publish_set_grace(struct publish *p, nsec_t grace);
/* A table that this node has polled at that time is in force now. */
void publish_polled(struct publish *p, nsec_t at);

void publish_tick(struct publish *p, nsec_t now);
nsec_t publish_deadline(const struct publish *p); /* UINT64_MAX: none */

/* ---- out ---- */

/* Beside messages to send: what the daemon has to do. */
enum publish_output_kind {
	OUTPUT_TERM =
		PEER_OWN, /* publish_status().term is greater: write it down before the next pop */
	OUTPUT_MODE,      /* publish_mode() has changed */
	OUTPUT_TABLE,     /* publish_copy() is in force now */
	OUTPUT_CONFIRMED, /* it still is */
	OUTPUT_LEAD,      /* ask its own master for a proof */
};

/* The next output, whose kind is one of enum peer_kind or enum publish_output_kind. False if there is none. */
bool publish_pop(struct publish *p, struct peer_message *ret);

/* ---- to look at ---- */

enum publish_mode publish_mode(const struct publish *p);
const char *publish_mode_text(enum publish_mode mode);
/* A copy of what is held; delivery.h makes a table of it. */
struct store *publish_copy(struct publish *p);

struct publish_status {
	enum publish_mode mode;
	struct version have;      /* what is held */
	struct version announced; /* the newest that was heard of */
	uint64_t term;            /* the greatest that was heard of */
	uint8_t root[STORE_DIGEST];
	size_t n_records;
	nsec_t timeout;   /* with the grace and the slowness */
	nsec_t heard;     /* when the publisher was heard last; 0: never */
	nsec_t confirmed; /* when the table was the announced one last; 0: never */
	bool fetching;
	/* Counters. */
	uint64_t announcements, deltas, deltas_applied, fetches, pages, served, bytes_out;
	uint64_t malformed, disbelieved, refused; /* refused: a digest was wrong, a bound was met */
	uint64_t claims, yields, fallbacks, returns;
};
void publish_status(struct publish *p, struct publish_status *ret);

/* ---- A shortcut for simulations ---- */

/* Holds what the other one publishes, and follows it, as if all had been received. */
void publish_preload(struct publish *p, nsec_t now, const struct publish *leader);
