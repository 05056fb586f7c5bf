/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tests the shared record of which server is the primary, and single cases of its rules. tests/sim/sim_primary.c
 * tries sequences of events.
 */
#include "agent/primary/rules.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "tests/lib/seed.h"

#define N 3

static struct service_key id_of(size_t i)
{
	return (struct service_key){{AF_INET, {10, 0, 0, (uint8_t)(i + 1)}}, 5432};
}

/* ---- the record ---- */

static bool is_same(const struct primary_record *a, const struct primary_record *b)
{
	AUTO_FREE char *x = primary_record_format(a, "n"), *y = primary_record_format(b, "n");

	return strcmp(x, y) == 0;
}

static void test_copies_merge_in_any_order(void **state)
{
	unsigned int seed = test_seed(46);

	for (int round = 0; round < 300; round++) {
		struct primary_record copies[N] = {0}, forward = {0}, backward = {0};

		for (int step = 0; step < 20; step++) {
			struct primary_record *r = &copies[rand_r(&seed) % N];
			const struct service_key id = id_of((size_t)rand_r(&seed) % N);
			int what = rand_r(&seed) % 6;

			if (what == 0)
				primary_record_give(
					r, &id, (uint64_t)rand_r(&seed) % 2, step % 2 ? "a b" : "");
			else if (what == 1)
				primary_record_merge(r, &copies[rand_r(&seed) % N]);
			else if (what == 4 && primary_record_term(r))
				primary_record_set_database(
					r, UINT64_MAX - (uint64_t)step % 3, (uint64_t)step % 2);
			else if (what == 5 && primary_record_term(r))
				primary_record_set_progress(
					r, (struct primary_progress){id, .run = (uint64_t)step % 2,
						   .stored = UINT64_MAX - (uint64_t)step % 3,
						   .applied = (uint64_t)step % 5,
						   .earlier = (uint64_t)step % 7});
			else
				primary_record_state(r, &id, what == 2);
		}
		for (size_t i = 0; i < N; i++) {
			AUTO_FREE char *text = primary_record_format(&copies[N - 1 - i], "tcp a:1");
			struct primary_record read = primary_record_parse(text, strlen(text));

			primary_record_merge(&forward, &copies[i]);
			primary_record_merge(&backward, &read);
			primary_record_done(&read);
		}
		assert_true(is_same(&forward, &backward));
		for (size_t i = 0; i < N; i++) {
			assert_false(primary_record_merge(&forward, &copies[i]));
			primary_record_done(&copies[i]);
		}
		primary_record_done(&forward);
		primary_record_done(&backward);
	}
}

static void test_what_is_no_entry_is_skipped(void **state)
{
	static const char text[] =
		"name tcp a:1\nlater 1\nserver 10.0.0.1 5432 2 0 0 17 root@a later\n"
		"server 10.0.0.2 5432 -1 0 0 0 -\nserver 10.0.0.2 70000 3 0 0 0 -\n"
		"server 10.0.0.2 5432 4294967295 0 0 0 -\nserver nobody 1 3 0 0 0 -\n"
		"progress 10.0.0.1 5432 3 0 1 1 1 1 1\nprogress 10.0.0.1 5432 2 0 1 1 1 1\n"
		"database 3 1 5 7\nserver 10.0.0.3 5432 3";
	struct primary_record r = primary_record_parse(text, sizeof(text) - 1);

	assert_int_equal(r.n, 1);
	assert_int_equal(r.database.term, 0);
	assert_int_equal(r.progress.term, 0);
	assert_int_equal(primary_record_term(&r), 2);
	assert_string_equal(r.entries[0].by, "root@a");
	primary_record_done(&r);
}

static void test_a_full_record_keeps_the_last_holders(void **state)
{
	struct primary_record r = {0};
	struct service_key id;

	for (size_t i = 200; i-- > 0;) {
		id = id_of(i);
		primary_record_give(&r, &id, 0, "");
	}
	assert_int_equal(r.n, PRIMARY_SERVERS_MAX);
	assert_int_equal(primary_record_standing(&r, &id), STANDING_HOLDS);
	id = id_of(PRIMARY_SERVERS_MAX - 1);
	assert_int_equal(primary_record_standing(&r, &id), STANDING_LOST);
	primary_record_done(&r);
}

/* ---- the rules, with one copy of the record ---- */

struct group {
	struct primary_record record;
	struct primary_server servers[N];
	struct primary_view view;
	struct primary_watch watches[N];
	struct primary_attempt attempts[N];
	uint64_t wall;
};

static int setup(void **state)
{
	struct group *g = xcalloc(1, sizeof(*g));

	g->view = (struct primary_view){N, g->servers, .heard = true, .waited = true};
	g->wall = 1;
	for (size_t i = 0; i < N; i++) {
		g->servers[i].id = id_of(i);
		g->attempts[i] = (struct primary_attempt){.socket = 2, .passed_before = true};
	}
	*state = g;
	return 0;
}

static int teardown(void **state)
{
	struct group *g = *state;

	primary_record_done(&g->record);
	free(g);
	return 0;
}

/* Does for a server that tells a position what checks.c does. */
static void take_start(struct primary_server *s, struct primary_attempt *a)
{
	uint64_t reached = position_reached(&a->position);

	a->run = reached ? a->socket : 0;
	if (s->passes && s->start.run != a->run)
		s->start = (struct primary_start){a->run, reached, a->position.applied};
}

/* Runs each server's check once, and applies the rules. `answers` has a character for each server: 'p' passes, 'P'
 * passes after a restart, 's' says "standby", '-' fails, and '.' is stopped. */
