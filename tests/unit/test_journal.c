/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <sys/stat.h>

#include "agent/inspect/history/journal.h"

/* A kilobyte, so that files fill up soon. */
static char *line_of(const struct event *e)
{
	if (e->text)
		return xasprintf("{\"text\":\"%s\"}\n", e->text);
	return xasprintf("%1023llu\n", (unsigned long long)e->weight);
}

struct fixture {
	char dir[32], *path, *older;
	sd_event *loop;
	struct events *events;
	struct journal *journal;
};

static void start(struct fixture *f)
{
	f->events = events_new(EVENTS_KEPT);
	f->journal = journal_new(f->loop, f->path, f->events, line_of);
}

static void stop(struct fixture *f)
{
	journal_free(f->journal);
	events_free(f->events);
}

static int set_up(void **state)
{
	struct fixture *f = xcalloc(1, sizeof(*f));

	strcpy(f->dir, "/tmp/vipd-journal-XXXXXX");
	assert_non_null(mkdtemp(f->dir));
	f->path = xasprintf("%s/events", f->dir);
	f->older = xasprintf("%s.1", f->path);
	assert_true(sd_event_new(&f->loop) >= 0);
	start(f);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	stop(f);
	(void)remove(f->path);
	(void)remove(f->older);
	(void)remove(f->dir);
	sd_event_unref(f->loop);
	free(f->path);
	free(f->older);
	free(f);
	return 0;
}

static void add(struct fixture *f, uint32_t from, uint32_t n)
{
	for (uint32_t i = from; i < from + n; i++)
		events_add(f->events, &(struct event){.weight = i});
	journal_wake(f->journal);
}

/* The numbers are these, in order. */
static void expect(const struct fixture *f, unsigned long first, unsigned long last)
{
	struct control_stream s = journal_stream(f->journal);
	char *all = xstrdup(""), *at, *text;
	unsigned long number = first;
	bool end = false;

	while ((text = s.next(s.userdata, &end))) {
		char *before = all;

		all = xasprintf("%s%s", before, text);
		free(before);
		free(text);
	}
	assert_true(end);
	s.done(s.userdata);
	for (at = all; *at; number++) {
		assert_int_equal(strtoul(at, &at, 10), number);
		assert_int_equal(*at++, '\n');
	}
	assert_int_equal(number, last + 1);
	free(all);
}

static void test_goes_back_to_before_a_restart(void **state)
{
	struct fixture *f = *state;

	add(f, 1, 100); /* more than are written at once */
	stop(f);
	start(f);
	expect(f, 1, 100);
	add(f, 101, 1);
	while (sd_event_run(f->loop, 100000) > 0)
		;
	expect(f, 1, 101);
}

static void test_is_bounded(void **state)
{
	struct fixture *f = *state;
	const uint32_t n = JOURNAL_BYTES / 1024;
	struct stat now, older;

	for (uint32_t i = 0; i < 5; i++) {
		add(f, i * n / 2, n / 2);
		stop(f);
		start(f);
	}
	assert_int_equal(stat(f->path, &now), 0);
	assert_int_equal(stat(f->older, &older), 0);
	assert_true(now.st_size <= JOURNAL_BYTES && older.st_size <= JOURNAL_BYTES);
	expect(f, n, 5 * n / 2 - 1);
}

static void tell(struct fixture *f, unsigned number)
{
	AUTO_FREE char *text = xasprintf("%u", number);

	events_add(f->events, &(struct event){.text = text});
	journal_wake(f->journal);
}

static void expect_timeline(const struct fixture *f, unsigned first, unsigned last)
{
	AUTO_FREE char *all = journal_timeline(f->journal, "");
	char *at = all;

	for (unsigned i = first; i <= last; i++) {
		AUTO_FREE char *wanted = xasprintf("{\"text\":\"%u\"}", i);

		assert_string_equal(strsep(&at, "\n"), wanted);
	}
	assert_string_equal(at, "");
}

static void test_timeline_has_the_last_texts(void **state)
{
	static const char damage[] = "{\"text\":\"cut\n{\"text\":\"half\0\0";
	struct fixture *f = *state;
	FILE *file;

	tell(f, 1);
	add(f, 0, EVENTS_KEPT - 1);
	stop(f);
	start(f);
	tell(f, 2);
	expect_timeline(f, 1, 2);
	stop(f);
	assert_non_null(file = fopen(f->path, "ae"));
	assert_int_equal(fwrite(damage, sizeof(damage) - 1, 1, file), 1);
	assert_int_equal(fclose(file), 0);
	start(f);
	tell(f, 3);
	stop(f);
	start(f);
	expect_timeline(f, 1, 3);
	for (unsigned i = 4; i <= JOURNAL_TIMELINE + 1; i++)
		tell(f, i);
	add(f, 0, 2 * EVENTS_KEPT);
	expect_timeline(f, 2, JOURNAL_TIMELINE + 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			test_goes_back_to_before_a_restart, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_is_bounded, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_timeline_has_the_last_texts, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
