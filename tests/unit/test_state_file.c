/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/state_file.h"

#include <ftw.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <sys/stat.h>

#include <cmocka.h>

/* A delay that is longer than any test takes. */
#define NEVER (3600 * NSEC_PER_SEC)

static const struct state_format plain = {.head = "vipd test 1", .loss = "it is lost"};
static const struct state_format checked = {
	.head = "vipd test 1", .has_checksum = true, .is_secret = true, .loss = "it is lost"};

/* Each test runs in a folder of its own, because state_troubles() remembers errors by path for the whole process. */
static char *folder, *path;

static int setup(void **state)
{
	folder = xstrdup("/tmp/vipd-state-XXXXXX");
	if (!mkdtemp(folder) || chdir(folder) < 0)
		return -1;
	path = xasprintf("%s/file", folder);
	return 0;
}

static int remove_one(const char *name, const struct stat *st, int type, struct FTW *ftw)
{
	return remove(name);
}

static int teardown(void **state)
{
	int r = nftw(folder, remove_one, 4, FTW_DEPTH | FTW_PHYS);

	free(folder);
	free(path);
	return r;
}

static void write_text(const char *name, const char *text)
{
	FILE *f = fopen(name, "we");

	assert_non_null(f);
	assert_true(fputs(text, f) >= 0 && fclose(f) == 0);
}

static void assert_text(const char *name, const char *expected)
{
	AUTO_FREE char *text = file_content(name);

	assert_string_equal(str_or(text, "(missing)"), expected);
}

/* Checks the errors that are recorded for this test's file. `expected` has a letter for each: 'a' is damaged and set
 * aside, 'd' is damaged and still in place, and 'u' is unwritable. */
static void assert_troubles(const char *expected)
{
	char letters[8] = "";
	size_t n, n_letters = 0;
	struct state_trouble *list = state_troubles(&n);

	for (size_t i = 0; i < n && n_letters + 1 < sizeof(letters); i++)
		if (strcmp(list[i].path, path) == 0)
			letters[n_letters++] =
				"adu"[list[i].kind == STATE_UNWRITABLE ? 2 : !list[i].aside];
	state_troubles_free(list, n);
	assert_string_equal(letters, expected);
}

static bool can_read(struct state_file *f)
{
	AUTO_CONTENT struct state_content c = {0};

	return state_file_read(f, &c);
}

static bool store(struct state_file *f, const char *text)
{
	state_file_save(f, xstrdup(text));
	return state_file_flush(f);
}

static void test_the_checksum_is_as_releases_wrote_it(void **state)
{
	struct state_file *f = state_file_new(&checked, path);
	AUTO_CONTENT struct state_content c = {0};
	struct stat st;

	assert_true(store(f, "a"));
	assert_text("file", "vipd test 1 af63dc4c8601ec8c\na");
	assert_true(stat("file", &st) == 0 && (st.st_mode & 0777) == 0600);
	assert_true(state_file_read(f, &c));
	assert_string_equal(c.bytes, "a");
	state_file_free(f);
}

static void test_empty_content_removes_the_file(void **state)
{
	struct state_file *f = state_file_new(&plain, path);

	assert_true(store(f, "a") && store(f, "") && store(f, ""));
	assert_text("file", "(missing)");
	assert_false(can_read(f));
	assert_troubles("");
	state_file_free(f);
}

static void test_an_update_saves_only_another_text(void **state)
{
	struct state_file *f = state_file_new(&checked, path);

	state_file_update(f, xstrdup(""));
	assert_int_equal(state_file_count(f), 0);
	state_file_update(f, xstrdup("a"));
	state_file_update(f, xstrdup("a"));
	assert_int_equal(state_file_count(f), 1);
	state_file_free(f);

	f = state_file_new(&checked, path);
	assert_true(can_read(f));
	state_file_update(f, xstrdup("a"));
	assert_int_equal(state_file_count(f), 0);
	state_file_update(f, xstrdup(""));
	state_file_free(f);
	assert_text("file", "vipd test 1 cbf29ce484222325\n");
}

static void test_no_damaged_file_is_overwritten(void **state)
{
	static const char *const texts[] = {"", "vipd te", "vipd test 1 af63dc4c8601ec8c\nb"};

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		struct state_file *f = state_file_new(&checked, path);

		write_text("file", texts[i]);
		assert_false(can_read(f));
		assert_true(store(f, "a"));
		state_file_free(f);
	}
	assert_text("file.damaged-1", texts[0]);
	assert_text("file.damaged-2", texts[1]);
	assert_text("file.damaged-3", texts[2]);
	assert_troubles("aaa");
	assert_int_equal(unlink("file.damaged-2"), 0);
	assert_troubles("aa");
}

