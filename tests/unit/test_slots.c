/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Plans are carried out on a HAProxy of paper, which refuses what would hurt a connection. */
#include "agent/ingress/haproxy/slots.h"

#include "agent/base/util.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/lib/seed.h"

#define GROUP "p.b/service1"

static struct slot task(unsigned int i, enum slot_state state)
{
	return (struct slot){.address = {.family = AF_INET, .bytes = {10, 0, 0, (uint8_t)i}},
		.port = (uint16_t)(31000 + i),
		.state = state};
}

/* ---- HAProxy ---- */

static struct slot *slot_named(struct slots *haproxy, const char *name)
{
	AUTO_FREE char *group = xstrdup(name);
	char *dash = strrchr(group, '-');
	struct slot_group *g;

	*dash = '\0';
	g = slots_find(haproxy, group);
	assert_non_null(g);
	assert_in_range(atoi(dash + 1), 1, g->n);
	return &g->slots[atoi(dash + 1) - 1];
}

static void obey(struct slots *haproxy, const char *command)
{
	char name[100], word[100], value[100];
	unsigned int port;
	struct slot *slot;

	assert_true(sscanf(command, "set server %99s %99s %99s port %u", name, word, value,
			    &port) >= 3);
	slot = slot_named(haproxy, name);
	if (strcmp(word, "addr") == 0) {
		assert_int_equal(slot->state, SLOT_OFF);
		assert_int_equal(slot->n_connections, 0);
		assert_int_equal(ip_addr_parse(value, &slot->address), 0);
		slot->port = (uint16_t)port;
		return;
	}
	assert_string_equal(word, "state");
	slot->state = strcmp(value, "ready") == 0   ? SLOT_READY
		      : strcmp(value, "drain") == 0 ? SLOT_DRAINS
						    : SLOT_OFF;
}

/* Plans and obeys. Returns how many tasks have no slot. */
static size_t follow(struct slots *haproxy, const struct slots *wanted)
{
	struct slots *after;
	char *commands, *rest, *line;
	size_t n_missing = slots_plan(haproxy, wanted, &after, &commands);

	rest = commands;
	while ((line = strsep(&rest, "\n")) && *line)
		obey(haproxy, line);
	for (size_t i = 0; i < after->n; i++)
		assert_memory_equal(after->groups[i].slots, haproxy->groups[i].slots,
			after->groups[i].n * sizeof(struct slot));
	free(commands);
	slots_free(after);
	return n_missing;
}

static void assert_commands(
	const struct slots *haproxy, const struct slots *wanted, const char *expected)
{
	struct slots *after;
	AUTO_FREE char *commands = NULL;

	slots_plan(haproxy, wanted, &after, &commands);
	assert_string_equal(commands, expected);
	slots_free(after);
}

static void assert_serves(const struct slots *haproxy, const struct slots *wanted)
{
	const struct slot_group *have = &haproxy->groups[0], *want = &wanted->groups[0];
	size_t n_used = 0;

	for (size_t i = 0; i < want->n; i++) {
		const struct slot *slot = slot_group_find(have, &want->slots[i]);

		assert_non_null(slot);
		assert_int_equal(slot->state, want->slots[i].state);
	}
	for (size_t i = 0; i < have->n; i++)
		n_used += have->slots[i].state != SLOT_OFF;
	assert_int_equal(n_used, want->n);
}

/* ---- plans ---- */

static struct slots *wish(unsigned int tasks, unsigned int draining)
{
	struct slots *s = slots_new();
	struct slot_group *g = slots_add_group(s, GROUP);

	for (unsigned int i = 0; i < 32; i++)
		if (tasks >> i & 1) {
			struct slot slot = task(i, draining >> i & 1 ? SLOT_DRAINS : SLOT_READY);

			slot_group_add(g, &slot);
		}
	return s;
}

/* Tasks come, drain and go, and connections stay in slots that are off. */
static void test_random_changes(void **state)
{
	struct slots *none = wish(0, 0), *haproxy = slots_lay_out(none, NULL);
	size_t n_reloads = 0, n_steps = 2000;

	srandom(test_seed(1));
	for (size_t step = 0; step < n_steps; step++) {
		unsigned int tasks = (unsigned int)(random() & random() & 0xffffff);
		struct slots *wanted = wish(tasks, (unsigned int)(random() & random()));

		if (follow(haproxy, wanted) > 0) {
			slots_free(haproxy);
			haproxy = slots_lay_out(wanted, NULL);
			n_reloads++;
		}
		assert_serves(haproxy, wanted);
		assert_int_equal(follow(haproxy, wanted), 0);
		for (size_t i = 0; i < haproxy->groups[0].n; i++)
			haproxy->groups[0].slots[i].n_connections = random() % 4 == 0;
		slots_free(wanted);
	}
	assert_in_range(n_reloads, 1, n_steps / 4);
	slots_free(none);
	slots_free(haproxy);
}

