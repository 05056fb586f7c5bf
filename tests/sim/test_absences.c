/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Hosts come and go, and leave nothing behind: the rules of gossip/absence.c and forget.c, with their
 * default times. Minutes are simulated, and hours are skipped.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sim.h"
#include "tests/lib/seed.h"

#define MINUTE (60 * SEC)
#define HOUR (60 * MINUTE)
#define DAY (24 * HOUR)
#define HOSTS_MAX 64
/* SUBJECT is the host that most scenarios are about. SLEEPER is a host that misses what happens to SUBJECT. */
#define SUBJECT 1
#define SLEEPER 2

struct world {
	struct sim *sim;
	uint64_t seed;
	unsigned size;   /* The number of hosts at the beginning. */
	unsigned n_used; /* The number of hosts that have ever run. */
};

/* How a node sees a host. */
enum view { FORGOTTEN, UP, HEARD, DOWN, LEFT, UNTESTED };

static uint64_t first_seed;

static void check(const struct world *w, bool holds, const char *what)
{
	if (!holds)
		fail_msg("%u nodes, seed %llu, at %.2f s: %s", w->size, (unsigned long long)w->seed,
			(double)sim_now(w->sim) / SEC, what);
}

static enum view view_of(const struct world *w, unsigned i, unsigned host)
{
	struct gossip_member m;

	if (!gossip_member_get(sim_gossip(w->sim, i), sim_id(host), &m) || m.incarnation == 0 ||
		m.on_probation)
		return FORGOTTEN;
	if (m.status == GOSSIP_STATUS_DOWN)
		return m.left ? LEFT : DOWN;
	if (m.status == GOSSIP_STATUS_UNKNOWN)
		return UNTESTED;
	return m.status == GOSSIP_STATUS_UP ? UP : HEARD;
}

static void all_see(const struct world *w, unsigned host, enum view view, const char *what)
{
	for (unsigned i = 0; i < w->n_used; i++)
		check(w, !sim_running(w->sim, i) || view_of(w, i, host) == view, what);
}

/* Checks that each node's member table has exactly the running hosts, and shows them as up. */
static void check_clean(const struct world *w)
{
	struct gossip_stats stats;

	for (unsigned i = 0; i < w->n_used; i++) {
		if (!sim_running(w->sim, i))
			continue;
		all_see(w, i, UP, "a host that runs is up");
		gossip_stats(sim_gossip(w->sim, i), &stats);
		check(w, stats.n_absent == 0, "no other record is left");
	}
}

static void skip_time(const struct world *w, nsec_t duration)
{
	sim_run(w->sim, 8 * SEC);
	sim_skip(w->sim, duration);
	sim_run(w->sim, 8 * SEC);
}

static unsigned add_host(struct world *w, unsigned contact)
{
	sim_start(w->sim, w->n_used);
	sim_contact(w->sim, w->n_used, contact);
	sim_run(w->sim, 2 * SEC);
	return w->n_used++;
}

static void in_world(void (*scenario)(struct world *w), unsigned size)
{
	struct sim_options o = sim_options(HOSTS_MAX, first_seed + size);
	struct world w = {NULL, o.seed, size};
	const char *error;

	o.cold = true;
	o.n_contacts = 1;
	w.sim = sim_new(&o);
	while (w.n_used < size)
		sim_start(w.sim, w.n_used++);
	skip_time(&w, 30 * DAY);
	scenario(&w);
	error = sim_error(w.sim);
	check(&w, !error, error);
	sim_free(w.sim);
}

static void in_each_world(void (*scenario)(struct world *w))
{
	in_world(scenario, 4);
	in_world(scenario, 8);
	in_world(scenario, 24);
}

static uint64_t idle_bytes(const struct world *w)
{
	sim_run(w->sim, 30 * SEC);
	sim_traffic_reset(w->sim);
	sim_run(w->sim, MINUTE);
	return sim_traffic(w->sim, SIM_ALL).bytes;
}

/* ---- The age of an absence ---- */

