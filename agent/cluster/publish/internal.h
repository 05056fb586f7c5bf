/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What publish.c (who publishes, who follows) and fetch.c (how to get a version from a neighbour) share. */
#include "agent/cluster/publish/publish.h"

#define NEVER UINT64_MAX

/* Parts of deltas, of up to 32 kB each, that cannot be applied yet. */
enum { PENDING_MAX = 64 };
enum { LOANS_MAX = 4 };

struct pending {
	struct peer_message *copy;
	struct message m; /* into `copy` */
};

struct neighbour {
	uint64_t id;
	struct version version; /* the last one that it told of */
	bool tried;             /* asked in this round of fetching */
	bool owes;              /* an answer to `nonce` */
	uint32_t nonce;
	struct peer_pace pace;
};

enum fetch_state {
	FETCH_IDLE,
	FETCH_ASKED,    /* for a summary */
	FETCH_FETCHING, /* pages of `version` */
};

struct fetch {
	enum fetch_state state;
	nsec_t due; /* when to begin, or if a request is under way, when to ask another, too; NEVER: nothing to fetch */
	uint64_t peer; /* that delivers the pages; before that, the last one that was asked */
	struct version version;
	uint8_t root[STORE_DIGEST];
	uint8_t *digests;      /* WIRE_DIGESTS, of that version */
	struct store *staging; /* a copy with the buckets that have come; NULL: none */
	uint8_t wanted[WIRE_BITMAP];
	uint32_t skip; /* records of the first wanted bucket that have come */
};

/* A version that neighbours are fetching. It may be older than the one that is held. */
struct loan {
	struct store *store; /* NULL: none */
	struct version version;
	nsec_t until;
};

struct publish {
	struct publish_options options;
	nsec_t now, listen_until, grace;
	nsec_t slowness; /* of the own master if it leads, otherwise of that of `top`; 0: it is not slow */
	uint64_t random;
	enum publish_mode mode;

	struct store *store;
	struct vip_table *table; /* while leading: the table of `store`; a reference, or NULL */
	struct version have; /* of `store`; zero: none */
	struct version top;  /* the greatest that this node has heard of */
	uint8_t top_root[STORE_DIGEST];
	bool top_certain; /* the publisher itself has told of it */
	uint64_t term;    /* the greatest that this node has heard of */
	nsec_t told_at; /* when a lesser publisher last made this node tell its neighbours of `top` */

	/* The publisher of `top` */
	bool live;             /* this node counts on it */
	bool left;             /* it has said that it stops */
	bool contested;        /* it must be heard twice, because of `lesser` */
	struct version lesser; /* the publisher before it */
	nsec_t lesser_at;      /* when that was last heard */
	struct version beat_of;
	uint32_t beat;
	nsec_t beat_at;    /* last heard; 0: never */
	nsec_t beat_mark;  /* an earlier one; the next one RETURN_AFTER later was sent after this */
	nsec_t said_after; /* the last message was sent after this time; 0: not known */
	nsec_t confirmed_at;
	nsec_t gives_up_at; /* on a publisher that has ended; 0: it has not */
	nsec_t polled_at;     /* the last polled table of this node */
	struct version given; /* the last OUTPUT_TABLE; zero: another table is in force */

	/* This node as a publisher */
	bool leading;
	bool claimed;    /* since the own master leads */
	bool listened;   /* has waited long enough for other publishers */
	nsec_t own_at;   /* the own master's last proof; 0: it does not lead */
	nsec_t yield_at; /* the last time it yielded to a greater term */
	nsec_t claimed_at, sent_at, remind_at;
	nsec_t fetched_at; /* when all nodes should have the last change that was too large for a delta */
	uint32_t own_beat;

	nsec_t linked_at; /* the last new neighbour */
	size_t n_neighbours;
	struct neighbour neighbours[PEER_NEIGHBOURS_MAX];
	size_t n_pending;
	struct pending pending[PENDING_MAX];
	struct fetch fetch;
	struct loan loans[LOANS_MAX];

	bool term_due, mode_due, table_due, confirmed_due, lead_due;
	struct outbox outbox;
	struct publish_status counts;
};

/* ---- publish.c ---- */

/* `peer` is 0 for a multicast; `tag` is that of the request for a response. */
void publish_send(struct publish *p, uint64_t peer, uint32_t tag, const struct message *m);
/* Tells all neighbours except one of `top`. */
void publish_tell_top(struct publish *p, uint64_t except);
/* Whether this version counts; see publish_options and PUBLISH_TERM_MAX. */
bool publish_believes(const struct publish *p, const struct version *v, bool speaks);
/* This node hears of a version. True if it is greater than all before. */
bool publish_note(struct publish *p, const struct version *v, const uint8_t *root, bool certain);
/* A neighbour counts on the publisher of `top`, and heard it this long ago. */
void publish_vouched(struct publish *p, nsec_t silence);
/* The `silence` of a SUMMARY. */
uint32_t publish_silence(const struct publish *p);
/* `store`, which is taken over, is this version now. */
void publish_hold(struct publish *p, struct store *store, const struct version *v);
bool publish_in_step(const struct publish *p);
/* This node lacks a version, or has just started and does not know yet whether somebody publishes. */
bool publish_needs_neighbours(const struct publish *p);

/* ---- fetch.c ---- */

/* Begins at `when` if it is idle. */
void fetch_soon(struct publish *p, nsec_t when);
void fetch_stop(struct publish *p);
/* Ends the loans that are over by then. */
void fetch_end_loans(struct publish *p, nsec_t by);
void fetch_tick(struct publish *p);
void fetch_answer_ask(struct publish *p, uint64_t from, uint32_t tag, const struct message *m);
void fetch_answer_fetch(struct publish *p, uint64_t from, uint32_t tag, const struct message *m);
void fetch_take_summary(struct publish *p, uint64_t from, const struct message *m);
void fetch_take_body(struct publish *p, uint64_t from, const struct message *m);
/* The neighbours have changed: asks another one if the one that was asked is gone. */
void fetch_check_peer(struct publish *p);
struct neighbour *fetch_neighbour(struct publish *p, uint64_t id); /* NULL: none */
