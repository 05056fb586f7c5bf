/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/record.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/bytes.h"
#include "agent/base/util.h"

enum { CLASS_AGENT = 1, CLASS_VIP = 2, CLASS_MASTER = 3, CLASS_OWNER = 4, CLASS_POOL = 5 };
enum { PART_NAME = 0, PART_BACKEND = 1 };
enum {
	FLAG_REASON = 3,
	FLAG_LOCAL = 4,
	FLAG_AGENT = 8,
	FLAG_REFUSED = 16,
	FLAG_UNREACHABLE = 32,
	FLAG_OPTIONS = 64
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
			    (b->options ? FLAG_OPTIONS : 0)));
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

/* A node of version 0.1.0 would take a tenant's service for the operator's. */
static bool is_hidden(const struct vip_backend *b)
{
	return options_hide_backend(b->options) || notes_or_none(b->notes)->origin;
}

static bool walk_table(struct record_walk *w)
{
	const struct vip_table *t = w->table;

	if (w->agent < t->n_agents)
		return walk_address(w, CLASS_AGENT, &t->agents[w->agent++]);
	while (w->vip < w->n_vips) {
		const struct vip *vip = &w->vips[w->vip];

		while (w->backend < vip->n_backends &&
			is_hidden(&vip->backends[w->backend]))
			w->backend++;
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

/* A field that version 0.1.0 does not read. A record is no worse without it, so all versions agree on which are sound. */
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

struct table_maker {
	const struct record *const *records;
	size_t n_records, n_read;
	struct vip_table *table;
	struct arena *arena;
	struct vip *vips;             /* the table's, until it has all */
	struct vip_backend *backends; /* room for all */
	size_t n_backends;
	bool no_ipv6;
	/* The last of them, as many in a row are the same. */
	const char *framework, *framework_id, *zone;
	const char *name, *wish; /* of `named`, whose backends are to come */
	struct service_key named;
};

/* The text, or `last` if that says the same. */
static const char *keep_text(struct table_maker *m, const struct text *t, const char *last)
{
	if (last && strlen(last) == t->n && memcmp(last, t->bytes, t->n) == 0)
		return last;
	return arena_strndup(m->arena, (const char *)t->bytes, t->n);
}

static void add_backend(struct table_maker *m, const struct parsed *p)
{
	struct vip_table *t = m->table;
	struct vip *vip = t->n_vips ? &m->vips[t->n_vips - 1] : NULL;
	struct vip_backend *b = &m->backends[m->n_backends++];

	if (!vip || !service_key_equal(&vip->key, &p->key)) {
		vip = ARRAY_ADD(m->vips, t->n_vips);
		*vip = (struct vip){.key = p->key, .backends = b};
		if (m->name && service_key_equal(&m->named, &p->key)) {
			vip->name = m->name;
			vip->wish = m->wish;
		}
	}
	vip->n_backends++;
	*b = p->backend;
	t->n_kept[KEPT_UNREACHABLE] += b->kept != KEPT_NOT;
	b->task = arena_strndup(m->arena, (const char *)p->task.bytes, p->task.n);
	b->framework = m->framework = keep_text(m, &p->framework, m->framework);
	b->framework_id = m->framework_id = keep_text(m, &p->framework_id, m->framework_id);
	if (p->options.n) {
		struct backend_options o =
			options_parse((const char *)p->options.bytes, p->options.n);

		b->options = options_keep(m->arena, &o);
	}
}

static void add_agent(struct table_maker *m, const struct parsed *p)
{
	struct vip_table *t = m->table;

	t->agents[t->n_agents++] = p->node;
	if (p->zone.n) {
		m->zone = keep_text(m, &p->zone, m->zone);
		t->zones.list[t->zones.n++] = (struct node_zone){p->node, m->zone};
	}
}

/* NULL if there is none. */
static const char *keep_wish(struct table_maker *m, const struct parsed *p)
{
	return p->wish.n ? arena_strndup(m->arena, (const char *)p->wish.bytes, p->wish.n) : NULL;
}

static void add_owner(struct table_maker *m, const struct parsed *p)
{
	struct vip_table *t = m->table;
	const char *name = arena_strndup(m->arena, (const char *)p->name.bytes, p->name.n);

	t->left[t->n_left++] = (struct vip_owner){
		.address = p->node,
		.name = *name ? name : NULL,
		.framework = m->framework = keep_text(m, &p->framework, m->framework),
		.framework_id = m->framework_id = keep_text(m, &p->framework_id, m->framework_id),
		.left = p->left,
		.wish = keep_wish(m, p),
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
	m->name = arena_strndup(m->arena, (const char *)p.name.bytes, p.name.n);
	m->wish = keep_wish(m, &p);
	m->named = p.key;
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
		memcpy(list[k++]->bytes + 1, r->bytes + 2, r->n - 2U);
	}
	t = records_to_table((const struct record *const *)list, k, no_ipv6);
	for (size_t i = 0; i < k; i++)
		free(list[i]);
	free(list);
	return t;
}

struct table_maker *table_maker_new(const struct record *const *records, size_t n, bool no_ipv6)
{
	struct table_maker *m = xcalloc(1, sizeof(*m));
	struct vip_table *t = xcalloc(1, sizeof(*t));
	size_t n_agents = count_class(records, n, CLASS_AGENT);
	size_t n_masters = count_class(records, n, CLASS_MASTER);
	size_t n_backends = count_class(records, n, CLASS_VIP); /* and names */
	size_t n_owners = count_class(records, n, CLASS_OWNER);

	*m = (struct table_maker){.records = records,
		.n_records = n,
		.table = t,
		.arena = arena_new(),
		.no_ipv6 = no_ipv6};
	t->arena = m->arena;
	t->agents = arena_alloc(m->arena, n_agents * sizeof(*t->agents));
	t->zones.list = arena_alloc(m->arena, n_agents * sizeof(*t->zones.list));
	t->masters = arena_alloc(m->arena, n_masters * sizeof(*t->masters));
	t->left = arena_alloc(m->arena, n_owners * sizeof(*t->left));
	m->backends = arena_alloc(m->arena, n_backends * sizeof(*m->backends));
	return m;
}

struct vip_table *table_maker_read(struct table_maker *m, size_t max)
{
	struct vip_table *t = m->table;

	for (size_t i = 0; i < max && m->n_read < m->n_records; i++)
		add_record(m, m->records[m->n_read++]);
	if (m->n_read < m->n_records)
		return NULL;
	t->vips = arena_copy(m->arena, m->vips, t->n_vips * sizeof(*t->vips));
	t->pools = read_pools(m->records, m->n_records, m->no_ipv6);
	return STEAL(m->table);
}

struct table_maker *table_maker_free(struct table_maker *m)
{
	if (!m)
		return NULL;
	vip_table_free(m->table);
	free(m->vips);
	free(m);
	return NULL;
}

struct vip_table *records_to_table(const struct record *const *records, size_t n, bool no_ipv6)
{
	struct table_maker *m = table_maker_new(records, n, no_ipv6);
	struct vip_table *t = table_maker_read(m, n);

	table_maker_free(m);
	return t;
}
