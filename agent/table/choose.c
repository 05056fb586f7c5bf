/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/choose.h"

#include "agent/base/util.h"
#include "agent/table/owners.h"

const struct vip_table *choice_known(const struct choice *c)
{
	if (c->anew)
		return NULL;
	return c->held_polled ? c->held_polled : c->table;
}

/* Counts tasks' backends, up to `max`; not the services that nodes offer themselves. */
static size_t count_tasks(const struct choice *c, const struct vip_table *t, size_t max)
{
	size_t n = 0;

	for (size_t i = 0; t && i < t->n_vips; i++)
		for (size_t k = 0; k < t->vips[i].n_backends && n < max; k++)
			n += !vip_backend_is_service(&t->vips[i].backends[k], c->zone);
	return t && t->pools && n < max ? n + count_tasks(c, t->pools, max - n) : n;
}

static bool would_empty(const struct choice *c, const struct vip_table *fresh)
{
	return count_tasks(c, fresh, 1) == 0 &&
	       count_tasks(c, c->table, CHOICE_LARGE) == CHOICE_LARGE;
}

static struct vip_table *use(struct choice *c, struct vip_table *table, const struct polled *polled)
{
	if (!polled->use(polled->userdata, table)) {
		c->master = 0;
		return vip_table_free(table);
	}
	c->own = polled->own;
	c->master = polled->master;
	return table;
}

struct vip_table *choice_polled(
	struct choice *c, struct vip_table *fresh, const struct polled *polled)
{
	if (fresh) {
		if (would_empty(c, fresh) && !c->held_polled) {
			c->held_polled = fresh;
			return NULL;
		}
		c->anew = false;
		c->held_polled = vip_table_free(c->held_polled);
		return use(c, fresh, polled);
	}
	c->anew |= owners_have_expired(c->table, polled->now) ||
		   (c->table && owners_have_expired(c->table->pools, polled->now));
	if (c->held_polled)
		return use(c, STEAL(c->held_polled), polled);
	(void)polled->use(polled->userdata, c->table);
	return NULL;
}

static struct vip_table *follow(struct choice *c, struct vip_table *table)
{
	c->own = false;
	c->master = 0;
	return table;
}

struct vip_table *choice_published(struct choice *c, struct vip_table *fresh)
{
	c->held_published = vip_table_free(c->held_published);
	if (!would_empty(c, fresh))
		return follow(c, fresh);
	c->held_published = fresh;
	return NULL;
}

struct vip_table *choice_confirmed(struct choice *c)
{
	return c->held_published ? follow(c, STEAL(c->held_published)) : NULL;
}

void choice_failed(struct choice *c)
{
	c->held_polled = vip_table_free(c->held_polled);
}

static void forget_held(struct choice *c)
{
	c->held_polled = vip_table_free(c->held_polled);
	c->held_published = vip_table_free(c->held_published);
}

struct vip_table *choice_take(struct choice *c, struct vip_table *table)
{
	struct vip_table *before = c->table;

	c->table = table;
	forget_held(c);
	return before;
}

void choice_done(struct choice *c)
{
	forget_held(c);
	c->table = vip_table_free(c->table);
}
