/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tests whether another node's services stay in use while that node is away, and after either node restarts or
 * reboots.
 */
#include "agent/sources/services/hosts.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "tests/lib/seed.h"
#include "tests/lib/tables.h"

#define ID 7
#define WALL 1000000
#define DAY 86400
#define PASSES "address 10.0.0.5\noffer tcp 1 a:1 a 9 ok\nwith primary=yes\n"

#define DEAD (15 * NSEC_PER_SEC)

struct world {
	struct liveness *liveness;
	struct hosts *hosts;
	struct offering *offering;
	struct catalog *catalog;
	uint64_t wall;
	nsec_t now, dead_confirm;
};

static void start(struct world *w)
{
	w->liveness = liveness_new(&(struct health_options){.confirm = w->dead_confirm});
	w->hosts = hosts_new(w->liveness);
	w->offering = offering_new("vip.internal", false);
	w->catalog = catalog_new(&(struct vip_table_options){.zone = "vip.internal"});
}

static void stop(struct world *w)
{
	catalog_free(w->catalog);
	offering_free(w->offering);
	hosts_free(w->hosts);
	liveness_free(w->liveness);
}

static int set_up(void **state)
{
	struct world *w = xcalloc(1, sizeof(*w));

	w->wall = WALL;
	w->now = 1;
	w->dead_confirm = DEAD;
	start(w);
	*state = w;
	return 0;
}

static int tear_down(void **state)
{
	stop(*state);
	free(*state);
	return 0;
}

static void restore(void *userdata, struct document *d)
{
	struct world *w = userdata;

	hosts_set_document(w->hosts, d->head.node, d, w->wall);
	document_free(d);
}

static void tell(struct world *w, uint64_t incarnation, const char *text)
{
	const struct document_head head = {ID, incarnation, 1, .key = SERVICES_DOCUMENT};
	struct document *d = document_new(&head, strlen(text));

	memcpy(d->bytes, text, d->n);
	restore(w, d);
}

static void hear(struct world *w, enum gossip_status status, uint64_t incarnation)
{
	const struct overlay_node node = {.id = ID,
		.incarnation = incarnation,
		.status = status,
		.n_addresses = 1,
		.addresses = {{AF_INET, {10, 0, 0, 5}}}};

	liveness_node(w->liveness, &node, w->now);
	hosts_node_changed(w->hosts, ID, w->wall);
}

static char *save(const struct world *w, bool only_changes)
{
	struct hosts_memory *m = hosts_save(w->hosts, "first", w->wall, only_changes);
	char *text;
	size_t n;
	FILE *f = open_memstream(&text, &n);

	hosts_memory_put(f, m);
	fclose(f);
	hosts_memory_free(m);
	return text;
}

/* Saves the state, and loads it `after` seconds later as a restarted vipd does. Any `boot` id but "first" means a
 * reboot. Returns the result of hosts_load(). */
static uint64_t restart(struct world *w, const char *boot, uint64_t after)
{
	const struct hosts_loader loader = {boot, w->wall + after, DAY, restore, w};
	AUTO_FREE char *text = save(w, false);

	stop(w);
	start(w);
	w->wall += after;
	return hosts_load(w->hosts, text, strlen(text), &loader);
}

static struct vip_table *table_of(const struct world *w)
{
	hosts_offer(w->hosts, w->offering);
	return next_table(w->offering, w->catalog, NULL, NULL, 0);
}

/* Checks the table's backend. `wanted` is "-" for none, or else its weight and flags: "f" if its check fails, "u" if
 * the check has not passed again since its host was silent, and "r" if the backend is known only from the saved
 * state. */
static void expect(const struct world *w, const char *wanted)
{
	struct vip_table *t = table_of(w);
	char got[8] = "-";

	if (t->n_vips)
		snprintf(got, sizeof(got), "%u%s%s%s", t->vips->backends->weight,
			t->vips->backends->failing ? "f" : "",
			t->vips->backends->unconfirmed ? "u" : "",
			t->vips->backends->remembered ? "r" : "");
	vip_table_free(t);
	assert_string_equal(got, wanted);
}

/* Reports a node with a new id at the known node's address. `started` is its start time in seconds. Returns whether
 * hosts_find_replaced() asks to be called again. */
