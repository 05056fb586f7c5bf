/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The name servers of /etc/resolv.conf, and what their replies mean for programs. A look-up through glibc does not
 * show this: glibc may ask systemd-resolved directly, which static Go, musl and c-ares never do, and with the option
 * `rotate` it asks another server each time. vipd and `vipctl doctor` share these rules.
 */
#include "agent/base/resolv_conf.h"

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
