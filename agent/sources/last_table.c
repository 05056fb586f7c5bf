/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/last_table.h"

#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "agent/base/log.h"
#include "agent/base/util.h"
#include "agent/table/table_file.h"

/* Seconds: enough for a reboot. */
#define AGE_MAX (15 * 60)

static char *path_in(const char *state_dir)
{
	return xasprintf("%s/table", state_dir);
}

void last_table_save(const char *state_dir, const struct vip_table *t)
{
	AUTO_FREE char *path = path_in(state_dir);
	int r = table_file_write(path, t, false);

	if (r < 0)
		log_warning("%s: %s; the next vipd will know only the tasks that the master lists",
			path, strerror(-r));
}

/* Another master may lead by now, which does not list the unreachable tasks. */
static void mark_forgotten(struct vip_table *t)
{
	for (; t; t = t->pools)
		for (size_t i = 0; i < t->n_vips; i++)
			for (size_t k = 0; k < t->vips[i].n_backends; k++)
				if (t->vips[i].backends[k].kept == KEPT_UNREACHABLE)
					t->vips[i].backends[k].kept = KEPT_FORGOTTEN;
}

struct vip_table *last_table_load(const char *state_dir, bool no_ipv6)
{
	AUTO_FREE char *path = path_in(state_dir);
	struct vip_table *t = NULL;
	struct stat st;
	int r;

	if (stat(path, &st) < 0 || time(NULL) - st.st_mtime > AGE_MAX)
		return NULL;
	r = table_file_read(path, no_ipv6, &t);
	if (r < 0)
		log_warning("%s: %s; starting with only the tasks that the master lists", path,
			strerror(-r));
	mark_forgotten(t);
	return t;
}

void last_table_remove(const char *state_dir)
{
	AUTO_FREE char *path = path_in(state_dir);

	(void)unlink(path);
}
