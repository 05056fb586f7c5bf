/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * One VIP, 1.2.3.4:80, with the task "a" on node 1 (this one), "b" on node 2, "c" on node 3. Node n has the
 * address 10.0.0.n and the id n.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>

#include "agent/readiness/ports/listeners.h"
#include "agent/readiness/readiness.h"
#include "tests/lib/pass_time.h"

#define S NSEC_PER_SEC
#define PORT 31000

struct fixture {
	struct liveness *liveness;
	struct node node;
	struct ip_addr own;
	struct vip_backend backends[2][3]; /* two tables, used in turn */
	struct vip vips[2];
	struct vip_table tables[2];
	unsigned int turn;
	bool b_remembered, checked, unconfirmed;
	const struct backend_options *options;
	const struct backend_notes *notes;
	struct readiness *r;
};

static struct ip_addr address_of(uint8_t node)
{
	return (struct ip_addr){AF_INET, {10, 0, 0, node}};
}

static struct overlay_node node_of(uint8_t id, enum gossip_status status, uint64_t life)
{
	return (struct overlay_node){.id = id,
		.incarnation = life,
		.status = status,
		.n_addresses = 1,
		.addresses = {address_of(id)}};
}

static int set_up(void **state)
{
	static const struct health_options options = {.confirm = 15 * S, .hold_max = S};
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	f->own = address_of(1);
	f->node = (struct node){.address = f->own, .n_own = 1, .own = &f->own};
	f->liveness = liveness_new(&options);
	f->r = readiness_new(f->liveness, &f->node);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	readiness_free(f->r);
	liveness_free(f->liveness);
	free(f);
	return 0;
}

/* Sets a table with these tasks; NULL: none on that node. */
static void set_table_with(struct fixture *f, const char *a, const char *b, const char *c,
	const struct readiness_table *more, nsec_t now)
{
	const char *tasks[] = {a, b, c};
	unsigned int t = f->turn++ % 2;
	struct readiness_table in = more ? *more : (struct readiness_table){0};

	f->vips[t] =
		(struct vip){.key = {address_of(99), 80, IPPROTO_TCP}, .backends = f->backends[t]};
	for (uint8_t i = 0; i < 3; i++)
		if (tasks[i])
			f->backends[t][f->vips[t].n_backends++] = (struct vip_backend){
				.address = address_of(i + 1),
				.local_address = address_of(i + 1),
				.agent = address_of(i + 1),
				.port = PORT,
				.local_port = PORT,
				.weight = 1,
				.task = tasks[i],
				.checked = f->checked,
				.unconfirmed = i == 2 && f->unconfirmed,
				.options = f->options,
				.notes = f->notes,
				.remembered = i == 1 && f->b_remembered,
			};
	f->tables[t] = (struct vip_table){.n_vips = 1, .vips = &f->vips[t]};
	in.table = &f->tables[t];
	in.has_overlay = true;
	pass_time_until(f->r, now);
	readiness_set_table(f->r, &in, now);
}

static void set_table(struct fixture *f, const char *a, const char *b, const char *c, nsec_t now)
{
	set_table_with(f, a, b, c, NULL, now);
}

static void follow_healths(struct fixture *f, nsec_t now)
{
	const struct node_health *list;
	size_t n;

	liveness_tick(f->liveness, now);
	list = liveness_healths(f->liveness, &n);
	readiness_set_healths(f->r, list, n, now);
}

static void set_status(
	struct fixture *f, uint8_t id, enum gossip_status status, uint64_t life, nsec_t now)
{
	struct overlay_node n = node_of(id, status, life);

	pass_time_until(f->r, now);
	liveness_node(f->liveness, &n, now);
	readiness_node_changed(f->r, &n, now);
	follow_healths(f, now);
}

static struct port_word word(uint8_t node, const char *task, enum port_state state)
{
	return (struct port_word){
		address_of(node), PORT, IPPROTO_TCP, (uint8_t)state, listener_task(task), 1000};
}

/* The node's document says this about the one task; NULL: it is empty. */
static void say(struct fixture *f, uint8_t node, uint64_t life, const char *task,
	enum port_state state, nsec_t now)
{
	struct port_word w = word(node, task ? task : "", state);
	struct ports p = {.life = life, .n = task ? 1 : 0, .words = &w};
	uint8_t bytes[100];

	assert_int_equal(readiness_set_document(
				 f->r, node, bytes, ports_encode(&p, bytes, sizeof(bytes)), now),
		0);
}

static enum port_state get(const struct fixture *f, uint8_t node)
{
	const struct vip *vip = &f->vips[(f->turn - 1) % 2];
	struct ip_addr a = address_of(node);
	const struct vip_backend *b = vip_find_backend(vip, &a, PORT);

	assert_non_null(b);
	return readiness_get(f->r, vip, b).state;
}

/* How many VIPs have to be made anew. */
static size_t n_changed(struct fixture *f)
{
	size_t n;

	free(readiness_take_changed(f->r, &n));
	return n;
}

