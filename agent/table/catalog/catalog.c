/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Indexes each offer (one backend for one VIP) by the address that its VIP wants, and notes which addresses a change
 * has touched. */
#include "agent/table/catalog/internal.h"

struct part {
	UT_hash_handle hh;
	uint64_t id;
	struct remarks *remarks;
	size_t n_tasks, n;
	struct entry **entries;
};

/* ---- homes: the offers that want one address ---- */

struct home *catalog_find_home(const struct catalog *c, const struct ip_addr *address)
{
	struct home *home;

	HASH_FIND(hh, c->homes, address, sizeof(*address), home);
	return home;
}

static struct home *get_home(struct catalog *c, struct ip_addr address)
{
	struct home *home = catalog_find_home(c, &address);

	if (home)
		return home;
	home = xcalloc(1, sizeof(*home));
	home->address = address;
	HASH_ADD(hh, c->homes, address, sizeof(address), home);
	return home;
}

static void drop_if_unused(struct catalog *c, struct home *home)
{
	if (home->n || home->n_backends || home->touched)
		return;
	/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): it is in the hash table */
	HASH_DEL(c->homes, home);
	free(home->entries);
	free(home);
}

struct ip_addr catalog_home_of(
	const struct catalog *c, const char *name, const struct service_key *key)
{
	if (!name)
		return key->address;
	return names_home(
		name, key->address.family == AF_INET ? &c->options.range4 : &c->options.range6);
}

void catalog_touch(struct catalog *c, struct home *home)
{
	if (!home || home->touched)
		return;
	home->touched = true;
	*ARRAY_ADD(c->touched, c->n_touched) = home;
}

void catalog_clear_touched(struct catalog *c)
{
	for (size_t i = 0; i < c->n_touched; i++) {
		c->touched[i]->touched = false;
		drop_if_unused(c, c->touched[i]);
	}
	c->n_touched = 0;
}

/* ---- entries ---- */

static int cmp_entry(const void *element, const void *key)
{
	const struct entry *a = *(struct entry *const *)element, *b = key;
	int r = COMPARE(a->offer.key.protocol, b->offer.key.protocol);

	r = r ?: COMPARE(a->offer.key.port, b->offer.key.port);
	r = r ?: ip_addr_cmp(&a->offer.address, &b->offer.address);
	r = r ?: COMPARE(a->offer.port, b->offer.port);
	r = r ?: COMPARE(a->part, b->part);
	return r ?: COMPARE(a->index, b->index);
}

static size_t place_of(const struct entry *e)
{
	return array_lower_bound(e->home->entries, e->home->n, sizeof(e), e, cmp_entry);
}

static bool same_offer(const struct offer *a, const struct offer *b)
{
	return a->port == b->port && a->local_port == b->local_port && a->weight == b->weight &&
	       a->weight_reason == b->weight_reason && a->refused == b->refused &&
	       a->given == b->given && service_key_equal(&a->key, &b->key) &&
	       ip_addr_equal(&a->address, &b->address) &&
	       ip_addr_equal(&a->local_address, &b->local_address);
}

static bool same_entry(const struct entry *a, const struct entry *b)
{
	return same_offer(&a->offer, &b->offer) && str_equal(a->name, b->name) &&
	       ip_addr_equal(&a->agent, &b->agent) && str_equal(a->by.task, b->by.task) &&
	       a->by.framework == b->by.framework && a->by.since == b->by.since &&
	       a->by.unconfirmed == b->by.unconfirmed && a->by.failing == b->by.failing &&
	       a->by.remembered == b->by.remembered && a->by.checked == b->by.checked &&
	       options_equal(a->by.options, b->by.options) && notes_equal(a->by.notes, b->by.notes);
}

static size_t size_of_text(const char *text)
{
	return text ? strlen(text) + 1 : 0;
}

/* Copies `n` bytes to *at, advances *at, and returns the copy. Returns NULL if `bytes` is NULL. */
static void *put(char **at, const void *bytes, size_t n)
{
	void *copy = *at;

	if (!bytes)
		return NULL;
	*at = mempcpy(copy, bytes, n);
	return copy;
}

