/* SPDX-License-Identifier: GPL-2.0-or-later */
/* What a query means: VIPs, backends, drains, rejections, or what has gone. */
#include <stdio.h>

#include "agent/ingress/labels/grant.h"
#include "agent/inspect/why/query.h"
#include "agent/inspect/why/why_steps.h"
#include "agent/table/vip_label.h"

static void add_object(struct objects *o, struct object object)
{
	if (o->n < OBJECTS_MAX)
		o->list[o->n++] = object;
}

const struct destination *why_find_destination(
	const struct kernel_state *have, const struct drain_key *key)
{
	const struct service *svc = kernel_state_find(have, &key->service);

	return svc ? service_find_destination(svc, &key->address, key->port) : NULL;
}

/* The name that a rejected label would have had is the one that is asked for. */
static bool would_be_named(const struct query *q, const struct rejection *r)
{
	const char *colon = strrchr(r->value, ':');
	size_t n = colon ? (size_t)(colon - r->value) : strlen(r->value);
	char name[NAMES_MAX + 1];
	const char *error;

	if (q->port && colon && strtoul(colon + 1, NULL, 10) != q->port)
		return false;
	return *r->value && *r->framework &&
	       vip_label_name(r->value, n, r->framework, name, sizeof(name), &error) == 0 &&
	       query_is_name(q, name, r->framework);
}

bool why_is_rejection_of(const struct rejection *r, const char *name)
{
	struct query q;

	query_parse(name, &q);
	return would_be_named(&q, r);
}

/* VIPs and backends, as exactly as they can be found. */
static void find_in_table(const struct why_input *in, const struct query *q, struct objects *o)
{
	enum query_fit best = query_best_fit(q, in->table);

	for (size_t i = 0; best && i < in->table->n_vips; i++) {
		const struct vip *vip = &in->table->vips[i];

		if (query_fit(q, vip) != best)
			continue;
		if (best == QUERY_VIP || best == QUERY_PART)
			add_object(o, (struct object){.kind = OBJECT_VIP, .vip = vip});
		for (size_t k = 0; k < vip->n_backends; k++)
			if (query_fit_backend(q, &vip->backends[k]) == best)
				add_object(o, (struct object){.kind = OBJECT_BACKEND,
						      .vip = vip,
						      .backend = &vip->backends[k]});
	}
}

static void find_drains(const struct why_input *in, const struct query *q, struct objects *o)
{
	for (size_t i = 0; i < drains_count(in->drains); i++) {
		const struct drain *drain = drains_get(in->drains, i);
		const struct drain_key *k = &drain->key;
		const struct gone_item *gone =
			gone_find(in->gone, &k->service, &k->address, k->port);
		bool in_table = in->table && vip_table_find(in->table, &k->service);

		if (in->have && !why_find_destination(in->have, k))
			continue; /* over, and not forgotten yet */
		if (query_is_endpoint(q, &k->address, k->port) ||
			(gone && strcmp(q->text, gone->task) == 0) ||
			(!in_table && query_is_service(q, &k->service, gone ? gone->name : NULL)))
			add_object(o, (struct object){
					      .kind = OBJECT_DRAIN, .drain = drain, .gone = gone});
	}
}

bool why_is_label_of(const struct rejection *r, const struct vip *service)
{
	for (size_t i = 0; (r->reason == REJECT_UNPUBLISHED || r->reason == REJECT_ROUTER) &&
		i < service->n_backends; i++)
		if (strcmp(r->task, service->backends[i].task) == 0)
			return true;
	return false;
}

/* An application that is published names such labels among its own steps. */
static bool is_told(const struct objects *o, const struct rejection *r)
{
	for (size_t i = 0; i < o->n; i++)
		if (o->list[i].kind == OBJECT_PUBLISHED && why_is_label_of(r, o->list[i].vip))
			return true;
	return false;
}

static void find_rejected(const struct why_input *in, const struct query *q, struct objects *o)
{
	for (size_t i = 0; i < in->left_out.n; i++) {
		const struct rejection *r = &in->left_out.list[i];

		if ((query_begins_task(q, r->task) || strcmp(q->text, r->value) == 0 ||
			    would_be_named(q, r) ||
			    query_is_instance(q, origin_find_container(r->detail))) &&
			!is_told(o, r))
			add_object(o, (struct object){.kind = OBJECT_REJECTED, .rejection = r});
	}
}

const char *why_published_name(const struct vip *service)
{
	const char *mark = strstr(service->name, GRANT_MARK);

	return str_or(mark ? strchr(mark, '/') : NULL, service->name);
}

/* The service of a deployment group is not called as its applications are. */
static bool has_task(const struct query *q, const struct vip *service)
{
	for (size_t i = 0; i < service->n_backends; i++)
		if (query_begins_task(q, service->backends[i].task))
			return true;
	return false;
}

/* By its id, with or without the number of its port. */
static void find_published(const struct why_input *in, const struct query *q, struct objects *o)
{
	const struct vip_table *t = in->table ? in->table->pools : NULL;
	size_t n = strlen(q->text);

	for (size_t i = 0; t && i < t->n_vips; i++) {
		const char *name = t->vips[i].wish ? why_published_name(&t->vips[i]) : "";

		if ((n && strncmp(name, q->text, n) == 0 && name[n] && strchr(":.@", name[n])) ||
			(*name && has_task(q, &t->vips[i])))
			add_object(
				o, (struct object){.kind = OBJECT_PUBLISHED, .vip = &t->vips[i]});
	}
}

/* The newest only: a task or VIP may have come and gone often. */
static void find_gone(const struct why_input *in, const struct query *q, struct objects *o)
{
	for (size_t i = 0; i < gone_count(in->gone) && o->n == 0; i++) {
		const struct gone_item *g = gone_get(in->gone, i);

		if (g->task ? query_begins_task(q, g->task) ||
					query_is_endpoint(q, &g->address, g->port)
			    : query_is_service(q, &g->service, g->name))
			add_object(o, (struct object){.kind = OBJECT_GONE, .gone = g});
	}
}

void why_find(const struct why_input *in, struct objects *o)
{
	struct query q;

	query_parse(in->query, &q);
	if (query_best_fit(&q, in->table) > QUERY_PART)
		find_in_table(in, &q, o);
	find_drains(in, &q, o);
	find_published(in, &q, o);
	find_rejected(in, &q, o);
	if (o->n == 0)
		find_gone(in, &q, o);
	if (o->n == 0)
		find_in_table(in, &q, o);
	if (o->n == 0)
		add_object(o, (struct object){.kind = OBJECT_UNKNOWN});
}
