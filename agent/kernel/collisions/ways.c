/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * This file finds backends that are reached in two ways: through two VIPs, or through a VIP and directly.
 *
 * Most backends belong to one VIP, and a table can have 100,000 of them. So they are first counted by a hash of address
 * and port, and only those that share their counter are sorted and compared.
 *
 * The state file has a line for each way:
 *
 *	KIND PROTOCOL VIP PORT BACKEND PORT OTHER PORT SEEN
 */
#include "agent/kernel/collisions/ways.h"

#include <errno.h>
#include <inttypes.h>

#include "agent/base/array.h"

/*
 * The time at which this host was last seen to bypass a VIP and connect straight to its backend is updated only after
 * this many seconds, so that the state file rarely changes.
 */
#define RENEW_AFTER 86400
/* A hash table of counters has COUNTERS_EACH counters for each backend, and at least COUNTERS_MIN in all. */
#define COUNTERS_EACH 8
#define COUNTERS_MIN 4096
/*
 * The Bloom filter counts each backend in FILTER_HASHES counters, which lie in one cache line of FILTER_LINE bytes. It
 * has a few percent of false positives at most.
 */
#define FILTER_HASHES 4
#define FILTER_LINE 64

static const char *const kind_names[_WAY_KIND_N] = {
	[WAY_VIP] = "vip", [WAY_DIRECT] = "direct", [WAY_PORT] = "port"};

static int cmp_way(const void *pa, const void *pb)
{
	const struct way *a = pa, *b = pb;

	return service_key_cmp(&a->vip, &b->vip) ?: COMPARE(a->kind, b->kind);
}

static int cmp_example(const void *pa, const void *pb)
{
	const struct way *a = pa, *b = pb;

	return cmp_way(a, b) ?: service_key_cmp(&a->backend, &b->backend);
}

static void sort(struct ways *w)
{
	size_t n = 0;

	if (w->n)
		qsort(w->list, w->n, sizeof(*w->list), cmp_example);
	for (size_t i = 0; i < w->n; i++)
		if (n == 0 || cmp_way(&w->list[n - 1], &w->list[i]) != 0)
			w->list[n++] = w->list[i];
	w->n = n;
}

void ways_done(struct ways *w)
{
	free(w->list);
	*w = (struct ways){0};
}

const struct way *ways_get(const struct ways *w, const struct service_key *vip, enum way_kind kind)
{
	return array_find(
		w->list, w->n, sizeof(*w->list), &(struct way){.vip = *vip, .kind = kind}, cmp_way);
}

/* --- finding second ways to backends --------------------------------------- */

/* One use of a backend by a VIP. `backend` has the address and port to which this node's IPVS sends. */
struct use {
	struct service_key backend;
	const struct service_key *vip;
};

struct search {
	const struct node *node;
	/*
	 * The counters are indexed by a hash of the backend. 0 means that the search ignores such backends. Otherwise
	 * a counter is 1 plus the number of uses by VIPs, up to 3.
	 */
	uint8_t *counters;
	size_t mask;
	size_t n_uses;
	struct use *uses;
};

static struct service_key backend_key(
	const struct node *node, const struct vip *vip, const struct vip_backend *b)
{
	bool differs = b->local_port != b->port || !ip_addr_equal(&b->local_address, &b->address);

	if (differs && node_owns(node, &b->agent))
		return (struct service_key){b->local_address, b->local_port, vip->key.protocol};
	return (struct service_key){b->address, b->port, vip->key.protocol};
}

static uint8_t *counter_of(const struct search *s, const struct service_key *k)
{
	uint64_t words[2], state;

	memcpy(words, k->address.bytes, sizeof(words));
	state = words[0] ^ words[1] ^ (uint64_t)k->port << 32;
	return &s->counters[random_next(&state) & s->mask];
}

/*
 * Returns how many backends of `vip` are not in its previous version `old`, which may be NULL. If s->counters is
 * allocated, also marks these backends there as ones to search for.
 */
static size_t look_for(struct search *s, const struct vip *vip, const struct vip *old)
{
	size_t n = 0, n_old = old ? old->n_backends : 0;

	for (size_t i = 0, at = 0; i < vip->n_backends; i++) {
		const struct service_key k = backend_key(s->node, vip, &vip->backends[i]);

		while (at < n_old && vip_backend_cmp(&old->backends[at], &vip->backends[i]) < 0)
			at++;
		if (at < n_old && !old->backends[at].refused) {
			const struct service_key before =
				backend_key(s->node, old, &old->backends[at]);

			if (service_key_equal(&before, &k))
				continue;
		}
		n++;
		if (s->counters)
			*counter_of(s, &k) = 1;
	}
	return n;
}