static const char *put_text(char **at, const char *text)
{
	return put(at, text, size_of_text(text));
}

static uint32_t keep_framework(struct catalog *c, const struct offering_framework *f)
{
	size_t n = c->framework_ids.n;
	uint32_t i = strset_number(&c->framework_ids, f->id);
	struct offering_framework kept = *f;
	char *at;

	if (i < n)
		return i;
	at = epoch_alloc(
		c->epoch, size_of_text(f->name) + size_of_text(f->id) + size_of_text(f->principal));
	kept.name = put_text(&at, f->name);
	kept.id = put_text(&at, f->id);
	kept.principal = put_text(&at, f->principal);
	*ARRAY_ADD(c->frameworks, n) = kept;
	return i;
}

/* Returns a temporary entry for backend `i` of `from`. The entry's texts still point into `from`; copy_entry() makes it
 * permanent. */
static struct entry draft_entry(
	struct catalog *c, uint64_t part, const struct offers *from, size_t i)
{
	const struct offer *o = &from->list[i];
	struct entry e = {.offer = *o,
		.by = from->by[o->by],
		.agent = *from->by[o->by].agent,
		.part = part,
		.index = (uint32_t)i,
		.name = o->name == OFFER_NO_NAME ? NULL : from->names.strings[o->name]};

	e.by.framework = keep_framework(c, &from->frameworks[e.by.framework]);
	return e;
}

static size_t size_of_origin(const struct service_origin *o)
{
	return size_of_text(o->instance) + size_of_text(o->owner) + size_of_text(o->objection) +
	       size_of_text(o->project) + size_of_text(o->image);
}

static size_t size_of_entry(const struct entry *e)
{
	const struct backend_options *o = e->by.options;
	const struct backend_notes *n = e->by.notes;

	return sizeof(*e) + size_of_text(e->name) + size_of_text(e->by.task) +
	       (o ? sizeof(*o) + size_of_text(o->host) + size_of_text(o->routes) : 0) +
	       (n ? sizeof(*n) + size_of_origin(&n->origin) : 0);
}

static struct entry *copy_entry(struct epoch *epoch, const struct entry *draft)
{
	struct entry *e = epoch_alloc(epoch, size_of_entry(draft));
	char *at = mempcpy(e, draft, sizeof(*e));
	struct backend_options *options = put(&at, draft->by.options, sizeof(*options));
	struct backend_notes *notes = put(&at, draft->by.notes, sizeof(*notes));

	e->name = put_text(&at, draft->name);
	e->by.task = put_text(&at, draft->by.task);
	e->by.agent = &e->agent;
	e->by.options = options;
	e->by.notes = notes;
	if (options) {
		options->host = put_text(&at, options->host);
		options->routes = put_text(&at, options->routes);
	}
	if (notes) {
		notes->origin.instance = put_text(&at, notes->origin.instance);
		notes->origin.owner = put_text(&at, notes->origin.owner);
		notes->origin.objection = put_text(&at, notes->origin.objection);
		notes->origin.project = put_text(&at, notes->origin.project);
		notes->origin.image = put_text(&at, notes->origin.image);
	}
	return e;
}

static struct entry *add_entry(struct catalog *c, struct entry draft)
{
	struct entry *e = copy_entry(c->epoch, &draft);
	struct home *home = e->home = get_home(c, catalog_home_of(c, e->name, &e->offer.key));

	*ARRAY_INSERT(home->entries, home->n, place_of(e)) = e;
	if (!str_equal(home->name, e->name))
		home->name = NULL;
	catalog_touch(c, home);
	get_home(c, e->offer.address)->n_backends++;
	return e;
}

static void remove_entry(struct catalog *c, struct entry *e)
{
	struct home *backend = get_home(c, e->offer.address);
	size_t at = place_of(e);

	ARRAY_REMOVE(e->home->entries, e->home->n, at);
	catalog_touch(c, e->home);
	backend->n_backends--;
	drop_if_unused(c, backend);
	epoch_retire(c->epoch, e);
}

/* ---- parts: the offers of one node ---- */

