/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Which port of an instance is meant, and where other nodes reach it. Pure. */
#include "agent/sources/local/tags.h"

/* 0: it is none. */
uint16_t instance_parse_port(const char *text);
/* For a VIP that names no port of the instance: the one with the VIP's number, or else the only one. 0: it is not clear. */
uint16_t instance_guess_port(const struct instance *i, uint16_t of_vip, uint8_t protocol);
bool instance_is_reachable(const struct reading *r, const struct instance_port *p);

/* A port of the instance at its node's addresses. */
struct outer_port {
	uint16_t v4, v6;       /* 0: it is not open there */
	const char *why, *fix; /* if it is open at neither; else NULL */
	const char *address;   /* another one, at which alone it is open; NULL: none */
};
/* `inner` 0: it is not clear which one is meant. */
struct outer_port instance_find_outer(
	const struct reading *r, const struct instance *i, uint16_t inner, uint8_t protocol);
/* The node's address as Docker's -p takes it, for hints. */
const char *instance_publish_at(const struct reading *r);
