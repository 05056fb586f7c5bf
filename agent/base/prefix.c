/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/prefix.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int prefix_parse(const char *text, struct prefix *ret)
{
	const char *slash = strchr(text, '/');
	size_t n = slash ? (size_t)(slash - text) : strlen(text);
	char literal[IP_ADDR_STRLEN];
	struct prefix p;
	unsigned long length;
	char *end = NULL;

	if (n >= sizeof(literal))
		return -EINVAL;
	memcpy(literal, text, n);
	literal[n] = '\0';
	if (ip_addr_parse(literal, &p.address) < 0)
		return -EINVAL;
	length = ip_addr_len(p.address.family) * 8;
	p.length = (uint8_t)length;
	if (slash) {
		if (slash[1] < '0' || slash[1] > '9')
			return -EINVAL;
		length = strtoul(slash + 1, &end, 10);
		if (*end || length > p.length)
			return -EINVAL;
		p.length = (uint8_t)length;
	}
	*ret = p;
	return 0;
}

const char *prefix_format(const struct prefix *p, char buf[static PREFIX_STRLEN])
{
	char address[IP_ADDR_STRLEN];

	snprintf(buf, PREFIX_STRLEN, "%s/%u", ip_addr_format(&p->address, address), p->length);
	return buf;
}

struct prefix prefix_network(struct prefix p)
{
	for (size_t bit = p.length; bit < 8 * sizeof(p.address.bytes); bit++)
		p.address.bytes[bit / 8] &= (uint8_t) ~(0x80 >> bit % 8);
	return p;
}

bool prefix_covers(const struct prefix *p, const struct ip_addr *a)
{
	size_t whole = p->length / 8;
	uint8_t mask = (uint8_t)(0xff00 >> (p->length % 8));

	if (a->family != p->address.family || memcmp(a->bytes, p->address.bytes, whole) != 0)
		return false;
	return whole == ip_addr_len(a->family) ||
	       ((a->bytes[whole] ^ p->address.bytes[whole]) & mask) == 0;
}

bool prefixes_cover(const struct prefix *list, size_t n, const struct ip_addr *a)
{
	for (size_t i = 0; i < n; i++)
		if (prefix_covers(&list[i], a))
			return true;
	return false;
}
