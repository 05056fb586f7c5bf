/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What every source of VIPs is. "I have nothing" and "I do not know yet" are different answers, so a source says how
 * much it knows. Its knowledge only grows: a source that fails later keeps what it had.
 */
#include "agent/base/util.h"
#include "agent/table/catalog/catalog.h"

enum knowledge {
	KNOWLEDGE_NONE,       /* it is not complete, and has no memory */
	KNOWLEDGE_DISK,       /* it has what this node knew before its start */
	KNOWLEDGE_NEIGHBOURS, /* it has the newest memory of this node and its neighbours */
	KNOWLEDGE_COMPLETE,
};

/* What a source has at one moment. */
struct source_content {
	/* VIPs whose addresses are decided already, for the whole cluster. A reference; NULL: none. At most one source
	 * has such a table. */
	struct vip_table *table;
	/* What has changed, since the last content, in the offers that every node turns into VIPs by itself; NULL: it has no
	 * offers. add() runs once, in the builder's thread, and sets parts whose ids no other source uses. drop() runs in
	 * the main loop. */
	void *offers;
	void (*add)(void *offers, struct catalog *to, struct owners_basis *basis, uint64_t now);
	void (*drop)(void *offers);
};

struct source {
	const char *name;
	enum table_part part;
	struct source_content (*content)(void *self);
	void *self;

	enum knowledge knowledge;
	uint64_t confirmed; /* of a memory: when it was last known to be right, in s since 1970 */
	uint64_t version;   /* grows with each change */

	/* Set by whoever reads the source. */
	void (*changed)(void *userdata, nsec_t since);
	void *userdata;
};

/* The source has other content, or knows more. `since` is when it learned that. */
static inline void source_changed(struct source *s, enum knowledge knowledge, nsec_t since)
{
	if (knowledge > s->knowledge)
		s->knowledge = knowledge;
	s->version++;
	if (s->changed)
		s->changed(s->userdata, since);
}

static inline bool source_is_remembered(const struct source *s)
{
	return s->knowledge == KNOWLEDGE_DISK || s->knowledge == KNOWLEDGE_NEIGHBOURS;
}

/* Seconds since its memory was confirmed; 0 if the clock was set back. */
static inline uint64_t source_age(const struct source *s)
{
	return wall_age_us(s->confirmed * 1000000) / 1000000;
}
