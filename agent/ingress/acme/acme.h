/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Certificates for the host names that pools serve by HTTPS, from an authority such as Let's Encrypt (ACME, RFC 8555).
 *
 * Each host belongs to a pool. The first of the nodes that run the pool orders its certificates, one after another; order.h
 * talks to the authority. All of these nodes answer the authority's challenges, and get the certificate with its private key, which
 * only they can open.
 */
#include "agent/cluster/facts/facts.h"
#include "agent/ingress/acme/acme_pool.h"
#include "agent/ingress/acme/certificates.h"

struct acme;

void acme_pools_free(struct acme_pool *pools, size_t n);

/* `folder` has the certificates that HAProxy uses. Calls `changed` when there is something for acme_take() or acme_error(). NULL: the configuration
 * names no authority, or this node cannot have an account; then the log says why. */
struct acme *acme_new(sd_event *loop, const struct config *config, struct cluster *cluster,
	struct facts *facts, const char *folder, void (*changed)(void *userdata), void *userdata);
struct acme *acme_free(struct acme *a); /* takes NULL; returns NULL */

/* Takes the pools over. */
void acme_set_pools(struct acme *a, struct acme_pool *pools, size_t n);

/* What HAProxy is to have: new certificates, which are the caller's then, and challenges (certificates.h). */
struct acme_news {
	size_t n;
	struct certificate_text *list;
	char *challenges;
};
struct acme_news acme_take(struct acme *a);
void acme_news_done(struct acme_news *news);
/* Call it before the next acme_take(). After an `error`, a negative errno, a later one has these certificates again. */
void acme_written(struct acme *a, const struct acme_news *news, int error);
/* HAProxy has these certificates now, and answers these challenges. */
void acme_applied(struct acme *a, const struct acme_news *news);

/* Why hosts of this pool have no new certificate: "example.com: ..."; NULL: nothing is wrong. Caller frees. */
char *acme_error(const struct acme *a, const char *pool);
/* The same for several hosts: {"example.com": "..."}. The caller puts it. */
struct json_object *acme_errors(const struct acme *a, const char *pool);
/* This node's answers to requests for renewals (renewals.h); NULL: none. Valid until the loop goes on. */
struct json_object *acme_answers(const struct acme *a);
