/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/owners.h"

#include <sodium.h>
#include <stdlib.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/strset.h"
#include "agent/table/names.h"

const char *refusal_text(enum refusal r)
{
	static const char *const texts[_REFUSAL_N] = {
		[REFUSAL_NONE] = "not refused",
		[REFUSAL_UNUSABLE] = "not a usable unicast address",
		[REFUSAL_OWN_ADDRESS] = "is the address of a node or master of the cluster",
		[REFUSAL_NAME_SERVER] = "would hide a name server of this node",
		[REFUSAL_SUBNET] = "lies in a network that this node is connected to",
		[REFUSAL_OTHER_FRAMEWORK] = "the address belongs to another framework",
		[REFUSAL_RESERVED] =
			"the address is reserved for the framework that had it until recently",
		[REFUSAL_NAMED_RANGE] = "lies in the range of named VIPs",
		[REFUSAL_BACKEND] = "is the address of a backend",
		[REFUSAL_NOT_ALLOWED] = "an allow rule reserves the address for others",
	};

	return texts[r];
}

const char *refusal_plain_text(enum refusal r)
{
	static const char *const texts[_REFUSAL_N] = {
		[REFUSAL_OWN_ADDRESS] = "is the address of a node of the cluster",
		[REFUSAL_OTHER_FRAMEWORK] = "the address belongs to another owner",
		[REFUSAL_RESERVED] =
			"the address is reserved for the owner that had it until recently",
	};

	return texts[r] ? texts[r] : refusal_text(r);
}

#define NOWHERE UINT32_MAX

struct decision {
	const struct owners_input *in;
	struct arena *scratch;
	bool *holds;         /* by previous owner: the address is still kept for it */
	bool *claimed;       /* and it has claims */
	struct strset names; /* of previous owners */
	uint32_t (*by_name)
		[2]; /* by number of name: the previous owner with an IPv4, an IPv6 address */
};

static const struct address_range *range_of(const struct owners_input *in, uint8_t family)
{
	return family == AF_INET ? &in->range4 : &in->range6;
}

static bool is_in_range(const struct owners_input *in, const struct ip_addr *a)
{
	const struct address_range *r = range_of(in, a->family);

	return ip_addr_cmp(a, &r->min) >= 0 && ip_addr_cmp(a, &r->max) <= 0;
}

/* ---- previous owners ---- */

static int owner_address_cmp(const void *address, const void *owner)
{
	return ip_addr_cmp(address, &((const struct vip_owner *)owner)->address);
}

/* For whom an address is kept: its index; NOWHERE: nobody. */
static uint32_t holder(const struct decision *d, const struct ip_addr *a)
{
	const struct owners_input *in = d->in;
	const struct vip_owner *o = NULL;

	if (in->n_previous)
		o = bsearch(a, in->previous, in->n_previous, sizeof(*o), owner_address_cmp);
	return o && d->holds[o - in->previous] ? (uint32_t)(o - in->previous) : NOWHERE;
}

/* Who had this name, with an address of this family; NOWHERE: nobody. */
static uint32_t name_holder(const struct decision *d, const char *name, uint8_t family)
{
	uint32_t i = strset_find(&d->names, name, strlen(name));

	return i == STRSET_NONE ? NOWHERE : d->by_name[i][family == AF_INET6];
}

static void note_previous(struct decision *d)
{
	const struct owners_input *in = d->in;

	d->holds = arena_alloc(d->scratch, in->n_previous);
	d->claimed = arena_alloc(d->scratch, in->n_previous);
	d->by_name = arena_array(d->scratch, in->n_previous, sizeof(*d->by_name));
	for (uint32_t i = 0; i < in->n_previous; i++) {
		const struct vip_owner *o = &in->previous[i];
		bool over = o->left && in->now > o->left && in->now - o->left > OWNERS_KEPT;
		size_t n = d->names.n;
		uint32_t name;

		d->holds[i] = !over && !addresses_have(in->nodes, in->n_nodes, &o->address) &&
			      (!o->name || is_in_range(in, &o->address));
		d->claimed[i] = addresses_have(in->held, in->n_held, &o->address);
		if (!o->name || !d->holds[i])
			continue;
		name = strset_add(&d->names, o->name, strlen(o->name));
		if (name == n)
			d->by_name[name][0] = d->by_name[name][1] = NOWHERE;
		d->by_name[name][o->address.family == AF_INET6] = i;
	}
}