static size_t look_for_news(struct search *s, const struct table_change *c)
{
	size_t n = 0;

	for (size_t i = 0; i < c->diff->n_added + c->diff->n_changed; i++) {
		const struct service_key *key = &c->diff->keys[i];

		n += look_for(s, vip_table_find(c->table, key),
			c->before ? vip_table_find(c->before, key) : NULL);
	}
	return n;
}

static void count_uses(struct search *s, const struct vip *vip)
{
	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct service_key k = backend_key(s->node, vip, &vip->backends[i]);
		uint8_t *counter = counter_of(s, &k);

		if (*counter == 0 || vip->backends[i].refused)
			continue;
		*counter += *counter < 3;
		*ARRAY_ADD(s->uses, s->n_uses) = (struct use){k, &vip->key};
	}
}

static int cmp_use(const void *pa, const void *pb)
{
	const struct use *a = pa, *b = pb;

	return service_key_cmp(&a->backend, &b->backend) ?: service_key_cmp(a->vip, b->vip);
}

static void add_shared(struct ways *w, const struct use *u, const struct use *other)
{
	bool same_address = ip_addr_equal(&u->vip->address, &other->vip->address);

	if (u->vip != other->vip)
		*ARRAY_ADD(w->list, w->n) = (struct way){.vip = *u->vip,
			.kind = same_address ? WAY_PORT : WAY_VIP,
			.backend = u->backend,
			.other = *other->vip};
}

/*
 * Records the VIPs that share one backend; `uses` has all VIPs of that backend, sorted. For each VIP, one with another
 * address is found at the start or the end of the list, and one with only another port is adjacent.
 */
static void add_group(struct ways *w, const struct use *uses, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		const struct use *u = &uses[i];
		const struct ip_addr *own = &u->vip->address;
		const struct use *far =
			ip_addr_equal(own, &uses[0].vip->address) ? &uses[n - 1] : uses;

		if (!ip_addr_equal(own, &far->vip->address))
			add_shared(w, u, far);
		if (i > 0 && ip_addr_equal(own, &u[-1].vip->address))
			add_shared(w, u, u - 1);
		else if (i + 1 < n && ip_addr_equal(own, &u[1].vip->address))
			add_shared(w, u, u + 1);
	}
}

static void add_groups(struct ways *w, struct search *s)
{
	size_t n = 0;

	for (size_t i = 0; i < s->n_uses; i++)
		if (*counter_of(s, &s->uses[i].backend) == 3)
			s->uses[n++] = s->uses[i];
	if (n)
		qsort(s->uses, n, sizeof(*s->uses), cmp_use);
	for (size_t first = 0, end = 0; first < n; first = end) {
		while (end < n && service_key_equal(&s->uses[first].backend, &s->uses[end].backend))
			end++;
		add_group(w, &s->uses[first], end - first);
	}
}

static void make_counters(struct search *s, size_t n_wanted)
{
	for (s->mask = COUNTERS_MIN - 1; s->mask < COUNTERS_EACH * n_wanted;)
		s->mask = 2 * s->mask + 1;
	s->counters = xcalloc(s->mask + 1, 1);
}

static void finish_search(struct ways *w, struct search *s, const struct vip_table *table)
{
	for (size_t i = 0; i < table->n_vips; i++)
		count_uses(s, &table->vips[i]);
	add_groups(w, s);
	sort(w);
	free(s->uses);
	free(s->counters);
}

void ways_find_shared(struct ways *w, const struct vip_table *table, const struct node *node)
{
	struct search s = {.node = node};

	make_counters(&s, vip_table_count_backends(table));
	memset(s.counters, 1, s.mask + 1);
	finish_search(w, &s, table);
}

void ways_find_new(struct ways *w, const struct table_change *change, const struct node *node)
{
	struct search s = {.node = node};
	size_t n = look_for_news(&s, change);

	if (n == 0)
		return;
	make_counters(&s, n);
	(void)look_for_news(&s, change);
	finish_search(w, &s, change->table);
}

static bool has_peer(const struct outgoing *o, const struct service_key *peer)
{
	return array_find(o->peers, o->n_peers, sizeof(*peer), peer, array_cmp_service) != NULL;
}

void ways_find_direct(struct ways *w, const struct vip_table *table,
	const struct outgoing *outgoing, uint64_t now)
{
	for (size_t i = 0; outgoing->n_peers && i < table->n_vips; i++) {
		const struct vip *vip = &table->vips[i];

		for (size_t k = 0; k < vip->n_backends; k++) {
			const struct vip_backend *b = &vip->backends[k];
			const struct service_key peer = {b->address, b->port, vip->key.protocol};

			if (b->refused || !has_peer(outgoing, &peer))
				continue;
			*ARRAY_ADD(w->list, w->n) = (struct way){
				.vip = vip->key, .kind = WAY_DIRECT, .backend = peer, .seen = now};
			break;
		}
	}
	sort(w);
}

