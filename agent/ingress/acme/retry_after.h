/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The times before which an authority wants no order (its Retry-After). They survive a restart.
 *
 * A hold has a scope: "*" for all hosts, "a.example.com" for one, or ".example.com" for the first certificates of that
 * domain and the hosts below it; Let's Encrypt does not count renewals for a domain.
 *
 * The text of the refusal decides the scope: a domain's certificates, the host name or "this exact set" of names, or else all
 * hosts.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Seconds. Let's Encrypt's longest limit is for a week; a longer wait is a mistake, and certificates would expire. */
#define RETRY_AFTER_MAX ((int64_t)7 * 86400)

struct retry_after {
	char *scope, *reason;
	int64_t until; /* seconds since 1970, as all times here */
};

struct retry_afters {
	size_t n;
	struct retry_after *list;
};

/* Adds one, for at most RETRY_AFTER_MAX, and forgets those that are over. `reason` is one line. */
void retry_after_add(struct retry_afters *h, const char *scope, const char *reason, int64_t seconds,
	int64_t now);
/* The longest that keeps this host from being ordered now; NULL: none. `first`: it has no certificate of this authority. */
const struct retry_after *retry_after_find(
	const struct retry_afters *h, const char *host, bool first, int64_t now);
/* "the authority allows the next order at 2030-01-31 12:00:00 UTC: REASON". Caller frees. */
char *retry_after_text(const struct retry_after *hold);

/* The file has one a line: "AUTHORITY UNTIL SCOPE REASON". Those of other authorities are not loaded. Caller frees. */
char *retry_after_format(const struct retry_afters *h, const char *authority);
/* Changes `text`. False if a line is damaged; the others count. */
bool retry_after_parse(struct retry_afters *h, char *text, const char *authority, int64_t now);
void retry_after_done(struct retry_afters *h);
