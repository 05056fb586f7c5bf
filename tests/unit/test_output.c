/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl's output for people: columns, colours, and what was meant. */
#include <locale.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "agent/base/disarm.h"
#include "tests/lib/skip.h"
#include "tools/vipctl/columns.h"
#include "tools/vipctl/suggest.h"

static char *printed(struct columns *c, int indent)
{
	char *text = NULL;
	size_t n;
	FILE *out = open_memstream(&text, &n);

	assert_non_null(out);
	columns_print(c, out, indent);
	fclose(out);
	return text;
}

static void expect_print(struct columns *c, int indent, const char *expected)
{
	char *text = printed(c, indent);

	assert_string_equal(text, expected);
	free(text);
}

static void test_columns_are_as_wide_as_their_widest_cell(void **state)
{
	static const char *const headings[] = {"ADDRESS", "N", "TASK"};
	struct columns *c = columns_new(3, headings);

	columns_add(c, "[fd01:c::da94:49ac:1e87:4a07]:%d", 6379);
	columns_add(c, "%d", 12);
	columns_add(c, "a");
	columns_add(c, "1.2.3.4:80");
	columns_add(c, "-");
	columns_add(c, "b");
	expect_print(c, 1,
		" ADDRESS                             N   TASK\n"
		" [fd01:c::da94:49ac:1e87:4a07]:6379  12  a\n"
		" 1.2.3.4:80                          -   b\n");
}

static void test_nothing_is_behind_the_last_cell(void **state)
{
	struct columns *c = columns_new(3, NULL);

	columns_add(c, "a");
	columns_add(c, "%s", "");
	columns_add(c, "%s", "");
	columns_add(c, "b");
	columns_add(c, "%s", "");
	columns_add(c, "note");
	expect_print(c, 0, "a\nb    note\n");
}

/* Two columns for a wide character, none for a combining one. */
static void test_columns_count_what_the_terminal_shows(void **state)
{
	struct columns *c = columns_new(2, NULL);

	assert_non_null(setlocale(LC_CTYPE, "C.UTF-8"));
	columns_add(c, "\xe7\x95\x8c"); /* U+754C */
	columns_add(c, "x");
	columns_add(c, "e\xcc\x81"); /* e, U+0301 */
	columns_add(c, "y");
	expect_print(c, 0, "\xe7\x95\x8c  x\ne\xcc\x81   y\n");
}

static void test_no_cell_drives_the_terminal(void **state)
{
	struct columns *c = columns_new(1, NULL);

	columns_add(c, "a\033[2Jb\n");
	expect_print(c, 0, "a?[2Jb?\n");
}

static void test_colours_are_around_the_text_alone(void **state)
{
	struct columns *c = columns_new(2, NULL);

	columns_add(c, "a");
	columns_style(c, STYLE_BAD);
	columns_add(c, "b");
	assert_int_equal(style_init("always"), 0);
	expect_print(c, 0, "\033[1;31ma\033[0m  b\n");
	assert_int_equal(style_init("never"), 0);
	assert_string_equal(style_begin(STYLE_BAD), "");
	assert_int_equal(style_init("sometimes"), -1);
}

static void test_no_color_wins_over_force(void **state)
{
	setenv("FORCE_COLOR", "1", 1);
	assert_int_equal(style_init("auto"), 0);
	assert_string_not_equal(style_begin(STYLE_GOOD), "");
	setenv("NO_COLOR", "1", 1);
	assert_int_equal(style_init("auto"), 0);
	assert_string_equal(style_begin(STYLE_GOOD), "");
	setenv("NO_COLOR", "", 1); /* no-color.org: if it is not empty */
	assert_int_equal(style_init("auto"), 0);
	assert_string_not_equal(style_begin(STYLE_GOOD), "");
	unsetenv("FORCE_COLOR");
	unsetenv("NO_COLOR");
	assert_int_equal(style_init("never"), 0);
}

/* A pipe has no width: nothing is cut there. */
static void test_signs_say_it_without_colours(void **state)
{
	assert_string_equal(style_sign("ok"), "OK");
	assert_string_equal(style_sign("error"), "!!");
	assert_string_equal(style_sign("warning"), "! ");
	assert_int_equal(style_of("error"), STYLE_BAD);
}

