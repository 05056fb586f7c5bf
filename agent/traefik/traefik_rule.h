/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The requests that a rule of Traefik matches, as host names with beginnings of paths. Where that cannot say it exactly,
 * the result has more requests than the rule, never fewer: what a router protects must not be served by another. Pure.
 */
#include <stdbool.h>
#include <stddef.h>

struct arena;

#define TRAEFIK_ROUTES_MAX 100

struct traefik_route {
	const char
		*host; /* in lower case; "*.example.com": any that has the rest in it; "*": any */
	const char *path;
};

struct traefik_rule {
	size_t n;
	struct traefik_route *routes;
	const char *inexact; /* the first part that vipd cannot follow: "ClientIP"; NULL: none */
	bool is_vague;       /* it may match far less than its routes, or nothing */
};

/* Whether a host is among those that the host of a route stands for. */
bool traefik_host_fits(const char *pattern, const char *host);

/* "(Host(`a.com`) || Host(`b.com`)) && PathPrefix(`/api`)" */
struct traefik_rule traefik_rule_read(struct arena *arena, const char *text);
/* "Host:a.com,b.com;PathPrefix:/api", as before version 2. */
struct traefik_rule traefik_rule_read_old(struct arena *arena, const char *text);
