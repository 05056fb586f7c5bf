/* SPDX-License-Identifier: GPL-2.0-or-later */
/* The service ports of applications, as Marathon's documents of several versions tell them. */
#include "agent/sources/marathon/apps.h"

#include "agent/base/util.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static uint64_t clock_s;

/* A document of these applications, a minute after the one before. */
static int read_list(struct apps *a, const char *list)
{
	AUTO_FREE char *text = xasprintf("{\"apps\": [%s]}", list);

	clock_s += 60;
	apps_begin(a, 1 << 30);
	(void)apps_feed(a, text, strlen(text));
	return apps_finish(a, clock_s);
}

/* "PORT PORT..." of an application, by this document. */
static const char *ports_of(const char *app)
{
	static char text[100];
	struct apps *a = apps_new();
	AUTO_FREE char *list = xasprintf("{\"id\": \"/a\", %s}", app);
	size_t n = 0;

	assert_int_equal(read_list(a, list), 0);
	*text = '\0';
	for (size_t i = 0; i < 3; i++)
		n += (size_t)sprintf(text + n, "%s%u", i ? " " : "", apps_port(a, "/a", i));
	apps_free(a);
	return text;
}

#define MAPPINGS                                                                                 \
	"\"portMappings\": [{\"containerPort\": 80, \"servicePort\": 10001}, {\"servicePort\": " \
	"10002}]"
#define DEFINITIONS "\"portDefinitions\": [{\"port\": 10003}, {\"port\": 10004}]"

static void test_ports(void **state)
{
	/* host networking */
	assert_string_equal(ports_of(DEFINITIONS ", \"ports\": [1]"), "10003 10004 0");
	assert_string_equal(ports_of("\"ports\": [10005, 10006]"), "10005 10006 0");
	assert_string_equal(ports_of("\"portDefinitions\": [], \"ports\": [1]"), "0 0 0");
	/* Marathon 1.5 and later */
	assert_string_equal(ports_of("\"networks\": [{\"mode\": \"container/bridge\"}], "
				     "\"container\": {" MAPPINGS "}"),
		"10001 10002 0");
	assert_string_equal(
		ports_of("\"networks\": [{\"name\": \"dcos\"}], \"container\": {" MAPPINGS "}"),
		"10001 10002 0");
	assert_string_equal(
		ports_of("\"networks\": [{\"mode\": \"host\"}], \"container\": {" MAPPINGS
			 "}, " DEFINITIONS),
		"10003 10004 0");
	/* before */
	assert_string_equal(
		ports_of("\"container\": {\"docker\": {\"network\": \"BRIDGE\", " MAPPINGS
			 "}}, " DEFINITIONS),
		"10001 10002 0");
	assert_string_equal(ports_of("\"container\": {\"docker\": {\"network\": \"HOST\", " MAPPINGS
				     "}}, " DEFINITIONS),
		"10003 10004 0");
	/* an address for each task: no mappings, and ports that are null */
	assert_string_equal(ports_of("\"ipAddress\": {\"groups\": []}, \"container\": null, "
				     "\"portDefinitions\": null, \"ports\": [7]"),
		"7 0 0");
	/* a port keeps its index, whatever the others are */
	assert_string_equal(
		ports_of("\"portDefinitions\": [{\"port\": \"x\"}, {}, {\"port\": 80}]"), "0 0 80");
	assert_string_equal(ports_of("\"ports\": [65536, -1, 1e3]"), "0 0 1000");
}

#define APP(id, port) "{\"id\": \"" id "\", \"portDefinitions\": [{\"port\": " #port "}]}"

