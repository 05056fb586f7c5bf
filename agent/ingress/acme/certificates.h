/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Brings certificates of an authority to HAProxy without a reload, and lets it answer the authority's challenges. Its files are
 * always as they should be, too: each reload reads them.
 *
 * If a certificate cannot be written, HAProxy keeps the old one, and vipd tries again every few
 * seconds. If one expires under a wildcard, visitors fail for about 3 s, and then get the
 * wildcard's.
 */
#include "agent/ingress/haproxy/haproxy_config.h"

/* In HAProxy's folder: where certificates wait while one of the operator's serves their hosts (own_certificates.h). */
#define CERTIFICATES_UNUSED "/unused"

struct certificate_text {
	char *file, *text; /* certificate_file(), certificate_join() */
};

/* Writes certificates in place of older ones of their hosts, and the map of challenges: "HOST THUMBPRINT", one a line. Waits
 * for the disk. 0 or a negative errno. */
[[nodiscard]] int certificates_write(const struct haproxy_settings *settings,
	const struct certificate_text *list, size_t n, const char *challenges);
/* Lets HAProxy follow the files. While it `awaits_reload` it loses no certificate, because the successor may come only with that
 * reload. False: it does not answer these challenges yet. */
bool certificates_follow(
	const struct haproxy_settings *settings, const char *challenges, bool awaits_reload);
