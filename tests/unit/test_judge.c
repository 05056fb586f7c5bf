/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Which backends of a VIP get new connections. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/readiness/judge.h"

#define N 4

struct court {
	struct vip_backend backends[N];
	struct evidence evidence[N];
	struct judge_options options;
	struct judgement *j;
};

static int setup(void **state)
{
	struct court *c = xcalloc(1, sizeof(*c));

	for (size_t i = 0; i < N; i++)
		c->backends[i].weight = 1;
	*state = c;
	return 0;
}

static int teardown(void **state)
{
	struct court *c = *state;

	free(c->j);
	free(c);
	return 0;
}

/* Judges as many backends as `weights` has digits. */
static void expect(struct court *c, const char *weights)
{
	const struct vip vip = {.n_backends = strlen(weights), .backends = c->backends};
	char got[N + 1] = "";

	free(c->j);
	c->j = judge_vip(&vip, c->evidence, &c->options);
	for (size_t i = 0; i < vip.n_backends; i++) {
		const struct ruling *r = &c->j->backends[i];

		got[i] = (char)('0' + r->weight);
		assert_int_equal(r->weight == 0, r->reasons != 0);
		assert_int_equal(r->reasons & r->waived, 0);
	}
	assert_string_equal(got, weights);
}

static void test_a_backend_has_all_its_reasons(void **state)
{
	struct court *c = *state;

	c->backends[0].weight = 0;
	c->evidence[0] =
		(struct evidence){.health = HEALTH_DOWN, .port = PORT_STOPPED, .drained = 5};
	c->evidence[1].health = HEALTH_CONFIRMED;
	c->backends[2].refused = REFUSAL_OTHER_FRAMEWORK;
	expect(c, "0001");
	assert_int_equal(c->j->backends[0].reasons,
		REASON_TASK | REASON_HOST_DOWN | REASON_STOPPED | REASON_DRAINED);
	assert_int_equal(c->j->backends[1].reasons, REASON_HOST_DEAD);
	assert_int_equal(c->j->backends[2].reasons, REASON_REFUSED);
	assert_false(c->j->all_down || c->j->silent);
}

static void test_if_all_hosts_are_down_none_is(void **state)
{
	struct court *c = *state;

	c->evidence[0].health = HEALTH_DOWN;
	c->evidence[1] = (struct evidence){.health = HEALTH_CONFIRMED, .port = PORT_STOPPED};
	c->backends[2].refused = REFUSAL_OTHER_FRAMEWORK;
	expect(c, "100");
	assert_true(c->j->all_down);
	assert_int_equal(c->j->backends[0].waived, REASON_HOST_DOWN);
	assert_int_equal(c->j->backends[1].reasons, REASON_STOPPED | REASON_HOST_DEAD);
	expect(c, "");
	assert_false(c->j->all_down);
}

static void test_only_the_readiest_get_connections(void **state)
{
	struct court *c = *state;

	c->evidence[0].port = PORT_NOT_YET;
	c->evidence[1].drained = 5;
	c->evidence[2].port = PORT_FULL;
	expect(c, "0001");
	expect(c, "001");
	expect(c, "01");
	assert_int_equal(c->j->backends[1].waived, REASON_DRAINED);
	assert_false(c->j->silent);
	expect(c, "1");
	assert_true(c->j->silent);
	c->evidence[1] = (struct evidence){.port = PORT_UNHEALTHY};
	expect(c, "01");
	assert_false(c->j->silent);
}

static void test_an_open_port_that_awaits_its_check_is_the_last_resort(void **state)
{
	struct court *c = *state;

	c->evidence[0].port = PORT_STOPPED;
	c->evidence[1] = (struct evidence){.port = PORT_AWAITED, .open = true, .drained = 5};
	c->evidence[2] = (struct evidence){.port = PORT_AWAITED, .open = true};
	c->evidence[3].drained = 5;
	expect(c, "01");
	expect(c, "001");
	expect(c, "0001");
}

