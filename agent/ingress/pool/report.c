/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/report.h"

#include "agent/base/items.h"
#include "agent/base/prefix.h"
#include "agent/base/util.h"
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

const struct address_keys report_address_keys[2] = {
	{"address", "holds", "holds_since", "address_error"},
	{"address6", "holds6", "holds6_since", "address6_error"}};

static const struct {
	enum pool_state state;
	const char *rank;
} servings[] = {[SERVING_NOT] = {POOL_STATE_STARTS, ""},
	[SERVING_WHOLE] = {POOL_STATE_RUNS, ""},
	[SERVING_PARTLY] = {POOL_STATE_FAILED, POOL_RANK_LACKS_PORT},
	[SERVING_HANGS] = {POOL_STATE_FAILED, POOL_RANK_HANGS},
	[SERVING_FAILED] = {POOL_STATE_FAILED, ""}};

void pool_report_put_state(json_object *to, enum serving serving, bool leaves)
{
	enum pool_state state = leaves ? POOL_STATE_LEAVES : servings[serving].state;

	json_object_object_add(to, "state", json_object_new_string(state_names[state]));
	if (*servings[serving].rank)
		json_object_object_add(to, "rank", json_object_new_string(servings[serving].rank));
}

/* The rank of a later release counts as its state says. */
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

