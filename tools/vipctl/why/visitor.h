/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * These are the steps by which `vipctl why` and `vipctl expose` reach a site as a visitor does.
 *
 * Another program that gets a site's port by NAT shows only by its certificate. So it is missed
 * without TLS, or if both have the same one.
 */
#include <gnutls/x509.h>
#include <netdb.h>

#include "agent/ingress/acme/certificate.h"

#define CONNECT_SECONDS 3
#define HANDSHAKE_SECONDS 10

/* Returns a host name that the site serves, also if it is a wildcard. The caller frees it. */
char *visitor_host(const char *site);
/* Works like getaddrinfo(), but returns EAI_INPROGRESS if that takes too long. vipctl asks about one name only, so a second
 * call gets the same answer. */
int visitor_look_up(const char *host, const struct addrinfo **ret);
/* Returns a socket that is connected to the address `text`, or -1. */
int visitor_connect(const char *text, int64_t port, int seconds);

struct shown_certificate {
	gnutls_x509_crt_t certificate; /* The caller frees it with gnutls_x509_crt_deinit(). */
	char fingerprint[FINGERPRINT_STRLEN];
};
/* Makes a TLS handshake for the site. Returns false if `fd` is -1, or if the server shows no certificate within `seconds`.
 * `ret_is_trusted` may be NULL, which saves loading this host's authorities. */
bool visitor_get_certificate(
	int fd, const char *site, int seconds, struct shown_certificate *ret, bool *ret_is_trusted);