/* A cluster that has been up for a while, and says that everything listens. */
static void settle(struct fixture *f)
{
	struct port_word own = word(1, "a", PORT_LISTENING);

	set_status(f, 2, GOSSIP_STATUS_UP, 20, S);
	set_status(f, 3, GOSSIP_STATUS_UP, 30, S);
	set_table(f, "a", "b", "c", S);
	readiness_set_own(f->r, &own, 1, S);
	say(f, 2, 20, "b", PORT_LISTENING, S);
	say(f, 3, 30, "c", PORT_LISTENING, S);
	for (uint8_t i = 1; i <= 3; i++)
		assert_int_equal(get(f, i), PORT_LISTENING);
	assert_int_equal(readiness_deadline(f->r), UINT64_MAX);
	n_changed(f);
}

/* Before a word nothing is held against anyone. */
static void test_start(void **state)
{
	struct fixture *f = *state;

	set_table(f, "a", "b", "c", S);
	for (uint8_t i = 1; i <= 3; i++)
		assert_int_equal(get(f, i), PORT_UNKNOWN);
	assert_int_equal(readiness_deadline(f->r), UINT64_MAX);
}

static void test_words(void **state)
{
	struct fixture *f = *state;
	struct port_word own = word(1, "a", PORT_STOPPED);

	settle(f);
	readiness_set_own(f->r, &own, 1, 2 * S);
	assert_int_equal(get(f, 1), PORT_STOPPED);
	assert_int_equal(n_changed(f), 1);
	say(f, 2, 20, "b", PORT_FULL, 2 * S);
	assert_int_equal(get(f, 2), PORT_FULL);
	assert_int_equal(n_changed(f), 1);
	say(f, 2, 20, "b", PORT_FULL, 3 * S);
	assert_int_equal(n_changed(f), 0);
	say(f, 2, 20, "b", PORT_LISTENING, 4 * S);
	assert_int_equal(get(f, 2), PORT_LISTENING);
	assert_int_equal(n_changed(f), 1);
}

/* A node speaks for its own backends only. */
static void test_others_backends(void **state)
{
	struct fixture *f = *state;
	struct port_word w = word(3, "c", PORT_STOPPED);
	struct ports p = {.life = 20, .n = 1, .words = &w};
	uint8_t bytes[100];

	settle(f);
	assert_int_equal(readiness_set_document(
				 f->r, 2, bytes, ports_encode(&p, bytes, sizeof(bytes)), 2 * S),
		0);
	assert_int_equal(get(f, 3), PORT_LISTENING);
	assert_int_equal(n_changed(f), 0);
}

/* A new backend waits for the first word. */
static void test_newcomer(void **state)
{
	struct fixture *f = *state;

	settle(f);
	set_table(f, "a", "b", NULL, 2 * S);
	n_changed(f);
	set_table(f, "a", "b", "c2", 3 * S);
	assert_int_equal(get(f, 3), PORT_AWAITED);
	assert_int_equal(get(f, 2), PORT_LISTENING);
	say(f, 3, 30, "c2", PORT_NOT_YET, 3 * S + S / 10);
	assert_int_equal(get(f, 3), PORT_NOT_YET);
	assert_int_equal(readiness_deadline(f->r), UINT64_MAX);
	say(f, 3, 30, "c2", PORT_LISTENING, 60 * S);
	assert_int_equal(get(f, 3), PORT_LISTENING);
	assert_int_equal(n_changed(f), 1);
}

/* Where no other backend takes connections, this decides whether the VIP counts as silent. */
static void test_newcomer_refuses(void **state)
{
	struct fixture *f = *state;

	settle(f);
	set_table(f, NULL, NULL, "c2", 2 * S);
	assert_int_equal(get(f, 3), PORT_AWAITED);
	n_changed(f);
	say(f, 3, 30, "c2", PORT_NOT_YET, 2 * S + S / 10);
	assert_int_equal(n_changed(f), 1);
}

/* ... for a second at most: its vipd may never say anything. */
static void test_newcomer_of_old_vipd(void **state)
{
	struct fixture *f = *state;

	set_status(f, 3, GOSSIP_STATUS_UP, 30, S);
	set_table(f, "a", "b", NULL, 2 * S);
	set_table(f, "a", "b", "c", 3 * S);
	assert_int_equal(get(f, 3), PORT_AWAITED);
	assert_int_equal(readiness_deadline(f->r), 4 * S);
	n_changed(f);
	readiness_tick(f->r, 4 * S);
	assert_int_equal(get(f, 3), PORT_UNKNOWN);
	assert_int_equal(n_changed(f), 1);
	assert_int_equal(readiness_deadline(f->r), UINT64_MAX);
}

/* Where each node polls by itself, a node may learn of its own task later than others. */
static void test_newcomer_where_nodes_poll(void **state)
{
	struct fixture *f = *state;
	const struct readiness_table polled = {.lag = 6 * S};

	settle(f);
	set_table(f, "a", "b", NULL, 2 * S);
	set_table_with(f, "a", "b", "c2", &polled, 3 * S);
	assert_int_equal(readiness_deadline(f->r), 9 * S);
}

/* Another task at the same place is checked anew. */
static void test_same_port_other_task(void **state)
{
	struct fixture *f = *state;

	settle(f);
	set_table(f, "a", "b", "c2", 2 * S);
	assert_int_equal(get(f, 3), PORT_AWAITED);
	assert_int_equal(n_changed(f), 1);
	say(f, 3, 30, "c", PORT_LISTENING, 2 * S); /* this is about the old one */
	assert_int_equal(get(f, 3), PORT_AWAITED);
	say(f, 3, 30, "c2", PORT_LISTENING, 2 * S);
	assert_int_equal(get(f, 3), PORT_LISTENING);
	assert_int_equal(n_changed(f), 1);
}

