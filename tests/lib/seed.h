/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
#include <stdio.h>
#include <stdlib.h>

/* The seed of a random test: VIPD_SEED, or else `fixed`. Prints it as a comment of TAP. Put the test into the suite
 * `random`, so that `tests/run long` runs it with a new seed. With cmocka, call it in a test or a setup function:
 * newer versions of Meson refuse any output before the line with TAP's version. */
static inline unsigned int test_seed(unsigned int fixed)
{
	const char *given = getenv("VIPD_SEED");
	unsigned int seed = given && *given ? (unsigned int)strtoul(given, NULL, 10) : fixed;

	printf("# VIPD_SEED=%u\n", seed);
	fflush(stdout);
	return seed;
}
