/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Why a VIP, or some backends of it, are not programmed. docs/reference/names.md has the rules. */
#include <stdint.h>

enum refusal : uint8_t {
	REFUSAL_NONE,
	/* Decided by each node, for a whole VIP. */
	REFUSAL_UNUSABLE,    /* no unicast address of a network: loopback, multicast, ... */
	REFUSAL_OWN_ADDRESS, /* the VIP is an address of a node or master of the cluster */
	REFUSAL_SUBNET,      /* it lies in a network that a link of this node is connected to */
	/* Decided by whoever makes the table, for all nodes and for the backends of one framework in an IP VIP. */
	REFUSAL_OTHER_FRAMEWORK, /* the address belongs to another framework */
	REFUSAL_RESERVED,        /* it did until lately, and is kept for that one */
	REFUSAL_NAMED_RANGE,     /* it lies in the range of named VIPs */
	REFUSAL_BACKEND,         /* it is the address of a backend */
	REFUSAL_NOT_ALLOWED,     /* an `allow` rule keeps it for others */
	/* Decided by each node, too. Records have the numbers above. */
	REFUSAL_NAME_SERVER, /* it would hide a name server of this node */
	_REFUSAL_N,
};
/* "belongs to another framework" */
const char *refusal_text(enum refusal r);
/* The same for a cluster without Mesos. */
const char *refusal_plain_text(enum refusal r);