static void every_witness_is_replaced(struct world *w)
{
	sim_crash(w->sim, SUBJECT);
	skip_time(w, 23 * HOUR);
	for (unsigned i = 0; i < w->size; i++) {
		add_host(w, w->n_used - 1);
		sim_crash(w->sim, i);
	}
	skip_time(w, 50 * MINUTE);
	all_see(w, SUBJECT, LEFT, "new hosts know that it has left");
	skip_time(w, 10 * MINUTE);
	all_see(w, SUBJECT, FORGOTTEN, "they forget it a day after its end");
	skip_time(w, DAY);
	check_clean(w);
}

static void test_the_age_travels_with_the_record(void **state)
{
	in_each_world(every_witness_is_replaced);
}

static void process_ends_days_before_its_host(struct world *w)
{
	sim_kill(w->sim, SUBJECT);
	skip_time(w, 3 * DAY);
	all_see(w, SUBJECT, HEARD, "a host without a process stays");
	sim_crash(w->sim, SUBJECT);
	sim_run(w->sim, 5 * SEC);
	add_host(w, 0);
	skip_time(w, 23 * HOUR);
	all_see(w, SUBJECT, LEFT, "its day has begun with its kernel's silence");
	skip_time(w, HOUR);
	check_clean(w);
}

static void test_the_age_counts_from_the_kernels_last_answer(void **state)
{
	in_each_world(process_ends_days_before_its_host);
}

static void network_is_off_for_days(struct world *w)
{
	sim_kill(w->sim, SUBJECT);
	sim_run(w->sim, 5 * SEC);
	for (unsigned i = 0; i < w->size; i++)
		sim_isolate(w->sim, i);
	skip_time(w, 3 * DAY);
	for (unsigned i = 0; i < w->size; i++)
		sim_join(w->sim, i);
	sim_run(w->sim, MINUTE);
	all_see(w, SUBJECT, HEARD, "the host without a process is still there");
	all_see(w, SLEEPER, UP, "and so are the others");
}

static void test_nobody_leaves_while_nobody_can_judge(void **state)
{
	in_each_world(network_is_off_for_days);
}

/* ---- Other machines at a former member's address ---- */

static void kernel_returns_early_and_late(struct world *w)
{
	sim_crash(w->sim, SUBJECT);
	skip_time(w, 8 * MINUTE);
	all_see(w, SUBJECT, DOWN, "it has not left yet");
	sim_power_on(w->sim, SUBJECT);
	sim_run(w->sim, 2 * MINUTE);
	all_see(w, SUBJECT, HEARD, "its kernel counts within ten minutes");

	sim_crash(w->sim, SUBJECT);
	skip_time(w, 9 * MINUTE);
	add_host(w, 0);
	sim_run(w->sim, MINUTE);
	all_see(w, SUBJECT, LEFT, "a node that has come later takes the word");
	sim_power_on(w->sim, SUBJECT);
	add_host(w, 0);
	sim_run(w->sim, MINUTE);
	all_see(w, SUBJECT, LEFT, "a kernel proves nothing now");
	sim_start(w->sim, SUBJECT);
	sim_run(w->sim, 3 * SEC);
	all_see(w, SUBJECT, UP, "its own process brings it back");
}

static void test_after_ten_minutes_a_kernel_proves_nothing(void **state)
{
	in_each_world(kernel_returns_early_and_late);
}

static void all_see_lapsed(const struct world *w, bool lapsed, const char *what)
{
	struct gossip_member m;

	all_see(w, SUBJECT, HEARD, "a kernel is heard");
	for (unsigned i = 0; i < w->n_used; i++)
		if (sim_running(w->sim, i))
			check(w,
				gossip_member_get(sim_gossip(w->sim, i), sim_id(SUBJECT), &m) &&
					m.lapsed == lapsed,
				what);
}

static void power_cut(const struct world *w, nsec_t duration)
{
	sim_crash(w->sim, SUBJECT);
	sim_run(w->sim, duration);
	sim_power_on(w->sim, SUBJECT);
	sim_run(w->sim, MINUTE);
}

