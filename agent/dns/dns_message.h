/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * DNS messages: the bytes of a query and the names of a table make the bytes of an answer. Pure: no
 * sockets, no clock.
 *
 * Authoritative for four zones with the same names: l4lb.thisdcos.directory and its aliases
 * dclb.thisdcos.directory, l4lb.thisdcos.global, dclb.thisdcos.global; and for that of services that nodes offer. Each name has at most one A
 * and one AAAA record, and an SRV record for each backend (dns_srv.h); the zone itself SOA and NS, and its server, ns.ZONE,
 * an address. The name for all instances (dns_all.h) has many address records.
 *
 * ANY gets one record (RFC 8482). SERVFAIL has the reason "Not Ready" (14) for clients with EDNS. An answer by UDP to a public
 * address is at most 100 bytes longer than the query.
 */
#include "agent/dns/dns_zone.h"

/* No query that makes sense is longer: a name has 255 bytes, EDNS' options a few hundred. */
#define DNS_QUERY_MAX 4096
/* What fits into the packets of any network without fragments (dnsflagday.net/2020); said in EDNS,
 * and the most that goes by UDP. Only lists of backends can need more. */
#define DNS_ANSWER_MAX 1232
/* The most that goes by TCP. */
#define DNS_STREAM_ANSWER_MAX UINT16_MAX
/* Room for any question, and for EDNS. */
#define DNS_ANSWER_MIN 288
/* The same with a cookie. */
#define DNS_CAUGHT_ANSWER_MIN (DNS_ANSWER_MIN + 44)
/* Time that an answer may be kept (s), the negative ones too: a name's address hardly ever changes,
 * but a name that is gone should be so for everyone soon. dcos-net has the same. */
#define DNS_TTL 5U
/* An answer by UDP is longer than its query by no more than this: nobody's flood is multiplied here. The one exception
 * are lists of backends for a client with a loopback, private or link-local address, which may fill DNS_ANSWER_MAX. So a forged
 * query cannot send them to a host on the Internet. */
#define DNS_GROWTH_MAX 100

/* The zones of tasks, in DNS' form with the root's label. */
#define DNS_N_TASK_ZONES 4
extern const struct dns_task_zone {
	const uint8_t *name;
	size_t n;
} dns_task_zones[DNS_N_TASK_ZONES];

/* Answers are counted by RCODE: 0 to 15, and EDNS' BADVERS. */
#define DNS_N_RCODES 17
/* "noerror", "nxdomain", ...; NULL for those that are never given. */
const char *dns_rcode_text(unsigned int rcode);

/* Counters, since the start. */
struct dns_counts {
	uint64_t n_queries;               /* messages taken */
	uint64_t n_ignored;               /* of them, those that are not answered: no queries */
	uint64_t n_answers[DNS_N_RCODES]; /* made, by RCODE */
	uint64_t n_truncated;             /* of them, with TC: did not fit */
	uint64_t n_subsets;               /* of them, without TC, though they did not fit */
	uint64_t n_srv;                   /* of them, with SRV records */
};

/* What is answered from. */
struct dns_source {
	const struct dns_zone *zone; /* NULL: the names are not known (yet); then SERVFAIL */
	/* What the kernel should hold, for SRV records. NULL: not known (yet); then SERVFAIL. */
	const struct kernel_state *backends;
	/* The table in force, for the names for all instances. NULL: there are no such names. */
	const struct vip_table *table;
	/* Chooses the backends if not all fit. Always the same, or a client would replace its servers with each answer. */
	uint32_t seed;
	bool defers_denials;   /* vipd is starting, and may know better soon: see DNS_LATER */
	struct ip_addr client; /* of a query by UDP */
	bool is_caught;        /* The query comes from this host or its containers, and was for the server `self`. */
	/* The client would not reach vipd by TCP. So it gets the records that fit, as if they were all. */
	bool lacks_tcp;
	/* One more zone, in DNS' form with the root's label, whose names are whole in `zone`; NULL: none. */
	const uint8_t *own_zone;
	size_t n_own_zone;
	/* Where the query arrived, and so where the client can reach the zones' server. */
	struct ip_addr self;
	/* True if connections to this VIP address are forwarded: only then is it told. */
	bool (*is_reachable)(void *userdata, const struct ip_addr *address);
	/* Hears of each name of a VIP that a client asks for, as dns_zone_find() takes it. It may be NULL. */
	void (*looked_up)(void *userdata, const uint8_t *key, size_t n_key);
	/* Says whether a query with a cookie (RFC 7873) gets one back, as from `server`; see cookies.h. NULL: none does. */
	bool (*gives_cookies)(void *userdata, const struct ip_addr *server, bool has_server_part);
	void *userdata;
};

/* In place of an answer's length: it would be SERVFAIL or NXDOMAIN, and the source defers those. Nothing was counted. */
#define DNS_LATER SIZE_MAX

/*
 * Answers the message `query` of n_query bytes into `answer`, of at most n_answer bytes, and of at
 * most what the client takes if it comes by UDP (`stream` false). Returns the answer's length; 0 if
 * there is to be none: the message is an answer itself, or too short to have a number.
 * `n_answer` is at least DNS_ANSWER_MIN, or DNS_CAUGHT_ANSWER_MIN with `gives_cookies`. What does not fit is left out and the
 * answer marked as truncated. It keeps the SRV records that fit: HAProxy uses these, and does not ask again by TCP.
 */
size_t dns_answer(const struct dns_source *source, const uint8_t *query, size_t n_query,
	bool stream, uint8_t *answer, size_t n_answer, struct dns_counts *counts);

/* Returns whether the data of an EDNS record has a cookie with a server's part. */
bool dns_has_server_cookie(const uint8_t *options, size_t n);