static void test_the_last_drain_gives_way_unless_it_is_forced(void **state)
{
	struct court *c = *state;

	c->evidence[0].drained = 5;
	c->evidence[1].drained = 6;
	expect(c, "01");
	c->evidence[1].forced = true;
	expect(c, "00");
	c->evidence[0].port = PORT_STOPPED;
	expect(c, "0");
}

static void test_ports_can_be_ignored(void **state)
{
	struct court *c = *state;

	c->options.ports_ignored = true;
	c->evidence[0].port = PORT_STOPPED;
	c->evidence[1].drained = 5;
	expect(c, "101");
	assert_int_equal(c->j->backends[0].waived, REASON_STOPPED);
}

static void test_a_failing_backend_leaves_only_for_a_better_one(void **state)
{
	static const struct {
		enum conduct own, other;
		const char *weights;
		uint32_t waived;
	} cases[] = {
		{CONDUCT_UNANSWERED, CONDUCT_ANSWERS, "01"},
		{CONDUCT_UNANSWERED, CONDUCT_DOUBTFUL, "11", REASON_UNANSWERED},
		{CONDUCT_UNANSWERED, CONDUCT_UNANSWERED, "11", REASON_UNANSWERED},
		{CONDUCT_MUTE, CONDUCT_ANSWERS, "01"},
		{CONDUCT_MUTE, CONDUCT_UNKNOWN, "11"},
		{CONDUCT_RESETS, CONDUCT_ANSWERS, "01"},
		{CONDUCT_RESETS, CONDUCT_RESETS, "11"},
		{CONDUCT_STUCK, CONDUCT_UNKNOWN, "01"},
		{CONDUCT_STUCK, CONDUCT_DOUBTFUL, "11", REASON_QUEUE_STUCK},
	};
	struct court *c = *state;

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		c->evidence[0].conduct = cases[i].own;
		c->evidence[1].conduct = cases[i].other;
		expect(c, cases[i].weights);
		assert_int_equal(c->j->backends[0].waived, cases[i].waived);
	}
	c->evidence[0].conduct = CONDUCT_UNANSWERED;
	c->evidence[1] = (struct evidence){.conduct = CONDUCT_ANSWERS, .drained = 5};
	expect(c, "10");
	c->evidence[1] =
		(struct evidence){.conduct = CONDUCT_ANSWERS, .unreachable = true, .unsure = true};
	expect(c, "11");
	c->evidence[1].unsure = false;
	expect(c, "10");
}

static void test_at_most_half_leave(void **state)
{
	struct court *c = *state;

	c->evidence[0].conduct = CONDUCT_ANSWERS;
	c->evidence[1].unreachable = true;
	c->evidence[2].conduct = CONDUCT_STUCK;
	c->evidence[3].conduct = CONDUCT_UNANSWERED;
	expect(c, "1001");
	assert_int_equal(c->j->backends[3].waived, REASON_UNANSWERED);
	expect(c, "101");
	c->evidence[1].port = PORT_STOPPED;
	expect(c, "1001");
}

static void test_all_leave_that_lie_beyond_a_split(void **state)
{
	struct court *c = *state;

	for (size_t i = 1; i < 4; i++)
		c->evidence[i].unreachable = true;
	expect(c, "1001");
	for (size_t i = 1; i < 4; i++)
		c->evidence[i].split = true;
	expect(c, "1000");
	c->evidence[0] = c->evidence[1];
	expect(c, "1111");
}

static void test_failures_can_be_reported_only_or_ignored(void **state)
{
	struct court *c = *state;

	c->evidence[0].unreachable = true;
	expect(c, "01");
	c->options.eject = EJECT_REPORT;
	expect(c, "11");
	assert_int_equal(c->j->backends[0].waived, REASON_UNREACHABLE);
	c->options.eject = EJECT_NO;
	expect(c, "11");
	assert_int_equal(c->j->backends[0].waived, 0);
}

static void test_failures_call_a_backup_and_depose_no_primary(void **state)
{
	struct court *c = *state;

	c->backends[1].options = &(struct backend_options){.backup = true};
	expect(c, "10");
	c->evidence[0].unreachable = true;
	expect(c, "01");
	c->options.eject = EJECT_REPORT;
	expect(c, "10");
	c->options.eject = EJECT_YES;
	c->backends[0].options = &(struct backend_options){.primary = true};
	c->backends[1].options = NULL;
	c->evidence[0].role = ROLE_PRIMARY;
	expect(c, "10");
}

