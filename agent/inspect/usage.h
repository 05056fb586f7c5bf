/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds out which hosts have connections to a VIP. Only the kernel of a client's host knows them, so this node asks the
 * others. Nothing is sent while nobody asks.
 *
 * The document "client-questions" has a line "ID PROTOCOL ADDRESS PORT" for each open question of a node. Each node counts
 * at once, and adds a line "ID ACTIVE INACTIVE" to its document "client-answers". In a large cluster, a node without
 * connections does not answer.
 */
#include "agent/base/util.h"
#include "ipvs/model.h"

/* The connections of one host to a VIP, in both address families. */
struct client_host {
	struct ip_addr address;
	bool is_counted; /* If this is false, the host has not answered, and may have any number. */
	/* IPVS calls a connection inactive while it begins, and for up to 2 minutes after its end. So it does UDP flows. */
	uint64_t n_active, n_inactive;
};

struct daemon;
struct usage;

/* `d` must outlive the result. */
struct usage *usage_new(const struct daemon *d);
/* Answers the open questions with what is known. Accepts NULL, and always returns NULL. */
struct usage *usage_free(struct usage *u);

/* The list has the hosts that have connections or are not counted, the busiest first. */
typedef void (*usage_done_fn)(void *userdata, const struct client_host *list, size_t n);
/* Calls done() once, within a second, and perhaps before it returns. */
void usage_ask(struct usage *u, const struct service_key *vip, usage_done_fn done, void *userdata);
/* Returns the same VIP in the other address family, or NULL. */
const struct service_key *usage_twin(const struct daemon *d, const struct service_key *vip);
