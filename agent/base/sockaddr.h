/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Converts between the addresses of vipd and those of sockets. */
#include <netdb.h>
#include <sys/socket.h>

#include "ipvs/model.h"

/* Writes an address (of a family) and a port, and returns how long that is. */
socklen_t sockaddr_make(const struct ip_addr *a, uint16_t port, struct sockaddr_storage *ret);
/* AF_UNSPEC for other families than IPv4 and IPv6. */
struct ip_addr sockaddr_address(const struct sockaddr *sa);
/* Of what getaddrinfo() has found: the first address of IPv4, else of IPv6, else AF_UNSPEC. */
struct ip_addr sockaddr_pick(const struct addrinfo *list);
/* In host order. */
uint16_t sockaddr_port(const struct sockaddr *sa);
/* Binds to this port on all addresses, with SO_REUSEADDR. 0 or a negative errno. */
int socket_bind_port(int fd, sa_family_t family, uint16_t port);
/* Why a connection failed that was begun without blocking; 0: it did not. */
int socket_error(int fd);

/* Health checks come from ports that clients do not get. IPVS remembers a client's connection to the VIP for two minutes,
 * and would take the answers to a check from the same port for its own. These ports are above Linux's default range; and
 * they are odd, which connect() takes last. The low ports of handshake.c would all stay in TIME_WAIT. */
#define CHECK_PORT_FIRST 63001
/* A prime, so that each of several services that take turns comes to all of them. */
#define CHECK_PORTS 1259
static inline bool is_check_port(uint16_t port)
{
	return port >= CHECK_PORT_FIRST && port % 2 == 1;
}
