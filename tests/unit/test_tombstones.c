/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "agent/cluster/facts/documents.h"
#include "agent/cluster/forget/tombstones.h"
#include "tests/lib/seed.h"

static const struct ip_addr address = {AF_INET, {10, 0, 0, 1}};

static void assert_same(const struct tombstones *a, const struct tombstones *b)
{
	AUTO_FREE char *text_a = tombstones_to_text(a), *text_b = tombstones_to_text(b);

	assert_string_equal(text_a, text_b);
}

static void test_a_later_incarnation_is_not_covered(void **state)
{
	struct tombstones s = {0};

	tombstones_forget(&s, 1, 5, &address, 100);
	assert_true(tombstones_cover(&s, 1, 4));
	assert_true(tombstones_cover(&s, 1, 5));
	assert_false(tombstones_cover(&s, 1, 6));
	assert_false(tombstones_cover(&s, 2, 5));
	tombstones_expire(&s, 99);
	assert_true(tombstones_cover(&s, 1, 5));
	tombstones_expire(&s, 100);
	assert_int_equal(s.n, 0);
}

static void test_only_an_operator_forgets_a_node_that_has_returned(void **state)
{
	struct tombstones s = {0}, forgotten, returned;

	tombstones_forget(&s, 1, 5, &address, 100);
	forgotten = s;
	tombstones_revoke(&s, 1);
	tombstones_revoke(&s, 1);
	returned = s;
	assert_false(tombstones_merge(&s, &forgotten));
	assert_false(tombstones_cover(&s, 1, 5));
	/* The node is forgotten again, on a host whose clock is behind. */
	tombstones_forget(&s, 1, 5, &address, 90);
	assert_false(tombstones_merge(&s, &returned));
	assert_true(tombstones_cover(&s, 1, 5));
}

static void test_the_order_of_merges_makes_no_difference(void **state)
{
	uint64_t seed = test_seed(1);

	for (int run = 0; run < 200; run++) {
		struct tombstones sets[3] = {0}, forward = {0}, backward = {0};

		for (int step = 0; step < 30; step++) {
			struct tombstones *s = &sets[random_next(&seed) % 3];
			uint64_t id = 1 + random_next(&seed) % 5, r = random_next(&seed);

			if (step % 3 == 2)
				tombstones_revoke(s, id);
			else
				tombstones_forget(s, id, r % 3, &address, r / 3 % 4);
		}
		for (int i = 0; i < 3; i++) {
			tombstones_merge(&forward, &sets[i]);
			tombstones_merge(&backward, &sets[2 - i]);
		}
		assert_same(&forward, &backward);
		for (int i = 0; i < 3; i++)
			assert_false(tombstones_merge(&forward, &sets[i]));
	}
}

static void test_the_latest_stay_and_fit_a_document(void **state)
{
	struct tombstones s = {0}, first = {0}, read;
	struct ip_addr longest = {.family = AF_INET6};
	AUTO_FREE char *text = NULL;

	memset(longest.bytes, 0xab, sizeof(longest.bytes));
	tombstones_forget(&first, 1, 1, &longest, 1);
	s = first;
	for (uint64_t id = 2; id < 2 + TOMBSTONES_KEPT; id++)
		tombstones_forget(&s, id, UINT64_MAX, &longest, UINT64_MAX - id);
	assert_int_equal(s.n, TOMBSTONES_KEPT);
	assert_null(tombstones_find(&s, 1));
	assert_false(tombstones_merge(&s, &first));
	text = tombstones_to_text(&s);
	assert_true(strlen(text) <= DOCUMENT_BYTES_MAX);
	tombstones_from_text(&read, (const uint8_t *)text, strlen(text));
	assert_same(&read, &s);
}

static void test_strange_lines_are_skipped(void **state)
{
	static const char text[] = "nonsense\n0 5 1 100 10.0.0.1\n2 5 1 100 \033[1m\n3 5 1\n"
				   "4 5 4294967295 100 10.0.0.1\n"
				   "a 5 1 100 10.0.0.1 words of a later version\n";
	struct tombstones s;

	tombstones_from_text(&s, (const uint8_t *)text, strlen(text));
	assert_int_equal(s.n, 1);
	assert_true(tombstones_cover(&s, 10, 5));
	tombstones_from_text(&s, NULL, 0);
	assert_int_equal(s.n, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_later_incarnation_is_not_covered),
		cmocka_unit_test(test_only_an_operator_forgets_a_node_that_has_returned),
		cmocka_unit_test(test_the_order_of_merges_makes_no_difference),
		cmocka_unit_test(test_the_latest_stay_and_fit_a_document),
		cmocka_unit_test(test_strange_lines_are_skipped),
	};

	return cmocka_run_group_tests_name("tombstones", tests, NULL, NULL);
}
