/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tests which servers and applications a pool keeps from before a restart of vipd. The servers are at 10.0.0.1 to
 * 10.0.0.4, and this node is the first. A text such as "1.x0" has a character for each server.
 */
#include "agent/ingress/leftovers.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "agent/ingress/haproxy/folder.h"
#include "agent/ingress/haproxy/naming.h"
#include "agent/ingress/haproxy/served.h"
#include "agent/ingress/haproxy/spares.h"

#define GROUP "lb.web/service1"
#define APP "lb.@framework/shop:0"
#define VIP "{\"vip\": \"web:80\"}"

struct fixture {
	struct ip_addr own;
	struct node node;
	struct liveness *liveness;
	struct maintenance *maintenance;
	struct readiness *readiness;
	struct vip_table table;
	struct pool_leftovers *leftovers;
};

static struct ip_addr address_of(size_t i)
{
	return (struct ip_addr){AF_INET, {10, 0, 0, (uint8_t)(i + 1)}};
}

static int set_up(void **state)
{
	static const struct health_options options = {.confirm = 15 * NSEC_PER_SEC};
	struct fixture *f = xcalloc(1, sizeof(*f));

	f->own = address_of(0);
	f->node = (struct node){.address = f->own, .n_own = 1, .own = &f->own};
	f->liveness = liveness_new(&options);
	f->maintenance = maintenance_new(f->liveness, &f->node);
	f->readiness = readiness_new(f->liveness, &f->node);
	readiness_set_maintenance(f->readiness, f->maintenance, 0);
	f->table.incomplete = TABLE_TASKS | TABLE_SERVICES;
	f->leftovers = pool_leftovers_new();
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	pool_leftovers_free(f->leftovers);
	readiness_free(f->readiness);
	maintenance_free(f->maintenance);
	liveness_free(f->liveness);
	free(f);
	return 0;
}

static struct pool *pool_with(const char *services)
{
	AUTO_FREE char *error = NULL;
	AUTO_FREE char *text =
		xasprintf("{\"name\": \"lb\", \"haproxyGroups\": [\"external\"], \"haproxy\": {"
			  "\"frontends\": [{\"bindPort\": 80, \"linkBackend\": "
			  "{\"defaultBackend\": \"web\"}}],"
			  "\"backends\": [{\"name\": \"web\", \"services\": [%s]}]}}",
			services);
	struct pool *p = pool_parse(text, strlen(text), &error);

	assert_string_equal(str_or(error, ""), "");
	return p;
}

/* Returns one group of HAProxy servers, with one for each character of `servers`: '1' is ready, '0' is off, and '.' is
 * absent. Letters are servers known only from the saved state: 'r' is ready, 'h' is off only by that state, and 'e' is
 * off by current evidence. */
static struct slots *slots_of(const char *name, const char *servers, const char *wish)
{
	struct slots *s = slots_new();
	struct slot_group *g = slots_add_group(s, name);

	g->wish = wish ? xstrdup(wish) : NULL;
	for (size_t i = 0; servers[i]; i++)
		if (servers[i] != '.')
			slot_group_add(g,
				&(struct slot){.address = address_of(i),
					.port = 80,
					.state = strchr("1r", servers[i]) ? SLOT_READY : SLOT_OFF,
					.remembered = strchr("rhe", servers[i]),
					.hearsay = servers[i] == 'h'});
	return s;
}

static void add(struct fixture *f, struct slots *tasks)
{
	const struct pool_leftovers_input in = {
		&f->table, "vip.internal", &f->node, f->liveness, f->readiness};

	f->leftovers = pool_leftovers_add(f->leftovers, &in, tasks);
}

/* Checks a group's servers: '1' is ready, '0' is off, 'x' is off and loses its connections, and '.' is absent. */
static void assert_servers(const struct slot_group *g, const char *expected)
{
	char found[] = "....";

	for (size_t i = 0; g && i < g->n; i++) {
		const struct slot *s = &g->slots[i];

		found[s->address.bytes[3] - 1] = "0x1"[s->state == SLOT_READY ? 2 : s->cut];
	}
	assert_string_equal(found, expected);
}

