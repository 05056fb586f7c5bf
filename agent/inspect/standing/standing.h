/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The standing of a VIP says whether the VIP works on this node, and if not, why. It combines
 * the kernel's state, the node's own condition, and the decision of the judge
 * (readiness/judge.h), which chooses the backends that get connections. A fault is a reason that
 * the judge has against a backend, such as a closed port.
 *
 * Views, problems and events only print the standing: tests/golden/check_rooms.py lets no other
 * folder of inspect/ read the judge's reasons. This module is pure.
 */
#include "agent/inspect/standing/culprits.h"
#include "agent/inspect/standing/primaries.h"

/* The verdicts on a VIP are ordered from best to worst. */
enum verdict {
	/* The VIP's name resolves only to the other address family (kernel/families.h). */
	VERDICT_UNUSED,
	VERDICT_OK,
	VERDICT_DEGRADED, /* The VIP works, but not all of its backends do. */
	/* This node is cut off from the cluster, or no backend in use is known to work. */
	VERDICT_UNSURE,
	/* The backends in use listen, but fail their checks or have full accept queues. */
	VERDICT_FAILING,
	VERDICT_DOWN, /* New connections to the VIP fail. */
	_VERDICT_N,
};
/* Returns the verdict as one word, such as "ok". */
const char *verdict_text(enum verdict v);

enum use : uint8_t {
	/* The backend gets new connections, and nothing is against it. */
	USE_CHOSEN,
	/* The backend has a fault or is drained, but is used because no other is better. */
	USE_LAST_RESORT,
	/* The backend is sound, but the VIP's options prefer others, as with a backup. */
	USE_RESTING,
	/* The backend gets no new connections because of a fault. */
	USE_OUT,
};

struct backend_standing {
	/* Each fault is one bit of `enum reason`. Other folders may only test for 0. */
	uint32_t faults;
	uint32_t weight; /* With weight 0, the backend gets no new connections. */
	enum use use;
	/* What the backend's source, such as Mesos, says about its health. */
	enum weight_reason task_health;
	bool usable; /* The backend gets new connections, it listens, and its host is up. */
	/* The backend is usable, and has at most faults that may hit only single requests. */
	bool may_work;
	/* The backend has a fault that counts against the VIP. Two cases do not count: a standby
	 * that awaits promotion, and a port that is open only in the other address family. */
	bool blamed;
};

/* For the metrics, these count the backends that listen but do not work. */
struct failure_counts {
	size_t n_stuck, n_unanswered, n_resetting, n_unreachable;
};

struct standing {
	const struct why_input *in;
	const struct vip *vip;
	enum verdict verdict;
	/* Scripts and alerts get this simpler verdict, which is only ever unused, ok, degraded
	 * or down. A VIP in use is down unless one of its backends has `may_work`. */
	enum verdict coarse;
	/* The VIP's state in the kernel is "programmed", "pending", "refused", "conflict",
	 * "paused" or "unused". */
	const char *kernel;
	/* This text says what keeps the whole VIP from working on this node, or is NULL. */
	const char *obstacle;
	/* The VIP's backends disagree about this option. It is NULL if they agree on all. */
	const char *disputed_option;
	/* If the second is set, these two projects of Compose share the VIP, and no label says that they should. */
	const char *projects[2];
	/* This is the host of a backend that crashes again and again, or NULL. */
	const struct ip_addr *crashing_host;
	size_t n_working; /* This many backends get connections and have no fault. */
	size_t n_usable, n_resting, n_blamed;
	struct failure_counts failures;
	bool uses_stuck_backend; /* New connections go to a backend that does not accept them. */
	bool none_answers;       /* All backends in use have stopped answering requests. */
	/* The VIP still waits to be programmed, or for the first report on a backend. */
	bool settling;
	/* If the VIP has the option `primary`, this server is recorded as the primary, even if
	 * it has stopped. The port is 0 if there is no such server. */
	struct service_key holder;
	struct primary_trouble trouble;
	/* Only this folder uses the next three fields. */
	bool holder_closed;
	struct judgement *judgement;
	struct arena *texts;
	/* The entries have the same order as vip->backends. */
	struct backend_standing backends[];
};

