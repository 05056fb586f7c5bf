/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The open TCP connections that IPVS forwards in the calling thread's network namespace. Two tables know them: IPVS'
 * own has all of them, and that of connection tracking also knows what source NAT has made of a client.
 */
#include <linux/netlink.h>

#include "model.h"

struct tcp_end {
	struct ip_addr address;
	uint16_t port; /* host order */
};

int tcp_end_cmp(const struct tcp_end *a, const struct tcp_end *b);

struct vip_connection {
	struct tcp_end vip, backend, client;
	struct tcp_end source; /* the client as the backend sees it */
	bool half_closed;      /* one end has sent its FIN. IPVS counts it as inactive. */
	bool handshake;        /* not established when it was read. IPVS counts it as active. */
	bool surplus;          /* a guess beyond the number of connections that IPVS counts */
};

/* Called for each entry of a table; `c` is NULL if that is no open TCP connection. False ends the reading. */
typedef bool (*connection_fn)(void *userdata, const struct vip_connection *c);

/* Reads IPVS' table; `source` is the client. Older kernels walk it from its start for each 4 kB, so 100,000 entries
 * take seconds. 0 or a negative errno. */
int connections_read(connection_fn fn, void *userdata);
/* Reads the table of connection tracking, in linear time. It also has connections that are not IPVS'. Since Linux 5.8
 * the kernel skips most that differ from the VIP and the backend of `like`, which is ten times faster. An address or a port
 * of zeros matches all; so does a VIP without a family. 0 or a negative errno. */
int connections_read_tracked(const struct vip_connection *like, connection_fn fn, void *userdata);
/* Deletes the UDP entries of one family for which `is_stale` returns true. 0 or a negative errno. */
int connections_forget_udp(uint8_t family, connection_fn is_stale, void *userdata);

/* The pure parts: a line of /proc/net/ip_vs_conn, and a message of ctnetlink. False: no open TCP connection. */
bool connection_parse_line(const char *line, struct vip_connection *ret);
bool connection_parse_tracked(const struct nlmsghdr *message, struct vip_connection *ret);
/* Fills in the four ends of any entry of connection tracking; `c` is zero before. False: it has none. */
bool connection_parse_tuples(const struct nlmsghdr *message, struct vip_connection *c);
