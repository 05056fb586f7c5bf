/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Passes the answers of an instance's check to the rules for primaries (rules.h), and their verdict back. Pure. */
#include "agent/primary/rules.h"
#include "agent/sources/services/instance.h"

/* A server counts as full when it has had no free connection slot for this long. A burst of clients ends sooner. */
#define PRIMARY_FULL_AFTER (30 * NSEC_PER_SEC)

/* What this node remembers about its server of one name. That belongs to the name, not to an instance: it must outlast
 * a unit's withdrawal of its offer, and says nothing about another name that the same instance gets meanwhile. */
struct own_server {
	struct service_key id;
	nsec_t taken; /* The time of the last attempt that was added to `watch`. */
	struct primary_watch watch;
	bool is_full, is_cut_off; /* As in struct primary_words. */
};

/* Returns a server that begins with the instance's last verdict, which may be a stored one. `was_served` says that
 * this vipd has seen the name's holder pass. */
struct own_server own_server_new(
	const struct instance *in, const struct service_key *id, bool was_served);
/* Adds the check's last attempt to the watch, unless that has it already. `s` is the instance in the view. */
void own_server_watch(struct own_server *own, const struct instance *in,
	const struct primary_record *r, const struct primary_view *v,
	const struct primary_server *s, nsec_t now);
/* Returns the event that tells the instance how its server stands. `wall` is in seconds since 1970. */
struct instance_event own_server_verdict(const struct own_server *own, const struct instance *in,
	const struct primary_record *r, const struct primary_view *v,
	const struct primary_outcome *outcome, const struct primary_server *s, uint64_t wall);