static const char *suggestion(const char *word)
{
	static const char *const words[] = {"status", "vips", "vip", "top", "redis.marathon",
		"web.marathon", "--once", "--last=N"};
	struct suggestion s;

	suggest_begin(&s, word);
	for (size_t i = 0; i < sizeof(words) / sizeof(*words); i++)
		suggest_offer(&s, words[i]);
	return s.best ? s.best : "nothing";
}

static void test_what_was_meant(void **state)
{
	assert_string_equal(suggestion("statsu"), "status");
	assert_string_equal(suggestion("rediss.marathon"), "redis.marathon");
	assert_string_equal(suggestion("redis"), "redis.marathon");
	assert_string_equal(suggestion("--onec"), "--once");
	assert_string_equal(suggestion("vpis"), "vips");
	assert_string_equal(suggestion("tpo"), "top");
	assert_string_equal(
		suggestion("foo"), "nothing"); /* two of its three letters are others than top's */
	assert_string_equal(suggestion("something-else"), "nothing");
	assert_string_equal(suggestion(""), "nothing");
}

static void expect_disarmed(const char *text, const char *expected, const char *json)
{
	char *copy = strdup(text), *written = NULL;
	size_t n;
	FILE *out = open_memstream(&written, &n);

	print_disarmed(text, out);
	fputc('|', out);
	print_disarmed_json(text, out);
	fclose(out);
	assert_string_equal(disarm(copy), expected);
	assert_memory_equal(written, expected, strlen(expected));
	assert_string_equal(written + strlen(expected) + 1, json);
	free(copy);
	free(written);
}

/* What drives a terminal is not only below a blank. */
static void test_dangerous_characters(void **state)
{
	expect_disarmed("caf\u00e9 \u4e2d \U0001f600", "caf\u00e9 \u4e2d \U0001f600",
		"caf\u00e9 \u4e2d \U0001f600");
	expect_disarmed("\xc2\x9b"
			"31mred",
		"?31mred", "\\u009b31mred"); /* a command, as by ESC [ */
	expect_disarmed("a\u202egnp.exe", "a?gnp.exe", "a\\u202egnp.exe"); /* written backwards */
	expect_disarmed("a\u200bb\x7f", "a?b?", "a\\u200bb\\u007f");
	expect_disarmed("\U000e0041", "?", "\\udb40\\udc41");
	/* no UTF-8: a terminal may take the byte for a control character */
	expect_disarmed("\x9b"
			"2J",
		"?2J", "\\ufffd2J");
	expect_disarmed("\xe2\x80", "??", "\\ufffd\\ufffd");
	expect_disarmed("\xc0\x9b", "??", "\\ufffd\\ufffd"); /* longer than need be */
	expect_disarmed("\xf5\x80\x80\x80", "????", "\\ufffd\\ufffd\\ufffd\\ufffd");
	expect_disarmed("\xff", "?", "\\ufffd");
}

static void test_a_stream_is_disarmed_however_it_is_split(void **state)
{
	static const char text[] = "caf\u00e9\t\U0001f600 \xc2\x9b\xe2\x80\xae\x1b \xe2\x80\n\x80\x80\x80\x80\x80.\n";

	for (size_t split = 0; split < sizeof(text); split++) {
		char *written = NULL;
		size_t n;
		struct disarmer disarmer;
		FILE *out = open_memstream(&written, &n), *stream = disarm_stream(out, &disarmer);

		fwrite(text, 1, split, stream);
		fputs(text + split, stream);
		fclose(stream);
		fclose(out);
		assert_string_equal(written, "caf\u00e9\t\U0001f600 ??? ??\n?????.\n");
		free(written);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_stream_is_disarmed_however_it_is_split),
		cmocka_unit_test(test_columns_are_as_wide_as_their_widest_cell),
		cmocka_unit_test(test_nothing_is_behind_the_last_cell),
		CASE_IF(setlocale(LC_CTYPE, "C.UTF-8") && setlocale(LC_CTYPE, "C"), "no locale C.UTF-8",
			test_columns_count_what_the_terminal_shows, NULL, NULL),
		cmocka_unit_test(test_no_cell_drives_the_terminal),
		cmocka_unit_test(test_dangerous_characters),
		cmocka_unit_test(test_colours_are_around_the_text_alone),
		cmocka_unit_test(test_no_color_wins_over_force),
		cmocka_unit_test(test_signs_say_it_without_colours),
		cmocka_unit_test(test_what_was_meant),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