static void expect_of(struct fixture *f, bool primary, const char *table, const char *expected)
{
	struct slots *tasks = slots_of(GROUP, table, NULL);

	tasks->groups[0].primary = primary;
	add(f, tasks);
	assert_servers(slots_find(tasks, GROUP), expected);
	slots_free(tasks);
}

static void expect(struct fixture *f, const char *table, const char *expected)
{
	expect_of(f, false, table, expected);
}

static void haproxy_has(struct fixture *f, const char *servers)
{
	pool_leftovers_adopt(f->leftovers, pool_with(VIP), slots_of(GROUP, servers, NULL));
}

static void set_status(struct fixture *f, size_t i, enum gossip_status status, nsec_t now)
{
	const struct overlay_node n = {.id = i + 1,
		.incarnation = 1,
		.status = status,
		.by_majority = true,
		.n_addresses = 1,
		.addresses = {address_of(i)}};

	liveness_node(f->liveness, &n, now);
}

static void test_a_memory_adds_and_never_removes(void **state)
{
	struct fixture *f = *state;

	haproxy_has(f, ".11.");
	expect(f, "....", ".11.");
	expect(f, ".h.r", ".111");
	f->table.incomplete = 0;
	expect(f, "...1", "...1");
	assert_null(f->leftovers);
}

static void test_the_table_decides_once_it_has_spoken(void **state)
{
	struct fixture *f = *state;

	haproxy_has(f, ".111");
	expect(f, ".e0.", ".001");
	expect(f, "....", "...1");
}

static void test_a_server_follows_its_host(void **state)
{
	static const char drain[] = "* 0 0 1 0 0 root\n";
	struct fixture *f = *state;

	haproxy_has(f, ".11.");
	for (size_t i = 1; i < 3; i++)
		set_status(f, i, GOSSIP_STATUS_UP, 1);
	set_status(f, 1, GOSSIP_STATUS_DOWN, NSEC_PER_SEC);
	expect(f, "....", ".01.");
	liveness_tick(f->liveness, 10 * NSEC_PER_SEC);
	liveness_tick(f->liveness, 20 * NSEC_PER_SEC);
	expect(f, "....", ".x1.");
	maintenance_set(
		f->maintenance, 3, drained_list_parse((const uint8_t *)drain, strlen(drain)));
	expect(f, "1...", "1x0.");
}

static void test_there_is_one_primary(void **state)
{
	struct fixture *f = *state;

	haproxy_has(f, "..1.");
	expect_of(f, true, "0r..", "001.");
	expect_of(f, true, "0rh.", "001.");
	expect_of(f, true, "01..", "01x.");
	expect_of(f, true, "00..", "00x.");
}

static void test_servers_go_with_their_service(void **state)
{
	struct fixture *f = *state;
	struct pool *moved = pool_with("{\"vip\": \"other:80\"}, " VIP);
	struct pool *gone = pool_with("{\"vip\": \"other:80\"}");
	struct slots *tasks = slots_new();

	haproxy_has(f, ".1..");
	pool_leftovers_update(f->leftovers, moved);
	add(f, tasks);
	assert_servers(slots_find(tasks, GROUP), "....");
	assert_servers(slots_find(tasks, "lb.web/service2"), ".1..");
	pool_leftovers_update(f->leftovers, gone);
	expect(f, "....", "....");
	slots_free(tasks);
	pool_free(moved);
	pool_free(gone);
}

static const char shop[] =
	"{\"routes\": [\"a.com:HTTP/\", \"closed,a.com:HTTP/admin\", \"redirect,a.com:HTTP/pay\"],"
	" \"port\": 10000, \"backend\": {\"allow\": [\"10.0.0.0/8\"]}}";

static bool can_have(void *userdata, const char *address, int port)
{
	return true;
}

/* Writes a pool's configuration files as haproxy.c does. Returns the layout of its spare backends, which the caller
 * frees. */