/* The new task is there before the old one goes. */
static void test_order(void **state)
{
	struct slots *old = wish(1 << 1, 0), *new = wish(1 << 2, 0),
		     *haproxy = slots_lay_out(old, NULL);

	assert_commands(haproxy, new,
		"set server p.b/service1-2 addr 10.0.0.2 port 31002\n"
		"set server p.b/service1-2 state ready\n"
		"set server p.b/service1-1 state maint\n");
	slots_free(old);
	slots_free(new);
	slots_free(haproxy);
}

/* There are never two. Whoever has had the slot of the next one loses its connections before they could pass for that one's. */
static void test_order_of_primaries(void **state)
{
	struct slots *old = wish(1 << 1, 0), *new = wish(1 << 2, 0),
		     *haproxy = slots_lay_out(old, NULL);

	new->groups[0].primary = true;
	assert_commands(haproxy, new,
		"disable server p.b/service1-1\n"
		"shutdown sessions server p.b/service1-1\n"
		"set server p.b/service1-1 addr 10.0.0.2 port 31002\n"
		"set server p.b/service1-1 state ready\n");
	slots_free(old);
	slots_free(new);
	slots_free(haproxy);
}

static void test_number_of_slots(void **state)
{
	static const size_t sizes[][2] = {
		{0, 4}, {3, 4}, {4, 8}, {6, 8}, {7, 16}, {12, 16}, {13, 32}};

	for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
		struct slots *wanted = wish((1U << sizes[i][0]) - 1, 0),
			     *laid_out = slots_lay_out(wanted, NULL);

		assert_int_equal(laid_out->groups[0].n, sizes[i][1]);
		slots_free(laid_out);
		slots_free(wanted);
	}
}

static void test_slots_stay(void **state)
{
	struct slots *many = wish(0xfff, 0), *few = wish(1, 0), *none = slots_new(),
		     *have = slots_lay_out(many, NULL), *with_few = slots_lay_out(few, have),
		     *with_none = slots_lay_out(none, have);

	assert_int_equal(with_few->groups[0].n, 16);
	assert_int_equal(with_none->groups[0].n, 16);
	slots_free(many);
	slots_free(few);
	slots_free(none);
	slots_free(have);
	slots_free(with_few);
	slots_free(with_none);
}

/* A pool that HAProxy does not have yet needs a reload; one that is gone is switched off. */
static void test_groups(void **state)
{
	struct slots *none = slots_new(), *one = wish(1, 0), *haproxy = slots_lay_out(one, NULL);

	/* No pool that runs has this group, so a reload would not help. */
	assert_int_equal(follow(none, one), 0);
	assert_commands(haproxy, none, "set server p.b/service1-1 state maint\n");
	slots_free(none);
	slots_free(one);
	slots_free(haproxy);
}

/* `shares` and `weights` have three tasks, and `weights` also a free slot. The first task keeps a tenth of its weight. */
static void check_slow_task(const uint8_t shares[3], const unsigned int weights[4])
{
	struct slots *want = slots_new(), *have;
	struct slot_group *g = slots_add_group(want, GROUP);
	AUTO_FREE char *commands = NULL;

	for (unsigned int i = 0; i < 3; i++) {
		struct slot t = task(i + 1, SLOT_READY);

		t.share = shares[i];
		t.slow_factor = i == 0 ? 0.1F : 0;
		slot_group_add(g, &t);
	}
	have = slots_lay_out(want, NULL);
	for (size_t i = 0; i < 4; i++)
		have->groups[0].slots[i].weight = have->groups[0].slots[i].configured_weight = 1;
	commands = slots_plan_weights(have, want);
	for (size_t i = 0; i < 4; i++) {
		AUTO_FREE char *line = xasprintf("set server " GROUP "-%zu weight %u\n", i + 1, weights[i]);

		assert_non_null(strstr(commands, line));
		have->groups[0].slots[i].weight = (uint16_t)weights[i];
	}
	have->groups[0].slots[2].weight = 0;
	free(commands);
	commands = slots_plan_weights(have, want);
	assert_int_equal(*commands != '\0', shares[2] > 0);
	g->slots[0].slow_factor = 0;
	free(commands);
	commands = slots_plan_weights(have, want);
	assert_non_null(strstr(commands, GROUP "-1 weight "));
	assert_non_null(strstr(commands, GROUP "-4 weight 1\n"));
	slots_free(have);
	slots_free(want);
}

static void test_a_slow_task_scales_its_group(void **state)
{
	check_slow_task((uint8_t[]){0, 0, 0}, (unsigned int[]){25, 256, 256, 256});
	check_slow_task((uint8_t[]){45, 45, 1}, (unsigned int[]){22, 225, 5, 5});
	check_slow_task((uint8_t[]){100, 50, 50}, (unsigned int[]){20, 100, 100, 2});
}

