/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module finds the node that a host name means. A name that `vipctl members` shows means
 * that node, and the resolver is not asked. The resolver might not know a host that is off, or
 * might answer with an address that no node has.
 */
#include <stdbool.h>

#include "agent/base/util.h"
#include "ipvs/model.h"
#include "vipctl.h"

struct named_host {
	char address[IP_ADDR_STRLEN]; /* The address is "" if no host has the name. */
	/* If the name belongs to a node that another has replaced at the same address, this is
	 * the id of the replaced node. Otherwise it is "". */
	char earlier_id[17];
};

/* Looks the name up among the cluster's members. Returns 0, even if none has the name. If
 * several have it, prints them and returns vipctl's exit status. */
int host_find_member(const struct options *o, const char *name, struct named_host *ret);
/* Returns whether this is the name of a VIP that has gone. A command that only shows something
 * must not resolve such a name, because vipd would take that for a client's look-up. */
bool host_is_gone_vip(const struct options *o, const char *name);
/* Works like host_find_member(), but asks the resolver if no member has the name. Among the
 * resolver's answers, it prefers an address of a node. */
int host_find(const struct options *o, const char *name, struct named_host *ret);
/* Returns a copy of "HOST" or "HOST:PORT" with the host name replaced by its address; other
 * texts are copied unchanged. The caller frees it. If the name means no single host, prints why
 * and returns NULL. */
char *host_resolve_endpoint(const struct options *o, const char *text);
/* Returns the name of the node with this address if the name is unique, and otherwise `address`.
 * The name is safe to print on a terminal. Only the first call asks vipd. */
const char *host_name_of(const struct options *o, const char *address);
