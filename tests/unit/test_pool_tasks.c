/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tasks that pools select, from a document of Mesos to the table of another node. */
#include "agent/table/store.h"
#include "agent/table/vip_keep.h"

#include "agent/base/util.h"

#include "mesos_help.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define AGENT "{'id': 'S1', 'hostname': '10.0.0.5'}"
#define DOCUMENT(tasks, agents, recovered)                                            \
	"{'id': 'M', 'frameworks': [{'id': 'F', 'name': 'marathon', 'tasks': [" tasks \
	"]}], 'slaves': [" agents "], 'recovered_slaves': [" recovered "]}"
#define TASK(id, name, port)                                                  \
	"{'id': '" id "', 'name': '" name                                     \
	"', 'framework_id': 'F', 'slave_id': 'S1', 'state': 'TASK_RUNNING', " \
	"'discovery': {'ports': {'ports': [{'number': " port                  \
	", 'name': 'http', 'protocol': 'tcp'}, "                              \
	"{'number': 53, 'name': 'dns', 'protocol': 'udp'}]}}}"

static bool is_active(void *userdata)
{
	return true;
}

/* Tasks with the name "web", by their ports called "http". */
static void select_web(
	void *userdata, const struct running_task *t, selector_found_t found, void *found_userdata)
{
	assert_string_equal(t->framework, "marathon");
	for (size_t i = 0; i < t->n_ports; i++) {
		assert_string_equal(t->ports[i].name, "http"); /* UDP is not for HAProxy */
		if (strcmp(t->name, "web") == 0)
			found(found_userdata, "lb.web/service1", &t->agent,
				t->ports[i].container_port);
	}
}

/* The first task with labels publishes itself. Another service had tasks until second 5. */
static void publish(void *userdata, const struct running_task *tasks, size_t n,
	const struct vip_table *before, const struct publication *to)
{
	if (n == 0)
		return;
	assert_int_equal(tasks[0].n_labels, 1);
	assert_string_equal(tasks[0].labels[0].key, "HAPROXY_GROUP");
	assert_int_equal(tasks[0].ports[0].place, 1);
	to->wants(to->userdata, "lb.@F/a:0", "{\"port\":10000}");
	to->serves(to->userdata, 0, "lb.@F/a:0", &tasks[0].agent, 31000);
	to->keeps(to->userdata, "lb.@F/b:0", "{\"port\":10001}", 5);
	to->refuses(to->userdata, 0, &tasks[0].labels[0], "is refused");
}

static const struct selector selector = {is_active, select_web, NULL, publish};

static struct vip_table *table_with_pools(const char *document)
{
	const struct vip_table_options options = {.selector = &selector};
	const struct mesos_limits limits = {.all = true};
	AUTO_FREE char *doc = quoted(document);
	char error[200];
	struct mesos_state *s = read_pieces(doc, strlen(doc), 0, &limits, error);
	struct vip_table *t;

	if (!s)
		fail_msg("%s", error);
	t = mesos_table(s, &options);
	mesos_state_free(s);
	return t;
}

/* The backends alone: the service's address means nothing. */
static void assert_pools(const struct vip_table *t, const char *expected)
{
	AUTO_FREE char *list = table_list(t->pools);
	const char *name = strstr(list, " lb.web/service1: ");

	assert_string_equal(name ? name + strlen(" lb.web/service1: ") : list, expected);
}

static void test_tasks_without_labels(void **state)
{
	struct vip_table *t =
		table_with_pools(DOCUMENT(TASK("a", "web", "31000") ", " TASK("b", "db",
						  "31001") ", " TASK("c", "web", "31002"),
			AGENT, ""));

	assert_pools(t, "10.0.0.5:31000*1, 10.0.0.5:31002*1");
	/* They are no VIPs, and no tasks with VIPs. */
	assert_int_equal(t->n_vips, 0);
	assert_int_equal(t->n_tasks, 0);
	vip_table_free(t);
}

/* The table as a node gets it that follows the publisher. */
static struct vip_table *copy_by_records(const struct vip_table *t)
{
	struct store *store = store_new();
	const struct record *const *records;
	struct record_walk walk;
	uint8_t last[RECORD_MAX] = {1, 0};
	struct vip_table *copy;
	size_t n;

	record_walk_init(&walk, t);
	while (record_walk_next(&walk)) {
		assert_true(record_cmp(last, walk.bytes) < 0);
		assert_int_equal(store_set(store, walk.bytes, walk.n), 0);
		memcpy(last, walk.bytes, walk.n);
	}
	records = store_sorted(store, &n);
	copy = records_to_table(records, n, false);
	store_free(store);
	return copy;
}

static void test_published(void **state)
{
	struct vip_table *t = table_with_pools(DOCUMENT(TASK("a", "web", "31000"), AGENT, ""));
	struct vip_table *copy = copy_by_records(t);

	assert_pools(copy, "10.0.0.5:31000*1");
	assert_int_equal(copy->n_vips, 0);
	assert_int_equal(copy->n_agents, 1);
	vip_table_free(copy);
	vip_table_free(t);
}

