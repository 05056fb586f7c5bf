/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * `vipctl withdraw --drain` lets the connections of a service end before it is withdrawn. It
 * does not wait for a VIP's last backend: no other backend can take the new connections, so
 * waiting would only refuse them or delay a restart.
 */
#include "agent/sources/services/service.h"

struct offer_drain {
	const char *socket;
	char *backend; /* This is the drained backend as ADDRESS:PORT, or NULL. */
};

/* Drains the service, and waits up to `seconds` for its connections to end. If vipd does not
 * answer or does not know the service, it only prints a warning. */
struct offer_drain offer_drain_begin(
	const char *socket, const struct offered *service, unsigned long seconds);
/* Call this when the service is withdrawn. It returns when the service may stop, and can be offered again. */
void offer_drain_end(struct offer_drain *d);
