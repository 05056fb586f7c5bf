/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A drain is over when its connections are gone: when the kernel counts no active (established) ones. The inactive
 * ones are mostly closed ones, which IPVS remembers for two minutes. A connection in its handshake is inactive, too,
 * so IDLE_READINGS in a row, about a second apart, must show none.
 *
 * Then the destination is removed, unless too many were removed recently: IPVS keeps removed destinations in a list
 * for two minutes and more, and searches it whenever a destination is added. With 30,000 in it, adding one is a
 * hundred times slower. So at most TRASH_MAX are removed in that time. The others wait with weight 0, where they cost
 * nothing. This limit does not apply to a VIP that ends as a whole, because its address must not lead nowhere for
 * long; nor if very many destinations wait already.
 *
 * The file has monotonic times. They go on over a restart of vipd, and mean nothing after a reboot. So the file names
 * the boot.
 */
#include "agent/kernel/drain.h"

#include <errno.h>
#include <inttypes.h>

#include "agent/base/array.h"
#include "ipvs/plan.h"

#define IDLE_READINGS 2
/* Lines of the file that are read. */
#define MAX_DRAINS 1000000
/* A removed destination stays in the kernel's list for 120 to 240 s (IP_VS_DEST_TRASH_PERIOD,
 * net/netfilter/ipvs/ip_vs_ctl.c). Counting in two halves keeps the limit for any 120 s. */
#define TRASH_HALF (120 * NSEC_PER_SEC)
/* With 700 in the list adding a destination takes three times as long as with none (measured). */
#define TRASH_MAX 700
/* Above these sizes (destinations of one service; all drains) nothing waits, or they would pile up without end. */
#define WAITING_SERVICE_MAX 40000
#define WAITING_MAX 500000

struct drains {
	size_t n;
	struct drain *list;  /* sorted by key */
	size_t cursor;       /* where drains_next() goes on */
	nsec_t half_began;   /* the present half */
	size_t n_removed[2]; /* in the last half, and in this one */
};

struct drains *drains_new(void)
{
	return xcalloc(1, sizeof(struct drains));
}

struct drains *drains_copy(const struct drains *d)
{
	struct drains *copy = drains_new();

	*copy = *d;
	copy->list = xrealloc(NULL, d->n, sizeof(*d->list));
	if (d->n)
		memcpy(copy->list, d->list, d->n * sizeof(*d->list));
	return copy;
}

struct drains *drains_free(struct drains *d)
{
	if (d)
		free(d->list);
	free(d);
	return NULL;
}

int drain_key_cmp(const struct drain_key *a, const struct drain_key *b)
{
	int c = service_key_cmp(&a->service, &b->service);

	if (c == 0)
		c = ip_addr_cmp(&a->address, &b->address);
	return c ? c : COMPARE(a->port, b->port);
}

int array_cmp_drain_key(const void *element, const void *key)
{
	return drain_key_cmp(element, key);
}

bool scope_has(const struct scope *s, const struct service_key *key)
{
	return !s->is_part || array_find(s->keys, s->n, sizeof(*key), key, array_cmp_service);
}

static size_t lower_bound(const struct drains *d, const struct drain_key *key)
{
	return array_lower_bound(d->list, d->n, sizeof(*d->list), key, array_cmp_drain_key);
}

static struct drain *find(const struct drains *d, const struct drain_key *key)
{
	return array_find(d->list, d->n, sizeof(*d->list), key, array_cmp_drain_key);
}

const struct drain *drains_find(const struct drains *d, const struct drain_key *key)
{
	return find(d, key);
}

bool drain_is_over(const struct drain *drain, nsec_t now)
{
	return drain->n_idle >= IDLE_READINGS || (now >= drain->deadline && !drain->bypassed);
}

static void turn_half(struct drains *d, nsec_t now)
{
	if (now - d->half_began < TRASH_HALF)
		return;
	d->n_removed[0] = now - d->half_began < 2 * TRASH_HALF ? d->n_removed[1] : 0;
	d->n_removed[1] = 0;
	d->half_began = now;
}

static bool may_remove(struct drains *d, nsec_t now)
{
	turn_half(d, now);
	return d->n_removed[0] + d->n_removed[1] < TRASH_MAX;
}

