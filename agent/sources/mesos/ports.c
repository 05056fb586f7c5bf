/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/mesos/ports.h"

#include "agent/base/arena.h"

#include <string.h>

static bool is_same(const struct port_entry *a, const struct port_entry *b)
{
	return a->protocol == b->protocol &&
	       ((a->container && a->container == b->container) || (a->host && a->host == b->host));
}

static struct port_label *join(struct port_label *first, struct port_label *second)
{
	struct port_label **end = &first;

	while (*end)
		end = &(*end)->next;
	*end = second;
	return first;
}

void port_set_add(struct port_set *set, const struct port_entry *entry)
{
	struct port_entry merged = *entry;

	for (size_t i = 0; i < set->n;) {
		struct port_entry *e = &set->entries[i];

		if (!is_same(&merged, e)) {
			i++;
			continue;
		}
		merged.labels = join(e->labels, merged.labels);
		merged.container = merged.container ? merged.container : e->container;
		merged.host = merged.host ? merged.host : e->host;
		merged.name = merged.name ? merged.name : e->name;
		merged.place = merged.place ? merged.place : e->place;
		*e = set->entries[--set->n];
		i = 0; /* the merged entry may be one with those passed already */
	}
	set->entries[set->n++] = merged;
}

void port_set_restore(struct port_set *set, const struct port_entry *entry)
{
	struct port_entry restored = *entry;

	if (set->n >= PORTS_MAX)
		return;
	for (const struct port_entry *e = set->entries; e < set->entries + set->n; e++) {
		if (e->protocol == entry->protocol && e->place == entry->place)
			return;
		if (is_same(e, entry)) {
			restored.container = e->container;
			restored.host = e->host;
		}
	}
	set->entries[set->n++] = restored;
}

static bool has_value(const struct mesos_port *port, const char *value)
{
	for (size_t i = 0; i < port->n_vips; i++)
		if (strcmp(port->vips[i].value, value) == 0)
			return true;
	return false;
}

static void keep_labels(
	struct mesos_port *port, const struct port_label *labels, struct arena *arena)
{
	size_t n = 0;

	for (const struct port_label *l = labels; l; l = l->next)
		n++;
	port->vips = arena_array(arena, n, sizeof *port->vips);
	for (; labels; labels = labels->next)
		if (!has_value(port, labels->value))
			port->vips[port->n_vips++] =
				(struct task_label){labels->key, labels->value};
}

struct mesos_port *port_set_keep(
	const struct port_set *set, bool all, struct arena *arena, size_t *ret_n)
{
	struct mesos_port *ports = arena_array(arena, set->n, sizeof *ports);
	size_t n = 0;

	for (size_t i = 0; i < set->n; i++) {
		const struct port_entry *e = &set->entries[i];

		if (!all && !e->labels)
			continue;
		ports[n] = (struct mesos_port){.protocol = e->protocol,
			.name = all ? e->name : NULL,
			.place = all ? e->place : 0,
			.container_port = e->container,
			.host_port = e->host};
		keep_labels(&ports[n++], e->labels, arena);
	}
	*ret_n = n;
	return ports;
}