/* Replaces the catalog's entries for one node's backends with `offers`. An unchanged entry is kept only if its order
 * among the kept ones stays the same, because the lists that contain it are sorted by that order. */
static void replace_entries(struct catalog *c, struct part *p, const struct offers *offers)
{
	struct entry **list = xcalloc(offers->n, sizeof(*list));

	for (size_t i = 0, next = 0; i < offers->n && next < p->n; i++) {
		const struct entry draft = draft_entry(c, p->id, offers, i);

		for (size_t k = next; k < p->n && !list[i]; k++)
			if (same_entry(p->entries[k], &draft)) {
				list[i] = STEAL(p->entries[k]);
				next = k + 1;
			}
	}
	for (size_t k = 0; k < p->n; k++)
		if (p->entries[k])
			remove_entry(c, p->entries[k]);
	for (size_t i = 0; i < offers->n; i++)
		if (list[i])
			list[i]->index = (uint32_t)i;
	for (size_t i = 0; i < offers->n; i++)
		if (!list[i])
			list[i] = add_entry(c, draft_entry(c, p->id, offers, i));
	free(p->entries);
	p->entries = list;
	p->n = offers->n;
}

static void replace_part(struct catalog *c, struct part *p, const struct offers *offers)
{
	struct remarks *remarks = remarks_new(offers);

	if (!remarks_equal(p->remarks, remarks))
		c->remarks = vip_table_free(c->remarks);
	remarks_free(p->remarks);
	p->remarks = remarks;
	c->n_tasks += offers->n_tasks - p->n_tasks;
	p->n_tasks = offers->n_tasks;
	replace_entries(c, p, offers);
	if (p->n || p->n_tasks || p->remarks)
		return;
	HASH_DEL(c->parts, p);
	free(p->entries);
	free(p);
}

void catalog_set(struct catalog *c, uint64_t id, struct offers *offers)
{
	struct part *p;

	HASH_FIND(hh, c->parts, &id, sizeof(id), p);
	if (!p) {
		p = xcalloc(1, sizeof(*p));
		p->id = id;
		HASH_ADD(hh, c->parts, id, sizeof(id), p);
	}
	replace_part(c, p, offers);
	offers_free(offers);
}

static int cmp_part(const struct part *a, const struct part *b)
{
	return COMPARE(a->id, b->id);
}

struct vip_table *catalog_remarks(struct catalog *c)
{
	if (!c->remarks) {
		struct offers *all = offers_new(NULL, 0);

		HASH_SORT(c->parts, cmp_part);
		for (const struct part *p = c->parts; p; p = p->hh.next)
			remarks_add(p->remarks, all);
		c->remarks = vip_table_build(all, NULL);
	}
	return vip_table_share(c->remarks);
}

/* ---- creating and freeing ---- */

struct catalog *catalog_new(const struct vip_table_options *options)
{
	struct catalog *c = xcalloc(1, sizeof(*c));

	c->options = *options;
	c->options.of_services = true;
	if (!options->range4.min.family)
		c->options.range4 = names_default_range(AF_INET);
	if (!options->range6.min.family)
		c->options.range6 = names_default_range(AF_INET6);
	c->epoch = epoch_new(NULL);
	c->services = xcalloc(1, sizeof(*c->services));
	strset_init(&c->framework_ids, arena_new());
	return c;
}

struct catalog *catalog_free(struct catalog *c)
{
	if (!c)
		return NULL;
	while (c->parts)
		replace_part(c, c->parts, &(struct offers){0});
	catalog_clear_touched(c);
	for (size_t i = 0; i < c->framework_ids.n; i++)
		epoch_retire(c->epoch, c->frameworks[i].name);
	for (size_t i = 0; i < c->services->n_vips; i++)
		epoch_retire(c->epoch, c->services->vips[i].backends);
	epoch_free(c->epoch);
	vip_table_free(c->services);
	vip_table_free(c->last);
	vip_table_free(c->remarks);
	arena_free(c->framework_ids.arena);
	strset_done(&c->framework_ids);
	free(c->frameworks);
	free(c->touched);
	free(c->contested);
	free(c);
	return NULL;
}
