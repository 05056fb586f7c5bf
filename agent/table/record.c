/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/record.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/bytes.h"
#include "agent/base/epoch.h"
#include "agent/base/util.h"

enum { CLASS_AGENT = 1, CLASS_VIP = 2, CLASS_MASTER = 3, CLASS_OWNER = 4, CLASS_POOL = 5 };
enum { PART_NAME = 0, PART_BACKEND = 1 };
enum {
	FLAG_REASON = 3,
	FLAG_LOCAL = 4,
	FLAG_AGENT = 8,
	FLAG_REFUSED = 16,
	FLAG_UNREACHABLE = 32,
	FLAG_OPTIONS = 64,
	FLAG_MARATHON = 128,
};

/* ---- writing ---- */

static void put_address(struct writer *w, const struct ip_addr *a)
{
	put_bytes(w, a->bytes, ip_addr_len(a->family));
}

static void put_family(struct writer *w, const struct ip_addr *a)
{
	put_u8(w, a->family == AF_INET6 ? 6 : 4);
}

static void put_text_up_to(struct writer *w, const char *text, size_t max)
{
	size_t n = strnlen(text, max);

	put_u16(w, (uint16_t)n);
	put_bytes(w, text, n);
}

static void put_text(struct writer *w, const char *text)
{
	put_text_up_to(w, text, RECORD_TEXT_MAX);
}

static void put_vip(struct writer *w, const struct vip *vip, uint8_t part)
{
	put_u8(w, CLASS_VIP);
	put_u8(w, vip->key.protocol);
	put_family(w, &vip->key.address);
	put_address(w, &vip->key.address);
	put_u16(w, vip->key.port);
	put_u8(w, part);
}

static bool is_local(const struct vip_backend *b)
{
	return !ip_addr_equal(&b->address, &b->local_address) || b->port != b->local_port;
}

static void put_backend_value(struct writer *w, const struct vip_backend *b)
{
	bool agent = !ip_addr_equal(&b->agent, &b->address);
	char options[OPTIONS_TEXT_MAX];

	put_u8(w, (uint8_t)(b->weight_reason | (is_local(b) ? FLAG_LOCAL : 0) |
			    (agent ? FLAG_AGENT : 0) | (b->refused ? FLAG_REFUSED : 0) |
			    (b->kept >= KEPT_UNREACHABLE ? FLAG_UNREACHABLE : 0) |
			    (b->options ? FLAG_OPTIONS : 0) | (b->by_marathon ? FLAG_MARATHON : 0)));
	if (is_local(b)) {
		put_address(w, &b->local_address);
		put_u16(w, b->local_port);
	}
	if (agent) {
		put_family(w, &b->agent);
		put_address(w, &b->agent);
	}
	put_text(w, b->task);
	put_text(w, b->framework);
	put_text(w, b->framework_id);
	if (b->refused)
		put_u8(w, b->refused);
	if (b->options)
		put_text(w, options_format(b->options, options));
}

/* ---- walking a table ---- */

void record_walk_init(struct record_walk *w, const struct vip_table *table)
{
	w->table = table;
	w->vips = table->vips;
	w->n_vips = table->n_vips;
	w->agent = w->vip = w->backend = w->master = w->owner = w->n = 0;
	w->named = w->pools = false;
}

/* Begins a record, whose key follows. */
static struct writer begin(struct record_walk *walk)
{
	struct writer w = writer_init(walk->bytes, sizeof(walk->bytes));

	put_u8(&w, 0);
	return w;
}

/* What was written since is the key. */
static void end_key(struct writer *w)
{
	w->bytes[0] = (uint8_t)(w->n - 1);
}

static bool walk_address(struct record_walk *walk, uint8_t class, const struct ip_addr *a)
{
	const char *zone = class == CLASS_AGENT ? zones_find(&walk->table->zones, a) : NULL;
	struct writer w = begin(walk);

	put_u8(&w, class);
	put_family(&w, a);
	put_address(&w, a);
	end_key(&w);
	if (zone)
		put_text(&w, zone);
	walk->n = w.n;
	return true;
}

static bool walk_name(struct record_walk *walk, const struct vip *vip)
{
	struct writer w = begin(walk);

	put_vip(&w, vip, PART_NAME);
	end_key(&w);
	put_text(&w, vip->name);
	if (vip->wish)
		put_text_up_to(&w, vip->wish, RECORD_WISH_MAX);
	walk->n = w.n;
	return true;
}

