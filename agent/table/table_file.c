/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/table_file.h"

#include <errno.h>

#include "agent/base/replace.h"
#include "agent/base/util.h"
#include "agent/table/store.h"

/* The first such files held only owners. */
#define FILE_HEAD "vipd owners 1\n"

static void write_records(FILE *f, const struct vip_table *t)
{
	struct record_walk walk;

	fputs(FILE_HEAD, f);
	record_walk_init(&walk, t);
	while (record_walk_next(&walk)) {
		putc((int)(walk.n >> 8), f);
		putc((int)(walk.n & 0xff), f);
		fwrite(walk.bytes, 1, walk.n, f);
	}
}

int table_file_write(const char *path, const struct vip_table *t, bool sync)
{
	FILE *f = replace_begin(path);

	if (!f)
		return -errno;
	write_records(f, t);
	return replace_end(f, path, sync);
}

static int read_records(FILE *f, struct store *s)
{
	char head[sizeof(FILE_HEAD)] = "";
	uint8_t bytes[RECORD_MAX];
	int high;

	if (!fgets(head, sizeof(head), f) || strcmp(head, FILE_HEAD) != 0)
		return -EBADMSG;
	while ((high = getc(f)) != EOF) {
		size_t n = (size_t)high << 8 | (size_t)(getc(f) & 0xff);

		if (n > sizeof(bytes) || fread(bytes, 1, n, f) != n || store_set(s, bytes, n) < 0)
			return -EBADMSG;
	}
	return ferror(f) ? -EIO : 0;
}

int table_file_read(const char *path, bool no_ipv6, struct vip_table **ret)
{
	FILE *f = fopen(path, "re");
	struct store *s;
	size_t n;
	int r;

	if (!f)
		return -errno;
	s = store_new();
	r = read_records(f, s);
	fclose(f);
	if (r == 0) {
		const struct record *const *records = store_sorted(s, &n);

		*ret = records_to_table(records, n, no_ipv6);
	}
	store_free(s);
	return r;
}