static bool hear_newcomer(struct world *w, enum gossip_status status, uint64_t started)
{
	const struct overlay_node node = {.id = ID + 1,
		.incarnation = started << 32,
		.status = status,
		.n_addresses = 1,
		.addresses = {{AF_INET, {10, 0, 0, 5}}}};
	bool again;

	liveness_node(w->liveness, &node, 1);
	hosts_find_replaced(w->hosts, NULL, w->wall, &again);
	return again;
}

static void test_services_end_when_another_id_has_their_address(void **state)
{
	struct world *w = *state;

	tell(w, 1, PASSES);
	hear(w, GOSSIP_STATUS_UP, 1);
	hear_newcomer(w, GOSSIP_STATUS_UP, WALL - 60);
	expect(w, "1"); /* The service stays while both ids are up. */
	hear(w, GOSSIP_STATUS_AGENTLESS, 1);
	assert_true(hear_newcomer(w, GOSSIP_STATUS_UP, WALL));
	expect(w, "1"); /* The service stays for now: the new node may be about to offer it, too. */
	w->wall += 5;
	assert_false(hear_newcomer(w, GOSSIP_STATUS_UP, WALL));
	expect(w, "-");
	restart(w, "first", 1);
	expect(w, "-");
	tell(w, 1,
		PASSES); /* A neighbour still has the old node's service list, and passes it on. */
	hear(w, GOSSIP_STATUS_DOWN, 1);
	hear_newcomer(w, GOSSIP_STATUS_DOWN, WALL);
	expect(w, "-");
	hear(w, GOSSIP_STATUS_UP, 1);
	hear_newcomer(w, GOSSIP_STATUS_DOWN, WALL);
	expect(w, "1");
	hear(w, GOSSIP_STATUS_DOWN, 1);
	assert_false(hear_newcomer(w, GOSSIP_STATUS_UP, w->wall));
	/* The old node was down and its service unused, so the service ends without a delay. */
	expect(w, "-");
}

static void test_a_node_speaks_for_its_own_addresses(void **state)
{
	struct world *w = *state;

	tell(w, 1, PASSES);
	expect(w, "-");
	hear(w, GOSSIP_STATUS_UP, 1);
	expect(w, "1");
	restart(w, "first", 1);
	expect(w, "1r");
	tell(w, 2, "address 10.0.0.6\nservice tcp 1 a:1 a 9\n");
	expect(w, "-");
}

static void test_no_connection_before_the_first_success(void **state)
{
	struct world *w = *state;

	hear(w, GOSSIP_STATUS_UP, 1);
	tell(w, 1, "address 10.0.0.5\noffer tcp 1 a:1 a 9 new\n");
	expect(w, "0");
	tell(w, 1, "address 10.0.0.5\noffer tcp 1 a:1 a 9 never\n");
	expect(w, "0");
	tell(w, 1, "address 10.0.0.5\nservice tcp 1 a:1 a 9 bad\n");
	expect(w, "1f");
	restart(w, "first", 1);
	expect(w, "1fr");
}

static void return_without_vipd(struct world *w, nsec_t silence)
{
	hear(w, GOSSIP_STATUS_DOWN, 1);
	w->now += silence;
	liveness_tick(w->liveness, w->now);
	hear(w, GOSSIP_STATUS_AGENTLESS, 1);
}

static void test_a_success_ends_when_its_host_was_dead(void **state)
{
	struct world *w = *state;

	hear(w, GOSSIP_STATUS_UP, 1);
	tell(w, 1, PASSES);
	hear(w, GOSSIP_STATUS_AGENTLESS, 1);
	expect(w, "1");
	hear(w, GOSSIP_STATUS_DOWN, 1);
	/* The node returns with the same incarnation, so its vipd has not restarted; only the network had failed. */
	hear(w, GOSSIP_STATUS_UP, 1);
	expect(w, "1");
	return_without_vipd(w, DEAD);
	expect(w, "0");
	restart(w, "first", 1);
	hear(w, GOSSIP_STATUS_UP, 2);
	expect(w, "0");
	tell(w, 2, PASSES);
	expect(w, "1");
}

#define LEASED(term)                                                                    \
	"address 10.0.0.5\ntagged tcp 1 a:1 a 0 ok\nby docker container c1\n" term "\n" \
	"claim docker a 9 0\n"

