/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/sockaddr.h"

#include <arpa/inet.h>
#include <errno.h>

socklen_t sockaddr_make(const struct ip_addr *a, uint16_t port, struct sockaddr_storage *ret)
{
	struct sockaddr_in *in = (struct sockaddr_in *)ret;
	struct sockaddr_in6 *in6 = (struct sockaddr_in6 *)ret;

	memset(ret, 0, sizeof(*ret));
	ret->ss_family = a->family;
	if (a->family == AF_INET) {
		in->sin_port = htons(port);
		memcpy(&in->sin_addr, a->bytes, 4);
		return sizeof(*in);
	}
	in6->sin6_port = htons(port);
	memcpy(&in6->sin6_addr, a->bytes, 16);
	return sizeof(*in6);
}

struct ip_addr sockaddr_address(const struct sockaddr *sa)
{
	struct ip_addr a = {.family = (uint8_t)sa->sa_family};

	if (sa->sa_family == AF_INET)
		memcpy(a.bytes, &((const struct sockaddr_in *)sa)->sin_addr, 4);
	else if (sa->sa_family == AF_INET6)
		memcpy(a.bytes, &((const struct sockaddr_in6 *)sa)->sin6_addr, 16);
	else
		a.family = AF_UNSPEC;
	return a;
}

struct ip_addr sockaddr_pick(const struct addrinfo *list)
{
	struct ip_addr a = {0};

	for (const struct addrinfo *i = list; i && a.family != AF_INET; i = i->ai_next)
		if (i->ai_family == AF_INET || !a.family)
			a = sockaddr_address(i->ai_addr);
	return a;
}

uint16_t sockaddr_port(const struct sockaddr *sa)
{
	return ntohs(sa->sa_family == AF_INET6 ? ((const struct sockaddr_in6 *)sa)->sin6_port
					       : ((const struct sockaddr_in *)sa)->sin_port);
}

int socket_bind_port(int fd, sa_family_t family, uint16_t port)
{
	const struct ip_addr any = {.family = (uint8_t)family};
	const int on = 1;
	struct sockaddr_storage ss;
	socklen_t n = sockaddr_make(&any, port, &ss);

	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	return bind(fd, (struct sockaddr *)&ss, n) < 0 ? -errno : 0;
}

int socket_error(int fd)
{
	int error = 0;
	socklen_t n = sizeof(error);

	return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &n) < 0 ? errno : error;
}
