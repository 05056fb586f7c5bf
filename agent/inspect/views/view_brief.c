/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * GET /v1/table?brief=COMMAND: only the keys that one command of vipctl reads, and none that is null. The whole table of 10,000
 * VIPs takes over a second to write and to parse. These forms change with vipctl, and are no promise to other programs.
 */
#include "agent/inspect/put.h"
#include "agent/inspect/standing/collisions.h"
#include "agent/inspect/views/view.h"
#include "agent/table/destination.h"

static void put_if_any(json_object *o, const char *key, const char *text)
{
	if (text)
		put_string(o, key, text);
}

static json_object *add_backend(json_object *vip, const struct vip_backend *b)
{
	json_object *o = json_object_new_object();

	put_address(o, "address", &b->address);
	put_int(o, "port", b->port);
	json_object_array_add(json_object_object_get(vip, "backends"), o);
	return o;
}

static void for_vips(json_object *o, struct standing *s, const struct query *q)
{
	const struct vip_words w = standing_words(s);

	put_address(o, "address", &s->vip->key.address);
	put_int(o, "port", s->vip->key.port);
	put_string(o, "standing", verdict_text(s->verdict));
	put_string(o, "verdict", verdict_text(s->coarse));
	put_if_any(o, "text", w.text ?: w.reason);
	put_int(o, "working", s->n_working);
	put_int(o, "n_backends", s->vip->n_backends);
}

static void for_backends(json_object *o, struct standing *s, const struct query *q)
{
	const struct service *svc = kernel_state_find(s->in->have, &s->vip->key);

	json_object_object_add(o, "backends", json_object_new_array_ext((int)s->vip->n_backends));
	for (size_t i = 0; i < s->vip->n_backends; i++) {
		const struct vip_backend *b = &s->vip->backends[i];
		const struct backend_words w = standing_backend_words(s, i);
		const struct destination *dest = destination_in(svc, s->in->node, b);
		AUTO_FREE char *options = why_options_text(b);
		json_object *one = add_backend(o, b);

		put_string(one, "host", w.host);
		put_string(one, "state", w.state);
		put_seconds(one, "since", w.age);
		put_if_any(one, "text", w.text);
		put_if_any(one, "problem", w.problem);
		put_if_any(one, "options", options);
		put_if_any(one, "task", b->task);
		put_if_any(one, "project", notes_or_none(b->notes)->origin.project);
		put_if_any(one, "image", notes_or_none(b->notes)->origin.image);
		put_address(one, "agent", &b->agent);
		if (readiness_drained(s->in->readiness, b))
			put_bool(one, "drained", true);
		if (!dest) {
			put_bool(one, "usable", s->backends[i].usable);
			continue;
		}
		put_bool(one, "in_kernel", true);
		put_int(one, "active", dest->n_active);
		put_int(one, "inactive", dest->n_inactive);
		if (dest->port != b->port || !ip_addr_equal(&dest->address, &b->address)) {
			put_address(one, "kernel_address", &dest->address);
			put_int(one, "kernel_port", dest->port);
		}
	}
}

static void for_doctor(json_object *o, struct standing *s, const struct query *q)
{
	CLEANUP(collision_words_done)
	struct collision_words w = collision_words_find(s->in, s->vip);

	put_if_any(o, "name", s->vip->name);
	put_address(o, "address", &s->vip->key.address);
	put_int(o, "port", s->vip->key.port);
	put_string(o, "state", s->kernel);
	put_string(o, "verdict", verdict_text(s->coarse));
	if (w.is_protected)
		put_bool(o, "protected", true);
	put_if_any(o, "collisions", w.collisions);
	put_if_any(o, "collisions_fix", w.collisions ? w.fix : NULL);
	json_object_object_add(o, "backends", json_object_new_array_ext((int)s->vip->n_backends));
	for (size_t i = 0; i < s->vip->n_backends; i++)
		put_address(
			add_backend(o, &s->vip->backends[i]), "agent", &s->vip->backends[i].agent);
}

/* Lists only the backends that the query means, and none if the VIP's name leads to the other address family. */
static void for_wait(json_object *o, struct standing *s, const struct query *q)
{
	json_object_object_add(o, "backends", json_object_new_array());
	put_bool(o, "is_meant", q && query_is_vip(q, s->vip));
	for (size_t i = 0; q && s->verdict != VERDICT_UNUSED && i < s->vip->n_backends; i++) {
		const struct vip_backend *b = &s->vip->backends[i];
		struct backend_words w;
		json_object *one;

		if (query_fit_backend(q, b) == QUERY_NO)
			continue;
		w = standing_backend_words(s, i);
		one = add_backend(o, b);
		put_string(one, "task", b->task);
		put_bool(one, "local", node_owns(s->in->node, &b->agent));
		put_string(one, "problem", standing_unfit(s, i));
		put_if_any(one, "fix", s->obstacle ? NULL : w.fix);
		if (notes_or_none(b->notes)->crashed)
			put_bool(one, "stays_down", notes_or_none(b->notes)->crash == CRASH_FINAL);
	}
}

view_brief_t view_brief_form(const char *command)
{
	static const struct {
		const char *command;
		view_brief_t form;
	} forms[] = {{"vips", for_vips}, {"backends", for_backends}, {"doctor", for_doctor},
		{"wait", for_wait}};

	for (size_t i = 0; i < ARRAY_SIZE(forms); i++)
		if (str_equal(command, forms[i].command))
			return forms[i].form;
	return NULL;
}
