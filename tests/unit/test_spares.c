/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Which backends of HAProxy applications get, and the map that leads to them. */
#include "agent/ingress/haproxy/map.h"
#include "agent/ingress/haproxy/reloads.h"
#include "agent/ingress/haproxy/spares.h"

#include "agent/base/util.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define POOL "{\"name\": \"lb\", \"haproxyGroups\": [\"external\"], \"haproxy\": {}}"
#define HOST(name) "{\"routes\": [\"" name "/\"]}"
#define HTTPS(name) "{\"routes\": [\"" name "/\"], \"backend\": {\"redirectToHttps\": true}}"

static struct pool *pool;
static bool port_is_free = true;

static bool can_have(void *userdata, const char *address, int port)
{
	return port_is_free;
}

/* Services and their wishes in turn, ended by NULL. */
static struct slots *tasks_of(const char *service, ...)
{
	struct slots *s = slots_new();
	va_list ap;

	va_start(ap, service);
	for (; service; service = va_arg(ap, const char *)) {
		struct slot_group *g = slots_add_group(s, service);

		g->wish = xstrdup(va_arg(ap, const char *));
		slot_group_add(g, &(struct slot){.port = 1, .state = SLOT_READY});
	}
	va_end(ap);
	return s;
}

/* Places these applications, after a reload or without one, and compares the map. Frees the tasks. Returns how many are
 * without a backend. */
static size_t place(struct spares **s, struct slots *tasks, bool reload, const char *map)
{
	struct spares_wanted *w = spares_wanted_new(pool, tasks);
	AUTO_FREE char *text = NULL, *made = NULL;
	size_t n_missing;

	if (reload) {
		struct spares *fresh =
			spares_lay_out(*s, w, &(struct spares_ports){can_have, NULL});

		spares_free(*s);
		text = spares_write(fresh);
		spares_free(fresh);
		*s = spares_read(text);
	}
	n_missing = spares_place(*s, w);
	made = spares_map(w, NULL);
	assert_string_equal(made, map);
	spares_wanted_free(w);
	slots_free(tasks);
	return n_missing;
}

/* A backend is somebody else's only after a reload. */
static void test_new_application(void **state)
{
	struct spares *s = spares_new();

	assert_int_equal(place(&s, tasks_of("lb.@F/a:0", HOST("a.org"), NULL), false, ""), 1);
	assert_int_equal(
		place(&s, tasks_of("lb.@F/a:0", HOST("a.org"), NULL), true, "a.org/ lb.app:1\n"),
		0);
	assert_int_equal(
		place(&s, tasks_of("lb.@F/b:0", HOST("b.org"), NULL), false, "b.org/ lb.app:2\n"),
		0);
	assert_int_equal(
		place(&s, tasks_of("lb.@F/c:0", HOST("c.org"), NULL), false, "c.org/ lb.app:3\n"),
		0);
	assert_string_equal(spares_application(s, "app:3"), "/c:0");
	assert_null(spares_application(s, "app:4"));
	/* Who comes back has its own again. */
	assert_int_equal(
		place(&s, tasks_of("lb.@F/a:0", HOST("a.org"), "lb.@F/c:0", HOST("c.org"), NULL),
			false, "a.org/ lb.app:1\nc.org/ lb.app:3\n"),
		0);
	assert_int_equal(
		place(&s, tasks_of("lb.@F/c:0", HOST("c.org"), "lb.@F/d:0", HOST("d.org"), NULL),
			true, "c.org/ lb.app:3\nd.org/ lb.app:1\n"),
		0);
	spares_free(s);
}

/* Other options need a reload only the first time. */
static void test_options(void **state)
{
	struct spares *s = spares_new();

	place(&s, tasks_of(NULL), true, "");
	assert_int_equal(place(&s, tasks_of("lb.@F/a:0", HTTPS("a.org"), NULL), false, ""), 1);
	assert_int_equal(
		place(&s, tasks_of("lb.@F/a:0", HTTPS("a.org"), NULL), true, "a.org/ lb.app:1\n"),
		0);
	assert_int_equal(
		place(&s, tasks_of("lb.@F/a:0", HTTPS("a.org"), "lb.@F/b:0", HTTPS("b.org"), NULL),
			false, "a.org/ lb.app:1\nb.org/ lb.app:2\n"),
		0);
	/* The first one wants them no more, and keeps its new backend. */
	for (int i = 0; i < 2; i++)
		assert_int_equal(place(&s, tasks_of("lb.@F/a:0", HOST("a.org"), NULL), false,
					 "a.org/ lb.app:4\n"),
			0);
	spares_free(s);
}

/* Until the reload that brings its new options, an application is served with the old ones. */
static void test_options_change(void **state)
{
	struct spares *s = spares_new();

	place(&s, tasks_of("lb.@F/a:0", HOST("a.org"), NULL), true, "a.org/ lb.app:1\n");
	for (int reload = 0; reload <= 1; reload++)
		assert_int_equal(place(&s, tasks_of("lb.@F/a:0", HTTPS("a.org"), NULL), reload,
					 "a.org/ lb.app:1\n"),
			!reload);
	/* Unless they restrict access. */
	place(&s,
		tasks_of("lb.@F/a:0",
			"{\"routes\": [\"a.org/\"], \"backend\": {\"allow\": [\"::1\"]}}", NULL),
		false, "");
	spares_free(s);
}

