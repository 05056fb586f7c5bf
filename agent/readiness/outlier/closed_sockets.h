/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What the kernel knows of TCP connections on this node (struct tcp_info): whether a request came, and an answer went. */
#include "agent/readiness/outlier/outlier.h"

struct closed_socket {
	struct ip_addr
		address; /* its own; AF_UNSPEC: the kernel has forgotten it, as after a reset */
	uint16_t port;
	uint64_t cookie; /* names the socket */
	bool elsewhere;  /* in another network namespace */
	struct socket_close close;
};

/* A socket for reports, or a negative errno. It holds some 60 of them, and the kernel drops what does not fit. */
int closed_sockets_open(void);
/* Asks for reports about these ports only. 0 or a negative errno. */
int closed_sockets_watch(int fd, const uint16_t *ports, size_t n);
/* 1 and the next report, whose port is 0 if it says nothing about requests; 0: none now. */
int closed_sockets_next(int fd, struct closed_socket *ret);

/* The connections of this namespace that a program has accepted and keeps open without a word, although their client has waited
 * for an answer and then closed. It walks all sockets. The caller frees. */
struct closed_socket *closed_sockets_abandoned(size_t *ret_n);
/* Whether an open connection at this port of this namespace has sent data within this time. It walks all sockets. */
bool closed_sockets_any_sends(uint16_t port, nsec_t within);