static bool walk_backend(struct record_walk *walk, const struct vip *vip)
{
	struct writer w = begin(walk);
	const struct vip_backend *b = &vip->backends[walk->backend++];

	put_vip(&w, vip, PART_BACKEND);
	put_address(&w, &b->address);
	put_u16(&w, b->port);
	end_key(&w);
	put_backend_value(&w, b);
	walk->n = w.n;
	return true;
}

static bool walk_owner(struct record_walk *walk, const struct vip_owner *o)
{
	struct writer w = begin(walk);

	put_u8(&w, CLASS_OWNER);
	put_family(&w, &o->address);
	put_address(&w, &o->address);
	end_key(&w);
	put_u64(&w, o->left);
	put_text(&w, o->name ? o->name : "");
	put_text(&w, o->framework);
	put_text(&w, o->framework_id);
	if (o->wish)
		put_text_up_to(&w, o->wish, RECORD_WISH_MAX);
	walk->n = w.n;
	return true;
}

static bool walk_table(struct record_walk *w)
{
	const struct vip_table *t = w->table;

	if (w->agent < t->n_agents)
		return walk_address(w, CLASS_AGENT, &t->agents[w->agent++]);
	while (w->vip < w->n_vips) {
		const struct vip *vip = &w->vips[w->vip];

		if (vip->name && !w->named && w->backend < vip->n_backends) {
			w->named = true;
			return walk_name(w, vip);
		}
		if (w->backend < vip->n_backends)
			return walk_backend(w, vip);
		w->vip++;
		w->backend = 0;
		w->named = false;
	}
	if (w->master < t->n_masters)
		return walk_address(w, CLASS_MASTER, &t->masters[w->master++]);
	return w->owner < t->n_left && walk_owner(w, &t->left[w->owner++]);
}

/* Puts the class before the key. */
static void mark_as_pool(struct record_walk *w)
{
	memmove(w->bytes + 2, w->bytes + 1, w->n - 1);
	w->bytes[0]++;
	w->bytes[1] = CLASS_POOL;
	w->n++;
}

bool record_walk_next(struct record_walk *w)
{
	if (!w->pools && walk_table(w))
		return true;
	if (!w->pools) {
		if (!w->table->pools)
			return false;
		record_walk_init(w, w->table->pools);
		w->pools = true;
	}
	if (!walk_table(w))
		return false;
	mark_as_pool(w);
	return true;
}

/* ---- reading ---- */

struct text {
	const uint8_t *bytes;
	size_t n;
};

/* A record taken apart. */
struct parsed {
	uint8_t class, part;
	struct ip_addr node; /* CLASS_AGENT, CLASS_MASTER; CLASS_OWNER: what it has */
	uint64_t left;
	struct service_key key;
	struct text name, wish, zone, options;
	struct vip_backend backend; /* without its texts */
	struct text task, framework, framework_id;
};

static struct ip_addr get_address(struct reader *r, uint8_t family)
{
	struct ip_addr a = {.family = family};
	const uint8_t *p = get_bytes(r, ip_addr_len(family));

	if (p)
		memcpy(a.bytes, p, ip_addr_len(family));
	return a;
}

static uint8_t get_family(struct reader *r)
{
	uint8_t family = get_u8(r);

	if (family != 4 && family != 6)
		r->bad = true;
	return family == 6 ? AF_INET6 : AF_INET;
}

static struct text get_text_up_to(struct reader *r, size_t max)
{
	struct text t = {.n = get_u16(r)};

	t.bytes = get_bytes(r, t.n);
	if (t.n > max || (t.n && t.bytes && memchr(t.bytes, 0, t.n)))
		r->bad = true;
	return t;
}

static struct text get_text(struct reader *r)
{
	return get_text_up_to(r, RECORD_TEXT_MAX);
}

/* Reads an optional text at the end of a record. The record is sound even if this text is not. */
static struct text get_later_text(const struct reader *r)
{
	struct reader copy = *r;
	struct text t = get_text(&copy);

	return copy.bad ? (struct text){0} : t;
}

