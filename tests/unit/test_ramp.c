/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>

#include "agent/kernel/ramp.h"

#define S NSEC_PER_SEC
#define TIME (10 * S)

static const struct service_key key = {
	.address = {AF_INET, {1, 2, 3, 4}}, .port = 80, .protocol = IPPROTO_TCP};

/* One service with destinations 10.0.0.1 ... 10.0.0.n, of these weights. */
static struct kernel_state *state_of(const char *weights)
{
	struct kernel_state *s = kernel_state_new();

	for (uint8_t i = 0; weights[i]; i++) {
		struct destination d = {.address = {AF_INET, {10, 0, 0, (uint8_t)(i + 1)}},
			.port = 80,
			.weight = (uint32_t)(weights[i] - '0')};

		assert_int_equal(service_set_destination(kernel_state_service(s, &key), &d), 0);
	}
	assert_int_equal(kernel_state_complete(s, NULL, NULL), 0);
	return s;
}

/* The weights of a wanted state after the ramps, e.g. "10 10 1". */
static const char *ramped(
	struct ramps *r, const char *want, const char *have, nsec_t now, nsec_t time)
{
	static char text[64];
	struct kernel_state *w = state_of(want), *h = state_of(have);
	int n = 0;

	ramps_apply(r, w, &(struct ramps_input){.have = h, .now = now, .time = time});
	for (size_t i = 0; i < w->services[0]->n_destinations; i++)
		n += snprintf(text + n, sizeof(text) - (size_t)n, "%s%u", i ? " " : "",
			w->services[0]->destinations[i].weight);
	kernel_state_free(w);
	kernel_state_free(h);
	return text;
}

/* As long as IPVS counts a connection after its end. */
#define MEMORY (120 * S)

static void test_grows_to_full_share(void **state)
{
	struct ramps *r = ramps_new();

	assert_string_equal(ramped(r, "111", "11", S, TIME), "1000 1000 1");
	assert_int_equal(ramps_count(r), 1);
	assert_string_equal(ramped(r, "111", "111", S + TIME / 2, TIME), "1000 1000 13");
	assert_string_equal(ramped(r, "111", "111", S + TIME, TIME), "1000 1000 45");
	assert_string_equal(ramped(r, "111", "111", S + MEMORY / 2, TIME), "1000 1000 462");
	assert_string_equal(ramped(r, "111", "111", S + MEMORY + TIME, TIME), "1 1 1");
	assert_int_equal(ramps_count(r), 0);
	assert_string_equal(ramped(r, "111", "111", 2 * S + MEMORY + TIME, TIME), "1 1 1");
	ramps_free(r);
}

static void test_the_option_weight_holds_before_during_and_after(void **state)
{
	struct ramps *r = ramps_new();

	assert_string_equal(ramped(r, "41", "41", S, TIME), "4 1");
	assert_string_equal(ramped(r, "412", "41", S, TIME), "1000 250 1");
	assert_string_equal(ramped(r, "412", "412", S + MEMORY / 2, TIME), "1000 250 231");
	assert_string_equal(ramped(r, "412", "412", S + MEMORY + TIME, TIME), "4 1 2");
	ramps_free(r);
}

static bool newcomer_starts_slowly(uint8_t protocol, uint32_t flags, uint32_t n_ended)
{
	struct kernel_state *want = state_of("11"), *have = state_of("1");
	struct traffic_table *counted = traffic_table_new();
	struct service *svc = want->services[0];
	struct ramps *r = ramps_new();
	bool is_slow;

	svc->key.protocol = have->services[0]->key.protocol = protocol;
	svc->flags = flags;
	service_traffic_append(traffic_table_append(counted, &(struct service_traffic){.key = svc->key}),
		&(struct destination_traffic){svc->destinations[0].address, 80, .n_inactive = n_ended});
	ramps_apply(r, want, &(struct ramps_input){have, S, TIME, {counted, S}});
	is_slow = svc->destinations[1].weight < svc->destinations[0].weight;
	ramps_free(r);
	traffic_table_free(counted);
	kernel_state_free(want);
	kernel_state_free(have);
	return is_slow;
}