static void kernel_returns_after_silences(struct world *w)
{
	power_cut(w, 5 * SEC);
	all_see_lapsed(w, false, "a short silence raises no doubt");
	power_cut(w, MINUTE);
	all_see_lapsed(w, false, "nor does one of a host that had no process");
	sim_start(w->sim, SUBJECT);
	sim_run(w->sim, 5 * SEC);
	power_cut(w, 20 * SEC);
	all_see_lapsed(w, true, "a longer one does");
	add_host(w, 0);
	skip_time(w, DAY);
	all_see_lapsed(w, true, "that lasts, and a new node knows it");
	sim_start(w->sim, SUBJECT);
	sim_run(w->sim, 5 * SEC);
	sim_kill(w->sim, SUBJECT);
	sim_run(w->sim, MINUTE);
	all_see_lapsed(w, false, "its own process ends the doubt");
}

static void test_after_a_long_silence_a_kernel_may_be_anothers(void **state)
{
	in_each_world(kernel_returns_after_silences);
}

static void kernel_returns_during_a_pause(struct world *w)
{
	sim_crash(w->sim, SUBJECT);
	sim_run(w->sim, MINUTE);
	sim_power_on(w->sim, SUBJECT);
	sim_skip(w->sim, HOUR);
	sim_run(w->sim, 10 * SEC);
	all_see(w, SUBJECT, HEARD, "the last call finds it");
}

static void test_only_a_host_that_is_still_silent_has_left(void **state)
{
	in_each_world(kernel_returns_during_a_pause);
}

/* The host SLEEPER is cut off or paused for a long time, which begins before or after SUBJECT crashes. When SLEEPER
 * returns, a machine outside the cluster answers at SUBJECT's address. SLEEPER must never convince another node that
 * SUBJECT is back. */
static void sleeper_returns(struct world *w, nsec_t after, enum view expected)
{
	bool pauses = sim_random(w->sim, 2);

	if (sim_random(w->sim, 2))
		sim_crash(w->sim, SUBJECT);
	sim_run(w->sim, 5 * SEC);
	if (pauses)
		sim_pause_for(w->sim, SLEEPER, 40 * SEC);
	else
		sim_isolate(w->sim, SLEEPER);
	sim_run(w->sim, 5 * SEC);
	sim_crash(w->sim, SUBJECT);
	skip_time(w, after / 2);
	skip_time(w, after / 2);
	sim_power_on(w->sim, SUBJECT);
	sim_join(w->sim, SLEEPER);
	for (unsigned i = 0; i < 1500; i++) {
		sim_run(w->sim, 100 * MSEC);
		check(w, view_of(w, 0, SUBJECT) == expected, "the sleeper's news change nothing");
	}
	check(w, view_of(w, SLEEPER, SUBJECT) != HEARD,
		"the sleeper does not believe the stranger");
	skip_time(w, 10 * MINUTE);
	all_see(w, SUBJECT, expected, "it has the word by its own last call");
	all_see(w, SLEEPER, UP, "and is back");
}

static void sleeper_returns_after_an_hour(struct world *w)
{
	sleeper_returns(w, HOUR, LEFT);
}

static void sleeper_returns_after_a_week(struct world *w)
{
	sleeper_returns(w, 7 * DAY, FORGOTTEN);
	check_clean(w);
}

static void test_a_node_that_was_away_brings_nobody_back(void **state)
{
	in_each_world(sleeper_returns_after_an_hour);
	in_each_world(sleeper_returns_after_a_week);
}

static void sleeper_outlasts_an_order(struct world *w)
{
	struct sim *s = w->sim;

	sim_isolate(s, SLEEPER);
	sim_crash(s, SUBJECT);
	sim_run(s, 5 * SEC);
	for (unsigned i = 0; i < w->size; i++)
		if (i != SLEEPER && i != SUBJECT) {
			gossip_forget(sim_gossip(s, i), 0, sim_id(SUBJECT), UINT64_MAX);
			gossip_readmit(sim_gossip(s, i), sim_id(SUBJECT));
			sim_app_drain(s, i);
		}
	skip_time(w, 30 * DAY);
	sim_power_on(s, SUBJECT);
	sim_join(s, SLEEPER);
	sim_run(s, 3 * MINUTE);
	check_clean(w);
}

