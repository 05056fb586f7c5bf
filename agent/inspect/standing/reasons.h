/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Only the files of standing/ use these declarations. A reason says why the judge
 * (readiness/judge.h) avoids a backend, such as a closed port.
 */
#include "agent/inspect/standing/standing.h"

/* One table in reasons.c has the words for all reasons. This is one of its rows. */
struct reason_row {
	/* The row applies to a backend with any of these bits of `enum reason`. */
	uint32_t reasons;
	/* The row applies only if all these bits of `enum circumstance` (reasons.c) hold. */
	unsigned int needs;
	/* Prometheus' service discovery gets this as the backend's state. Users' rules compare
	 * with it, so it must never change. If it is NULL, a less specific row gives the state. */
	const char *prometheus_state;
	const char *text; /* The text describes one backend: "its accept queue is full". */
	/* The phrase describes several backends, and their hosts follow it unless `hosts_first`
	 * is set: "the accept queue is full on". */
	const char *phrase;
	const char *fix;
	/* The hosts and "is" or "are" stand before the phrase: "host1 and host2 are down". */
	bool hosts_first;
	bool is_loopback; /* The row has no `fix`, because why_loopback_fix() writes it. */
};

/* Returns the most specific row for these reasons of a backend, or NULL if `reasons` is 0. */
const struct reason_row *reasons_find(const struct standing *s, size_t backend, uint32_t reasons);
/* Returns the `prometheus_state` for the lowest bit in `reasons`. */
const char *reasons_target(const struct standing *s, size_t backend, uint32_t reasons);

/* Returns "127.0.0.1" or "::1" if the backend's port is open only at that address, and otherwise
 * NULL. It also returns NULL if `b` is not in vip->backends: the report on a primary can have
 * backends of the other address family. */
const char *why_loopback(
	const struct why_input *in, const struct vip *vip, const struct vip_backend *b);
/* Returns the fix for a program that listens only on loopback. It names the backend's `address`,
 * because 0.0.0.0 would also open the port on a public interface. With `several`, the fix is for
 * programs on several hosts, and `address` is an example. The caller frees the text. */
char *why_loopback_fix(const struct ip_addr *address, bool several);
#define WHY_CUT_OFF_FIX "check this node's network: it reaches few other nodes, or none"

/* Returns whether the VIP has backends on other hosts while this node cannot tell which hosts
 * are up. */
bool standing_is_cut_off(const struct standing *s);
struct arena *standing_texts(struct standing *s);
#define standing_printf(s, ...) arena_printf(standing_texts(s), __VA_ARGS__)