/* A Marathon that was just elected may know no application, or the old ones only. */
static void test_a_port_outlives_lists_without_it(void **state)
{
	struct apps *a = apps_new();

	read_list(a, APP("/a", 1) "," APP("/b", 2));
	assert_int_not_equal(apps_take_changed(a), 0);
	for (int i = 0; i < 60; i++)
		assert_int_equal(read_list(a, i % 2 ? "" : APP("/b", 2)), 0);
	assert_int_equal(apps_port(a, "/a", 0), 1);
	assert_int_equal(apps_take_changed(a), 0);
	/* It has in fact ended. */
	for (int i = 0; i < 200; i++)
		read_list(a, APP("/b", 3));
	assert_int_equal(apps_port(a, "/a", 0), 0);
	assert_int_equal(apps_port(a, "/b", 0), 3);
	assert_int_equal(apps_count(a), 1);
	apps_free(a);
}

/* Many lists within a few seconds, because of as many events, are no hour. */
static void test_quick_lists_forget_nothing(void **state)
{
	static const char none[] = "{\"apps\": []}";
	struct apps *a = apps_new();

	read_list(a, APP("/a", 1));
	for (int i = 0; i < 1000; i++) {
		apps_begin(a, 1000);
		assert_int_equal(apps_feed(a, none, sizeof(none) - 1), 0);
		assert_int_equal(apps_finish(a, clock_s + (uint64_t)i), 0);
	}
	assert_int_equal(apps_port(a, "/a", 0), 1);
	apps_free(a);
}

static void test_broken_documents(void **state)
{
	static const char text[] = "{\"apps\": [" APP("/a", 1) "," APP("/b", 2) "]}";
	static const char *const others[] = {"", "{}", "[]", "{\"apps\": null}", "{\"apps\": {}}",
		"{\"message\": \"Could not determine the current leader\"}", "<html>"};
	struct apps *a = apps_new();

	read_list(a, APP("/b", 2));
	for (size_t n = 0; n < sizeof(text) - 1; n++) {
		apps_begin(a, 1000);
		(void)apps_feed(a, text, n);
		assert_int_equal(apps_finish(a, clock_s += 60), -EBADMSG);
		assert_string_not_equal(apps_error(a), "");
		assert_int_equal(apps_port(a, "/b", 0), 2);
	}
	for (size_t i = 0; i < ARRAY_SIZE(others); i++) {
		apps_begin(a, 1000);
		(void)apps_feed(a, others[i], strlen(others[i]));
		assert_int_equal(apps_finish(a, clock_s += 60), -EBADMSG);
	}
	apps_begin(a, 20);
	assert_int_equal(apps_feed(a, text, sizeof(text) - 1), -EBADMSG);
	assert_int_equal(apps_finish(a, clock_s += 60), -EBADMSG);
	assert_non_null(strstr(apps_error(a), "max_document"));
	apps_free(a);
}

/* Checks reach other nodes with the ports, so that a port's mode stays when another node makes the table. */
static void test_checks(void **state)
{
	static char text[1000];
	struct apps *a = apps_new(), *told = apps_new();
	struct port_check check;

	read_list(a, "{\"id\": \"/a\", \"ports\": [1, 2, 3, 4], \"healthChecks\": [{\"protocol\": "
		     "\"COMMAND\"}, "
		     "{\"path\": \"/up?x=1\", \"intervalSeconds\": 5}, {\"protocol\": "
		     "\"MESOS_HTTP\", \"portIndex\": 1}, "
		     "{\"portIndex\": 2, \"path\": \"/a\\n b\"}]}");
	for (unsigned int i = 0; i < APPS_BUCKETS; i++)
		apps_read(told, i, text, apps_write(a, i, text, sizeof(text), NULL));
	check = apps_check(told, "/a", 0);
	assert_true(check.kind == PORT_CHECK_HTTP && check.interval_s == 5 && check.failures == 3);
	assert_string_equal(check.path, "/up?x=1");
	assert_int_equal(apps_check(told, "/a", 1).kind, PORT_CHECK_OTHER);
	check = apps_check(told, "/a", 2);
	assert_true(check.kind == PORT_CHECK_HTTP && !*check.path);
	assert_int_equal(apps_check(told, "/a", 3).kind, PORT_CHECK_NONE);
	apps_free(a);
	apps_free(told);
}

