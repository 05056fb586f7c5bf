/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The certificates that an operator puts into /etc/vipd/secrets, and renews there. HAProxy reads them only in a reload.
 *
 * vipd keeps a copy of the last good version of each certificate, and reloads HAProxy when a copy changes. So a renewal
 * causes a reload, and a half-written file does not. HAProxy serves a backend's `ownCertificate` from the copy: if a
 * node lacks the file, only that site loses its certificate. The same holds for a backend's `authority`, the file
 * with the CA that signs its servers' certificates.
 *
 * HAProxy reads a file in a frontend's `certificates` in place, so that it finds the files beside it, such as an OCSP
 * response. It gets the copy only while the file has a certificate that vipd does not take.
 *
 * A file that lacks its chain from the start is taken, because it looks like one of a private
 * authority. A renewed file that leaves out its intermediate authority is unfit, even if clients
 * trust that authority.
 */
#include <json-c/json.h>

#include "agent/ingress/haproxy/haproxy_config.h"
#include "agent/ingress/haproxy/spares.h"
#include "agent/ingress/pool/report.h"

/* Brings the copies and each pool's crt-list up to date. Removes the copies that no pool names, unless a host has no
 * other certificate. While a copy serves a host, the certificate that vipd has ordered for it by ACME is kept where
 * HAProxy does not load it, and the other pools that want it get copies. */
void own_certificates_take(const struct haproxy_settings *settings, const struct pool *const *pools,
	size_t n, const struct slots *tasks);
/* Returns a checksum of the pool's copied certificates and of its crt-list. */
uint64_t own_certificates_checksum(const struct haproxy_settings *settings, const struct pool *p);
/* Fills `unfit` and `expiring` in `faults`: what is wrong, by file or host name. */
void own_certificates_report(
	const struct haproxy_settings *settings, const struct pool *p, struct pool_faults *faults);
/* Sets `file_fits` in `sites`, the result of own_certificates_of_sites(). `faults` has the result of
 * own_certificates_report(). */
void own_certificates_mark_fitting(const struct haproxy_settings *settings, const struct pool *p,
	const struct pool_faults *faults, json_object *sites);
/* Returns COPY_USABLE or COPY_MISSING for each file that the pool names (pool/copies.h). `faults` has the result of
 * own_certificates_report(). The caller releases the object. */
json_object *own_certificates_copies(const struct haproxy_settings *settings, const struct pool *p,
	const struct pool_faults *faults);
/* Returns an object whose keys are the host names that this node redirects to HTTPS, because they want that
 * (WISH_UPGRADE) and have a valid certificate that is not self-signed. The caller releases the object. */
json_object *own_certificates_upgraded(const struct haproxy_settings *settings,
	const struct pool *p, const struct spares_wanted *wanted);
/* Returns the map pool_report.sites: the certificate of each host name, whether it is the operator's or
 * an ordered one. The caller releases the object. `ret_others_valid` gets
 * pool_report.other_sites_valid. */
json_object *own_certificates_of_sites(const struct haproxy_settings *settings,
	const struct pool *p, const struct slots *tasks, bool *ret_others_valid);
