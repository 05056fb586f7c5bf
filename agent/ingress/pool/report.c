/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/report.h"

#include <inttypes.h>
#include <time.h>

#include "agent/base/items.h"
#include "agent/base/prefix.h"
#include "agent/base/util.h"
#include "agent/ingress/acme/certificate.h"
#include "agent/ingress/pool/copies.h"

static const char *const state_names[] = {[POOL_STATE_UNKNOWN] = "unknown",
	[POOL_STATE_STARTS] = "starts",
	[POOL_STATE_RUNS] = "runs",
	[POOL_STATE_LEAVES] = "leaves",
	[POOL_STATE_FAILED] = "failed"};

static const char *const uplink_names[] = {[UPLINK_UNPROVEN] = "unproven",
	[UPLINK_ANSWERS] = "answers",
	[UPLINK_SILENT] = "silent",
	[UPLINK_UNSTEADY] = "unsteady",
	[UPLINK_NO_CARRIER] = "no-carrier"};

static const char *const fault_keys[_POOL_FAULT_N] = {[POOL_FAULT_FAILING] = "failing",
	[POOL_FAULT_DOWN] = "down",
	[POOL_FAULT_UNCHECKED] = "unchecked",
	[POOL_FAULT_CLOSED] = "closed",
	[POOL_FAULT_INCOMPLETE] = "incomplete",
	[POOL_FAULT_ALL_DOWN] = "all_down",
	[POOL_FAULT_UNREACHED] = "unreached",
	[POOL_FAULT_UNFIT] = "unfit",
	[POOL_FAULT_EXPIRING] = "expiring"};

const char *const pool_address_names[POOL_N_ADDRESSES] = {"address", "address6"};

/* The JSON keys for the fields of struct address_report, for a pool's `address` and for its `address6`. */
static const struct address_keys {
	const char *holds, *since, *error;
} address_keys[POOL_N_ADDRESSES] = {
	{"holds", "holds_since", "address_error"},
	{"holds6", "holds6_since", "address6_error"},
};

static const struct {
	enum pool_state state;
	const char *rank;
} servings[] = {[SERVING_NOT] = {POOL_STATE_STARTS, ""},
	[SERVING_WHOLE] = {POOL_STATE_RUNS, ""},
	[SERVING_PARTLY] = {POOL_STATE_FAILED, "lacks-port"},
	[SERVING_HANGS] = {POOL_STATE_FAILED, "hangs"},
	[SERVING_FAILED] = {POOL_STATE_FAILED, ""}};

/* ---- reading ---- */

/* Returns how well a node serves a pool, given the "state" and "rank" in its report. An unknown rank, as a later
 * release may send, is ignored. */
static enum serving serving_of(enum pool_state state, const char *rank)
{
	for (enum serving s = SERVING_WHOLE; s <= SERVING_FAILED; s++)
		if (servings[s].state == state &&
			(!*servings[s].rank || strcmp(servings[s].rank, rank) == 0))
			return s;
	return SERVING_NOT;
}

/* Removes the member of an object if it is of another type. */
static void keep_type(json_object *o, const char *key, json_type type)
{
	json_object *value;

	if (json_object_object_get_ex(o, key, &value) && value && !json_object_is_type(value, type))
		json_object_object_del(o, key);
}

/* Removes the member `name` if it is neither an object nor null. From an object, removes all values of other types
 * than `type`. */
static void keep_map(json_object *parent, const char *name, json_type type)
{
	json_object *o;

	keep_type(parent, name, json_type_object);
	o = json_object_object_get(parent, name);
	if (!o)
		return;
	json_object_object_foreach(o, key, value)
	{
		if (!json_object_is_type(value, type))
			json_object_object_del(o, key);
	}
}

