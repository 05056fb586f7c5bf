/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Any bytes as a pool that another node has stored, compressed or not. They never unpack to more than a pool may have, and a
 * valid pool is the same after this node has stored it. fuzz_pool.c is about the document itself.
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