/* Computes a VIP's standing. `in` and `vip` must outlive the result. Texts are made only on
 * demand, so this is fast enough for all VIPs of a large table. */
struct standing *standing_new(const struct why_input *in, const struct vip *vip);
/* Of a name's IPv4 and IPv6 VIP, the worse one stands for both. */
bool standing_is_worse(const struct standing *a, const struct standing *b);
/* Computes the standing for outside clients. They reach the backends through a pool's HAProxy, so this node's kernel
 * does not count. */
struct standing *standing_new_for_pool(const struct why_input *in, const struct vip *service);
void standing_cleanup(struct standing **s);
#define AUTO_STANDING CLEANUP(standing_cleanup)

/* Adds the hosts that cause the VIP's faults to `to`. This node is one if it has an obstacle, or
 * cannot reach a backend. A drain, a task that is being killed and a host that is down add none. */
void standing_blame(const struct standing *s, struct culprits *to);
/* Adds the hosts of the backends that get connections, for a fault that all of these show. */
void standing_blame_used(const struct standing *s, struct culprits *to);

/* ---- Texts live as long as the standing, and are NULL if there is nothing to say. ---- */

struct backend_words {
	const char *host; /* The backend's host is given by name, or else by address. */
	/* The state is "standby", or one from readiness/rules.h, such as "working". */
	const char *state;
	const char *use; /* The use is "chosen", "last resort", "resting" or "out". */
	/* The text explains the state: "its health check fails: GET /health gives 404". */
	const char *text;
	const char *fix;
	const char *problem; /* This static text names the backend's fault without details. */
	/* This says why a sound backend is not used, such as "standby", "backup" or "far". */
	const char *resting;
	/* Prometheus' service discovery gets this as the backend's state, such as "active". */
	const char *prometheus_state;
	double age; /* The backend has had its state for this many seconds; -1 means unknown. */
	bool has_certain_fault; /* The backend has a fault that is certain, and not only suspected. */
	/* The backend is not drained, and its port is closed, its accept queue is full, or its
	 * check fails. With `primary` the check does not count, because every standby fails it. */
	bool has_port_fault;
	bool is_starting; /* The text says that the backend has not listened yet. */
};
struct backend_words standing_backend_words(struct standing *s, size_t backend);
/* Returns why the backend could not serve this node's clients, or NULL if it could. A drain is no such cause, and neither is
 * the role of a backup or a standby. */
const char *standing_unfit(struct standing *s, size_t backend);
/* Returns a text such as "leaves requests from 10.0.0.5 unanswered; ...", if the backend fails only some clients, and
 * vipd suspects these clients rather than the backend. */
const char *standing_excuse(struct standing *s, size_t backend);
#define STANDING_EXCUSE_FIX "look on those hosts for a probe or a client that asks wrongly"

#define STANDING_PROJECTS_FIX                                                                    \
	"put ${COMPOSE_PROJECT_NAME} into the name, or add the label vipd.project to share it. " \
	"Otherwise a container that is recreated can be refused"

struct vip_words {
	/* The text explains the verdict: "the health check fails on host1 and host2". */
	const char *text;
	const char *fix;
	/* The reason explains the coarse verdict. Mostly it is the standing's `obstacle`, or one
	 * backend's fault and address. */
	const char *reason;
	const char *count; /* The count reads like "2 of 3 backends work". */
	/* The latest fault in `text` began this many seconds ago; -1 means unknown. */
	double age;
};
struct vip_words standing_words(struct standing *s);
/* Returns standing_words(), and adds the keys "standing", "text", "advice", "working" and
 * "since" to `o`. */
struct vip_words standing_put(json_object *o, struct standing *s);

const char *why_refusal_fix(const struct why_input *in, enum refusal reason);
const char *why_refusal_text(const struct why_input *in, enum refusal reason);
/* Returns whether another program has an IPVS service with this address and port. */
bool why_in_conflict(const struct why_input *in, const struct service_key *key);
/* Returns an explanation if the node has lost its address of this family, as after ifdown.
 * Otherwise it returns NULL. */
const char *why_lost_address(const struct node *n, uint8_t family);