static void run(struct group *g, const char *answers)
{
	for (size_t i = 0; i < N; i++) {
		g->servers[i].passes = (answers[i] | 0x20) == 'p';
		g->attempts[i].socket += answers[i] == 'P' || answers[i] == '.';
		g->attempts[i].answer = g->servers[i].passes ? ANSWER_PASSES
					: answers[i] == 's'  ? ANSWER_STANDBY
							     : ANSWER_BROKEN;
		take_start(&g->servers[i], &g->attempts[i]);
	}
	for (size_t i = 0; i < N; i++) {
		struct primary_attempt a = g->attempts[i];

		if (g->servers[i].unwatched)
			continue;
		a.socket = answers[i] == '.' ? 0 : a.socket;
		a.at = g->wall * NSEC_PER_SEC;
		primary_watch_take(&g->watches[i], &g->record, &g->view, &g->servers[i], &a);
		primary_step(&g->watches[i], &g->record, &g->view, &g->servers[i], g->wall);
		g->servers[i].copied = g->watches[i].told;
	}
}

/* Calls run() with `answers`, and checks the decision. `wanted` has a character for each server: '1' gets new
 * connections, '0' only keeps its open ones, and 'x' loses them. */
static void expect(
	struct group *g, const char *answers, enum primary_state state, const char *wanted)
{
	struct primary_outcome o;
	char got[N + 1] = "";

	run(g, answers);
	o = primary_decide(&g->record, &g->view);
	for (size_t i = 0; i < N; i++)
		got[i] = "01xxxx"[primary_role(&g->record, &g->view, &o, &g->servers[i])];
	assert_string_equal(got, wanted);
	assert_int_equal(o.state, state);
}

static void repeat(struct group *g, const char *answers, int n)
{
	while (n-- > 0)
		run(g, answers);
}

static void test_a_check_without_the_word_counts_failures(void **state)
{
	struct group *g = *state;

	repeat(g, "p--", PRIMARY_FAILURES);
	/* Server 1 is promoted before server 0 is demoted. */
	expect(g, "pp-", PRIMARY_DOUBLED, "1xx");
	repeat(g, "-p-", PRIMARY_FAILURES);
	/* A former primary may return only after it has been a standby, which here means PRIMARY_FAILURES failed
	 * checks. Server 0 is one short: its first failure came before server 1 took over. */
	expect(g, "p--", PRIMARY_BARRED, "x0x");
	repeat(g, ".p-", PRIMARY_FAILURES);
	expect(g, "p--", PRIMARY_BARRED, "x0x");
	repeat(g, "-p-", PRIMARY_FAILURES);
	expect(g, "p--", PRIMARY_SERVED, "1xx");

	g->attempts[1].passed_before = false;
	/* A server that has passed no check since its boot needs more failures to count as a standby. With the failed
	 * check above, server 1 stays one short, so it may not take over. */
	repeat(g, "p--", PRIMARY_FAILURES_AFTER_BOOT - 2);
	expect(g, "-p-", PRIMARY_BARRED, "0xx");
	repeat(g, "p--", PRIMARY_FAILURES_AFTER_BOOT);
	expect(g, "-p-", PRIMARY_SERVED, "x1x");
}

/* Server 1 has answered "standby", so the check can give that answer. Mere failures then do not make server 0 a
 * standby, although its own check has never said "standby". */
static void test_the_word_of_another_server_counts(void **state)
{
	struct group *g = *state;

	repeat(g, "ps.", 2);
	repeat(g, "-p.", PRIMARY_FAILURES_AFTER_BOOT + 2);
	expect(g, "p-.", PRIMARY_BARRED, "x0x");
	run(g, "sp.");
	expect(g, "p-.", PRIMARY_SERVED, "1xx");
}

static void test_one_failed_check_gives_a_restarted_server_nothing(void **state)
{
	struct group *g = *state;

	g->attempts[1].elected = true;
	run(g, "pss");
	g->servers[0].shaky = true;
	expect(g, "pPs", PRIMARY_DOUBLED, "1xx");
	g->servers[0].shaky = false;
	run(g, "pps");
	expect(g, "-ps", PRIMARY_BARRED, "0xx");

	/* The restarted server may take over if the current primary goes on failing. */
	run(g, "pss");
	g->servers[0].shaky = true;
	expect(g, "pPs", PRIMARY_DOUBLED, "1xx");
	expect(g, "-ps", PRIMARY_SERVED, "x1x");
}

static void test_a_late_pass_counts_only_in_the_term_in_which_it_began(void **state)
{
	struct group *g = *state;

	run(g, "pss");
	g->attempts[1].late = true;
	primary_record_give(&g->record, &g->servers[2].id, 1, "operator");
	expect(g, "sp-", PRIMARY_UNTAKEN, "xx0");
	expect(g, "sp-", PRIMARY_SERVED, "x1x");
}

static void test_a_restart_is_no_promotion(void **state)
{
	struct group *g = *state;

	repeat(g, "pss", 2);
	expect(g, ".Ps", PRIMARY_BARRED, "0xx");
	expect(g, "Pps", PRIMARY_DOUBLED, "1xx");
}

static void test_a_forced_drain_promotes_nobody(void **state)
{
	struct group *g = *state;

	repeat(g, "pss", 2);
	g->servers[0].drained = g->servers[0].forced = true;
	expect(g, "pPs", PRIMARY_BARRED, "0xx");
	expect(g, "ppp", PRIMARY_DOUBLED, "xx1");
}

static void test_a_holder_at_a_new_address_is_known_until_it_restarts(void **state)
{
	struct group *g = *state;

	repeat(g, "ssp", 3);
	g->servers[2].id = id_of(3);
	expect(g, "ssp", PRIMARY_SERVED, "xx1");
	g->servers[2].id = id_of(4);
	expect(g, "ssP", PRIMARY_BARRED, "xxx");
}

