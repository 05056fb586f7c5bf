/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Certificates as text: what is in them, and what their files are called. Pure. */
#include <json-c/json.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* HAProxy's runtime socket takes 16 kB in one command. */
#define CERTIFICATE_BYTES_MAX 15000
/* File names have 255. */
#define CERTIFICATE_HOST_MAX 200

/* In seconds since 1970. */
struct validity {
	int64_t from, until;
};
/* When a new certificate is due: after two thirds of the time, which gives 30 days for one of 90. */
int64_t validity_due(const struct validity *v);

/* Whether an authority could have a certificate for this host: a name in lower case with a dot, no address, no wildcard. It is safe in
 * arguments, file names, JSON and HAProxy's commands. */
bool certificate_is_host(const char *host);
/* A private key and a chain in one text, as HAProxy takes it. Caller frees. */
char *certificate_join(const char *key, const char *chain);
/* Reads such a text. NULL, or what is wrong with it: static text. */
const char *certificate_read(const char *text, const char *host, struct validity *ret);
/* The same for one of any size. `host` NULL: its names do not count. */
const char *certificate_examine(const char *text, const char *host, struct validity *ret);
/* Whether the text has certificates, with or without a key. */
bool certificate_is_list(const char *text);
/* Whether `old` has the intermediate certificate that has issued `new`, and `new` lacks it. A root need not be in a chain. */
bool certificate_loses_issuer(const char *old, const char *new);
/* Why clients would refuse the chain in this text; NULL: it has none, or a good one. Caller frees. */
char *certificate_check_chain(const char *text, int64_t now);

#define FINGERPRINT_STRLEN 17
/* Writes the first 16 hexadecimal digits of the SHA-256 of a certificate in DER. */
void certificate_fingerprint(const uint8_t *der, size_t n, char ret[static FINGERPRINT_STRLEN]);

#define CERTIFICATE_SELF_SIGNED "self-signed"
/* Adds {"issuer": "Let's Encrypt R11", "expires": 1742529989, "sha256": FINGERPRINT} to an object, under each name of the text's first certificate, and
 * under "". Keys that exist stay. */
void certificate_index(const char *text, json_object *index);
/* The words, and "2025-03-21 04:06 UTC". Caller frees. */
char *certificate_say_date(const char *words, int64_t when);

#define AUTHORITY_STRLEN 9

/* Where a certificate comes from, and why. */
struct origin {
	char authority[AUTHORITY_STRLEN]; /* of certificate_authority(); "": vipd 0.1.0 has ordered it */
	uint32_t renewal;                 /* the last request that it satisfies (renewals.h); 0: none */
};
/* A short name for the authority with this directory: 8 hexadecimal digits. */
void certificate_authority(const char *directory, char ret[static AUTHORITY_STRLEN]);

/* "example.com_1734753989_1742529989_5f3a09c1_0.pem"; without an authority it ends after the second time. Caller frees. */
char *certificate_file(const char *host, const struct validity *v, const struct origin *origin);
/* The host in such a name; caller frees. NULL: it is none. */
char *certificate_file_read(const char *name, struct validity *ret, struct origin *ret_origin);

/* A new private key for an account at an authority (PEM); caller frees. NULL: it failed. */
char *certificate_new_account(void);
/* The account's part of the answer to each challenge (RFC 7638); caller frees. NULL: this is no such key. */
char *certificate_thumbprint(const char *account);
