/* SPDX-License-Identifier: GPL-2.0-or-later */
/* The plan of `vipctl rollout`, and the reader of Compose's dry run. JSON has single quotes here. */
#include "tools/vipctl/rollout/refusals.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define VIP "'labels':{'vipd.vip':'x:80'}"
#define START_FIRST "'deploy':{'update_config':{'order':'start-first'}}"
#define DATA "'volumes':[{'type':'volume','source':'data','target':'/d'}]"
#define MOUNTED "'Mounts':[{'Type':'volume','Destination':'/d','RW':true}]"
#define NEEDS(name) "'depends_on':{'" name "':{'condition':'service_started'}}"
#define NEEDS_JOB(name) "'depends_on':{'" name "':{'condition':'service_completed_successfully'}}"

struct world {
	struct arena *arena;
	struct containers all;
	json_object *config, *images, *named;
	struct plan plan;
};

static void world_done(struct world *w)
{
	containers_done(&w->all);
	json_object_put(w->config);
	json_object_put(w->images);
	json_object_put(w->named);
	arena_free(w->arena);
}
#define WORLD(w) CLEANUP(world_done) struct world w = {arena_new()}

/* Adds a container of a release. The release "new" is up to date. `more` has further members of its details. */
static struct container *add(struct world *w, const char *service, const char *release,
	const char *status, const char *more)
{
	AUTO_JSON json_object *details = json_tokener_parse(arena_printf(w->arena,
		"{'Id':'%012zu','Name':'/shop-%s-%zu','Image':'%s','State':{'Status':'%s'},"
		"'Config':{'Image':'app','Labels':{'" COMPOSE_LABEL "service':'%s'}},%s}",
		w->all.n, service, w->all.n, release, status, service, more));
	struct container *c;

	assert_non_null(details);
	containers_add(&w->all, details);
	c = &w->all.list[w->all.n - 1];
	c->fate = strcmp(release, "new") == 0 ? FATE_STAYS : FATE_RECREATED;
	return c;
}

static void add_old(struct world *w, const char *service)
{
	(void)add(w, service, "old", "running", "");
}

static void plan(struct world *w, const char *services)
{
	w->config = json_tokener_parse(
		arena_printf(w->arena, "{'name':'shop','services':{%s}}", services));
	assert_non_null(w->config);
	w->plan = plan_begin(w->config, w->named, w->arena);
	plan_decide(&w->plan, w->config, w->images, &w->all, w->arena);
}

/* Describes each changed service by its name and wave, with "+" if it starts beside, and "late" if it is. */
static const char *order_of(struct world *w)
{
	const char *text = "";

	EACH_PLANNED (s, &w->plan)
		if (s->way)
			text = arena_printf(w->arena, "%s%s%s%s%u%s", text, *text ? " " : "",
				s->name, s->way == WAY_BESIDE ? "+" : ":", s->wave,
				s->is_early ? "" : "late");
	return text;
}

