/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/outlier/clients.h"

#include <sys/param.h>

#include "agent/base/strset.h"

/*
 * A backend counts as answering for LATELY after its last answer, or until it has failed SEVERAL requests of clients
 * that it used to answer.
 */
#define LATELY (60 * NSEC_PER_SEC)
#define SEVERAL 2
/*
 * A client's failed requests are forgotten when it has had none for this long. That is longer than a failing backend is
 * ever ejected.
 */
#define MEMORY (120 * NSEC_PER_SEC)
/*
 * A monitoring probe's failed requests do not count against a backend that still answers others. That ends when it has
 * not answered for this many times its usual gap between two answers. So if vipd mistakes a proxy for a probe, about
 * this many requests fail, once.
 */
#define SILENT_GAPS 8
/*
 * A leaky bucket limits how many failed requests of a monitoring probe are not held against a backend. BURST is the
 * bucket's depth, and WINDOW_SHORTEST is the least time over which the probe's rate is measured.
 */
#define BURST (2 * NSEC_PER_SEC)
#define WINDOW_SHORTEST NSEC_PER_SEC
/*
 * A Bloom filter of 1,024 bits remembers the clients that a backend has answered, and each sets this many bits. With
 * 100 clients, 3 % of the lookups are false positives.
 */
#define N_HASHES 2

static bool is_within(nsec_t then, nsec_t time, nsec_t now)
{
	return then && now < then + time;
}

static uint32_t bit_of(const struct clients *c, const struct ip_addr *peer, unsigned int i)
{
	return strset_hash(i, peer->bytes, ip_addr_len(peer->family)) % (8 * sizeof(c->answered));
}

static bool is_known(const struct clients *c, const struct ip_addr *peer)
{
	for (unsigned int i = 0; i < N_HASHES; i++) {
		uint32_t bit = bit_of(c, peer, i);

		if (!(c->answered[bit / 64] >> bit % 64 & 1))
			return false;
	}
	return true;
}

void clients_answered(struct clients *c, const struct ip_addr *peer, nsec_t when)
{
	for (unsigned int i = 0; peer->family && i < N_HASHES; i++) {
		uint32_t bit = bit_of(c, peer, i);

		c->answered[bit / 64] |= UINT64_C(1) << bit % 64;
	}
	if (when <= c->last_answer)
		return;
	if (c->last_answer)
		c->gap = MIN(MAX(when - c->last_answer, c->gap - c->gap / 4), LATELY / SILENT_GAPS);
	c->last_answer = when;
	c->n_refused = c->n_strangers = 0;
}

/*
 * Returns a client's priority for staying in the short list of those with failed requests. The client whose last
 * failure is oldest is replaced first, and monitoring probes, which have a `pace`, are replaced last.
 */
static nsec_t priority_of(const struct client_record *k)
{
	return k->failed + (k->pace ? MEMORY : 0);
}

static struct client_record *get_client(struct clients *c, const struct ip_addr *peer, nsec_t now)
{
	struct client_record *least = c->failed;

	for (struct client_record *k = c->failed; k < c->failed + CLIENTS_MAX; k++) {
		if (is_within(k->failed, MEMORY, now) && ip_addr_equal(&k->address, peer))
			return k;
		if (priority_of(k) < priority_of(least))
			least = k;
	}
	*least = (struct client_record){.address = *peer};
	return least;
}

static void note_direct(struct client_record *k, nsec_t window, nsec_t now)
{
	k->n_direct = k->window == window ? k->n_direct + 1 : 1;
	k->window = window;
	k->pace = MAX(now - window, WINDOW_SHORTEST) / 2 / k->n_direct;
}

static bool still_answers(const struct clients *c, nsec_t now)
{
	return is_within(c->last_answer, c->gap ? SILENT_GAPS * c->gap : LATELY, now);
}

static bool is_probe(const struct clients *c, struct client_record *k, nsec_t now)
{
	if (!k->pace || !still_answers(c, now) || k->spent > now + BURST)
		return false;
	k->spent = MAX(k->spent, now) + k->pace;
	return true;
}

static bool excuse_stranger(struct clients *c, const struct client_record *k, nsec_t now)
{
	if (!is_within(c->last_answer, LATELY, now) || c->n_refused == SEVERAL)
		return false;
	c->n_strangers = MIN(c->n_strangers + (k->as_stranger < c->last_answer), CLIENTS_MAX + 1);
	return c->n_strangers <= CLIENTS_MAX;
}

enum blame clients_failed(struct clients *c, const struct ip_addr *peer, nsec_t window, nsec_t now)
{
	struct client_record *k =
		peer->family ? get_client(c, peer, now) : &(struct client_record){0};
	bool known = !peer->family || is_known(c, peer);

	k->n_failures = MIN(k->n_failures + 1, SEVERAL);
	k->failed = now;
	if (window) {
		note_direct(k, window, now);
	} else if (!known && excuse_stranger(c, k, now)) {
		k->as_stranger = now;
		if (k->n_failures == SEVERAL)
			c->as_stranger = now;
	} else if (!is_probe(c, k, now)) {
		c->n_refused = MIN(c->n_refused + known, SEVERAL);
		return known ? BLAME_KNOWN : BLAME_STRANGER;
	}
	k->excused = now;
	return BLAME_NONE;
}

bool clients_have_strangers(const struct clients *c, nsec_t now)
{
	return is_within(c->as_stranger, LATELY, now);
}

size_t clients_list(
	const struct clients *c, bool only_excused, nsec_t now, struct ip_addr ret[CLIENTS_MAX])
{
	size_t n = 0;

	for (const struct client_record *k = c->failed; k < c->failed + CLIENTS_MAX; k++)
		if (only_excused ? k->n_failures == SEVERAL && is_within(k->excused, LATELY, now)
				 : is_within(k->failed, MEMORY, now))
			ret[n++] = k->address;
	return n;
}