static const struct backend_options backup = {.backup = true}, sticky = {.affinity = true};

static const struct evidence weak[] = {
	{.conduct = CONDUCT_UNANSWERED},
	{.conduct = CONDUCT_MUTE},
	{.conduct = CONDUCT_RESETS},
	{.conduct = CONDUCT_STUCK},
	{.port = PORT_FULL},
	{.unclear = true},
	{.port = PORT_FULL, .conduct = CONDUCT_STUCK, .unreachable = true, .unsure = true},
};

static const struct evidence strong[] = {
	{.conduct = CONDUCT_STUCK, .halted = true},
	{.port = PORT_FULL, .halted = true},
	{.unreachable = true},
	{.port = PORT_UNHEALTHY},
	{.port = PORT_STOPPED},
	{.health = HEALTH_DOWN},
	{.drained = 5},
};

/* Of two backends the second has these options, and answers. What is weak is reported all the same. */
static void expect_strong_evidence_only(
	struct court *c, const struct backend_options *options, const char *at_rest)
{
	c->backends[1].options = options;
	for (size_t i = 0; i < ARRAY_SIZE(weak) * 4; i++) {
		c->options = (struct judge_options){i % 4 == 3, i % 2 ? EJECT_REPORT : EJECT_YES};
		c->evidence[0] = weak[i / 4];
		c->evidence[1].conduct = CONDUCT_ANSWERS;
		expect(c, at_rest);
		assert_int_not_equal(c->j->backends[0].waived, 0);
	}
	c->options = (struct judge_options){0};
	for (size_t i = 0; i < ARRAY_SIZE(strong) * 3; i++) {
		c->evidence[0] = strong[i / 3];
		c->evidence[1].conduct = (enum conduct[]){
			CONDUCT_ANSWERS, CONDUCT_DOUBTFUL, CONDUCT_UNANSWERED}[i % 3];
		expect(c, "01");
	}
}

static void test_only_strong_evidence_wakes_a_backup(void **state)
{
	expect_strong_evidence_only(*state, &backup, "10");
}

static void test_only_strong_evidence_moves_a_sticky_client(void **state)
{
	expect_strong_evidence_only(*state, &sticky, "11");
}

static void test_an_unclear_check_gives_way_only_to_a_backend_beyond_doubt(void **state)
{
	const struct evidence doubts[] = {{.unclear = true}, {.conduct = CONDUCT_DOUBTFUL},
		{.conduct = CONDUCT_MUTE}, {.conduct = CONDUCT_STUCK}, {.port = PORT_FULL},
		{.unreachable = true, .unsure = true}, {.health = HEALTH_SILENT}, {.drained = 5}};
	struct court *c = *state;

	c->evidence[0] = (struct evidence){.unclear = true, .conduct = CONDUCT_ANSWERS};
	expect(c, "01");
	c->options.eject = EJECT_NO;
	expect(c, "11");
	assert_int_equal(c->j->backends[0].waived, 0);
	c->options.eject = EJECT_YES;
	for (size_t i = 0; i < ARRAY_SIZE(doubts); i++) {
		c->evidence[1] = doubts[i];
		expect(c, i < 2 ? "11" : "10");
	}
	/* One that fails comes first in the half that may leave. */
	c->evidence[1] = (struct evidence){.conduct = CONDUCT_RESETS};
	expect(c, "101");
	expect(c, "0011");
	c->evidence[1] = c->evidence[2] = c->evidence[0];
	expect(c, "0011");
}

static void test_unclear_checks_everywhere_leave_a_preference_alone(void **state)
{
	struct court *c = *state;

	c->backends[0].options = c->backends[1].options =
		&(struct backend_options){.prefer = PREFER_HOST};
	c->evidence[0] = c->evidence[1] = (struct evidence){.unclear = true};
	c->evidence[0].nearness = PREFER_HOST;
	expect(c, "10");
}

