/* SPDX-License-Identifier: GPL-2.0-or-later */
/* What the options of backends make of the judge's rulings. */
#include "agent/readiness/primaries.h"
#include "agent/readiness/roles.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define N 3

struct court {
	struct vip vip;
	struct vip_backend backends[N];
	struct backend_options options[N];
	struct evidence evidence[N];
	struct judge_options settings;
	struct primary_facts facts;
	struct judgement *j;
};

static int setup(void **state)
{
	struct court *c = xcalloc(1, sizeof(*c));

	c->vip = (struct vip){.n_backends = N, .backends = c->backends};
	for (size_t i = 0; i < N; i++)
		c->backends[i] = (struct vip_backend){.weight = 1, .options = &c->options[i]};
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

/* A character for each backend: its weight, or "x" if it loses its open connections too. */
static void expect(struct court *c, const char *wanted)
{
	char got[N + 1] = "";

	free(c->j);
	c->j = judge_vip(&c->vip, c->evidence, &c->settings);
	for (size_t i = 0; i < N; i++) {
		const struct ruling *r = &c->j->backends[i];

		got[i] = (char)(r->reasons & REASONS_CUT ? 'x' : '0' + r->weight);
		assert_int_equal(r->reasons & r->waived, 0);
	}
	assert_string_equal(got, wanted);
}

/* All have `primary`; the check passes of those with "p". */
static void set_primaries(struct court *c, const char *results)
{
	for (size_t i = 0; i < N; i++) {
		c->options[i].primary = true;
		c->backends[i].failing = results[i] != 'p';
		c->evidence[i].port = results[i] == 'p' ? PORT_LISTENING : PORT_UNHEALTHY;
	}
}

static void test_weights(void **state)
{
	struct court *c = *state;

	c->options[0].weight = 2;
	c->options[1].weight = 7;
	expect(c, "271");
	c->backends[1].weight = 0;
	expect(c, "201");
}

static void test_a_backup_rests_while_another_backend_works(void **state)
{
	struct court *c = *state;

	c->options[2].backup = true;
	expect(c, "110");
	c->evidence[0].health = HEALTH_DOWN;
	expect(c, "010");
	c->evidence[1].drained = 5;
	expect(c, "001");
	c->evidence[1] = (struct evidence){.port = PORT_STOPPED};
	expect(c, "001");
	c->settings.ports_ignored = true;
	expect(c, "011");
}

static void test_near_backends_are_preferred(void **state)
{
	struct court *c = *state;

	c->evidence[0].nearness = PREFER_HOST;
	c->evidence[1].nearness = PREFER_ZONE;
	for (size_t i = 0; i < N; i++)
		c->options[i].prefer = PREFER_HOST;
	expect(c, "100");
	c->options[0].backup = true;
	expect(c, "011");
	c->options[0].backup = false;
	c->options[2].prefer = PREFER_ZONE;
	expect(c, "110");
	assert_string_equal(vip_options_of(&c->vip).disputed, "prefer");
	c->evidence[0].port = c->evidence[1].port = PORT_STOPPED;
	expect(c, "001");
}

static void test_a_refused_backend_has_no_say(void **state)
{
	struct court *c = *state;

	c->options[0] = (struct backend_options){.primary = true, .affinity = true};
	c->backends[0].refused = REFUSAL_OTHER_FRAMEWORK;
	expect(c, "011");
	assert_false(c->j->sticky);
	assert_null(vip_options_of(&c->vip).disputed);
	c->options[1].affinity = true;
	expect(c, "011");
	assert_true(c->j->sticky);
}

static void test_clients_wait_for_a_silent_primary_that_has_no_successor(void **state)
{
	struct court *c = *state;

	set_primaries(c, "p--");
	expect(c, "1xx");
	assert_int_equal(c->j->backends[1].reasons, REASON_STANDBY);
	c->evidence[0].health = HEALTH_DOWN;
	expect(c, "100");
	assert_null(c->j->primary);
	c->evidence[0].health = HEALTH_CONFIRMED;
	expect(c, "100");
	c->evidence[1].health = c->evidence[2].health = HEALTH_DOWN;
	expect(c, "100");
	c->evidence[0].succeeded = true;
	expect(c, "x00");
	c->evidence[0] = (struct evidence){HEALTH_CONFIRMED, .drained = 5, .forced = true};
	expect(c, "x00");
}

static void test_only_equals_take_over_from_a_host_that_pauses(void **state)
{
	static const enum health doubts[] = {HEALTH_SILENT, HEALTH_HELD};
	struct court *c = *state;

	c->options[2].backup = true;
	for (size_t i = 0; i < ARRAY_SIZE(doubts); i++) {
		c->evidence[0] = (struct evidence){doubts[i]};
		c->evidence[1] = (struct evidence){0};
		expect(c, "010");
		c->evidence[1].drained = 5;
		expect(c, "100");
		c->evidence[1] = (struct evidence){doubts[i]};
		expect(c, "110");
		c->evidence[1] = (struct evidence){0};
		c->options[0].affinity = true;
		expect(c, "110");
		c->options[0].affinity = false;
	}
	c->evidence[0].health = c->evidence[1].health = HEALTH_DOWN;
	expect(c, "001");
}

static void test_a_primary_that_pauses_keeps_the_name(void **state)
{
	struct court *c = *state;

	set_primaries(c, "pp-");
	c->options[0].primary_status = (struct primary_status){.term = 1, .users = 4};
	c->evidence[0].health = HEALTH_SILENT;
	expect(c, "1xx");
	c->evidence[0].health = HEALTH_DOWN;
	expect(c, "x1x");
}

static void test_clients_wait_for_a_dead_host_while_the_others_refuse(void **state)
{
	struct court *c = *state;

	c->evidence[0].health = HEALTH_CONFIRMED;
	c->evidence[1].port = PORT_STOPPED;
	expect(c, "x01");
	c->evidence[2] = (struct evidence){.drained = 5, .forced = true};
	expect(c, "100");
	c->evidence[2] = (struct evidence){.port = PORT_STOPPED};
	expect(c, "100");
	assert_true(c->j->silent); /* so a name prefers its other address family */
	c->evidence[2] = (struct evidence){HEALTH_DOWN};
	expect(c, "x01");
}

static void test_a_host_that_shuts_down_is_the_last_choice(void **state)
{
	struct court *c = *state;

	c->evidence[0].port = PORT_STOPPED;
	c->evidence[1].drained = 5;
	c->evidence[2] = (struct evidence){.drained = 9, .leaving = true};
	expect(c, "010");
	c->evidence[1].port = PORT_STOPPED;
	expect(c, "001");
}

static void test_a_failed_check_alone_cuts_nothing(void **state)
{
	struct court *c = *state;

	set_primaries(c, "---");
	expect(c, "000");
	c->backends[0].weight = 0; /* as for a moment after its host was down */
	expect(c, "000");
	c->settings.ports_ignored = true;
	expect(c, "000");
	c->evidence[0].drained = 5;
	expect(c, "000");
	c->evidence[0].forced = true;
	expect(c, "x00");
	c->evidence[0] = (struct evidence){0};
	set_primaries(c, "-p-");
	expect(c, "x1x");
	set_primaries(c, "-pp");
	expect(c, "xxx");
}

static void test_a_primary_that_closes_its_port_may_finish(void **state)
{
	struct court *c = *state;

	set_primaries(c, "p--");
	c->evidence[0].port = PORT_STOPPED;
	expect(c, "000");
	set_primaries(c, "pp-");
	c->evidence[0].port = PORT_STOPPED;
	expect(c, "x1x");
}

static void test_the_only_primary_stays_in_small_troubles(void **state)
{
	struct court *c = *state;

	set_primaries(c, "p--");
	c->options[0].primary_status = (struct primary_status){1, 3, 0};
	c->options[0].shaky = true;
	c->evidence[0] = (struct evidence){.port = PORT_FULL, .drained = 5};
	expect(c, "1xx");
	c->evidence[0].forced = true;
	expect(c, "xxx");
}

/* Its check has not failed three times yet, when its successor dies. */
static void test_a_demoted_primary_does_not_return(void **state)
{
	struct court *c = *state;

	set_primaries(c, "pp-");
	c->options[0].shaky = true;
	c->evidence[1].health = HEALTH_DOWN;
	expect(c, "010");
	c->evidence[1].health = HEALTH_CONFIRMED;
	expect(c, "010");
	c->options[0].primary_status = (struct primary_status){1, 3, 0};
	c->options[1].primary_status = (struct primary_status){2, 3, 3};
	expect(c, "010");
}

static void test_a_backend_without_the_option_is_no_primary(void **state)
{
	struct court *c = *state;

	set_primaries(c, "-pp");
	c->options[2].primary = false;
	expect(c, "x1x");
	assert_false(c->j->contested);
	assert_string_equal(vip_options_of(&c->vip).disputed, "primary");
	/* The new file has reached only standbys so far. */
	set_primaries(c, "--p");
	c->options[2].primary = false;
	expect(c, "000");
}

static void test_two_primaries(void **state)
{
	struct court *c = *state;

	set_primaries(c, "pp-");
	expect(c, "xxx");
	assert_true(c->j->contested);
	c->options[0].primary_status = (struct primary_status){1, 5, 0};
	expect(c, "1xx");
	assert_true(c->j->contested);
	c->evidence[0].drained = 5;
	expect(c, "x1x");
	assert_false(c->j->contested);
	c->evidence[0].drained = 0;
	c->options[0].shaky = true;
	expect(c, "x1x");
	assert_false(c->j->contested);
}

/* What the node of backend `i` tells next, if it sees what the court has, and so many nodes. */
static void look(struct court *c, size_t i, uint32_t living)
{
	AUTO_FREE struct judgement *j = judge_vip(&c->vip, c->evidence, &c->settings);
	struct primary_status *told = &c->options[i].primary_status;

	*told = primaries_is_replaced(&c->vip, j, i, told, c->facts)
			? PRIMARY_REPLACED
			: primaries_status(&c->vip, j, i, told, living);
}

/* 0 is the primary of 6 nodes. Then they lose each other, and 1 is promoted. `left`: how many nodes 0 sees then; 0: it
 * stands still. */
static void part_and_meet(struct court *c, uint32_t left, uint32_t gone, const char *wanted)
{
	struct primary_status promoted;

	memset(c->options, 0, sizeof(c->options));
	set_primaries(c, "p--");
	look(c, 0, 6);
	set_primaries(c, "pp-");
	c->evidence[0].health = HEALTH_DOWN;
	look(c, 1, gone);
	promoted = c->options[1].primary_status;

	c->options[1].primary_status = (struct primary_status){0};
	c->evidence[0].health = HEALTH_UP;
	set_primaries(c, "p--");
	if (left)
		look(c, 0, left);

	c->options[1].primary_status = promoted;
	set_primaries(c, "pp-");
	expect(c, wanted);
	look(c, 0, 6);
	look(c, 1, 6);
	expect(c, wanted);
}

static void test_the_primary_of_most_nodes_keeps_the_vip(void **state)
{
	part_and_meet(*state, 1, 5, "x1x");
	part_and_meet(*state, 4, 2, "1xx");
	part_and_meet(*state, 3, 3, "xxx");
	part_and_meet(*state, 0, 5, "x1x");
}

/* The server closes its port, and comes back. */
static void restart(struct court *c, size_t i, const char *meanwhile, const char *after)
{
	for (int back = 0; back < 2; back++) {
		c->evidence[i].port = back ? PORT_LISTENING : PORT_STOPPED;
		for (size_t turn = 0; turn < 4; turn++)
			look(c, turn % 2, 6);
		expect(c, back ? after : meanwhile);
	}
}

static void test_a_replaced_primary_does_not_return(void **state)
{
	struct court *c = *state;
	char text[OPTIONS_TEXT_MAX];
	struct backend_options for_old_nodes;

	part_and_meet(c, 1, 5, "x1x");
	assert_true(c->j->doubled);
	restart(c, 1, "000", "x1x");
	restart(c, 0, "x1x", "x1x");
	restart(c, 1, "000", "x1x");

	options_format(&c->options[0], true, text);
	for_old_nodes = options_parse(text, strlen(text));
	assert_true(for_old_nodes.primary_status.replaced);
	for_old_nodes.primary_status = (struct primary_status){0};
	c->options[0] = for_old_nodes;
	c->evidence[1].port = PORT_STOPPED;
	expect(c, "000");

	/* Demoted, and promoted again. */
	part_and_meet(c, 1, 5, "x1x");
	set_primaries(c, "-p-");
	look(c, 0, 6);
	set_primaries(c, "pp-");
	restart(c, 1, "1xx", "1xx");

	part_and_meet(c, 1, 5, "x1x");
	c->facts.overruled = true;
	restart(c, 1, "1xx", "1xx");
}

static void test_the_primary_of_a_minority_is_replaced_after_a_while(void **state)
{
	struct court *c = *state;

	part_and_meet(c, 4, 2, "1xx");
	assert_false(c->options[1].primary_status.replaced);
	c->facts.lasting = true;
	look(c, 1, 6);
	restart(c, 0, "000", "1xx");
}

static void test_a_standby_may_be_promoted_first(void **state)
{
	struct court *c = *state;

	set_primaries(c, "p--");
	look(c, 0, 6);
	set_primaries(c, "pp-");
	c->facts.lasting = true;
	look(c, 1, 6);
	restart(c, 0, "x1x", "x1x");
}

static void test_a_stale_pass_does_not_win_against_a_fresh_one(void **state)
{
	struct court *c = *state;

	set_primaries(c, "p--");
	look(c, 0, 4);
	c->options[0].stale = true;
	expect(c, "1xx");
	set_primaries(c, "pp-");
	look(c, 1, 4);
	expect(c, "xxx");
	assert_true(c->j->contested);
	c->options[1].stale = true;
	expect(c, "1xx");
	/* Nor does it take the VIP from the primary. */
	c->options[0].stale = false;
	expect(c, "1xx");
}

static void test_a_standing_rival_waits_until_the_host_is_dead(void **state)
{
	struct court *c = *state;

	set_primaries(c, "pp-");
	c->options[0].primary_status =
		(struct primary_status){.term = 1, .users = 4, .rivalled = 1};
	c->evidence[0].health = HEALTH_DOWN;
	look(c, 1, 3);
	expect(c, "100");
	/* Its kernel answers before its vipd does. */
	c->evidence[0].health = HEALTH_UP;
	c->backends[0].weight = 0;
	c->backends[0].weight_reason = WEIGHT_NO_RESULT;
	look(c, 1, 4);
	expect(c, "000");
	c->backends[0].weight = 1;
	expect(c, "1xx");
	c->evidence[0].health = HEALTH_CONFIRMED;
	look(c, 1, 3);
	expect(c, "x1x");
	c->evidence[0].health = HEALTH_DOWN;
	expect(c, "x1x");

	set_primaries(c, "-p-");
	c->options[1].primary_status.rivalled = 1;
	look(c, 1, 3);
	assert_false(c->options[1].primary_status.rivalled);
}

static void test_a_drained_rival_does_not_stand_in(void **state)
{
	struct court *c = *state;

	set_primaries(c, "pp-");
	c->options[0].primary_status = (struct primary_status){.term = 1, .users = 4};
	c->options[1].primary_status.rivalled = 1;
	c->evidence[1].drained = 5;
	look(c, 1, 4);
	expect(c, "1xx");
	c->evidence[0].port = PORT_STOPPED;
	look(c, 0, 4);
	look(c, 1, 4);
	expect(c, "000");
	c->evidence[1].drained = 0;
	expect(c, "x1x");

	/* One that was a standby, and is promoted while it is drained, does. */
	set_primaries(c, "---");
	look(c, 1, 4);
	set_primaries(c, "-p-");
	c->evidence[1].drained = 5;
	expect(c, "x1x");
	c->evidence[1].by_proxy = c->options[1].stale = true;
	expect(c, "000");
}

static void test_a_held_rival_is_told(void **state)
{
	struct court *c = *state;

	set_primaries(c, "pp-");
	c->options[1].primary_status = (struct primary_status){.term = 2, .users = 3, .before = 4};
	c->evidence[0].health = HEALTH_HELD;
	expect(c, "x1x");
	assert_true(c->j->contested);
}

/* What a node decides that knows neither stale passes nor drains by proxy; NULL: it has no primary. */
static const struct vip_backend *primary_of_old_node(const struct court *c)
{
	struct court old = *c;
	AUTO_FREE struct judgement *j = NULL;

	old.vip.backends = old.backends;
	for (size_t i = 0; i < N; i++) {
		old.backends[i].options = &old.options[i];
		old.options[i].stale = false;
		if (old.evidence[i].by_proxy)
			old.evidence[i] = (struct evidence){.port = c->evidence[i].port};
	}
	j = judge_vip(&old.vip, old.evidence, &old.settings);
	return j->primary ? &c->backends[j->primary - old.backends] : NULL;
}

static void test_a_drain_by_proxy_moves_the_vip_on_all_nodes_at_once(void **state)
{
	struct court *c = *state;

	for (uint32_t living = 1; living <= 4; living++) {
		memset(c->options, 0, sizeof(c->options));
		memset(c->evidence, 0, sizeof(c->evidence));
		set_primaries(c, "p--");
		look(c, 0, 4);
		c->evidence[0].drained = 5;
		c->evidence[0].by_proxy = true;
		expect(c, "1xx");
		set_primaries(c, "pp-");
		expect(c, "xxx");
		assert_ptr_equal(primary_of_old_node(c), &c->backends[0]);
		for (int again = 0; again < 2; again++) {
			look(c, 1, living);
			expect(c, "x1x");
			assert_false(c->j->contested);
			assert_ptr_equal(primary_of_old_node(c), &c->backends[1]);
		}
		c->evidence[0] = (struct evidence){0}; /* undrained */
		expect(c, "x1x");
	}
}

/* Each digit of `number` sets something of a backend. */
static void set_case(struct court *c, size_t i, unsigned int number)
{
	static const struct primary_status statuses[] = {{0}, {1, 4, 0}, {2, 3, 4}};
	unsigned int check = number % 3, drain = number / 3 % 3;

	c->backends[i].failing = check == 0;
	c->options[i] = (struct backend_options){.primary = true,
		.shaky = check == 1,
		.primary_status = statuses[number / 9 % 3],
		.stale = number / 27 % 2};
	c->evidence[i] = (struct evidence){.drained = drain, .by_proxy = drain == 2};
}

static void test_an_old_node_never_has_another_primary(void **state)
{
	enum { CASES = 54 };
	struct court *c = *state;
	size_t n_decided = 0;

	for (unsigned int number = 0; number < CASES * CASES * CASES; number++) {
		AUTO_FREE struct judgement *j = NULL;

		set_case(c, 0, number % CASES);
		set_case(c, 1, number / CASES % CASES);
		set_case(c, 2, number / CASES / CASES);
		j = judge_vip(&c->vip, c->evidence, &c->settings);
		if (j->primary)
			assert_ptr_equal(primary_of_old_node(c), j->primary);
		n_decided += j->primary != NULL;
	}
	assert_true(n_decided > CASES * CASES);
}

static void test_a_status_is_steady_and_ends_with_the_vip(void **state)
{
	struct court *c = *state;

	set_primaries(c, "p--");
	look(c, 0, 1000);
	look(c, 0, 990);
	assert_int_equal(c->options[0].primary_status.users, 1000);
	look(c, 0, 800);
	assert_int_equal(c->options[0].primary_status.users, 800);
	set_primaries(c, "pp-");
	c->options[0].shaky = true;
	look(c, 1, 800);
	look(c, 0, 800);
	c->options[0].shaky = false;
	expect(c, "x1x");
	assert_int_equal(c->options[0].primary_status.term, 0);
}

static void test_a_backend_elsewhere_goes_by_the_table(void **state)
{
	struct court *c = *state;

	c->options[0].elsewhere = true;
	c->evidence[0].health = HEALTH_CONFIRMED;
	expect(c, "111");
	c->options[0].orphaned = true;
	expect(c, "011");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_weights),
		TEST(test_a_backup_rests_while_another_backend_works),
		TEST(test_near_backends_are_preferred),
		TEST(test_only_equals_take_over_from_a_host_that_pauses),
		TEST(test_a_primary_that_pauses_keeps_the_name),
		TEST(test_clients_wait_for_a_dead_host_while_the_others_refuse),
		TEST(test_a_host_that_shuts_down_is_the_last_choice),
		TEST(test_a_refused_backend_has_no_say),
		TEST(test_clients_wait_for_a_silent_primary_that_has_no_successor),
		TEST(test_a_failed_check_alone_cuts_nothing),
		TEST(test_a_primary_that_closes_its_port_may_finish),
		TEST(test_the_only_primary_stays_in_small_troubles),
		TEST(test_a_demoted_primary_does_not_return),
		TEST(test_a_backend_without_the_option_is_no_primary),
		TEST(test_two_primaries),
		TEST(test_the_primary_of_most_nodes_keeps_the_vip),
		TEST(test_a_replaced_primary_does_not_return),
		TEST(test_the_primary_of_a_minority_is_replaced_after_a_while),
		TEST(test_a_standby_may_be_promoted_first),
		TEST(test_a_stale_pass_does_not_win_against_a_fresh_one),
		TEST(test_a_standing_rival_waits_until_the_host_is_dead),
		TEST(test_a_drained_rival_does_not_stand_in),
		TEST(test_a_held_rival_is_told),
		TEST(test_a_drain_by_proxy_moves_the_vip_on_all_nodes_at_once),
		TEST(test_an_old_node_never_has_another_primary),
		TEST(test_a_status_is_steady_and_ends_with_the_vip),
		TEST(test_a_backend_elsewhere_goes_by_the_table),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