/* ---- the lot ---- */

/* What nobody can aim at who does not know the key. */
static uint64_t lot(const struct owners_input *in, const char *what, const char *who)
{
	crypto_generichash_state state;
	uint8_t hash[crypto_generichash_BYTES_MIN];
	uint64_t ret;

	crypto_generichash_init(&state, in->key, sizeof(in->key), sizeof(hash));
	crypto_generichash_update(&state, (const uint8_t *)what, strlen(what) + 1);
	crypto_generichash_update(&state, (const uint8_t *)who, strlen(who));
	crypto_generichash_final(&state, hash, sizeof(hash));
	memcpy(&ret, hash, sizeof(ret));
	return ret;
}

/* ---- IP VIPs ---- */

static int ip_claim_cmp(const void *pa, const void *pb)
{
	const struct owner_claim *a = *(struct owner_claim *const *)pa;
	const struct owner_claim *b = *(struct owner_claim *const *)pb;
	int r = ip_addr_cmp(&a->address, &b->address);

	return r ? r : strcmp(a->framework_id, b->framework_id);
}

static struct owner_claim *draw(
	const struct owners_input *in, struct owner_claim **claims, size_t n)
{
	char address[IP_ADDR_STRLEN];
	struct owner_claim *first = NULL;
	uint64_t least = 0;

	ip_addr_format(&claims[0]->address, address);
	for (size_t i = 0; i < n; i++) {
		uint64_t l = n > 1 ? lot(in, address, claims[i]->framework_id) : 0;

		if (!first || l < least) {
			first = claims[i];
			least = l;
		}
	}
	return first;
}

/* The claim of the framework that had the address. One that has registered anew has another id, but its name. The owners
 * of tags all have one name, so that does not count for them. */
static struct owner_claim *claim_of(
	const struct vip_owner *o, struct owner_claim **claims, size_t n)
{
	struct owner_claim *same_name = NULL;

	for (size_t i = 0; i < n; i++) {
		if (strcmp(claims[i]->framework_id, o->framework_id) == 0)
			return claims[i];
		if (!same_name && strcmp(claims[i]->framework, o->framework) == 0 &&
			!*str_or(offers_owner_in(claims[i]->framework_id, o->framework), ""))
			same_name = claims[i];
	}
	return same_name;
}

/* All claims to one address. */
static void decide_address(struct decision *d, struct owner_claim **claims, size_t n)
{
	const struct ip_addr *a = &claims[0]->address;
	const struct owners_input *in = d->in;
	uint32_t i = holder(d, a);
	const struct vip_owner *before = i == NOWHERE ? NULL : &in->previous[i];
	enum refusal why = REFUSAL_OTHER_FRAMEWORK;
	struct owner_claim *winner = NULL;

	if (addresses_have(in->nodes, in->n_nodes, a)) {
		why = REFUSAL_OWN_ADDRESS;
	} else if (before && addresses_have(in->held, in->n_held, a)) {
		why = before->name ? REFUSAL_NAMED_RANGE : REFUSAL_OTHER_FRAMEWORK;
	} else if (claims[0]->given) {
		winner = before && !before->name ? claim_of(before, claims, n) : NULL;
		winner = winner ? winner : draw(in, claims, n);
		if (i != NOWHERE && before->name)
			d->holds[i] = false; /* it gives way, but is still the name's owner */
		else if (i != NOWHERE)
			d->claimed[i] = true;
	} else if (before && !before->name) {
		winner = claim_of(before, claims, n);
		d->claimed[i] = winner != NULL;
		why = winner ? REFUSAL_OTHER_FRAMEWORK : REFUSAL_RESERVED;
	} else if (before || is_in_range(in, a)) {
		why = REFUSAL_NAMED_RANGE;
	} else if (addresses_have(in->backends, in->n_backends, a)) {
		why = REFUSAL_BACKEND;
	} else {
		winner = draw(in, claims, n);
	}
	for (size_t k = 0; k < n; k++)
		claims[k]->refused = claims[k] == winner ? REFUSAL_NONE : why;
}