static void test_a_failover_tool_knows_more_than_an_unchecked_pass(void **state)
{
	struct group *g = *state;

	g->attempts[1].elected = g->attempts[2].elected = true;
	run(g, "pss");
	g->servers[0].unwatched = true;
	expect(g, "pps", PRIMARY_DOUBLED, "x1x");

	/* Servers 1 and 2 both pass their checks as primaries, so server 2's result is no sign of a later failover.
	 * Clients must stay with server 1 when its vipd stops checking it (`unwatched`). */
	run(g, "ppp");
	g->servers[1].unwatched = true;
	expect(g, "ppp", PRIMARY_DOUBLED, "x1x");
}

static void test_a_promotion_beside_the_holder_counts_for_a_minute(void **state)
{
	struct group *g = *state;

	run(g, "pss");
	repeat(g, "pps", PRIMARY_PASSES_BESIDE - 1);
	expect(g, "sps", PRIMARY_SERVED, "x1x");
	run(g, "sps");
	repeat(g, "spp", PRIMARY_PASSES_BESIDE);
	expect(g, "s.p", PRIMARY_BARRED, "x0x");
}

static bool is_astray(const struct group *g, size_t i, uint64_t wall)
{
	return primary_may_follow_another(
		&g->watches[i], &g->record, &g->view, &g->servers[i], wall);
}

static void test_a_standby_may_follow_a_barred_server(void **state)
{
	struct group *g = *state;

	run(g, "pss");
	assert_false(is_astray(g, 2, 1));
	g->servers[0].down = true;
	expect(g, "pps", PRIMARY_SERVED, "x1x");
	assert_true(is_astray(g, 2, PRIMARY_NOTICED_AFTER));
	assert_false(is_astray(g, 2, 1 + PRIMARY_NOTICED_AFTER));
	g->servers[0].down = false;
	assert_true(is_astray(g, 2, 1000));

	/* Server 2 restarts as a primary, which bars it from taking over until it has been a standby. Its answer
	 * "standby" counts only after the former primary 0 stops, because it might replicate from that one. */
	run(g, "ppP");
	run(g, "pps");
	assert_int_equal(
		primary_record_standing(&g->record, &g->servers[2].id), STANDING_RESTARTED);
	run(g, ".ps");
	assert_int_equal(primary_record_standing(&g->record, &g->servers[2].id), STANDING_FREE);
}

static void test_a_stale_server_hides_no_promotion(void **state)
{
	struct group *g = *state;

	run(g, "pss");
	for (size_t i = 0; i < 2; i++)
		g->servers[i].unwatched = g->servers[i].stale = true;
	expect(g, "pps", PRIMARY_DOUBLED, "1xx");
	expect(g, "ppp", PRIMARY_UNCHECKED, "0xx");
}

static void test_a_cut_off_or_deposed_holder_loses_its_connections(void **state)
{
	struct group *g = *state;

	run(g, "pss");
	g->view.in_minority = true;
	expect(g, "pss", PRIMARY_CUT_OFF, "xxx");
	g->view.in_minority = false;
	expect(g, "-ss", PRIMARY_MISSING, "0xx");
	g->servers[0].deposed = true;
	expect(g, "-ss", PRIMARY_MISSING, "xxx");
}

/* No check has seen the second server as a standby. */
static void test_sentinel_may_choose_any_standby_of_the_holder(void **state)
{
	struct group *g = *state;

	g->attempts[1].elected = g->attempts[1].built_in = true;
	g->servers[0].history = g->attempts[1].parent = 7;
	run(g, "p.s");
	expect(g, "pPs", PRIMARY_DOUBLED, "1xx");
	assert_int_equal(primary_record_standing(&g->record, &g->servers[1].id), STANDING_FREE);
	expect(g, "-ps", PRIMARY_SERVED, "x1x");

	/* The first one has lost the name. A Sentinel with old news names it. */
	g->attempts[0].elected = g->attempts[0].built_in = true;
	g->servers[1].history = 8;
	g->attempts[0].parent = 6;
	repeat(g, "p-s", 3);
	expect(g, "p-s", PRIMARY_BARRED, "x0x");
	g->attempts[0].parent = 8;
	repeat(g, "pps", 3);
	expect(g, "pps", PRIMARY_DOUBLED, "x1x");
	run(g, "p-s");
	expect(g, "p-s", PRIMARY_SERVED, "1xx");
}

static void test_drains_choose_and_lift_no_bar(void **state)
{
	struct group *g = *state;

	run(g, "sss");
	expect(g, "pps", PRIMARY_UNTAKEN, "000");
	g->servers[1].drained = true;
	expect(g, "pps", PRIMARY_SERVED, "1xx");
	g->servers[1].drained = false;
	g->servers[0].drained = true;
	expect(g, "pps", PRIMARY_SERVED, "x1x");
	g->servers[0].drained = false;
	g->servers[1].drained = g->servers[1].forced = true;
	expect(g, "pps", PRIMARY_BARRED, "x0x");
}

static void test_a_conflict_waits_for_a_demotion(void **state)
{
	struct group *g = *state;
	struct primary_record other = {0};

	run(g, "pss");
	primary_record_give(&other, &g->servers[1].id, 0, "");
	primary_record_merge(&g->record, &other);
	primary_record_done(&other);
	expect(g, "pps", PRIMARY_CONFLICT, "xxx");
	expect(g, "p.s", PRIMARY_CONFLICT, "xxx");
	expect(g, "..p", PRIMARY_CONFLICT, "xxx");
	g->view.any = true;
	expect(g, "ppp", PRIMARY_SERVED, "1xx");
	g->view.any = false;
	expect(g, "sps", PRIMARY_SERVED, "x1x");
}

