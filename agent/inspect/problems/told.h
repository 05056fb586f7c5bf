/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The problems that a node tells the others, as text with a line for each object:
 *
 *	ID SEVERITY FAILS SINCE OBJECT
 *	service-file warning 0 1767225600 /etc/vipd/services.d/web.conf
 *
 * SINCE is in s since 1970. OBJECT is the rest of the line, and may be empty. Readers make the sentences. Pure.
 *
 * A node tells up to three objects of each kind. They arrive after about 3 s, those about kernel settings and links after 13 s,
 * and up to 5 s later for each 1,000 nodes.
 */
#include "agent/inspect/problems/problems.h"

#define TOLD_DOCUMENT "problems"
/* Of one node; and of one kind, so that no kind crowds out the others. */
#define TOLD_MAX 64
#define TOLD_OF_KIND_MAX 3

/* A change is told after it has lasted so long, and after a random time of up to TOLD_SPREAD for each node: if all have one
 * problem, each node gets 200 documents per second. */
#define TOLD_AFTER (3 * NSEC_PER_SEC)
#define TOLD_SPREAD (5 * NSEC_PER_MSEC)

struct told {
	char id[32], object[128];
	enum severity severity;
	bool fails;
	uint64_t since;
};

struct told_list {
	size_t n;
	struct told list[TOLD_MAX];
};

/* Those that `before` has keep their time. */
void told_add(struct told_list *ret, const struct problems *p, const struct told_list *before,
	uint64_t now);
/* Caller frees. */
char *told_to_text(const struct told_list *l);
/* Survives any bytes; `bytes` may be NULL. A line that is not understood is a warning with the id "unreadable". */
void told_from_text(struct told_list *ret, const uint8_t *bytes, size_t n);
