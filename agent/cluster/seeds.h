/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Chooses the *seeds*: the nodes that this one calls to join its cluster. They are the configured contacts, the Mesos
 * masters, some members of the last run, and some Mesos agents.
 */
#include "agent/cluster/contacts.h"
#include "agent/cluster/members_file.h"
#include "agent/table/vip_table.h"

/* Set the first four pointers, and leave the rest 0. */
struct seeds {
	const struct config *config;
	const struct node *node;
	const struct contacts *contacts;
	const struct members_file *members;
	size_t n_agents;
	struct gossip_addr *agents; /* The Mesos agents other than this node, sorted. */
};

void seeds_done(struct seeds *s);

/* Takes the Mesos agents from a table. Returns whether they have changed. */
bool seeds_set_agents(struct seeds *s, const struct vip_table *table);
/* Returns whether the node has the address of one of these agents. */
bool seeds_is_agent(const struct seeds *s, const struct overlay_node *node);

/* Returns whether the contacts or the remembered members name another node than this one. */
bool seeds_have_peers(const struct seeds *s);
/* Adds the contacts and the witnesses to the view. Each call draws other members and agents. */
void seeds_fill_view(const struct seeds *s, struct overlay_view *v);