/* Its node knows first that a task has ended, and says nothing about it any more. */
static void test_task_ends(void **state)
{
	struct fixture *f = *state;

	settle(f);
	say(f, 3, 30, "c", PORT_STOPPED, 2 * S);
	n_changed(f);
	say(f, 3, 30, NULL, 0, 3 * S);
	assert_int_equal(get(f, 3), PORT_STOPPED);
	assert_int_equal(n_changed(f), 0);
	assert_int_equal(readiness_deadline(f->r), UINT64_MAX);
}

static void test_vipd_restarts(void **state)
{
	struct fixture *f = *state;

	settle(f);
	say(f, 3, 30, "c", PORT_STOPPED, 2 * S);
	set_status(f, 3, GOSSIP_STATUS_AGENTLESS, 30, 3 * S);
	set_status(f, 3, GOSSIP_STATUS_UP, 31, 5 * S);
	assert_int_equal(get(f, 3), PORT_STOPPED);
	say(f, 3, 31, "c", PORT_LISTENING, 6 * S);
	assert_int_equal(get(f, 3), PORT_LISTENING);
	assert_int_equal(readiness_deadline(f->r), UINT64_MAX);
}

/* No handshake tells about a port of UDP. */
static void test_vipd_gone(void **state)
{
	struct fixture *f = *state;

	settle(f);
	say(f, 3, 30, "c", PORT_STOPPED, 2 * S);
	set_status(f, 2, GOSSIP_STATUS_AGENTLESS, 20, 3 * S);
	set_status(f, 3, GOSSIP_STATUS_AGENTLESS, 30, 3 * S);
	readiness_tick(f->r, 13 * S - 1);
	assert_int_equal(get(f, 2), PORT_LISTENING);
	readiness_tick(f->r, 13 * S);
	assert_int_equal(get(f, 2), PORT_UNKNOWN);
	assert_int_equal(get(f, 3), PORT_STOPPED);
	assert_int_equal(readiness_deadline(f->r), UINT64_MAX);
}

/* It is replaced by a version that says nothing. */
static void test_vipd_older(void **state)
{
	struct fixture *f = *state;

	settle(f);
	set_status(f, 3, GOSSIP_STATUS_AGENTLESS, 30, 3 * S);
	set_status(f, 3, GOSSIP_STATUS_UP, 31, 4 * S);
	assert_int_equal(readiness_deadline(f->r), 13 * S);
	readiness_tick(f->r, 13 * S);
	assert_int_equal(get(f, 3), PORT_UNKNOWN);
}

/* After a reboot the tasks are gone, though the master believes in them for a while. */
static void test_host_reboots(void **state)
{
	struct fixture *f = *state;

	settle(f);
	set_status(f, 3, GOSSIP_STATUS_DOWN, 30, 2 * S);
	set_status(f, 3, GOSSIP_STATUS_AGENTLESS, 30, 8 * S); /* its kernel answers */
	assert_int_equal(get(f, 3), PORT_AWAITED);
	set_status(f, 3, GOSSIP_STATUS_UP, 31, 10 * S);
	assert_int_equal(get(f, 3), PORT_AWAITED);
	assert_int_equal(readiness_deadline(f->r), 8 * S + NEWS_WAIT);
	say(f, 3, 31, "c", PORT_NOT_YET, 10 * S + S / 2);
	assert_int_equal(get(f, 3), PORT_NOT_YET);
	assert_int_equal(readiness_deadline(f->r), UINT64_MAX);
}

/* A new machine has the address. Its kernel answers for the dead one before its own vipd runs, and handshakes get no
 * answer yet. */
static void test_a_successor_boots(void **state)
{
	struct fixture *f = *state;
	struct overlay_node successor = node_of(3, GOSSIP_STATUS_UP, 1);
	const struct port_word silent = word(3, "c", PORT_UNKNOWN);

	settle(f);
	set_status(f, 3, GOSSIP_STATUS_DOWN, 30, 2 * S);
	set_status(f, 3, GOSSIP_STATUS_AGENTLESS, 30, 30 * S);
	readiness_set_probed(f->r, &silent, 1, 31 * S);
	successor.id = 4;
	liveness_node(f->liveness, &successor, 32 * S);
	readiness_node_changed(f->r, &successor, 32 * S);
	assert_int_equal(get(f, 3), PORT_AWAITED);
}

static void return_without_vipd(struct fixture *f, nsec_t from, nsec_t to)
{
	set_status(f, 3, GOSSIP_STATUS_DOWN, 30, from);
	set_status(f, 3, GOSSIP_STATUS_AGENTLESS, 30, to);
}

static enum backend_state state_of(const struct fixture *f, size_t index)
{
	return readiness_evidence(f->r, &f->vips[(f->turn - 1) % 2])[index].record.state;
}

static void probe(struct fixture *f, enum port_state state, nsec_t now)
{
	struct port_word probed = word(3, "c", state);

	readiness_set_probed(f->r, &probed, 1, now);
}