static void tidy_instance(json_object *instance)
{
	keep_type(instance, "state", json_type_string);
	keep_type(instance, "rank", json_type_string);
	keep_type(instance, "version", json_type_int);
	keep_type(instance, "next", json_type_int);
	keep_type(instance, "error", json_type_string);
	keep_type(instance, "certificates", json_type_string);
	keep_type(instance, "holds_mac", json_type_string);
	keep_type(instance, "holder_beyond", json_type_string);
	keep_type(instance, "certificate_errors", json_type_object);
	keep_type(instance, fault_keys[POOL_FAULT_FAILING], json_type_array);
	keep_map(instance, "ports", json_type_int);
	keep_map(instance, fault_keys[POOL_FAULT_CLOSED], json_type_string);
	keep_map(instance, fault_keys[POOL_FAULT_UNREACHED], json_type_string);
	keep_map(instance, fault_keys[POOL_FAULT_DOWN], json_type_string);
	keep_type(instance, "sites", json_type_object);
	keep_type(instance, "clients_since", json_type_int);
	keep_map(instance, "copies", json_type_string);
	keep_map(instance, fault_keys[POOL_FAULT_UNFIT], json_type_string);
	keep_map(instance, fault_keys[POOL_FAULT_UNCHECKED], json_type_string);
	for (size_t i = 0; i < ARRAY_SIZE(address_keys); i++) {
		keep_type(instance, address_keys[i].holds, json_type_string);
		keep_type(instance, address_keys[i].since, json_type_int);
		keep_type(instance, address_keys[i].error, json_type_string);
	}
}

static void tidy(json_object *report)
{
	json_object *pools;

	keep_type(report, "role", json_type_string);
	keep_type(report, "address", json_type_string);
	keep_type(report, "external", json_type_string);
	keep_type(report, "networks", json_type_array);
	keep_map(report, "uplinks", json_type_string);
	keep_map(report, "pools", json_type_object);
	pools = json_object_object_get(report, "pools");
	if (!pools)
		return;
	json_object_object_foreach(pools, name, instance)
	{
		(void)name;
		tidy_instance(instance);
	}
}

/* Returns a member of an object, or NULL if the member is missing or has another type. */
static json_object *read_member(json_object *o, const char *key, json_type type)
{
	json_object *value = json_object_object_get(o, key);

	return json_object_is_type(value, type) ? value : NULL;
}

static json_object *read_map(json_object *o, const char *key)
{
	return read_member(o, key, json_type_object);
}

static const char *read_text(json_object *o, const char *key)
{
	return json_object_get_string(read_member(o, key, json_type_string));
}

static bool read_flag(json_object *o, const char *key)
{
	return json_object_get_boolean(read_member(o, key, json_type_boolean));
}

struct site_certificate site_certificate_read(json_object *json)
{
	return (struct site_certificate){.issuer = read_text(json, "issuer"),
		.expires = json_object_get_int64(read_member(json, "expires", json_type_int)),
		.sha256 = read_text(json, "sha256"),
		.redirects = read_flag(json, "redirects"),
		.file_fits = read_flag(json, "file_fits")};
}

struct server_errors server_errors_read(json_object *json)
{
	return (struct server_errors){text_at(json, "backend"), text_at(json, "server"),
		text_at(json, "host"),
		json_object_get_uint64(read_member(json, "errors", json_type_int)),
		json_object_get_uint64(read_member(json, "answers", json_type_int)),
		json_object_get_uint64(read_member(json, "of_backend", json_type_int)),
		read_flag(json, "fails_alone"), read_flag(json, "lowered")};
}

bool server_errors_are_many(const struct server_errors *e)
{
	return e->n_errors >= 10 && e->n_errors >= e->n_answers / 100;
}

static struct pool_faults read_faults(json_object *json)
{
	return (struct pool_faults){
		.failing = read_member(json, fault_keys[POOL_FAULT_FAILING], json_type_array),
		.down = read_map(json, fault_keys[POOL_FAULT_DOWN]),
		.unchecked = read_map(json, fault_keys[POOL_FAULT_UNCHECKED]),
		.closed = read_map(json, fault_keys[POOL_FAULT_CLOSED]),
		.incomplete = read_flag(json, fault_keys[POOL_FAULT_INCOMPLETE]),
		.all_down = read_flag(json, fault_keys[POOL_FAULT_ALL_DOWN]),
		.unreached = read_map(json, fault_keys[POOL_FAULT_UNREACHED]),
		.unfit = read_map(json, fault_keys[POOL_FAULT_UNFIT]),
		.expiring = read_map(json, fault_keys[POOL_FAULT_EXPIRING]),
	};
}

static struct address_report read_address(json_object *json, const struct address_keys *keys)
{
	struct address_report a = {
		.since = json_object_get_uint64(read_member(json, keys->since, json_type_int)),
		.error = read_text(json, keys->error)};

	(void)ip_addr_parse(str_or(read_text(json, keys->holds), ""), &a.holds);
	return a;
}