static void test_a_copy_of_an_earlier_run_is_a_trouble(void **state)
{
	AUTO_FREE char *other = xasprintf("%s//other", folder);

	write_text("file.damaged-7", "");
	state_file_free(state_file_new(&plain, other));
	state_file_free(state_file_new(&plain, path));
	assert_troubles("a");
}

static void assert_stays_until_removed(void)
{
	struct state_file *f = state_file_new(&plain, path);
	struct stat before, after;

	assert_int_equal(lstat("file", &before), 0);
	assert_false(can_read(f));
	assert_troubles("u");
	assert_false(store(f, "new") || store(f, ""));
	assert_true(lstat("file", &after) == 0 && after.st_ino == before.st_ino);
	assert_int_equal(unlink("file"), 0);
	assert_true(store(f, "new"));
	assert_troubles("");
	state_file_free(f);
}

static void test_a_later_format_stays(void **state)
{
	write_text("file", "vipd test 10\n");
	assert_stays_until_removed();
}

static void test_an_unreadable_file_stays(void **state)
{
	/* Not even root can open a link that points to itself. */
	assert_int_equal(symlink("file", "file"), 0);
	assert_stays_until_removed();
}

static void test_a_write_is_repeated_until_it_works(void **state)
{
	struct state_file *f = state_file_new(&plain, path);
	AUTO_FREE char *why = NULL;

	assert_true(store(f, "old"));
	assert_int_equal(mkdir("file.new", 0700), 0);
	assert_false(store(f, "new") || state_file_is_saved(f, &why));
	assert_true(why && strstr(why, "/file: Is a directory"));
	assert_text("file", "old");
	assert_troubles("u");
	assert_int_equal(rmdir("file.new"), 0);
	for (int i = 0; i < 2000 && !state_file_is_saved(f, NULL); i++)
		usleep(10000);
	assert_text("file", "new");
	assert_troubles("");
	state_file_free(f);
}

static void test_only_the_last_content_gets_the_time(void **state)
{
	struct state_file *f = state_file_new(&plain, path);
	struct stat st;

	state_file_set_time(f, 1000);
	assert_true(store(f, "old"));
	assert_int_equal(mkdir("file.new", 0700), 0);
	state_file_save(f, xstrdup("new"));
	state_file_set_time(f, 2000);
	state_file_free(f);
	assert_true(stat("file", &st) == 0 && st.st_mtime == 1000);
}

static void test_a_file_with_a_time_comes_back(void **state)
{
	struct state_file *f = state_file_new(&plain, path);
	struct stat st;

	state_file_set_time(f, 1000);
	assert_true(store(f, "a"));
	assert_int_equal(unlink("file"), 0);
	state_file_set_time(f, 2000);
	state_file_free(f);
	assert_true(stat("file", &st) == 0 && st.st_mtime == 2000);
}

static sem_t begun, may_end;
static char written[8];

static void put_slowly(FILE *f, const void *content)
{
	sem_post(&begun);
	sem_wait(&may_end);
	written[strlen(written)] = *(const char *)content;
}

static void test_a_slow_disk_holds_nobody_and_gets_the_last_content(void **state)
{
	static const struct state_format slow = {.put = put_slowly};
	struct state_file *f = state_file_new(&slow, path);

	sem_init(&begun, 0, 0);
	sem_init(&may_end, 0, 0);
	state_file_save(f, xstrdup("a"));
	sem_wait(&begun);
	state_file_save(f, xstrdup("b"));
	state_file_save(f, xstrdup("c"));
	assert_false(state_file_is_saved(f, NULL));
	for (int i = 0; i < 3; i++)
		sem_post(&may_end);
	state_file_free(f);
	assert_string_equal(written, "ac");
}

static void note(void *outcome, const char *why)
{
	*(char **)outcome = xstrdup(str_or(why, "saved"));
}

static void test_a_wait_cuts_the_delay_and_ends_with_its_file(void **state)
{
	static const struct state_format late = {.delay = NEVER};
	struct state_file *files[STATE_WAIT_FILES] = {NULL, state_file_new(&late, path)};
	AUTO_FREE char *outcome = NULL;
	sd_event *loop;

	assert_true(sd_event_new(&loop) >= 0);
	state_file_save(files[1], xstrdup("a"));
	usleep(20000);
	assert_text("file", "(missing)");
	state_wait(loop, files, note, &outcome);
	for (int i = 0; i < 2000 && !state_file_is_saved(files[1], NULL); i++)
		usleep(10000);
	assert_text("file", "a");
	assert_null(outcome);
	state_file_free(files[1]);
	assert_string_equal(outcome, "saved");
	sd_event_unref(loop);
}

