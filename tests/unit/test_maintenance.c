/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * One VIP with a backend on each of the nodes 1 (this one), 2 and 3. Node n has the address 10.0.0.n and the id n.
 * A pool has the same tasks, and HAProxy must do with them what the kernel does.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "agent/ingress/tasks.h"
#include "agent/kernel/desired.h"
#include "agent/readiness/ports/listeners.h"

#define S NSEC_PER_SEC
#define PORT 31000

struct fixture {
	struct liveness *liveness;
	struct node node;
	struct ip_addr own;
	struct vip_backend backends[3];
	struct vip vip, service;
	struct vip_table table, pools;
	struct maintenance *maintenance;
	struct readiness *readiness;
};

static struct ip_addr address_of(uint8_t node)
{
	return (struct ip_addr){AF_INET, {10, 0, 0, node}};
}

static int set_up(void **state)
{
	static const struct health_options options = {.confirm = 2 * S, .hold = S, .hold_max = S};
	struct fixture *f = xcalloc(1, sizeof(*f));

	f->own = address_of(1);
	f->node = (struct node){.address = f->own, .n_own = 1, .own = &f->own};
	f->liveness = liveness_new(&options);
	f->vip = (struct vip){
		.key = {address_of(99), 80, IPPROTO_TCP}, .n_backends = 3, .backends = f->backends};
	f->service = f->vip;
	f->service.name = "lb.web/service1";
	f->pools = (struct vip_table){.n_vips = 1, .vips = &f->service};
	f->table = (struct vip_table){.n_vips = 1, .vips = &f->vip, .pools = &f->pools};
	f->maintenance = maintenance_new(f->liveness, &f->node);
	f->readiness = readiness_new(f->liveness, &f->node);
	for (uint8_t i = 0; i < 3; i++) {
		struct ip_addr a = address_of(i + 1);
		struct overlay_node n = {.id = i + 1,
			.incarnation = 1,
			.status = GOSSIP_STATUS_UP,
			.n_addresses = 1,
			.addresses = {a}};

		f->backends[i] = (struct vip_backend){.address = a,
			.local_address = a,
			.agent = a,
			.port = PORT,
			.local_port = PORT,
			.weight = 1,
			.task = "t"};
		if (i > 0)
			liveness_node(f->liveness, &n, 0);
	}
	readiness_set_table(f->readiness, &(struct readiness_table){.table = &f->table}, S);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	readiness_free(f->readiness);
	maintenance_free(f->maintenance);
	liveness_free(f->liveness);
	free(f);
	return 0;
}

/* Drains what these lines say on a node; 1: this one. */
static void drain(struct fixture *f, uint64_t node, const char *lines)
{
	size_t n;

	maintenance_set(f->maintenance, node == 1 ? MAINTENANCE_SELF : node,
		drained_list_parse((const uint8_t *)lines, strlen(lines)));
	readiness_set_maintenance(f->readiness, f->maintenance, 2 * S);
	free(readiness_take_changed(f->readiness, &n));
}

/* The node's port has this state. */
static void say(struct fixture *f, uint8_t node, enum port_state state)
{
	struct port_word w = {
		address_of(node), PORT, IPPROTO_TCP, (uint8_t)state, listener_task("t"), 1000};
	struct ports p = {.life = 1, .n = 1, .words = &w};
	uint8_t bytes[100];
	size_t n = ports_encode(&p, bytes, sizeof(bytes));

	if (node == 1)
		readiness_set_own(f->readiness, &w, 1, 2 * S);
	else
		assert_int_equal(readiness_set_document(f->readiness, node, bytes, n, 2 * S), 0);
}

static void expect_in_haproxy(struct fixture *f, const char *weights)
{
	const struct tasks_input in = {f->liveness, f->readiness};
	struct slots *tasks = slots_new();
	char found[4] = "---";

	assert_true(tasks_add(&in, &f->service, tasks));
	for (size_t i = 0; i < tasks->groups[0].n; i++) {
		const struct slot *s = &tasks->groups[0].slots[i];

		found[s->address.bytes[3] - 1] = s->state == SLOT_READY ? '1' : s->cut ? '-' : '0';
	}
	assert_string_equal(found, weights);
	slots_free(tasks);
}

/* The weights of the backends in the kernel as "110"; "-": it is not there. */
static void expect(struct fixture *f, const char *weights, bool ports_ignored)
{
	struct desired_input in = {.table = &f->table,
		.node = &f->node,
		.readiness = f->readiness,
		.have = kernel_state_new(),
		.drains = drains_new(),
		.ramps = ramps_new()};
	struct desired *d;
	char found[4] = "---";

	readiness_set_options(f->readiness, (struct judge_options){ports_ignored}, 2 * S);
	d = desired_new(&in);
	for (size_t i = 0; i < 3; i++) {
		const struct destination *dest = service_find_destination(
			d->want->services[0], &f->backends[i].address, PORT);

		if (dest)
			found[i] = (char)('0' + dest->weight);
	}
	assert_string_equal(found, weights);
	expect_in_haproxy(f, weights);
	desired_free(d);
	kernel_state_free((struct kernel_state *)in.have);
	drains_free(in.drains);
	ramps_free(in.ramps);
}

