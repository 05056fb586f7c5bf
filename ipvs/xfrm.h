/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The kernel's IPsec policies, in the calling thread's network namespace. */
#include "model.h"

struct xfrm_policy {
	struct ip_addr source, destination;
	uint8_t source_length, destination_length; /* The lengths of the two prefixes, in bits. */
	uint8_t protocol;                          /* The protocol 0 matches any protocol. */
	/* Among the policies that match, the one with the lowest number applies. */
	uint32_t priority;
	/* The policy applies IPsec. Otherwise it passes or blocks packets as they are. */
	bool transforms;
	bool blocks;
	bool is_narrow; /* The policy is only for one port or one packet mark. */
};
typedef void (*xfrm_fn)(void *userdata, const struct xfrm_policy *policy);

/* Calls `fn` for each policy for outgoing packets. It leaves out those of an XFRM interface, which apply to all that
 * is routed there. It needs CAP_NET_ADMIN. Returns 0 or a negative errno. */
int xfrm_each_policy(xfrm_fn fn, void *userdata);
/* Returns a descriptor that becomes readable when a policy has changed, or a negative errno. It makes the kernel load
 * the module xfrm_user. netconf_clear() discards its messages. */
int xfrm_watch(void);
