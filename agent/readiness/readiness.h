/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Keeps the state of each backend of the table. It takes in what the detectors say, makes news of it (news.h), and applies the
 * rules 1 and 2 (rules.h). States advance only in the functions that take a time, never when they are read. The tasks of pools
 * (vip_table.pools) have states like the backends of VIPs. Pure: times are arguments, and monotonic unless a comment says otherwise.
 */
#include "agent/base/node.h"
#include "agent/cluster/liveness.h"
#include "agent/readiness/outlier/clients.h"
#include "agent/readiness/judge.h"
#include "agent/readiness/news.h"
#include "agent/readiness/drains/maintenance.h"

struct readiness;

/* What views show of a backend's port. */
struct backend_readiness {
	enum port_state state;
	uint64_t since; /* us since 1970; 0: not known */
	uint8_t loopback; /* as in struct port_word */
	enum agent_word agent; /* as in struct evidence */
	enum backend_state record;
	nsec_t changed;   /* when this vipd has seen its findings or its drain change; 0: not since its start */
	/* When this vipd last saw the backend become usable; 0: not since its start. If the kernel had no VIP at the start,
	 * a backend also becomes usable when vipd first learns of it. */
	nsec_t usable_since;
};

/* Both must outlive it. */
struct readiness *readiness_new(const struct liveness *liveness, const struct node *node);
struct readiness *readiness_free(struct readiness *r); /* takes NULL; returns NULL */

/* This node's settings; at first all zero. */
void readiness_set_options(struct readiness *r, struct judge_options options, nsec_t now);
struct judge_options readiness_options(const struct readiness *r); /* takes NULL */

/* What is drained, from now on; NULL: nothing. It must outlive this or be replaced. Call it after every change, too. */
void readiness_set_maintenance(struct readiness *r, const struct maintenance *m, nsec_t now);
/* Why the backend is drained; NULL: it is not. */
const struct drained *readiness_drained(const struct readiness *r, const struct vip_backend *b);

/* Sets evidence.role for the backends of a VIP with the option `primary`. Without one, none gets connections. */
struct role_finder {
	void (*assign)(void *userdata, const struct vip *vip, struct evidence *evidence);
	/* For a VIP with backups, such as a database's name for reads: adds the finding REASON_NO_PRIMARY to a backup that is
	 * another name's primary, and may lack its data. */
	void (*withhold)(void *userdata, const struct vip *vip, struct evidence *evidence);
	void *userdata;
};
void readiness_set_roles(struct readiness *r, const struct role_finder *finder);
/* It may give other roles for the same evidence now. */
void readiness_roles_changed(struct readiness *r);

struct readiness_table {
	const struct vip_table *table; /* must live until the next one is set */
	/* What the kernel holds. It gives backends their first states in the tables after a start, up to one that is complete. */
	const struct kernel_state *have;
	/* How long a new backend waits if its node reports, but may not know of the task yet because it has an older
	 * table: more than the interval between two polls. 0: NEWS_WAIT_FIRST. */
	nsec_t lag;
	bool has_overlay; /* it is on */
};
void readiness_set_table(struct readiness *r, const struct readiness_table *table, nsec_t now);

/* What this node knows about its own backends; sorted. Copied. */
void readiness_set_own(struct readiness *r, const struct port_word *words, size_t n, nsec_t now);
/* The peers that belong to it. Copied. */
void readiness_set_own_peers(struct readiness *r, const struct failed_peer *peers, size_t n);
/* What probes have found out about backends on other nodes; sorted. Copied. */
void readiness_set_probed(struct readiness *r, const struct port_word *words, size_t n, nsec_t now);
/* A destination that does not answer this node's handshakes. */
struct unreachable {
	struct service_key to; /* as IPVS has it */
	bool foreseen;         /* no client has missed an answer, so it is only weak */
};
/* Sorted. Copied. */
void readiness_set_unreachable(
	struct readiness *r, const struct unreachable *list, size_t n, nsec_t now);
/* The document "ports" of another node; n = 0: it has none any more. 0; -EINVAL: it is not such a document, and the
 * last one stays. */
int readiness_set_document(
	struct readiness *r, uint64_t node, const uint8_t *bytes, size_t n, nsec_t now);
/* The node's status, incarnation or addresses have changed. Call this after liveness_node(). */
void readiness_node_changed(struct readiness *r, const struct overlay_node *node, nsec_t now);
/* As liveness_healths() has them; call it when they have changed. Copied. */
void readiness_set_healths(struct readiness *r, const struct node_health *list, size_t n, nsec_t now);
/* This node has other addresses, or liveness_get_self() has changed. */
void readiness_refresh(struct readiness *r, nsec_t now);

void readiness_tick(struct readiness *r, nsec_t now);
/* When readiness_tick() has something to do; UINT64_MAX: never. */
nsec_t readiness_deadline(const struct readiness *r);

