/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A set of the bridges of containers' internal networks, in the calling thread's network namespace.
 *
 * Docker and Podman isolate such a network by forwarding nothing from its bridge. A packet to a VIP is not forwarded:
 * it is for the host, and IPVS sends it out again. So vipd has to drop it.
 */
#include <stdbool.h>
#include <stddef.h>

/* Docker's default address pools have room for 31 networks. Bridges beyond this limit are left out. */
#define BRIDGES_MAX 256
/* This is IF_NAMESIZE, whose header does not go with the kernel's. */
#define BRIDGE_NAME_SIZE 16

struct bridges {
	size_t n;
	/* The list is sorted by name. */
	struct bridge {
		char name[BRIDGE_NAME_SIZE]; /* The name is padded with zeros. */
		/* The interface index tells the bridge from a later one with the same name. */
		unsigned int index;
	} list[BRIDGES_MAX];
};

/* The usual names of the bridges for a host's own containers or virtual machines, as patterns. The last is empty. */
extern const char bridges_of_guests[][BRIDGE_NAME_SIZE];
bool bridges_is_of_guests(const char *name);

/* Adds the interface whose name is in the first `length` bytes, or ends before them, if it exists. */
void bridges_add(struct bridges *b, const char *name, size_t length);
/* Adds those of Podman's bridges that do not forward. Podman has no firewall rules for an internal network. */
void bridges_add_podman(struct bridges *b);
/* Returns whether there is a bridge of guests. Adds the interfaces whose names only begin like one, such as br-ex. */
bool bridges_find_guests(struct bridges *lookalikes);
/* Adds the bridges of `more`, and then removes all that no longer exist. `more` may be NULL. */
void bridges_update(struct bridges *b, const struct bridges *more);
bool bridges_equal(const struct bridges *a, const struct bridges *b);

/* Returns whether Docker isolates its internal networks in this chain of iptables' table `filter`. There a rule that
 * drops what comes from a bridge means that its network is internal. */
bool bridges_is_docker_chain(const char *chain);
