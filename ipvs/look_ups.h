/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The chains of vipd's table that hand vipd the look-ups of its names, to whichever server they were addressed.
 *
 *   chain look-ups          takes all outgoing packets but those of TCP to the next chain
 *   chain own-queries       takes the host's own DNS queries by UDP to `zones`, and the copies to vipd's queue
 *   chain look-ups-guests   takes all incoming packets but those of TCP to the next chain
 *   chain guests-queries    takes the queries that come from a bridge of containers to `zones`
 *   chain zones             finds a zone in the question. nftables compares only at fixed places, so each place has a rule
 *   chain catch             makes a copy of the query, and discards the original
 *   chain unanswered        answers a copy with SERVFAIL if nobody has the queue
 *   chain to-moved-port     changes port 53 of LOOK_UPS_ADDRESS to LOOK_UPS_PORT
 *   chain from-moved-port   changes it back in the answers
 *   chain disguise          swaps the addresses of an answer to this host, before it passes the firewall's input
 *   chain undisguise        swaps them back
 *
 * vipd reads the copy with its addresses, and answers in the server's name (look_up_queue.h). So nothing is translated
 * or tracked, the rules have no state to lose, and vipd needs no port that a neighbour could reach.
 *
 * The original must not wait in the queue: it counts against the send buffer of the client, whose other look-ups would
 * stall while vipd hangs. Nor can it be dropped, which fails the client's send(). So it goes to a second queue, which
 * nobody reads.
 *
 * A client that has given up makes its kernel send the server an error by ICMP, which quotes the whole answer. The
 * chains `*-queries` drop such errors.
 *
 * A socket at port 53 of any address keeps other name servers from binding that port of all addresses. Hence the
 * moved port, which needs no connection tracking.
 *
 * The rules do not follow the labels of a name. So they also take a name with the zone's bytes inside a label, which no
 * host name can have. vipd refuses it. Before Linux 5.16 they miss names of more than 245 characters.
 *
 * Each zone takes some 240 rules. While nobody has the queue, the kernel answers a container's first six look-ups, and
 * then about one a second; the others time out. musl waits for its time-out even after a SERVFAIL.
 */
#include "bridges.h"
#include "model.h"

struct nft_writer;

/* This table has a copy of the chains, which belongs to vipd's socket like NFT_TABLE_HELD. Without it, look-ups would
 * leave the host from `nft flush ruleset` until the repair. */
#define NFT_TABLE_HELD_NAMES "vipd-held-names "

#define LOOK_UPS_QUEUE 61420
/* The packet mark of vipd's answers, which must not be tracked, and that of a query which is not to be caught. */
#define LOOK_UPS_MARK_ANSWER 0x76697066
#define LOOK_UPS_MARK_PASS 0x76697067
/* The mark of a query's copy if one of the host's own programs has sent it. */
#define LOOK_UPS_MARK_OWN 0x76697069
/* The hop limit of the answers, by which the rules know them. Systems begin with 64, 128 or 255. */
#define LOOK_UPS_HOPS 167
/* The default address of vipd's name server, and the port at which its sockets are while look-ups are caught. That port
 * is unassigned, and no ordinary user can bind it while vipd is stopped. */
#define LOOK_UPS_ADDRESS ((struct ip_addr){AF_INET, {127, 0, 0, 61}})
#define LOOK_UPS_PORT 61

#define LOOK_UPS_ZONES_MAX 5
#define LOOK_UPS_DIRECT_MAX 32
#define LOOK_UPS_NAME_MAX 255

/* Unused bytes are zero, so that two can be compared up to `passed`. */
struct look_ups {
	size_t n_zones; /* With 0 there are no chains. */
	/* A zone is in DNS' form, and the string's NUL is the root's label. */
	char zones[LOOK_UPS_ZONES_MAX][LOOK_UPS_NAME_MAX + 1];
	/* Queries to these addresses pass, because vipd listens there. */
	struct ip_addr direct[LOOK_UPS_DIRECT_MAX];
	bool moves_port; /* vipd listens at LOOK_UPS_PORT. */
	/* The host's firewall drops what has a name server's address on loopback, as those of Tailscale and wg-quick do. */
	bool disguises;
	/* Queries from these bridges pass: they are of internal networks, or only named like those of containers. */
	struct bridges passed;
	/* Each chain costs every packet some time. So `look-ups-guests` exists only if the host has such a bridge, or vipd
	 * does not run, and `unanswered` only in that second case. */
	bool has_guests, is_unattended;
};

/* Adds the chains to a table that lacks them. */
void look_ups_put(struct nft_writer *w, const struct look_ups *l);
/* Then adds the rule that they need in the chain `input` of vipd's main table. */
void look_ups_put_input(struct nft_writer *w, const struct look_ups *l);
/* Makes the writer's table anew with only these chains, as one that belongs to the socket. Without zones, it removes it. */
void look_ups_put_held(struct nft_writer *w, const struct look_ups *l);
/* Replaces those that the table has. With any zone, it makes the table if that is missing. */
void look_ups_put_anew(struct nft_writer *w, const struct look_ups *l);