void ways_find_used(struct ways *w, const struct ways *found, const struct outgoing *outgoing)
{
	for (size_t i = 0; i < found->n; i++) {
		const struct way *way = &found->list[i];

		if (has_peer(outgoing, &way->vip) &&
			(way->kind == WAY_DIRECT || has_peer(outgoing, &way->other)))
			*ARRAY_ADD(w->list, w->n) = *way;
	}
}

/* --- the Bloom filter of backends ------------------------------------------ */

/*
 * Adds the endpoint `k` to the counting Bloom filter (`more` is 1), or removes it (-1). Returns true if the filter may
 * now hold the endpoint more than once. A counter that has reached its maximum never changes again.
 */
static bool count_endpoint(struct way_filter *f, struct service_key k, int more)
{
	uint64_t words[2], state, hash;
	uint8_t *line;
	bool several = true;

	memcpy(words, k.address.bytes, sizeof(words));
	state = random_next(&words[1]) ^ words[0];
	state = random_next(&state) ^ (uint64_t)k.protocol << 16 ^ k.port;
	hash = random_next(&state);
	line = &f->counters[hash & (f->n - FILTER_LINE)];
	for (int i = 0; i < FILTER_HASHES; i++) {
		uint8_t *counter = &line[(hash >> (32 + 8 * i)) % FILTER_LINE];

		if (*counter < UINT8_MAX)
			*counter = (uint8_t)(*counter + more);
		several &= *counter > 1;
	}
	return several;
}

/*
 * Counts a backend in the Bloom filter under both of its endpoints: the one to which other hosts connect, and the one
 * to which its own host connects. So the filter does not depend on this node's addresses. Returns true if either may
 * now be a duplicate.
 */
static bool count_backend(struct way_filter *f, const struct vip *vip, size_t i, int more)
{
	/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): `i` is below the VIP's number of backends */
	const struct vip_backend *b = &vip->backends[i];
	const struct service_key far = {b->address, b->port, vip->key.protocol};
	const struct service_key near = {b->local_address, b->local_port, vip->key.protocol};
	bool several = !service_key_equal(&far, &near) && count_endpoint(f, near, more);

	return count_endpoint(f, far, more) || several;
}

static bool is_same_backend(const struct vip_backend *a, const struct vip_backend *b)
{
	return a->port == b->port && a->local_port == b->local_port && a->refused == b->refused &&
	       memcmp(&a->address, &b->address, sizeof(a->address)) == 0 &&
	       memcmp(&a->local_address, &b->local_address, sizeof(a->address)) == 0 &&
	       memcmp(&a->agent, &b->agent, sizeof(a->address)) == 0;
}

/*
 * Updates the Bloom filter of backends for a VIP that changes from `old` to `fresh`; either may be NULL. Returns true
 * if an added backend may be in the filter more than once.
 */
static bool count_change(struct way_filter *f, const struct vip *old, const struct vip *fresh)
{
	size_t n_old = old ? old->n_backends : 0, n_fresh = fresh ? fresh->n_backends : 0;
	bool several = false;

	for (size_t i = 0, k = 0; i < n_old || k < n_fresh;) {
		const struct vip_backend *a = i < n_old ? &old->backends[i] : NULL;
		const struct vip_backend *b = k < n_fresh ? &fresh->backends[k] : NULL;

		if (a && b && is_same_backend(a, b)) {
			i++;
			k++;
		} else if (a && (!b || vip_backend_cmp(a, b) <= 0)) {
			(void)count_backend(f, old, i++, -1);
		} else {
			several |= count_backend(f, fresh, k++, 1);
		}
	}
	return several;
}

bool way_filter_take(struct way_filter *f, const struct table_change *change)
{
	const struct vip_table_diff *diff = change->diff;
	size_t needed = COUNTERS_EACH * vip_table_count_backends(change->table);
	bool several = false;

	if (needed < f->n) {
		for (size_t i = 0; i < diff->n_changes; i++)
			several |= count_change(f, diff->changes[i].old, diff->changes[i].fresh);
		return several;
	}
	for (f->n = COUNTERS_MIN; f->n <= needed;)
		f->n *= 2;
	free(f->counters);
	f->counters = xcalloc(f->n, 1);
	for (size_t i = 0; i < change->table->n_vips; i++)
		several |= count_change(f, NULL, &change->table->vips[i]);
	return several;
}

