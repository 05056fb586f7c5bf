/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests two instances of the overlay with their real threads and sockets, on loopback. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sodium.h>

#include "agent/cluster/overlay/overlay.h"

#define PATIENCE (20 * NSEC_PER_SEC)
#define RUN_UNTIL(condition)                                                            \
	for (nsec_t end = now_ns() + PATIENCE; !(condition); sd_event_run(loop, 10000)) \
	assert_true(now_ns() < end)

static sd_event *loop;
static struct side {
	struct overlay *overlay;
	size_t n_neighbours;
	uint32_t n_received;
} sender, receiver;

static void on_node(void *userdata, const struct overlay_node *node)
{
}

static void on_self(void *userdata, enum gossip_self self)
{
}

static void on_message(void *userdata, const struct peer_message *m)
{
	((struct side *)userdata)->n_received++;
}

static void on_answered(void *userdata, uint64_t id)
{
}

static void on_neighbours(void *userdata, const uint64_t *ids, size_t n)
{
	((struct side *)userdata)->n_neighbours = n;
}

/* Returns a loopback address for node `id`. It contains the process id, so that tests can run in parallel. */
static struct ip_addr address_of(uint8_t id)
{
	return (struct ip_addr){
		AF_INET, {127, (uint8_t)(getpid() >> 8 | 128), (uint8_t)getpid(), id}};
}

static void open_side(struct side *s, uint8_t id)
{
	const struct overlay_handler handler = {
		on_node, NULL, on_self, NULL, on_message, on_neighbours, on_answered, s};
	const struct ip_addr first = address_of(1);
	struct overlay_options o = {.cluster = "test",
		.identity = {id, 1},
		.address = address_of(id),
		.port = OVERLAY_PORT,
		.view = {
			.n_contacts = id > 1, .contacts = {overlay_address(&first, OVERLAY_PORT)}}};
	const char *what;

	*s = (struct side){0};
	keys_insecure(&o.keys);
	assert_int_equal(overlay_new(loop, &o, &handler, &s->overlay, &what), 0);
}

static int set_up(void **state)
{
	assert_true(sodium_init() >= 0 && sd_event_new(&loop) >= 0);
	open_side(&sender, 1);
	open_side(&receiver, 2);
	RUN_UNTIL(sender.n_neighbours && receiver.n_neighbours);
	return 0;
}

static int tear_down(void **state)
{
	overlay_free(sender.overlay);
	overlay_free(receiver.overlay);
	sd_event_unref(loop);
	return 0;
}

static void multicast(size_t n_messages, size_t n_bytes)
{
	static const uint8_t bytes[PEER_MESSAGE_MAX];

	while (n_messages--)
		overlay_send(sender.overlay,
			&(struct peer_message){PEER_MULTICAST, .bytes = bytes, .n = n_bytes});
}

static uint64_t count_dropped(const struct side *side)
{
	struct overlay_snapshot *s;
	uint64_t n;

	RUN_UNTIL((s = overlay_snapshot(side->overlay, &(struct overlay_question){0})));
	n = s->transport.bulk_dropped;
	overlay_snapshot_free(s);
	return n;
}

/* The burst equals three updates from each of 10,000 hosts, which is more than gossip accepts in a second. The main
 * loop reads nothing while the burst is sent. */
static void test_a_burst_arrives_whole(void **state)
{
	multicast(30000, 100);
	RUN_UNTIL(receiver.n_received == 30000);
	assert_int_equal(count_dropped(&sender) + count_dropped(&receiver), 0);
}

static void test_what_finds_no_room_is_counted(void **state)
{
	RUN_UNTIL((multicast(1000, PEER_MESSAGE_MAX), count_dropped(&sender) > 0));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_a_burst_arrives_whole, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_what_finds_no_room_is_counted, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