#define CHECKED(tasks)                                                                        \
	"{\"id\": \"/a\", \"healthChecks\": [{}], \"versionInfo\": {\"lastConfigChangeAt\": " \
	"\"2020-02\"}, \"tasks\": [" tasks "]}"
#define SILENT(id) "{\"id\": \"" id "\"}"
#define RESULT(id, alive) "{\"id\": \"" id "\", \"healthCheckResults\": [{\"alive\": " #alive "}]}"

static void test_results(void **state)
{
	struct apps *a = apps_new();
	struct results *r = apps_results(a);

	/* vipd and Marathon have both just started. */
	read_list(a, CHECKED(SILENT("a.1")));
	assert_int_equal(results_get(r, "/a", "a.1", WEIGHT_HEALTHY), WEIGHT_HEALTHY);
	read_list(a, CHECKED(RESULT("a.1", false) "," RESULT("a.2", true) "," SILENT(
			     "a.3") ", {\"id\": \"a.0\", \"version\": \"2020-01\"}"));
	/* A new leader has no tasks at first, and then no results. */
	read_list(a, CHECKED(""));
	read_list(a, CHECKED(SILENT("a.1") "," SILENT("a.2")));
	assert_int_equal(results_get(r, "/a", "a.0", WEIGHT_HEALTHY), WEIGHT_HEALTHY);
	assert_int_equal(results_get(r, "/a", "a.1", WEIGHT_HEALTHY), WEIGHT_UNHEALTHY);
	assert_int_equal(results_get(r, "/a", "a.2", WEIGHT_HEALTHY), WEIGHT_HEALTHY);
	assert_int_equal(results_get(r, "/a", "a.3", WEIGHT_HEALTHY), WEIGHT_NO_RESULT);
	assert_int_equal(results_get(r, "/a", "a.4", WEIGHT_HEALTHY), WEIGHT_NO_RESULT);
	assert_int_equal(results_get(r, "/b", "b.1", WEIGHT_HEALTHY), WEIGHT_HEALTHY);
	results_forget(r);
	assert_int_equal(results_get(r, "/a", "a.1", WEIGHT_HEALTHY), WEIGHT_HEALTHY);
	apps_free(a);
}

static void test_the_last_table_stands_in_for_results(void **state)
{
	struct apps *a = apps_new();
	struct results *r = apps_results(a);

	assert_int_equal(results_get(r, "/a", "a.1", WEIGHT_UNHEALTHY), WEIGHT_HEALTHY);
	results_trust_table(r, true);
	assert_int_equal(results_get(r, "/a", "a.1", WEIGHT_UNHEALTHY), WEIGHT_UNHEALTHY);
	for (int i = 0; i < 2; i++)
		read_list(a, CHECKED(SILENT("a.1")));
	assert_int_equal(results_get(r, "/a", "a.1", WEIGHT_UNHEALTHY), WEIGHT_UNHEALTHY);
	assert_int_equal(results_get(r, "/a", "a.1", WEIGHT_HEALTHY), WEIGHT_HEALTHY);
	read_list(a, CHECKED(RESULT("a.1", true)));
	assert_int_equal(results_get(r, "/a", "a.1", WEIGHT_UNHEALTHY), WEIGHT_HEALTHY);
	read_list(a, CHECKED(RESULT("a.1", false)));
	read_list(a, "{\"id\": \"/a\", \"tasks\": [" SILENT("a.1") "]}");
	assert_int_equal(results_get(r, "/a", "a.1", WEIGHT_UNHEALTHY), WEIGHT_HEALTHY);
	apps_free(a);
}

#define AWAITED(more)                                                                              \
	"{\"id\": \"/a\", \"version\": \"2\", \"readinessChecks\": [{}], " more "\"tasks\": [" \
	"{\"id\": \"old\", \"version\": \"1\"}, {\"id\": \"new\", \"version\": \"2\"}]}"
