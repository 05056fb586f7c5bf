/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/dns/dns_srv.h"

#include <netinet/in.h>

#include "agent/base/array.h"

#define PROTOCOL_LABEL 5
#define PARENT_SIZE (sizeof(DNS_SRV_PARENT) - 1)

static const char hex_digits[] = "0123456789abcdef";

/* --- names ----------------------------------------------------------------- */

uint8_t dns_srv_protocol(const uint8_t *label)
{
	if (label[0] != PROTOCOL_LABEL - 1)
		return 0;
	if (memcmp(label + 1, "_tcp", 4) == 0)
		return IPPROTO_TCP;
	return memcmp(label + 1, "_udp", 4) == 0 ? IPPROTO_UDP : 0;
}

/* Parses `n` decimal digits as a port. Returns 0 if the text is not a valid port. */
static uint16_t port_of(const uint8_t *text, size_t n)
{
	unsigned int port = 0;

	for (size_t i = 0; i < n; i++) {
		if (text[i] < '0' || text[i] > '9')
			return 0;
		port = 10 * port + (unsigned int)(text[i] - '0');
		if (port > UINT16_MAX)
			return 0;
	}
	return (uint16_t)port;
}

size_t dns_srv_parse(
	const uint8_t *name, size_t n, uint8_t *ret_name, struct dns_srv_filter *ret_filter)
{
	size_t n_first = n ? name[0] : 0, rest = 1 + n_first + PROTOCOL_LABEL, n_kept = 0;
	struct dns_srv_filter filter;

	if (n_first < 2 || n < rest || name[1] != '_')
		return 0;
	filter.protocol = dns_srv_protocol(name + 1 + n_first);
	filter.port = port_of(name + 2, n_first - 1);
	if (!filter.protocol || (filter.port && n == rest))
		return 0;
	if (!filter.port) {
		ret_name[0] = (uint8_t)(n_first - 1);
		memcpy(ret_name + 1, name + 2, n_first - 1);
		n_kept = n_first;
	}
	memcpy(ret_name + n_kept, name + rest, n - rest);
	*ret_filter = filter;
	return n_kept + n - rest;
}

size_t dns_srv_target(const struct ip_addr *address, uint8_t ret[static DNS_SRV_TARGET_MAX])
{
	size_t n = ip_addr_len(address->family);

	ret[0] = (uint8_t)(2 * n);
	for (size_t i = 0; i < n; i++) {
		ret[1 + 2 * i] = (uint8_t)hex_digits[address->bytes[i] >> 4];
		ret[2 + 2 * i] = (uint8_t)hex_digits[address->bytes[i] & 0xf];
	}
	memcpy(ret + 1 + 2 * n, DNS_SRV_PARENT, PARENT_SIZE);
	return 1 + 2 * n + PARENT_SIZE;
}

bool dns_srv_target_address(const uint8_t *name, size_t n, struct ip_addr *ret)
{
	size_t n_digits = n ? name[0] : 0;
	struct ip_addr a = {.family = n_digits == 8 ? AF_INET : AF_INET6};

	if ((n_digits != 8 && n_digits != 32) || n != 1 + n_digits + PARENT_SIZE ||
		memcmp(name + 1 + n_digits, DNS_SRV_PARENT, PARENT_SIZE) != 0)
		return false;
	for (size_t i = 0; i < n_digits; i++) {
		const char *digit = memchr(hex_digits, name[1 + i], sizeof(hex_digits) - 1);

		if (!digit)
			return false;
		a.bytes[i / 2] = (uint8_t)(a.bytes[i / 2] << 4 | (digit - hex_digits));
	}
	*ret = a;
	return true;
}

/* --- backends -------------------------------------------------------------- */

static int cmp_service(const void *element, const void *key)
{
	return service_key_cmp(&(*(struct service *const *)element)->key, key);
}

static int cmp_destination(const void *element, const void *key)
{
	return destination_cmp(*(const struct destination *const *)element, key);
}

/* A cursor iterates over the IPVS services that match the addresses, protocol and port of an SRV query. */
struct cursor {
	const struct kernel_state *state;
	const struct dns_srv_search *search;
	/* The sorted services have one range for each address and protocol. This counts the ranges begun so far. */
	unsigned int n_ranges;
	struct service_key first;
	size_t at;
};

static bool is_in_range(const struct cursor *c)
{
	const struct service_key *key;

	if (!c->first.protocol || c->at == c->state->n_services)
		return false;
	key = &c->state->services[c->at]->key;
	return key->protocol == c->first.protocol &&
	       ip_addr_equal(&key->address, &c->first.address) &&
	       (!c->first.port || key->port == c->first.port);
}

/* Returns the next service that matches the cursor's search, or NULL if there is no more. */
static const struct service *next_service(struct cursor *c)
{
	const struct dns_srv_search *s = c->search;

	while (!is_in_range(c)) {
		unsigned int range = c->n_ranges++;
		uint8_t protocol = range % 2 ? IPPROTO_UDP : IPPROTO_TCP;

		if (range / 2 >= ARRAY_SIZE(s->addresses))
			return NULL;
		if (s->filter.protocol && s->filter.protocol != protocol)
			continue;
		c->first = (struct service_key){s->addresses[range / 2], s->filter.port, protocol};
		c->at = array_lower_bound(c->state->services, c->state->n_services,
			sizeof(struct service *), &c->first, cmp_service);
	}
	return c->state->services[c->at++];
}

bool dns_srv_exists(const struct kernel_state *state, const struct dns_srv_search *search)
{
	return next_service(&(struct cursor){.state = state, .search = search}) != NULL;
}

static void add(struct dns_srv_set *set, size_t max, const struct destination *d)
{
	const size_t size = sizeof(const struct destination *);
	size_t at = array_lower_bound(set->list, set->n, size, d, cmp_destination);

	if (at < set->n && destination_cmp(set->list[at], d) == 0)
		return;
	set->cut = set->n == max;
	if (set->cut)
		return;
	memmove(&set->list[at + 1], &set->list[at], (set->n++ - at) * size);
	set->list[at] = d;
}

void dns_srv_find(const struct kernel_state *state, const struct dns_srv_search *search,
	struct dns_srv_set *ret)
{
	struct cursor c = {.state = state, .search = search};
	const struct service *svc;
	size_t n_compared = 0;

	ret->n = 0;
	ret->cut = false;
	while (!ret->cut && (svc = next_service(&c)) != NULL) {
		size_t n = svc->n_destinations, first = n > search->max ? search->seed % n : 0;

		for (size_t i = 0; i < n && !ret->cut; i++) {
			const struct destination *d = &svc->destinations[(first + i) % n];

			if (d->weight == 0)
				continue;
			if (n_compared++ == DNS_SRV_EXAMINED_MAX)
				ret->cut = true;
			else
				add(ret, search->max, d);
		}
	}
}

uint16_t dns_srv_weight(const struct destination *d)
{
	uint64_t weight = (uint64_t)(d->share ?: 1) * DNS_SRV_WEIGHT_UNIT;

	return weight < UINT16_MAX ? (uint16_t)weight : UINT16_MAX;
}