/* --- the text -------------------------------------------------------------- */

static void test_text(void **state)
{
	static const char text[] = "* 0 0 1000 0 0 root@web1\n"
				   "10.0.0.5 31000 77 1001 2000 1 anna@web2\n"
				   "fd01::5 80 78 1002 0 0 x services cut=1500\n";
	struct drained_list l = drained_list_parse((const uint8_t *)text, strlen(text));
	AUTO_FREE char *again = drained_list_format(&l);

	assert_int_equal(l.n, 3);
	assert_int_equal(l.list[0].address.family, AF_UNSPEC);
	assert_true(l.list[1].forced);
	assert_int_equal(l.list[2].cut, 1500);
	assert_string_equal(l.list[1].by, "anna@web2");
	assert_string_equal(again, text);
	drained_list_done(&l);
}

static void test_other_text(void **state)
{
	static const struct {
		const char *line;
		bool good;
	} cases[] = {
		{"* 0 0 1000 0 0 root@web1 a later version", true},
		{"* 0 0 1000 0 0 \033[31m", true}, /* shown without its control character */
		{"", false},
		{"* 0 0 1000 0 0", false},
		{"* 0 0 0 0 0 root", false},
		{"* 0 0 -1 0 0 root", false},
		{"10.0.0.5 0 0 1000 0 0 root", false},
		{"10.0.0.5 65536 0 1000 0 0 root", false},
		{"10.0.0 80 0 1000 0 0 root", false},
	};
	struct drained d;

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		assert_int_equal(drained_parse(cases[i].line, &d), cases[i].good);
	assert_true(drained_parse(cases[1].line, &d));
	assert_string_equal(d.by, "?[31m");
	assert_true(drained_parse("* 0 0 1000 0 0 a cut=15 cut=1500x cut=-1 cut= later=2000", &d));
	assert_int_equal(d.cut, 0);
}

static void test_too_many_are_cut(void **state)
{
	char *text = xcalloc(DRAINED_MAX + 1, 100), *end = text;
	struct drained_list l;

	for (int i = 0; i <= DRAINED_MAX; i++)
		end += sprintf(end, "10.0.0.5 %d 1 1000 0 0 %063d\n", i + 1, 0);
	l = drained_list_parse((const uint8_t *)text, strlen(text));
	assert_int_equal(l.n, DRAINED_MAX);
	free(text);
	text = drained_list_format(&l);
	assert_true(strlen(text) <= 64000); /* a document */
	free(text);
	drained_list_done(&l);
}

static void test_time_is_up(void **state)
{
	struct fixture *f = *state;

	drain(f, 2, "* 0 0 1000 5000 0 a\n");
	drain(f, 3, "* 0 0 1000 0 0 a\n");
	assert_int_equal(maintenance_deadline(f->maintenance), 5000);
	assert_false(maintenance_expire(f->maintenance, 4999));
	assert_true(maintenance_expire(f->maintenance, 5000));
	assert_int_equal(maintenance_get(f->maintenance, 2).n, 0);
	assert_int_equal(maintenance_get(f->maintenance, 3).n, 1);
	assert_true(maintenance_deadline(f->maintenance) == UINT64_MAX);
}

/* --- who gets connections -------------------------------------------------- */