#define DEPLOYING "\"deployments\": [{\"id\": \"d\"}], "
#define READY(yes) "\"readinessCheckResults\": [{\"taskId\": \"new\", \"ready\": " #yes "}], "

static void test_readiness_checks(void **state)
{
	const struct {
		const char *app;
		bool deploying, ready;
	} lists[] = {{AWAITED(DEPLOYING), true, false}, {AWAITED(DEPLOYING READY(false)), true, false},
		{AWAITED(DEPLOYING READY(false)), true, false}, {AWAITED(DEPLOYING READY(false)), true, false},
		{AWAITED(DEPLOYING READY(true)), true, true}, {AWAITED(DEPLOYING READY(false)), true, false},
		{AWAITED(DEPLOYING), true, true}, /* the deployment has taken its next step */
		{AWAITED(""), false, true}};
	struct apps *a = apps_new();
	struct results *r = apps_results(a);

	read_list(a, APP("/b", 1));
	for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
		read_list(a, lists[i].app);
		assert_int_equal(results_await_readiness(r), lists[i].deploying);
		assert_int_equal(results_get(r, "/a", "old", WEIGHT_HEALTHY), WEIGHT_HEALTHY);
		assert_int_equal(results_get(r, "/a", "new", WEIGHT_HEALTHY),
			lists[i].ready ? WEIGHT_HEALTHY : WEIGHT_NO_RESULT);
		assert_int_equal(results_get(r, "/a", "unlisted", WEIGHT_HEALTHY),
			lists[i].deploying ? WEIGHT_NO_RESULT : WEIGHT_HEALTHY);
	}
	/* It has passed between two lists. */
	results_forget(r);
	read_list(a, APP("/b", 1));
	for (int i = 0; i < 11; i++)
		read_list(a, AWAITED(DEPLOYING));
	assert_int_equal(results_get(r, "/a", "new", WEIGHT_HEALTHY), WEIGHT_HEALTHY);
	assert_true(results_take_changed(r));
	read_list(a, AWAITED(DEPLOYING));
	assert_false(results_take_changed(r));
	apps_free(a);
}

#define WITH_TASKS(version, more, tasks) \
	"{\"id\": \"/a\", \"version\": \"" version "\", " more "\"tasks\": [" tasks "]}"
#define HAS_CHECK "\"readinessChecks\": [{}], "
#define OLD_TASK "{\"id\": \"old\", \"version\": \"1\"}, "
#define NEW_TASK "{\"id\": \"new\", \"version\": \"2\"}"

/* Whether the task "new" is ready by this list, which comes so many seconds after the last one. */
static bool is_ready_after(struct apps *a, uint64_t seconds, const char *list)
{
	clock_s += seconds - 60;
	assert_int_equal(read_list(a, list), 0);
	return results_get(apps_results(a), "/a", "new", WEIGHT_HEALTHY) == WEIGHT_HEALTHY;
}

static void test_readiness_after_a_forced_deployment(void **state)
{
	const char *forced[] = {WITH_TASKS("3", HAS_CHECK DEPLOYING, OLD_TASK NEW_TASK),
		WITH_TASKS("3", DEPLOYING, OLD_TASK NEW_TASK)};

	for (size_t i = 0; i < ARRAY_SIZE(forced); i++) {
		struct apps *a = apps_new();

		assert_false(is_ready_after(a, 1, AWAITED(DEPLOYING READY(false))));
		for (int k = 0; k < 20; k++)
			assert_false(is_ready_after(a, 60, forced[i]));
		assert_int_equal(
			results_get(apps_results(a), "/a", "old", WEIGHT_HEALTHY), WEIGHT_HEALTHY);
		assert_true(is_ready_after(a, 1, WITH_TASKS("3", HAS_CHECK, OLD_TASK NEW_TASK)));
		assert_true(is_ready_after(a, 1, forced[i]));
		apps_free(a);
	}
}

