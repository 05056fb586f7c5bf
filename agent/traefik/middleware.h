/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What one middleware of Traefik does. It travels as its *definition*: a JSON object with its labels, whose keys are in
 * lower case and begin after the middleware's name, as in {"headers.stsseconds": "600"}. Whoever uses a definition reads it
 * here, so a pool need not trust the node that has sent it. Pure.
 */
#include <json-c/json.h>

#include "agent/traefik/expression.h"
#include "agent/traefik/router.h"

enum middleware_kind {
	MIDDLEWARE_UNKNOWN,
	MIDDLEWARE_IDLE, /* It only makes answers smaller or surer, so vipd does without it. */
	MIDDLEWARE_TO_HTTPS,
	MIDDLEWARE_HEADERS,
	MIDDLEWARE_END, /* Its definition is ROUTER_NO_SERVICE, as a string. */
	MIDDLEWARE_CHAIN,
	/* The kinds from here on change the URL. */
	MIDDLEWARE_REDIRECT,
	MIDDLEWARE_STRIP,
	MIDDLEWARE_ADD,
};

struct middleware_header {
	const char *name, *value; /* An empty value removes the header. */
	bool needs_tls;
};

struct middleware_headers {
	size_t n;
	struct middleware_header *list; /* Of two with one name, the later one counts. */
};

struct middleware_words {
	size_t n;
	const char **list;
};

struct middleware {
	enum middleware_kind kind;
	struct router_flaw flaw; /* Its `label` is a key of the definition. */
	/* MIDDLEWARE_HEADERS sets these on requests, on answers, and on its own answers to a browser's preflight. */
	struct middleware_headers request, answer, preflight;
	bool answers_preflights, varies_by_origin;
	bool believes_proto;     /* For `needs_tls`, the request's X-Forwarded-Proto counts, too. */
	const char *origin_pcre; /* It matches further origins beside `words`, or is NULL. */
	/* The origins that are allowed, the links of a chain, or the prefixes to strip or add. */
	struct middleware_words words;
	/* Of MIDDLEWARE_REDIRECT. The replacement is for HAProxy. */
	struct expression expression;
	const char *replacement;
	bool is_permanent;
};

/* Returns the kind that a key of a definition belongs to. The values of an unknown kind, which may be passwords, must
 * not get into a definition. */
enum middleware_kind middleware_kind_of(const char *key);
/* Any JSON value is safe. The result is in the arena, or points into the definition. */
struct middleware middleware_read(struct arena *arena, json_object *definition);
/* Parses a truth value as Traefik does. Returns 1, 0, or -1 if it is none. */
int middleware_truth(const char *value);
