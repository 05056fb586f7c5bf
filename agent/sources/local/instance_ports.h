/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Finds which port of an instance (a container, or another copy of a service) a VIP means, and where other nodes reach
 * that port. Pure. */
#include "agent/sources/local/tags.h"

/* Returns the port number in `text`, or 0 if it is not valid. */
uint16_t instance_parse_port(const char *text);
/* Chooses the instance's port for a VIP that names none: the one with the VIP's own number, or else the only one.
 * Returns 0 if that is not clear. */
uint16_t instance_guess_port(const struct tagged *i, uint16_t of_vip, uint8_t protocol);
bool instance_is_reachable(const struct reading *r, const struct instance_port *p);

/* A port of the instance at its node's addresses. */
struct outer_port {
	/* The port's number at the node's IPv4 and IPv6 address; 0 if it is not open there. */
	uint16_t v4, v6;
	/* If the port is open at neither address, these say why, and what to do. Otherwise they are NULL. */
	const char *why, *fix;
	/* An address at which the port is open, but which is not the node's; NULL if there is none. */
	const char *address;
};
/* Finds where the instance's own port `inner` is open on its node. `inner` is 0 if it is not clear which port is meant;
 * the result then explains that. */
struct outer_port instance_find_outer(
	const struct reading *r, const struct tagged *i, uint16_t inner, uint8_t protocol);
/* Returns the node's address in the form that Docker's -p takes, for advice in messages. */
const char *instance_publish_at(const struct reading *r);
