/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/scaled.h"

#include <errno.h>
#include <stdckdint.h>

#include "agent/base/util.h"

#define S NSEC_PER_SEC

const struct suffix time_suffixes[] = {{"ms", NSEC_PER_MSEC}, {"s", S}, {"", S}, {"min", 60 * S},
	{"m", 60 * S}, {"h", 3600 * S}, {"d", 86400 * S}, {NULL, 0}};

int parse_scaled(const char *text, const struct suffix *suffixes, uint64_t *ret)
{
	unsigned long long n;
	char *end;

	if (*text < '0' || *text > '9')
		return -EINVAL;
	errno = 0;
	n = strtoull(text, &end, 10);
	if (errno)
		return -ERANGE;
	for (; suffixes->text; suffixes++)
		if (strcmp(end, suffixes->text) == 0) {
			if (ckd_mul(ret, n, suffixes->factor))
				return -ERANGE;
			return 0;
		}
	return -EINVAL;
}
