/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The state file has two lines: HEAD, and "BOOT N RESTARTED". BOOT is the kernel's boot id, or "-" after a clean stop.
 * N is the number of recent crashes, and RESTARTED the time at which vipd started after the last one.
 */
#include "agent/base/crashes.h"

#include <inttypes.h>
#include <sys/param.h>
#include <time.h>

#include "agent/base/log.h"

/* For how many seconds a crash of vipd is reported as a problem: an operator who looks once a day sees it. */
#define SHOWN_FOR 86400
#define HEAD "vipd running 1"

static const struct state_format format = {
	.head = HEAD, .loss = "a crash of vipd may go unreported"};

int64_t crashes_age(const struct crashes *c)
{
	int64_t age = (int64_t)((uint64_t)time(NULL) - c->restarted);

	/* The age is negative if the clock was set back after the restart. */
	return c->n && age > -SHOWN_FOR && age < SHOWN_FOR ? MAX(age, 0) : -1;
}

static void load(struct crashes *c)
{
	AUTO_CONTENT struct state_content content = {0};
	char boot[33], n[21], restarted[21];

	if (!state_file_read(c->file, &content))
		return;
	if (sscanf(content.bytes, HEAD " %32s %20[0-9] %20[0-9]", boot, n, restarted) != 3) {
		state_file_set_aside(c->file);
		return;
	}
	c->found_at_start = str_equal(boot, boot_id());
	c->n = strtoull(n, NULL, 10);
	c->restarted = strtoull(restarted, NULL, 10);
}

static void save(struct crashes *c, const char *boot)
{
	state_file_save(c->file,
		xasprintf(HEAD "\n%s %" PRIu64 " %" PRIu64 "\n", boot, c->n, c->restarted));
}

void crashes_init(struct crashes *c, const char *state_dir, bool socket_was_left)
{
	AUTO_FREE char *path = xasprintf("%s/running", state_dir);

	*c = (struct crashes){.file = state_file_new(&format, path)};
	load(c);
	if (c->found_at_start && !socket_was_left) {
		save(c, boot_id());
		c->found_at_start = state_file_flush(c->file);
	}
	if (c->found_at_start) {
		log_warning("the last vipd did not end cleanly: it has crashed or was killed");
		c->n = crashes_age(c) < 0 ? 1 : c->n + 1;
		c->restarted = (uint64_t)time(NULL);
	}
	save(c, boot_id());
}

void crashes_done(struct crashes *c)
{
	if (!c->file)
		return;
	if (crashes_age(c) >= 0)
		save(c, "-");
	/* Saving an empty content removes the file, which also works on a full disk. */
	if (crashes_age(c) < 0 || !state_file_flush(c->file))
		state_file_save(c->file, xstrdup(""));
	c->file = state_file_free(c->file);
}