static void test_why_a_service_stops_first(void **state)
{
	static const struct {
		const char *spec, *details, *image, *reason;
	} rows[] = {
		{VIP, "", "", ""},
		{VIP ",'ports':[{'target':80},{'target':81,'published':'0'}]", "", "", ""},
		{VIP ",'volumes':[{'type':'bind','source':'/a','read_only':true},{'type':'tmpfs'}]",
			"'Mounts':[{'Type':'bind','RW':false},{'Type':'tmpfs','RW':true}]", "", ""},
		{START_FIRST, "", "", ""},
		{VIP "," DATA "," START_FIRST, MOUNTED, "", ""},
		{"", "", "", "it has no VIP"},
		{"'labels':{'traefik.http.routers.a.rule':'x'}", "", "", "it has no VIP"},
		{VIP "," DATA, "", "", "it writes to a volume"},
		{VIP, "'Mounts':[{'Type':'bind','Destination':'/d','RW':true}]", "",
			"it writes to a volume"},
		{VIP "," DATA "," START_FIRST, MOUNTED, "'/d':{}", "its image declares a volume"},
		{VIP "," START_FIRST, MOUNTED, "", "a second container would not get"},
		{VIP "," START_FIRST ",'container_name':'a'", "", "", "it has a container_name"},
		{VIP "," START_FIRST ",'ports':[{'published':'8000-8010'}]", "", "",
			"it has a fixed port"},
		{VIP ",'networks':{'a':null,'b':{'ipv6_address':'fd00::1'}}", "", "",
			"it has a fixed address"},
		{VIP ",'network_mode':'host'", "", "", "it shares a namespace"},
		{VIP ",'deploy':{'update_config':{'order':'stop-first'}}", "", "",
			"its file says so"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		WORLD(w);
		const char *reason;

		w.images = json_tokener_parse(arena_printf(
			w.arena, "{'shop-a':{'Config':{'Volumes':{%s}}}}", rows[i].image));
		(void)add(&w, "a", "old", "running", rows[i].details);
		plan(&w, arena_printf(w.arena, "'a':{%s}", rows[i].spec));
		reason = str_or(w.plan.list->reason, "");
		if (!str_starts_with(reason, rows[i].reason) || !*reason != !*rows[i].reason)
			fail_msg("row %zu has the reason \"%s\"", i, reason);
		assert_int_equal(w.plan.list->way, *reason ? WAY_STOP_FIRST : WAY_BESIDE);
	}
}

static void test_what_is_needed_goes_first_and_workers_last(void **state)
{
	WORLD(w);

	add_old(&w, "web");
	add_old(&w, "db");
	add_old(&w, "worker");
	add_old(&w, "sidecar");
	(void)add(&w, "api", "new", "running", "");
	(void)add(&w, "migrate", "new", "exited", "");
	(void)add(&w, "report", "new", "exited", "");
	(void)add(&w, "idle", "new", "running", "");
	plan(&w, "'web':{" VIP "," NEEDS("api") "},'api':{" VIP "," NEEDS_JOB(
			 "migrate") "},"
				    "'migrate':{" NEEDS("db") "},'db':{" VIP "},'worker':{" NEEDS(
					    "db") "},"
						  "'sidecar':{'network_mode':'service:db'," NEEDS(
							  "db") "},"
								"'report':{},'idle':{" NEEDS_JOB(
									"report") "}");
	assert_string_equal(order_of(&w), "db:0 migrate:1 web+2 worker:1late sidecar:1");
	assert_int_equal(w.plan.n_waves, 3);
}

static void test_a_named_service_is_planned_with_the_whole_file(void **state)
{
	WORLD(w);

	w.named = json_tokener_parse("['migrate','web','linked']");
	add_old(&w, "web");
	add_old(&w, "sidecar");
	add_old(&w, "linked");
	plan(&w, "'api':{'links':['linked:alias']," NEEDS_JOB(
			 "migrate") "},'migrate':{},'web':{" VIP "},"
				    "'linked':{" VIP
				    "},'sidecar':{'network_mode':'service:web'," NEEDS("web") "}");
	assert_string_equal(order_of(&w), "migrate:0late web:0late linked:0late sidecar:1late");
	assert_true(plan_find(&w.plan, "migrate")->is_job);
}

static void test_a_renamed_database_gets_no_second_server(void **state)
{
	WORLD(w);
	WORLD(orphans);
	struct container *old = add(&orphans, "db", "old", "running",
		"'Mounts':[{'Name':'data','Destination':'/d','RW':true}],'Config':{'Volumes':{'/"
		"d':{}}}");

	plan(&w, "'postgres':{" DATA "}");
	assert_true(str_starts_with(refusals_find(&w.plan, w.config, &w.all, &orphans.all, w.arena),
		"postgres would write to the volume of shop-db-0"));
	old->state = CONTAINER_ENDED;
	assert_null(refusals_find(&w.plan, w.config, &w.all, &orphans.all, w.arena));
}

static void test_nothing_has_changed(void **state)
{
	WORLD(w);

	(void)add(&w, "web", "new", "running", "");
	(void)add(&w, "migrate", "new", "exited", "");
	plan(&w, "'web':{" VIP "," NEEDS_JOB("migrate") "},'migrate':{},'off':{'scale':0}");
	assert_int_equal(w.plan.n_waves, 0);
}

static void test_the_count_is_that_of_the_largest_release(void **state)
{
	WORLD(w);

	add_old(&w, "a");
	add_old(&w, "a");
	(void)add(&w, "a", "old", "exited", "");
	(void)add(&w, "a", "killed", "running", "");
	(void)add(&w, "a", "new", "created", "");
	add_old(&w, "b");
	plan(&w, "'a':{" VIP "},'b':{" VIP ",'deploy':{'replicas':4}},'c':{}");
	assert_int_equal(plan_find(&w.plan, "a")->count, 3);
	assert_int_equal(plan_find(&w.plan, "a")->n_old, 4);
	assert_int_equal(plan_find(&w.plan, "b")->count, 4);
	assert_int_equal(plan_find(&w.plan, "c")->count, 1);
	assert_true(plan_discards(&w.all, &w.all.list[2]));
	assert_false(plan_discards(&w.all, &w.all.list[3]));
}

static void test_of_too_many_the_dead_go(void **state)
{
	WORLD(w);

	(void)add(&w, "a", "new", "exited", "");
	(void)add(&w, "a", "new", "running", "");
	plan(&w, "'a':{" VIP ",'scale':1}");
	assert_true(w.all.list[0].is_old && !w.all.list[1].is_old);
	assert_true(w.plan.list->only_shrinks);
}

static void test_only_a_working_old_container_holds_new_ones_out(void **state)
{
	WORLD(w);
	struct container *c;

	add(&w, "works", "old", "running", "")->is_backend = true;
	c = add(&w, "works", "killed", "running", "");
	c->is_backend = c->is_held = true;
	c = add(&w, "broken", "old", "running", "");
	c->is_backend = true;
	c->problem = "it does not listen";
	add(&w, "grows", "new", "running", "")->is_backend = true;
	plan(&w, "'works':{},'broken':{},'grows':{'scale':2}");
	assert_string_equal(order_of(&w), "works+0 broken+0 grows+0");
	assert_true(w.plan.list[0].holds && !w.plan.list[1].holds && !w.plan.list[2].holds);
	assert_true(plan_discards(&w.all, &w.all.list[1]));
}

static void test_the_dry_run(void **state)
{
	static const struct {
		const char *output;
		enum fate a, b;
		const char *refusal;
	} rows[] = {
		{" DRY-RUN MODE -  Container shop-a-0  Running\n", FATE_STAYS, FATE_UNTOLD, ""},
		{" Container shop-a-0 Stopping \r\n Container shop-b-1 Recreate \n Network n "
		 "Creating",
			FATE_RESTARTS, FATE_RECREATED, ""},
		{"Container shop-a-0 Recreate\nContainer shop-a-0 Stopping", FATE_RECREATED,
			FATE_UNTOLD, ""},
		{"", .refusal = "the dry run of Compose does not say whether shop-a-0"},
		{"Container shop-a-0 Unchanged", .refusal = "the dry run"},
		{"Container shop-a-01 Running", .refusal = "the dry run"},
		{" Network shop_default  Removed",
			.refusal = "the network shop_default has changed"},
		{"Volume \"shop_data\" exists but doesn't match",
			.refusal = "the volume shop_data has changed"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		WORLD(w);
		const char *refusal;

		add(&w, "a", "old", "running", "")->fate = FATE_UNTOLD;
		add(&w, "b", "old", "exited", "")->fate = FATE_UNTOLD;
		refusal = str_or(containers_take_dry_run(&w.all, rows[i].output), "");
		if (!str_starts_with(refusal, rows[i].refusal) || !*refusal != !*rows[i].refusal)
			fail_msg("row %zu has the refusal \"%s\"", i, refusal);
		assert_int_equal(w.all.list[0].fate, rows[i].a);
		assert_int_equal(w.all.list[1].fate, rows[i].b);
	}
}

static void test_silence_about_ended_jobs_proves_nothing(void **state)
{
	WORLD(w);

	add(&w, "job", "old", "exited", "")->fate = FATE_UNTOLD;
	assert_null(containers_take_dry_run(&w.all, "?"));
	plan(&w, "'job':{},'off':{'scale':0," NEEDS_JOB("job") "}");
	assert_string_equal(order_of(&w), "job:0late");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_why_a_service_stops_first),
		cmocka_unit_test(test_what_is_needed_goes_first_and_workers_last),
		cmocka_unit_test(test_a_named_service_is_planned_with_the_whole_file),
		cmocka_unit_test(test_a_renamed_database_gets_no_second_server),
		cmocka_unit_test(test_nothing_has_changed),
		cmocka_unit_test(test_the_count_is_that_of_the_largest_release),
		cmocka_unit_test(test_of_too_many_the_dead_go),
		cmocka_unit_test(test_only_a_working_old_container_holds_new_ones_out),
		cmocka_unit_test(test_the_dry_run),
		cmocka_unit_test(test_silence_about_ended_jobs_proves_nothing),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
