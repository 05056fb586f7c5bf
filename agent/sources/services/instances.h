/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* All instances of this node, and the key by which a reading finds them again. Pure, but for instances_deliver(). */
#include "agent/sources/services/instance.h"

/* Those from files come first, and each kind is in the order of its last reading. */
struct instances {
	size_t n;
	struct instance **list;
};
void instances_done(struct instances *all);

/* NOLINTBEGIN(bugprone-macro-parentheses): `in` is the name that it declares */
#define EACH_INSTANCE(in, all)                             \
	for (struct instance **in##_at = (all)->list, *in; \
		in##_at && in##_at < (all)->list + (all)->n && (in = *in##_at); in##_at++)
/* NOLINTEND(bugprone-macro-parentheses) */

/* Adds an instance from the state file. */
struct instance *instances_add_stored(struct instances *all, const struct offered *o);
/* Takes a whole reading of the files, or with `are_tagged` of the tags. Returns the instances that are neither among
 * its services nor its endings. The caller frees them. */
[[nodiscard]] struct instances instances_read(
	struct instances *all, const struct offered_list *reading, bool are_tagged);
/* Adds the instances to a list, except those that have gone. */
void instances_tell(const struct instances *all, struct offered_list *to);

/* Calls instance_take() with the present time. */
unsigned int instances_deliver(struct instance *in, struct instance_event e);