static void get_backend_value(struct reader *r, struct parsed *p)
{
	struct vip_backend *b = &p->backend;
	uint8_t flags = get_u8(r);

	b->weight_reason = (enum weight_reason)(flags & FLAG_REASON);
	b->weight = b->weight_reason == WEIGHT_HEALTHY;
	b->by_marathon = flags & FLAG_MARATHON;
	b->kept = flags & FLAG_UNREACHABLE ? KEPT_UNREACHABLE : KEPT_NOT;
	b->local_address = b->agent = b->address;
	b->local_port = b->port;
	if (flags & FLAG_LOCAL) {
		b->local_address = get_address(r, b->address.family);
		b->local_port = get_u16(r);
	}
	if (flags & FLAG_AGENT)
		b->agent = get_address(r, get_family(r));
	p->task = get_text(r);
	p->framework = get_text(r);
	p->framework_id = get_text(r);
	if (flags & FLAG_REFUSED)
		b->refused = get_u8(r);
	if (b->refused >= _REFUSAL_N) /* a reason of later versions */
		b->refused = REFUSAL_OTHER_FRAMEWORK;
	if (flags & FLAG_OPTIONS)
		p->options = get_later_text(r);
}

static void get_key(struct reader *r, struct parsed *p)
{
	p->class = get_u8(r);
	if (p->class == CLASS_AGENT || p->class == CLASS_MASTER || p->class == CLASS_OWNER) {
		p->node = get_address(r, get_family(r));
		return;
	}
	p->key.protocol = get_u8(r);
	p->key.address = get_address(r, get_family(r));
	p->key.port = get_u16(r);
	p->part = get_u8(r);
	if (p->class != CLASS_VIP || p->part > PART_BACKEND || p->key.port == 0 ||
		(p->key.protocol != IPPROTO_TCP && p->key.protocol != IPPROTO_UDP))
		r->bad = true;
	if (p->part != PART_BACKEND)
		return;
	p->backend.address = get_address(r, p->key.address.family);
	p->backend.port = get_u16(r);
}

/* False if it is of a kind that this version does not know. */
static bool parse(const uint8_t *bytes, size_t n, struct parsed *p)
{
	struct reader key = reader_init(bytes + 1, bytes[0]);
	struct reader value = reader_init(bytes + 1 + bytes[0], n - 1 - bytes[0]);

	get_key(&key, p);
	if (!reader_is_done(&key))
		return false;
	if (p->class == CLASS_VIP && p->part == PART_NAME) {
		p->name = get_text(&value);
		value.bad |= p->name.n == 0;
		if (reader_left(&value))
			p->wish = get_text_up_to(&value, RECORD_WISH_MAX);
	} else if (p->class == CLASS_VIP) {
		get_backend_value(&value, p);
	} else if (p->class == CLASS_AGENT) {
		p->zone = get_later_text(&value);
	} else if (p->class == CLASS_OWNER) {
		p->left = get_u64(&value);
		p->name = get_text(&value);
		p->framework = get_text(&value);
		p->framework_id = get_text(&value);
		if (reader_left(&value))
			p->wish = get_text_up_to(&value, RECORD_WISH_MAX);
	}
	return !value.bad;
}

bool record_check(const uint8_t *bytes, size_t n)
{
	return n > 1 && n <= RECORD_MAX && bytes[0] > 0 && bytes[0] < n;
}

int record_cmp(const uint8_t *a, const uint8_t *b)
{
	int r = memcmp(a + 1, b + 1, a[0] < b[0] ? a[0] : b[0]);

	return r ? r : a[0] - b[0];
}

/* ---- making a table ---- */

struct records {
	const struct record *const *list;
	size_t n;
	size_t at, vips_end; /* those between are of VIPs, and not yet compared */
};

/* Each VIP of a table is a block of an epoch, which begins with its backends. */
struct table_maker {
	bool no_ipv6;
	struct epoch *epoch; /* of the next table */
	struct vip_table *last, *table;
	struct records old, fresh; /* of these two */
	size_t n_read, end;        /* the fresh ones between are read next */
	struct arena *arena;       /* the table's */
	size_t n_changed;
	struct vip *changed;   /* sorted; one without backends has gone */
	struct vip vip;        /* that is being read; port 0: none */
	struct arena *scratch; /* for that one */
	/* The last of them, as many in a row are the same. */
	const char *framework, *framework_id, *zone;
};

/* The text, or `last` if that says the same. */
static const char *keep_text(struct arena *arena, const struct text *t, const char *last)
{
	if (last && strlen(last) == t->n && memcmp(last, t->bytes, t->n) == 0)
		return last;
	return arena_strndup(arena, (const char *)t->bytes, t->n);
}

