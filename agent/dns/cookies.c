/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/dns/cookies.h"

#include <arpa/nameser.h>
#include <poll.h>
#include <sys/socket.h>

#include "agent/dns/dns_message.h"
#include "agent/dns/name_servers.h"

/* The least time between two queries to a server. c-ares takes 120 s to accept that cookies have stopped. */
#define ASK_PAUSE (10 * NSEC_PER_SEC)
/* A wrongly made-up cookie costs a new client that time. So it needs a reply of at most this age, and waits so many
 * milliseconds for one. All look-ups wait meanwhile, so a slower server is asked only after ASK_PAUSE. */
#define FRESH NSEC_PER_SEC
#define WAIT_MS 20

static void hang_up(struct cookie_server *s)
{
	cleanup_close(&s->socket);
	s->socket = -1;
}

static struct cookie_server *find(struct cookies *c, const struct ip_addr *address)
{
	for (size_t i = 0; i < c->n; i++)
		if (ip_addr_equal(&c->servers[i].address, address))
			return &c->servers[i];
	return NULL;
}

/* If the list is full, the server that was not needed for the longest time makes room. */
static struct cookie_server *add(struct cookies *c, const struct ip_addr *address)
{
	struct cookie_server *s = c->servers;

	if (c->n < COOKIES_SERVERS_MAX) {
		s += c->n++;
	} else {
		for (size_t i = 1; i < c->n; i++)
			if (c->servers[i].asked_at < s->asked_at)
				s = &c->servers[i];
		hang_up(s);
	}
	*s = (struct cookie_server){*address, .socket = -1};
	return s;
}

static void ask(struct cookie_server *s, nsec_t now)
{
	static const char query[] = "\0\0\1\0\0\1\0\0\0\0\0\1" /* one question, with EDNS */
				    "\0\0\2\0\1"               /* the root, NS, IN */
				    "\0\0\51\2\0\0\0\0\0\0\14" /* OPT, for 512 bytes */
				    "\0\12\0\10any-text";      /* a client's cookie */

	hang_up(s);
	s->socket = name_server_connect(&s->address);
	s->asked_at = now;
	if (s->socket >= 0)
		(void)send(s->socket, query, sizeof(query) - 1, 0);
}

/* A server that gives cookies also puts one into a refusal or a failure. */
static void take_reply(struct cookie_server *s)
{
	uint8_t reply[DNS_ANSWER_MAX];
	const ssize_t n = s->socket < 0 ? -1 : recv(s->socket, reply, sizeof(reply), 0);
	bool has_cookie = false;
	ns_msg m;
	ns_rr rr;

	if (n < 0 || ns_initparse(reply, (int)n, &m) < 0)
		return;
	hang_up(s);
	for (int i = 0; ns_parserr(&m, ns_s_ar, i, &rr) == 0; i++)
		has_cookie |= ns_rr_type(rr) == ns_t_opt &&
			      dns_has_server_cookie(ns_rr_rdata(rr), ns_rr_rdlen(rr));
	s->has_stopped = !has_cookie;
}

bool cookies_come_from(
	struct cookies *c, const struct ip_addr *server, bool has_server_part, nsec_t now)
{
	struct cookie_server *s = find(c, server);

	if (!s && !has_server_part)
		return false;
	s = s ?: add(c, server);
	take_reply(s);
	if (s->asked_at && now - s->asked_at < (has_server_part || s->is_slow ? ASK_PAUSE : FRESH))
		return !s->has_stopped;
	ask(s, now);
	if (!has_server_part && s->socket >= 0) {
		s->is_slow = poll(&(struct pollfd){s->socket, POLLIN}, 1, WAIT_MS) == 0;
		take_reply(s);
	}
	return !s->has_stopped;
}

void cookies_done(struct cookies *c)
{
	for (; c->n; c->n--)
		hang_up(&c->servers[c->n - 1]);
}