static void decide_addresses(struct decision *d)
{
	const struct owners_input *in = d->in;
	struct owner_claim **list = arena_array(d->scratch, in->n_claims, sizeof(*list));
	size_t n = 0, end;

	for (size_t i = 0; i < in->n_claims; i++)
		if (!in->claims[i].name)
			list[n++] = &in->claims[i];
	if (n)
		qsort(list, n, sizeof(*list), ip_claim_cmp);
	for (size_t i = 0; i < n; i = end) {
		for (end = i + 1; end < n; end++)
			if (!ip_addr_equal(&list[end]->address, &list[i]->address))
				break;
		decide_address(d, list + i, end - i);
	}
}

/* ---- names ---- */

static int name_claim_cmp(const void *pa, const void *pb)
{
	const struct owner_claim *a = *(struct owner_claim *const *)pa;
	const struct owner_claim *b = *(struct owner_claim *const *)pb;
	int r = strcmp(a->name, b->name);

	return r ? r : strcmp(a->framework, b->framework);
}

/* The name ends with this framework's own name, as it is written. */
static bool is_exact(const struct owner_claim *c)
{
	size_t n = strlen(c->name), n_framework = strlen(c->framework);

	return n > n_framework && c->name[n - n_framework - 1] == '.' &&
	       strcmp(c->name + n - n_framework, c->framework) == 0;
}

/* The framework whose name this is. */
static const char *name_owner(const struct decision *d, struct owner_claim **claims, size_t n)
{
	const char *name = claims[0]->name, *best = NULL;
	uint64_t least = 0;

	for (int family = 0; family < 2; family++) {
		uint32_t i = name_holder(d, name, family ? AF_INET6 : AF_INET);

		if (i != NOWHERE)
			return d->in->previous[i].framework;
	}
	if (strcmp(claims[0]->framework, claims[n - 1]->framework) == 0)
		return claims[0]->framework; /* sorted: nobody else wants it */
	for (size_t i = 0; i < n; i++) {
		uint64_t l = is_exact(claims[i]) ? 0 : lot(d->in, name, claims[i]->framework) | 1;

		if (!best || l < least) {
			best = claims[i]->framework;
			least = l;
		}
	}
	return best;
}

/* "redis.marathon-1f2e3d4c5b6a": the same for everyone and for good. */
static const char *other_name(const struct owners_input *in, const struct owner_claim *c)
{
	static const uint8_t no_key[crypto_shorthash_KEYBYTES];
	const char *dot = strrchr(c->name, '.'), *last = dot ? dot + 1 : c->name;
	uint8_t h[crypto_shorthash_BYTES];
	char hex[13];
	size_t room = NAMES_LABEL_MAX - sizeof(hex), n_last = strlen(last);

	crypto_shorthash(h, (const uint8_t *)c->framework, strlen(c->framework), no_key);
	sodium_bin2hex(hex, sizeof(hex), h, 6);
	return arena_printf(in->arena, "%.*s%.*s-%s", (int)(last - c->name), c->name,
		(int)(n_last < room ? n_last : room), last, hex);
}

static struct owner_claim **sort_names(struct decision *d, size_t *ret_n)
{
	const struct owners_input *in = d->in;
	struct owner_claim **list = arena_array(d->scratch, in->n_claims, sizeof(*list));

	*ret_n = 0;
	for (size_t i = 0; i < in->n_claims; i++)
		if (in->claims[i].name && !in->claims[i].refused)
			list[(*ret_n)++] = &in->claims[i];
	if (*ret_n)
		qsort(list, *ret_n, sizeof(*list), name_claim_cmp);
	return list;
}