static void test_clients_that_stay_need_no_slow_start(void **state)
{
	assert_true(newcomer_starts_slowly(IPPROTO_TCP, 0, 10));
	assert_false(newcomer_starts_slowly(IPPROTO_TCP, SERVICE_STICKY, 1000));
	assert_false(newcomer_starts_slowly(IPPROTO_UDP, 0, 32));
	assert_true(newcomer_starts_slowly(IPPROTO_UDP, 0, 33));
}

/* Weighted least connection as IPVS does it, with connections that end at once. */
#define RATE 60
#define N_OLD 3
#define SECONDS 300

struct client {
	nsec_t made[N_OLD + 1][RATE * SECONDS];
	size_t n[N_OLD + 1], forgotten[N_OLD + 1];
};

static size_t connect_once(struct client *c, const struct kernel_state *s, nsec_t now)
{
	const struct service *svc = s->services[0];
	size_t best = 0;
	uint64_t least = 0;

	for (size_t i = 0; i < svc->n_destinations; i++) {
		uint64_t count;

		while (c->forgotten[i] < c->n[i] && c->made[i][c->forgotten[i]] + MEMORY <= now)
			c->forgotten[i]++;
		count = c->n[i] - c->forgotten[i];
		if (i == 0 || count * svc->destinations[best].weight <
				      least * svc->destinations[i].weight) {
			best = i;
			least = count;
		}
	}
	c->made[best][c->n[best]++] = now;
	return best;
}

/* A busy VIP gets a fourth backend after 130 s: it is never flooded, and gets its share soon. */
static void test_newcomer_is_not_flooded(void **state)
{
	struct client *c = calloc(1, sizeof(*c));
	struct ramps *r = ramps_new();
	struct kernel_state *have = state_of("111");
	nsec_t joined = 130 * S, due = joined;
	unsigned int shares[SECONDS] = {0};

	assert_non_null(c);
	for (nsec_t now = 0; now < SECONDS * S; now += S / RATE) {
		if (now >= due) {
			struct kernel_state *want = state_of("1111");

			ramps_apply(r, want,
				&(struct ramps_input){.have = have, .now = now, .time = TIME});
			kernel_state_free(have);
			have = want;
			due = ramps_deadline(r, now, TIME);
		}
		if (connect_once(c, have, now) == N_OLD)
			shares[now / S]++;
	}
	/* Its fair share is 15 a second. */
	for (size_t i = 130; i + 10 < SECONDS; i++) {
		unsigned int n = 0;

		for (size_t k = 0; k < 10; k++)
			n += shares[i + k];
		assert_in_range(n, 50, i < 132 ? 110 : 250);
	}
	assert_in_range(shares[130] + shares[131], 1, 12);
	free(c);
	ramps_free(r);
	kernel_state_free(have);
}

static void test_off_and_idle_services_do_not_ramp(void **state)
{
	struct ramps *r = ramps_new();

	assert_string_equal(ramped(r, "111", "11", S, 0), "1 1 1");
	assert_string_equal(ramped(r, "111", "", S, TIME), "1 1 1");   /* the service is new */
	assert_string_equal(ramped(r, "111", "00", S, TIME), "1 1 1"); /* nobody else takes any */
	assert_int_equal(ramps_count(r), 0);
	ramps_free(r);
}

/* Healthy again after weight 0 is as good as new; unhealthy stays 0. */
static void test_recovered_ramps(void **state)
{
	struct ramps *r = ramps_new();

	assert_string_equal(ramped(r, "110", "101", S, TIME), "1000 1 0");
	assert_string_equal(ramped(r, "100", "110", 2 * S, TIME), "1 0 0"); /* and down again */
	assert_int_equal(ramps_count(r), 0);
	ramps_free(r);
}

/* IPVS still counts most of the connections of one that was away for 6 s: with the weight of a new one it would
 * get nothing for two minutes. */
static void test_returning_keeps_what_it_had(void **state)
{
	struct ramps *r = ramps_new();

	assert_string_equal(ramped(r, "110", "111", 100 * S, TIME), "1 1 0");
	assert_int_equal(ramps_count(r), 0);
	assert_string_equal(ramped(r, "110", "110", 103 * S, TIME), "1 1 0");
	assert_string_equal(ramped(r, "111", "110", 106 * S, TIME), "1000 1000 950");
	/* Away once more, in the midst of that. */
	assert_string_equal(ramped(r, "110", "111", 107 * S, TIME), "1 1 0");
	assert_string_equal(ramped(r, "111", "110", 167 * S, TIME), "1000 1000 471");
	/* After long enough it is as new. */
	assert_string_equal(ramped(r, "110", "111", 168 * S, TIME), "1 1 0");
	assert_string_equal(ramped(r, "111", "110", 168 * S + MEMORY, TIME), "1000 1000 1");
	ramps_free(r);
}