bool readiness_has_changed(const struct readiness *r);
/* Whether rule 2 has acted on a silent host since the last readiness_take_changed(). */
bool readiness_has_changed_by_silence(const struct readiness *r);
/* The VIPs that may have another judgement than at the last call; sorted. Caller frees. */
struct service_key *readiness_take_changed(struct readiness *r, size_t *ret_n);
/* All changes of VIPs and their judgements are numbered. This is the last one of a VIP; with NULL, of any. */
uint64_t readiness_stamp(const struct readiness *r, const struct vip *vip);
/* True if a service of a pool may have; `with_vips`: or any VIP. */
bool readiness_take_pools_changed(struct readiness *r, bool with_vips);

/* The VIP must be one of the table, or a service of its pools. */
struct backend_readiness readiness_get(
	const struct readiness *r, const struct vip *vip, const struct vip_backend *backend);
/* As crash_loops_find(). `r` may be NULL. */
const struct ip_addr *readiness_crash_loop(const struct readiness *r, const struct vip *vip, nsec_t now);
/* Whether anything is known that could be one of REASONS_FAILING. Cheaper than to judge its VIP. */
bool readiness_may_fail(
	const struct readiness *r, const struct vip *vip, const struct vip_backend *backend);
/* Whether it used to answer, and now leaves its requests unanswered. That holds during its trial, too, for as long as a client may
 * wait. */
bool readiness_is_unanswered(const struct readiness *r, const struct vip *vip,
	const struct vip_backend *backend, nsec_t now);
/* As readiness_get(), for a backend of another table, such as the one that this table was made of. All zero if this one lacks it. */
struct backend_readiness readiness_find(
	const struct readiness *r, const struct vip *vip, const struct vip_backend *backend);

/* In the last table; NULL: it has none. */
const struct vip *readiness_find_vip(const struct readiness *r, const struct service_key *key);
/* Whether the port of a backend of the VIP is known to be closed. The address and the port are as IPVS has them. */
bool readiness_is_closed(
	const struct readiness *r, const struct service_key *vip, const struct ip_addr *address, uint16_t port);
/* Whether the overlay tells which hosts are up. It does not while this node is cut off, or in a minority. */
bool readiness_knows_hosts(const struct readiness *r);
/* At most how many nodes are on this side of a split, this one included. */
size_t readiness_count_side(const struct readiness *r);
/* Whether the VIP has several backends, and one may be on this side. */
bool readiness_has_choice(const struct readiness *r, const struct service_key *vip);

/* About each backend of a VIP of the table, without roles and nearness. Valid until the next table. */
const struct evidence *readiness_evidence(const struct readiness *r, const struct vip *vip);
/* Calls judge_vip() with all of it. `r` may be NULL: all backends work. The caller frees the result. */
struct judgement *readiness_judge(const struct readiness *r, const struct vip *vip);

/* The peers whose requests a backend has left unanswered, as its node names them. */
struct failed_peers {
	bool excused; /* they do not count against it */
	size_t n;
	struct ip_addr list[CLIENTS_MAX];
};
struct failed_peers readiness_peers(
	const struct readiness *r, const struct vip *vip, const struct vip_backend *backend);

/* Visits the backends on other nodes that are not down and have no current report, once for each of their VIPs and services of pools. */
typedef void untold_visitor(void *userdata, const struct vip *vip, const struct vip_backend *b);
/* The first `max` of them. */
void readiness_each_untold(
	const struct readiness *r, size_t max, untold_visitor *visit, void *userdata);
/* Those of these VIPs (sorted), and those on unreachable agents. */
void readiness_each_untold_of(const struct readiness *r, const struct service_key *keys, size_t n,
	untold_visitor *visit, void *userdata);
/* True if they may have changed since the last call. */
bool readiness_take_untold_changed(struct readiness *r);

/* How many backends of VIPs have each answer, counted once for each of their VIPs. */
void readiness_count(const struct readiness *r, size_t ret_counts[_PORT_STATE_N]);

/* All backends of VIPs that are drained, in the table's order. */
void readiness_each_drained(const struct readiness *r,
	void (*visit)(void *userdata, const struct vip *vip, const struct vip_backend *b),
	void *userdata);

/* Visits all backends with this agent, once for each of their VIPs and services of pools. */
void readiness_each_backend(const struct readiness *r, const struct ip_addr *agent,
	void (*visit)(void *userdata, uint8_t protocol, const struct vip_backend *b),
	void *userdata);
/* Adds the keys of the VIPs that have a backend with this agent to a list, as ARRAY_ADD() does. */
void readiness_add_vips_of(const struct readiness *r, const struct ip_addr *agent,
	struct service_key **list, size_t *n);
