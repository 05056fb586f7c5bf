/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * why_find() makes the list of what the query can mean; trace() runs the table of checks over
 * each. A check is a function that adds steps; one more is one more line of the table. Checks stand
 * in the order of the way from label to kernel, and one after which nothing more can be said stops
 * the trace.
 */
#include <stdio.h>

#include "agent/base/items.h"
#include "agent/inspect/put.h"
#include "agent/inspect/why/why_steps.h"
#include "agent/inspect/why/why_walk.h"
#include "agent/table/names.h"

/* --- a trace --------------------------------------------------------------- */

/* Who asks for the name gets the twin, too. A client of this very address would fail. */
static void check_family(struct trace *t)
{
	const struct why_input *in = t->in;
	char buf[IP_ADDR_STRLEN];

	if (t->standing->verdict != VERDICT_UNUSED)
		return;
	ip_addr_format(&t->object->vip->key.address, buf);
	why_step(t, strstr(in->query, buf) ? SEVERITY_ERROR : SEVERITY_NOTE,
		"none needed if clients use the name", "%s is unused: %s", buf,
		t->standing->obstacle);
	t->stopped = true;
}

/* IPVS does not fragment IPv6. vipctl shows only one of two twins that work, so both get the note. */
static void check_datagrams(struct trace *t)
{
	const struct why_input *in = t->in;
	const struct vip *vip = t->object->vip;
	const struct vip *six =
		vip->key.address.family == AF_INET6 ? vip : families_twin(in->families, vip);

	if (vip->key.protocol != IPPROTO_UDP || !six ||
		families_unused(in->families, in->node, in->desired, six))
		return;
	why_step(t, SEVERITY_NOTE, "for larger ones use TCP, or let the server listen only by IPv4",
		"%s IPv6, where a datagram above the MTU is lost",
		vip->name ? "the name leads to" : "the VIP has");
}

static void check_host(struct trace *t)
{
	const char *fix = why_fix_of(t->in, "host-without-pool");
	bool has_host = false;

	for (size_t i = 0; fix && i < t->object->vip->n_backends; i++)
		has_host |= options_have_host(t->object->vip->backends[i].options);
	if (has_host)
		why_step(t, SEVERITY_WARNING, fix, "no pool serves its host name, so clients outside cannot reach it");
}

/* --- the table of checks --------------------------------------------------- */

static const struct check {
	const char *name;
	unsigned int kinds;
	void (*run)(struct trace *t);
} checks[] = {
	{"source", OBJECT_ANY, why_check_source},
	{"document", OBJECT_ANY, why_check_document},
	{"table", OBJECT_IN_TABLE, why_check_table},
	{"node", OBJECT_VIP, check_family},
	{"node", OBJECT_IN_TABLE, why_check_admission},
	{"node", OBJECT_VIP, why_check_own_address},
	{"node", OBJECT_VIP, why_check_shortages},
	{"node", OBJECT_BACKEND, why_check_backend},
	{"options", OBJECT_VIP, why_check_vip_options},
	{"options", OBJECT_VIP, check_host},
	{"options", OBJECT_BACKEND, why_check_backend_options},
	{"kernel", OBJECT_ANY, why_check_programming},
	{"kernel", OBJECT_IN_TABLE, why_check_service},
	{"kernel", OBJECT_VIP, why_check_backends},
	{"kernel", OBJECT_VIP, why_check_destinations},
	{"kernel", OBJECT_BACKEND, why_check_destination},
	{"kernel", OBJECT_VIP, why_check_drains},
	{"kernel", OBJECT_DRAIN, why_check_drain},
	{"kernel", OBJECT_IN_TABLE, why_check_route},
	{"kernel", OBJECT_IN_TABLE, why_check_sets},
	{"rules", OBJECT_IN_TABLE, why_check_rules},
	{"rules", OBJECT_IN_TABLE, why_check_containers},
	{"ways", OBJECT_IN_TABLE, why_check_ways},
	{"sysctls", OBJECT_IN_TABLE, why_check_sysctls},
	{"name", OBJECT_VIP, why_check_name},
	{"name", OBJECT_VIP, check_datagrams},
};

/* "redis.marathon.l4lb.thisdcos.directory:6379", "10.0.0.5:31000 behind ...", a task's id. Caller
 * frees. */
