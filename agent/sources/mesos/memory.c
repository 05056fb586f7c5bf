/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/mesos/memory.h"

#include "agent/base/log.h"
#include "agent/base/state_file.h"

/* The delay before a changed table is written to disk, so that the kernel is updated first. */
#define WRITE_AFTER (100 * NSEC_PER_MSEC)
/* The saved table's modification time says when Mesos last confirmed the table, and may lag by this many seconds. That
 * is well below the age at which a saved table is ignored (the setting `forget_after`). */
#define CONFIRMED_LAG 20

struct memory_file {
	const struct config *config;
	char *path;
	struct state_file *file;
	struct memory last;
	uint64_t touched; /* The modification time that the file was last given. */
};

/* --- stamps and bytes -------------------------------------------------------- */

int stamp_cmp(const struct stamp *a, const struct stamp *b)
{
	int r = version_cmp(&a->version, &b->version);

	return r ? r : COMPARE(a->polls, b->polls);
}

void stamp_put(struct writer *w, const struct stamp *s)
{
	put_u64(w, s->version.term);
	put_u64(w, s->version.node);
	put_u64(w, s->version.seq);
	put_u64(w, s->polls);
}

struct stamp stamp_get(struct reader *r)
{
	struct stamp s;

	s.version.term = get_u64(r);
	s.version.node = get_u64(r);
	s.version.seq = get_u64(r);
	s.polls = get_u64(r);
	return s;
}

void memory_put(FILE *f, const struct memory *m)
{
	uint8_t label[TABLE_LABEL];
	struct writer w = writer_init(label, sizeof(label));

	stamp_put(&w, &m->stamp);
	table_file_put(f, m->table, label);
}

/* Marks all backends of a loaded table as `remembered`: no Mesos master has confirmed them since. Those on unreachable
 * agents become KEPT_FORGOTTEN (kept although the master does not know them), because a new master may lead by now. */
static void mark_remembered(struct vip_table *t)
{
	for (; t; t = t->pools)
		for (size_t i = 0; i < t->n_vips; i++)
			for (size_t k = 0; k < t->vips[i].n_backends; k++) {
				struct vip_backend *b = &t->vips[i].backends[k];

				b->remembered = true;
				if (b->kept == KEPT_UNREACHABLE)
					b->kept = KEPT_FORGOTTEN;
			}
}

int memory_get(FILE *f, bool no_ipv6, struct memory *ret)
{
	uint8_t label[TABLE_LABEL] = {0};
	struct reader reader = reader_init(label, sizeof(label));
	struct vip_table *table = NULL;
	int r = table_file_get(f, no_ipv6, &table, label);

	if (r < 0)
		return r;
	mark_remembered(table);
	*ret = (struct memory){.table = table, .stamp = stamp_get(&reader)};
	return 0;
}

/* --- the file ---------------------------------------------------------------- */

struct memory memory_file_load(struct memory_file *f)
{
	AUTO_CONTENT struct state_content c = {0};
	struct memory m = {0};

	if (!state_file_read(f->file, &c))
		return m;
	if (wall_age_us(c.time * 1000000) > f->config->forget_after / NSEC_PER_USEC)
		log_notice(
			"%s: no master has confirmed it within forget_after; ignoring it", f->path);
	else if (memory_get(c.stream, !f->config->ipv6, &m) < 0)
		state_file_set_aside(f->file);
	else
		m.confirmed = c.time;
	return m;
}

static void put_memory(FILE *f, const void *memory)
{
	memory_put(f, memory);
}

static void put_step(FILE *f, const void *before, const void *memory)
{
	const struct memory *old = before, *m = memory;
	uint8_t label[TABLE_LABEL];
	struct writer w = writer_init(label, sizeof(label));

	stamp_put(&w, &m->stamp);
	table_file_put_step(f, old->table, m->table, label);
}

static void drop_memory(void *memory)
{
	vip_table_free(((struct memory *)memory)->table);
	free(memory);
}

static const struct state_format table_format = {.head = TABLE_FILE_FORMAT,
	.delay = WRITE_AFTER,
	.put = put_memory,
	.put_step = put_step,
	.drop = drop_memory,
	.loss = "after a restart only masters and neighbours know the tasks"};

void memory_file_save(struct memory_file *f, const struct memory *m)
{
	bool is_new = m->table != f->last.table || stamp_cmp(&m->stamp, &f->last.stamp) != 0;
	struct vip_table *before = f->last.table;

	f->last = *m;
	vip_table_share(m->table);
	vip_table_free(before);
	if (is_new) {
		struct memory *copy = xcalloc(1, sizeof(*copy));

		*copy = *m;
		vip_table_share(copy->table);
		state_file_save(f->file, copy);
	}
	if (is_new || m->confirmed < f->touched || m->confirmed - f->touched >= CONFIRMED_LAG) {
		f->touched = m->confirmed;
		state_file_set_time(f->file, m->confirmed);
	}
}

struct memory_file *memory_file_new(const struct config *config)
{
	struct memory_file *f = xcalloc(1, sizeof(*f));

	f->config = config;
	f->path = xasprintf("%s/table", config->state_dir);
	f->file = state_file_new(&table_format, f->path);
	return f;
}

struct memory_file *memory_file_free(struct memory_file *f)
{
	if (!f)
		return NULL;
	if (f->last.table)
		state_file_set_time(f->file, f->last.confirmed);
	state_file_free(f->file);
	vip_table_free(f->last.table);
	free(f->path);
	free(f);
	return NULL;
}
