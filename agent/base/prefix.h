/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
#include "ipvs/model.h"

struct prefix {
	struct ip_addr address;
	uint8_t length; /* bits */
};

/* "10.0.0.0/8", "fd00::/8"; an address alone is all its bits. 0 or -EINVAL. */
int prefix_parse(const char *text, struct prefix *ret);
/* Writes it as prefix_parse() reads it; returns buf. */
#define PREFIX_STRLEN (IP_ADDR_STRLEN + 4)
const char *prefix_format(const struct prefix *p, char buf[static PREFIX_STRLEN]);
/* Returns the prefix with the host's bits cleared. */
struct prefix prefix_network(struct prefix p);
bool prefix_covers(const struct prefix *p, const struct ip_addr *a);
bool prefixes_cover(const struct prefix *list, size_t n, const struct ip_addr *a);