static char *object_text(const struct why_input *in, const struct object *o)
{
	char buf[ENDPOINT_STRLEN];

	switch (o->kind) {
	case OBJECT_VIP:
		if (o->vip->name)
			return xasprintf("%s:%u", o->vip->name, o->vip->key.port);
		return xstrdup(endpoint_format(&o->vip->key.address, o->vip->key.port, buf));
	case OBJECT_BACKEND:
		return xstrdup(endpoint_format(&o->backend->address, o->backend->port, buf));
	case OBJECT_DRAIN:
		return xstrdup(endpoint_format(&o->drain->key.address, o->drain->key.port, buf));
	case OBJECT_REJECTED:
		return xstrdup(o->rejection->task);
	case OBJECT_PUBLISHED:
		return xstrndup(
			why_published_name(o->vip), names_bare_length(why_published_name(o->vip)));
	case OBJECT_GONE:
		if (o->gone->task || o->gone->name)
			return xstrdup(o->gone->task ? o->gone->task : o->gone->name);
		return xstrdup(
			endpoint_format(&o->gone->service.address, o->gone->service.port, buf));
	case OBJECT_UNKNOWN:
		break;
	}
	return xstrdup(in->query);
}

static const char *kind_text(enum object_kind kind)
{
	switch (kind) {
	case OBJECT_VIP:
		return "vip";
	case OBJECT_BACKEND:
		return "backend";
	case OBJECT_DRAIN:
		return "drain";
	case OBJECT_REJECTED:
		return "rejected";
	case OBJECT_PUBLISHED:
		return "published";
	case OBJECT_GONE:
		return "gone";
	case OBJECT_UNKNOWN:
		break;
	}
	return "unknown";
}

void why_put_steps(json_object *o, struct findings *steps)
{
	json_object *first;

	findings_count(steps, SEVERITY_ERROR, &first);
	put_bool(o, "ok", !first);
	json_object_object_add(
		o, "problem", json_object_get(json_object_object_get(first, "text")));
	json_object_object_add(o, "fix", json_object_get(json_object_object_get(first, "fix")));
	json_object_object_add(o, "steps", steps->list);
}

static json_object *trace(const struct why_input *in, const struct object *object)
{
	struct trace t = {.in = in, .object = object};
	json_object *o = json_object_new_object();
	AUTO_FREE char *text = object_text(in, object);

	if (object->kind == OBJECT_PUBLISHED)
		t.standing = standing_new_for_pool(in, object->vip);
	else if (object->vip)
		t.standing = standing_new(in, object->vip);
	if (object->backend)
		t.backend = (size_t)(object->backend - object->vip->backends);
	findings_init(&t.steps);
	for (size_t i = 0; i < ARRAY_SIZE(checks) && !t.stopped; i++) {
		t.steps.check = checks[i].name;
		t.steps.title = NULL;
		if (checks[i].kinds & object->kind)
			checks[i].run(&t);
	}
	put_string(o, "object", text);
	put_string(o, "kind", kind_text(object->kind));
	if (object->kind & (OBJECT_BACKEND | OBJECT_REJECTED))
		put_string(o, "task", object->backend ? object->backend->task : text);
	if (!(object->kind & (OBJECT_UNKNOWN | OBJECT_REJECTED | OBJECT_PUBLISHED))) {
		put_protocol(o, "protocol", why_key_of(object)->protocol);
		put_address(o, "address", &why_key_of(object)->address);
		put_int(o, "port", why_key_of(object)->port);
	}
	if (t.standing && !object->backend)
		standing_put(o, t.standing);
	standing_cleanup(&t.standing);
	why_put_steps(o, &t.steps);
	return o;
}

json_object *why_trace(const struct why_input *in)
{
	struct objects objects = {0};
	json_object *list = json_object_new_array();

	why_find(in, &objects);
	if (in->pools.n && objects.list[0].kind & (OBJECT_UNKNOWN | OBJECT_GONE))
		why_trace_pool_name(in, list);
	if (json_object_array_length(list))
		return list;
	for (size_t i = 0; i < objects.n; i++)
		json_object_array_add(list, trace(in, &objects.list[i]));
	return list;
}