static void test_with_any_the_holder_stays(void **state)
{
	struct group *g = *state;

	g->view.any = true;
	expect(g, "-pp", PRIMARY_SERVED, "x1x");
	g->servers[1].shaky = true;
	expect(g, "Ppp", PRIMARY_SERVED, "x1x");
	g->servers[0].unwatched = true;
	expect(g, "p-p", PRIMARY_SERVED, "xx1");
	g->servers[0].unwatched = g->servers[1].shaky = false;
	g->servers[2].unknown = true;
	g->view.waited = false;
	expect(g, "pp-", PRIMARY_UNTAKEN, "xx0");
	g->servers[2].unknown = false;
	expect(g, "pp-", PRIMARY_SERVED, "1xx");
}

static void test_a_node_that_has_not_heard_keeps_its_kernel(void **state)
{
	struct group *g = *state;

	run(g, "pss");
	g->view.heard = false;
	expect(g, "pps", PRIMARY_STARTING, "000");
	g->servers[1].in_kernel = true;
	expect(g, "pps", PRIMARY_SERVED, "x1x");

	assert_true(primary_has_heard(true, 0, 0, false));
	assert_false(primary_has_heard(true, 1, 3, false));
	assert_true(primary_has_heard(true, 2, 4, false));
	assert_false(primary_has_heard(false, 4, 4, false));
	assert_true(primary_has_heard(false, 0, 4, true));
}

/* ---- a holder that comes back with another database ---- */

/* Sets the identifier that each server's check tells. `ids` has a digit for each server, and '0' means none. */
static void show(struct group *g, const char *ids)
{
	for (size_t i = 0; i < N; i++)
		g->servers[i].system_id = (uint64_t)(ids[i] - '0');
}

static struct group *serve_database(void **state)
{
	show(*state, "550");
	repeat(*state, "ps.", 2);
	return *state;
}

static struct group *lose_database(void **state)
{
	struct group *g = serve_database(state);

	show(g, "750");
	expect(g, "Ps.", PRIMARY_BARRED, "xxx");
	return g;
}

static void test_another_database_is_barred_until_the_first_is_back(void **state)
{
	struct group *g = lose_database(state);

	show(g, "700");
	expect(g, "p..", PRIMARY_BARRED, "xxx");
	show(g, "000");
	expect(g, "P..", PRIMARY_BARRED, "xxx");
	show(g, "500");
	g->view.cut_off = true;
	expect(g, "P..", PRIMARY_BARRED, "xxx");
	g->view.cut_off = false;
	expect(g, "p..", PRIMARY_SERVED, "1xx");
}

static void test_a_node_needs_no_written_bar_to_avoid_another_database(void **state)
{
	struct group *g = serve_database(state);

	show(g, "750");
	g->servers[0].unwatched = true;
	expect(g, "Ps.", PRIMARY_BARRED, "xxx");
}

static void test_a_promotion_outranks_a_database_that_is_back(void **state)
{
	struct group *g = lose_database(state);

	show(g, "550");
	expect(g, "Pp.", PRIMARY_DOUBLED, "x1x");
	run(g, "pp.");
	expect(g, "p..", PRIMARY_BARRED, "x0x");
}

static void test_an_operator_accepts_another_database(void **state)
{
	struct group *g = lose_database(state);

	primary_record_give(&g->record, &g->servers[0].id, 1, "operator");
	expect(g, "ps.", PRIMARY_SERVED, "1xx");
	assert_int_equal(g->record.database.system_id, 7);
}

static void test_another_database_counts_if_no_server_has_the_first(void **state)
{
	struct group *g = serve_database(state);

	show(g, "700");
	expect(g, "P..", PRIMARY_SERVED, "1xx");
	show(g, "750");
	expect(g, "ps.", PRIMARY_SERVED, "1xx");

	/* After a boot, a standby with the recorded database may start later than the holder. */
	g->view.waited = false;
	show(g, "800");
	expect(g, "P..", PRIMARY_SERVED, "1xx");
	show(g, "870");
	expect(g, "ps.", PRIMARY_BARRED, "xxx");
}

static void test_an_unknown_database_and_any_bar_nobody(void **state)
{
	struct group *g = serve_database(state);

	show(g, "050");
	expect(g, "Ps.", PRIMARY_SERVED, "1xx");
	show(g, "750");
	g->view.any = true;
	expect(g, "Pp.", PRIMARY_SERVED, "1xx");
}

static void test_a_rebuilt_host_that_began_alone_is_barred_when_it_joins(void **state)
{
	struct group *g = serve_database(state);
	CLEANUP(primary_record_done) struct primary_record alone = {0};

	primary_record_give(&alone, &g->servers[0].id, 100, "");
	primary_record_set_database(&alone, 3, 100);
	primary_record_merge(&g->record, &alone);
	show(g, "350");
	expect(g, "Ps.", PRIMARY_BARRED, "xxx");
}

/* ---- servers with older data ---- */

static void set_position(struct group *g, size_t i, uint64_t stored, uint64_t applied)
{
	g->attempts[i].position = (struct position){stored, applied};
}

/* Lets a minute pass, after which server 0 has come to this position. */
static void advance(struct group *g, uint64_t position)
{
	g->wall += PRIMARY_PROGRESS_EVERY;
	set_position(g, 0, position, position);
	run(g, "ps.");
}

/* Server 0 holds the name. It is at 300, and was at 200 a minute ago. */
static struct group *serve_data(void **state)
{
	struct group *g = *state;

	set_position(g, 0, 100, 100);
	repeat(g, "ps.", 2);
	advance(g, 200);
	advance(g, 300);
	return g;
}

