/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The evidence for an answer of a database's check: the values that the check has read, and how to ask for them again.
 * While the values are the same, the check would give the same answer. So a session (session.h) needs to know nothing
 * about databases, and only database.sh decides what the values mean. Pure.
 */
#include "agent/base/util.h"

/* A check asks its server, and perhaps one Sentinel. */
#define EVIDENCE_QUESTIONS_MAX 2

struct evidence_question {
	char *client; /* With this text in the variable `session`, database.sh starts the client. */
	char *text;   /* The lines to write to the client. */
	char *end;    /* A reply is complete when it contains this text. */
	/* The prefixes that mark the values in a reply, such as "role:", separated by spaces. A value ends with its
	 * line, or at a comma. */
	char *keys;
	/* The prefixes of the numbers that add up to the connection slots in use, and the prefix of their limit. Both are
	 * empty if slots do not count. These numbers are no evidence: the check's answer does not depend on them. */
	char *used_keys, *limit_key;
	uint64_t digest; /* The checksum of the values that the check has read. */
};

struct session_evidence {
	uint64_t input; /* The digest of the struct database_input with which the check ran. */
	size_t n;
	struct evidence_question questions[EVIDENCE_QUESTIONS_MAX];
};

/* Reads what tell_evidence() of database.sh has printed. A NUL must follow the `n` bytes. Returns NULL if they have no
 * evidence, or a reply without any value. */
struct session_evidence *evidence_parse(const char *output, size_t n, uint64_t input);
/* Takes NULL, and returns NULL. */
struct session_evidence *evidence_free(struct session_evidence *e);

/* Returns whether a reply to the question has the same values as the one that the check has read. */
bool evidence_is_confirmed(const struct evidence_question *q, const char *reply);

/* What a reply says about the server's connection slots. The session's own slot counts as used. */
enum slot_use {
	SLOTS_UNKNOWN,
	SLOTS_FREE,
	SLOTS_FULL,
	/* The server is over its limit, so the session may have the slot that is reserved for an administrator. */
	SLOTS_OVERFULL,
};
enum slot_use evidence_read_slots(const struct evidence_question *q, const char *reply);