static struct spares *write_files(
	const struct haproxy_settings *settings, const struct pool *p, const struct slots *tasks)
{
	AUTO_FREE char *config = xasprintf("%s/config", settings->folder);
	struct spares_wanted *w = spares_wanted_new(p, tasks);
	struct spares *none = spares_new();
	struct spares *s = spares_lay_out(none, w, &(struct spares_ports){can_have});
	struct pool *extended = spares_extend(p, s);
	struct slots *all = slots_new();
	AUTO_FREE char *apps = spares_write(s), *map = spares_map(w, NULL), *text = NULL;

	slots_copy_group(all, slots_find(tasks, GROUP));
	spares_add_tasks(w, all);
	text = haproxy_config_pool(settings, extended, all);
	assert_int_equal(mkdir(config, 0700), 0);
	assert_int_equal(folder_write(config, "pool-lb.cfg", text), 0);
	assert_int_equal(folder_write(config, "pool-lb.apps", apps), 0);
	assert_int_equal(folder_write_lists(settings, p, map), 0);
	slots_free(all);
	spares_extend_free(extended);
	spares_free(none);
	spares_wanted_free(w);
	return s;
}

static void remove_files(const char *folder)
{
	AUTO_FREE char *config = xasprintf("%s/config", folder),
		       *maps = xasprintf("%s/maps", folder);

	folder_remove(config);
	folder_remove(maps);
	folder_remove(folder);
}

/* After a restart, vipd has an outdated list of tasks (`tasks`). That list lacks the application's blocked path /admin
 * and its redirect, and routes a part of its host name to another application. The routes in HAProxy's files must
 * win. */
static void test_an_application_is_read_back_and_kept(void **state)
{
	struct fixture *f = *state;
	char folder[] = "/tmp/vipd-leftovers-XXXXXX";
	struct haproxy_settings settings = haproxy_settings_default;
	struct pool *p = pool_with(VIP);
	struct slots *before = slots_of(APP, ".10.", shop);
	struct slots *tasks = slots_of(APP, "...r", "{\"routes\": [\"a.com/\", \"b.com/\"]}");
	const struct slot six = {.address = {AF_INET6, {0xfd, 0, 0, 3}}, 80, SLOT_READY};
	struct spares_wanted *w;
	struct spares *spares;
	AUTO_FREE char *map = NULL;

	settings.folder = mkdtemp(folder);
	slot_group_add(slots_add_group(before, GROUP), &six);
	spares = write_files(&settings, p, before);
	pool_leftovers_adopt(f->leftovers, pool_with(VIP), served_read(&settings, p, NULL));
	remove_files(folder);
	slots_add_group(tasks, "lb.@framework/x:0")->wish =
		xstrdup("{\"routes\": [\"a.com:HTTP/admin/x\", \"x.com/\"]}");
	add(f, tasks);
	assert_servers(slots_find(tasks, APP), ".1.1");
	assert_non_null(slot_group_find(slots_find(tasks, GROUP), &six));
	w = spares_wanted_new(p, tasks);
	assert_int_equal(spares_place(spares, w), 0);
	map = spares_map(w, NULL);
	assert_string_equal(map, "a.com:HTTP/admin -\n"
				 "a.com:HTTP/ lb.app:1\n"
				 "a.com:HTTP/pay lb.to:https\n"
				 "b.com/ lb.app:1\n"
				 "x.com/ lb.app:2\n");
	spares_wanted_free(w);
	spares_free(spares);
	slots_free(before);
	slots_free(tasks);
	pool_free(p);
}

static void assert_file_has(
	const struct haproxy_settings *settings, const struct pool *p, const char *expected)
{
	struct slots *served = served_read(settings, p, NULL);

	assert_servers(slots_find(served, GROUP), expected);
	slots_free(served);
}