static void test_older_data_is_barred_until_all_is_back(void **state)
{
	struct group *g = serve_data(state);

	set_position(g, 0, 299, 299);
	expect(g, "P..", PRIMARY_BARRED, "xxx");
	expect(g, "P..", PRIMARY_BARRED, "xxx");
	set_position(g, 0, 0, 0);
	expect(g, "P..", PRIMARY_BARRED, "xxx");
	set_position(g, 0, 300, 300);
	expect(g, "P..", PRIMARY_SERVED, "1xx");
}

static void test_the_last_position_before_a_stop_counts(void **state)
{
	struct group *g = serve_data(state);

	set_position(g, 0, 310, 310);
	run(g, "ps.");
	run(g, ".s.");
	set_position(g, 0, 305, 305);
	expect(g, "Ps.", PRIMARY_BARRED, "xxx");
}

static void test_a_power_cut_may_take_back_a_minute_of_the_binary_log(void **state)
{
	struct group *g = serve_data(state);

	for (int i = 0; i < 3; i++) {
		run(g, "...");
		set_position(g, 0, 300, 200);
		expect(g, "Ps.", PRIMARY_SERVED, "1xx");
	}
	/* An old backup of a replica, which has written more to its own log. */
	set_position(g, 0, 300 + PRIMARY_RESTART_BYTES, 199);
	expect(g, "Ps.", PRIMARY_BARRED, "xxx");
}

static void test_a_running_holder_may_reset_its_binary_log(void **state)
{
	struct group *g = serve_data(state);

	set_position(g, 0, 301, 1);
	set_position(g, 1, 0, 1);
	expect(g, "ps.", PRIMARY_SERVED, "1xx");
	assert_false(g->watches[1].behind);
	expect(g, "Ps.", PRIMARY_SERVED, "1xx");
}

static void test_new_writes_do_not_replace_lost_ones(void **state)
{
	struct group *g = serve_data(state);

	set_position(g, 0, 250, 250);
	run(g, "Ps.");
	set_position(g, 0, 400, 400);
	expect(g, "ps.", PRIMARY_BARRED, "xxx");
	expect(g, "Ps.", PRIMARY_BARRED, "xxx");
	primary_record_give(&g->record, &g->servers[0].id, 1, "operator");
	expect(g, "ps.", PRIMARY_SERVED, "1xx");
	expect(g, "Ps.", PRIMARY_SERVED, "1xx");
}

static void test_a_machine_that_is_restored_with_its_memory_is_barred(void **state)
{
	struct group *g = serve_data(state);

	run(g, "ps.");
	set_position(g, 0, 150, 150);
	expect(g, "ps.", PRIMARY_BARRED, "xxx");
	repeat(g, "ps.", 2);
	expect(g, "ps.", PRIMARY_BARRED, "xxx");
}

static void test_a_single_server_and_any_may_go_back(void **state)
{
	struct group *g = serve_data(state);

	g->view.n = 1;
	set_position(g, 0, 50, 50);
	expect(g, "P..", PRIMARY_SERVED, "1xx");
	g->view.n = N;
	expect(g, "Ps.", PRIMARY_SERVED, "1xx");
	g->view.any = true;
	set_position(g, 0, 5, 5);
	expect(g, "Pp.", PRIMARY_SERVED, "1xx");
}

static void test_a_database_that_was_made_anew_needs_no_standby_to_be_barred(void **state)
{
	struct group *g = *state;

	show(g, "500");
	serve_data(state);
	/* pg_upgrade gives the database a new identifier, and carries its position on. */
	show(g, "600");
	expect(g, "P..", PRIMARY_SERVED, "1xx");
	show(g, "700");
	set_position(g, 0, 50, 50);
	expect(g, "P..", PRIMARY_BARRED, "xxx");
}

static void test_the_position_of_a_rival_bars_nobody(void **state)
{
	struct group *g = serve_data(state);
	CLEANUP(primary_record_done) struct primary_record other = {0};

	primary_record_give(&other, &g->servers[1].id, 0, "");
	primary_record_set_progress(
		&other, (struct primary_progress){g->servers[1].id, .run = 99, .stored = 9000});
	primary_record_merge(&g->record, &other);
	expect(g, "Ps.", PRIMARY_SERVED, "1xx");
}

static void test_a_rebuilt_host_that_began_alone_does_not_lower_the_position(void **state)
{
	struct group *g = serve_data(state);
	CLEANUP(primary_record_done) struct primary_record alone = {0};

	primary_record_give(&alone, &g->servers[0].id, 100, "");
	for (uint64_t stored = 1; stored < 20; stored++)
		primary_record_set_progress(&alone,
			(struct primary_progress){g->servers[0].id, .run = 99, .stored = stored});
	primary_record_merge(&g->record, &alone);
	set_position(g, 0, 20, 20);
	expect(g, "Ps.", PRIMARY_BARRED, "xxx");
}

static void test_the_record_changes_once_a_minute_and_only_after_writes(void **state)
{
	struct group *g = serve_data(state);
	uint32_t before = g->record.progress.serial;

	for (uint64_t i = 1; i <= UINT64_C(10) * PRIMARY_PROGRESS_EVERY; i++) {
		g->wall++;
		set_position(g, 0, 300 + i, 300 + i);
		run(g, "ps.");
	}
	assert_int_equal(g->record.progress.serial, before + 10);
	for (int i = 0; i < 10; i++)
		advance(g, 900);
	assert_int_equal(g->record.progress.serial, before + 11);
}

/* Gives server 0 the position of a Percona Server. serve_data() stands for vipd 0.11.0, which records the flushed LSN. */
static void set_percona(struct group *g, uint64_t checkpoint, uint64_t flushed, uint64_t applied)
{
	g->attempts[0].position = (struct position){checkpoint, applied, .flushed = flushed};
}

