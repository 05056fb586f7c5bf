/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/table_file.h"

#include <errno.h>

#include "agent/base/bytes.h"
#include "agent/base/checksum.h"
#include "agent/base/util.h"
#include "agent/table/store.h"

#define FILE_HEAD TABLE_FILE_FORMAT "\n"

enum { FIRST_KEY = 0xff, FIRST_BYTES = 2 + 8 + TABLE_LABEL };
enum { STEP_BEGIN = 0xff, STEP_END = 0 };

static void put_record(FILE *f, const uint8_t *bytes, size_t n)
{
	putc((int)(n >> 8), f);
	putc((int)(n & 0xff), f);
	fwrite(bytes, 1, n, f);
}

void table_file_put(FILE *f, const struct vip_table *t, const uint8_t *label)
{
	static const uint8_t zeros[TABLE_LABEL];
	uint8_t first[FIRST_BYTES];
	struct writer w = writer_init(first, sizeof(first));
	uint64_t sum = checksum_add(CHECKSUM_START, label ? label : zeros, TABLE_LABEL);
	struct record_walk walk;

	for (record_walk_init(&walk, t); record_walk_next(&walk);)
		sum = checksum_add(sum, walk.bytes, walk.n);
	put_u8(&w, 1);
	put_u8(&w, FIRST_KEY);
	put_u64(&w, sum);
	put_bytes(&w, label ? label : zeros, TABLE_LABEL);
	fputs(FILE_HEAD, f);
	put_record(f, first, w.n);
	for (record_walk_init(&walk, t); record_walk_next(&walk);)
		put_record(f, walk.bytes, walk.n);
}

void table_file_put_step(FILE *f, const struct vip_table *before, const struct vip_table *t,
	const uint8_t label[static TABLE_LABEL])
{
	size_t n;
	AUTO_FREE uint8_t *changes = store_diff_tables(before, t, &n);

	putc(STEP_BEGIN, f);
	fwrite(label, 1, TABLE_LABEL, f);
	if (n)
		fwrite(changes, 1, n, f);
	putc(STEP_END, f);
}

static bool read_step(FILE *f, struct store *s, uint8_t label[static TABLE_LABEL])
{
	uint8_t change[3 + RECORD_MAX];

	if (fread(label, 1, TABLE_LABEL, f) != TABLE_LABEL)
		return false;
	while ((change[0] = (uint8_t)getc(f)) != STEP_END) {
		size_t n;

		if (fread(change + 1, 1, 2, f) != 2)
			return false;
		n = (size_t)change[1] << 8 | change[2];
		if (n > RECORD_MAX || fread(change + 3, 1, n, f) != n ||
			store_apply(s, change, 3 + n) < 0)
			return false;
	}
	return true;
}

static int read_records(FILE *f, struct store *s, uint8_t label[static TABLE_LABEL])
{
	char head[sizeof(FILE_HEAD)] = "";
	uint8_t bytes[RECORD_MAX];
	uint64_t sum = 0, expected = 0;
	bool has_sum = false;
	int high;

	if (!fgets(head, sizeof(head), f) || strcmp(head, FILE_HEAD) != 0)
		return -EBADMSG;
	while ((high = getc(f)) != EOF && high != STEP_BEGIN) {
		size_t n = (size_t)high << 8 | (size_t)(getc(f) & 0xff);

		if (n > sizeof(bytes) || fread(bytes, 1, n, f) != n)
			return -EBADMSG;
		if (!has_sum && n >= FIRST_BYTES && bytes[0] == 1 && bytes[1] == FIRST_KEY) {
			struct reader r = reader_init(bytes + 2, n - 2);

			has_sum = true;
			expected = get_u64(&r);
			memcpy(label, get_bytes(&r, TABLE_LABEL), TABLE_LABEL);
			sum = checksum_add(CHECKSUM_START, label, TABLE_LABEL);
			continue;
		}
		if (store_set(s, bytes, n) < 0)
			return -EBADMSG;
		sum = checksum_add(sum, bytes, n);
	}
	for (; high != EOF; high = getc(f))
		if (!has_sum || high != STEP_BEGIN || !read_step(f, s, label))
			return -EBADMSG;
	if (ferror(f))
		return -EIO;
	return has_sum && sum != expected ? -EBADMSG : 0;
}

int table_file_get(FILE *f, bool no_ipv6, struct vip_table **ret, uint8_t *ret_label)
{
	uint8_t label[TABLE_LABEL] = {0};
	struct store *s = store_new();
	int r = read_records(f, s, label);
	size_t n;

	if (r == 0) {
		const struct record *const *records = store_sorted(s, &n);

		*ret = records_to_table(records, n, no_ipv6);
		if (ret_label)
			memcpy(ret_label, label, TABLE_LABEL);
	}
	store_free(s);
	return r;
}