static void test_a_port_that_docker_chose_ends_with_a_reboot(void **state)
{
	static const struct {
		const char *document, *without_vipd, *after_reboot;
	} cases[] = {
		{LEASED("lease daemon"), "1u", "0fu"},
		{LEASED("lease boot"), "1", "0f"},
		{LEASED("lease task"), "1", "1"},
		{LEASED(""), "1", "1"},
	};
	struct world *w = *state;

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		stop(w);
		start(w);
		hear(w, GOSSIP_STATUS_UP, 1);
		tell(w, 1, cases[i].document);
		hear(w, GOSSIP_STATUS_DOWN, 1);
		w->now += DEAD;
		liveness_tick(w->liveness, w->now);
		hear(w, GOSSIP_STATUS_UP, 1); /* The same vipd is back, so that was no reboot. */
		expect(w, "1");
		hear(w, GOSSIP_STATUS_AGENTLESS, 1);
		expect(w, cases[i].without_vipd);
		return_without_vipd(w, HEALTH_PAUSE);
		hear(w, GOSSIP_STATUS_UP, 2);
		expect(w, cases[i].after_reboot);
		tell(w, 2, cases[i].document);
		expect(w, "1");
	}
	/* After a reboot of this node, the other host may have lost power, too. */
	tell(w, 2, LEASED("lease boot"));
	restart(w, "first", 1);
	expect(w, "1r");
	restart(w, "second", 1);
	expect(w, "0fr");
}

/* Reports that a host which was listed as up answers without its vipd, after `silence`. */
static void answer_after(struct world *w, nsec_t silence)
{
	struct overlay_node node = *liveness_get(w->liveness, ID);

	node.status = GOSSIP_STATUS_AGENTLESS;
	node.silent = w->now;
	node.told = w->now += silence;
	liveness_node(w->liveness, &node, w->now);
	hosts_node_changed(w->hosts, ID, w->wall);
}

static void test_a_long_silence_without_a_verdict_ends_a_success(void **state)
{
	static const nsec_t confirms[] = {0, 2 * NSEC_PER_SEC, DEAD, 4 * DEAD};
	struct world *w = *state;

	for (size_t i = 0; i < ARRAY_SIZE(confirms); i++) {
		nsec_t enough = confirms[i] > DEAD ? confirms[i] : DEAD;

		stop(w);
		w->dead_confirm = confirms[i];
		start(w);
		hear(w, GOSSIP_STATUS_UP, 1);
		tell(w, 1, PASSES);
		answer_after(w, enough - 1);
		expect(w, "1");
		hear(w, GOSSIP_STATUS_UP, 1);
		answer_after(w, enough);
		expect(w, "0");
		restart(w, "first", 1);
		expect(w, "0r");
		hear(w, GOSSIP_STATUS_UP, 1);
		expect(w, "1");
	}
}

/* For a service without the option `primary`, a passed health check stays valid in the table after its host was dead.
 * Waiting for a new check is left to agent/readiness/ (BACKEND_UNCHECKED). */
static void test_the_success_of_a_service_without_a_primary_stays(void **state)
{
	struct world *w = *state;

	hear(w, GOSSIP_STATUS_UP, 1);
	tell(w, 1, "address 10.0.0.5\nservice tcp 1 a:1 a 9 ok\n");
	return_without_vipd(w, DEAD);
	expect(w, "1");
	restart(w, "second", 60);
	expect(w, "1r");
}

static void test_a_success_outlives_a_pause_without_a_vipd(void **state)
{
	struct world *w = *state;

	hear(w, GOSSIP_STATUS_UP, 1);
	tell(w, 1, PASSES);
	return_without_vipd(w, HEALTH_PAUSE - 1);
	expect(w, "1");
	return_without_vipd(w, DEAD - 1);
	expect(w, "1u");
	return_without_vipd(w, 1);
	expect(w, "1u");
	restart(w, "first", 3600);
	expect(w, "1ur");
	hear(w, GOSSIP_STATUS_UP, 2);
	expect(w, "1u");
	tell(w, 2, PASSES);
	expect(w, "1");
}

static void test_a_silence_ends_while_this_vipd_restarts(void **state)
{
	static const struct {
		uint64_t seconds;
		const char *wanted;
	} cases[] = {{2, "1"}, {3, "1u"}, {15, "0"}};
	struct world *w = *state;

	for (uint64_t i = 0; i < ARRAY_SIZE(cases); i++) {
		hear(w, GOSSIP_STATUS_UP, i + 1);
		tell(w, i + 1, PASSES);
		hear(w, GOSSIP_STATUS_DOWN, i + 1);
		restart(w, "first", cases[i].seconds);
		hear(w, GOSSIP_STATUS_AGENTLESS, i + 1);
		expect(w, cases[i].wanted);
	}
}

