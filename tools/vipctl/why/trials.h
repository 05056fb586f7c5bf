/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * `vipctl why` runs these tests itself, as a client would. `o` is one object in the daemon's
 * answer, and the results are added to `found`.
 */
#include "agent/inspect/findings.h"
#include "tools/vipctl/doctor/facts.h"

#define FIX_PROXIES                                                                             \
	"name its networks: vipctl expose --trusted-proxies=NETS, or trustedProxies in a pool " \
	"of your own"

/* Tests whether programs can resolve a VIP's name. `names` comes from /v1/doctor. An outside DNS server may see the
 * query, so only the first call sends one, and keeps the result in `tried`. Later calls for other VIPs report only what
 * vipd knows. */
void why_try_name(
	json_object *o, json_object *names, struct name_facts *tried, struct findings *found);

/* Tests whether it is the pool's HAProxy that answers at a URL with TLS. Call it before
 * why_try_request(), which would blame the application for another program's answer. */
void why_try_identity(const char *socket, json_object *o, struct findings *found);
/* Sends a request to a URL in which the daemon has found no fault. Only that shows whether the
 * application answers. */
void why_try_request(const char *socket, json_object *o, struct findings *found);
/* Tests where DNS leads the URL's host name, and whether a browser would accept its certificate.
 * Call it after why_try_request(). */
void why_try_visit(json_object *o, struct findings *found);