static void test_host_pauses_without_a_vipd(void **state)
{
	struct fixture *f = *state;

	settle(f);
	return_without_vipd(f, 3 * S, 4 * S);
	assert_int_equal(state_of(f, 2), BACKEND_DOUBTED);
	n_changed(f);
	return_without_vipd(f, 5 * S, 5 * S + HEALTH_PAUSE);
	assert_int_equal(state_of(f, 2), BACKEND_ABSENT);
	assert_true(readiness_has_changed_by_silence(f->r));
	assert_int_equal(n_changed(f), 1);
	return_without_vipd(f, 9 * S, 10 * S);
	probe(f, PORT_UNKNOWN, 10 * S); /* as for UDP */
	assert_int_equal(state_of(f, 2), BACKEND_ABSENT);
	probe(f, PORT_LISTENING, 11 * S);
	assert_int_equal(state_of(f, 2), BACKEND_WORKING);
	assert_false(readiness_has_changed_by_silence(f->r));
	probe(f, PORT_FULL, 12 * S); /* the next pause begins */
	assert_int_equal(state_of(f, 2), BACKEND_WORKING);
}

static void test_a_silence_begins_again_when_this_node_has_stood_still(void **state)
{
	struct fixture *f = *state;

	settle(f);
	set_status(f, 3, GOSSIP_STATUS_DOWN, 30, 10 * S);
	readiness_tick(f->r, 60 * S);
	assert_int_equal(state_of(f, 2), BACKEND_DOUBTED);
	assert_int_equal(readiness_deadline(f->r), 60 * S + HEALTH_PAUSE);
}

static void test_at_a_start_a_silence_counts_from_when_the_others_saw_it(void **state)
{
	struct fixture *f = *state;
	struct overlay_node n = node_of(3, GOSSIP_STATUS_DOWN, 30);

	n.silent = 9 * S;
	liveness_node(f->liveness, &n, 10 * S);
	follow_healths(f, 10 * S);
	set_table(f, "a", NULL, "c", 10 * S);
	assert_int_equal(state_of(f, 1), BACKEND_DOUBTED);
	assert_int_equal(readiness_deadline(f->r), 9 * S + HEALTH_PAUSE);
}

static void test_no_port_is_assumed_open_on_a_host_that_may_be_gone(void **state)
{
	struct fixture *f = *state;

	settle(f);
	return_without_vipd(f, 3 * S, 7 * S);
	probe(f, PORT_FULL, 8 * S);
	pass_time_until(f->r, 30 * S);
	assert_int_equal(state_of(f, 2), BACKEND_ABSENT);
	set_status(f, 2, GOSSIP_STATUS_DOWN, 20, 30 * S);
	pass_time_until(f->r, 40 * S);
	liveness_self(f->liveness, GOSSIP_SELF_CUT_OFF);
	follow_healths(f, 40 * S);
	readiness_refresh(f->r, 40 * S);
	pass_time_until(f->r, 200 * S);
	assert_int_equal(state_of(f, 1), BACKEND_ABSENT);
}

static void test_no_probe_stands_for_a_check(void **state)
{
	struct fixture *f = *state;

	f->checked = true;
	settle(f);
	return_without_vipd(f, 3 * S, 7 * S);
	probe(f, PORT_NOT_YET, 7 * S);
	assert_int_equal(get(f, 3), PORT_NOT_YET);
	probe(f, PORT_LISTENING, 8 * S);
	pass_time_until(f->r, 60 * S);
	assert_int_equal(state_of(f, 2), BACKEND_UNCHECKED);
	assert_int_equal(get(f, 3), PORT_AWAITED);
	set_status(f, 3, GOSSIP_STATUS_UP, 31, 61 * S);
	say(f, 3, 31, "c", PORT_LISTENING, 61 * S);
	assert_int_equal(get(f, 3), PORT_LISTENING);
}

static void test_an_unconfirmed_primary_stays_closed(void **state)
{
	static const struct backend_options primary = {.primary = PRIMARY_YES};
	struct fixture *f = *state;

	f->options = &primary;
	f->checked = true;
	settle(f);
	return_without_vipd(f, 3 * S, 7 * S);
	f->unconfirmed = true;
	set_table(f, "a", "b", "c", 7 * S);
	assert_int_equal(get(f, 3), PORT_LISTENING);
	probe(f, PORT_STOPPED, 7 * S);
	probe(f, PORT_LISTENING, 8 * S);
	pass_time_until(f->r, 60 * S);
	assert_int_equal(get(f, 3), PORT_STOPPED);
}

static bool takes_part(const struct fixture *f, uint8_t node)
{
	const struct vip *vip = &f->vips[(f->turn - 1) % 2];

	return evidence_takes_part(&readiness_evidence(f->r, vip)[node - 1],
		&vip->backends[node - 1], &(struct judge_options){0});
}

static void test_a_port_that_docker_chose_is_lost_if_it_closes_without_its_vipd(void **state)
{
	static const struct backend_notes container = {.origin.instance = "container c1"};
	struct fixture *f = *state;

	f->notes = &container;
	settle(f);
	say(f, 3, 30, "c", PORT_NOT_YET, 2 * S);
	set_status(f, 3, GOSSIP_STATUS_AGENTLESS, 30, 3 * S);
	f->unconfirmed = true;
	set_table(f, "a", "b", "c", 3 * S);
	probe(f, PORT_NOT_YET, 4 * S);
	probe(f, PORT_LISTENING, 5 * S); /* The container was only starting. */
	assert_true(takes_part(f, 3));
	probe(f, PORT_STOPPED, 6 * S);
	probe(f, PORT_LISTENING, 7 * S);
	assert_int_equal(get(f, 3), PORT_STOPPED);
	/* The report of a new vipd may overtake its list of services. */
	set_status(f, 3, GOSSIP_STATUS_UP, 31, 60 * S);
	say(f, 3, 31, "c", PORT_LISTENING, 60 * S);
	assert_false(takes_part(f, 3));
	f->unconfirmed = false;
	set_table(f, "a", "b", "c", 60 * S);
	assert_true(takes_part(f, 3));
}

