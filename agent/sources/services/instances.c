/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/instances.h"

#include "agent/base/array.h"

constexpr int LIKENESS_MAX = 4;

/*
 * Returns 0 unless both have the same key: name, owner, protocol, port and address. Two units can offer one key, and
 * one port can serve several VIPs under one name. So among equal keys, the same file and the same VIP count more.
 */
static int likeness(const struct offered *a, const struct offered *b)
{
	if (a->port != b->port || a->protocol != b->protocol || strcmp(a->name, b->name) != 0 ||
		!str_equal(a->owner, b->owner) || !ip_addr_equal(&a->address, &b->address))
		return 0;
	return 1 + 2 * (a->file == b->file) +
	       (strcmp(a->vip, b->vip) == 0 && a->family == b->family &&
		       str_equal(a->origin, b->origin));
}

void instances_done(struct instances *all)
{
	EACH_INSTANCE (in, all)
		instance_free(in);
	free(all->list);
	*all = (struct instances){};
}

struct instance *instances_add_stored(struct instances *all, const struct offered *o)
{
	struct instance *in = *ARRAY_ADD(all->list, all->n) = instance_new();

	(void)instance_take(
		in, &(struct instance_event){ON_STORED, .offer = o}, (struct event_time){});
	return in;
}

/* Moves the instance of each service of the reading from `all` to the result, where there is one. */
static struct instance **find_all(struct instances *all, const struct offered_list *reading)
{
	struct instance **found = xcalloc(reading->n + 1, sizeof(*found));

	for (int wanted = LIKENESS_MAX; wanted > 0; wanted--)
		for (size_t i = 0; i < reading->n; i++)
			for (size_t k = 0; k < all->n && !found[i]; k++)
				if (all->list[k] && likeness(&all->list[k]->wanted,
							    &reading->list[i]) == wanted)
					found[i] = STEAL(all->list[k]);
	return found;
}

static void move_kind(struct instances *to, struct instances *from, bool are_tagged)
{
	for (size_t i = 0; i < from->n; i++)
		if (from->list[i] && !!from->list[i]->wanted.owner == are_tagged)
			*ARRAY_ADD(to->list, to->n) = STEAL(from->list[i]);
}

/* Moves the instances of containers that have ended, but not in order. A replaced one is left to go. */
static void move_ended(
	struct instances *to, struct instances *from, const struct offered_list *reading)
{
	for (const struct ending *e = reading->endings;
		e && e < reading->endings + reading->n_endings; e++)
		for (size_t i = 0; i < from->n; i++) {
			struct instance *in = from->list[i];
			const struct origin_parts of =
				origin_split(in ? in->wanted.origin : nullptr);

			if (!of.n_id || of.n_id != strlen(e->id) ||
				strncmp(of.id, e->id, of.n_id) != 0 || in->run.state == RUN_GONE ||
				in->wanted.state == OFFERED_MISTAKEN)
				continue;
			(void)instance_take(in,
				&(struct instance_event){ON_RUN_KNOWN, .run = e->run},
				(struct event_time){});
			*ARRAY_ADD(to->list, to->n) = STEAL(from->list[i]);
		}
}

struct instances instances_read(
	struct instances *all, const struct offered_list *reading, bool are_tagged)
{
	AUTO_FREE struct instance **found = find_all(all, reading);
	struct instances next = {}, ended = {};

	if (are_tagged)
		move_kind(&next, all, false);
	for (size_t i = 0; i < reading->n; i++) {
		struct instance *in = *ARRAY_ADD(next.list, next.n) = found[i] ?: instance_new();

		(void)instance_take(in,
			&(struct instance_event){ON_READ, .offer = &reading->list[i]},
			(struct event_time){});
	}
	if (!are_tagged)
		move_kind(&next, all, true);
	move_ended(&next, all, reading);
	move_kind(&ended, all, are_tagged);
	free(all->list);
	*all = next;
	return ended;
}

void instances_tell(const struct instances *all, struct offered_list *to)
{
	EACH_INSTANCE (in, all)
		if (in->run.state != RUN_GONE) {
			const struct offered o = instance_tell(in);

			(void)offered_add_copy(to, &o);
		}
}

unsigned int instances_deliver(struct instance *in, struct instance_event e)
{
	return instance_take(in, &e, (struct event_time){now_ns(), wall_us()});
}