/* ---- changes ---- */

static const struct state_format changing = {.head = "vipd test 1",
	.has_checksum = true,
	.has_changes = true,
	.is_secret = true,
	.loss = "it is lost"};

static char *large(const char *end)
{
	return xasprintf("%*s%s", STATE_LARGE, "", end);
}

static bool add(struct state_file *f, const char *text)
{
	assert_true(state_file_takes_changes(f));
	state_file_add(f, text, strlen(text));
	return state_file_flush(f);
}

static struct state_file *store_large(const struct state_format *format, const char *end)
{
	struct state_file *f = state_file_new(format, path);

	state_file_save(f, large(end));
	assert_true(state_file_flush(f));
	return f;
}

/* Reads the file as a restarted vipd would, and checks that `end` follows its first STATE_LARGE bytes. */
static void assert_end(const struct state_format *format, const char *end)
{
	struct state_file *f = state_file_new(format, path);
	AUTO_CONTENT struct state_content c = {0};

	assert_true(state_file_read(f, &c));
	assert_int_equal(c.n, STATE_LARGE + strlen(end));
	assert_string_equal(c.bytes + STATE_LARGE, end);
	state_file_free(f);
	assert_troubles("");
}

static void test_changes_follow_a_large_file_until_they_outgrow_it(void **state)
{
	struct state_file *f = store_large(&changing, "a");
	AUTO_FREE char *much = large("and more than the first line has");
	struct stat st;

	assert_true(add(f, "b") && add(f, "c"));
	assert_true(stat("file.changes", &st) == 0 && (st.st_mode & 0777) == 0600);
	assert_end(&changing, "abc");
	assert_end(&checked, "a"); /* The main file alone lacks the changes. */
	assert_true(add(f, much));
	assert_false(state_file_takes_changes(f));
	assert_true(store(f, "small"));
	assert_false(state_file_takes_changes(f));
	assert_text("file.changes", "(missing)");
	state_file_free(f);
}

static void test_a_content_replaces_only_the_changes_before_it(void **state)
{
	struct state_file *f = store_large(&changing, "a");

	assert_true(add(f, "b"));
	state_file_add(f, "c", 1);
	state_file_save(f, large("a"));
	state_file_add(f, "d", 1);
	state_file_free(f);
	assert_end(&changing, "ad");
}

/* After a power cut, the file of changes may have a wrong byte, end early, or be filled up with zeros. The complete
 * changes before the damage must still count. */
static void test_a_power_cut_at_each_byte_of_the_changes(void **state)
{
	static const char *const ends[] = {"a", "aone", "aonetwo"};
	struct state_file *f = store_large(&changing, "a");
	AUTO_FREE char *all = NULL;

	assert_true(add(f, "one") && add(f, "two") && add(f, "six"));
	state_file_free(f);
	all = file_content("file.changes");
	for (size_t at = 0, n = strlen(all); at < n; at++) {
		const char *end = ends[at * ARRAY_SIZE(ends) / n];
		AUTO_FREE char *torn = xstrndup(all, (at / (n / 3) + 1) * (n / 3));

		torn[at] ^= 1;
		write_text("file.changes", torn);
		assert_end(&changing, end);
		assert_int_equal(truncate("file.changes", (off_t)at), 0);
		assert_end(&changing, end);
		assert_int_equal(truncate("file.changes", (off_t)n), 0);
		assert_end(&changing, end);
	}
	f = state_file_new(&changing, path);
	assert_true(can_read(f));
	/* No change may be appended after a partly written one. */
	assert_false(state_file_takes_changes(f));
	state_file_free(f);
}

static void test_changes_that_are_damaged_in_the_middle_are_set_aside(void **state)
{
	struct state_file *f = store_large(&changing, "a");
	AUTO_FREE char *all = NULL;

	assert_true(add(f, "one") && add(f, "two") && add(f, "six"));
	all = file_content("file.changes");
	for (size_t n = strlen(all) / 3, at = n; at < 2 * n; at++) {
		AUTO_CONTENT struct state_content c = {0};

		all[at] ^= 1;
		write_text("file.changes", all);
		assert_true(state_file_read(f, &c));
		assert_string_equal(c.bytes + STATE_LARGE, "aone");
		assert_troubles("a");
		assert_text("file.damaged-1", all);
		assert_int_equal(unlink("file.damaged-1"), 0);
		all[at] ^= 1;
	}
	state_file_free(f);
}

/* "file.changes" holds what was appended to one version of the main file, and must be ignored with any other. A power
 * cut right after the main file was replaced leaves such a stale file behind. */