static void add_backend(struct table_maker *m, const struct parsed *p)
{
	struct vip_backend *b = &m->vip.backends[m->vip.n_backends++];
	const struct vip_backend *before = b > m->vip.backends ? b - 1 : &p->backend;

	*b = p->backend;
	m->table->n_kept[KEPT_UNREACHABLE] += b->kept != KEPT_NOT;
	b->task = keep_text(m->scratch, &p->task, NULL);
	b->framework = keep_text(m->scratch, &p->framework, before->framework);
	b->framework_id = keep_text(m->scratch, &p->framework_id, before->framework_id);
	if (p->options.n) {
		struct backend_options o =
			options_parse((const char *)p->options.bytes, p->options.n);

		b->options = options_keep(m->scratch, &o);
	}
}

static void add_agent(struct table_maker *m, const struct parsed *p)
{
	struct vip_table *t = m->table;

	t->agents[t->n_agents++] = p->node;
	if (p->zone.n) {
		m->zone = keep_text(m->arena, &p->zone, m->zone);
		t->zones.list[t->zones.n++] = (struct node_zone){p->node, m->zone};
	}
}

/* NULL if there is none. */
static const char *keep_wish(struct arena *arena, const struct parsed *p)
{
	return p->wish.n ? arena_strndup(arena, (const char *)p->wish.bytes, p->wish.n) : NULL;
}

static void add_owner(struct table_maker *m, const struct parsed *p)
{
	struct vip_table *t = m->table;
	const char *name = arena_strndup(m->arena, (const char *)p->name.bytes, p->name.n);

	t->left[t->n_left++] = (struct vip_owner){
		.address = p->node,
		.name = *name ? name : NULL,
		.framework = m->framework = keep_text(m->arena, &p->framework, m->framework),
		.framework_id = m->framework_id =
			keep_text(m->arena, &p->framework_id, m->framework_id),
		.left = p->left,
		.wish = keep_wish(m->arena, p),
	};
}

static void add_record(struct table_maker *m, const struct record *record)
{
	struct parsed p = {0};

	if (!parse(record->bytes, record->n, &p))
		return;
	if (p.class == CLASS_AGENT) {
		add_agent(m, &p);
		return;
	}
	if (p.class == CLASS_MASTER) {
		m->table->masters[m->table->n_masters++] = p.node;
		return;
	}
	if (p.class == CLASS_OWNER) {
		add_owner(m, &p);
		return;
	}
	if (m->no_ipv6 && p.key.address.family == AF_INET6)
		return;
	if (p.part == PART_BACKEND) {
		add_backend(m, &p);
		return;
	}
	m->vip.name = keep_text(m->scratch, &p.name, NULL);
	m->vip.wish = keep_wish(m->scratch, &p);
}

/* Without a block it only counts the bytes. */
struct packer {
	char *block;
	size_t n;
};

static void *pack(struct packer *p, const void *bytes, size_t n)
{
	if (!bytes)
		return NULL;
	p->n += n;
	return p->block ? memcpy(p->block + p->n - n, bytes, n) : NULL;
}

static const char *pack_text(struct packer *p, const char *text)
{
	return text ? pack(p, text, strlen(text) + 1) : NULL;
}

/* Texts come last, because the rest must be aligned. The options of a record have none. */
static struct vip pack_vip(struct packer *p, struct vip vip)
{
	const struct vip_backend *from = vip.backends;
	const char *framework = NULL, *framework_id = NULL;
	struct vip_backend unused;

	vip.backends = pack(p, from, vip.n_backends * sizeof(*from));
	for (size_t i = 0; i < vip.n_backends; i++) {
		struct vip_backend *to = vip.backends ? &vip.backends[i] : &unused;

		to->options = pack(p, from[i].options, sizeof(*to->options));
	}
	for (size_t i = 0; i < vip.n_backends; i++) {
		struct vip_backend *to = vip.backends ? &vip.backends[i] : &unused;

		if (i == 0 || from[i].framework != from[i - 1].framework)
			framework = pack_text(p, from[i].framework);
		if (i == 0 || from[i].framework_id != from[i - 1].framework_id)
			framework_id = pack_text(p, from[i].framework_id);
		to->framework = framework;
		to->framework_id = framework_id;
		to->task = pack_text(p, from[i].task);
	}
	vip.name = pack_text(p, vip.name);
	vip.wish = pack_text(p, vip.wish);
	return vip;
}

