/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A record says which server holds a name as its primary, and which servers are barred from taking it. Each new holder
 * begins a new term, and terms are numbered. All nodes keep a copy of the record. Every number in it only grows, so
 * copies merge in any order, and a node never returns to an earlier term. Pure.
 *
 * As a document of the cluster it is text. Readers skip the lines and words that they do not know:
 *
 *	name tcp db.vip.internal:5432
 *	spoken 3
 *	database TERM SERIAL SINCE SYSTEM_ID
 *	progress ADDRESS PORT TERM RESETS SERIAL RUN STORED APPLIED EARLIER
 *	server ADDRESS PORT HELD STATED STATEMENT SINCE BY
 */
#include "ipvs/model.h"

/* The most servers in a record. Beyond that, those that were mentioned longest ago are dropped. */
#define PRIMARY_SERVERS_MAX 64
#define PRIMARY_BY_MAX 63

/* One server in a record. It has one entry for both address families, under the main address of its node, or under its
 * own address if it runs on another machine. */
struct primary_entry {
	struct service_key server;
	uint32_t held;  /* The last term in which the server held the name; 0 if it never has. */
	uint64_t since; /* When the server got that term, in seconds since 1970; 0 if not known. */
	/* The operator who gave the server the name; empty if the server took it by itself. */
	char by[PRIMARY_BY_MAX + 1];
	/* Only the server's own node bars or frees it by a statement. `statement` numbers these, so that the latest
	 * wins a merge; an odd number means barred. `stated` is the latest term that the node knew then. */
	uint32_t stated, statement;
};

/* The database that the holder of one term serves. Only the holder's own node writes this. */
struct primary_database {
	uint32_t term;   /* The holder's term; 0 if no check has told an identifier. */
	uint32_t serial; /* A counter of the databases in this term. The highest wins a merge. */
	/* When this was recorded, in seconds since 1970. The earlier time wins a tie: a rebuilt host that starts alone
	 * begins at the first term again, and its empty database must not replace the cluster's. */
	uint64_t since;
	uint64_t system_id; /* The identifier, as in struct primary_words. */
};

/* This value of `stored` says that no position can prove any more that the holder has the data. `run` has it, too,
 * unless vipd 0.11.0 has written the record. */
#define PRIMARY_DIVERGED UINT64_MAX

/* How far the holder of one term has come (sources/services/position.h). Only the holder's own node writes this. */
struct primary_progress {
	struct service_key server; /* The holder. After a conflict, a term has had two. */
	uint32_t term;             /* The holder's term; 0 if no check has told a position. */
	/* How often the holder was accepted with a lower `stored`. Between two resets the higher one wins a merge, so a
	 * rebuilt host that has started alone does not replace the cluster's. */
	uint32_t resets;
	uint32_t serial; /* A counter of the changes, which decides if `stored` is the same. */
	uint64_t
		run; /* The run of the server that had these positions; 0 if its check tells none. */
	uint64_t stored, applied;
	/* The value of `applied` at least PRIMARY_PROGRESS_EVERY before it was last written; or 0. */
	uint64_t earlier;
};

/* A struct of zeros is the record of a name that has had no holder yet. */
struct primary_record {
	size_t n;
	/* The entries are sorted by server, and belong to the record. */
	struct primary_entry *entries;
	/* The last term in which a check command that a user wrote has answered "standby". It shows that the command
	 * can tell a standby from a failure. */
	uint32_t spoken;
	struct primary_database database;
	struct primary_progress progress;
};
void primary_record_done(struct primary_record *r);

enum primary_standing {
	STANDING_FREE, /* The server may take the name. */
	/* The server has the latest term. If two servers have it, they are in conflict. */
	STANDING_HOLDS,
	/* The server is barred: it has lost the name, and has not been a standby since. */
	STANDING_LOST,
	/* The server is barred: it came back from a restart as a primary, or has long been a primary beside the
	 * holder. */
	STANDING_RESTARTED,
	/* The server is barred: it had the name, and came back without the name's data. Only primary_standing() of
	 * rules.h returns this. */
	STANDING_LACKS_DATA,
};

/* Returns the latest term, or 0 if no server has held the name. */
uint32_t primary_record_term(const struct primary_record *r);
/* Returns the server's entry, or NULL if the record has none. */
const struct primary_entry *primary_record_find(
	const struct primary_record *r, const struct service_key *server);
enum primary_standing primary_record_standing(
	const struct primary_record *r, const struct service_key *server);

/* Gives the server the next term. That bars all who held the name before. */
void primary_record_give(
	struct primary_record *r, const struct service_key *server, uint64_t since, const char *by);
/* Records the statement of the server's own node that the server is barred, or is not. If the server holds the name,
 * that ends its term. */
void primary_record_state(struct primary_record *r, const struct service_key *server, bool barred);
/* Records which database the holder of the latest term serves. */
void primary_record_set_database(struct primary_record *r, uint64_t system_id, uint64_t since);
/* Records how far the holder of the latest term has come. It sets the fields `term`, `resets` and `serial` itself. */
void primary_record_set_progress(struct primary_record *r, struct primary_progress p);
/* Merges `from` into `to`, and returns whether `to` has changed. */
bool primary_record_merge(struct primary_record *to, const struct primary_record *from);

/* Returns the record as text. `name` must not contain a newline. Caller frees. */
char *primary_record_format(const struct primary_record *r, const char *name);
/* Parses a record from text. Any input is safe. */
struct primary_record primary_record_parse(const void *bytes, size_t n);
