/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The middlewares that the services of a cluster define (middleware.h), and what they make of a router. A task or
 * container tells its own as one line of JSON:
 *
 *	{"service": "web-shop", "middlewares": {"safe": {"headers.framedeny": "true"}, "staff": {"basicauth": ""}}}
 *
 * A router gets the definition of its own container, so that two releases can run side by side. Otherwise it gets that of
 * another service of the same owner, unless services disagree. Pure.
 */
#include "agent/traefik/router.h"

/* In a definition that must not be used, this is the only key. Its value is the key of the label that is to blame. */
#define DEFINITION_SPOILT "?"
/* The same if the container's definitions are too large together. Its value names the limit. */
#define DEFINITION_TOO_LARGE "+"

struct definitions;

struct definitions *definitions_new(void);
struct definitions *definitions_free(struct definitions *d); /* Takes NULL, and returns NULL. */
/* Adds the line of one task or container. Any text is safe, and so is NULL. The names must outlive `d`. */
void definitions_add(struct definitions *d, const char *owner, const char *task, const char *text);

/* Returns a task's router as a pool with this policy has it: with its `steps`, and without the middlewares that these
 * stand for. The result lives as long as `d` and `r`. */
struct router definitions_apply(struct definitions *d, const char *owner, const char *task,
	const struct router *r, const struct router_policy *policy);
