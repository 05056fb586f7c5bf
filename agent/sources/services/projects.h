/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Keeps the projects of Compose apart, so that staging never answers for production. Pure.
 *
 * A new container is not offered under a name that running containers of other projects have at that moment. It is
 * offered if its own project is among them, or if it has the label vipd.project. Its node decides that once, and remembers
 * it over restarts and reboots. So no backend is ever taken out for this, and a refused one never moves in.
 *
 * A name is a VIP with its port and protocol, or a host name of vipd.host. Projects at different ports get none of each
 * other's clients. Backups count only against backups, since one may be another project's page for outages.
 *
 * Two projects that start within the time that a document needs to spread are both offered, and the problem
 * "project-shared" tells of it. Staging also gets in beside containers on 0.11.0, which tells no projects, and on a node
 * that has met no other one yet.
 */
#include "agent/sources/services/service.h"

/* Initialize it with zeros. */
struct projects {
	/* When this node was upgraded to the rule, in microseconds since 1970; or 0. Older containers are all offered. */
	uint64_t since;
	size_t n;
	struct project_ruling *list; /* The oldest come first. */
};
void projects_done(struct projects *p);

/* These two return a name, in the arena. `route` begins with a host name. */
const char *projects_name_vip(const char *vip, uint8_t protocol, struct arena *arena);
const char *projects_name_host(const char *route, struct arena *arena);

/* Returns what was decided about a container with this origin. With ADMISSION_REFUSED, *ret_rival is the project that had
 * the name. */
enum admission projects_find(
	const struct projects *p, const char *origin, const char *name, const char **ret_rival);
/* Returns whether all names of a service have a ruling. */
bool projects_have_decided(const struct projects *p, const struct offered *o, struct arena *arena);

struct project_others {
	/* Hands the lists of other nodes to look(), until that returns false. It may skip those without `claim` (claims.h). */
	void (*each)(const void *userdata, const char *claim,
		bool (*look)(void *search, const struct offered_list *l), void *search);
	const void *userdata;
};
/* Decides about all services of a reading that have ADMISSION_UNDECIDED. Returns whether there was one. */
bool projects_decide(struct projects *p, const struct offered_list *reading,
	const struct project_others *others);

/* Writes a line "projects SINCE", and lines "ruling ID NAME RIVAL". NAME is a hash, and RIVAL is "-" for a container that is
 * offered. */
void projects_to_state(const struct projects *p, FILE *f);
/* Takes these lines from a text, and skips all others. A text of 0.11.0 has none, so `since` becomes `now`. */
void projects_from_state(struct projects *p, const char *text, uint64_t now);