/* The document may overtake the news that the node is up. */
static void test_host_reboots_document_first(void **state)
{
	struct fixture *f = *state;

	settle(f);
	set_status(f, 3, GOSSIP_STATUS_DOWN, 30, 2 * S);
	say(f, 3, 31, "c", PORT_NOT_YET, 10 * S);
	set_status(f, 3, GOSSIP_STATUS_UP, 31, 10 * S);
	assert_int_equal(get(f, 3), PORT_NOT_YET);
	assert_int_equal(readiness_deadline(f->r), UINT64_MAX);
}

/* The same vipd as before: only the way there was cut, and its word holds. */
static void test_host_was_cut_off(void **state)
{
	struct fixture *f = *state;

	settle(f);
	set_status(f, 3, GOSSIP_STATUS_DOWN, 30, 2 * S);
	set_status(f, 3, GOSSIP_STATUS_UP, 30, 10 * S);
	assert_int_equal(get(f, 3), PORT_LISTENING);
	assert_int_equal(state_of(f, 2), BACKEND_WORKING);
}

static void test_probes_where_nobody_speaks(void **state)
{
	struct fixture *f = *state;
	struct port_word probed[] = {word(2, "b", PORT_STOPPED), word(3, "c", PORT_STOPPED)};

	settle(f);
	readiness_set_probed(f->r, probed, 2, 2 * S);
	assert_int_equal(get(f, 3), PORT_LISTENING);
	set_status(f, 3, GOSSIP_STATUS_AGENTLESS, 30, 3 * S);
	readiness_tick(f->r, 13 * S);
	assert_int_equal(get(f, 2), PORT_LISTENING);
	assert_int_equal(get(f, 3), PORT_STOPPED);
	probe(f, PORT_LISTENING, 14 * S);
	assert_int_equal(get(f, 3), PORT_LISTENING);
}

/* A backend that a probe speaks for waits for nobody: no deadline that has passed stays. */
static void test_probed_while_awaited(void **state)
{
	struct fixture *f = *state;
	struct port_word probed = word(3, "c", PORT_LISTENING);

	set_table(f, "a", "b", NULL, S);
	set_table(f, "a", "b", "c", 2 * S);
	assert_int_equal(get(f, 3), PORT_AWAITED);
	assert_true(readiness_deadline(f->r) > 2 * S);
	readiness_set_probed(f->r, &probed, 1, 2 * S + S / 2);
	assert_int_equal(get(f, 3), PORT_LISTENING);
	readiness_tick(f->r, 20 * S);
	assert_int_equal(readiness_deadline(f->r), UINT64_MAX);
	assert_int_equal(get(f, 3), PORT_LISTENING);
}

static void count_untold(void *userdata, const struct vip *vip, const struct vip_backend *b)
{
	++*(size_t *)userdata;
}

static size_t n_untold(const struct fixture *f)
{
	const struct service_key key = {address_of(99), 80, IPPROTO_TCP};
	size_t n = 0, n_first = 0, n_of_vip = 0;

	readiness_each_untold(f->r, SIZE_MAX, count_untold, &n);
	readiness_each_untold(f->r, 1, count_untold, &n_first);
	readiness_each_untold_of(f->r, NULL, 0, count_untold, &n_of_vip);
	readiness_each_untold_of(f->r, &key, 1, count_untold, &n_of_vip);
	assert_int_equal(n_first, n > 0);
	assert_int_equal(n_of_vip, n);
	return n;
}

/* Those are to be probed for whom nobody speaks; never this node's own. */
static void test_who_is_to_be_probed(void **state)
{
	struct fixture *f = *state;

	set_table(f, "a", "b", "c", S);
	assert_true(readiness_take_untold_changed(f->r));
	assert_int_equal(n_untold(f), 2);
	settle(f);
	assert_true(readiness_take_untold_changed(f->r));
	assert_int_equal(n_untold(f), 0);
	set_status(f, 3, GOSSIP_STATUS_AGENTLESS, 30, 3 * S);
	assert_true(readiness_take_untold_changed(f->r));
	assert_int_equal(n_untold(f), 1);
	readiness_tick(f->r, 13 * S);
	assert_false(readiness_take_untold_changed(f->r));
	set_table(f, "a", "b", "d", 14 * S);
	assert_true(readiness_take_untold_changed(f->r));
	set_status(f, 3, GOSSIP_STATUS_DOWN, 30, 14 * S);
	assert_int_equal(n_untold(f), 0);
	set_status(f, 3, GOSSIP_STATUS_AGENTLESS, 30, 14 * S);
	assert_true(readiness_take_untold_changed(f->r));
	set_table(f, "a", "b", NULL, 15 * S);
	assert_true(readiness_take_untold_changed(f->r));
	set_table(f, "a", "e", NULL, 16 * S);
	assert_false(readiness_take_untold_changed(f->r));
}