static void test_a_recorded_flushed_lsn_is_not_compared_with_a_checkpoint(void **state)
{
	struct group *g = serve_data(state);

	set_percona(g, 250, 300, 300);
	repeat(g, "ps.", 2);
	expect(g, "ps.", PRIMARY_SERVED, "1xx");
	g->view.waited = false;
	run(g, "-s.");
	assert_int_equal(g->watches[0].data, DATA_PRESUMED);
	expect(g, "Ps.", PRIMARY_SERVED, "1xx");
	assert_int_equal(g->record.progress.run, g->servers[0].start.run);
	set_percona(g, 250, 260, 300);
	expect(g, "Ps.", PRIMARY_BARRED, "xxx");
	expect(g, "ps.", PRIMARY_BARRED, "xxx");
}

static void test_a_power_cut_may_take_back_the_flushed_lsn(void **state)
{
	struct group *g = serve_data(state);

	g->wall += PRIMARY_PROGRESS_EVERY;
	set_percona(g, 400, 500, 300);
	run(g, "ps.");
	run(g, ".s.");
	set_percona(g, 400, 400, 300);
	expect(g, "Ps.", PRIMARY_SERVED, "1xx");
	set_percona(g, 399, 399, 300);
	expect(g, "Ps.", PRIMARY_BARRED, "xxx");
}

/* Bars server 0 as vipd 0.11.0 does after a step back within a run. That run has started at 100. */
static struct group *diverge_as_0_11(void **state)
{
	struct group *g = serve_data(state);

	g->record.progress.stored = PRIMARY_DIVERGED;
	expect(g, "ps.", PRIMARY_BARRED, "xxx");
	return g;
}

static void test_a_bar_for_a_new_digit_ends(void **state)
{
	struct group *g = diverge_as_0_11(state);
	const struct position unexplained[] = {
		{990, 300, .flushed = 999}, {990, 299, .flushed = 1000}, {1000, 300}};

	for (size_t i = 0; i < ARRAY_SIZE(unexplained); i++) {
		g->attempts[0].position = unexplained[i];
		run(g, "ps.");
		expect(g, "ps.", PRIMARY_BARRED, "xxx");
	}
	set_percona(g, 990, 1000, 300);
	run(g, "ps.");
	expect(g, "ps.", PRIMARY_SERVED, "1xx");
	/* A real step back in the same run looks alike, but its bar lasts. */
	repeat(g, "ps.", 2);
	set_percona(g, 900, 900, 300);
	expect(g, "ps.", PRIMARY_BARRED, "xxx");
	set_percona(g, 990, 1000, 300);
	repeat(g, "ps.", 2);
	expect(g, "ps.", PRIMARY_BARRED, "xxx");
}

static void test_a_bar_for_a_new_digit_lasts_after_a_restart(void **state)
{
	struct group *g = diverge_as_0_11(state);

	set_percona(g, 500, 500, 300);
	run(g, "Ps.");
	set_percona(g, 990, 1000, 300);
	run(g, "ps.");
	expect(g, "ps.", PRIMARY_BARRED, "xxx");
}

static void test_a_bar_for_a_new_digit_lasts_after_a_promotion(void **state)
{
	struct group *g = diverge_as_0_11(state);

	expect(g, "pp.", PRIMARY_DOUBLED, "x1x");
	set_percona(g, 990, 1000, 300);
	run(g, "p..");
	expect(g, "p..", PRIMARY_BARRED, "x0x");
}

static bool is_behind(struct group *g, uint64_t applied, uint64_t delay)
{
	g->attempts[1].position = (struct position){.applied = applied, .delay = delay};
	run(g, "ps.");
	return g->watches[1].behind;
}

static void test_a_standby_needs_what_the_holder_had_a_minute_ago(void **state)
{
	struct group *g = serve_data(state);

	assert_false(is_behind(g, 200, 0));
	assert_true(is_behind(g, 199, 0));
	assert_true(is_behind(g, 299, 0));
	assert_false(is_behind(g, 300, 0));
}

/* Returns for how many of `seconds` server 1 is behind, if it has the holder's position and reports `delay`. */
static int count_behind(struct group *g, int seconds, uint64_t delay)
{
	int n = 0;

	while (seconds-- > 0) {
		g->wall++;
		n += is_behind(g, 300, delay);
	}
	return n;
}

static void test_no_position_overrules_a_reported_delay(void **state)
{
	const uint64_t positions[] = {0, 300, 9000};
	struct group *g = serve_data(state);

	for (size_t i = 0; i < ARRAY_SIZE(positions); i++) {
		assert_int_equal(count_behind(g, 100, 0), 0);
		for (uint64_t delay = 0; delay < 130; delay++, g->wall++)
			assert_int_equal(is_behind(g, positions[i], delay), delay > 120);
		assert_true(is_behind(g, positions[i], 61));
		assert_false(is_behind(g, positions[i], 60));
	}
}

static void test_a_jump_of_the_delay_has_to_last(void **state)
{
	struct group *g = serve_data(state);

	for (int i = 0; i < 3; i++) {
		assert_int_equal(count_behind(g, 1, 0), 0);
		assert_int_equal(count_behind(g, 58, 3600), 0);
	}
	assert_int_equal(count_behind(g, 1, 3600), 0);
	assert_int_equal(count_behind(g, 5, 3600), 5);
	/* It reconnects between two checks, and reports no delay for a moment. */
	assert_int_equal(count_behind(g, 1, 0), 0);
	assert_int_equal(count_behind(g, 5, 3600), 5);
}

