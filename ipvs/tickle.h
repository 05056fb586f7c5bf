/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Ends a connection that IPVS has forgotten. A tickle is a segment in the name of the other end, with a wrong sequence
 * number. TCP answers it with an ACK that has the right numbers (RFC 9293, 3.10.7.4; RFC 5961, 4.2). Nothing leads
 * that ACK to the other end any more, so it gets a reset. A connection that still works only carries one more ACK.
 */
#include "connections.h"

/* The sockets. They stay in the network namespace in which they were opened. */
struct tickle {
	int raw4, raw6; /* Each raw socket is -1 if the kernel lacks its family. */
	int conntrack;  /* This socket is -1 if connections are not tracked. */
	int diag;       /* This socket is -1 if the kernel has no sock_diag. */
};

/* Opens the sockets. Returns 0 or a negative errno, such as -EPERM without CAP_NET_RAW. */
int tickle_open(struct tickle *t, bool tracked);
void tickle_close(struct tickle *t);

/* These two send a tickle to the client and to the backend. `number` is its sequence number, and should be random. The
 * VIP's address must still be local, or the client's answer gets no reset. Both return 0 or a negative errno, and do
 * not block. */
int tickle_client(const struct tickle *t, const struct vip_connection *c, uint32_t number);
int tickle_backend(const struct tickle *t, const struct vip_connection *c, uint32_t number);

/* Makes IPVS and connection tracking keep a half-closed connection for another minute. Neither end notices. It uses
 * only `client` and `vip` of `c`. Returns 0 or a negative errno. */
[[nodiscard]] int tickle_keep(const struct tickle *t, const struct vip_connection *c);

/* The size in bytes of the largest tickle: an IPv6 and a TCP header. */
#define TICKLE_MAX 60
/* The pure part: writes an IP packet with these TCP flags (TH_*), and returns its length. The kernel fills in the
 * checksum of an IPv4 header. */
size_t tickle_packet(const struct tcp_end *from, const struct tcp_end *to, uint8_t flags,
	uint32_t number, uint8_t packet[static TICKLE_MAX]);
