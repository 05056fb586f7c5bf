/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The name servers of /etc/resolv.conf, and what their replies mean for programs. A look-up through glibc does not
 * show this: glibc may ask systemd-resolved directly, which static Go, musl and c-ares never do, and with the option
 * `rotate` it asks another server each time. vipd and `vipctl doctor` share these rules.
 */
#include "ipvs/model.h"

/* Resolvers use at most this many name servers (MAXNS). */
#define NAME_SERVERS_MAX 3

enum name_reply {
	REPLY_NONE,
	REPLY_ADDRESS,
	/* The server says that the name has no address. A resolver believes that, and asks no other server. */
	REPLY_DENIAL,
	REPLY_FAILURE, /* The server refuses or fails, so a resolver asks the next one. */
};

struct name_servers {
	size_t n;
	/* The family is AF_UNSPEC for an address that cannot be read, such as one with an interface. */
	struct ip_addr addresses[NAME_SERVERS_MAX];
	enum name_reply replies[NAME_SERVERS_MAX];
	bool rotate;
};

/* `text` is the content of resolv.conf, or NULL. All replies are REPLY_NONE. */
struct name_servers name_servers_parse(const char *text);
/* Returns the first server with this reply, or NULL. */
const struct ip_addr *name_servers_find(const struct name_servers *s, enum name_reply reply);
/* Returns the server whose denial makes look-ups fail, or NULL. A reserve behind a server that knows the name is
 * none, unless the servers rotate. */
const struct ip_addr *name_servers_culprit(const struct name_servers *s);

/* Returns a UDP socket that is connected to port 53 of the server and does not block, or -1. */
int name_server_connect(const struct ip_addr *server);
/* Reads a DNS message. With REPLY_ADDRESS, `ret` is its first address of this family. */
enum name_reply name_reply_parse(
	const uint8_t *message, size_t n, uint8_t family, struct ip_addr *ret);