/* What the kernel holds at the start counts until words have come. */
static void test_restart_here(void **state)
{
	struct fixture *f = *state;
	struct kernel_state *have = kernel_state_new();
	struct service_key key = {address_of(99), 80, IPPROTO_TCP};
	struct service *svc = kernel_state_service(have, &key);
	struct destination taken = {.address = address_of(2), .port = PORT, .weight = 3},
			   left = {.address = address_of(3), .port = PORT};
	const struct readiness_table first = {.have = have};

	assert_int_equal(service_set_destination(svc, &taken), 0);
	assert_int_equal(service_set_destination(svc, &left), 0);
	set_table_with(f, NULL, "b", "c", &first, S);
	assert_int_equal(get(f, 2), PORT_UNKNOWN);
	assert_int_equal(get(f, 3), PORT_AWAITED);
	assert_int_equal(readiness_deadline(f->r), 11 * S);
	set_status(f, 3, GOSSIP_STATUS_UP, 30, 2 * S);
	say(f, 3, 30, "c", PORT_LISTENING, 2 * S);
	assert_int_equal(get(f, 3), PORT_LISTENING);
	kernel_state_free(have);
}

/* Returns since when "b" counts as usable if it is in the first table, and the kernel has this. */
static nsec_t start_with(struct fixture *f, const struct kernel_state *have)
{
	set_status(f, 2, GOSSIP_STATUS_UP, 20, S);
	say(f, 2, 20, "b", PORT_LISTENING, S);
	set_table_with(f, NULL, "b", NULL, &(struct readiness_table){.have = have}, 2 * S);
	return readiness_get(f->r, &f->vips[0], &f->backends[0][0]).usable_since;
}

static void test_with_an_empty_kernel_backends_have_just_become_usable(void **state)
{
	assert_int_equal(start_with(*state, &(struct kernel_state){0}), 2 * S);
}

/* IPVS still counts their connections, so a backend that has come meanwhile must start slowly beside them. */
static void test_after_a_restart_backends_have_long_been_usable(void **state)
{
	struct vip_route route = {.address = address_of(99)};

	assert_int_equal(start_with(*state, &(struct kernel_state){.n_routes = 1, .routes = &route}), 0);
}

/* "b" and its backup "c". */
static void settle_with_backup(struct fixture *f)
{
	static const struct backend_options backup = {.backup = true};

	settle(f);
	set_table(f, NULL, "b", "c", 10 * S);
	f->backends[(f->turn - 1) % 2][1].options = &backup;
}

static void say_of_b(struct fixture *f, enum port_state state, enum conduct conduct,
	enum queue_time queue, nsec_t now)
{
	struct port_word w = word(2, "b", state);
	struct ports p = {.life = 20, .n = 1, .words = &w};
	uint8_t bytes[100];

	w.conduct = (uint8_t)conduct;
	w.queue = (uint8_t)queue;
	assert_int_equal(readiness_set_document(
				 f->r, 2, bytes, ports_encode(&p, bytes, sizeof(bytes)), now),
		0);
}

static bool backup_is_awake(struct fixture *f, nsec_t now)
{
	AUTO_FREE struct judgement *j = NULL;

	pass_time_until(f->r, now);
	j = readiness_judge(f->r, &f->vips[(f->turn - 1) % 2]);
	assert_int_equal(j->backends[0].weight + j->backends[1].weight, 1);
	return j->backends[1].weight;
}

static void expect_backup_wakes_at(struct fixture *f, nsec_t time)
{
	assert_false(backup_is_awake(f, time - 1));
	n_changed(f);
	assert_true(backup_is_awake(f, time));
	assert_int_equal(n_changed(f), 1);
}

static void boot_with_backup(struct fixture *f)
{
	static const struct backend_options backup = {.backup = true};

	f->b_remembered = true;
	set_table(f, NULL, "b", "c", 10 * S);
	f->backends[0][1].options = &backup;
	assert_int_equal(get(f, 2), PORT_AWAITED);
}

static void test_after_a_boot_a_backup_waits_for_a_host_that_the_overlay_knows(void **state)
{
	struct fixture *f = *state;

	set_status(f, 2, GOSSIP_STATUS_UNKNOWN, 20, 10 * S);
	boot_with_backup(f);
	assert_false(backup_is_awake(f, 11 * S));
	set_status(f, 2, GOSSIP_STATUS_DOWN, 20, 11 * S);
	expect_backup_wakes_at(f, 11 * S + HEALTH_PAUSE);
}

static void test_after_a_boot_a_backup_waits_for_no_other_host(void **state)
{
	struct fixture *f = *state;

	boot_with_backup(f);
	assert_true(backup_is_awake(f, 10 * S));
	assert_true(backup_is_awake(f, 100 * S));
}

static void test_a_backup_stays_until_a_new_backend_is_reported(void **state)
{
	static const struct backend_options backup = {.backup = true};
	struct fixture *f = *state;

	set_table(f, NULL, NULL, "c", 10 * S);
	set_table(f, NULL, "b", "c", 11 * S);
	f->backends[1][1].options = &backup;
	assert_true(backup_is_awake(f, 11 * S));
}