static void end_vip(struct table_maker *m)
{
	struct packer size = {0};

	if (m->vip.n_backends) {
		(void)pack_vip(&size, m->vip);
		m->vip = pack_vip(&(struct packer){epoch_alloc(m->epoch, size.n)}, m->vip);
	}
	*ARRAY_ADD(m->changed, m->n_changed) = m->vip;
	m->vip = (struct vip){0};
	arena_reset(m->scratch);
}

static int cmp_key(const void *record, const void *key)
{
	return record_cmp((*(const struct record *const *)record)->bytes, key);
}

/* Where the records of this part of a VIP begin. */
static size_t find_part(const struct records *r, const struct vip *vip, uint8_t part)
{
	uint8_t key[RECORD_KEY_MAX];
	struct writer w = writer_init(key, sizeof(key));

	put_u8(&w, 0);
	put_vip(&w, vip, part);
	end_key(&w);
	return array_lower_bound(r->list, r->n, sizeof(const struct record *), key, cmp_key);
}

static void begin_vip(struct table_maker *m, const struct service_key *key)
{
	m->vip.key = *key;
	m->n_read = find_part(&m->fresh, &m->vip, PART_NAME);
	m->end = m->fresh.at = find_part(&m->fresh, &m->vip, PART_BACKEND + 1);
	m->old.at = find_part(&m->old, &m->vip, PART_BACKEND + 1);
	m->vip.backends =
		arena_reserve(m->scratch, m->end - m->n_read, sizeof(*m->vip.backends));
}

/* The next record of a VIP that the two sets do not share; NULL: none. */
static const struct record *next_unshared(struct records *a, struct records *b)
{
	size_t i = a->at, k = b->at;

	for (; i < a->vips_end && k < b->vips_end && a->list[i] == b->list[k]; i++)
		k++;
	a->at = i;
	b->at = k;
	if (i < a->vips_end && (k == b->vips_end || cmp_key(&a->list[i], b->list[k]->bytes) < 0))
		return a->list[a->at++];
	return k < b->vips_end ? b->list[b->at++] : NULL;
}

/* Chooses what is read next: a VIP that has changed, or at last all that follows the VIPs. False: all is read. */
static bool choose_records(struct table_maker *m)
{
	const struct record *r = next_unshared(&m->old, &m->fresh);
	struct parsed p = {0};

	if (m->vip.key.port)
		end_vip(m);
	if (r && parse(r->bytes, r->n, &p))
		begin_vip(m, &p.key);
	if (!r && m->end < m->fresh.n) {
		m->n_read = m->fresh.vips_end;
		m->end = m->fresh.n;
	}
	return r || m->n_read < m->end;
}

/* The table gets the changed VIPs, and all others of the last one. */
static void replace_vips(struct table_maker *m)
{
	const struct vip_table *last = m->last;
	struct vip_table *t = m->table;
	size_t at = 0;

	t->vips = arena_reserve(t->arena, last->n_vips + m->n_changed, sizeof(*t->vips));
	for (size_t i = 0; i < m->n_changed; i++) {
		const struct vip *vip = &m->changed[i];
		size_t next = array_lower_bound(
			last->vips, last->n_vips, sizeof(*vip), &vip->key, array_cmp_service);

		while (at < next)
			t->vips[t->n_vips++] = last->vips[at++];
		if (at < last->n_vips && service_key_equal(&last->vips[at].key, &vip->key)) {
			const struct vip *old = &last->vips[at++];

			for (size_t k = 0; k < old->n_backends; k++)
				t->n_kept[KEPT_UNREACHABLE] -= old->backends[k].kept != KEPT_NOT;
			epoch_retire(m->epoch, old->backends);
		}
		if (vip->n_backends)
			t->vips[t->n_vips++] = *vip;
	}
	while (at < last->n_vips)
		t->vips[t->n_vips++] = last->vips[at++];
	m->n_changed = 0;
}

static int cmp_class(const void *record, const void *class)
{
	return (*(const struct record *const *)record)->bytes[1] - *(const int *)class;
}

/* Where the records of a class begin. */
static size_t find_class(const struct record *const *records, size_t n, int class)
{
	return array_lower_bound(records, n, sizeof(const struct record *), &class, cmp_class);
}

static size_t count_class(const struct record *const *records, size_t n, int class)
{
	return find_class(records, n, class + 1) - find_class(records, n, class);
}