struct pool_report pool_report_read(json_object *json)
{
	json_object *next = read_member(json, "next", json_type_int);
	json_object *clients_since = read_member(json, "clients_since", json_type_int);
	struct pool_report p = {.json = json,
		.state_name = read_text(json, "state"),
		.version = (uint64_t)json_object_get_int64(
			read_member(json, "version", json_type_int)),
		.has_next = next != NULL,
		.next = json_object_get_uint64(next),
		.error = read_text(json, "error"),
		.ports = read_map(json, "ports"),
		.taken_stats_port =
			json_object_get_int(read_member(json, "taken_stats_port", json_type_int)),
		.offline = read_flag(json, "offline"),
		.copies = read_map(json, "copies"),
		.faults = read_faults(json),
		.sites = read_map(json, "sites"),
		.other_sites_valid = read_flag(json, "other_sites_valid"),
		.old_processes =
			json_object_get_uint64(read_member(json, "old_processes", json_type_int)),
		.no_authority = read_flag(json, "no_authority"),
		.certificates = read_text(json, "certificates"),
		.certificate_errors = read_map(json, "certificate_errors"),
		.holds_mac = read_text(json, "holds_mac"),
		.holder_beyond = read_text(json, "holder_beyond"),
		.refuses_others = read_flag(json, "refuses_others"),
		.no_carrier = read_flag(json, "no_carrier"),
		.no_gateway = read_flag(json, "no_gateway"),
		.only_errors = read_map(json, "only_errors"),
		.server_errors = read_member(json, "server_errors", json_type_array),
		.answer_times = read_member(json, "answer_times", json_type_object),
		.clients_since = json_object_get_uint64(clients_since)};

	for (size_t i = 0; i < POOL_N_ADDRESSES; i++)
		p.addresses[i] = read_address(json, &address_keys[i]);
	for (size_t i = 0; i < ARRAY_SIZE(state_names); i++)
		if (str_equal(p.state_name, state_names[i]))
			p.state = (enum pool_state)i;
	p.serving = serving_of(p.state, str_or(read_text(json, "rank"), ""));
	if (p.serving == SERVING_PARTLY)
		p.state = POOL_STATE_RUNS;
	if (p.state == POOL_STATE_LEAVES && p.error)
		p.serving = SERVING_FAILED;
	return p;
}

struct node_report report_read(uint64_t node, json_object *json)
{
	tidy(json);
	return (struct node_report){.node = node,
		.json = json,
		.role = str_or(read_text(json, "role"), ""),
		.address = str_or(read_text(json, "address"), ""),
		.external = str_or(read_text(json, "external"), ""),
		.own = read_member(json, "own", json_type_array),
		.ready = read_flag(json, "ready"),
		.drained = read_flag(json, "drained"),
		.networks = read_member(json, "networks", json_type_array),
		.uplinks = read_map(json, "uplinks"),
		.pools = read_map(json, "pools")};
}

void report_done(struct node_report *r)
{
	json_object_put(r->json);
	*r = (struct node_report){0};
}

/* ---- queries ---- */

struct pool_report report_pool(const struct node_report *r, const char *pool)
{
	json_object *json = r ? json_object_object_get(r->pools, pool) : NULL;

	return json ? pool_report_read(json) : (struct pool_report){.serving = SERVING_NOT};
}

bool report_is_near(const struct node_report *r, const struct ip_addr *address)
{
	struct prefix p;

	FOR_ITEMS (network, r->networks) {
		const char *text = json_object_get_string(network);

		if (text && prefix_parse(text, &p) == 0 && prefix_covers(&p, address))
			return true;
	}
	return false;
}

enum uplink_state report_uplink(const struct node_report *r, const struct ip_addr *address)
{
	char text[IP_ADDR_STRLEN];
	const char *name;

	if (!address->family)
		return UPLINK_UNPROVEN;
	name = read_text(r->uplinks, ip_addr_format(address, text));
	for (size_t i = 0; i < ARRAY_SIZE(uplink_names); i++)
		if (str_equal(name, uplink_names[i]))
			return (enum uplink_state)i;
	return UPLINK_UNPROVEN;
}

json_object *report_leaving(const struct node_report *r)
{
	json_object *names = json_object_new_array();

	if (!r->pools)
		return names;
	json_object_object_foreach(r->pools, name, pool)
	{
		if (pool_report_read(pool).state == POOL_STATE_LEAVES)
			json_object_array_add(names, json_object_new_string(name));
	}
	return names;
}

