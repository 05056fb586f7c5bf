/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests the reader of files that people write: their encoding, and the lines of vipd.conf and service files. */
#include "agent/base/text.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/mman.h>

#include <cmocka.h>

#include "agent/base/ini.h"
#include "agent/base/util.h"

/* Reads a file with these bytes, with a size limit of 16 bytes. `wanted` is the resulting text or the error message. */
#define CHECK(bytes, wanted) check(bytes, sizeof(bytes) - 1, wanted)
static void check(const char *bytes, size_t n, const char *wanted)
{
	AUTO_CLOSE int fd = memfd_create("text", MFD_CLOEXEC);
	AUTO_FREE char *text = NULL, *error = NULL;

	assert_int_equal(pwrite(fd, bytes, n, 0), n);
	text = text_read(fd, 16, &error);
	assert_string_equal(text ? text : error, wanted);
}

static void test_marks_and_line_ends(void **state)
{
	CHECK("", "");
	CHECK("\xef\xbb\xbfx\ny", "x\ny");
	CHECK("x\r\n\r\ny\r\n", "x\n\ny\n");
	CHECK("x\r\ry\r", "x\n\ny\n");
	CHECK("x\r\r\ny\n", "x\ny\n");
	CHECK("x\r\n\x1a", "x\n");
	CHECK("x\n\0", "x\n");
	CHECK("# gr\xfcn\n", "# gr\xfcn\n");
}

static void test_what_is_not_text(void **state)
{
	static const char utf16[] = "the file is UTF-16; save it as UTF-8";
	static const char damaged[] = "the file has NUL bytes, so it is damaged or not text";

	CHECK("\xff\xfex\0y\0", utf16);
	CHECK("\xfe\xff\0x\0y", utf16);
	CHECK("x\0y\0", utf16);
	CHECK("\0x\0y", utf16);
	CHECK("\xff\xfe\0\0x\0\0\0", "the file is UTF-32; save it as UTF-8");
	CHECK("xy\0z", damaged);
	CHECK("\0\0\0\0", damaged);
}

static void test_size(void **state)
{
	AUTO_CLOSE int endless = open("/dev/zero", O_RDONLY | O_CLOEXEC);
	AUTO_FREE char *error = NULL;

	CHECK("0123456789abcdef", "0123456789abcdef");
	CHECK("0123456789abcdefg", "the file has more than 16 bytes");
	assert_null(text_read(endless, TEXT_FILE_MAX, &error));
	assert_int_equal(errno, EFBIG);
}

/* Parses `text` as an INI file. `wanted` has "NUMBER KIND name|value|verbatim" for each line that the parser
 * returns. */
static void check_lines(const char *text, const char *wanted)
{
	AUTO_FREE char *got = NULL;
	size_t n;
	FILE *f = open_memstream(&got, &n);

	for (struct ini ini = {.rest = text}; ini_next(&ini);)
		fprintf(f, "%u %c %s|%s|%s\n", ini.line, "SEO"[ini.kind], str_or(ini.name, "-"),
			str_or(ini.value, "-"), str_or(ini.verbatim, "-"));
	fclose(f);
	assert_string_equal(got, wanted);
}

static void test_lines(void **state)
{
	check_lines("# a\n\n  ; b\n\ufeff[ Web ]# c\n[x\nword # a = b",
		"4 S Web||# c\n5 S -|-|-\n6 O -|-|-\n");
	check_lines("A = b#c;d # e ; f", "1 E a|b#c;d|b#c;d # e\n");
	check_lines("a = # b\na=#b\na = ;b\na =  ", "1 E a||# b\n2 E a|#b|#b\n3 E a||\n4 E a||\n");
	check_lines("a: \" b # c ; d\" # \"e\"", "1 E a| b # c ; d|\" b # c\n");
	check_lines("a = \"b\" c\na = 'b", "1 E a|\"b\" c|\"b\" c\n2 E a|'b|'b\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_marks_and_line_ends),
		cmocka_unit_test(test_what_is_not_text),
		cmocka_unit_test(test_size),
		cmocka_unit_test(test_lines),
	};

	return cmocka_run_group_tests_name("text", tests, NULL, NULL);
}
