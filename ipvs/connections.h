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
	uint16_t port; /* The port is in host byte order. */
};

int tcp_end_cmp(const struct tcp_end *a, const struct tcp_end *b);

struct vip_connection {
	struct tcp_end vip, backend, client;
	struct tcp_end source; /* The client's address and port as the backend sees them. */
	bool half_closed; /* One end has sent its FIN. IPVS counts the connection as inactive. */
	/* The connection was not established yet when it was read. IPVS counts it as active. */
	bool handshake;
	/* vipd has guessed this connection from a client's socket, and has already found as many as IPVS counts for the
	 * backend. So it probably leads to another backend. */
	bool surplus;
};

/* This callback gets each entry of a table; `c` is NULL if the entry is not an open TCP connection. It returns false to
 * end the reading. */
typedef bool (*connection_fn)(void *userdata, const struct vip_connection *c);

/* Reads IPVS' table, which knows no source NAT, so `source` equals `client`. Older kernels walk the table from its
 * start for each 4 kB, so 100,000 entries take seconds. Returns 0 or a negative errno. */
int connections_read(connection_fn fn, void *userdata);
/* Reads the table of connection tracking, in linear time. It also has connections that are not IPVS'. Since Linux 5.8
 * the kernel skips most that differ from the VIP and the backend of `like`, which is ten times faster. An address or a port
 * of zeros matches all; so does a VIP without a family. Returns 0 or a negative errno. */
int connections_read_tracked(const struct vip_connection *like, connection_fn fn, void *userdata);
/* Deletes the UDP entries of one family for which `is_stale` returns true. Returns 0 or a negative errno. */
[[nodiscard]] int connections_forget_udp(uint8_t family, connection_fn is_stale, void *userdata);

/* An entry of IPVS' table whose TCP connection is open or in TIME_WAIT, so that its source port may still be taken. */
struct port_entry {
	struct tcp_end client, vip;
	bool is_closed;
	unsigned int closed_s; /* The connection has been closed for so many seconds. */
};

/* These work like connection_fn, connections_read() and connection_parse_line(). */
typedef bool (*port_entry_fn)(void *userdata, const struct port_entry *e);
int connections_read_ports(port_entry_fn fn, void *userdata);
bool port_entry_parse_line(const char *line, struct port_entry *ret);

/* These two parse a line of /proc/net/ip_vs_conn, and a message of ctnetlink. They return false if it is not an open
 * TCP connection. */
bool connection_parse_line(const char *line, struct vip_connection *ret);
bool connection_parse_tracked(const struct nlmsghdr *message, struct vip_connection *ret);
/* Fills in `vip`, `backend`, `client` and `source` from any entry of connection tracking. `c` must be zeroed before.
 * Returns false if the entry lacks addresses or ports. */
bool connection_parse_tuples(const struct nlmsghdr *message, struct vip_connection *c);
