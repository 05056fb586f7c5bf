/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Which node a host name means. A name that `vipctl members` shows means that node, and no resolver is asked: it may
 * not know a host that is off, or answer with an address that no node has.
 */
#include <stdbool.h>

#include "agent/base/util.h"
#include "ipvs/model.h"
#include "vipctl.h"

struct named_host {
	char address[IP_ADDR_STRLEN]; /* "": no host is called so */
	/* Unless it is "": only this earlier id has the name, and the address has another node by now. */
	char earlier_id[17];
};

/* Among the members. 0, also if none is called so; or the exit status if several hosts are (told). */
int host_find_member(const struct options *o, const char *name, struct named_host *ret);
/* The same, and then the resolver. Of its answers, one that is a node's counts. */
int host_find(const struct options *o, const char *name, struct named_host *ret);
/* In HOST or HOST:PORT, a name becomes its address; everything else stays. Caller frees. NULL: it means no single host (told). */
char *host_resolve_endpoint(const struct options *o, const char *text);
/* What people call the node with this address: its name if no other node has that, else `address`. Disarmed. Asks vipd once. */
const char *host_name_of(const struct options *o, const char *address);