/* The records of pools without what mark_as_pool() has added, as a table; NULL: there are none. */
static struct vip_table *read_pools(const struct record *const *records, size_t n, bool no_ipv6)
{
	size_t n_pools = count_class(records, n, CLASS_POOL), k = 0;
	struct vip_table *t;
	struct record **list;

	if (!n_pools)
		return NULL;
	list = xcalloc(n_pools, sizeof(struct record *));
	for (size_t i = find_class(records, n, CLASS_POOL); i < n; i++) {
		const struct record *r = records[i];

		if (r->bytes[1] != CLASS_POOL || r->bytes[0] < 2)
			continue;
		list[k] = xcalloc(1, sizeof(*r) + r->n);
		list[k]->n = r->n - 1;
		list[k]->bytes[0] = r->bytes[0] - 1;
		memcpy(list[k]->bytes + 1, r->bytes + 2, r->n - 2U);
		k++; /* Not in the call: GCC 16 evaluates list[k] twice for counted_by. */
	}
	t = records_to_table((const struct record *const *)list, k, no_ipv6);
	for (size_t i = 0; i < k; i++)
		free(list[i]);
	free(list);
	return t;
}

struct table_maker *table_maker_new(bool no_ipv6)
{
	struct table_maker *m = xcalloc(1, sizeof(*m));

	m->no_ipv6 = no_ipv6;
	m->epoch = epoch_new(NULL);
	m->last = xcalloc(1, sizeof(*m->last));
	m->scratch = arena_new();
	return m;
}

void table_maker_begin(struct table_maker *m, const struct record *const *records, size_t n)
{
	struct vip_table *t = xcalloc(1, sizeof(*t));
	size_t n_agents = count_class(records, n, CLASS_AGENT);
	size_t n_masters = count_class(records, n, CLASS_MASTER);
	size_t n_owners = count_class(records, n, CLASS_OWNER);

	m->old = m->fresh;
	m->old.at = find_class(m->old.list, m->old.n, CLASS_VIP);
	m->n_read = 0;
	m->end = find_class(records, n, CLASS_VIP);
	m->fresh = (struct records){records, n, m->end, find_class(records, n, CLASS_VIP + 1)};
	m->framework = m->framework_id = m->zone = NULL;
	m->table = t;
	t->arena = m->arena = arena_new();
	t->n_kept[KEPT_UNREACHABLE] = m->last->n_kept[KEPT_UNREACHABLE];
	t->agents = arena_array(m->arena, n_agents, sizeof(*t->agents));
	t->zones.list = arena_array(m->arena, n_agents, sizeof(*t->zones.list));
	t->masters = arena_array(m->arena, n_masters, sizeof(*t->masters));
	t->left = arena_array(m->arena, n_owners, sizeof(*t->left));
}

static struct vip_table *end_table(struct table_maker *m)
{
	replace_vips(m);
	m->table->pools = read_pools(m->fresh.list, m->fresh.n, m->no_ipv6);
	m->table->epoch = m->epoch;
	m->epoch = epoch_new(m->epoch);
	vip_table_free(m->last);
	m->last = STEAL(m->table);
	return vip_table_share(m->last);
}

struct vip_table *table_maker_read(struct table_maker *m, size_t max)
{
	for (size_t i = 0; i < max; i++) {
		if (m->n_read == m->end && !choose_records(m))
			return end_table(m);
		if (m->n_read < m->end)
			add_record(m, m->fresh.list[m->n_read++]);
	}
	return NULL;
}

struct table_maker *table_maker_free(struct table_maker *m)
{
	if (!m)
		return NULL;
	for (size_t i = 0; i < m->n_changed; i++)
		if (m->changed[i].n_backends)
			epoch_retire(m->epoch, m->changed[i].backends);
	for (size_t i = 0; i < m->last->n_vips; i++)
		epoch_retire(m->epoch, m->last->vips[i].backends);
	epoch_free(m->epoch);
	vip_table_free(m->last);
	vip_table_free(m->table);
	arena_free(m->scratch);
	free(m->changed);
	free(m);
	return NULL;
}

struct vip_table *records_to_table(const struct record *const *records, size_t n, bool no_ipv6)
{
	struct table_maker *m = table_maker_new(no_ipv6);
	struct vip_table *t;

	table_maker_begin(m, records, n);
	t = table_maker_read(m, SIZE_MAX);
	table_maker_free(m);
	return t;
}
