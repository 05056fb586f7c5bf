/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The parser of resolv.conf. dns/name_servers.h asks the servers, and fills in their replies. */
#include "ipvs/model.h"

/* Resolvers use at most this many name servers (MAXNS). */
#define NAME_SERVERS_MAX 3
/* systemd-resolved lists all of its own, which can be more. */
#define NAME_SERVERS_LISTED_MAX 32

enum name_reply {
	REPLY_NONE,
	REPLY_ADDRESS,
	/* The server says that the name has no address. A resolver believes that, and asks no other server. */
	REPLY_DENIAL,
	REPLY_FAILURE, /* The server refuses or fails, so a resolver asks the next one. */
};

struct name_servers {
	size_t n, n_listed; /* Programs use the first `n` of the addresses. */
	/* The family is AF_UNSPEC for an address that cannot be read. */
	struct ip_addr addresses[NAME_SERVERS_LISTED_MAX];
	unsigned int
		links[NAME_SERVERS_LISTED_MAX]; /* The index of the interface after a "%", or 0. */
	enum name_reply replies[NAME_SERVERS_MAX];
	bool rotate, by_tcp;
	bool searches_last; /* `ndots:0` holds, so even a name without a dot is first asked as it is. */
};

/* `text` is the content of resolv.conf, or NULL. All replies are REPLY_NONE. */
struct name_servers name_servers_parse(const char *text);
/* The same for a file, which may be missing. */
struct name_servers name_servers_read(const char *path);
/* Returns whether the `search` list of resolv.conf has this zone, or a domain in it. `text` may be NULL. */
bool resolv_conf_searches(const char *text, const char *zone);
/* Returns whether the file lists this address. */
bool name_servers_have(const struct name_servers *s, const char *address);
