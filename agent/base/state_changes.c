/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/state_changes.h"

#include <inttypes.h>

#include "agent/base/checksum.h"

#define LENGTH_AT (16 + 1)
#define LINE_BYTES (LENGTH_AT + 8 + 1)

static void make_line(char ret[static LINE_BYTES + 1], const char *bytes, size_t n, uint64_t *sum)
{
	*sum = checksum_add(*sum, bytes, n);
	(void)snprintf(ret, LINE_BYTES + 1, "%016" PRIx64 " %08" PRIx32 "\n", *sum, (uint32_t)n);
}

struct state_bytes state_changes_block(const struct state_bytes *changes, uint64_t *sum)
{
	char *block = xcalloc(LINE_BYTES + changes->n + 1, 1);

	make_line(block, changes->bytes, changes->n, sum);
	memcpy(block + LINE_BYTES, changes->bytes, changes->n);
	return (struct state_bytes){block, LINE_BYTES + changes->n};
}

static bool has_line(const char *bytes, size_t n)
{
	static const char digits[] = "0123456789abcdef";

	for (const char *at = bytes; at + LINE_BYTES <= bytes + n; at++)
		if (at[LINE_BYTES - 1] == '\n' && at[LENGTH_AT - 1] == ' ' &&
			strspn(at, digits) + strspn(at + LENGTH_AT, digits) == LINE_BYTES - 2)
			return true;
	return false;
}

bool state_changes_apply(struct state_content *c, const char *blocks, size_t n)
{
	uint64_t sum = checksum_add(CHECKSUM_START, c->bytes, c->n);
	size_t at = 0;

	c->bytes = xrealloc(c->bytes, c->n + n + 1, 1);
	for (size_t length; n - at >= LINE_BYTES; at += LINE_BYTES + length) {
		const char *bytes = blocks + at + LINE_BYTES;
		char line[LINE_BYTES + 1] = "";

		memcpy(line, blocks + at, LINE_BYTES);
		length = strtoul(line + LENGTH_AT, NULL, 16);
		if (length > n - at - LINE_BYTES)
			break;
		make_line(line, bytes, length, &sum);
		if (memcmp(line, blocks + at, LINE_BYTES) != 0)
			break;
		memcpy(c->bytes + c->n, bytes, length);
		c->n += length;
	}
	c->bytes[c->n] = '\0';
	return at == 0 || at == n || !has_line(blocks + at + 1, n - at - 1);
}