static void test_who_gets_connections(void **state)
{
	static const char plain[] = "* 0 0 1000 0 0 a\n", later[] = "* 0 0 2000 0 0 a\n";
	static const char forced[] = "* 0 0 1000 0 1 a\n", latest[] = "* 0 0 3000 0 1 a\n";
	static const struct {
		const char *drained[3];
		enum port_state ports[3];
		const char *weights;
	} cases[] = {
		{{NULL, plain, NULL}, {PORT_LISTENING, PORT_LISTENING, PORT_LISTENING}, "101"},
		{{plain, NULL, NULL}, {PORT_LISTENING, PORT_LISTENING, PORT_LISTENING}, "011"},
		/* the last one that can take connections goes on taking them */
		{{NULL, plain, NULL}, {PORT_STOPPED, PORT_LISTENING, PORT_STOPPED}, "010"},
		{{NULL, plain, NULL}, {PORT_FULL, PORT_LISTENING, PORT_STOPPED}, "100"},
		/* of several, the one that was drained last */
		{{plain, later, plain}, {PORT_LISTENING, PORT_LISTENING, PORT_LISTENING}, "010"},
		{{plain, later, plain}, {PORT_LISTENING, PORT_STOPPED, PORT_LISTENING}, "101"},
		/* unless the operator insists */
		{{forced, forced, forced}, {PORT_LISTENING, PORT_LISTENING, PORT_LISTENING}, "000"},
		{{plain, latest, later}, {PORT_LISTENING, PORT_LISTENING, PORT_LISTENING}, "001"},
		{{later, forced, plain}, {PORT_LISTENING, PORT_LISTENING, PORT_LISTENING}, "100"},
		{{NULL, forced, NULL}, {PORT_LISTENING, PORT_LISTENING, PORT_STOPPED}, "100"},
		{{NULL, forced, NULL}, {PORT_STOPPED, PORT_LISTENING, PORT_STOPPED}, "101"},
		/* one that is drained and has stopped is not even tried */
		{{NULL, plain, NULL}, {PORT_STOPPED, PORT_STOPPED, PORT_STOPPED}, "101"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		for (uint8_t n = 0; n < 3; n++) {
			const char *lines = cases[i].drained[n];

			drain(*state, n + 1, lines ? lines : "");
			say(*state, n + 1, cases[i].ports[n]);
			if (n == 2)
				expect(*state, cases[i].weights, false);
		}
}

static void test_ports_that_do_not_count(void **state)
{
	struct fixture *f = *state;

	say(f, 1, PORT_STOPPED);
	drain(f, 2, "* 0 0 1000 0 0 a\n");
	expect(f, "101", true);
	drain(f, 2, "* 0 0 1000 0 1 a\n");
	expect(f, "101", true);
	drain(f, 2, "");
	expect(f, "111", true);
}

static void test_one_backend(void **state)
{
	struct fixture *f = *state;
	AUTO_FREE char *line = xasprintf("10.0.0.2 31000 %u 1000 0 0 a\n", listener_task("t"));
	AUTO_FREE char *other = xasprintf("10.0.0.2 31000 %u 1000 0 0 a\n", listener_task("u"));
	struct backend_readiness r;

	drain(f, 2, line);
	expect(f, "101", false);
	r = readiness_get(f->readiness, &f->vip, &f->backends[1]);
	assert_int_equal(r.state, PORT_DRAINED);
	assert_int_equal(r.since, 1000);
	assert_string_equal(readiness_drained(f->readiness, &f->backends[1])->by, "a");
	drain(f, 2, other); /* another task has the port now */
	expect(f, "111", false);
	drain(f, 2, "");
	drain(f, 3, line); /* not its own */
	expect(f, "111", false);
}

static void pass_time(struct fixture *f, uint64_t now, bool news)
{
	assert_int_equal(maintenance_expire(f->maintenance, now), news);
	readiness_set_maintenance(f->readiness, f->maintenance, 2 * S);
	assert_int_equal(readiness_take_pools_changed(f->readiness, false), news);
}

static void test_a_cut(void **state)
{
	struct fixture *f = *state;
	AUTO_FREE char *both = xasprintf(
		"* 0 0 900 0 1 a\n10.0.0.2 31000 %u 1000 0 0 a cut=2000\n", listener_task("t"));

	drain(f, 2, both); /* the node's drain is the stronger one, and has no cut */
	assert_int_equal(maintenance_deadline(f->maintenance), 2000);
	(void)readiness_take_pools_changed(f->readiness, false);
	pass_time(f, 1999, false);
	expect(f, "101", false);
	pass_time(f, 2000, true);
	expect(f, "1-1", false);
	assert_int_equal(maintenance_deadline(f->maintenance), UINT64_MAX);

	/* The last backend keeps its connections, unless the drain is forced. */
	drain(f, 1, "* 0 0 500 0 0 a\n");
	drain(f, 3, "* 0 0 500 0 0 a\n");
	drain(f, 2, "* 0 0 1000 0 0 a cut=2000\n");
	expect(f, "010", false);
	drain(f, 2, "* 0 0 1000 0 1 a cut=2000\n");
	expect(f, "1-1", false);
	drain(f, 2, "");
	expect(f, "010", false);
}

/* Those who program the kernel are told of what changed, and of nothing else. */
static void test_changes_are_told(void **state)
{
	struct fixture *f = *state;
	static const char *const lines[] = {
		"* 0 0 1000 0 0 a\n", "* 0 0 1000 0 1 a\n", "* 0 0 1001 0 1 a\n", ""};

	for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
		maintenance_set(f->maintenance, 3,
			drained_list_parse((const uint8_t *)lines[i], strlen(lines[i])));
		readiness_set_maintenance(f->readiness, f->maintenance, 2 * S);
		assert_true(readiness_take_pools_changed(f->readiness, false));
		assert_true(readiness_has_changed(f->readiness));
		drain(f, 2, "");
		assert_false(readiness_has_changed(f->readiness));
	}
}

static void test_a_cookie_outlasts_weak_evidence(void **state)
{
	struct fixture *f = *state;
	const struct tasks_input in = {f->liveness, f->readiness};

	for (int closed = 0; closed < 2; closed++) {
		struct slots *tasks = slots_new();

		say(f, 2, closed ? PORT_STOPPED : PORT_FULL);
		assert_true(tasks_add(&in, &f->service, tasks));
		assert_int_equal(tasks->groups[0].slots[1].state, closed ? SLOT_OFF : SLOT_DRAINS);
		slots_free(tasks);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_text),
		cmocka_unit_test(test_other_text),
		cmocka_unit_test(test_too_many_are_cut),
		cmocka_unit_test_setup_teardown(test_time_is_up, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_who_gets_connections, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_ports_that_do_not_count, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_one_backend, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_cut, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_cookie_outlasts_weak_evidence, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_changes_are_told, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
