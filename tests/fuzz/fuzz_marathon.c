/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A list of applications of any bytes gives the same ports whether it comes at once or in pieces, and its buckets say the
 * same when they are read and written again. The same bytes as a bucket of another node are safe, too.
 */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "agent/sources/marathon/apps.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { TEXT_MAX = 64000 };

static struct apps *read_list(const char *data, size_t size, size_t piece, int *ret_r)
{
	struct apps *a = apps_new();

	apps_begin(a, 1 << 20);
	for (size_t at = 0; at < size; at += piece)
		(void)apps_feed(a, data + at, piece < size - at ? piece : size - at);
	*ret_r = apps_finish(a, 1000);
	if ((*ret_r < 0) != (*apps_error(a) != '\0'))
		abort();
	return a;
}

static void expect_same(const struct apps *a, const struct apps *b)
{
	static char x[TEXT_MAX], y[TEXT_MAX];

	for (unsigned int i = 0; i < APPS_BUCKETS; i++) {
		size_t n = apps_write(a, i, x, sizeof(x), NULL);

		if (apps_write(b, i, y, sizeof(y), NULL) != n || memcmp(x, y, n) != 0)
			abort();
	}
}

static struct apps *copy(const struct apps *a)
{
	static char text[TEXT_MAX];
	struct apps *b = apps_new();

	for (unsigned int i = 0; i < APPS_BUCKETS; i++) {
		size_t n = apps_write(a, i, text, sizeof(text), NULL);

		if (apps_read(b, i, text, n) != (n > 0) || apps_read(b, i, text, n))
			abort();
	}
	return b;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	int r, s;
	struct apps *whole = read_list((const char *)data, size, size + 1, &r);
	struct apps *pieces = read_list((const char *)data, size, 1 + size % 7, &s);
	struct apps *told = copy(whole);

	if (r != s)
		abort();
	expect_same(whole, pieces);
	expect_same(whole, told);
	for (unsigned int i = 0; i < APPS_BUCKETS; i++)
		(void)apps_read(told, i, (const char *)data, size);
	apps_free(whole);
	apps_free(pieces);
	apps_free(told);
	return 0;
}