static void test_its_node_times_a_queue(void **state)
{
	struct fixture *f = *state;

	settle_with_backup(f);
	say_of_b(f, PORT_FULL, CONDUCT_STUCK, QUEUE_TIMED, 100 * S);
	assert_false(backup_is_awake(f, 500 * S));
	n_changed(f);
	say_of_b(f, PORT_FULL, CONDUCT_STUCK, QUEUE_HALTED, 500 * S);
	assert_int_equal(n_changed(f), 1);
	assert_true(backup_is_awake(f, 500 * S));
	say_of_b(f, PORT_LISTENING, CONDUCT_STUCK, QUEUE_TIMED, 501 * S);
	assert_false(backup_is_awake(f, 501 * S));
}

static bool b_is_unanswered(const struct fixture *f, nsec_t now)
{
	const struct vip *vip = &f->vips[(f->turn - 1) % 2];
	struct ip_addr a = address_of(2);

	return readiness_is_unanswered(f->r, vip, vip_find_backend(vip, &a, PORT), now);
}

/* A few slow requests can keep a healthy backend in doubt for ever. */
static void test_a_doubt_counts_as_unanswered_only_during_a_trial(void **state)
{
	struct fixture *f = *state;

	settle(f);
	say_of_b(f, PORT_LISTENING, CONDUCT_DOUBTFUL, QUEUE_UNTIMED, 99 * S);
	assert_false(b_is_unanswered(f, 99 * S));
	say_of_b(f, PORT_LISTENING, CONDUCT_UNANSWERED, QUEUE_UNTIMED, 100 * S);
	assert_true(b_is_unanswered(f, 159 * S));
	say_of_b(f, PORT_LISTENING, CONDUCT_DOUBTFUL, QUEUE_UNTIMED, 160 * S);
	say_of_b(f, PORT_LISTENING, CONDUCT_DOUBTFUL, QUEUE_UNTIMED, 170 * S);
	assert_true(b_is_unanswered(f, 189 * S));
	assert_false(b_is_unanswered(f, 190 * S));
}

static void test_a_queue_stays_halted_until_its_node_reports_otherwise(void **state)
{
	struct fixture *f = *state;
	const struct port_word answered = word(2, "b", PORT_LISTENING);

	settle_with_backup(f);
	say_of_b(f, PORT_FULL, CONDUCT_STUCK, QUEUE_HALTED, 100 * S);
	say(f, 2, 20, NULL, PORT_UNKNOWN, 101 * S);
	say(f, 2, 20, NULL, PORT_UNKNOWN, 102 * S);
	assert_true(backup_is_awake(f, 102 * S));
	set_status(f, 2, GOSSIP_STATUS_AGENTLESS, 20, 103 * S);
	readiness_set_probed(f->r, &answered, 1, 104 * S);
	assert_true(backup_is_awake(f, 200 * S));
	set_status(f, 2, GOSSIP_STATUS_UP, 20, 200 * S);
	say_of_b(f, PORT_LISTENING, CONDUCT_UNKNOWN, QUEUE_UNTIMED, 200 * S);
	assert_false(backup_is_awake(f, 200 * S));
}

/* The queue is in a container, so its node does not time it. */
static void test_this_node_times_a_queue(void **state)
{
	struct fixture *f = *state;

	settle_with_backup(f);
	say_of_b(f, PORT_FULL, CONDUCT_UNKNOWN, QUEUE_UNTIMED, 100 * S);
	say_of_b(f, PORT_LISTENING, CONDUCT_UNKNOWN, QUEUE_UNTIMED, 110 * S);
	say_of_b(f, PORT_FULL, CONDUCT_UNKNOWN, QUEUE_UNTIMED, 111 * S);
	expect_backup_wakes_at(f, 141 * S);
	say_of_b(f, PORT_LISTENING, CONDUCT_UNKNOWN, QUEUE_UNTIMED, 190 * S);
	say_of_b(f, PORT_LISTENING, CONDUCT_STUCK, QUEUE_UNTIMED, 200 * S);
	expect_backup_wakes_at(f, 265 * S);
}

/* As behind a pool, on an agent without vipd. */
static void test_handshakes_that_stop_wake_a_backup_in_the_end(void **state)
{
	struct fixture *f = *state;
	const struct port_word stopped = word(2, "b", PORT_FULL), answered = word(2, "b", PORT_LISTENING);

	settle_with_backup(f);
	set_status(f, 2, GOSSIP_STATUS_AGENTLESS, 20, 20 * S);
	readiness_set_probed(f->r, &stopped, 1, 25 * S);
	assert_false(backup_is_awake(f, 55 * S));
	expect_backup_wakes_at(f, 58 * S);
	readiness_set_probed(f->r, &answered, 1, 60 * S);
	assert_false(backup_is_awake(f, 60 * S));
}

static void test_a_confirmed_memory_waits_only_for_a_running_vipd(void **state)
{
	struct fixture *f = *state;

	for (int runs = 0; runs < 2; runs++) {
		nsec_t now = (100 + 100 * runs) * S;

		set_table(f, NULL, NULL, "c", now);
		f->b_remembered = true;
		set_table(f, NULL, "b", "c", now);
		set_status(f, 2, runs ? GOSSIP_STATUS_UP : GOSSIP_STATUS_AGENTLESS, 20, now + 50 * S);
		assert_int_equal(get(f, 2), PORT_AWAITED);
		f->b_remembered = false;
		set_table(f, NULL, "b", "c", now + 50 * S);
		assert_int_equal(get(f, 2), runs ? PORT_AWAITED : PORT_UNKNOWN);
	}
}

