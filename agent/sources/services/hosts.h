/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What other nodes offer, and how far that can be trusted. Pure: `wall` is the time in s since 1970.
 *
 * - A node speaks for its own addresses only. While the overlay does not know the node, a memory of these addresses
 *   counts in place of that: this node's, or a neighbour's if it has none.
 * - A node that is not up has lost its address when another id has it. Its services are then left out.
 * - A host that returns from a silence may have rebooted. That matters here for primaries, for ports that Docker has chosen,
 *   and for choosing among several offers of one `address`; other backends have a state (readiness/rules.h). If it was dead or shut down, the successes of its checks
 *   end. If it was down for HEALTH_PAUSE, they are unconfirmed. They count again when the same vipd is back, or a new one has told
 *   new ones. After a reboot of this node they end for all nodes that the overlay does not know: those may have lost power, too.
 * - A node that is cut off declares no host dead. There, a host counts as back from death if it answers without its vipd after a
 *   long silence.
 * - Once a host has left, nobody watches its address, so any machine may be there. The successes of its own primaries end until
 *   its vipd reports again. Those of a primary with an `address` elsewhere stay.
 * - A node renews its results as long as its vipd is up and has told them itself. HOSTS_STALE_AFTER later they are stale.
 *
 * Each node lists its services in a document, which gossip copies to all nodes. The overlay is the gossip network by
 * which nodes learn who is up. A memory is what a node has saved of these documents for its next start.
 *
 * A primary may come back as a replica. So after a goodbye, or a silence of `dead_confirm`, it gets
 * no connections until it passes again, unless the same vipd still runs there.
 */
#include "agent/cluster/facts/documents.h"
#include "agent/cluster/liveness.h"
#include "agent/sources/services/offering.h"

/* The key of a node's document (service.h). */
#define SERVICES_DOCUMENT "services"

/* The results of a node's checks are stale if its vipd has not renewed them for this long. A restart or an upgrade of
 * vipd takes less. */
#define HOSTS_STALE_AFTER (30 * NSEC_PER_SEC)

struct hosts;

/* `liveness` must outlive the result. */
struct hosts *hosts_new(const struct liveness *liveness);
struct hosts *hosts_free(struct hosts *h); /* takes NULL; returns NULL */

/* Takes a node's new document, or NULL if the node is forgotten. Returns true if the offers, or the memory for
 * hosts_save(), may have changed. */
bool hosts_set_document(struct hosts *h, uint64_t node, const struct document *d, uint64_t wall);
/* Call this after liveness_node() has taken a change of the node. Returns true if the offers or the memory may have
 * changed. */
bool hosts_node_changed(struct hosts *h, uint64_t node, uint64_t wall);
/* Marks the check results of primaries that have become stale. Call it soon after hosts_set_document() or
 * hosts_node_changed() has returned true, and at *ret_next (UINT64_MAX means never). The times are monotonic. Returns
 * true if the offers may have changed. */
bool hosts_age(struct hosts *h, nsec_t now, nsec_t *ret_next);

/* Finds the nodes that have lost their address to another id. `own` is this node's address, or NULL until its services
 * are known. Call it after each change, and a second later if *ret_again is set. Returns true if the offers may have
 * changed. */
bool hosts_find_replaced(
	struct hosts *h, const struct ip_addr *own, uint64_t wall, bool *ret_again);

/* Trusts the documents of nodes that the overlay does not know, as if they were remembered from before a reboot. It
 * skips nodes that must have been away for more than `max_age` seconds. */
void hosts_adopt(struct hosts *h, uint64_t wall, uint64_t max_age);

/* Returns whether some node's offers have changed since the last hosts_offer(). */
bool hosts_have_news(const struct hosts *h);
/* Hands each node whose offers have changed to `to`. A node that is not trusted offers nothing. */
void hosts_offer(struct hosts *h, struct offering *to);
/* Returns the claims of the trusted nodes, as lists without services. Valid until the next change. The caller frees the array. */
const struct offered_list **hosts_lists(const struct hosts *h, size_t *ret_n);
/* Fits `each` of struct project_others. It skips hosts that are down. */
void hosts_each_claiming(const void *hosts, const char *claim,
	bool (*look)(void *search, const struct offered_list *l), void *search);
size_t hosts_count_services(const struct hosts *h);
/* Returns whether all nodes that offer something are trusted. A document may come before the overlay knows its node. */
bool hosts_are_all_known(const struct hosts *h);
/* Returns whether `node` is trusted, and was known to live within the last `max_age` seconds. */
bool hosts_is_recent(const struct hosts *h, uint64_t node, uint64_t wall, uint64_t max_age);
/* Returns the addresses of the nodes whose services count, but which are only remembered: the overlay does not know
 * them. Caller frees. */
struct ip_addr *hosts_list_remembered(const struct hosts *h, size_t *ret_n);
/* Returns the head of the document of a node at `address` that is only remembered, or NULL if there is no such node. */
const struct document_head *hosts_find_remembered(
	const struct hosts *h, const struct ip_addr *address);

/*
 * Returns the memory: a snapshot for the next vipd, which hosts_memory_put() writes as the text below. Nodes that offer
 * nothing any more are in it too, so that an older document does not return. Nodes that have left are not: after a
 * start of all nodes, any machine at their addresses would get connections.
 *
 *	boot ID CONFIRMED
 *	node ID INCARNATION COUNTER SEEN FELL UNSURE BYTES STALE LIVES DOUBT	and so many bytes of the document; for each node
 *
 * CONFIRMED is when this node last knew the services of all nodes, and SEEN is when the line's node was last known to
 * live. If LIVES is 1, the last CONFIRMED replaces SEEN. FELL is the incarnation that was down, and DOUBT says whether
 * its results are unconfirmed or have ended. UNSURE means that this node has not heard of it since a reboot. Files of
 * earlier releases lack LIVES and DOUBT, and those of 0.2.0 also STALE.
 *
 * With `only_changes`, it has what must follow the text of the last call: the first line, the nodes that have changed,
 * and "gone ID" for those to forget. Later lines override earlier ones.
 */
struct hosts_memory *hosts_save(
	struct hosts *h, const char *boot, uint64_t confirmed, bool only_changes);
/* Returns about how many bytes the memory's text has. */
size_t hosts_memory_size(const struct hosts_memory *m);
/* Any thread may call these two functions. */
void hosts_memory_put(FILE *f, const void *memory);
void hosts_memory_free(void *memory);

struct hosts_loader {
	const char *boot;
	uint64_t wall;
	/* Nodes that were not seen for more than this many seconds are left out. */
	uint64_t max_age;
	/* Called with each loaded document, which it then owns. If the document counts, it must cause a call of
	 * hosts_set_document(). */
	void (*restore)(void *userdata, struct document *d);
	void *userdata;
};
/* Loads a memory from its text; any input is safe. Returns its time CONFIRMED, or 0 if the text is too old or is not a
 * memory. */
uint64_t hosts_load(struct hosts *h, const char *text, size_t n, const struct hosts_loader *loader);
