/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What SRV records say: which backends a name has, and what their targets are called. The backends are those of the
 * state that the kernel should hold. That has the judge's result already, so a change costs nothing here. Pure.
 *
 * Names are in DNS' form and in lower case.
 *
 * A target is the backend's address in hexadecimal; a VIP cannot use such a name. Slow start does not change the weight. If not
 * all backends fit, each vipd chooses others, and keeps its choice while the backends stay the same.
 */
#include "ipvs/model.h"

/* More records do not fit into a message: each has at least 35 bytes. */
#define DNS_SRV_MAX (UINT16_MAX / 35)
/* A backend's weight is multiplied by this, because HAProxy divides by it. For other clients only the ratio counts. */
#define DNS_SRV_WEIGHT_UNIT 256U

/* Which VIPs of a name are meant; 0: any. */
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
/* Returns the length. */
size_t dns_srv_target(const struct ip_addr *address, uint8_t ret[static DNS_SRV_TARGET_MAX]);
/* The reverse; false if these n bytes are no target. */
bool dns_srv_target_address(const uint8_t *name, size_t n, struct ip_addr *ret);

struct dns_srv_search {
	struct ip_addr addresses[2]; /* of the name; AF_UNSPEC: none */
	struct dns_srv_filter filter;
	size_t max;    /* at most DNS_SRV_MAX */
	uint32_t seed; /* chooses the backends if there are more than `max` */
};

struct dns_srv_set {
	bool cut; /* there are more, or may be */
	size_t n;
	const struct destination *list[DNS_SRV_MAX]; /* sorted, unique; they belong to the state */
};

/* Whether the name has such a VIP. */
bool dns_srv_exists(const struct kernel_state *state, const struct dns_srv_search *search);
/* The backends that get new connections. */
void dns_srv_find(const struct kernel_state *state, const struct dns_srv_search *search,
	struct dns_srv_set *ret);
/* For the record of one of them. */
uint16_t dns_srv_weight(const struct destination *d);
