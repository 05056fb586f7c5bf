/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Turns a rule of Traefik into routes, each a host name with a path prefix. If routes cannot express the rule exactly,
 * they match more requests than the rule, never fewer: what one router protects must not be served by another. Pure.
 */
#include <stdbool.h>
#include <stddef.h>

struct arena;

#define TRAEFIK_ROUTES_MAX 100

struct traefik_route {
	/* The host name in lower case. "*.example.com" matches any host that contains ".example.com", and "*" matches
	 * all. */
	const char *host;
	const char *path;
	bool is_exact; /* The path is no prefix. */
	/* The rule also asks for a header, a query or a client's address. Requests without it go to other routers. */
	bool has_condition;
	/* It asks for a client's address. No visitor can avoid that, so with a path it may keep visitors from that path. */
	bool asks_address;
};

struct traefik_rule {
	size_t n;
	struct traefik_route *routes;
	/* The first part of the rule that routes cannot express, such as "ClientIP"; NULL if they are exact. */
	const char *inexact;
	bool is_vague;       /* The rule may match far fewer requests than its routes, or none. */
	bool is_conditional; /* It has routes, and each of them has a condition. */
	bool lacks_host;     /* A route is for all hosts. */
	bool is_recent;      /* 0.11.0 could not follow it. */
};

/* Returns for how many bytes a path has neither special characters nor two slashes in a row. */
size_t traefik_plain_length(const char *path);

/* Returns whether `host` matches `pattern`, which is the host of a route. */
bool traefik_host_fits(const char *pattern, const char *host);

/* Reads a rule like (Host(`a.com`) || Host(`b.com`)) && PathPrefix(`/api`). */
struct traefik_rule traefik_rule_read(struct arena *arena, const char *text);
/* Reads a rule of Traefik 1, like "Host:a.com,b.com;PathPrefix:/api". */
struct traefik_rule traefik_rule_read_old(struct arena *arena, const char *text);