static void test_a_standby_that_returns_with_a_backlog_gets_little_patience(void **state)
{
	struct group *g = serve_data(state);

	run(g, "p..");
	assert_int_equal(count_behind(g, 5, 3600), 5);
	run(g, "p..");
	assert_int_equal(count_behind(g, 3, 0), 0);
	assert_int_equal(count_behind(g, 5, 3600), 4);
}

static void test_a_standby_of_another_database_is_behind(void **state)
{
	struct group *g = *state;

	show(g, "550");
	serve_data(state);
	assert_false(is_behind(g, 9000, 0));
	show(g, "570");
	assert_true(is_behind(g, 9000, 0));
	show(g, "500");
	assert_false(is_behind(g, 9000, 0));
}

static void test_an_unchecked_restart_waits_for_a_standby(void **state)
{
	struct group *g = serve_data(state);

	g->servers[0].unwatched = true;
	expect(g, "p..", PRIMARY_SERVED, "1xx");
	g->view.restarted_unchecked = true;
	expect(g, "p..", PRIMARY_MISSING, "0xx");
	g->view.n = 1;
	expect(g, "p..", PRIMARY_SERVED, "1xx");
	g->view.n = N;
	g->servers[1].streams = true;
	expect(g, "ps.", PRIMARY_SERVED, "1xx");
	g->servers[1].unwatched = true;
	expect(g, "ps.", PRIMARY_MISSING, "0xx");
}

/* Lets server 1 come to this position as a standby of PostgreSQL. */
static void copy_log(struct group *g, const char *answers, uint64_t position)
{
	g->attempts[1].position = (struct position){position, position, .is_log_copied = true};
	g->servers[0].closed = answers[0] == '.';
	run(g, answers);
}

/* Server 1 copies up to 400 while the holder's vipd is stopped. The holder then restarts at `position`. */
static struct group *restart_after_unseen_writes(void **state, uint64_t position)
{
	struct group *g = serve_data(state);

	g->servers[0].unwatched = true;
	copy_log(g, "ps.", 300);
	copy_log(g, "ps.", 350);
	assert_int_equal(g->servers[1].copied.term, 0);
	copy_log(g, ".s.", 400);
	g->servers[0].unwatched = false;
	set_position(g, 0, position, position);
	return g;
}

static void test_what_a_standby_has_copied_counts(void **state)
{
	struct group *g = restart_after_unseen_writes(state, 399);

	expect(g, "Ps.", PRIMARY_BARRED, "xxx");
	/* The bar outlasts the standby. */
	g->watches[1] = (struct primary_watch){0};
	repeat(g, "p..", 2);
	expect(g, "P..", PRIMARY_BARRED, "xxx");
	set_position(g, 0, 400, 400);
	expect(g, "P..", PRIMARY_SERVED, "1xx");
}

static void test_a_standby_may_copy_more_than_a_run_has_started_with(void **state)
{
	struct group *g = restart_after_unseen_writes(state, 400);

	/* It has restarted without its vipd. That comes back, finds it at 400, but has not recorded the run yet. */
	g->servers[0].unwatched = true;
	g->servers[0].closed = false;
	g->attempts[0].socket = g->record.progress.run;
	copy_log(g, "ps.", 400);
	copy_log(g, "ps.", 405);
	copy_log(g, "-s.", 407);
	copy_log(g, "Ps.", 410);
	copy_log(g, "ps.", 420);
	run(g, "p..");
	g->servers[0].unwatched = false;
	expect(g, "p..", PRIMARY_SERVED, "1xx");
	copy_log(g, "ps.", 430);
	copy_log(g, "ps.", 440);
	expect(g, "p..", PRIMARY_SERVED, "1xx");
}

static void test_a_standby_that_is_ahead_since_an_earlier_term_bars_nobody(void **state)
{
	struct group *g = restart_after_unseen_writes(state, 350);

	run(g, "Ps.");
	primary_record_give(&g->record, &g->servers[0].id, 1, "operator");
	for (int i = 0; i < 3; i++)
		copy_log(g, "ps.", 400);
	copy_log(g, ".s.", 400);
	expect(g, "Ps.", PRIMARY_SERVED, "1xx");
}

static void test_a_standby_of_another_primary_bars_nobody(void **state)
{
	struct group *g = serve_data(state);

	copy_log(g, "psP", 500);
	copy_log(g, "psp", 600);
	copy_log(g, ".s.", 600);
	expect(g, "Ps.", PRIMARY_SERVED, "1xx");
}

static void test_a_standby_of_another_database_bars_nobody(void **state)
{
	struct group *g = *state;

	show(g, "570");
	serve_data(state);
	copy_log(g, "ps.", 500);
	copy_log(g, "ps.", 600);
	copy_log(g, ".s.", 600);
	expect(g, "Ps.", PRIMARY_SERVED, "1xx");
}

static void test_a_replica_with_a_log_of_its_own_bars_nobody(void **state)
{
	struct group *g = serve_data(state);

	for (uint64_t position = 500; position < 503; position++) {
		set_position(g, 1, position, position);
		run(g, "ps.");
	}
	run(g, "...");
	expect(g, "Ps.", PRIMARY_SERVED, "1xx");
}

static enum primary_data data_at(struct group *g, const char *answers, size_t i, uint64_t position)
{
	set_position(g, i, position, position);
	g->servers[i].closed = answers[i] == '.';
	run(g, answers);
	return g->watches[i].data;
}