static void test_changes_of_another_content_do_not_count(void **state)
{
	struct state_file *f = store_large(&changing, "a");

	assert_true(add(f, "b"));
	state_file_free(store_large(&checked, "x"));
	assert_end(&changing, "x");
	assert_int_equal(unlink("file"), 0);
	assert_false(can_read(f));
	assert_troubles("");
	state_file_free(f);
}

static void test_no_changes_follow_a_file_that_was_removed(void **state)
{
	for (int i = 0; i < 2; i++) {
		struct state_file *f = store_large(&changing, "a");

		assert_true(add(f, "b") && unlink(i ? "file" : "file.changes") == 0 && add(f, "c"));
		assert_false(state_file_takes_changes(f));
		state_file_free(f);
	}
}

static void test_changes_are_repeated_until_they_are_written(void **state)
{
	struct state_file *f = store_large(&changing, "a");

	assert_int_equal(mkdir("file.changes", 0700), 0);
	assert_false(add(f, "b"));
	assert_troubles("u");
	assert_int_equal(rmdir("file.changes"), 0);
	state_file_free(f);
	assert_end(&changing, "ab");
}

/* Writes the change from `before` to `content`. In these tests a change only appends text. */
static void put_rest(FILE *f, const void *before, const void *content)
{
	fputs((const char *)content + strlen(before), f);
}

static const struct state_format stepping = {
	.delay = 3600 * NSEC_PER_SEC, .put_step = put_rest, .loss = "it is lost"};

static void store_at(struct state_file *f, const char *end, uint64_t time)
{
	state_file_save(f, large(end));
	state_file_set_time(f, time);
	assert_true(state_file_flush(f));
}

static void assert_end_at(const struct state_format *format, const char *end, uint64_t time)
{
	struct state_file *f = state_file_new(format, path);
	AUTO_CONTENT struct state_content c = {0};

	assert_true(state_file_read(f, &c));
	assert_int_equal(c.time, time);
	state_file_free(f);
	assert_end(format, end);
}

static void test_steps_have_their_own_time_and_are_merged_at_the_end(void **state)
{
	struct state_file *f = state_file_new(&stepping, path);

	store_at(f, "a", 1000);
	store_at(f, "ab", 2000);
	store_at(f, "abc", 3000);
	assert_end_at(&stepping, "abc", 3000);
	assert_end_at(&plain, "a", 1000); /* The main file alone lacks the changes. */
	state_file_free(f);
	assert_end_at(&plain, "abc", 3000);
	assert_text("file.changes", "(missing)");
}

static void test_no_step_follows_a_removed_file_or_too_many_steps(void **state)
{
	struct state_file *f = state_file_new(&stepping, path);
	AUTO_FREE char *much = xasprintf("abcd%*s", STATE_LARGE, "");

	store_at(f, "a", 1000);
	assert_int_equal(unlink(path), 0);
	store_at(f, "ab", 2000);
	assert_end_at(&plain, "ab", 2000);
	store_at(f, "abc", 3000);
	assert_int_equal(unlink("file.changes"), 0);
	store_at(f, "abcd", 4000);
	store_at(f, much, 5000);
	assert_end_at(&plain, "abcd", 4000);
	store_at(f, much, 6000);
	assert_end_at(&plain, much, 6000);
	state_file_free(f);
}

#define T(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(test_the_checksum_is_as_releases_wrote_it),
		T(test_empty_content_removes_the_file),
		T(test_an_update_saves_only_another_text),
		T(test_no_damaged_file_is_overwritten),
		T(test_a_copy_of_an_earlier_run_is_a_trouble),
		T(test_a_later_format_stays),
		T(test_an_unreadable_file_stays),
		T(test_a_write_is_repeated_until_it_works),
		T(test_only_the_last_content_gets_the_time),
		T(test_a_file_with_a_time_comes_back),
		T(test_a_slow_disk_holds_nobody_and_gets_the_last_content),
		T(test_a_wait_cuts_the_delay_and_ends_with_its_file),
		T(test_changes_follow_a_large_file_until_they_outgrow_it),
		T(test_a_content_replaces_only_the_changes_before_it),
		T(test_a_power_cut_at_each_byte_of_the_changes),
		T(test_changes_that_are_damaged_in_the_middle_are_set_aside),
		T(test_changes_of_another_content_do_not_count),
		T(test_no_changes_follow_a_file_that_was_removed),
		T(test_changes_are_repeated_until_they_are_written),
		T(test_steps_have_their_own_time_and_are_merged_at_the_end),
		T(test_no_step_follows_a_removed_file_or_too_many_steps),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