/* --- merging lists --------------------------------------------------------- */

static bool stays(const struct way *old, bool is_whole, uint64_t now)
{
	return old->kind == WAY_DIRECT ? now < old->seen + WAY_DIRECT_LASTS : !is_whole;
}

static bool is_news(const struct way *old, const struct way *found, bool is_whole)
{
	if (old->kind == WAY_DIRECT)
		return found->seen >= old->seen + RENEW_AFTER || found->seen < old->seen;
	return is_whole && !(service_key_equal(&old->backend, &found->backend) &&
				   service_key_equal(&old->other, &found->other));
}

bool ways_merge(struct ways *known, const struct ways *found, bool is_whole, uint64_t now)
{
	struct ways merged = {0};
	bool changed = false;

	for (size_t i = 0, k = 0; i < known->n || k < found->n;) {
		bool is_kept = false;
		int c;

		if (i == known->n)
			c = 1;
		else if (k == found->n)
			c = -1;
		else
			c = cmp_way(&known->list[i], &found->list[k]);

		if (c < 0)
			is_kept = stays(&known->list[i], is_whole, now);
		else if (c == 0)
			is_kept = !is_news(&known->list[i], &found->list[k], is_whole);

		if (is_kept)
			*ARRAY_ADD(merged.list, merged.n) = known->list[i];
		else if (c >= 0)
			*ARRAY_ADD(merged.list, merged.n) = found->list[k];
		changed |= !is_kept;
		i += c <= 0;
		k += c >= 0;
	}
	ways_done(known);
	*known = merged;
	return changed;
}

/* --- the file -------------------------------------------------------------- */

static void write_endpoint(FILE *f, const struct service_key *k)
{
	char text[IP_ADDR_STRLEN];

	fprintf(f, " %s %u", k->address.family ? ip_addr_format(&k->address, text) : "-", k->port);
}

void ways_save(const struct ways *w, FILE *f)
{
	if (w->n > 0)
		fputs(WAYS_FORMAT "\n", f);
	for (size_t i = 0; i < w->n; i++) {
		const struct way *way = &w->list[i];

		fprintf(f, "%s %s", kind_names[way->kind],
			way->vip.protocol == IPPROTO_TCP ? "tcp" : "udp");
		write_endpoint(f, &way->vip);
		write_endpoint(f, &way->backend);
		write_endpoint(f, &way->other);
		fprintf(f, " %" PRIu64 "\n", way->seen);
	}
}

static bool read_number(char **rest, uint64_t max, uint64_t *ret)
{
	const char *word = strtok_r(NULL, " \r\n", rest);
	char *end = NULL;

	*ret = word ? strtoull(word, &end, 10) : 0;
	return word && !*end && *ret <= max;
}

static bool read_endpoint(char **rest, uint8_t protocol, bool exists, struct service_key *ret)
{
	const char *address = strtok_r(NULL, " ", rest);
	uint64_t port;

	if (!address || !read_number(rest, UINT16_MAX, &port))
		return false;
	*ret = (struct service_key){.port = (uint16_t)port, .protocol = exists ? protocol : 0};
	return !exists || ip_addr_parse(address, &ret->address) == 0;
}

static bool parse_line(char *line, struct way *ret)
{
	char *rest = NULL;
	const char *kind = str_or(strtok_r(line, " ", &rest), "");
	const char *name = str_or(strtok_r(NULL, " ", &rest), "");
	uint8_t protocol = strcmp(name, "tcp") == 0 ? IPPROTO_TCP : IPPROTO_UDP;

	*ret = (struct way){0};
	while (ret->kind < _WAY_KIND_N && strcmp(kind, kind_names[ret->kind]) != 0)
		ret->kind++;
	return ret->kind < _WAY_KIND_N && (protocol == IPPROTO_TCP || strcmp(name, "udp") == 0) &&
	       read_endpoint(&rest, protocol, true, &ret->vip) &&
	       read_endpoint(&rest, protocol, true, &ret->backend) &&
	       read_endpoint(&rest, protocol, ret->kind != WAY_DIRECT, &ret->other) &&
	       read_number(&rest, INT64_MAX, &ret->seen);
}

size_t ways_load(struct ways *w, FILE *f)
{
	char line[256];
	size_t n_bad = 0;

	while (fgets(line, sizeof(line), f)) {
		struct way way;

		if (strstr(line, WAYS_FORMAT) || (*line && !line[strspn(line, " \r\n")]))
			continue;
		if (strchr(line, '\n') && parse_line(line, &way))
			*ARRAY_ADD(w->list, w->n) = way;
		else
			n_bad++;
	}
	sort(w);
	return n_bad;
}
