/* SPDX-License-Identifier: GPL-2.0-or-later */
/* What the options of backends make of the judge's rulings. */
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
	struct backend_notes notes;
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

/* All have `primary`. A letter for each: Primary, Rival and Tied pass their checks, waiting and standby do not. */
static void set_roles(struct court *c, const char *letters)
{
	static const char all[] = "wPsRT";

	for (size_t i = 0; i < N; i++) {
		bool passes = letters[i] < 'a';

		c->options[i].primary = true;
		c->backends[i].failing = !passes;
		c->evidence[i].port = passes ? PORT_LISTENING : PORT_UNHEALTHY;
		c->evidence[i].role = (enum role)(strchr(all, letters[i]) - all);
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

static void test_no_news_wakes_no_backup(void **state)
{
	struct court *c = *state;

	c->options[2].backup = true;
	c->evidence[0] = (struct evidence){.port = PORT_AWAITED, .unheard = true};
	expect(c, "010");
	c->evidence[1].port = PORT_STOPPED;
	expect(c, "100");
	c->evidence[0].health = HEALTH_DOWN;
	expect(c, "001");
	c->evidence[0].health = HEALTH_SILENT;
	expect(c, "100");
	c->backends[0].weight = 0;
	c->backends[0].weight_reason = WEIGHT_NO_RESULT;
	expect(c, "001");
	c->backends[0].remembered = true;
	expect(c, "100");
	c->backends[0].weight_reason = WEIGHT_UNHEALTHY;
	expect(c, "001");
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

static void test_clients_wait_for_a_primary_on_a_silent_host(void **state)
{
	static const enum health healths[] = {
		HEALTH_UP, HEALTH_SILENT, HEALTH_DOWN, HEALTH_CONFIRMED, HEALTH_HELD};
	struct court *c = *state;

	set_roles(c, "PsR");
	for (size_t i = 0; i < ARRAY_SIZE(healths); i++) {
		c->evidence[0].health = healths[i];
		expect(c, "1xx");
		assert_int_equal(c->j->backends[1].reasons, REASON_STANDBY);
		assert_int_equal(c->j->backends[2].reasons, REASON_RIVAL);
	}
}

static void test_a_held_host_is_better_than_one_that_does_not_work(void **state)
{
	static const struct evidence others[] = {{.port = PORT_STOPPED}, {.port = PORT_UNHEALTHY}};
	struct court *c = *state;

	c->evidence[0].health = HEALTH_HELD;
	expect(c, "011");
	c->evidence[1].health = c->evidence[2].health = HEALTH_SILENT;
	expect(c, "100");
	c->options[0].affinity = true;
	expect(c, "111");
	c->options[0] = (struct backend_options){.backup = true};
	expect(c, "011");
	c->options[0].backup = false;
	c->evidence[2].health = HEALTH_CONFIRMED;
	for (size_t i = 0; i < ARRAY_SIZE(others); i++) {
		c->evidence[1] = others[i];
		expect(c, "10x");
	}
}

static void test_only_equals_take_over_from_a_host_that_pauses(void **state)
{
	static const struct evidence doubts[] = {
		{HEALTH_SILENT}, {HEALTH_HELD}, {.port = PORT_AWAITED, .paused = true}};
	struct court *c = *state;

	c->options[2].backup = true;
	for (size_t i = 0; i < ARRAY_SIZE(doubts); i++) {
		c->evidence[0] = doubts[i];
		c->evidence[1] = (struct evidence){0};
		expect(c, "010");
		c->evidence[1].drained = 5;
		expect(c, "100");
		c->evidence[1] = doubts[i];
		expect(c, "110");
		c->evidence[1] = (struct evidence){0};
		c->options[0].affinity = true;
		expect(c, "110");
		c->options[0].affinity = false;
	}
	c->evidence[0].health = c->evidence[1].health = HEALTH_DOWN;
	expect(c, "001");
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
	c->evidence[2] = (struct evidence){HEALTH_DOWN, .pause_ends = 20 * NSEC_PER_SEC};
	expect(c, "x01");
}

/* Each host reaches each health a moment before or after the others. HEALTH_UP: it has just returned. */
static void test_hosts_that_vanish_together_keep_their_roles(void **state)
{
	static const enum health all[] = {
		HEALTH_SILENT, HEALTH_DOWN, HEALTH_CONFIRMED, HEALTH_HELD, HEALTH_UP};
	const size_t n = ARRAY_SIZE(all);
	struct court *c = *state;

	c->options[2].backup = true;
	c->backends[1].weight = 0;
	c->evidence[0].pause_ends = 20 * NSEC_PER_SEC;
	c->evidence[2].pause_ends = 21 * NSEC_PER_SEC;
	for (size_t i = 0; i < n * n * 2; i++) {
		c->evidence[0].health = all[i % n];
		c->evidence[0].unreachable = c->evidence[0].unsure = i >= n * n;
		c->evidence[2].health = all[i / n % n];
		expect(c, "100");
	}
	c->evidence[0].health = HEALTH_CONFIRMED;
	c->backends[1].weight = 1;
	c->evidence[1].drained = 5; /* that its host was heard changes nothing */
	expect(c, "100");
	c->options[2] = (struct backend_options){.affinity = true};
	expect(c, "101");
	c->options[2].affinity = false; /* an equal one takes over, and nothing is cut yet */
	expect(c, "001");
	c->evidence[2].pause_ends = 0;
	expect(c, "x01");
}

static void test_no_order_of_hosts_and_their_vipds_changes_a_role(void **state)
{
	static const struct evidence all[] = {{HEALTH_SILENT}, {HEALTH_DOWN}, {HEALTH_CONFIRMED},
		{HEALTH_HELD}, {HEALTH_UP}, {.port = PORT_AWAITED, .was_ready = true},
		{.port = PORT_AWAITED, .was_ready = true, .open = true},
		{HEALTH_HELD, PORT_AWAITED, .was_ready = true}};
	const size_t n = ARRAY_SIZE(all);
	struct court *c = *state;

	c->backends[1].weight = 0;
	for (size_t i = 0; i < n * n * 2; i++) {
		c->evidence[0] = all[i % n];
		c->evidence[2] = all[i / n % n];
		c->evidence[0].pause_ends = 20 * NSEC_PER_SEC;
		c->evidence[2].pause_ends = (i < n * n ? 19 : 21) * NSEC_PER_SEC;
		c->options[2] = (struct backend_options){.backup = true};
		expect(c, "100");
		c->options[2] = (struct backend_options){.affinity = true};
		expect(c, "101");
	}
}

static void test_a_short_return_ends_no_joint_silence(void **state)
{
	struct court *c = *state;

	c->options[2].backup = true;
	c->backends[1].weight = 0;
	for (size_t flaps = 0; flaps <= 2; flaps += 2) {
		c->evidence[0] = (struct evidence){HEALTH_DOWN, .pause_ends = 20 * NSEC_PER_SEC};
		c->evidence[2] = c->evidence[0];
		c->evidence[flaps].pause_ends += c->evidence[flaps].flapping = 9 * NSEC_PER_SEC;
		expect(c, "100");
		c->evidence[2].health = HEALTH_UP;
		expect(c, "100");
		c->evidence[flaps].flapping = 0;
		expect(c, "001");
	}
}

static void test_a_host_that_flaps_shares_no_death_in_between(void **state)
{
	struct court *c = *state;

	c->options[2].backup = true;
	c->backends[1].weight = 0;
	c->evidence[0] = (struct evidence){HEALTH_CONFIRMED, .pause_ends = 100 * NSEC_PER_SEC};
	c->evidence[2] = (struct evidence){
		HEALTH_SILENT, .pause_ends = 200 * NSEC_PER_SEC, .flapping = 190 * NSEC_PER_SEC};
	expect(c, "x01");
}

static void test_a_backup_waits_for_the_vipd_of_a_host_that_returns_with_it(void **state)
{
	struct court *c = *state;

	c->options[2].backup = true;
	c->backends[1].weight = 0;
	c->evidence[0] = (struct evidence){.port = PORT_AWAITED, .pause_ends = 20 * NSEC_PER_SEC};
	c->evidence[2].pause_ends = 20 * NSEC_PER_SEC;
	expect(c, "001");
	c->evidence[0].was_ready = true;
	expect(c, "100");
	c->backends[1].weight = 1; /* an equal one need not wait */
	c->evidence[1].pause_ends = 20 * NSEC_PER_SEC;
	expect(c, "010");
	c->backends[1].weight = 0;
	c->evidence[2].pause_ends = 19 * NSEC_PER_SEC;
	expect(c, "100");
	c->evidence[2].pause_ends = 10 * NSEC_PER_SEC;
	expect(c, "001");
	c->evidence[2].pause_ends = 0;
	expect(c, "001");
	c->options[2] = (struct backend_options){.affinity = true};
	c->evidence[2].drained = 5;
	expect(c, "001");
}

static void test_a_backup_that_has_taken_over_may_pause(void **state)
{
	struct court *c = *state;

	c->options[2].backup = true;
	c->evidence[0] = (struct evidence){HEALTH_DOWN, .pause_ends = 20 * NSEC_PER_SEC};
	c->evidence[1] = (struct evidence){HEALTH_CONFIRMED}; /* shut down */
	c->evidence[2] = (struct evidence){HEALTH_SILENT, .pause_ends = 23 * NSEC_PER_SEC};
	expect(c, "0x1");
	c->evidence[2].health = HEALTH_DOWN;
	expect(c, "1x1");
	c->evidence[2].health = HEALTH_UP;
	expect(c, "0x1");
	c->evidence[2].pause_ends = 10 * NSEC_PER_SEC; /* it is back from an earlier death */
	expect(c, "0x1");
}

static void test_no_client_waits_for_a_host_if_an_equal_one_is_back(void **state)
{
	static const struct evidence back[] = {
		{HEALTH_UP}, {HEALTH_HELD}, {.port = PORT_AWAITED, .open = true}};
	struct court *c = *state;

	c->options[2].backup = true;
	c->evidence[0] = (struct evidence){HEALTH_CONFIRMED, .pause_ends = 20 * NSEC_PER_SEC};
	c->evidence[2] = c->evidence[0];
	for (size_t i = 0; i < ARRAY_SIZE(back); i++) {
		c->evidence[1] = back[i];
		c->evidence[1].pause_ends = 20 * NSEC_PER_SEC;
		expect(c, "010");
	}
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

	set_roles(c, "wss");
	expect(c, "0xx");
	c->backends[0].weight = 0; /* as for a moment after its host was down */
	expect(c, "0xx");
	c->settings.ports_ignored = true;
	expect(c, "0xx");
	c->evidence[0].drained = 5;
	expect(c, "0xx");
	c->evidence[0].forced = true;
	expect(c, "xxx");
}

static void test_a_server_that_passes_waits_for_its_role(void **state)
{
	struct court *c = *state;

	set_roles(c, "Pww");
	c->evidence[0].role = ROLE_WAITING;
	expect(c, "000");
	set_roles(c, "TTs");
	expect(c, "xxx");
}

static void test_the_primary_stays_in_small_troubles(void **state)
{
	struct court *c = *state;

	set_roles(c, "Pss");
	c->evidence[0] = (struct evidence){
		.role = ROLE_PRIMARY, .port = PORT_FULL, .drained = 5, .unreachable = true};
	expect(c, "1xx");
}

/* Then DNS leads to the other family. */
static void test_a_family_without_the_primary_is_silent(void **state)
{
	struct court *c = *state;

	set_roles(c, "sss");
	expect(c, "xxx");
	assert_true(c->j->silent);
	set_roles(c, "wss");
	expect(c, "0xx");
	assert_false(c->j->silent);
	c->evidence[0].port = PORT_STOPPED;
	expect(c, "0xx");
	assert_true(c->j->silent);
}

static void test_a_backend_without_the_option_is_no_primary(void **state)
{
	struct court *c = *state;

	set_roles(c, "sPP");
	c->options[2].primary = false;
	expect(c, "x1x");
	assert_string_equal(vip_options_of(&c->vip).disputed, "primary");
	/* The new file has reached only standbys so far. */
	set_roles(c, "wwP");
	c->options[2].primary = false;
	expect(c, "000");
}

static void test_a_backend_elsewhere_goes_by_the_table(void **state)
{
	struct court *c = *state;

	c->options[0].elsewhere = true;
	c->evidence[0].health = HEALTH_CONFIRMED;
	expect(c, "111");
	c->notes.orphaned = true;
	c->backends[0].notes = &c->notes;
	expect(c, "011");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_weights),
		TEST(test_a_backup_rests_while_another_backend_works),
		TEST(test_no_news_wakes_no_backup),
		TEST(test_near_backends_are_preferred),
		TEST(test_a_refused_backend_has_no_say),
		TEST(test_clients_wait_for_a_primary_on_a_silent_host),
		TEST(test_a_held_host_is_better_than_one_that_does_not_work),
		TEST(test_only_equals_take_over_from_a_host_that_pauses),
		TEST(test_clients_wait_for_a_dead_host_while_the_others_refuse),
		TEST(test_hosts_that_vanish_together_keep_their_roles),
		TEST(test_no_order_of_hosts_and_their_vipds_changes_a_role),
		TEST(test_a_short_return_ends_no_joint_silence),
		TEST(test_a_host_that_flaps_shares_no_death_in_between),
		TEST(test_a_backup_waits_for_the_vipd_of_a_host_that_returns_with_it),
		TEST(test_a_backup_that_has_taken_over_may_pause),
		TEST(test_no_client_waits_for_a_host_if_an_equal_one_is_back),
		TEST(test_a_host_that_shuts_down_is_the_last_choice),
		TEST(test_a_failed_check_alone_cuts_nothing),
		TEST(test_a_server_that_passes_waits_for_its_role),
		TEST(test_the_primary_stays_in_small_troubles),
		TEST(test_a_family_without_the_primary_is_silent),
		TEST(test_a_backend_without_the_option_is_no_primary),
		TEST(test_a_backend_elsewhere_goes_by_the_table),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
