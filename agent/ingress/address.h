/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The addresses of pools that this node has, or should have. pool/rules.h decides which node should. This one takes an
 * address only if no other machine answers for it: so two nodes that cannot talk to each other do not both take it.
 * A provider's floating address cannot be asked for. Two nodes can have that, and the provider sends it to one.
 *
 * A node asks for the address until about 2 ms before it announces it. If a split ends within that
 * time or one round trip, the announcement reaches the holder's clients, and they lose their
 * connections. With IPv6, the kernel's own neighbour solicitations can draw a client, too.
 *
 * A node that hands the address over resets its connections there. With a floating address they
 * stay until HAProxy's time-outs. A host that is back after months still puts a floating address on
 * its interface, and answers ARP for it.
 */
#include <systemd/sd-event.h>

#include "agent/ingress/pool/rules.h"
#include "ipvs/model.h"

/* How long a node keeps a pool's address without vipd; the kernel may take a second more. During that time the pool can
 * lead to a former primary. What is left of the lease after a crash is enough for a restart. */
#define ADDRESS_LEASE_S 8

struct addresses;

/* What this node knows of the others that can have an address. */
struct address_rivals {
	bool contested;  /* one says that it has it, too */
	bool owned;      /* a member has it as an address of its own, and may only be rebooting */
	bool alone;      /* this node reaches none: it takes an address only if its gateway answers */
	bool restrained; /* they may serve better, so this node runs no address_command */
	nsec_t known_at; /* this node can rely on what it knows from then on; UINT64_MAX: it cannot judge */
	nsec_t back_at;  /* when the last one came up */
	struct address_wait wait;
};

/* `command`: the setting address_command, which must outlive it. `sysctls`: that setting.
 * `changed`: this node has got an address or lost one, or a time or a problem of one has changed. */
struct addresses *addresses_new(sd_event *loop, const char *command, bool sysctls,
	void (*changed)(void *userdata), void *userdata);
/* What this node has stays for some seconds, so that a restart changes nothing. Takes NULL; returns NULL. */
struct addresses *addresses_free(struct addresses *a);
/* For a vipd that is ending, and whose loop no longer runs: these seconds begin anew. */
void addresses_keep(struct addresses *a);

/* After a start: keeps the address if this node still has it. */
void addresses_adopt(struct addresses *a, const struct ip_addr *address);

/* Between these two addresses_want() names all that this node should have. It gives the others up. */
void addresses_begin(struct addresses *a);
void addresses_end(struct addresses *a);
void addresses_want(
	struct addresses *a, const struct ip_addr *address, const struct address_rivals *rivals);

/* After addresses_want(): begins or ends the watch for another node that wants the address (askers.h). */
void addresses_listen(struct addresses *a, const struct ip_addr *address, bool on);
/* Whether one does. */
bool addresses_is_asked(const struct addresses *a, const struct ip_addr *address);
/* Whether this node has asked for the address, and another machine has answered. */
bool addresses_is_answered(const struct addresses *a, const struct ip_addr *address);
/* The index of the interface by which visitors come to the address; 0: none is found. */
int addresses_find_uplink(struct addresses *a, const struct ip_addr *address);

/* It goes to another node: resets the connections at it, before it is given up. HAProxy then closes those to its servers. */
void addresses_reset(const struct addresses *a, const struct ip_addr *address);

/* Whether this host has it, and not by a lease. */
bool addresses_is_fixed(struct addresses *a, const struct ip_addr *address);
bool addresses_has(const struct addresses *a, const struct ip_addr *address);
/* When this node first announced the address that it has, ms since 1970; 0: it has not yet, or not since vipd started. */
uint64_t addresses_since(const struct addresses *a, const struct ip_addr *address);
/* The same for when its first client came there, or the provider sent the address here. */
uint64_t addresses_clients_since(const struct addresses *a, const struct ip_addr *address);
/* Returns the MAC address with which this node answers for an address, or NULL if it does not. Caller frees. */
char *addresses_mac(const struct addresses *a, const struct ip_addr *address);
/* Why this node does not have an address that it should have, or why its command fails; NULL: no problem. */
const char *addresses_problem(const struct addresses *a, const struct ip_addr *address);