/* Gives every name to one framework, and those of others another name. */
static void decide_names(struct decision *d)
{
	size_t n, end;
	struct owner_claim **list = sort_names(d, &n);

	for (size_t i = 0; i < n; i = end) {
		const char *owner;

		for (end = i + 1; end < n && strcmp(list[end]->name, list[i]->name) == 0;)
			end++;
		owner = name_owner(d, list + i, end - i);
		for (size_t k = i; k < end; k++)
			if (strcmp(list[k]->framework, owner) != 0)
				list[k]->name = other_name(d->in, list[k]);
	}
	/* Some framework may really be called what another one's name has become. */
	list = sort_names(d, &n);
	for (size_t i = 0; i < n; i = end) {
		const char *owner;

		for (end = i + 1; end < n && strcmp(list[end]->name, list[i]->name) == 0;)
			end++;
		if (strcmp(list[i]->framework, list[end - 1]->framework) == 0)
			continue; /* sorted: nobody else */
		owner = name_owner(d, list + i, end - i);
		for (size_t k = i; k < end; k++)
			if (strcmp(list[k]->framework, owner) != 0)
				list[k]->refused = REFUSAL_OTHER_FRAMEWORK;
	}
}

/* ---- the names' addresses ---- */

static bool keeps_address(struct decision *d, struct owner_claim *c)
{
	uint32_t i = name_holder(d, c->name, c->address.family);

	if (i == NOWHERE || !d->holds[i] || strcmp(d->in->previous[i].framework, c->framework) != 0)
		return false;
	c->address = d->in->previous[i].address;
	d->claimed[i] = true;
	return true;
}

/* What others hold, nodes' addresses, what is kept for previous owners, whether they have claims or not, and what
 * rules give to IP VIPs. */
static struct ip_addr *taken_addresses(const struct decision *d, size_t *ret_n)
{
	const struct owners_input *in = d->in;
	struct ip_addr *taken = arena_array(d->scratch,
		in->n_nodes + in->n_held + in->n_previous + in->n_claims, sizeof(*taken));
	size_t n = 0;

	for (size_t i = 0; i < in->n_held; i++)
		taken[n++] = in->held[i];
	for (size_t i = 0; i < in->n_nodes; i++)
		taken[n++] = in->nodes[i];
	for (size_t i = 0; i < in->n_previous; i++)
		if (d->holds[i])
			taken[n++] = in->previous[i].address;
	for (size_t i = 0; i < in->n_claims; i++)
		if (in->claims[i].given && !in->claims[i].refused)
			taken[n++] = in->claims[i].address;
	*ret_n = n;
	return taken;
}

struct drawn {
	uint64_t since, lot;
	struct names_entry entry;
};

/* Names of tasks come last: the table remembers those that have an address already. */
static int drawn_cmp(const void *pa, const void *pb)
{
	const struct drawn *a = pa, *b = pb;

	if (a->since != b->since)
		return a->since - 1 < b->since - 1 ? -1 : 1; /* 0 - 1 is the greatest */
	return a->lot != b->lot ? (a->lot < b->lot ? -1 : 1) : strcmp(a->entry.name, b->entry.name);
}

static void place_names(struct decision *d, uint8_t family)
{
	const struct owners_input *in = d->in;
	struct drawn *news = arena_array(d->scratch, in->n_claims, sizeof(*news));
	struct names_entry *entries;
	size_t n = 0, n_taken;
	struct ip_addr *taken = taken_addresses(d, &n_taken);

	for (uint32_t i = 0; i < in->n_claims; i++) {
		struct owner_claim *c = &in->claims[i];

		if (c->name && !c->refused && c->address.family == family && !keeps_address(d, c))
			news[n++] =
				(struct drawn){c->since, lot(in, c->name, ""), {c->name, i, {0}}};
	}
	if (n == 0)
		return;
	qsort(news, n, sizeof(*news), drawn_cmp);
	entries = arena_array(d->scratch, n, sizeof(*entries));
	for (size_t i = 0; i < n; i++)
		entries[i] = news[i].entry;
	names_allocate_beside(entries, n, taken, n_taken, range_of(in, family), &in->others);
	for (size_t i = 0; i < n; i++)
		in->claims[entries[i].number].address = entries[i].address;
}

