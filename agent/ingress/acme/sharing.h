/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What the nodes of a pool tell each other about certificates. They give each other those that they lack, agree on who
 * orders the rest, and learn which challenges to answer. Nodes with different authorities give each other nothing, so
 * the setting can change node by node.
 *
 * Beside that of renewals.h, each node has three documents (facts.h). "certificates-due" is the sorted digests of all
 * hosts for which it needs a certificate. "certificates-missing" has those of them for which it has no valid one at all,
 * so that it also takes one that is due.
 * "certificates" is a JSON object:
 *
 *	{"key": "...",					public key, to which private keys are sealed
 *	 "authority": "5f3a09c1",			see certificate_authority()
 *	 "thumbprint": "...", "orders": "example.com",	what it orders now, by which account
 *	 "answers": "example.com THUMBPRINT\n",		what its HAProxy answers to an authority
 *	 "gives": {"example.com": {"chain": "PEM", "renewal": 0, "keys": {"KEY OF A NODE": "sealed PEM"}}}}
 */
#include "agent/cluster/facts/facts.h"
#include "agent/ingress/acme/inventory.h"

struct sharing;

/* This node's part in the orders. */
struct ordering {
	const char *host;       /* What it orders now, or NULL. */
	const char *thumbprint; /* The thumbprint of its account. */
	const char *answers;    /* The challenges that its HAProxy answers now. */
};

/* The arguments must outlive it. */
struct sharing *sharing_new(
	const struct cluster *cluster, struct facts *facts, struct inventory *inventory);
/* Accepts NULL, and always returns NULL. */
struct sharing *sharing_free(struct sharing *sh);
/* Returns whether the key of a document begins as those above do. */
bool sharing_is_document(const char *key);

/* Begins a step: reads the documents of the other nodes of these pools. The functions below work only within a step,
 * which must end before the event loop goes on. */
void sharing_begin(struct sharing *sh, const struct acme_pool *pools, size_t n);
/* Puts the certificates that others give into the inventory. Returns whether there were any. */
bool sharing_take(struct sharing *sh);
/* Chooses the certificates that this node gives, and seals their keys to the nodes that lack them. */
void sharing_give(struct sharing *sh);
/* Returns whether this node has to order the site's certificate: it is the first of the pool that uses this authority,
 * and nobody has one to give. */
bool sharing_is_mine(const struct sharing *sh, const struct site *s);
/* Returns a line "example.com THUMBPRINT" for each host that one of the nodes orders now. Caller frees. */
char *sharing_challenges(const struct sharing *sh, struct ordering own);
/* Returns whether all nodes of the pool answer the challenge of this node's order. */
bool sharing_is_answered(const struct sharing *sh, struct ordering own);
/* Ends the step, and writes this node's documents. */
void sharing_end(struct sharing *sh, struct ordering own);