/* The kernel's weights say how far an earlier vipd had come. */
static void test_goes_on_after_a_restart(void **state)
{
	struct ramps *r = ramps_new();
	struct kernel_state *want = state_of("111"), *have = state_of("111");
	struct destination *had = have->services[0]->destinations;
	struct destination *gets = want->services[0]->destinations;

	had[0].weight = had[2].weight = RAMP_FULL;
	had[1].weight = 400;
	ramps_apply(r, want, &(struct ramps_input){.have = have, .now = 1000 * S, .time = TIME});
	assert_int_equal(gets[0].weight, RAMP_FULL);
	assert_int_equal(gets[1].weight, 400);
	assert_int_equal(gets[2].weight, RAMP_FULL);
	assert_int_equal(ramps_count(r), 1);
	kernel_state_free(want);
	kernel_state_free(have);
	ramps_free(r);
}

/* The end of a deployment: both old ones are gone, the third is past the slow start, the fourth is not. */
static void test_new_ones_take_the_place_of_the_old(void **state)
{
	struct ramps *r = ramps_new();

	assert_string_equal(ramped(r, "111", "11", S, TIME), "1000 1000 1");
	assert_string_equal(ramped(r, "1111", "111", 15 * S, TIME), "1000 1000 79 1");
	assert_string_equal(ramped(r, "0111", "1111", 18 * S, TIME), "0 1000 104 5");
	assert_string_equal(ramped(r, "0011", "0111", 20 * S, TIME), "0 0 1000 13");
	assert_int_equal(ramps_count(r), 1);
	assert_string_equal(ramped(r, "0011", "0011", 16 * S + MEMORY + TIME, TIME), "0 0 1 1");
	assert_int_equal(ramps_count(r), 0);
	ramps_free(r);
}

/* The table changes while a new VIP gets its destinations one by one. */
static void test_half_made_services_do_not_ramp(void **state)
{
	struct ramps *r = ramps_new();
	struct kernel_state *want = state_of("1111"), *have = state_of("11");

	have->n_routes = 0;
	ramps_apply(r, want, &(struct ramps_input){.have = have, .now = S, .time = TIME});
	assert_int_equal(ramps_count(r), 0);
	assert_int_equal(want->services[0]->destinations[0].weight, 1);
	kernel_state_free(want);
	kernel_state_free(have);
	ramps_free(r);
}

/* Each weight that changes is a command to the kernel. */
static void test_a_wide_service_changes_only_the_new_weight(void **state)
{
	struct kernel_state *have = kernel_state_new();
	struct ramps *r = ramps_new();
	char weights[RAMP_WIDE + 2] = "";
	uint32_t last = 0, n_steps = 0;

	memset(weights, '1', RAMP_WIDE + 1);
	weights[1] = '3';
	for (nsec_t now = S; now < 200 * S; now += S / 4) {
		struct kernel_state *want;
		const struct destination *d;

		weights[0] = now < 2 * S ? '0' : '3';
		want = state_of(weights);
		ramps_apply(r, want, &(struct ramps_input){.have = have, .now = now, .time = TIME});
		d = want->services[0]->destinations;
		for (size_t i = 1; i <= RAMP_WIDE; i++)
			assert_int_equal(d[i].weight, i == 1 ? RAMP_FULL : RAMP_FULL / 3);
		assert_in_range(d[0].weight, last, last + last / 8 + 4);
		n_steps += d[0].weight != last;
		last = d[0].weight;
		kernel_state_free(have);
		have = want;
	}
	assert_int_equal(last, RAMP_FULL);
	assert_in_range(n_steps, 30, 70);
	assert_int_equal(ramps_count_services(r), 0);
	kernel_state_free(have);
	ramps_free(r);
}

