/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds the content of SRV records: which backends a name has, and what their targets are called. The backends come
 * from the state that the kernel should have. That state already says which backends get connections, so this module
 * has nothing to update when they change. Pure.
 *
 * Names are in DNS' form and in lower case.
 *
 * A target is the backend's address in hexadecimal; a VIP cannot use such a name. Slow start does not change the weight. If not
 * all backends fit, each vipd chooses others, and keeps its choice while the backends stay the same.
 */
#include "ipvs/model.h"

/* The most SRV records that fit into one DNS message, since each has at least 35 bytes. */
#define DNS_SRV_MAX (UINT16_MAX / 35)
/* One query examines at most this many backends. The limit bounds the work for a name that has the same backends
 * behind thousands of ports. */
#define DNS_SRV_EXAMINED_MAX (4UL * DNS_SRV_MAX)
/* A backend's weight is multiplied by this, because HAProxy divides by it. For other clients only the ratio counts. */
#define DNS_SRV_WEIGHT_UNIT 256U

/* Selects among the VIPs of a name. A field that is 0 matches any VIP. */
struct dns_srv_filter {
	uint8_t protocol;
	uint16_t port;
};

/*
 * Takes the labels with an underscore off a name of n bytes:
 *   _80._tcp.NAME   NAME, TCP, port 80
 *   _web._tcp.REST  web.REST, TCP (RFC 2782)
 * Writes the name that is left, which is shorter, and returns its length; 0: it has neither form.
 */
size_t dns_srv_parse(
	const uint8_t *name, size_t n, uint8_t *ret_name, struct dns_srv_filter *ret_filter);
/* The protocol of the label "_tcp" or "_udp"; 0 for any other. */
uint8_t dns_srv_protocol(const uint8_t *label);

/* A target is an address in hexadecimal and "addr", before the zone: 0a000005.addr. So it resolves without any table. */
#define DNS_SRV_PARENT "\4addr"
#define DNS_SRV_TARGET_MAX (1 + 32 + sizeof(DNS_SRV_PARENT) - 1)
/* Writes the target name for `address` to `ret`, and returns its length. */
size_t dns_srv_target(const struct ip_addr *address, uint8_t ret[static DNS_SRV_TARGET_MAX]);
/* Reads the address from a target name of `n` bytes. Returns false if the name is not a target. */
bool dns_srv_target_address(const uint8_t *name, size_t n, struct ip_addr *ret);

struct dns_srv_search {
	/* The name's IPv4 and IPv6 address. The family of a missing one is AF_UNSPEC. */
	struct ip_addr addresses[2];
	struct dns_srv_filter filter;
	size_t max;    /* The most backends to return. It must not exceed DNS_SRV_MAX. */
	uint32_t seed; /* The seed chooses the backends if there are more than `max`. */
};

struct dns_srv_set {
	bool cut; /* The search has stopped at a limit, so the name may have more backends. */
	size_t n;
	/* The backends, sorted and without duplicates. They point into the kernel_state. */
	const struct destination *list[DNS_SRV_MAX];
};

/* Returns whether the name has a VIP that matches the search's filter. */
bool dns_srv_exists(const struct kernel_state *state, const struct dns_srv_search *search);
/* Finds the backends of the matching VIPs that get new connections. */
void dns_srv_find(const struct kernel_state *state, const struct dns_srv_search *search,
	struct dns_srv_set *ret);
/* Returns the weight for a backend's SRV record. */
uint16_t dns_srv_weight(const struct destination *d);
