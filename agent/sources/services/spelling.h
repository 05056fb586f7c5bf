/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* People write a VIP or a check as they would give it to curl. These functions find what they mean. Pure. */
#include "agent/sources/services/service.h"

/* "web:80" for "http://web:80/" and for "web.ZONE:80"; the caller frees. `zone` may be NULL.
 * NULL: it is ambiguous, and *ret_why (static text) says why. */
char *spelling_vip(const char *value, const char *zone, const char **ret_why);

/* "http:/health" for "http://localhost:PORT/health", and "tcp" for "tcp:PORT" and "tcp://localhost:PORT"; the caller frees.
 * The addresses of `node` may both be AF_UNSPEC. NULL: *ret_why (static text) says why. With a result, *ret_why is set if
 * it is in doubt. */
char *spelling_check_url(const char *url, const struct offered *service,
	const struct offered_list *node, struct check_port *ret_port, const char **ret_why);
