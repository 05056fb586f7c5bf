/* SPDX-License-Identifier: GPL-2.0-or-later */
/* One VIP with one backend on another node, which is a socket on the loopback interface. */
#include "agent/readiness/checker.h"

#include <setjmp.h>
#include <stdarg.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "agent/base/sockaddr.h"

/* To wait for anything that normally takes milliseconds: generous, for a busy machine. */
#define PATIENCE (20 * NSEC_PER_SEC)

struct world {
	sd_event *loop;
	struct config *config;
	struct node node;
	struct cluster *cluster;
	struct facts *facts;
	struct checker *checker;
	struct vip_backend backend;
	struct vip vip;
	struct vip_table with, without;
};

static void on_changed(void *userdata, nsec_t since)
{
}

static int open_world(struct world *w)
{
	static const struct checker_handler handler = {.changed = on_changed};

	if (sd_event_new(&w->loop) < 0)
		return -1;
	w->cluster = cluster_new(w->loop, w->config, &w->node);
	cluster_start(w->cluster, &w->node);
	w->facts = facts_new(w->loop, w->cluster);
	w->checker = checker_new(
		w->loop, w->cluster, w->facts, &w->node, w->config->state_dir, &handler);
	return 0;
}

static int set_up(void **state)
{
	struct world *w = xcalloc(1, sizeof(*w));

	*state = w;
	w->config = config_new();
	free(w->config->key_file);
	w->config->key_file = xstrdup("/nonexistent");
	free(w->config->state_dir);
	w->config->state_dir = xstrdup("/nonexistent");
	return 0;
}

static int tear_down(void **state)
{
	struct world *w = *state;

	checker_free(w->checker);
	facts_free(w->facts);
	cluster_free(w->cluster);
	node_done(&w->node);
	config_free(w->config);
	sd_event_unref(w->loop);
	free(w);
	return 0;
}

/* A socket that does not listen yet, and the VIP in front of it. */
static int make_backend(struct world *w)
{
	const struct ip_addr loopback = {.family = AF_INET, .bytes = {127, 0, 0, 1}};
	struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
	socklen_t n = sizeof(a);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_int_equal(bind(fd, (struct sockaddr *)&a, n), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&a, &n), 0);
	w->backend = (struct vip_backend){.address = loopback,
		.local_address = loopback,
		.agent = {AF_INET, {192, 0, 2, 77}},
		.port = ntohs(a.sin_port),
		.local_port = ntohs(a.sin_port),
		.weight = 1,
		.task = "a"};
	w->vip = (struct vip){.key = {{AF_INET, {1, 2, 3, 4}}, 80, IPPROTO_TCP},
		.n_backends = 1,
		.backends = &w->backend};
	w->with = (struct vip_table){.n_vips = 1, .vips = &w->vip};
	return fd;
}

static void set_table(struct world *w, const struct vip_table *table)
{
	checker_set_table(w->checker, &(struct readiness_table){.table = table});
}

static enum port_state state_of(const struct world *w, const struct vip *vip)
{
	return readiness_get(checker_readiness(w->checker), vip, vip->backends).state;
}

static enum port_state get(const struct world *w)
{
	return state_of(w, &w->vip);
}

static void wait_until(struct world *w, enum port_state state)
{
	for (nsec_t end = now_ns() + PATIENCE; get(w) != state;) {
		assert_true(now_ns() < end);
		assert_true(sd_event_run(w->loop, 1000000) >= 0);
	}
}

/* Without the overlay. What was found out about a backend ends when it is probed no more: it may be another state hours later. */
static void test_old_answers_of_probes_end(void **state)
{
	struct world *w = *state;
	int fd = make_backend(w);

	assert_int_equal(open_world(w), 0);
	set_table(w, &w->with);
	wait_until(w, PORT_NOT_YET);
	set_table(w, &w->without);
	while (sd_event_run(w->loop, 100000) > 0)
		;
	assert_int_equal(listen(fd, 1), 0);
	set_table(w, &w->with);
	assert_int_equal(get(w), PORT_AWAITED);
	wait_until(w, PORT_LISTENING);
	close(fd);
}

/* Two VIPs whose backends are different tasks at the port of make_backend(). */
struct two_names {
	struct vip_backend backends[2];
	struct vip vips[2];
	struct vip_table both, only[2];
};

static void make_two_names(const struct world *w, struct two_names *t)
{
	for (size_t i = 0; i < 2; i++) {
		t->backends[i] = w->backend;
		t->backends[i].task = i ? "reads" : "writes";
		t->vips[i] = w->vip;
		t->vips[i].key.port += i;
		t->vips[i].backends = &t->backends[i];
		t->only[i] = (struct vip_table){.n_vips = 1, .vips = &t->vips[i]};
	}
	t->both = (struct vip_table){.n_vips = 2, .vips = t->vips};
}

static void wait_for_both(struct world *w, const struct two_names *t, enum port_state state)
{
	for (nsec_t end = now_ns() + PATIENCE;
		state_of(w, &t->vips[0]) != state && state_of(w, &t->vips[1]) != state;) {
		assert_true(now_ns() < end);
		assert_true(sd_event_run(w->loop, 1000000) >= 0);
	}
	assert_int_equal(state_of(w, &t->vips[0]), state);
	assert_int_equal(state_of(w, &t->vips[1]), state);
}

static void test_all_names_at_a_port_learn_what_its_probe_finds(void **state)
{
	struct world *w = *state;
	int fd = make_backend(w);
	struct two_names t;

	make_two_names(w, &t);
	assert_int_equal(listen(fd, 100), 0);
	assert_int_equal(open_world(w), 0);
	set_table(w, &t.both);
	wait_for_both(w, &t, PORT_LISTENING);
	close(fd);
	wait_for_both(w, &t, PORT_STOPPED);
}

/* Otherwise a closed port would get connections again, until the next probe. */
static void test_a_name_keeps_its_result_when_another_leaves_the_port(void **state)
{
	struct world *w = *state;
	int fd = make_backend(w);
	struct two_names t;

	make_two_names(w, &t);
	assert_int_equal(open_world(w), 0);
	for (size_t i = 0; i < 2; i++) {
		set_table(w, &t.both);
		wait_for_both(w, &t, PORT_NOT_YET);
		set_table(w, &t.only[i]);
		while (sd_event_run(w->loop, 0) > 0)
			assert_int_equal(state_of(w, &t.vips[i]), PORT_NOT_YET);
		set_table(w, &t.both);
		while (sd_event_run(w->loop, 0) > 0)
			assert_int_equal(state_of(w, &t.vips[i]), PORT_NOT_YET);
	}
	close(fd);
}

/* The overlay is opened anew then. What the checker has of it stays valid, as sanitizers see. */
static void test_this_node_moves(void **state)
{
	struct world *w = *state;
	int fd = make_backend(w);

	w->config->insecure = true;
	w->config->overlay_port = w->backend.port; /* free at other addresses, too */
	w->config->node_address = (struct ip_addr){AF_INET, {127, 0, 0, 2}};
	assert_int_equal(open_world(w), 0);
	assert_null(cluster_off(w->cluster));
	set_table(w, &w->with);
	w->config->node_address = (struct ip_addr){AF_INET, {127, 0, 0, 3}};
	assert_true(cluster_refresh_node(w->cluster, &w->node));
	checker_node_moved(w->checker);
	assert_int_equal(get(w), PORT_UNKNOWN);
	close(fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_old_answers_of_probes_end, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_all_names_at_a_port_learn_what_its_probe_finds, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_name_keeps_its_result_when_another_leaves_the_port, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_this_node_moves, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