static void test_nor_after_an_operators_order_has_expired(void **state)
{
	in_each_world(sleeper_outlasts_an_order);
}

static void replacements_come_late(struct world *w)
{
	for (unsigned i = 1; i < w->size; i++)
		sim_crash(w->sim, i);
	skip_time(w, 2 * DAY);
	for (unsigned i = 0; i < w->size / 2; i++)
		add_host(w, 0);
	sim_run(w->sim, MINUTE);
	all_see(w, SUBJECT, DOWN, "the new hosts give the missing votes");
	skip_time(w, HOUR);
	check_clean(w);
}

static void test_a_lone_survivor_loses_the_dead_when_new_hosts_come(void **state)
{
	in_each_world(replacements_come_late);
}

static uint64_t probes_in_a_minute(const struct world *w, unsigned i)
{
	struct gossip_stats before, after;

	gossip_stats(sim_gossip(w->sim, i), &before);
	sim_run(w->sim, MINUTE);
	gossip_stats(sim_gossip(w->sim, i), &after);
	return after.probes - before.probes;
}

static void stranger_comes_to_a_lone_survivor(struct world *w)
{
	unsigned n_lost = w->size - 1, expected = 60 * (n_lost < 5 ? n_lost : 5);

	for (unsigned i = 1; i < w->size; i++)
		sim_crash(w->sim, i);
	skip_time(w, 2 * HOUR);
	check(w, sim_self(w->sim, 0) == GOSSIP_SELF_CUT_OFF, "the survivor is cut off");
	assert_in_range(probes_in_a_minute(w, 0), expected / 2, expected * 3 / 2);
	sim_power_on(w->sim, SUBJECT);
	sim_run(w->sim, 5 * SEC * w->size);
	all_see(w, SUBJECT, HEARD, "it has found a kernel without a process");
}

static void test_a_cut_off_node_keeps_calling_at_a_limited_rate(void **state)
{
	in_world(stranger_comes_to_a_lone_survivor, 3);
	in_each_world(stranger_comes_to_a_lone_survivor);
}

/* ---- Replaced hosts ---- */

static void one_host_is_rebuilt_often(struct world *w)
{
	uint64_t when_new = idle_bytes(w);
	unsigned latest = SUBJECT;

	for (unsigned i = 0; i < 25; i++) {
		sim_crash(w->sim, latest);
		sim_run(w->sim, sim_random(w->sim, 3 * SEC));
		sim_take_address(w->sim, w->n_used, SUBJECT);
		latest = add_host(w, 0);
	}
	check(w, idle_bytes(w) < when_new * 105 / 100, "earlier ids cost nothing");
	all_see(w, SUBJECT, HEARD, "an earlier id shows that its successor's host lives");
	sim_crash(w->sim, latest);
	sim_run(w->sim, 2 * SEC);
	all_see(w, SUBJECT, DOWN, "and that it is down");
	sim_start(w->sim, latest);
	skip_time(w, DAY);
	check_clean(w);
}

static void test_earlier_ids_cost_nothing_and_go(void **state)
{
	in_each_world(one_host_is_rebuilt_often);
}

/*
 * The new host is 10 ms away, so the others know its record for a while before they know its links. If they find the
 * old one down meanwhile, they must not say that of the new one. The simulator's own check of each verdict would fail.
 */
static void a_host_is_rebuilt_before_it_is_missed(struct world *w)
{
	unsigned latest = SUBJECT;

	for (nsec_t gap = 0; gap < 500 * MSEC; gap += 20 * MSEC) {
		sim_crash(w->sim, latest);
		sim_run(w->sim, gap);
		sim_take_address(w->sim, w->n_used, SUBJECT);
		sim_slow(w->sim, w->n_used, 10 * MSEC);
		latest = add_host(w, 0);
		all_see(w, latest, UP, "the new id is up");
	}
}