/* What labels publish, and what is kept for an application without tasks. */
static void test_labels(void **state)
{
	struct vip_table *t = table_with_pools(DOCUMENT(
		"{'id': 'a', 'framework_id': 'F', 'slave_id': 'S1', 'state': 'TASK_RUNNING', "
		"'labels': [{'key': 'HAPROXY_GROUP', 'value': 'x'}, {'key': 'other', 'value': "
		"'y'}], "
		"'discovery': {'ports': {'ports': [{'number': 31000, 'name': 'http', 'protocol': "
		"'tcp'}]}}}",
		AGENT, ""));
	struct vip_table *copy = copy_by_records(t);

	assert_int_equal(t->n_rejected[REJECT_UNPUBLISHED], 1);
	assert_int_equal(copy->pools->n_vips, 1);
	assert_string_equal(copy->pools->vips[0].wish, "{\"port\":10000}");
	assert_int_equal(copy->pools->vips[0].backends[0].port, 31000);
	assert_int_equal(copy->pools->n_left, 1);
	assert_string_equal(copy->pools->left[0].name, "lb.@F/b:0");
	assert_string_equal(copy->pools->left[0].wish, "{\"port\":10001}");
	assert_int_equal(copy->pools->left[0].left, 5);
	assert_true(vip_table_equal(t->pools, copy->pools));
	vip_table_free(copy);
	vip_table_free(t);
}

/* A master that has just taken over knows no tasks yet: they stay. */
static void test_new_master(void **state)
{
	struct vip_table *old = table_with_pools(DOCUMENT(TASK("a", "web", "31000"), AGENT, ""));
	struct vip_table *new = table_with_pools(DOCUMENT("", "", AGENT));

	assert_pools(new, "");
	vip_table_keep(new->pools, old->pools, NULL, NULL);
	assert_pools(new, "10.0.0.5:31000*1");
	vip_table_free(old);
	vip_table_free(new);
}

/* "PLACE:PORT ..." of the TCP ports of a task. */
static void note_places(
	void *userdata, const struct running_task *t, selector_found_t found, void *found_userdata)
{
	char *text = userdata;

	for (uint16_t place = 1; place <= 4; place++)
		for (const struct running_port *p = t->ports; p < t->ports + t->n_ports; p++)
			if (p->place == place)
				text += sprintf(text, "%u:%d ", place - 1U,
					p->host_port ? p->host_port : p->container_port);
}

static void assert_places(const char *ports, const char *mappings, const char *expected)
{
	char text[200] = "", error[200];
	const struct selector noting = {is_active, note_places, text};
	AUTO_FREE char *document =
		xasprintf(DOCUMENT("{'id': 't', 'framework_id': 'F', 'slave_id': 'S1', 'state': "
				   "'TASK_RUNNING', "
				   "'discovery': {'ports': {'ports': [%s]}}, 'container': "
				   "{'docker': {'port_mappings': [%s]}}}",
				  AGENT, ""),
			ports, mappings);
	AUTO_FREE char *json = quoted(document);
	struct mesos_state *s =
		read_pieces(json, strlen(json), 0, &(struct mesos_limits){.all = true}, error);

	assert_non_null(s);
	vip_table_free(mesos_table(s, &(struct vip_table_options){.selector = &noting}));
	mesos_state_free(s);
	assert_string_equal(text, expected);
}

#define PORT(number, more) "{'number': " #number more "}"
#define UDP ", 'protocol': 'udp'"
#define NAMED(name) ", 'name': '" name "'"
#define LABEL(key, value) ", 'labels': [{'key': '" key "', 'value': '" value "'}]"
#define AT_HOST LABEL("network-scope", "host")

/* The numbers in labels are those of Marathon's port mappings. */
static void test_places(void **state)
{
	/* two mappings of port 53, and one for both protocols */
	assert_places(PORT(53, "") "," PORT(53, UDP) "," PORT(8080, "") "," PORT(9000, ""), "",
		"0:53 2:8080 3:9000 ");
	assert_places(PORT(53, UDP NAMED("a")) "," PORT(53, NAMED("b")) "," PORT(80, ""), "",
		"1:53 2:80 ");
	assert_places(PORT(53, UDP) "," PORT(53, "") "," PORT(80, ""), "", "0:53 1:80 ");
	assert_places(PORT(53, NAMED("a")) "," PORT(53, UDP NAMED("a")) "," PORT(80, ""), "",
		"0:53 1:80 ");
	/* one mapping in two networks, and two mappings of one container port */
	assert_places(PORT(80, LABEL("network-name", "a")) "," PORT(
			      80, LABEL("network-name", "b")) "," PORT(81, ""),
		"", "0:80 1:81 ");
	assert_places(PORT(80, "") "," PORT(80, "") "," PORT(81, ""), "", "0:80 1:80 2:81 ");
	assert_places(PORT(31000, AT_HOST) "," PORT(31001, AT_HOST),
		"{'host_port': 31000, 'container_port': 80}, {'host_port': 31001, "
		"'container_port': 80}",
		"0:31000 1:31001 ");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_places),
		cmocka_unit_test(test_tasks_without_labels),
		cmocka_unit_test(test_published),
		cmocka_unit_test(test_labels),
		cmocka_unit_test(test_new_master),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