static void test_a_death_counts_while_this_host_stands_still(void **state)
{
	struct world *w = *state;

	hear(w, GOSSIP_STATUS_UP, 1);
	tell(w, 1, PASSES);
	hear(w, GOSSIP_STATUS_DOWN, 1);
	w->now += DEAD;
	hear(w, GOSSIP_STATUS_AGENTLESS, 1);
	expect(w, "0");
}

static void test_a_fall_in_the_memory_of_an_earlier_release(void **state)
{
	static const char text[] = "boot first 1000000\n"
				   "node 0000000000000007 1 1 1000000 1 0 57 0\n" PASSES;
	struct world *w = *state;
	const struct hosts_loader loader = {"first", WALL, DAY, restore, w};

	_Static_assert(sizeof(PASSES) == 57 + 1, "the line has its length");
	for (int silent = 0; silent <= 1; silent++) {
		stop(w);
		start(w);
		hosts_load(w->hosts, text, strlen(text), &loader);
		hear(w, silent ? GOSSIP_STATUS_DOWN : GOSSIP_STATUS_AGENTLESS, 1);
		expect(w, silent ? "1" : "0");
	}
}

static void test_a_restart_here_does_not_make_a_death_a_pause(void **state)
{
	struct world *w = *state;

	hear(w, GOSSIP_STATUS_UP, 1);
	tell(w, 1, PASSES);
	hear(w, GOSSIP_STATUS_DOWN, 1);
	w->now += DEAD;
	restart(w, "first", 1);
	return_without_vipd(w, 1);
	expect(w, "0");
}

static void test_a_further_pause_revives_no_success(void **state)
{
	struct world *w = *state;

	hear(w, GOSSIP_STATUS_UP, 1);
	tell(w, 1, PASSES);
	return_without_vipd(w, DEAD);
	for (int restarts = 0; restarts < 2; restarts++) {
		hear(w, GOSSIP_STATUS_DOWN, 1);
		expect(w, "0");
		hear(w, GOSSIP_STATUS_AGENTLESS, 1);
		expect(w, "0");
		restart(w, "first", 1);
		hear(w, GOSSIP_STATUS_AGENTLESS, 1);
	}
}

static void test_after_a_reboot_a_success_needs_a_witness(void **state)
{
	struct world *w = *state;

	hear(w, GOSSIP_STATUS_UP, 1);
	tell(w, 1, PASSES);
	restart(w, "second", 60);
	expect(w, "0r");
	restart(w, "first", 1);
	expect(w, "0r");
	hear(w, GOSSIP_STATUS_AGENTLESS, 1);
	expect(w, "1");
}

static bool is_stale_at(struct world *w, unsigned int second)
{
	struct vip_table *t;
	nsec_t next;
	bool stale;

	hosts_age(w->hosts, second * NSEC_PER_SEC, &next);
	t = table_of(w);
	stale = notes_or_none(t->vips->backends->notes)->stale;
	vip_table_free(t);
	return stale;
}

static void test_a_pass_goes_stale_when_nobody_renews_it(void **state)
{
	struct world *w = *state;

	hear(w, GOSSIP_STATUS_UP, 1);
	tell(w, 1, PASSES);
	assert_false(is_stale_at(w, 100));
	hear(w, GOSSIP_STATUS_AGENTLESS, 1);
	assert_false(is_stale_at(w, 200));
	hear(w, GOSSIP_STATUS_UP, 2); /* The restarted vipd has not run the check yet. */
	assert_false(is_stale_at(w, 229));
	assert_true(is_stale_at(w, 230));
	restart(w, "first", 1);
	assert_true(is_stale_at(w, 231));
	hear(w, GOSSIP_STATUS_UP, 2);
	assert_true(is_stale_at(w, 232));
	tell(w, 2, PASSES);
	assert_false(is_stale_at(w, 300));
	/* The time in which this node's own vipd was stopped does not count towards the 30 s after which a check result
	 * is stale. */
	restart(w, "first", 3600);
	assert_false(is_stale_at(w, 4000));
	assert_true(is_stale_at(w, 4030));
}