static void test_written_servers_are_read_back_and_corrected(void **state)
{
	/* Earlier releases wrote this form. The last server comes from an operator's raw line. */
	static const char earlier[] = "\nbackend 'lb.web' from http\n\tbalance 'leastconn'\n"
				      "\tserver service1-1 0.0.0.0:1 disabled check\n"
				      "\tserver service1-2 10.0.0.2:80 check\n"
				      "\tserver service1-spare 10.0.0.3:80\n";
	char folder[] = "/tmp/vipd-leftovers-XXXXXX";
	struct haproxy_settings settings = haproxy_settings_default;
	struct pool *p = pool_with(VIP);
	struct slots *before = slots_of(GROUP, "1011", NULL),
		     *after = slots_of(GROUP, "0.1.", NULL);
	AUTO_FREE char *config = NULL;

	settings.folder = mkdtemp(folder);
	spares_free(write_files(&settings, p, before));
	assert_file_has(&settings, p, "1.11");

	after->groups[0].primary = true;
	served_drop_former(folder, "lb", after);
	assert_file_has(&settings, p, "..1.");

	config = xasprintf("%s/config", folder);
	assert_int_equal(folder_write(config, "pool-lb.cfg", earlier), 0);
	assert_file_has(&settings, p, ".1..");
	remove_files(folder);
	slots_free(before);
	slots_free(after);
	pool_free(p);
}

static void test_names_are_parsed_as_they_are_made(void **state)
{
	AUTO_FREE char *backend = naming_app(16), *group = naming_app_group("lb", 16);
	unsigned long number = 0;
	AUTO_FREE char *parsed = naming_group_of_server("lb.app:17", "service1-3", &number);

	assert_string_equal(backend, "app:17");
	assert_int_equal(naming_app_index(backend), 16);
	assert_int_equal(naming_app_index("lb.app:17"), 16);
	assert_int_equal(naming_app_index("lb.app:0"), SIZE_MAX);
	assert_int_equal(naming_app_index("lb.webapp:17"), SIZE_MAX);
	assert_string_equal(parsed, group);
	assert_int_equal(number, 3);
	assert_null(naming_group_of_server("lb.web", "address1", &number));
	assert_true(naming_is_app_group(group));
	assert_false(naming_is_app_group(GROUP));
	assert_true(naming_error_cites_pool("parsing [/x/pool-lb.cfg:7]", "lb"));
	assert_false(naming_error_cites_pool("parsing [/x/pool-pool-lb.cfg:7]", "lb"));
}

/* After a restart, vipd keeps each application that HAProxy serves until its source has sent a complete list. Here the
 * one from a service goes, and the one from Mesos stays. Waiting for all sources would not do, because Mesos may be
 * silent for hours. */
static void test_each_source_speaks_for_its_own(void **state)
{
	struct fixture *f = *state;
	struct slots *served = slots_of(APP, ".1..", shop), *tasks = slots_new();

	slots_add_group(served, "lb.@/web.vip.internal:80")->wish = xstrdup("{}");
	pool_leftovers_adopt(f->leftovers, pool_with(VIP), served);
	f->table.incomplete = TABLE_TASKS;
	add(f, tasks);
	assert_int_equal(tasks->n, 1);
	assert_servers(slots_find(tasks, APP), ".1..");
	slots_free(tasks);
}

static void test_a_small_host_gets_a_small_table_of_files(void **state)
{
	struct haproxy_settings settings = haproxy_settings_default;
	AUTO_FREE char *text = NULL;

	assert_int_equal(haproxy_max_files(UINT64_C(1) << 29), 65536);
	assert_int_equal(haproxy_max_files(UINT64_C(5) << 30), 0);
	settings.max_files = haproxy_max_files(UINT64_C(2) << 30);
	text = haproxy_config_global(&settings, NULL);
	assert_non_null(strstr(text, "\tfd-hard-limit 131072\n"));
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_small_host_gets_a_small_table_of_files),
		cmocka_unit_test(test_written_servers_are_read_back_and_corrected),
		cmocka_unit_test(test_names_are_parsed_as_they_are_made),
		TEST(test_a_memory_adds_and_never_removes),
		TEST(test_the_table_decides_once_it_has_spoken),
		TEST(test_a_server_follows_its_host),
		TEST(test_there_is_one_primary),
		TEST(test_servers_go_with_their_service),
		TEST(test_an_application_is_read_back_and_kept),
		TEST(test_each_source_speaks_for_its_own),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