static void test_a_new_id_does_not_inherit_the_verdict_on_the_old_one(void **state)
{
	in_each_world(a_host_is_rebuilt_before_it_is_missed);
}

static void check_no_loss(const struct world *w)
{
	struct gossip_neighbour n;

	for (unsigned i = 0; i < w->n_used; i++)
		for (size_t at = 0; sim_running(w->sim, i) &&
				    gossip_neighbour_next(sim_gossip(w->sim, i), &at, &n);)
			check(w, n.loss_permille < 200, "no link seems to lose packets");
}

/* The new host gets the last heartbeats for the old one, whose links are hours old and so have other numbers. */
static void a_host_is_rebuilt_between_two_heartbeats(struct world *w)
{
	unsigned latest = SUBJECT;

	for (unsigned round = 0; round < 12; round++) {
		skip_time(w, HOUR + sim_random(w->sim, 3 * HOUR));
		sim_crash(w->sim, latest);
		sim_take_address(w->sim, w->n_used, SUBJECT);
		latest = add_host(w, 0);
		sim_run(w->sim, 20 * SEC);
		check_no_loss(w);
	}
}

static void test_heartbeats_for_the_old_id_do_not_spoil_the_new_links(void **state)
{
	in_each_world(a_host_is_rebuilt_between_two_heartbeats);
}

/* Its address goes to a machine that is still off, so the simulator accepts a verdict without a test. */
static void a_new_host_dies_while_it_joins(struct world *w)
{
	unsigned latest = SUBJECT;

	for (nsec_t life = 20 * MSEC; life < 140 * MSEC; life += 10 * MSEC) {
		unsigned brief = w->n_used++;

		sim_crash(w->sim, latest);
		sim_take_address(w->sim, brief, SUBJECT);
		sim_slow(w->sim, brief, 10 * MSEC);
		sim_start(w->sim, brief);
		sim_contact(w->sim, brief, 0);
		sim_run(w->sim, life);
		sim_crash(w->sim, brief);
		sim_take_address(w->sim, w->n_used, SUBJECT);
		sim_run(w->sim, 5 * SEC);
		check(w, view_of(w, 0, brief) != HEARD, "its address does not count as alive");
		latest = add_host(w, 0);
	}
}

static void test_a_new_id_is_spared_only_for_seconds(void **state)
{
	in_each_world(a_new_host_dies_while_it_joins);
}

static void many_workers_are_deleted(struct world *w)
{
	uint64_t when_new = idle_bytes(w);

	while (w->n_used < HOSTS_MAX) {
		sim_crash(w->sim, add_host(w, 0));
		skip_time(w, HOUR);
	}
	check(w, idle_bytes(w) < when_new * 105 / 100, "lost addresses cost next to nothing");
}

static void test_hosts_that_have_left_cost_little(void **state)
{
	in_world(many_workers_are_deleted, 4);
}

static void contact_goes_and_then_the_peer(struct world *w)
{
	sim_crash(w->sim, 0);
	skip_time(w, 2 * DAY);
	sim_crash(w->sim, SUBJECT);
	sim_run(w->sim, 2 * SEC);
	all_see(w, SUBJECT, DOWN, "a forgotten contact is no reason for doubt");
}

static void test_the_last_two_hosts_judge_each_other(void **state)
{
	in_world(contact_goes_and_then_the_peer, 3);
}

