/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Fuzzes the reader of a pool that another node has stored, compressed or not. The input must never unpack to more
 * than a pool's size limit, and a valid pool must be unchanged after this node has stored it. fuzz_pool.c covers the
 * pool's document itself.
 */
#include "agent/ingress/pool/packed.h"
#include "agent/ingress/pool/pool.h"
#include "tests/fuzz/fuzz.h"

static void store_again(const char *text)
{
	size_t n = 0;
	AUTO_FREE char *error = NULL;
	AUTO_FREE uint8_t *bytes = packed_write(text, &n, &error);
	AUTO_FREE char *again = bytes ? packed_read(bytes, n) : NULL;

	REQUIRE(error || (n <= PACKED_BYTES_MAX && str_equal(again, text)));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	AUTO_FREE char *text = size <= PACKED_BYTES_MAX ? packed_read(data, size) : NULL;
	AUTO_FREE char *error = NULL;
	struct pool *pool;

	if (!text)
		return 0;
	REQUIRE(strlen(text) <= POOL_BYTES_MAX);
	pool = pool_parse(text, strlen(text), &error);
	if (pool)
		store_again(text);
	pool_free(pool);
	return 0;
}
