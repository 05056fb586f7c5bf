/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/offers.h"

#include <stdlib.h>
#include <string.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/util.h"
#include "agent/table/owners.h"

struct offers *offers_new(struct owners_basis *basis, uint64_t now)
{
	struct offers *o = xcalloc(1, sizeof(*o));

	o->arena = arena_new();
	o->scratch = arena_new();
	o->basis = basis;
	o->now = now;
	o->master = "";
	strset_init(&o->names, o->scratch);
	strset_init(&o->framework_ids, o->arena);
	o->rejects.arena = o->arena;
	return o;
}

struct offers *offers_free(struct offers *o)
{
	if (!o)
		return NULL;
	owners_basis_unref(o->basis);
	strset_done(&o->names);
	strset_done(&o->framework_ids);
	free(o->frameworks);
	free(o->list);
	free(o->by);
	free(o->agents);
	free(o->zones);
	free(o->idle);
	free(o->backends);
	arena_free(o->scratch);
	arena_free(o->arena);
	free(o);
	return NULL;
}

uint32_t offers_add_framework(struct offers *o, const struct offering_framework *f)
{
	size_t n = o->framework_ids.n;
	uint32_t i = strset_add(&o->framework_ids, f->id, strlen(f->id));

	if (i < n)
		return i;
	o->frameworks = xrealloc(o->frameworks, n + 1, sizeof(*o->frameworks));
	o->frameworks[i] = (struct offering_framework){.name = arena_strdup(o->arena, f->name),
		.id = o->framework_ids.strings[i],
		.principal = arena_strdup(o->arena, f->principal),
		.of_services = f->of_services};
	return i;
}

void offers_add_agent(struct offers *o, const struct ip_addr *address)
{
	*ARRAY_ADD(o->agents, o->n_agents) = *address;
}

void offers_add_zone(struct offers *o, const struct ip_addr *node, const char *zone)
{
	*ARRAY_ADD(o->zones, o->n_zones) =
		(struct node_zone){*node, arena_strdup(o->scratch, zone)};
}

void offers_add_idle(struct offers *o, const struct idle_routers *routers)
{
	*ARRAY_ADD(o->idle, o->n_idle) = *routers;
}

uint32_t offers_add_by(struct offers *o, const struct offerer *by)
{
	struct offerer *added = ARRAY_ADD(o->by, o->n_by);

	*added = *by;
	added->options = options_keep(o->arena, by->options);
	added->notes = notes_keep(o->arena, by->notes);
	return (uint32_t)(o->n_by - 1);
}

const char *offers_owner_in(const char *framework_id, const char *zone)
{
	size_t n = strlen(zone);

	if (strncmp(framework_id, zone, n) != 0 || (framework_id[n] && framework_id[n] != '/'))
		return NULL;
	return framework_id + n + (framework_id[n] == '/');
}

enum allow_verdict offers_ask(const struct offers *o, const struct offerer *by, const char *name,
	const struct ip_addr *address)
{
	const struct offering_framework *f = &o->frameworks[by->framework];
	const struct allow_claimant who = {f->name, f->principal, by->task,
		f->of_services ? offers_owner_in(f->id, f->name) : NULL};
	const struct allow *rules = o->basis ? o->basis->allow : NULL;

	return name ? allow_name(rules, &who, name) : allow_address(rules, &who, address);
}

bool offers_allow(struct offers *o, struct offer *offer, const char *key, const char *value)
{
	const struct offerer *by = &o->by[offer->by];
	const struct offering_framework *f = &o->frameworks[by->framework];
	enum allow_verdict verdict;

	if (!o->basis || !o->basis->allow)
		return true;
	if (offer->name == OFFER_NO_NAME) {
		verdict = offers_ask(o, by, NULL, &offer->key.address);
		offer->given = verdict == ALLOW_YES;
		offer->refused = verdict == ALLOW_NO ? REFUSAL_NOT_ALLOWED : REFUSAL_NONE;
		return true;
	}
	if (offers_ask(o, by, o->names.strings[offer->name], NULL) != ALLOW_NO)
		return true;
	reject_add(&o->rejects,
		&(struct rejection){.reason = REJECT_LABEL,
			.task = by->task,
			.framework = f->name,
			.key = key,
			.value = value},
		"an allow rule reserves the name for others");
	return false;
}

void offers_add(struct offers *o, const struct offer *offer)
{
	*ARRAY_ADD(o->list, o->n) = *offer;
}
