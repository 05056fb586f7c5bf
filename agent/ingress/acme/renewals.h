/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What `vipctl pool renew` asks for, and what has become of it.
 *
 * The requests are one document of the whole cluster, with a line "HOST NUMBER" for each, the newest first. Numbers
 * grow. A certificate remembers the number for which it was ordered (certificate.h), so every node can tell whether it
 * has followed a request, whenever it hears of it.
 *
 * Each node that wants certificates for the hosts of the newest requests answers in a document of its own:
 *
 *	{"example.com": {"number": 1766692262, "done": false, "error": "..."}}
 *
 * A document is a value with a key, which gossip copies to all nodes.
 */
#include <json-c/json.h>

#include "agent/cluster/facts/facts.h"

#define RENEWALS_REQUESTS "certificates-requests"
#define RENEWALS_ANSWERS "certificates-answers"
/* The newest RENEWALS_MAX requests are kept, and nodes answer the newest RENEWALS_ANSWERED. With these limits, requests
 * and answers fit into their documents. */
#define RENEWALS_MAX 250
#define RENEWALS_ANSWERED 50

/* Asks all nodes to renew the certificate of `host`. Returns the request's number, or a negative errno. */
int64_t renewals_ask(struct facts *f, const char *host);
/* Calls `each` with every request; `rank` is 0 for the newest. */
void renewals_each(const struct facts *f,
	void (*each)(void *userdata, const char *host, uint32_t number, size_t rank),
	void *userdata);

/* Adds a node's answer to its document. `error` may be NULL. */
void renewals_answer(
	json_object *answers, const char *host, uint32_t number, bool done, const char *error);

struct renewal_state {
	uint32_t number; /* The number of the last request for the host; 0 if there is none. */
	/* How many nodes have the new certificate, and how many still wait for it. */
	unsigned int n_done, n_waiting;
	/* The error of one of the waiting nodes; NULL if none has one. Caller frees. */
	char *error;
};
/* Sums up what the nodes that are up have answered about `host`. `own` has this node's answers, or is NULL. */
struct renewal_state renewals_state(
	const struct facts *f, struct cluster *cluster, json_object *own, const char *host);
