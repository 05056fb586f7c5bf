/* SPDX-License-Identifier: GPL-2.0-or-later */
/* These steps of `vipctl why` say whether connections to a VIP can collide with others that reach the same backend
 * from the same source port. */
#include "agent/inspect/standing/collisions.h"
#include "agent/inspect/why/why_steps.h"

void why_check_ways(struct trace *t)
{
	CLEANUP(collision_words_done)
	struct collision_words w = collision_words_find(t->in, t->object->vip);

	if (w.is_protected)
		why_step(t, SEVERITY_OK, NULL,
			"protected, because %s: clients of this host connect from the VIP's "
			"address, and "
			"backends see the node's",
			w.protected_because);
	if (w.corrected_because)
		why_step(t, SEVERITY_OK, NULL,
			"connection tracking corrects its answers, because %s",
			w.corrected_because);
	if (w.collisions)
		why_step(t,
			why_ways_collide(t->in, &t->object->vip->key) ? SEVERITY_WARNING
								      : SEVERITY_NOTE,
			w.fix, "%s", w.collisions);
}
