/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module alone decides what is wrong on this node. The status line, doctor, why, the
 * dashboard and the metric vipd_problem only show its list. docs/reference/problems.md has all
 * ids. The objects of a problem are the things that it concerns, such as VIPs, nodes or files.
 *
 * To add a kind of problem, write a function and a row in one of the files kinds_*.c, and a row
 * in problems.md. Code that shows a problem must decide by its fields, never by words in its
 * text.
 */
#include <json-c/json.h>

#include "agent/inspect/daemon.h"
#include "agent/inspect/findings.h"
#include "agent/inspect/standing/standing.h"
#include "agent/inspect/twins.h"

/* A problem names at most this many objects, and only counts the rest. */
#define PROBLEM_OBJECTS_MAX 20

struct problems;

struct problem_kind {
	const char *id;    /* Scripts and alerts use the id, so it never changes. */
	const char *check; /* `vipctl doctor` shows the problem under this check. */
	enum severity severity;
	unsigned int flags;
	void (*find)(const struct daemon *d, struct problems *to);
	const char *title; /* Other nodes show this title in place of the problem's text. */
	const char *fix;   /* This fix applies unless a problem sets its own. */
};

enum {
	PROBLEM_FAILS = 1, /* Connections fail now, or will fail once backends move. */
	/* The problem is reported to the other nodes, which cannot see it themselves. Its `find`
	 * runs every second, and must be quick. */
	PROBLEM_TOLD = 2,
	/* The problem is with a source of services, such as Mesos, and can be why a VIP or a backend is missing. */
	PROBLEM_OF_SOURCE = 4,
	/* `find` asks the kernel or a thread, so it runs only every 10 s for these reports. */
	PROBLEM_SLOW = 8,
	/* The problem is not recorded in the history of events (timeline.h), mostly because the events of a VIP, a site
	 * or a node say the same. That history looks for all other kinds every second. */
	PROBLEM_NO_EVENT = 16,
	PROBLEM_HITS_VIPS = 32, /* `vipctl why` mentions the problem for every VIP. */
	/* A healthy node has the problem, too, so only problem.culprits says where the cause is. For all other kinds
	 * the cause is on this node. */
	PROBLEM_ANYWHERE = 64,
	/* The objects are sites. One that is named by a pool's address is not called after the host that has it now. */
	PROBLEM_OF_SITES = 128,
};

struct problem {
	const struct problem_kind *kind;
	const char *text;
	const char *evidence; /* The evidence gives details for the text, or is NULL. */
	/* The quote has the output of a check, or is NULL. Only problems_show_quotes() makes it visible. */
	const char *quote;
	const char *fix;
	/* The problem concerns `n_all` objects, of which `objects` names `n_objects`. */
	size_t n_objects, n_all;
	const char *objects[PROBLEM_OBJECTS_MAX];
	bool of_vips; /* The objects are VIPs, so two with one name differ in their protocol. */
	struct culprits culprits; /* Only the kinds with PROBLEM_ANYWHERE have culprits. */
};

/* A group has the VIPs that are down, or those that are degraded, as the objects of `all`.
 * all.evidence explains the first few. `by_verdict` splits them by their exact verdict. */
struct vip_group {
	struct problem all, by_verdict[_VERDICT_N];
};

/* The metrics name at most this many VIPs that are down. */
#define DOWN_NAMED_MAX 100

/* A tally counts VIPs as people do: the IPv4 and the IPv6 VIP of one name and port count once,
 * with the worse verdict. */
struct vip_tally {
	size_t n;
	struct vip_group down, degraded;
	struct problem unsure;
	/* Each of these five collects the VIPs with one kind of trouble: a stuck accept queue, unanswered requests,
	 * colliding connections, backends that disagree about an option, and a backend that keeps crashing. */
	struct problem stuck, unanswered, colliding, disputed, crashing;
	struct problem shared; /* These VIPs have containers of several projects of Compose. */
	const struct problems *of_primaries;
	/* The objects are this node's backends that have been unable to take connections for a
	 * minute. */
	struct problem silent_backends;
	bool has_hosts;
	struct twins_count distinct;
	/* In the remaining fields, the IPv4 and the IPv6 VIP of a name count separately. */
	size_t each_by_verdict[_VERDICT_N], each_by_coarse[_VERDICT_N];
	struct failure_counts failures;
	/* These are the short names of the first VIPs of `down`. */
	size_t n_down_names;
	const char *down_names[DOWN_NAMED_MAX];
	/* These count only the backends of VIPs that are not down. The alert about a VIP that is down stands for its own. */
	struct failure_counts failures_apart;
	size_t n_silent_apart;
};

