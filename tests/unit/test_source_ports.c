/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/base/array.h"
#include "agent/kernel/source_ports.h"

/* Linux's default range. */
#define LOW 32768
#define N_PORTS 28232

static void add(
	struct port_sample *s, uint8_t client, uint16_t vip_port, size_t port, size_t closed_s)
{
	*ARRAY_ADD(s->entries, s->n) =
		(struct port_entry){{{AF_INET, {172, 17, 0, client}}, (uint16_t)port},
			{{AF_INET, {1, 2, 3, 4}}, vip_port}, closed_s > 0, (unsigned int)closed_s};
	s->n_all = s->n_read = s->n;
}

/* Adds `n` connections of the last minute as Linux would: all over the range, and at the even ports first. */
static void add_as_linux(
	struct port_sample *s, uint8_t client, uint16_t vip_port, size_t n_ports, size_t n)
{
	const size_t half = n_ports / 2;

	for (size_t i = 0; i < n; i++)
		add(s, client, vip_port, LOW + i * 7 % half * 2 + i / half, 59 - i * 59 / n);
}

/* Leaves about one in `n` entries, by a hash of the port. */
static void thin_out(struct port_sample *s, uint32_t n)
{
	size_t kept = 0;

	for (size_t i = 0; i < s->n; i++)
		if ((s->entries[i].client.port * 2654435761U >> 16) % n == 0)
			s->entries[kept++] = s->entries[i];
	s->n = s->n_read = kept;
}

/* Frees the sample. Returns how many clients are short of ports; `ret` gets the first. */
static size_t judge(struct port_sample *s, struct short_client *ret)
{
	struct short_clients found = short_clients_find(s, SOURCE_PORTS_SHORT_PERCENT);

	*ret = found.n ? found.list[0] : (struct short_client){0};
	free(found.list);
	free(s->entries);
	*s = (struct port_sample){0};
	return found.n;
}

static void test_lines(void **state)
{
	static const char *const others[] = {
		"Pro FromIP   FPrt ToIP     TPrt DestIP   DPrt State       Expires PEName PEData\n",
		"TCP 0A00000B 9C40 01020304 0050 0A00000C 1B58 CLOSE             9\n",
		"TCP 0A00000B 0000 01020304 0050 0A00000C 1B58 ASSURED       61419\n",
		"UDP 0A00000B 9C40 01020304 0050 0A00000C 1B58 UDP             299\n",
		"TCP 0A00000B 9C40 01020304 0050 0A00000C 1B58 TIME_WAIT",
	};
	struct port_entry e;

	assert_true(port_entry_parse_line(
		"TCP 0A00000B 9C40 01020304 0050 0A00000C 1B58 TIME_WAIT       100\n", &e));
	assert_true(e.is_closed && e.closed_s == 20 && e.client.port == 40000 && e.vip.port == 80);
	assert_true(port_entry_parse_line(
		"TCP fd00::2 9C40 fd01::1 0050 fd00::3 1B58 ESTABLISHED      30\n", &e));
	assert_true(!e.is_closed && e.closed_s == 0 && e.client.address.family == AF_INET6);
	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		assert_false(port_entry_parse_line(others[i], &e));
}

static void test_the_range_is_inferred(void **state)
{
	static const size_t ranges[] = {1000, N_PORTS};
	struct port_sample s = {0};
	struct short_client c;

	for (size_t i = 0; i < ARRAY_SIZE(ranges); i++) {
		add_as_linux(&s, 2, 80, ranges[i], ranges[i] * 3 / 4);
		assert_int_equal(judge(&s, &c), 0);
		add_as_linux(&s, 2, 80, ranges[i], ranges[i] * 9 / 10);
		assert_int_equal(judge(&s, &c), 1);
		assert_in_range(c.n_ports, ranges[i] - 1, ranges[i]);
		assert_int_equal(c.n_closed, ranges[i] * 9 / 10);
	}
}

static void test_a_sample_is_enough(void **state)
{
	struct port_sample s = {0};
	struct short_client c;

	add_as_linux(&s, 2, 80, N_PORTS, N_PORTS);
	add_as_linux(&s, 3, 80, N_PORTS, N_PORTS / 2);
	thin_out(&s, 100);
	assert_int_equal(judge(&s, &c), 1);
	assert_int_equal(c.address.bytes[3], 2);
	assert_in_range(c.n_taken, N_PORTS * 9 / 10, N_PORTS);

	add_as_linux(&s, 2, 80, N_PORTS, N_PORTS);
	thin_out(&s, 1000);
	assert_int_equal(judge(&s, &c), 0);
}

static void test_each_vip_has_its_own_ports(void **state)
{
	struct port_sample s = {0};
	struct short_client c;

	add_as_linux(&s, 2, 80, 1000, 500);
	add_as_linux(&s, 2, 81, 1000, 500);
	assert_int_equal(judge(&s, &c), 0);
	add_as_linux(&s, 2, 80, 1000, 1000);
	add_as_linux(&s, 2, 81, 1000, 1000);
	add_as_linux(&s, 3, 81, 1000, 1000);
	assert_int_equal(judge(&s, &c), 2);
}

static void test_ports_are_free_after_a_minute(void **state)
{
	struct port_sample s = {0};
	struct short_client c;

	add_as_linux(&s, 2, 80, 1000, 1000);
	for (size_t i = 0; i < s.n; i++)
		s.entries[i].closed_s += 30;
	assert_int_equal(judge(&s, &c), 0);
}

static void test_a_system_that_counts_its_ports_up(void **state)
{
	struct port_sample s = {0};
	struct short_client c;

	for (size_t i = 0; i < 3000; i++)
		add(&s, 2, 80, 49152 + i, 59 - i / 60);
	assert_int_equal(judge(&s, &c), 0);
	for (size_t i = 0; i < 3000; i++)
		add(&s, 2, 80, 49152 + i, 0);
	assert_int_equal(judge(&s, &c), 0);
	for (size_t i = 0; i < 16384; i++)
		add(&s, 2, 80, 49152 + i, 0);
	assert_int_equal(judge(&s, &c), 1);
	assert_int_equal(c.n_closed, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_lines),
		cmocka_unit_test(test_the_range_is_inferred),
		cmocka_unit_test(test_a_sample_is_enough),
		cmocka_unit_test(test_each_vip_has_its_own_ports),
		cmocka_unit_test(test_ports_are_free_after_a_minute),
		cmocka_unit_test(test_a_system_that_counts_its_ports_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
