/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/problems/problems.h"

#include "agent/base/arena.h"
#include "agent/inspect/put.h"

static const struct problem_kind *const all_kinds[] = {kinds_of_link, kinds_of_routing,
	kinds_of_shortages, kinds_of_dcos, kinds_of_primaries, kinds_of_vips, kinds_of_kernel,
	kinds_of_sources, kinds_of_cluster, kinds_of_pools, kinds_of_sites, kinds_of_missed,
	kinds_of_labels, kinds_of_node};

struct problems problems_make(const struct daemon *d)
{
	return (struct problems){arena_new(), cluster_liveness(d->cluster)};
}

static struct problems find(
	const struct daemon *d, const struct vip_tally *vips, unsigned int mask, unsigned int flags)
{
	struct problems p = problems_make(d);

	p.vips = vips;
	for (size_t i = 0; i < ARRAY_SIZE(all_kinds); i++)
		for (p.kind = all_kinds[i]; p.kind->id; p.kind++)
			if ((p.kind->flags & mask) == flags)
				p.kind->find(d, &p);
	return p;
}

struct problems problems_find(const struct daemon *d)
{
	return find(d, NULL, 0, 0);
}

struct problems problems_find_with(const struct daemon *d, const struct vip_tally *vips)
{
	return find(d, vips, 0, 0);
}

struct problems problems_find_told(const struct daemon *d, bool slow)
{
	return find(d, NULL, PROBLEM_TOLD | PROBLEM_SLOW, PROBLEM_TOLD | (slow ? PROBLEM_SLOW : 0));
}

struct problems problems_find_rest(const struct daemon *d, const struct vip_tally *vips)
{
	return find(d, vips, PROBLEM_TOLD | PROBLEM_NO_EVENT, 0);
}

void problems_show_quotes(struct problems *p)
{
	for (size_t i = 0; i < p->n; i++)
		if (p->list[i].quote)
			p->list[i].evidence = p->list[i].quote;
}

void problems_done(struct problems *p)
{
	overlay_snapshot_free(p->overlay);
	arena_free(p->arena);
	free(p->list);
}

const struct problem_kind *problems_find_kind(const char *id)
{
	for (size_t i = 0; i < ARRAY_SIZE(all_kinds); i++)
		for (const struct problem_kind *k = all_kinds[i]; k->id; k++)
			if (strcmp(k->id, id) == 0)
				return k;
	return NULL;
}

static void put_culprits(json_object *o, const struct problem *p)
{
	json_object *others = json_object_new_array();
	char text[IP_ADDR_STRLEN];

	for (size_t i = 0; i < p->culprits.n_others; i++)
		put_append(others, ip_addr_format(&p->culprits.others[i], text));
	put_bool(o, "caused_here",
		!(p->kind->flags & PROBLEM_ANYWHERE) || p->culprits.has_this_node);
	json_object_object_add(o, "caused_on", others);
}

json_object *problems_to_json(const struct problems *p)
{
	json_object *list = json_object_new_array();

	for (const struct problem *one = p->list; one && one < p->list + p->n; one++) {
		json_object *o = json_object_new_object();

		put_string(o, "id", one->kind->id);
		put_string(o, "check", one->kind->check);
		put_string(o, "severity", severity_name(one->kind->severity));
		put_bool(o, "connections_fail", one->kind->flags & PROBLEM_FAILS);
		put_bool(o, "of_source", one->kind->flags & PROBLEM_OF_SOURCE);
		put_culprits(o, one);
		put_string(o, "object", one->n_objects ? one->objects[0] : NULL);
		put_strings(o, "objects", one->objects, one->n_objects);
		put_int(o, "count", one->n_all);
		put_string(o, "text", one->text);
		put_string(o, "evidence", one->evidence);
		put_string(o, "fix", one->fix);
		json_object_array_add(list, o);
	}
	return list;
}