#define NEXT_TASK ", {\"id\": \"next\", \"version\": \"3\"}"

/* Between two lists the task gets ready, Marathon kills the old one, and the next deployment begins. */
static void test_readiness_after_a_quick_next_deployment(void **state)
{
	const char *next = WITH_TASKS("3", HAS_CHECK DEPLOYING, NEW_TASK NEXT_TASK);
	struct apps *a = apps_new();

	assert_false(is_ready_after(a, 1, AWAITED(DEPLOYING READY(false))));
	assert_true(is_ready_after(a, 1, next));
	assert_true(is_ready_after(a, 1, next));
	apps_free(a);

	/* If a forced deployment kills the old task, that says nothing of the one that never was ready. */
	a = apps_new();
	assert_false(is_ready_after(a, 1, AWAITED(DEPLOYING READY(false))));
	assert_false(is_ready_after(
		a, 1, WITH_TASKS("3", HAS_CHECK DEPLOYING, OLD_TASK NEW_TASK NEXT_TASK)));
	assert_false(is_ready_after(a, 1, next));
	apps_free(a);
}

/* The application grows, so the old task stays. The lists are those of a forced deployment. */
static void test_readiness_after_a_successful_deployment(void **state)
{
	const char *next = WITH_TASKS("3", HAS_CHECK "\"deployments\": [{\"id\": \"e\"}], ",
		OLD_TASK NEW_TASK NEXT_TASK);
	const char *before[] = {AWAITED(DEPLOYING READY(false)), AWAITED(DEPLOYING)};

	/* The event can overtake a list, or come after the next one. */
	for (int event = 0; event < 3; event++)
		for (size_t i = 0; i < ARRAY_SIZE(before); i++) {
			struct apps *a = apps_new();
			struct results *r = apps_results(a);

			read_list(a, APP("/b", 1));
			results_take_success(r, event == 0 ? "d" : "other");
			assert_int_equal(is_ready_after(a, 1, before[i]), event == 0);
			results_take_success(r, event == 1 ? "d" : "other");
			assert_int_equal(is_ready_after(a, 1, next), event < 2);
			(void)results_take_changed(r);
			results_take_success(r, "d");
			assert_true(results_take_changed(r) || event < 2);
			assert_true(is_ready_after(a, 1, next));
			assert_int_equal(
				results_get(r, "/a", "next", WEIGHT_HEALTHY), WEIGHT_NO_RESULT);
			for (int k = 0; k < 1000; k++)
				results_take_success(r, "other");
			assert_true(is_ready_after(a, 1, next));
			apps_free(a);
		}
}

static void fail_over_while_stuck(struct apps *a)
{
	assert_false(is_ready_after(a, 1, AWAITED(DEPLOYING READY(false))));
	results_hold_unready(apps_results(a));
	assert_false(is_ready_after(a, 20, WITH_TASKS("2", HAS_CHECK, "")));
	assert_false(is_ready_after(a, 1, AWAITED("")));
	assert_int_equal(results_get(apps_results(a), "/a", "old", WEIGHT_HEALTHY), WEIGHT_HEALTHY);
}

static void test_readiness_after_a_failover(void **state)
{
	struct apps *a = apps_new();

	/* No result comes any more. Further errors do not make the minute longer. */
	fail_over_while_stuck(a);
	results_hold_unready(apps_results(a));
	assert_false(is_ready_after(a, 58, AWAITED("")));
	assert_false(is_ready_after(a, 1, AWAITED("")));
	assert_true(is_ready_after(a, 1, AWAITED("")));
	assert_false(results_await_readiness(apps_results(a)));
	/* The new leader has a result, and then takes an ordinary step. */
	fail_over_while_stuck(a);
	assert_false(is_ready_after(a, 1, AWAITED(DEPLOYING READY(false))));
	assert_true(is_ready_after(a, 1, AWAITED(DEPLOYING)));
	/* It resumes the deployment, and ends it. */
	fail_over_while_stuck(a);
	assert_false(is_ready_after(a, 1, AWAITED(DEPLOYING)));
	assert_true(is_ready_after(a, 1, AWAITED("")));
	/* It does both between two lists, and the old task is gone. */
	fail_over_while_stuck(a);
	assert_true(is_ready_after(a, 1, WITH_TASKS("2", HAS_CHECK, NEW_TASK)));
	apps_free(a);
}