char *pool_report_outage(const struct pool_report *p, const char *node)
{
	if (!p->faults.down || p->state != POOL_STATE_RUNS)
		return NULL;
	json_object_object_foreach(p->faults.down, name, why)
	{
		return xasprintf("%s %s on %s: %s", *name == '/' ? "application" : "backend", name,
			node, json_object_get_string(why));
	}
	return NULL;
}

char *server_errors_say(const struct server_errors *e, const char *node)
{
	return xasprintf("%s (%s) gave 5xx for %" PRIu64 " of %" PRIu64
			 " requests to %s in the last 5 min, by HAProxy on %s%s",
		e->host, e->server, e->n_errors, e->n_answers, e->backend, node,
		e->is_lowered ? SERVER_ERRORS_LOWERED : "");
}

bool site_certificate_is_valid(const struct site_certificate *c)
{
	return c->expires > time(NULL) && !str_equal(c->issuer, CERTIFICATE_SELF_SIGNED);
}

/* Returns whether no host name with a certificate that is not valid can be missing from the report. */
static bool covers_all_sites(const struct pool_report *p)
{
	return p->sites &&
	       (p->other_sites_valid || json_object_object_length(p->sites) < REPORT_SITES_MAX);
}

bool pool_report_covers_site(const struct pool_report *p, const char *host)
{
	return covers_all_sites(p) || json_object_object_get_ex(p->sites, host, NULL);
}

const char *pool_faults_of_file(const struct pool_faults *faults, const char *file)
{
	if (!file || !faults->unfit)
		return NULL;
	json_object_object_foreach(faults->unfit, path, why)
	{
		if (str_ends_with(path, strchrnul(file, '/')))
			return json_object_get_string(why);
	}
	return NULL;
}

bool pool_report_file_fits(const struct pool_report *p, const char *host)
{
	return site_certificate_read(json_object_object_get(p->sites, host)).file_fits;
}

const char *pool_report_lack(const struct pool_report *p, const char *file)
{
	return file && copies_lack(p->copies, file) ? pool_faults_of_file(&p->faults, file) : NULL;
}

/* ---- collecting faults ---- */

/* The address of one field of a struct pool_faults. Exactly one pointer is set, according to the field's type. */
struct fault_field {
	json_object **list, **map;
	bool *flag;
};

static struct fault_field field_of(struct pool_faults *f, enum pool_fault kind)
{
	const struct fault_field fields[_POOL_FAULT_N] = {
		[POOL_FAULT_FAILING] = {.list = &f->failing},
		[POOL_FAULT_DOWN] = {.map = &f->down},
		[POOL_FAULT_UNCHECKED] = {.map = &f->unchecked},
		[POOL_FAULT_CLOSED] = {.map = &f->closed},
		[POOL_FAULT_INCOMPLETE] = {.flag = &f->incomplete},
		[POOL_FAULT_ALL_DOWN] = {.flag = &f->all_down},
		[POOL_FAULT_UNREACHED] = {.map = &f->unreached},
		[POOL_FAULT_UNFIT] = {.map = &f->unfit},
		[POOL_FAULT_EXPIRING] = {.map = &f->expiring},
	};

	return fields[kind];
}

static void record_order(struct pool_faults *f, enum pool_fault kind)
{
	for (size_t i = 0; i < f->n_order; i++)
		if (f->order[i] == kind)
			return;
	f->order[f->n_order++] = kind;
}

bool pool_faults_add(
	struct pool_faults *f, enum pool_fault kind, const char *name, const char *text, size_t max)
{
	const struct fault_field field = field_of(f, kind);

	record_order(f, kind);
	if (field.map) {
		if (!*field.map)
			*field.map = json_object_new_object();
		if ((size_t)json_object_object_length(*field.map) >= max)
			return false;
		json_object_object_add(*field.map, name, json_object_new_string(text));
	} else if (field.list) {
		if (!*field.list)
			*field.list = json_object_new_array();
		if (length_of(*field.list) >= max)
			return false;
		json_object_array_add(*field.list, json_object_new_string(name));
	} else {
		*field.flag = true;
	}
	return true;
}

void pool_faults_done(struct pool_faults *f)
{
	json_object_put(f->failing);
	json_object_put(f->down);
	json_object_put(f->unchecked);
	json_object_put(f->closed);
	json_object_put(f->unreached);
	json_object_put(f->unfit);
	json_object_put(f->expiring);
	*f = (struct pool_faults){0};
}

/* ---- writing ---- */

