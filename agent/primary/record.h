/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Who is the primary of one name, and who must not become it. All nodes keep a copy. Every number in it only grows, so copies
 * merge in any order, and a node that has heard of a term never goes back behind it. Pure.
 *
 * As a document of the cluster it is text. Readers skip the lines and words that they do not know:
 *
 *	name tcp db.vip.internal:5432
 *	spoken 3
 *	server ADDRESS PORT HELD STATED STATEMENT SINCE BY
 */
#include "ipvs/model.h"

/* With more, those are dropped that were mentioned longest ago. */
#define PRIMARY_SERVERS_MAX 64
#define PRIMARY_BY_MAX 63

/* A server is the same in both address families: it has the main address of its node, or else its own. */
struct primary_entry {
	struct service_key server;
	uint32_t held;               /* the last term in which it had the name; 0: none */
	uint64_t since;              /* when it got that: s since 1970; 0: not known */
	char by[PRIMARY_BY_MAX + 1]; /* the operator who gave it; "": it took the name itself */
	/* What its node has said last, and the term that it knew then. An odd statement bars it. */
	uint32_t stated, statement;
};

/* All zero: there is none yet. */
struct primary_record {
	size_t n;
	struct primary_entry *entries; /* sorted; owned */
	uint32_t spoken; /* the last term in which a user's command has answered "standby" */
};
void primary_record_done(struct primary_record *r);

enum primary_standing {
	STANDING_FREE,  /* it may take the name */
	STANDING_HOLDS, /* it has the last term. Two that have it are a conflict */
	STANDING_LOST,  /* barred: it has lost the name, and has not been a standby since */
	STANDING_RESTARTED, /* barred: it came back from a restart as a primary, or has long been one beside the holder */
};

/* 0: nobody has had the name. */
uint32_t primary_record_term(const struct primary_record *r);
/* NULL: the record does not mention it. */
const struct primary_entry *primary_record_find(
	const struct primary_record *r, const struct service_key *server);
enum primary_standing primary_record_standing(
	const struct primary_record *r, const struct service_key *server);

/* Gives the server the next term. That bars all who held the name before. */
void primary_record_give(
	struct primary_record *r, const struct service_key *server, uint64_t since, const char *by);
/* A statement of the server's own node. It ends the server's term, if it has the last one. */
void primary_record_state(struct primary_record *r, const struct service_key *server, bool barred);
/* True if `from` had news. */
bool primary_record_merge(struct primary_record *to, const struct primary_record *from);

/* `name` has no line end. Caller frees. */
char *primary_record_format(const struct primary_record *r, const char *name);
/* Survives any bytes. */
struct primary_record primary_record_parse(const void *bytes, size_t n);