/* The list of drains is made anew, in the order of the kernel's destinations. */
struct extension {
	struct drains *drains;
	const struct drains_input *in;
	size_t n;
	struct drain *list;
	size_t at; /* in the old list */
	bool any_begins;
};

static void skip_old(struct extension *x)
{
	const struct drain *old = &x->drains->list[x->at++];

	if (!scope_has(&x->in->scope, &old->key.service))
		*ARRAY_ADD(x->list, x->n) = *old;
}

/* Call this in the order of the keys. NULL: it did not drain. */
static struct drain *pass_old(struct extension *x, const struct drain_key *key)
{
	int c = -1;

	while (x->at < x->drains->n && (c = drain_key_cmp(&x->drains->list[x->at].key, key)) < 0)
		skip_old(x);
	return c == 0 ? &x->drains->list[x->at++] : NULL;
}

/* A destination in the kernel that is not wanted goes on draining, begins to, or is removed. True if it stays. */
static bool extend_destination(struct extension *x, const struct service *svc,
	const struct destination *dest, bool vip_ends)
{
	const struct drains_input *in = x->in;
	struct drains *d = x->drains;
	const struct drain_key key = {svc->key, dest->address, dest->port};
	struct drain *drain, *old = pass_old(x, &key);
	bool bypassed = array_find(in->bypassed, in->n_bypassed, sizeof(key), &key, array_cmp_drain_key);

	if (array_find(in->gone, in->n_gone, sizeof(*in->gone), &key, array_cmp_drain_key) ||
		(in->timeout == 0 && !bypassed))
		return false;
	x->any_begins |= !old;
	drain = ARRAY_ADD(x->list, x->n);
	*drain = old ? *old
		     : (struct drain){
			       .key = key, .since = in->now, .deadline = in->now + in->timeout};
	if (bypassed || drain->bypassed) /* its time begins when its backend ends */
		drain->deadline = in->now + in->timeout;
	drain->bypassed = bypassed;
	drain->urgent = vip_ends || svc->n_destinations > WAITING_SERVICE_MAX || d->n > WAITING_MAX;
	if (!drain_is_over(drain, in->now))
		return true;
	drain->waiting = !drain->urgent && !may_remove(d, in->now);
	d->n_removed[1] += !drain->waiting; /* twice if asked again before the kernel has done it */
	return drain->waiting;
}

/* Adds the destinations that stay to the wanted service, with weight 0. `wanted` is NULL if the VIP ends. */
static void extend_service(struct extension *x, struct kernel_state *want,
	const struct service *svc, struct service *wanted)
{
	AUTO_FREE struct destination *stay = NULL;
	size_t n = 0, at = 0;

	if (svc->key.protocol != IPPROTO_TCP || !kernel_state_owns(x->in->have, svc))
		return;
	for (size_t k = 0; k < svc->n_destinations; k++) {
		const struct destination *dest = &svc->destinations[k];

		if (wanted && service_walk_to(wanted, dest, &at))
			continue;
		if (extend_destination(x, svc, dest, !wanted))
			*ARRAY_ADD(stay, n) = (struct destination){dest->address, dest->port};
	}
	if (n == 0)
		return;
	wanted = kernel_state_service(want, &svc->key);
	if (!wanted || service_merge_destinations(wanted, stay, n) < 0)
		abort(); /* out of memory, as everywhere in agent/ */
}

bool drains_extend(struct drains *d, struct kernel_state *want, const struct drains_input *in)
{
	struct extension x = {d, in};
	const struct scope *scope = &in->scope;
	size_t n_before = d->n, n = scope->is_part ? scope->n : in->have->n_services;

	for (size_t i = 0; (in->timeout > 0 || in->n_bypassed) && i < n; i++) {
		const struct service *svc = scope->is_part
						    ? kernel_state_find(in->have, &scope->keys[i])
						    : in->have->services[i];

		if (svc)
			extend_service(&x, want, svc, kernel_state_find(want, &svc->key));
	}
	while (x.at < d->n)
		skip_old(&x);
	free(d->list);
	d->list = x.list;
	d->n = x.n;
	return x.any_begins || x.n != n_before;
}

