/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/problems/teller.h"

#include <sodium.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/inspect/problems/told.h"

#define LOOK_EVERY NSEC_PER_SEC
/* The expensive checks for problems run only at one in this many polls. */
#define SLOW_EVERY 10

struct teller {
	const struct daemon *d;
	teller_found_fn found;
	void *userdata;
	sd_event_source *timer;
	unsigned int n_looks;
	/* The expensive checks found these problems at their last run. */
	struct problems slow;
	struct told_list seen; /* The last poll found these problems. */
	/* This text, the list of this node's problems, was last shared with the other nodes. If it is NULL, they may
	 * still have a text from before vipd's restart. */
	char *told;
	/* A changed list of problems is shared at this time. It is 0 if no change is waiting. */
	nsec_t due;
};

static void tell(struct teller *t, char *text)
{
	int r = facts_set(t->d->facts, TOLD_DOCUMENT, (const uint8_t *)text, strlen(text));

	if (r < 0)
		log_debug("cannot tell the other nodes the problems of this one: %s",
			facts_error_text(r));
	free(t->told);
	t->told = r < 0 ? NULL : xstrdup(text);
	t->due = 0;
}

static int on_look(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct teller *t = userdata;
	AUTO_PROBLEMS struct problems p = problems_find_told(t->d, false);
	const struct told_list before = t->seen;
	size_t n_nodes = liveness_count_all(cluster_liveness(t->d->cluster));
	AUTO_FREE char *text = NULL;
	nsec_t now = now_ns();

	if (t->n_looks++ % SLOW_EVERY == 0) {
		problems_done(&t->slow);
		t->slow = problems_find_told(t->d, true);
	}
	t->found(t->userdata, &p, &t->slow);
	t->seen.n = 0;
	told_add(&t->seen, &p, &before, wall_us() / 1000000);
	told_add(&t->seen, &t->slow, &before, wall_us() / 1000000);
	text = told_to_text(&t->seen);
	if (t->told && strcmp(text, t->told) == 0)
		t->due = 0;
	else if (!t->due)
		t->due = now + TOLD_AFTER - 3 * LOOK_EVERY / 2 +
			 randombytes_uniform((uint32_t)n_nodes + 1) * TOLD_SPREAD;
	else if (now >= t->due)
		tell(t, text);
	timer_at(t->timer, now + LOOK_EVERY);
	return 0;
}

struct teller *teller_new(const struct daemon *d, teller_found_fn found, void *userdata)
{
	struct teller *t = xcalloc(1, sizeof(*t));

	t->d = d;
	t->found = found;
	t->userdata = userdata;
	t->timer = loop_timer(d->loop, on_look, t);
	timer_at(t->timer, now_ns() + LOOK_EVERY);
	return t;
}

struct teller *teller_free(struct teller *t)
{
	if (t) {
		sd_event_source_disable_unref(t->timer);
		problems_done(&t->slow);
		free(t->told);
	}
	free(t);
	return NULL;
}