/* ---- the whole ---- */

/* Counts one more address that is kept for a framework. False: it has enough, or all have. */
static bool may_keep(
	struct strset *frameworks, uint32_t *counts, size_t n, const char *framework_id)
{
	uint32_t *count = &counts[strset_add(frameworks, framework_id, strlen(framework_id))];

	if (n == OWNERS_KEPT_MAX || *count == OWNERS_KEPT_FRAMEWORK_MAX)
		return false;
	++*count;
	return true;
}

struct vip_owner owners_copy(struct arena *arena, const struct vip_owner *o)
{
	return (struct vip_owner){
		.address = o->address,
		.name = o->name ? arena_strdup(arena, o->name) : NULL,
		.framework = arena_strdup(arena, o->framework),
		.framework_id = arena_strdup(arena, o->framework_id),
		.left = o->left,
	};
}

static struct vip_owner copy_owner(const struct owners_input *in, const struct vip_owner *o)
{
	struct vip_owner copy = owners_copy(in->arena, o);

	copy.left = o->left && o->left < in->now ? o->left : in->now;
	return copy;
}

static struct vip_owner *without_claims(const struct decision *d, size_t *ret_n)
{
	const struct owners_input *in = d->in;
	uint32_t *counts = arena_array(d->scratch, in->n_previous, sizeof(*counts));
	struct strset frameworks;
	struct vip_owner *left;
	size_t n = 0;

	for (size_t i = 0; i < in->n_previous; i++)
		n += d->holds[i] && !d->claimed[i];
	left = arena_array(in->arena, n, sizeof(*left));
	strset_init(&frameworks, d->scratch);
	*ret_n = 0;
	for (size_t i = 0; i < in->n_previous; i++) {
		const struct vip_owner *o = &in->previous[i];

		if (d->holds[i] && !d->claimed[i] &&
			may_keep(&frameworks, counts, *ret_n, o->framework_id))
			left[(*ret_n)++] = copy_owner(in, o);
	}
	strset_done(&frameworks);
	return left;
}

struct vip_owner *owners(const struct owners_input *in, size_t *ret_n)
{
	struct decision d = {.in = in, .scratch = arena_new()};
	struct vip_owner *left;

	strset_init(&d.names, d.scratch);
	for (size_t i = 0; i < in->n_claims; i++)
		in->claims[i].refused = REFUSAL_NONE;
	note_previous(&d);
	decide_addresses(&d);
	decide_names(&d);
	place_names(&d, AF_INET);
	place_names(&d, AF_INET6);
	left = without_claims(&d, ret_n);
	strset_done(&d.names);
	arena_free(d.scratch);
	return left;
}

/* ---- a table's owners ---- */

const struct vip_backend *owners_first_granted(const struct vip *vip)
{
	for (size_t i = 0; i < vip->n_backends; i++)
		if (!vip->backends[i].refused)
			return &vip->backends[i];
	return NULL;
}

static int owner_cmp(const void *pa, const void *pb)
{
	const struct vip_owner *a = pa, *b = pb;
	int r = ip_addr_cmp(&a->address, &b->address);

	return r ? r : (a->left > b->left) - (a->left < b->left); /* who has tasks comes first */
}

size_t owners_sort(struct vip_owner *list, size_t n)
{
	size_t distinct = 0;

	if (n)
		qsort(list, n, sizeof(*list), owner_cmp);
	for (size_t i = 0; i < n; i++)
		if (i == 0 || !ip_addr_equal(&list[i].address, &list[distinct - 1].address))
			list[distinct++] = list[i];
	return distinct;
}

struct collection {
	struct arena *arena;
	size_t n;
	struct vip_owner *list;
	const char *zone; /* NULL: all frameworks are wanted */
	bool of_zone;     /* only that framework is; otherwise all others are */
};

static bool is_wanted(const struct collection *c, const char *framework_id)
{
	return !c->zone || (offers_owner_in(framework_id, c->zone) != NULL) == c->of_zone;
}

