/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The interface of every source of VIPs. "I have nothing" and "I do not know yet" are different answers, so a source
 * says how much it knows. It is complete once it has told all that it has. Until then it may have a memory: what it
 * said before vipd restarted. Its knowledge only grows: a source that fails later keeps what it had.
 *
 * There are two sources: Mesos, and the services that nodes offer. The builder joins their content into one table of
 * VIPs. It keeps offers, each one backend for one VIP, in its catalog.
 */
#include "agent/base/util.h"
#include "agent/table/catalog/catalog.h"

enum knowledge {
	KNOWLEDGE_NONE, /* The source is not complete, and has no memory. */
	KNOWLEDGE_DISK, /* The source has what this node knew before its start. */
	/* The source has the newest memory among this node and its neighbours. */
	KNOWLEDGE_NEIGHBOURS,
	KNOWLEDGE_COMPLETE,
};

/* What a source has at one moment. */
struct source_content {
	/* A reference to a table of VIPs whose addresses are already decided for the whole cluster, or NULL. At most
	 * one source has such a table. */
	struct vip_table *table;
	/* The changes, since the last content, of the offers that every node turns into VIPs by itself; NULL if the
	 * source has no offers. add() puts them into the catalog, as parts whose ids no other source uses; it runs
	 * once, in the builder's thread. drop() frees them in the main loop. */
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
	/* When the source's memory was last known to be right, in seconds since 1970. */
	uint64_t confirmed;
	uint64_t version; /* The version grows with each change of the source. */

	/* The module that reads the source sets this callback, and source_changed() calls it. */
	void (*changed)(void *userdata, nsec_t since);
	void *userdata;
};

/* A source calls this when its content has changed, or it knows more. `since` is when it learned that. */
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

/* Returns the seconds since the source's memory was confirmed, or 0 if the clock was set back. */
static inline uint64_t source_age(const struct source *s)
{
	return wall_age_us(s->confirmed * 1000000) / 1000000;
}
