/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Asks the kernel about its sockets (NETLINK_SOCK_DIAG). A query is the lookup that a packet would cause. So the
 * answer is right for sockets that are bound to one address, to all, or to both families, and takes a microsecond
 * even if there are many sockets.
 */
#include <sys/types.h>

#include "ipvs/batch.h"
#include "ipvs/model.h"

enum diag_found {
	DIAG_NOTHING,    /* a connection is refused */
	DIAG_LISTENER,   /* TCP: it listens; UDP: it receives from anybody */
	DIAG_CONNECTION, /* TCP: one, complete or not, from `client` */
};

struct diag_query {
	uint8_t protocol;               /* IPPROTO_TCP, IPPROTO_UDP */
	struct ip_addr address, client; /* client: AF_UNSPEC for nobody in particular */
	uint16_t port, client_port;
	int interface; /* on which the packet would arrive */
	/* The answer. */
	enum diag_found found;
	uint32_t queue, queue_max; /* of a TCP listener: connections not accepted yet */
	uint64_t cookie;           /* of a TCP listener: no other socket has it until a reboot */
	uid_t uid;                 /* of a TCP listener: its owner */
};

/* A socket for queries of this network namespace, or a negative errno. */
int diag_open(void);
/* 0; or a negative errno: then no answer is valid. */
int diag_ask(int fd, struct diag_query *queries, size_t n);
/* Passes on each socket in one of the `states` (a bit for each), at `port` unless that is 0: first those of IPv4, then
 * those of IPv6, also if one family fails. 0 or a negative errno. */
int diag_dump(uint8_t protocol, uint32_t states, uint16_t port, batch_answer_fn fn, void *userdata);
/* Resets all TCP connections whose end on this host has the address. 0 or a negative errno; it needs CONFIG_INET_DIAG_DESTROY. */
[[nodiscard]] int diag_reset(const struct ip_addr *address);
/* Of a socket's id. An IPv6 socket can have an IPv4 connection. */
struct ip_addr diag_address(uint8_t family, const uint32_t words[static 4]);
/* Whether the kernel finds a socket that certainly exists. Without the module (tcp_diag, udp_diag) it finds none. */
bool diag_works(int fd, uint8_t protocol);

/* A socket for reports about closed listeners and UDP sockets, or a negative errno. *ret_everywhere: also in the
 * network namespaces of containers, which needs CAP_NET_BROADCAST. */
int diag_open_events(bool *ret_everywhere);
/* Switches reports for this protocol on or off. They cost the kernel some 1.6 us for each socket that is closed on
 * the node. 0 or a negative errno. */
int diag_follow(int fd, uint8_t protocol, bool on);
/* Limits the reports to these ports; n = 0: all ports. `connections`: report those, too. 0 or a negative errno. */
int diag_filter(int fd, const uint16_t *ports, size_t n, bool connections);

struct diag_event {
	uint16_t port;  /* it was bound to */
	bool elsewhere; /* in another network namespace */
};
/* 1 and the next event; 0: none now; -ENOBUFS: some were lost; or another negative errno. */
int diag_next_event(int fd, struct diag_event *ret);
/* The same as bytes: their number, 0 or a negative errno. */
ssize_t diag_receive_event(int fd, void *bytes, size_t n, bool *ret_elsewhere);