static void test_a_full_queue_is_no_firewall(void **state)
{
	struct fixture *f = *state;
	const struct unreachable b = {{address_of(2), PORT, IPPROTO_TCP}};

	settle_with_backup(f);
	readiness_set_unreachable(f->r, &b, 1, 100 * S);
	assert_false(backup_is_awake(f, 101 * S));
	say_of_b(f, PORT_FULL, CONDUCT_STUCK, QUEUE_TIMED, 101 * S);
	assert_false(backup_is_awake(f, 120 * S));
	say_of_b(f, PORT_LISTENING, CONDUCT_STUCK, QUEUE_TIMED, 120 * S);
	expect_backup_wakes_at(f, 123 * S);
}

static void test_handshakes_alone_wake_no_backup(void **state)
{
	struct fixture *f = *state;
	const struct unreachable missed = {{address_of(2), PORT, IPPROTO_TCP}};
	const struct unreachable foreseen = {missed.to, true};

	settle_with_backup(f);
	liveness_self(f->liveness, GOSSIP_SELF_MINORITY);
	readiness_set_unreachable(f->r, &foreseen, 1, 100 * S);
	assert_false(backup_is_awake(f, 120 * S));
	readiness_set_unreachable(f->r, &missed, 1, 120 * S);
	expect_backup_wakes_at(f, 123 * S);
}

static void test_no_backup_wakes_that_cannot_be_reached_either(void **state)
{
	struct fixture *f = *state;
	const struct unreachable both[] = {
		{{address_of(2), PORT, IPPROTO_TCP}}, {{address_of(3), PORT, IPPROTO_TCP}}};

	settle_with_backup(f);
	liveness_self(f->liveness, GOSSIP_SELF_MINORITY);
	readiness_set_unreachable(f->r, both, 1, 100 * S);
	readiness_set_unreachable(f->r, both, 2, 101 * S);
	assert_false(backup_is_awake(f, 120 * S));
	readiness_set_unreachable(f->r, both, 1, 120 * S);
	expect_backup_wakes_at(f, 123 * S);
	readiness_set_unreachable(f->r, both, 2, 130 * S); /* now it may stall */
	assert_true(backup_is_awake(f, 140 * S));
}

static void test_a_closed_port_of_a_container_here(void **state)
{
	struct fixture *f = *state;
	const struct port_word closed = word(1, "a", PORT_STOPPED);
	const struct ip_addr container = address_of(200);

	settle(f);
	f->backends[0][0].local_address = container;
	assert_false(readiness_is_closed(f->r, &f->vips[0].key, &container, PORT));
	readiness_set_own(f->r, &closed, 1, 2 * S);
	assert_true(readiness_is_closed(f->r, &f->vips[0].key, &container, PORT));
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_start),
		TEST(test_words),
		TEST(test_others_backends),
		TEST(test_newcomer),
		TEST(test_newcomer_refuses),
		TEST(test_newcomer_of_old_vipd),
		TEST(test_newcomer_where_nodes_poll),
		TEST(test_same_port_other_task),
		TEST(test_task_ends),
		TEST(test_vipd_restarts),
		TEST(test_vipd_gone),
		TEST(test_vipd_older),
		TEST(test_host_reboots),
		TEST(test_a_successor_boots),
		TEST(test_host_pauses_without_a_vipd),
		TEST(test_a_silence_begins_again_when_this_node_has_stood_still),
		TEST(test_at_a_start_a_silence_counts_from_when_the_others_saw_it),
		TEST(test_no_port_is_assumed_open_on_a_host_that_may_be_gone),
		TEST(test_no_probe_stands_for_a_check),
		TEST(test_an_unconfirmed_primary_stays_closed),
		TEST(test_a_port_that_docker_chose_is_lost_if_it_closes_without_its_vipd),
		TEST(test_host_reboots_document_first),
		TEST(test_host_was_cut_off),
		TEST(test_probes_where_nobody_speaks),
		TEST(test_probed_while_awaited),
		TEST(test_who_is_to_be_probed),
		TEST(test_restart_here),
		TEST(test_with_an_empty_kernel_backends_have_just_become_usable),
		TEST(test_after_a_restart_backends_have_long_been_usable),
		TEST(test_after_a_boot_a_backup_waits_for_a_host_that_the_overlay_knows),
		TEST(test_after_a_boot_a_backup_waits_for_no_other_host),
		TEST(test_a_backup_stays_until_a_new_backend_is_reported),
		TEST(test_its_node_times_a_queue),
		TEST(test_a_doubt_counts_as_unanswered_only_during_a_trial),
		TEST(test_a_queue_stays_halted_until_its_node_reports_otherwise),
		TEST(test_this_node_times_a_queue),
		TEST(test_handshakes_that_stop_wake_a_backup_in_the_end),
		TEST(test_a_confirmed_memory_waits_only_for_a_running_vipd),
		TEST(test_a_full_queue_is_no_firewall),
		TEST(test_handshakes_alone_wake_no_backup),
		TEST(test_no_backup_wakes_that_cannot_be_reached_either),
		TEST(test_a_closed_port_of_a_container_here),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
