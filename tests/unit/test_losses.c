/* SPDX-License-Identifier: GPL-2.0-or-later */
/* The rule for crashed instances. A reading is a letter for each container that runs, and a capital for each that has
 * crashed. */
#include "agent/sources/services/losses.h"

#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "agent/base/array.h"

constexpr uint64_t SECOND = 1'000'000;

struct node_state {
	struct instances all;
	struct losses losses;
	uint64_t now;
	uint16_t n_starts; /* Each reading gives new ports. */
	const char *closed, *restarted;
};

static void node_state_done(struct node_state *n)
{
	instances_done(&n->all);
	losses_done(&n->losses);
}

/* Takes a reading a second later, and expects what the node tells: a capital for a crashed container, and "!" after one
 * that keeps crashing. "x" serves another VIP. */
static void read_at(struct node_state *n, const char *reading, const char *expected, int line)
{
	CLEANUP(offered_done) struct offered_list l = {}, told = {};
	struct instances gone;
	char text[32] = "";

	n->now += SECOND;
	for (const char *c = reading; *c; c++) {
		AUTO_FREE char *origin = xasprintf("container %c (started %u)", *c, ++n->n_starts);
		struct offered o = {{*c}, "web:80", n->n_starts, IPPROTO_TCP,
			.state = OFFERED_PASSES, .owner = (char *)"docker", .origin = origin,
			.follows_crash = strchr(str_or(n->restarted, ""), *c)};

		o.vip[0] = *c == 'x' ? 'x' : 'w';
		if (islower(*c))
			assert_true(offered_add_copy(&l, &o));
		else
			*ARRAY_ADD(l.endings, l.n_endings) =
				(struct ending){{(char)tolower(*c)}, {RUN_CRASHED}};
	}
	gone = instances_read(&n->all, &l, true);
	instances_done(&gone);
	EACH_INSTANCE (in, &n->all)
		(void)instances_deliver(
			in, (struct instance_event){ON_PORTS,
				    .ports = {{strstr(str_or(n->closed, ""), in->wanted.name)
						       ? SEEN_CLOSED
						       : SEEN_OPEN}}});
	(void)losses_follow(&n->losses, &n->all, n->now);
	instances_tell(&n->all, &told);
	for (const struct offered *o = told.list; o && o < told.list + told.n; o++)
		sprintf(strchr(text, 0), "%c%s",
			o->state == OFFERED_CRASHED ? toupper(*o->name) : *o->name,
			o->crash == CRASH_LOOPS ? "!" : "");
	if (strcmp(text, expected) != 0)
		fail_msg("line %d: %s, and not %s", line, text, expected);
}
#define READ(reading, expected) read_at(&n, reading, expected, __LINE__)
#define NODE CLEANUP(node_state_done) struct node_state n = {.now = 1000 * SECOND}

static void restart_vipd(struct node_state *n)
{
	AUTO_FREE char *text = nullptr;
	size_t size;
	FILE *f = xopen_memstream(&text, &size);

	fputs("boot 1\n", f);
	losses_to_state(&n->losses, f);
	fclose(f);
	losses_done(&n->losses);
	losses_from_state(&n->losses, text);
	(void)losses_follow(&n->losses, &n->all, 0);
}

static void test_one_new_instance_that_works_replaces_one(void **state)
{
	NODE;

	READ("abc", "abc");
	READ("aBC", "aBC");
	READ("axBC", "axBC");
	n.closed = "d";
	READ("adBC", "adBC");
	n.closed = "";
	READ("adBC", "adC");
	restart_vipd(&n);
	READ("adBC", "adC");
	READ("adeBC", "ade");
}

static void test_an_instance_from_before_the_crash_replaces_none(void **state)
{
	NODE;

	n.closed = "c";
	READ("abcd", "abcd");
	READ("abcD", "abcD");
	n.closed = "";
	READ("aBcD", "acBD");
	READ("BD", "BD"); /* a and c restart, or the host does */
	restart_vipd(&n);
	READ("acBD", "acBD");
	READ("acdB", "acdB");
	READ("acd", "acd");
}

static void test_the_release_before_replaces_a_crashed_one(void **state)
{
	NODE;

	READ("bx", "bx");
	READ("bX", "bX");
	READ("gX", "gX");
	READ("GX", "GX");
	READ("bGX", "bX");
	READ("BX", "BX");
	READ("gBX", "gX");
}

static void test_a_second_crash_counts_for_a_minute_of_running(void **state)
{
	NODE;

	READ("a", "a");
	READ("A", "A");
	READ("a", "a");
	n.now += LOSSES_CALM;
	READ("A", "A");
	READ("a", "a");
	READ("A", "A!");
	n.now += LOSSES_CALM;
	READ("a", "a!");
	assert_int_equal(losses_next(&n.losses), n.now + LOSSES_CALM);
	restart_vipd(&n);
	n.now += LOSSES_CALM - 2 * SECOND;
	READ("a", "a!");
	READ("a", "a");
	assert_int_equal(losses_next(&n.losses), 0);
}

static void test_a_crash_counts_once_however_it_is_learnt(void **state)
{
	NODE;

	READ("a", "a");
	READ("A", "A");
	n.n_starts -= 2; /* Docker's details are still those of the run that has crashed. */
	READ("a", "a");
	n.restarted = "a";
	READ("a", "a");
	n.n_starts--;
	READ("a", "a");
	READ("a", "a!");
}

static void test_ended_instances_are_forgotten(void **state)
{
	NODE;

	READ("ab", "ab");
	READ("B", "B");
	READ("", "");
	assert_int_equal(n.losses.n, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_one_new_instance_that_works_replaces_one),
		cmocka_unit_test(test_an_instance_from_before_the_crash_replaces_none),
		cmocka_unit_test(test_the_release_before_replaces_a_crashed_one),
		cmocka_unit_test(test_a_second_crash_counts_for_a_minute_of_running),
		cmocka_unit_test(test_a_crash_counts_once_however_it_is_learnt),
		cmocka_unit_test(test_ended_instances_are_forgotten),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
