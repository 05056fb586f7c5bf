/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Knows which name servers give DNS cookies (RFC 7873). An answer in a server's name must do as the server does: a client
 * such as c-ares that has got one cookie from an address discards all answers from there that have none.
 *
 * A caught query shows that its server gives cookies if it has a server's part. That part is missing from a client's first
 * query, and when the client has renewed its cookie, which c-ares does daily. So vipd remembers the server.
 *
 * But clients repeat what vipd gave them, and would keep that memory alive after the server has stopped giving cookies.
 * They would then discard its real answers for good. So while such queries come, vipd asks the server itself now and then,
 * for the root's name servers. Servers whose cookies it has never seen get no such query.
 *
 * If a server stops giving cookies, a new client can get a made-up one for another second. With a slow server, that can
 * happen to the first client at any later time.
 *
 * A client whose first query for vipd's names comes after a renewal is not recognised, unless another client was.
 * c-ares then discards the answers until it asks for another name, or for two minutes.
 */
#include "agent/base/util.h"
#include "ipvs/model.h"

#define COOKIES_SERVERS_MAX 16

/* It begins as all zeros. The fields are private. */
struct cookies {
	size_t n;
	struct cookie_server {
		struct ip_addr address;
		bool has_stopped; /* Its last reply to vipd had no cookie. */
		bool is_slow;     /* Its last reply came too late for a waiting query. */
		int socket;       /* vipd's last query waits here for its reply; -1 if none does. */
		nsec_t asked_at;
	} servers[COOKIES_SERVERS_MAX];
};

/* Returns whether the answer to a query with a cookie must have one, too. It may wait 20 ms for the server. */
bool cookies_come_from(
	struct cookies *c, const struct ip_addr *server, bool has_server_part, nsec_t now);
void cookies_done(struct cookies *c);