/* Of eight contacts, only host 0 runs. Every second host gets its contacts late, as from a slow name server. */
static void hosts_join_through_dead_contacts(struct world *w)
{
	enum { N_CONTACTS = 8 };
	unsigned contacts[N_CONTACTS] = {0};

	for (unsigned i = 1; i < N_CONTACTS; i++)
		contacts[i] = HOSTS_MAX - i;
	while (w->n_used < HOSTS_MAX - N_CONTACTS) {
		unsigned host = w->n_used++;

		sim_start(w->sim, host);
		sim_contacts(w->sim, host, NULL, 0);
		sim_run(w->sim, host % 2 ? 10 * SEC : 0);
		sim_contacts(w->sim, host, contacts, N_CONTACTS);
		sim_run(w->sim, 3 * SEC);
		check(w, view_of(w, host, 0) == UP, "the host has found the living contact");
	}
}

static void test_contacts_are_tried_in_turn(void **state)
{
	in_world(hosts_join_through_dead_contacts, 1);
}

/* ---- Splits ---- */

/* Splits the cluster for `duration`, and checks that it heals although host 0, through which the nodes have joined, is
 * gone. The host SUBJECT runs on one side without its daemon, and must stay a member. */
static void split(struct world *w, nsec_t duration, enum view meanwhile)
{
	unsigned half = w->size / 2 + 2, cut;

	add_host(w, 0);
	add_host(w, 0);
	sim_crash(w->sim, 0);
	sim_kill(w->sim, SUBJECT);
	skip_time(w, 2 * DAY);
	cut = sim_cut(w->sim, 0, half, half, HOSTS_MAX - half, false);
	skip_time(w, duration / 2);
	skip_time(w, duration / 2);
	check(w, view_of(w, half, SUBJECT) == meanwhile && view_of(w, SLEEPER, half) == meanwhile,
		"each side has given the other up");
	sim_heal(w->sim, cut);
	for (unsigned i = 0; i < 1500; i++) {
		sim_run(w->sim, 100 * MSEC);
		check(w, view_of(w, SLEEPER, SUBJECT) == HEARD, "its own side keeps the subject");
	}
	for (unsigned i = SLEEPER; i < w->n_used; i++)
		all_see(w, i, UP, "the split has healed");
	skip_time(w, 2 * DAY);
	all_see(w, SUBJECT, HEARD, "the other side has the subject again");
}

static void split_of_an_hour(struct world *w)
{
	split(w, HOUR, LEFT);
}

static void split_of_two_days(struct world *w)
{
	split(w, 2 * DAY, FORGOTTEN);
}

static void test_long_splits_heal(void **state)
{
	in_each_world(split_of_an_hour);
	in_each_world(split_of_two_days);
}

static int choose_seed(void **state)
{
	first_seed = test_seed(1);
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_age_travels_with_the_record),
		cmocka_unit_test(test_the_age_counts_from_the_kernels_last_answer),
		cmocka_unit_test(test_nobody_leaves_while_nobody_can_judge),
		cmocka_unit_test(test_after_ten_minutes_a_kernel_proves_nothing),
		cmocka_unit_test(test_after_a_long_silence_a_kernel_may_be_anothers),
		cmocka_unit_test(test_only_a_host_that_is_still_silent_has_left),
		cmocka_unit_test(test_a_node_that_was_away_brings_nobody_back),
		cmocka_unit_test(test_nor_after_an_operators_order_has_expired),
		cmocka_unit_test(test_a_lone_survivor_loses_the_dead_when_new_hosts_come),
		cmocka_unit_test(test_a_cut_off_node_keeps_calling_at_a_limited_rate),
		cmocka_unit_test(test_earlier_ids_cost_nothing_and_go),
		cmocka_unit_test(test_a_new_id_does_not_inherit_the_verdict_on_the_old_one),
		cmocka_unit_test(test_heartbeats_for_the_old_id_do_not_spoil_the_new_links),
		cmocka_unit_test(test_a_new_id_is_spared_only_for_seconds),
		cmocka_unit_test(test_hosts_that_have_left_cost_little),
		cmocka_unit_test(test_the_last_two_hosts_judge_each_other),
		cmocka_unit_test(test_contacts_are_tried_in_turn),
		cmocka_unit_test(test_long_splits_heal),
	};

	return cmocka_run_group_tests(tests, choose_seed, NULL);
}
