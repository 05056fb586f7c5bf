/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The documents of all pools, which every node keeps (facts.h), and what nodes tell each other about those they run. */
#include <json-c/json.h>

#include "agent/cluster/facts/facts.h"
#include "agent/ingress/pool/pool.h"
#include "agent/ingress/pool/report.h"

/* The key of a node's report. */
#define POOLS_REPORT "ingress"

/* Writes a pool in place of its version `replaces` (0: there is none yet); NULL deletes it. 0; -ESTALE: there is another
 * version; or a negative errno. */
[[nodiscard]] int pools_write(
	struct facts *f, const char *name, uint64_t replaces, const char *document);
/* The document of a pool and its version; NULL: there is none. Caller frees. */
char *pools_read(const struct facts *f, const char *name, uint64_t *ret_version);
/* Calls `each` with every pool. */
void pools_each(const struct facts *f,
	void (*each)(void *userdata, const struct pool *pool, uint64_t version), void *userdata);
/* Works like pools_each(), but `take` owns each pool, and must free it. */
void pools_take_each(const struct facts *f,
	void (*take)(void *userdata, struct pool *pool, uint64_t version), void *userdata);
/* The pools' own addresses. Caller frees. */
struct ip_addr *pools_addresses(const struct facts *f, size_t *ret_n);
/* Whether a document with this key matters here: it is a pool, or a node's report. */
bool pools_is_key(const char *key);

/* What nodes say now. This node's own report can be among them. */
struct reports {
	size_t n;
	struct node_report *list;
};
struct reports pools_reports(const struct facts *f);
void reports_done(struct reports *r);