/* Adds a list or map to an object by reference, unless `value` is NULL. */
static void write_shared(json_object *to, const char *key, json_object *value)
{
	if (value)
		json_object_object_add(to, key, json_object_get(value));
}

static void write_text(json_object *to, const char *key, const char *text)
{
	if (text)
		json_object_object_add(to, key, json_object_new_string(text));
}

static void write_flag(json_object *to, const char *key, bool is_set)
{
	if (is_set)
		json_object_object_add(to, key, json_object_new_boolean(true));
}

json_object *site_certificate_write(const struct site_certificate *c)
{
	json_object *o = json_object_new_object();

	write_text(o, "issuer", c->issuer);
	json_object_object_add(o, "expires", json_object_new_int64(c->expires));
	write_text(o, "sha256", c->sha256);
	write_flag(o, "redirects", c->redirects);
	write_flag(o, "file_fits", c->file_fits);
	return o;
}

json_object *server_errors_write(const struct server_errors *e)
{
	json_object *o = json_object_new_object();

	write_text(o, "backend", e->backend);
	write_text(o, "server", e->server);
	write_text(o, "host", e->host);
	json_object_object_add(o, "errors", json_object_new_uint64(e->n_errors));
	json_object_object_add(o, "answers", json_object_new_uint64(e->n_answers));
	if (e->n_of_backend)
		json_object_object_add(o, "of_backend", json_object_new_uint64(e->n_of_backend));
	write_flag(o, "fails_alone", e->fails_alone);
	write_flag(o, "lowered", e->is_lowered);
	return o;
}

static void write_state(json_object *to, enum serving serving, bool leaves)
{
	enum pool_state state = leaves ? POOL_STATE_LEAVES : servings[serving].state;

	write_text(to, "state", state_names[state]);
	if (*servings[serving].rank)
		write_text(to, "rank", servings[serving].rank);
}

static void write_fault(json_object *to, struct pool_faults *f, enum pool_fault kind)
{
	const struct fault_field field = field_of(f, kind);

	if (field.map)
		write_shared(to, fault_keys[kind], *field.map);
	else if (field.list)
		write_shared(to, fault_keys[kind], *field.list);
	else
		write_flag(to, fault_keys[kind], *field.flag);
}

/* Writes the kinds of faults in the order in which they were found, and then any that `f.order` does not list. */
static void write_faults(json_object *to, struct pool_faults f)
{
	for (enum pool_fault kind = 0; kind < _POOL_FAULT_N; kind++)
		record_order(&f, kind);
	for (size_t i = 0; i < f.n_order; i++)
		write_fault(to, &f, f.order[i]);
}

static void write_address(
	json_object *to, const struct address_keys *keys, const struct address_report *a)
{
	char text[IP_ADDR_STRLEN];

	if (a->holds.family) {
		write_text(to, keys->holds, ip_addr_format(&a->holds, text));
		json_object_object_add(to, keys->since, json_object_new_uint64(a->since));
	}
	write_text(to, keys->error, a->error);
}

json_object *pool_report_write(const struct pool_report *p)
{
	json_object *o = json_object_new_object();

	write_state(o, p->serving, p->state == POOL_STATE_LEAVES);
	json_object_object_add(o, "version", json_object_new_int64((int64_t)p->version));
	if (p->has_next)
		json_object_object_add(o, "next", json_object_new_int64((int64_t)p->next));
	/* Unlike the other members, "error" and "ports" are sent as null if they have no value. */
	json_object_object_add(o, "error", p->error ? json_object_new_string(p->error) : NULL);
	json_object_object_add(o, "ports", json_object_get(p->ports));
	if (p->taken_stats_port)
		json_object_object_add(
			o, "taken_stats_port", json_object_new_int(p->taken_stats_port));
	write_flag(o, "offline", p->offline);
	write_shared(o, "copies", p->copies);
	write_faults(o, p->faults);
	write_shared(o, "sites", p->sites);
	write_flag(o, "other_sites_valid", p->other_sites_valid);
	if (p->old_processes)
		json_object_object_add(
			o, "old_processes", json_object_new_uint64(p->old_processes));
	write_flag(o, "no_authority", p->no_authority);
	write_text(o, "certificates", p->certificates);
	write_shared(o, "certificate_errors", p->certificate_errors);
	for (size_t i = 0; i < POOL_N_ADDRESSES; i++)
		write_address(o, &address_keys[i], &p->addresses[i]);
	write_text(o, "holds_mac", p->holds_mac);
	write_text(o, "holder_beyond", p->holder_beyond);
	write_flag(o, "refuses_others", p->refuses_others);
	write_flag(o, "no_carrier", p->no_carrier);
	write_flag(o, "no_gateway", p->no_gateway);
	write_shared(o, "only_errors", p->only_errors);
	write_shared(o, "server_errors", p->server_errors);
	write_shared(o, "answer_times", p->answer_times);
	write_text(o, address_keys[0].error, p->hindrance);
	if (p->addresses[0].holds.family)
		json_object_object_add(
			o, "clients_since", json_object_new_uint64(p->clients_since));
	return o;
}

