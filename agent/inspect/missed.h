/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A name is missed if it has gone, and clients still look it up (dns/gone_names.h). This module connects these names with
 * the table, a state file and the other nodes.
 *
 * A node lists the names that its own clients miss in the document "missed-names". The cluster's document
 * "forgotten-names" has those that operators have dismissed. Both have lines "SINCE NAME", like the state file. A
 * dismissal holds for a name that has gone at SINCE or earlier. A node whose clients go on asking renews it for itself,
 * so that it outlasts a short return of the name.
 *
 * A name that a wrong tag or label asks for counts as gone, too.
 */
#include "agent/dns/gone_names.h"
#include "agent/table/consumer.h"

/* A node reports at most this many names. */
#define MISSED_MAX 20

struct daemon;
struct missed;

/* `d` must outlive the result, and have its name server already. */
struct missed *missed_new(const struct daemon *d);
/* Accepts NULL, and always returns NULL. */
struct missed *missed_free(struct missed *m);
/* The `take` of a consumer of the table. */
void missed_take(void *missed, const struct table_change *change);

/* `host` is the address of a node whose clients miss the name. The name is valid during the call. */
typedef void (*missed_fn)(void *userdata, struct gone_name name, const struct ip_addr *host);
/* Calls `each` for every missed name of every node. */
void missed_each(const struct daemon *d, missed_fn each, void *userdata);

/* Returns the rejection of a tag or label that asks for the name, or NULL. */
const struct rejection *missed_find_cause(const struct daemon *d, const char *name);

/* Returns the gone name that a person means by `text`, whether it is missed or not. The caller frees its `name`, which
 * is NULL if there is none. */
struct gone_name missed_find(const struct daemon *d, const char *text);
/* Dismisses a result of missed_find() on all nodes. Returns 0 or a negative errno. */
int missed_forget(const struct daemon *d, struct gone_name name);
