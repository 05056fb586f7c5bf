/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds the addresses by which the cluster knows this node, from the routes to the other nodes. It also decides when
 * the overlay has to give up the addresses that it uses.
 *
 * `joined` always says whether this node has met another one since its start.
 */
#include "agent/cluster/contacts.h"
#include "agent/cluster/members_file.h"

struct own_address {
	const struct config *config;
	const struct contacts *contacts;
	const struct members_file *members;
	struct state_file *home_file;
	struct ip_addr used, used6; /* The addresses with which the overlay was last opened. */
	struct overlay_route route;
};

/* The three sources must outlive it. */
void own_address_init(struct own_address *a, const struct config *config,
	const struct contacts *contacts, const struct members_file *members);
void own_address_done(struct own_address *a);

/* Sets the addresses of `node` for the first time. */
void own_address_start(struct own_address *a, struct node *node);
/* Sets them anew. Returns whether they have changed. */
bool own_address_refresh(struct own_address *a, struct node *node);
/* Notes the route by which they were found. Returns whether the overlay needs a new view. */
bool own_address_note_route(struct own_address *a, const struct node *n, bool joined);
/* Puts that route into the view, and the addresses that others may know this node by. */
void own_address_fill_view(
	const struct own_address *a, const struct node *n, struct overlay_view *v);

/* Notes that the overlay has been opened with the node's current addresses. */
void own_address_use(struct own_address *a, const struct node *n);
/* Returns whether the overlay has to be opened again, with the node's current addresses. */
bool own_address_must_move(const struct own_address *a, const struct node *n, bool joined);