static void test_a_ramp_outside_the_scope_goes_on(void **state)
{
	struct kernel_state *none = kernel_state_new();
	struct ramps *r = ramps_new();

	assert_string_equal(ramped(r, "111", "11", S, TIME), "1000 1000 1");
	ramps_apply(r, none,
		&(struct ramps_input){.have = none, .now = 2 * S, .time = TIME, .scope.is_part = true});
	assert_int_equal(ramps_count_services(r), 1);
	assert_string_equal(ramped(r, "111", "111", S + TIME / 2, TIME), "1000 1000 13");
	kernel_state_free(none);
	ramps_free(r);
}

/* A host whose clients use a VIP with three backends. */
struct host {
	struct ramps *ramps;
	struct kernel_state *kernel;
	struct destination_traffic counts[3];
	nsec_t now;
};

static void program(struct host *h, nsec_t time)
{
	struct kernel_state *want = state_of("111");

	ramps_apply(h->ramps, want, &(struct ramps_input){h->kernel, h->now, time});
	kernel_state_free(h->kernel);
	h->kernel = want;
}

static void read_counts(struct host *h)
{
	struct service_traffic t = {.key = key, .n_destinations = 3, .destinations = h->counts};
	const struct traffic_table table = {.n_services = 1, .services = &t};

	h->now += S;
	if (ramps_observe(h->ramps, h->kernel, &(struct counted){&table, h->now}))
		program(h, TIME);
}

/* After a minute of short connections, for ten seconds only the last backend has an open connection. It gets `rate` new ones a second. */
static struct host keep_last_busy(unsigned int rate)
{
	struct host h = {ramps_new(), state_of("111")};

	for (size_t i = 0; i < 3; i++)
		h.counts[i] = (struct destination_traffic){
			h.kernel->services[0]->destinations[i].address, 80, .n_inactive = 100};
	for (int i = 0; i < 60; i++) {
		read_counts(&h);
		h.counts[2].total.connections++;
	}
	for (int i = 0; i <= 10; i++) {
		read_counts(&h);
		h.counts[2].n_active = 1;
		h.counts[2].total.connections += rate;
	}
	return h;
}

static void expect_slow_and_free(struct host *h, bool is_slow)
{
	const struct destination *d = h->kernel->services[0]->destinations;

	assert_false(ramps_is_slow(h->ramps, &key, &d[0]));
	assert_int_equal(ramps_is_slow(h->ramps, &key, &d[2]), is_slow);
	assert_int_equal(d[2].weight < d[0].weight, is_slow);
	assert_int_equal(ramps_count_services(h->ramps), is_slow);
	kernel_state_free(h->kernel);
	ramps_free(h->ramps);
}

static void test_many_long_connections_are_slow_but_one_is_not(void **state)
{
	struct host many = keep_last_busy(1), one = keep_last_busy(0);

	expect_slow_and_free(&many, true);
	expect_slow_and_free(&one, false);
}

static void test_slowness_ends_without_clients_or_slow_start(void **state)
{
	struct host unused = keep_last_busy(1), off = keep_last_busy(1);

	for (size_t i = 0; i < 3; i++)
		unused.counts[i].n_inactive = 0;
	read_counts(&unused);
	expect_slow_and_free(&unused, false);
	program(&off, 0);
	expect_slow_and_free(&off, false);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_wide_service_changes_only_the_new_weight),
		cmocka_unit_test(test_a_ramp_outside_the_scope_goes_on),
		cmocka_unit_test(test_many_long_connections_are_slow_but_one_is_not),
		cmocka_unit_test(test_slowness_ends_without_clients_or_slow_start),
		cmocka_unit_test(test_grows_to_full_share),
		cmocka_unit_test(test_the_option_weight_holds_before_during_and_after),
		cmocka_unit_test(test_off_and_idle_services_do_not_ramp),
		cmocka_unit_test(test_newcomer_is_not_flooded),
		cmocka_unit_test(test_clients_that_stay_need_no_slow_start),
		cmocka_unit_test(test_recovered_ramps),
		cmocka_unit_test(test_returning_keeps_what_it_had),
		cmocka_unit_test(test_goes_on_after_a_restart),
		cmocka_unit_test(test_new_ones_take_the_place_of_the_old),
		cmocka_unit_test(test_half_made_services_do_not_ramp),
	};

	return cmocka_run_group_tests_name("ramp", tests, NULL, NULL);
}