static void test_an_old_memory_is_not_used(void **state)
{
	struct world *w = *state;

	hear(w, GOSSIP_STATUS_UP, 1);
	tell(w, 1, PASSES);
	w->wall += 10 * DAY;
	assert_int_equal(restart(w, "first", DAY - 1), WALL + 10 * DAY);
	expect(w, "1r");
	/* The saved file is only 2 s old, but the other node was last heard more than a day ago. */
	assert_int_not_equal(restart(w, "first", 2), 0);
	expect(w, "-");
	assert_int_equal(restart(w, "first", DAY + 1), 0);
}

static void test_the_same_document_is_no_news(void **state)
{
	static const char text[] = "address 10.0.0.5\nservice tcp 80 web:80 web 1 ok\n";
	struct world *w = *state;

	hear(w, GOSSIP_STATUS_UP, 1);
	tell(w, 1, text);
	assert_true(hosts_have_news(w->hosts));
	expect(w, "1");
	hear(w, GOSSIP_STATUS_AGENTLESS, 1);
	hear(w, GOSSIP_STATUS_UP, 2);
	tell(w, 2, text);
	assert_false(hosts_have_news(w->hosts));
}

/* Loads a saved state into a new instance, and returns what that instance would save. The caller frees the text. */
static char *reload(const char *text, uint64_t wall)
{
	struct world w = {.wall = wall};
	const struct hosts_loader loader = {"first", wall, DAY, restore, &w};
	char *known;

	start(&w);
	assert_int_equal(hosts_load(w.hosts, text, strlen(text), &loader), wall);
	known = save(&w, false);
	stop(&w);
	return known;
}

static void change_at_random(struct world *w, uint64_t *seed)
{
	static const char *const texts[] = {PASSES, "", "address 10.0.0.6\n"};
	static const enum gossip_status statuses[] = {
		GOSSIP_STATUS_UP, GOSSIP_STATUS_DOWN, GOSSIP_STATUS_AGENTLESS};
	uint64_t what = random_next(seed) % 8, incarnation = 1 + random_next(seed) % 3;

	if (what < 3)
		tell(w, incarnation, texts[what]);
	else if (what < 6)
		hear(w, statuses[what - 3], incarnation);
	else if (what == 6)
		hosts_set_document(w->hosts, ID, NULL, w->wall);
	w->wall += random_next(seed) % DAY;
}

static void test_a_memory_with_changes_equals_a_whole_one(void **state)
{
	struct world *w = *state;
	uint64_t seed = test_seed(1);
	AUTO_FREE char *file = save(w, false);

	for (int i = 0; i < 3000; i++) {
		AUTO_FREE char *changes = NULL, *got = NULL, *wanted = NULL, *old = file;

		while (random_next(&seed) % 3)
			change_at_random(w, &seed);
		changes = save(w, true);
		file = xasprintf("%s%s", old, changes);
		if (random_next(&seed) % 3)
			continue;
		got = reload(file, w->wall);
		free(file);
		file = save(w, false);
		wanted = reload(file, w->wall);
		assert_string_equal(got, wanted);
	}
}

static void test_time_alone_changes_one_line(void **state)
{
	struct world *w = *state;
	AUTO_FREE char *changes = NULL;

	hear(w, GOSSIP_STATUS_UP, 1);
	tell(w, 1, PASSES);
	free(save(w, false));
	w->wall += 300;
	changes = save(w, true);
	assert_string_equal(changes, "boot first 1000300\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			test_the_same_document_is_no_news, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_services_end_when_another_id_has_their_address, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_node_speaks_for_its_own_addresses, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_no_connection_before_the_first_success, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_success_ends_when_its_host_was_dead, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_long_silence_without_a_verdict_ends_a_success, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_restart_here_does_not_make_a_death_a_pause, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_silence_ends_while_this_vipd_restarts, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_death_counts_while_this_host_stands_still, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_fall_in_the_memory_of_an_earlier_release, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_the_success_of_a_service_without_a_primary_stays, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_success_outlives_a_pause_without_a_vipd, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_further_pause_revives_no_success, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_after_a_reboot_a_success_needs_a_witness, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_pass_goes_stale_when_nobody_renews_it, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_an_old_memory_is_not_used, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_memory_with_changes_equals_a_whole_one, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_time_alone_changes_one_line, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_port_that_docker_chose_ends_with_a_reboot, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
