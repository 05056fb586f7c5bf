/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Asks the servers of /etc/resolv.conf one by one for a name of vipd, in rounds. That shows what name_check.h cannot
 * see through glibc: names that fail for only some programs, or in only some look-ups.
 *
 * The rounds repeat only on a host where one of the servers has led to this vipd. So no other host goes on asking
 * its provider for vipd's names.
 *
 * Where the kernel catches look-ups, no server can make them fail. A round then asks only a first server on this host,
 * past the rules, to learn whether it forwards to vipd. If it asks its own server instead, that query is caught.
 */
#include "agent/base/node.h"
#include "agent/config.h"
#include "agent/dns/name_servers.h"

struct server_check {
	/* These are the results of the last round that has ended. */
	struct name_servers last;
	/* This many rounds in a row have found a culprit (name_servers_culprit()). */
	unsigned int n_denials;
	bool has_led_here; /* A server has answered with an address of this vipd at some time. */
	bool forwards;     /* One has done so in the last round. */
	const struct node
		*catcher; /* The caller sets this to the node while its look-ups are caught. */

	/* The remaining fields are private. */
	struct name_servers round;
	int sockets[NAME_SERVERS_MAX];
	bool is_asking, round_led_here;
	nsec_t round_ends, next_round; /* UINT64_MAX means that no round is scheduled. */
};

#define SERVER_CHECK_INIT ((struct server_check){.next_round = UINT64_MAX})
void server_check_done(struct server_check *c);
/* Begins a new round at the next update. */
void server_check_soon(struct server_check *c);
/* Schedules another round, unless one is to come anyway. */
void server_check_again(struct server_check *c);
/* Sends the queries that are due, and reads the replies. Call it about once a second; it waits for nothing. `name` is
 * ns.ZONE, whose address is one of `listen`. */
void server_check_update(struct server_check *c, const char *name, const struct endpoints *listen);
/* Returns whether enough rounds have found a culprit to warn of it. */
bool server_check_is_sure(const struct server_check *c);
