/* SPDX-License-Identifier: GPL-2.0-or-later */
/* AddressSanitizer sees mistakes inside an arena. Only builds with it have this test. */
#include "agent/base/arena.h"

#include <sanitizer/asan_interface.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

static void test_a_planted_overrun_ends_the_program(void **state)
{
	struct arena *a = arena_new();
	volatile char *first = arena_alloc(a, 16);
	FILE *errors = tmpfile();
	char report[1000] = "";
	int status = 0;
	pid_t child;

	assert_non_null(errors);
	(void)arena_alloc(a, 16);
	child = fork();
	if (child == 0) {
		dup2(fileno(errors), STDERR_FILENO);
		first[16] = 1;
		_exit(0);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_not_equal(status, 0);
	assert_true(pread(fileno(errors), report, sizeof(report) - 1, 0) > 0);
	assert_non_null(strstr(report, "use-after-poison"));
	fclose(errors);
	arena_free(a);
}

/* The test mixes strings, which are not aligned, with other allocations. The arena is small, so that some
 * allocations get a block of their own. */
static void test_a_gap_follows_each_allocation(void **state)
{
	static const char text[300];
	struct arena *a = arena_new_small();
	char *all[sizeof(text)];

	for (size_t n = 0; n < sizeof(text); n++)
		all[n] = n % 3 ? arena_strndup(a, text, n - 1) : arena_alloc(a, n);
	for (size_t n = 0; n < sizeof(text); n++) {
		assert_null(__asan_region_is_poisoned(all[n], n));
		for (size_t i = 0; i < 32; i++)
			assert_true(__asan_address_is_poisoned(all[n] + n + i));
	}
	arena_free(a);
}

static void test_a_reset_poisons_the_memory_that_it_keeps(void **state)
{
	struct arena *a = arena_new();
	char *old = arena_alloc(a, 100);

	arena_reset(a);
	assert_true(__asan_address_is_poisoned(old));
	assert_ptr_equal(arena_alloc(a, 10), old);
	assert_ptr_equal(__asan_region_is_poisoned(old, 100), old + 10);
	arena_free(a);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_planted_overrun_ends_the_program),
		cmocka_unit_test(test_a_gap_follows_each_allocation),
		cmocka_unit_test(test_a_reset_poisons_the_memory_that_it_keeps),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