/* The same for a member that should be an object. In it, only members of this type stay. */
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
	keep_type(instance, "certificate_errors", json_type_object);
	keep_type(instance, "failing", json_type_array);
	keep_map(instance, "ports", json_type_int);
	keep_map(instance, "closed", json_type_string);
	keep_map(instance, "unreached", json_type_string);
	keep_map(instance, "down", json_type_string);
	keep_type(instance, "sites", json_type_object);
	keep_type(instance, "clients_since", json_type_int);
	keep_map(instance, "copies", json_type_string);
	keep_map(instance, "unfit", json_type_string);
	keep_map(instance, "unchecked", json_type_string);
	for (size_t i = 0; i < ARRAY_SIZE(report_address_keys); i++) {
		keep_type(instance, report_address_keys[i].holds, json_type_string);
		keep_type(instance, report_address_keys[i].since, json_type_int);
		keep_type(instance, report_address_keys[i].error, json_type_string);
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

bool report_is_near(const struct node_report *r, const struct ip_addr *address)
{
	json_object *networks = json_object_object_get(r->json, "networks");
	struct prefix p;

	for (size_t i = 0; networks && i < json_object_array_length(networks); i++) {
		const char *text = json_object_get_string(json_object_array_get_idx(networks, i));

		if (text && prefix_parse(text, &p) == 0 && prefix_covers(&p, address))
			return true;
	}
	return false;
}

void report_put_uplink(json_object *to, const struct ip_addr *address, enum uplink_state state)
{
	json_object *all = json_object_object_get(to, "uplinks");
	char text[IP_ADDR_STRLEN];

	if (!all)
		json_object_object_add(to, "uplinks", all = json_object_new_object());
	json_object_object_add(
		all, ip_addr_format(address, text), json_object_new_string(uplink_names[state]));
}

enum uplink_state report_uplink(const struct node_report *r, const struct ip_addr *address)
{
	json_object *all = json_object_object_get(r->json, "uplinks");
	char text[IP_ADDR_STRLEN];
	const char *said =
		address->family ? get_text(all, ip_addr_format(address, text), NULL) : NULL;

	for (size_t i = 0; i < ARRAY_SIZE(uplink_names); i++)
		if (str_equal(said, uplink_names[i]))
			return (enum uplink_state)i;
	return UPLINK_UNPROVEN;
}

struct pool_report pool_report_read(json_object *json)
{
	struct pool_report p = {.json = json,
		.version = (uint64_t)json_object_get_int64(json_object_object_get(json, "version")),
		.next = json_object_get_uint64(json_object_object_get(json, "next")),
		.clients_since =
			json_object_get_uint64(json_object_object_get(json, "clients_since")),
		.down = json_object_object_get(json, "down"),
		.copies = json_object_object_get(json, "copies"),
		.error = get_text(json, "error", NULL),
		.certificates = get_text(json, "certificates", NULL)};

	for (size_t i = 0; i < ARRAY_SIZE(state_names); i++)
		if (strcmp(get_text(json, "state", ""), state_names[i]) == 0)
			p.state = (enum pool_state)i;
	p.serving = serving_of(p.state, get_text(json, "rank", ""));
	if (p.serving == SERVING_PARTLY)
		p.state = POOL_STATE_RUNS;
	if (p.state == POOL_STATE_LEAVES && p.error)
		p.serving = SERVING_FAILED;
	(void)ip_addr_parse(get_text(json, "holds", ""), &p.holds);
	return p;
}

struct node_report report_read(uint64_t node, json_object *json)
{
	tidy(json);
	return (struct node_report){.node = node,
		.json = json,
		.drained = json_object_get_boolean(json_object_object_get(json, "drained")),
		.role = get_text(json, "role", ""),
		.address = get_text(json, "address", ""),
		.external = get_text(json, "external", "")};
}

void report_done(struct node_report *r)
{
	json_object_put(r->json);
	*r = (struct node_report){0};
}

struct pool_report report_pool(const struct node_report *r, const char *pool)
{
	return pool_report_read(
		r ? json_object_object_get(json_object_object_get(r->json, "pools"), pool) : NULL);
}

char *pool_report_outage(const struct pool_report *p, const char *node)
{
	if (!p->down || p->state != POOL_STATE_RUNS)
		return NULL;
	json_object_object_foreach(p->down, name, why)
	{
		return xasprintf("%s %s on %s: %s", *name == '/' ? "application" : "backend", name,
			node, json_object_get_string(why));
	}
	return NULL;
}

const char *pool_report_lack(const struct pool_report *p, const char *file)
{
	json_object *unfit = json_object_object_get(p->json, "unfit");

	if (!file || !unfit || !copies_lack(p->copies, file))
		return NULL;
	json_object_object_foreach(unfit, path, why)
	{
		if (str_ends_with(path, strchrnul(file, '/')))
			return json_object_get_string(why);
	}
	return NULL;
}

static const char *const fault_keys[] = {"failing", "unreached", "down", "unchecked", "closed"};

static bool has_faults(json_object *pool)
{
	for (size_t i = 0; i < ARRAY_SIZE(fault_keys); i++)
		if (json_object_object_get(pool, fault_keys[i]))
			return true;
	return false;
}

/* The longest report of a pool with faults; NULL: none has any. */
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

/* Removes a member from one pool after the other, until the report is short enough. */
static void drop_member(json_object *json, const char *key, size_t max)
{
	json_object *pools = json_object_object_get(json, "pools");

	json_object_object_foreach(pools, name, instance)
	{
		(void)name;
		if (strlen(json_object_to_json_string(json)) <= max)
			return;
		json_object_object_del(instance, key);
	}
}

void report_shorten(json_object *json, size_t max)
{
	json_object *pools = json_object_object_get(json, "pools"), *pool;

	drop_member(json, "sites", max);
	drop_member(json, "copies", max);
	while (strlen(json_object_to_json_string(json)) > max && (pool = find_longest(pools))) {
		for (size_t i = 0; i < ARRAY_SIZE(fault_keys); i++)
			json_object_object_del(pool, fault_keys[i]);
		json_object_object_add(pool, "incomplete", json_object_new_boolean(true));
	}
}

json_object *report_leaving(const struct node_report *r)
{
	json_object *pools = json_object_object_get(r->json, "pools");
	json_object *names = json_object_new_array();

	if (!pools)
		return names;
	json_object_object_foreach(pools, name, pool)
	{
		if (pool_report_read(pool).state == POOL_STATE_LEAVES)
			json_object_array_add(names, json_object_new_string(name));
	}
	return names;
}