/* Somebody else's port is left out, and not tried again and again. */
static void test_port(void **state)
{
	struct spares *s = spares_new();
	struct pool *extended;

	for (int is_free = 0; is_free <= 1; is_free++) {
		port_is_free = is_free;
		assert_int_equal(
			place(&s, tasks_of("lb.@F/a:0", "{\"port\": 10000, \"tcp\": true}", NULL),
				true, ""),
			0);
		assert_int_equal(
			place(&s, tasks_of("lb.@F/a:0", "{\"port\": 10000, \"tcp\": true}", NULL),
				false, ""),
			0);
		extended = spares_extend(pool, s);
		assert_int_equal(extended->haproxy->n_frontends, is_free);
		assert_int_equal(extended->haproxy->backends[0].protocol, POOL_TCP);
		spares_extend_free(extended);
	}
	spares_free(s);
}

/* As a node that somebody has broken into could send them. */
static void test_options_that_name_a_private_file_serve_nobody(void **state)
{
	struct spares *s = spares_new();
	struct pool *extended;

	place(&s,
		tasks_of("lb.@F/a:0",
			"{\"routes\": [\"a.org/\"], "
			"\"backend\": {\"miscStrs\": [\"errorfile 503 /proc/1/environ\"]}}",
			NULL),
		true, "a.org/ lb.app:1\n");
	extended = spares_extend(pool, s);
	assert_int_equal(extended->haproxy->backends[0].n_lines, 0);
	assert_string_equal(extended->haproxy->backends[0].allowed[0], "255.255.255.255");
	spares_extend_free(extended);
	spares_free(s);
}

static void test_reloads_wait_while_old_processes_are_many(void **state)
{
	struct reloads r = {0};

	for (int i = 0; i < 5; i++)
		assert_true(reloads_allow(&r, "lb.@F/busy/a:0\n", 20));
	assert_false(reloads_allow(&r, "lb.@F/busy/b:0\n", 20));
	assert_true(reloads_allow(&r, "lb.@F/busy/b:0\n", 19));
	assert_true(reloads_allow(&r, "lb.@F/other:0\n", 59));
	assert_false(reloads_allow(&r, "lb.@F/other:0\n", 60));
	reloads_done(&r);
}

/* Process 12 began long ago, but it may have been replaced only when 13 began. */
static void test_old_processes_age_an_hour_after_their_successor_began(void **state)
{
	static const char processes[] = "#<PID> <type> <reloads> <uptime> <version>\n"
					"1      master 9 [failed: 0] 3d00h00m00s 2.6.12\n"
					"# workers\n"
					"14     worker 0 0d00h00m01s 2.6.12\n"
					"# old workers\n"
					"13     worker 1 0d00h59m59s 2.6.12\n"
					"11     worker 5 0d01h00m00s 2.6.12\n"
					"12     worker 4 0d01h00m00s 2.6.12\n"
					"10     worker 9 3d00h00m00s 2.6.12\n";
	size_t n;
	AUTO_FREE struct haproxy_process *aged = reloads_find_aged(processes, &n);

	assert_int_equal(n, 2);
	assert_int_equal(aged[0].pid, 10);
	assert_int_equal(aged[1].pid, 11);
	assert_int_equal(reloads_count_recent(processes), 2);
	assert_int_equal(reloads_count_recent("# workers\n14 worker 0 0d01h00m00s 2.6.12\n"
					      "# old workers\n13 worker 1 0d01h00m00s 2.6.12\n"),
		0);
	assert_int_equal(reloads_count_recent(""), 0);
}

static void assert_plan(const char *have, const char *want, const char *expected)
{
	AUTO_FREE char *commands = NULL;
	size_t n;
	FILE *out = open_memstream(&commands, &n);

	map_plan(out, "M", have, want);
	fclose(out);
	assert_string_equal(commands, expected);
}

static void test_map(void **state)
{
	assert_plan("\n", "a/ 1\n", "add map M a/ 1\n");
	assert_plan("0x1 a/ 1\n0x2 b/ 2\n", "a/ 1\nb/ 3\n", "set map M b/ 3\n");
	assert_plan("0x1 a/ 1\n", "", "del map M a/\n");
	assert_plan("0x1 a/ 1\n0x2 a/ 1\n", "a/ 1\n", "del map M a/\nadd map M a/ 1\n");
	assert_plan("a/ 1\n", "a/ 1\n", "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_new_application),
		cmocka_unit_test(test_options),
		cmocka_unit_test(test_options_change),
		cmocka_unit_test(test_port),
		cmocka_unit_test(test_options_that_name_a_private_file_serve_nobody),
		cmocka_unit_test(test_reloads_wait_while_old_processes_are_many),
		cmocka_unit_test(test_old_processes_age_an_hour_after_their_successor_began),
		cmocka_unit_test(test_map),
	};
	AUTO_FREE char *error = NULL;
	int status;

	pool = pool_parse(POOL, strlen(POOL), &error);
	status = cmocka_run_group_tests(tests, NULL, NULL);
	pool_free(pool);
	return status;
}