size_t drains_next(struct drains *d, nsec_t now, struct service_key *keys, size_t max)
{
	size_t n = 0;

	for (size_t visited = 0; visited < d->n && n < max; visited++) {
		const struct drain *drain = &d->list[d->cursor++ % d->n];

		if (drain_is_over(drain, now))
			continue;
		if (n == 0 || (!service_key_equal(&drain->key.service, &keys[n - 1]) &&
				      !service_key_equal(&drain->key.service, &keys[0])))
			keys[n++] = drain->key.service;
	}
	if (d->n)
		d->cursor %= d->n;
	return n;
}

static void observe_service(
	struct drains *d, const struct kernel_state *have, const struct service_key *key)
{
	const struct service *svc = kernel_state_find(have, key);
	struct drain_key first = {.service = *key};

	for (size_t i = lower_bound(d, &first); i < d->n; i++) {
		struct drain *drain = &d->list[i];
		const struct destination *dest;

		if (service_key_cmp(&drain->key.service, key) != 0)
			return;
		dest = svc ? service_find_destination(svc, &drain->key.address, drain->key.port)
			   : NULL;
		drain->n_idle = dest && dest->n_active > 0 ? 0 : drain->n_idle + 1;
	}
}

bool drains_observe(struct drains *d, const struct kernel_state *have,
	const struct service_key *keys, size_t n_keys, nsec_t now)
{
	for (size_t i = 0; i < n_keys; i++)
		observe_service(d, have, &keys[i]);
	for (size_t i = 0; i < d->n; i++)
		if (drain_is_over(&d->list[i], now) && (d->list[i].urgent || may_remove(d, now)))
			return true;
	return false;
}

size_t drains_count(const struct drains *d)
{
	return d->n;
}

const struct drain *drains_get(const struct drains *d, size_t i)
{
	return &d->list[i];
}

/* --- the file -------------------------------------------------------------- */

void drains_save(const struct drains *d, FILE *f)
{
	char vip[IP_ADDR_STRLEN], dest[IP_ADDR_STRLEN];

	if (d->n > 0)
		fprintf(f, DRAINS_FORMAT " %s\n", boot_id());
	for (size_t i = 0; i < d->n; i++) {
		const struct drain *drain = &d->list[i];

		fprintf(f, "%s %u %s %u %" PRIu64 " %" PRIu64 "\n",
			ip_addr_format(&drain->key.service.address, vip), drain->key.service.port,
			ip_addr_format(&drain->key.address, dest), drain->key.port, drain->since,
			drain->deadline);
	}
}

static int parse_line(const char *line, struct drain *ret)
{
	char vip[IP_ADDR_STRLEN], dest[IP_ADDR_STRLEN];
	struct drain d = {.key.service.protocol = IPPROTO_TCP};
	unsigned int vip_port, port;

	_Static_assert(IP_ADDR_STRLEN == 46, "the field widths below");
	if (sscanf(line, "%45s %u %45s %u %" SCNu64 " %" SCNu64, vip, &vip_port, dest, &port,
		    &d.since, &d.deadline) != 6)
		return -EINVAL;
	if (ip_addr_parse(vip, &d.key.service.address) < 0 ||
		ip_addr_parse(dest, &d.key.address) < 0 || vip_port < 1 || vip_port > 65535 ||
		port < 1 || port > 65535 || d.deadline < d.since)
		return -EINVAL;
	d.key.service.port = (uint16_t)vip_port;
	d.key.port = (uint16_t)port;
	*ret = d;
	return 0;
}

int drains_load(struct drains *d, FILE *f)
{
	char line[256], expected[128];
	int r = 0;

	snprintf(expected, sizeof(expected), DRAINS_FORMAT " %s\n", boot_id());
	if (!fgets(line, sizeof(line), f) || !strchr(line, '\n') ||
		strncmp(line, expected, strlen(DRAINS_FORMAT " ")) != 0)
		return -EBADMSG;
	if (strcmp(line, expected) != 0)
		return -ESTALE;
	while (r == 0 && d->n < MAX_DRAINS && fgets(line, sizeof(line), f)) {
		struct drain drain;

		r = strchr(line, '\n') && parse_line(line, &drain) == 0 ? 0 : -EBADMSG;
		if (r == 0 && !find(d, &drain.key))
			*ARRAY_INSERT(d->list, d->n, lower_bound(d, &drain.key)) = drain;
	}
	return r;
}