/* What its owner writes into an application changes no other. */
static void test_hostile_applications(void **state)
{
	struct apps *a = apps_new();
	char *many = xstrdup("{\"id\": \"/many\", \"ports\": ["), *large;

	many = xrealloc(many, 1, 2000100);
	for (int i = 0; i < 500000; i++)
		memcpy(many + 26 + 4 * i, "777,", 5);
	memcpy(many + 26 + 2000000, "7]}", 4);
	large = xcalloc(1, 9000000);
	memset(large, 'x', 8999999);
	{
		AUTO_FREE char *list = xasprintf("%s, {\"id\": \"/large\", \"cmd\": \"%s\"}, "
						 "{\"id\": \"/x\\n/good 9\", \"ports\": [1]}, "
						 "{\"id\": \"/x /good\", \"ports\": [1]}, "
						 "{\"id\": \"/%.300s\", \"ports\": [1]}, "
						 "{\"id\": \"/e\", \"env\": {\"apps\": [" APP(
							 "/good", 6) "]}}, "
								     "7, " APP("/good", 5),
			many, large, large);

		assert_int_equal(read_list(a, list), 0);
	}
	assert_int_equal(apps_port(a, "/good", 0), 5);
	assert_int_equal(apps_count(a), 2); /* and /e */
	assert_int_equal(apps_left_out(a).n_unread, 3); /* the two large ones, and the 7 */
	free(many);
	free(large);
	apps_free(a);
}

/* What a node shares is what the others know; a flood of new applications displaces no old one. */
static void test_buckets(void **state)
{
	struct apps *a = apps_new(), *b = apps_new();
	AUTO_FREE char *flood = NULL;
	char text[2000];
	size_t size;
	FILE *f = open_memstream(&flood, &size);

	read_list(a, APP("/old", 1));
	for (int i = 1; i <= 10000; i++)
		fprintf(f, "{\"id\": \"/new-%d\", \"ports\": [%d]},", i, i);
	fputs(APP("/old", 1), f);
	fclose(f);
	read_list(a, flood);
	assert_int_equal(apps_count(a), 10001);
	for (unsigned int i = 0; i < APPS_BUCKETS; i++) {
		size_t n = apps_write(a, i, text, sizeof(text), NULL);

		assert_true(n <= sizeof(text));
		assert_true(apps_read(b, i, text, n));
		assert_false(apps_read(b, i, text, n));
	}
	assert_int_equal(apps_port(b, "/old", 0), 1);
	for (unsigned int i = 0; i < APPS_BUCKETS; i++)
		assert_true(apps_read(b, i, "", 0));
	assert_int_equal(apps_count(b), 0);
	apps_free(a);
	apps_free(b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_ports),
		cmocka_unit_test(test_a_port_outlives_lists_without_it),
		cmocka_unit_test(test_quick_lists_forget_nothing),
		cmocka_unit_test(test_broken_documents),
		cmocka_unit_test(test_hostile_applications),
		cmocka_unit_test(test_checks),
		cmocka_unit_test(test_results),
		cmocka_unit_test(test_the_last_table_stands_in_for_results),
		cmocka_unit_test(test_readiness_checks),
		cmocka_unit_test(test_readiness_after_a_forced_deployment),
		cmocka_unit_test(test_readiness_after_a_quick_next_deployment),
		cmocka_unit_test(test_readiness_after_a_successful_deployment),
		cmocka_unit_test(test_readiness_after_a_failover),
		cmocka_unit_test(test_buckets),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
