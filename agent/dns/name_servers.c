/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/dns/name_servers.h"

#include <arpa/nameser.h>

#include "agent/base/sockaddr.h"
#include "agent/base/util.h"

const struct ip_addr *name_servers_find(const struct name_servers *s, enum name_reply reply)
{
	for (size_t i = 0; i < s->n; i++)
		if (s->replies[i] == reply)
			return &s->addresses[i];
	return NULL;
}

const struct ip_addr *name_servers_culprit(const struct name_servers *s)
{
	/* A server that has not replied may only be slow, and may know the name. */
	for (size_t i = 0; i < s->n; i++) {
		if (s->replies[i] == REPLY_DENIAL)
			return &s->addresses[i];
		if (s->replies[i] != REPLY_FAILURE && !s->rotate)
			break;
	}
	return NULL;
}

int name_server_connect(const struct ip_addr *server)
{
	struct sockaddr_storage to;
	socklen_t n = server->family ? sockaddr_make(server, NS_DEFAULTPORT, &to) : 0;
	int fd = n ? socket(to.ss_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0) : -1;

	if (fd >= 0 && connect(fd, (struct sockaddr *)&to, n) < 0) {
		close(fd);
		return -1;
	}
	return fd;
}

enum name_reply name_reply_parse(
	const uint8_t *message, size_t n, uint8_t family, struct ip_addr *ret)
{
	const ns_type type = family == AF_INET ? ns_t_a : ns_t_aaaa;
	ns_msg m;
	ns_rr rr;

	if (ns_initparse(message, (int)n, &m) < 0)
		return REPLY_FAILURE;
	for (int i = 0; i < ns_msg_count(m, ns_s_an); i++)
		if (ns_parserr(&m, ns_s_an, i, &rr) == 0 && ns_rr_type(rr) == type &&
			ns_rr_rdlen(rr) == ip_addr_len(family)) {
			*ret = (struct ip_addr){.family = family};
			memcpy(ret->bytes, ns_rr_rdata(rr), ns_rr_rdlen(rr));
			return REPLY_ADDRESS;
		}
	if (ns_msg_getflag(m, ns_f_rcode) == ns_r_nxdomain)
		return REPLY_DENIAL;
	/* An empty reply of a server that neither has the zone nor recurses only refers to other servers. */
	return ns_msg_getflag(m, ns_f_rcode) == ns_r_noerror && !ns_msg_getflag(m, ns_f_tc) &&
			       (ns_msg_getflag(m, ns_f_aa) || ns_msg_getflag(m, ns_f_ra))
		       ? REPLY_DENIAL
		       : REPLY_FAILURE;
}