void report_put_uplink(json_object *uplinks, const struct ip_addr *address, enum uplink_state state)
{
	char text[IP_ADDR_STRLEN];

	write_text(uplinks, ip_addr_format(address, text), uplink_names[state]);
}

json_object *report_write(const struct node_report *r)
{
	json_object *o = json_object_new_object();

	write_text(o, "role", r->role);
	write_text(o, "address", r->address);
	write_text(o, "external", r->external);
	write_shared(o, "own", r->own);
	write_flag(o, "ready", r->ready);
	write_flag(o, "drained", r->drained);
	write_shared(o, "networks", r->networks);
	write_shared(o, "uplinks", r->uplinks);
	write_shared(o, "pools", r->pools);
	return o;
}

/* ---- shortening ---- */

/* The lists of faults that report_shorten() may remove. */
static const enum pool_fault long_faults[] = {POOL_FAULT_FAILING, POOL_FAULT_UNREACHED,
	POOL_FAULT_DOWN, POOL_FAULT_UNCHECKED, POOL_FAULT_CLOSED};

static bool has_faults(json_object *pool)
{
	for (size_t i = 0; i < ARRAY_SIZE(long_faults); i++)
		if (json_object_object_get(pool, fault_keys[long_faults[i]]))
			return true;
	return false;
}

/* Returns the pool with the longest JSON text among those that have a list of faults, or NULL if none has one. */
static json_object *find_longest(json_object *pools)
{
	json_object *longest = NULL;
	size_t most = 0;

	json_object_object_foreach(pools, name, pool)
	{
		size_t n = strlen(json_object_to_json_string(pool));

		(void)name;
		if (n > most && has_faults(pool)) {
			most = n;
			longest = pool;
		}
	}
	return longest;
}

static void drop_server_errors(json_object *pool)
{
	json_object_object_del(pool, "answer_times");
	json_object_object_del(pool, "server_errors");
}

static void drop_valid_sites(json_object *pool)
{
	const struct pool_report p = pool_report_read(pool);
	json_object *rest;

	if (!covers_all_sites(&p))
		return;
	rest = json_object_new_object(); /* The caller may share p.sites, so that must not change. */
	json_object_object_foreach(p.sites, host, value)
	{
		const struct site_certificate c = site_certificate_read(value);

		if (site_certificate_is_valid(&c))
			write_flag(pool, "other_sites_valid", true);
		else
			json_object_object_add(rest, host, json_object_get(value));
	}
	json_object_object_add(pool, "sites", rest);
}

static void drop_sites(json_object *pool)
{
	json_object_object_del(pool, "sites");
	json_object_object_del(pool, "other_sites_valid");
}

static void drop_copies(json_object *pool)
{
	json_object_object_del(pool, "copies");
}

/* Calls `drop` for one pool after the other, until the report is short enough. */
static void drop_from_pools(json_object *json, void (*drop)(json_object *pool), size_t max)
{
	json_object *pools = json_object_object_get(json, "pools");

	json_object_object_foreach(pools, name, instance)
	{
		(void)name;
		if (strlen(json_object_to_json_string(json)) <= max)
			return;
		drop(instance);
	}
}

void report_shorten(json_object *json, size_t max)
{
	json_object *pools = json_object_object_get(json, "pools"), *pool;

	drop_from_pools(json, drop_server_errors, max);
	drop_from_pools(json, drop_valid_sites, max);
	drop_from_pools(json, drop_sites, max);
	drop_from_pools(json, drop_copies, max);
	while (strlen(json_object_to_json_string(json)) > max && (pool = find_longest(pools))) {
		for (size_t i = 0; i < ARRAY_SIZE(long_faults); i++)
			json_object_object_del(pool, fault_keys[long_faults[i]]);
		write_flag(pool, fault_keys[POOL_FAULT_INCOMPLETE], true);
	}
}
