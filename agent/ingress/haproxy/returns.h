/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Tells HAProxy at once that a task is back. A task that is away stays switched on if no other task can do its work,
 * and then fails HAProxy's own check. HAProxy would use it again only after the next check, seconds later than the
 * kernel.
 *
 * vipd overrules that check once, at the return, and only if the check asks for no more than vipd knows: that a connection
 * is accepted.
 *
 * A task is one running copy of an application, and a server in HAProxy. It is away while vipd knows that it takes no
 * connections.
 */
#include "agent/ingress/haproxy/slots.h"
#include "agent/ingress/pool/pool.h"

/* Tells HAProxy which of the tasks in *away (NULL: none) are no longer away, and replaces *away for the next call. `socket` is the
 * path of its runtime socket. */
void returns_tell(const char *socket, const struct pool *const *pools, size_t n_pools,
	const struct slots *tasks, struct slots **away);