/* ---- answers of HAProxy 2.6 ---- */

#define STATE_HEAD "1\n# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state ...\n"
#define CONN_HEAD "# bkname/svname bkid/svid addr port - purge_delay used_cur used_max ...\n"

static void test_answers(void **state)
{
	struct slots *s = slots_parse(STATE_HEAD
		"3 p.b 1 service1-1 10.0.0.5 2 0 1 1 4 8 2 0 6 0 0 0 - 31000 - 0 0 - - 0\n"
		"3 p.b 2 service1-2 fd01::5 2 4 1 1 4 1 0 2 6 0 0 0 - 80 - 0 0 - - 0\n"
		"3 p.b 3 service1-3 10.0.0.6 2 8 1 1 4 1 0 0 14 0 0 0 - 80 - 0 0 - - 0\n"
		"3 p.b 4 service1-4 0.0.0.0 0 5 1 1 4 1 0 0 14 0 0 0 - 1 - 0 0 - - 0\n"
		"3 p.b 5 address2 - 0 37 1 1 4 1 0 0 14 0 0 0 redis 6379 - 0 0 - - 0\n\n",
		CONN_HEAD "p.b/service1-1 3/1 10.0.0.5 31000 - 5000 7 9 1 0 0 -1 0 0 0\n"
			  "p.b/address2 3/5 - 6379 - 5000 0 0 0 0 0 -1 0 0 0\n\n");
	const enum slot_state states[] = {SLOT_READY, SLOT_READY, SLOT_DRAINS, SLOT_OFF};
	char endpoint[ENDPOINT_STRLEN];

	assert_non_null(s);
	assert_int_equal(s->n, 1);
	assert_string_equal(s->groups[0].name, GROUP);
	assert_int_equal(s->groups[0].n, 4);
	for (size_t i = 0; i < 4; i++)
		assert_int_equal(s->groups[0].slots[i].state, states[i]);
	assert_int_equal(s->groups[0].slots[0].n_connections, 7);
	assert_string_equal(endpoint_format(&s->groups[0].slots[1].address,
				    s->groups[0].slots[1].port, endpoint),
		"[fd01::5]:80");
	slots_free(s);
	assert_null(slots_parse("Permission denied\n", CONN_HEAD));
	assert_null(slots_parse(STATE_HEAD "3 p.b 1\n", CONN_HEAD));
	assert_null(slots_parse(STATE_HEAD, "Unknown command\n"));
}

static void test_raw_servers(void **state)
{
	struct slots *s = slots_parse(STATE_HEAD
		"3 p.b 1 service1-1 10.0.0.5 2 0 1 1 4 6 3 2 6 0 0 0 - 80 - 0 0 - - 0\n"
		"3 p.b 2 address2 10.0.0.5 2 0 1 1 4 6 3 2 6 0 0 0 - 80 - 0 0 - - 0\n"
		"3 p.b 3 passes 10.0.0.6 2 0 1 1 4 15 3 2 6 0 0 0 - 80 - 0 0 - - 0\n"
		"3 p.b 4 failed-once 10.0.0.7 2 0 1 1 4 7 2 1 6 0 0 0 - 80 - 0 0 - - 0\n"
		"3 p.b 5 no-check 10.0.0.8 2 0 1 1 4 1 0 2 0 0 0 0 - 80 - 0 0 - - 0\n"
		"3 p.b 6 down 10.0.0.9 0 0 1 1 4 8 2 0 6 0 0 0 - 80 - 0 0 - - 0\n"
		"3 p.b 7 drains 10.0.0.9 2 8 1 1 4 6 3 2 6 0 0 0 - 80 - 0 0 - - 0\n"
		"3 p.b 8 no-weight 10.0.0.9 2 0 0 0 4 6 3 2 6 0 0 0 - 80 - 0 0 - - 0\n\n",
		CONN_HEAD);

	assert_int_equal(s->n_raw, 3);
	for (size_t i = 0; i < 3; i++) {
		assert_string_equal(s->raw[i].backend, "p.b");
		assert_int_equal(s->raw[i].address.bytes[3], 6 + i);
		assert_int_equal(s->raw[i].has_passed, i == 0);
	}
	slots_free(s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_random_changes),
		cmocka_unit_test(test_order),
		cmocka_unit_test(test_order_of_primaries),
		cmocka_unit_test(test_number_of_slots),
		cmocka_unit_test(test_slots_stay),
		cmocka_unit_test(test_groups),
		cmocka_unit_test(test_a_slow_task_scales_its_group),
		cmocka_unit_test(test_answers),
		cmocka_unit_test(test_raw_servers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