static void test_a_holder_shows_its_data_in_any_role(void **state)
{
	struct group *g = serve_data(state);

	assert_int_equal(data_at(g, "-s.", 0, 0), DATA_PRESUMED);
	assert_int_equal(data_at(g, ".s.", 0, 0), DATA_UNCHECKED);
	assert_int_equal(data_at(g, "-s.", 0, 0), DATA_UNCHECKED);
	assert_int_equal(data_at(g, "-s.", 0, 300), DATA_PRESUMED);
	assert_int_equal(data_at(g, "-s.", 0, 299), DATA_LACKING);
	assert_int_equal(data_at(g, "ss.", 0, 299), DATA_LACKING);
	/* After a promotion it must reach the new holder. */
	set_position(g, 1, 310, 310);
	for (int i = 0; i < 3; i++)
		assert_int_equal(data_at(g, "sp.", 0, 299), DATA_LACKING);
	assert_int_equal(data_at(g, "sp.", 0, 310), DATA_PRESUMED);
}

static void test_a_stopped_holder_is_an_ordinary_standby_after_a_switchover(void **state)
{
	struct group *g = serve_data(state);

	assert_int_equal(data_at(g, ".s.", 0, 0), DATA_UNCHECKED);
	set_position(g, 1, 310, 310);
	repeat(g, ".p.", 2);
	assert_int_equal(data_at(g, "sp.", 0, 300), DATA_PRESUMED);
}

static void test_a_replica_that_fails_its_check_is_measured_too(void **state)
{
	struct group *g = serve_data(state);

	assert_int_equal(data_at(g, ".-.", 1, 200), DATA_PRESUMED);
	assert_int_equal(data_at(g, ".-.", 1, 199), DATA_LACKING);
	assert_int_equal(data_at(g, ".-.", 1, 300), DATA_PRESUMED);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_copies_merge_in_any_order),
		cmocka_unit_test(test_what_is_no_entry_is_skipped),
		cmocka_unit_test(test_a_full_record_keeps_the_last_holders),
		TEST(test_a_check_without_the_word_counts_failures),
		TEST(test_the_word_of_another_server_counts),
		TEST(test_one_failed_check_gives_a_restarted_server_nothing),
		TEST(test_a_restart_is_no_promotion),
		TEST(test_a_late_pass_counts_only_in_the_term_in_which_it_began),
		TEST(test_a_forced_drain_promotes_nobody),
		TEST(test_a_holder_at_a_new_address_is_known_until_it_restarts),
		TEST(test_a_failover_tool_knows_more_than_an_unchecked_pass),
		TEST(test_a_promotion_beside_the_holder_counts_for_a_minute),
		TEST(test_a_standby_may_follow_a_barred_server),
		TEST(test_a_stale_server_hides_no_promotion),
		TEST(test_a_cut_off_or_deposed_holder_loses_its_connections),
		TEST(test_sentinel_may_choose_any_standby_of_the_holder),
		TEST(test_drains_choose_and_lift_no_bar),
		TEST(test_a_conflict_waits_for_a_demotion),
		TEST(test_with_any_the_holder_stays),
		TEST(test_a_node_that_has_not_heard_keeps_its_kernel),
		TEST(test_another_database_is_barred_until_the_first_is_back),
		TEST(test_a_node_needs_no_written_bar_to_avoid_another_database),
		TEST(test_a_promotion_outranks_a_database_that_is_back),
		TEST(test_an_operator_accepts_another_database),
		TEST(test_another_database_counts_if_no_server_has_the_first),
		TEST(test_an_unknown_database_and_any_bar_nobody),
		TEST(test_a_rebuilt_host_that_began_alone_is_barred_when_it_joins),
		TEST(test_older_data_is_barred_until_all_is_back),
		TEST(test_the_last_position_before_a_stop_counts),
		TEST(test_a_power_cut_may_take_back_a_minute_of_the_binary_log),
		TEST(test_a_running_holder_may_reset_its_binary_log),
		TEST(test_new_writes_do_not_replace_lost_ones),
		TEST(test_a_machine_that_is_restored_with_its_memory_is_barred),
		TEST(test_a_single_server_and_any_may_go_back),
		TEST(test_a_database_that_was_made_anew_needs_no_standby_to_be_barred),
		TEST(test_the_position_of_a_rival_bars_nobody),
		TEST(test_a_rebuilt_host_that_began_alone_does_not_lower_the_position),
		TEST(test_the_record_changes_once_a_minute_and_only_after_writes),
		TEST(test_a_recorded_flushed_lsn_is_not_compared_with_a_checkpoint),
		TEST(test_a_power_cut_may_take_back_the_flushed_lsn),
		TEST(test_a_bar_for_a_new_digit_ends),
		TEST(test_a_bar_for_a_new_digit_lasts_after_a_restart),
		TEST(test_a_bar_for_a_new_digit_lasts_after_a_promotion),
		TEST(test_a_standby_needs_what_the_holder_had_a_minute_ago),
		TEST(test_no_position_overrules_a_reported_delay),
		TEST(test_a_jump_of_the_delay_has_to_last),
		TEST(test_a_standby_that_returns_with_a_backlog_gets_little_patience),
		TEST(test_a_standby_of_another_database_is_behind),
		TEST(test_a_holder_shows_its_data_in_any_role),
		TEST(test_a_stopped_holder_is_an_ordinary_standby_after_a_switchover),
		TEST(test_a_replica_that_fails_its_check_is_measured_too),
		TEST(test_what_a_standby_has_copied_counts),
		TEST(test_a_standby_may_copy_more_than_a_run_has_started_with),
		TEST(test_a_standby_that_is_ahead_since_an_earlier_term_bars_nobody),
		TEST(test_a_standby_of_another_primary_bars_nobody),
		TEST(test_a_standby_of_another_database_bars_nobody),
		TEST(test_a_replica_with_a_log_of_its_own_bars_nobody),
		TEST(test_an_unchecked_restart_waits_for_a_standby),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
