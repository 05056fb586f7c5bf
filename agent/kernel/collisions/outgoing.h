/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module reads the kernel's list of sockets, to find what this host's programs are
 * connected to.
 */
#include "agent/base/node.h"
#include "ipvs/connections.h"

/* Each TCP connection to one peer needs its own source port. The connections to `peer` have
 * taken `n_taken` of the `n_ports` that there are. */
struct port_use {
	struct service_key peer;
	size_t n_taken, n_ports;
};

struct outgoing {
	/* The peers are the remote ends of all sockets with the node's address, even in
	 * TIME_WAIT. They are sorted, and vipd's own checks are left out. */
	size_t n_peers;
	struct service_key *peers;
	/* Some IPv4 socket has a local address that no interface has, such as a VIP. */
	bool from_vip;
	/* This describes the peer that takes most source ports. It is all zeros unless they are
	 * nearly used up. */
	struct port_use ports;
	size_t n_sockets; /* The kernel has listed this many sockets in all. */
};

/* Reads the sockets, in about 2.5 microseconds each. Only the addresses in `node` are used.
 * Returns 0, or a negative errno if the result is incomplete. Call outgoing_done() in both
 * cases. */
int outgoing_read(struct outgoing *o, const struct node *node);
void outgoing_done(struct outgoing *o);
/* Returns the least time to wait before the next reading. It is 0 unless the host has very many
 * sockets. */
nsec_t outgoing_pause(const struct outgoing *o);

typedef void (*socket_fn)(void *userdata, const struct tcp_end *own, const struct tcp_end *peer);
/* Calls `fn` for each established TCP socket in the calling thread's network namespace. Returns
 * 0 or a negative errno. */
int outgoing_each_established(socket_fn fn, void *userdata);
/* Works like outgoing_each_established(), for half-closed sockets that a program still has.
 * `finished` gets those that it has shut down for writing, and `peer_finished` those that the
 * peer has. */
int outgoing_each_half_closed(socket_fn finished, socket_fn peer_finished, void *userdata);
