/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Which certificates this node has, and which it needs. A *site* is a host name with its certificate.
 *
 * A certificate is *due* after two thirds of its time, or when it is *outdated*: it is of another authority than this
 * node's, or older than a request to renew it. It stays in use until there is another.
 */
#include "agent/base/util.h"
#include "agent/ingress/acme/acme_pool.h"
#include "agent/ingress/acme/certificate.h"

/* The length of the digest by which nodes name a host to each other. */
#define DUE_LEN 8

struct site {
	char *host;
	char *owner; /* Who has published the host. It is valid while there is a pool. */
	char due_digest[DUE_LEN + 1];
	struct validity validity;     /* All 0 if the site has no certificate. */
	struct origin origin;         /* Where the certificate comes from. */
	uint32_t requested;           /* The last request to renew it, or 0. */
	const struct acme_pool *pool; /* NULL if no pool wants the host now. */
	unsigned int n_failures;
	char *unwritten; /* The text of the certificate, until it is on the disk. */
	nsec_t write_at; /* When to write it again; 0 if no try has failed. */
	nsec_t retry_at;
	char *error; /* Why the last order has failed, or NULL. */
};

struct inventory {
	char *folder; /* HAProxy reads the certificates from here. */
	char authority[AUTHORITY_STRLEN];
	char first_authority[AUTHORITY_STRLEN]; /* This counts for certificates that name none. */
	size_t n;
	struct site *
		sites; /* Sorted by host. A pointer to one is valid until one is added or removed. */
};

/* Adds the certificates that are in the folder, and moves damaged ones out of it. */
void inventory_load(struct inventory *inv);
void inventory_done(struct inventory *inv);

/* Returns the time that certificates are compared with, in seconds since 1970. */
int64_t inventory_now(void);
/* Returns NULL if there is no such site. */
struct site *inventory_find(const struct inventory *inv, const char *host);
/* Returns the site, and adds it first if it is new. */
struct site *inventory_add(struct inventory *inv, const char *host);
/* Gives the site a new certificate of this node's authority, which satisfies the request `renewal`. Takes `text` over,
 * and keeps it as `unwritten`. */
void inventory_put(const struct inventory *inv, struct site *s, const struct validity *v,
	uint32_t renewal, char *text);
/* Removes the sites that no pool wants, with their files. A certificate stays until it has expired, because its host may
 * come back. */
void inventory_remove_expired(struct inventory *inv);
/* Returns the path of the site's certificate. Caller frees. */
char *inventory_path(const struct inventory *inv, const struct site *s);

/* Returns whether the site has no certificate of this node's authority. */
bool inventory_is_first(const struct inventory *inv, const struct site *s);
bool inventory_is_outdated(const struct inventory *inv, const struct site *s);
/* Returns whether a pool wants the site, and its certificate is due or absent. */
bool inventory_is_due(const struct inventory *inv, const struct site *s);
/* Returns whether a pool wants the site, and it has no valid certificate at all. */
bool site_is_missing(const struct site *s);