struct problems {
	struct arena *arena;
	const struct liveness *hosts; /* Texts take the names of hosts from here. */
	size_t n;
	struct problem *list; /* The problems are in the order of their kinds' tables. */
	/* The remaining fields are for the `find` functions of the kinds. */
	const struct problem_kind *kind; /* The `find` of this kind is running now. */
	/* `vips` has the counts of working and failing VIPs. It is NULL until a kind asks for them. */
	const struct vip_tally *vips;
	/* `overlay` is a copy of what the gossip thread knows about all nodes. It is NULL if that thread was not asked
	 * yet, or does not answer. */
	struct overlay_snapshot *overlay;
	bool asked_overlay;
};

/* Returns an empty list. */
struct problems problems_make(const struct daemon *d);
struct problems problems_find(const struct daemon *d);
/* Works like problems_find(), but uses a tally that is already made (survey.h). */
struct problems problems_find_with(const struct daemon *d, const struct vip_tally *vips);
/* Finds only the kinds with PROBLEM_TOLD. `slow` chooses those with or without PROBLEM_SLOW. */
struct problems problems_find_told(const struct daemon *d, bool slow);
/* Finds the kinds that have neither PROBLEM_TOLD nor PROBLEM_NO_EVENT. */
struct problems problems_find_rest(const struct daemon *d, const struct vip_tally *vips);
/* Makes each quote the evidence of its problem. A check's output may have a secret, so this is not for the HTTP port. */
void problems_show_quotes(struct problems *p);
void problems_done(struct problems *p);
#define AUTO_PROBLEMS CLEANUP(problems_done)

/* Returns NULL if this release has no kind with the id. */
const struct problem_kind *problems_find_kind(const char *id);
/* Returns an array of objects with the keys "id", "check", "severity", "connections_fail",
 * "of_source", "caused_here", "caused_on", "object", "objects", "count", "text", "evidence" and
 * "fix". */
json_object *problems_to_json(const struct problems *p);

/* ---- The files kinds_*.c use the rest of this header. ---- */

/* Each list ends with an empty row. */
extern const struct problem_kind kinds_of_primaries[], kinds_of_vips[], kinds_of_sources[],
	kinds_of_kernel[], kinds_of_cluster[], kinds_of_pools[], kinds_of_node[], kinds_of_link[],
	kinds_of_routing[], kinds_of_shortages[], kinds_of_sites[], kinds_of_dcos[];
extern const struct problem_kind kinds_of_missed[], kinds_of_labels[];

/* Adds a problem whose text is a sentence without a full stop. `object` is NULL if the problem
 * concerns the whole node. The result is valid until the next problem is added. Texts that the
 * caller puts into it must be static, or in to->arena. */
__attribute__((format(printf, 3, 4))) struct problem *problem_add(
	struct problems *to, const char *object, const char *format, ...);
/* Adds an object to `group`, a problem that only collects objects and is not on the list. */
void problem_note(struct problems *to, struct problem *group, const char *object);
/* Adds a problem such as "2 nodes are down: a, b" with the group's objects. `one` or `several`
 * gives the words after the number. Returns NULL if the group is empty. */
struct problem *problem_add_group(
	struct problems *to, const struct problem *group, const char *one, const char *several);
/* Returns the object as a text should show it: the address of a host becomes its name. */
const char *problem_name(struct problems *to, const char *object);
/* The same for an object of a problem of this kind, which may be NULL. */
const char *problem_object_name(
	struct problems *to, const struct problem_kind *kind, const char *object);
/* Returns the names of the group's first five objects: "a, b, c, d, e, ...". */
const char *problem_names(struct problems *to, const struct problem *group);
/* Copies the text into to->arena. Returns NULL if `text` is NULL. */
const char *problem_copy(struct problems *to, const char *text);
const struct vip_tally *problems_tally(const struct daemon *d, struct problems *to);
/* Returns whether any pool serves labels of this kind, such as VIPS_OF_HOST (ingress/vips.h). */
bool problems_pools_publish(const struct daemon *d, unsigned int kind);
