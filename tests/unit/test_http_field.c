/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/base/http.h"

#define OK "HTTP/1.1 200 OK\r\n"

/* Checks the value that is found for the header `name`. Each line is passed as curl passes it: with its line ending,
 * but without a terminating NUL. */
static void assert_field(const char *name, const char *lines, const char *expected)
{
	struct http_field field = {.name = name};

	while (*lines) {
		size_t n = strcspn(lines, "\n") + 1;
		AUTO_FREE char *line = xcalloc(n, 1);

		memcpy(line, lines, n);
		http_field_take(&field, line, n);
		lines += n;
	}
	assert_string_equal(field.value ? field.value : "none", expected);
	free(field.value);
}

static void the_value_comes_without_blanks(void **state)
{
	assert_field("X-Index", OK "X-Index: 17\r\n\r\n", "17");
	assert_field("X-Index", OK "x-index:\t 1 7 \n\n", "1 7");
	assert_field("X-Index", OK "X-Index: \r\n\r\n", "");
}

static void only_the_whole_name_matches(void **state)
{
	assert_field("X-Index", OK "X-Index-2: 1\r\nX: 2\r\nA: X-Index: 3\r\n\r\n", "none");
	assert_field(NULL, OK ": 1\r\n\r\n", "none");
}

static void the_first_of_the_final_head_counts(void **state)
{
	assert_field("X-Index", OK "X-Index: 1\r\nX-Index: 2\r\n\r\n", "1");
	assert_field("X-Index", "HTTP/1.1 103 \r\nX-Index: 1\r\n\r\n" OK "X-Index: 2\r\n\r\n", "2");
	assert_field("X-Index", OK "\r\nX-Index: a trailer\r\n", "none");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_value_comes_without_blanks),
		cmocka_unit_test(only_the_whole_name_matches),
		cmocka_unit_test(the_first_of_the_final_head_counts),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
