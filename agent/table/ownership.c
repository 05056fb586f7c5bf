/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The file is a list of published records (record.h), each with its length in two bytes before it, behind
 * a line that names the format.
 */
#include "agent/table/ownership.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <time.h>

#include "agent/base/arena.h"
#include "agent/base/replace.h"
#include "agent/base/util.h"
#include "agent/table/store.h"

#define FILE_HEAD "vipd owners 1\n"

struct ownership {
	pthread_mutex_t lock;
	struct owners_basis *basis;
};

struct ownership *ownership_new(void)
{
	struct ownership *o = xcalloc(1, sizeof(*o));

	pthread_mutex_init(&o->lock, NULL);
	return o;
}

struct ownership *ownership_free(struct ownership *o)
{
	if (!o)
		return NULL;
	owners_basis_unref(o->basis);
	pthread_mutex_destroy(&o->lock);
	free(o);
	return NULL;
}

void ownership_set(struct ownership *o, struct owners_basis *fresh)
{
	struct owners_basis *old;

	pthread_mutex_lock(&o->lock);
	old = o->basis;
	o->basis = fresh;
	pthread_mutex_unlock(&o->lock);
	owners_basis_unref(old);
}

struct owners_basis *ownership_get(void *ownership, uint64_t *ret_now)
{
	struct ownership *o = ownership;
	struct owners_basis *b;

	*ret_now = (uint64_t)time(NULL);
	pthread_mutex_lock(&o->lock);
	b = owners_basis_ref(o->basis);
	pthread_mutex_unlock(&o->lock);
	return b;
}

/* ---- the file ---- */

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

int owners_save(const struct vip_table *t, const char *path)
{
	struct arena *arena = arena_new();
	struct vip_table owners = {0};
	FILE *f = replace_begin(path);
	int r = f ? 0 : -errno;

	if (f) {
		owners.left = owners_of(t, arena, &owners.n_left);
		write_records(f, &owners);
		r = replace_end(f, path, true);
	}
	arena_free(arena);
	return r;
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

int owners_load(const char *path, uint64_t now, struct vip_table **ret)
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

		*ret = records_to_table(records, n, false);
		(*ret)->n_vips = 0;
		for (size_t i = 0; i < (*ret)->n_left; i++)
			if ((*ret)->left[i].left == 0)
				(*ret)->left[i].left = now;
	}
	store_free(s);
	return r;
}