static void test_the_prospect_is_that_of_the_best_backend(void **state)
{
	const struct evidence makeshift[] = {{.drained = 5}, {.port = PORT_UNHEALTHY},
		{.health = HEALTH_DOWN}, {.health = HEALTH_SILENT}};
	struct court *c = *state;

	for (size_t i = 0; i < ARRAY_SIZE(makeshift); i++) {
		c->evidence[0] = makeshift[i];
		expect(c, "01");
		assert_int_equal(c->j->prospect, PROSPECT_GOOD);
		expect(c, "1");
		assert_int_equal(c->j->prospect, PROSPECT_MAKESHIFT);
	}
	c->backends[0].options = &sticky; /* its clients wait for a silent host */
	expect(c, "1");
	assert_int_equal(c->j->prospect, PROSPECT_GOOD);
	c->evidence[0] = (struct evidence){.port = PORT_AWAITED};
	expect(c, "1");
	assert_int_equal(c->j->prospect, PROSPECT_AWAITED);
}

static void test_a_backup_is_no_measure(void **state)
{
	struct court *c = *state;

	c->backends[2].options = c->backends[3].options = &backup;
	c->evidence[2].conduct = c->evidence[3].conduct = CONDUCT_ANSWERS;
	c->evidence[0].conduct = CONDUCT_UNANSWERED;
	c->evidence[1].conduct = CONDUCT_DOUBTFUL;
	expect(c, "1100");
	c->evidence[1].conduct = CONDUCT_ANSWERS;
	expect(c, "0100");
	c->evidence[0] = (struct evidence){.port = PORT_FULL};
	c->evidence[1].unreachable = true;
	expect(c, "1000");
	/* Once they have taken over, they have all connections, and are each other's measure. */
	c->evidence[0] = strong[0];
	expect(c, "001");
	c->evidence[2].conduct = CONDUCT_UNANSWERED;
	expect(c, "0001");
}

static void test_far_backends_are_equals(void **state)
{
	struct court *c = *state;
	struct backend_options near = {.prefer = PREFER_HOST};

	c->backends[0].options = c->backends[1].options = &near;
	c->evidence[1].conduct = CONDUCT_ANSWERS;
	for (size_t i = 0; i < ARRAY_SIZE(weak) * 2; i++) {
		near.affinity = i % 2;
		c->evidence[0] = weak[i / 2];
		c->evidence[0].nearness = PREFER_HOST;
		expect(c, near.affinity ? "10" : "01");
	}
}

static void test_strangers_count_only_if_another_backend_serves_them(void **state)
{
	struct court *c = *state;

	c->evidence[0] = (struct evidence){.conduct = CONDUCT_UNANSWERED, .strangers = true};
	c->evidence[1].conduct = CONDUCT_ANSWERS;
	expect(c, "01");
	c->evidence[1].strangers = true;
	expect(c, "11");
	c->evidence[0].strangers = false;
	expect(c, "01");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_a_backend_has_all_its_reasons),
		TEST(test_if_all_hosts_are_down_none_is),
		TEST(test_only_the_readiest_get_connections),
		TEST(test_an_open_port_that_awaits_its_check_is_the_last_resort),
		TEST(test_the_last_drain_gives_way_unless_it_is_forced),
		TEST(test_ports_can_be_ignored),
		TEST(test_a_failing_backend_leaves_only_for_a_better_one),
		TEST(test_at_most_half_leave),
		TEST(test_all_leave_that_lie_beyond_a_split),
		TEST(test_only_strong_evidence_wakes_a_backup),
		TEST(test_only_strong_evidence_moves_a_sticky_client),
		TEST(test_an_unclear_check_gives_way_only_to_a_backend_beyond_doubt),
		TEST(test_unclear_checks_everywhere_leave_a_preference_alone),
		TEST(test_the_prospect_is_that_of_the_best_backend),
		TEST(test_a_backup_is_no_measure),
		TEST(test_far_backends_are_equals),
		TEST(test_strangers_count_only_if_another_backend_serves_them),
		TEST(test_failures_call_a_backup_and_depose_no_primary),
		TEST(test_failures_can_be_reported_only_or_ignored),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