static void collect(struct collection *c, const struct vip_table *t)
{
	for (size_t i = 0; i < t->n_vips; i++) {
		const struct vip *vip = &t->vips[i];
		const struct vip_backend *b = owners_first_granted(vip);

		/* The ports of one address stand side by side. */
		if (b && is_wanted(c, b->framework_id) && !vip_is_in_zone(vip) &&
			(c->n == 0 ||
				!ip_addr_equal(&c->list[c->n - 1].address, &vip->key.address)))
			c->list[c->n++] = (struct vip_owner){.address = vip->key.address,
				.name = vip->name ? names_bare(vip->name, c->arena) : NULL,
				.framework = b->framework,
				.framework_id = b->framework_id};
	}
	for (size_t i = 0; i < t->n_left; i++)
		if (is_wanted(c, t->left[i].framework_id))
			c->list[c->n++] = t->left[i];
}

struct vip_owner *owners_of_both(const struct vip_table *tasks, const struct vip_table *services,
	const char *zone, struct arena *arena, size_t *ret_n)
{
	size_t n = (tasks ? tasks->n_vips + tasks->n_left : 0) +
		   (services ? services->n_vips + services->n_left : 0);
	struct collection c = {
		.arena = arena, .list = arena_array(arena, n, sizeof(*c.list)), .zone = zone};

	if (tasks)
		collect(&c, tasks);
	c.of_zone = true;
	if (services)
		collect(&c, services);
	*ret_n = owners_sort(c.list, c.n);
	return c.list;
}

struct vip_owner *owners_of(const struct vip_table *t, struct arena *arena, size_t *ret_n)
{
	return owners_of_both(t, NULL, NULL, arena, ret_n);
}

bool owners_have_expired(const struct vip_table *t, uint64_t now)
{
	for (size_t i = 0; t && i < t->n_left; i++)
		if (t->left[i].left + OWNERS_KEPT < now)
			return true;
	return false;
}

/* ---- the basis ---- */

static bool fits(size_t n, uint64_t budget)
{
	return !budget || n <= budget;
}

bool owners_budget_has_room(const struct owners_budget *max, size_t n_vips, size_t n_backends)
{
	return fits(n_vips, max->vips) && fits(n_vips, max->framework_vips) &&
	       fits(n_backends, max->backends) && fits(n_backends, max->framework_backends);
}

struct owners_basis *owners_basis_new(
	struct vip_table *previous, struct ip_addr *nodes, size_t n_nodes)
{
	struct owners_basis *b = calloc(1, sizeof(*b));

	if (!b)
		abort();
	atomic_init(&b->refs, 1);
	b->previous = previous;
	b->nodes = nodes;
	b->n_nodes = n_nodes;
	return b;
}

struct owners_basis *owners_basis_with(
	struct owners_basis *b, struct vip_table *tasks, struct vip_table *in_force)
{
	struct vip_table *previous = b->previous == b->in_force ? in_force : b->previous;
	struct owners_basis *with =
		owners_basis_new(vip_table_share(tasks ?: previous), b->nodes, b->n_nodes);

	with->previous_is_merged = tasks;
	with->in_force = vip_table_share(in_force);
	with->whose = owners_basis_ref(b);
	with->allow = b->allow;
	with->rules = b->rules;
	with->budget = b->budget;
	memcpy(with->key, b->key, sizeof(with->key));
	return with;
}

struct owners_basis *owners_basis_ref(struct owners_basis *b)
{
	if (b)
		atomic_fetch_add(&b->refs, 1);
	return b;
}

struct owners_basis *owners_basis_unref(struct owners_basis *b)
{
	if (!b || atomic_fetch_sub(&b->refs, 1) > 1)
		return NULL;
	vip_table_free(b->previous);
	vip_table_free(b->in_force);
	if (b->whose) {
		owners_basis_unref(b->whose);
	} else {
		allow_free(b->allow);
		free(b->nodes);
	}
	free(b);
	return NULL;
}
