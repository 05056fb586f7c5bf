/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/clocks.h"

#include <sodium.h>
#include <time.h>

#include "agent/base/loop.h"

#define KEY "clock"
/*
 * The seconds between two checks of the clock. At each check, a node sends its time to the others with a probability of
 * LOOK_EVERY divided by the number of other nodes. So about one node per second does, however large the cluster is.
 */
#define LOOK_EVERY 5

static int on_look(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct clocks *c = userdata;
	uint32_t n_others = (uint32_t)liveness_count_all(cluster_liveness(c->cluster));
	int64_t now = time(NULL), boot = now - (int64_t)(now_ns() / NSEC_PER_SEC);
	bool was_set = c->boot && llabs(boot - c->boot) > LIVENESS_CLOCK_NOISE;
	AUTO_FREE char *text = xasprintf("%lld", (long long)now);

	if (n_others && (was_set || randombytes_uniform(n_others) < LOOK_EVERY))
		(void)facts_set(c->facts, KEY, (const uint8_t *)text, strlen(text));
	c->boot = boot;
	timer_at(c->timer, now_ns() + LOOK_EVERY * NSEC_PER_SEC);
	return 0;
}

static void on_document(void *userdata, uint64_t node, const char *key)
{
	struct clocks *c = userdata;
	size_t n = 0;
	const uint8_t *bytes = str_equal(key, KEY) ? facts_get(c->facts, node, KEY, &n) : NULL;
	AUTO_FREE char *text = bytes ? xstrndup((const char *)bytes, n) : NULL;

	if (text)
		liveness_take_clock(cluster_liveness(c->cluster), node,
			(uint32_t)strtoul(text, NULL, 10) - (int64_t)time(NULL));
}

void clocks_init(struct clocks *c, sd_event *loop, struct cluster *cluster, struct facts *facts)
{
	*c = (struct clocks){cluster, facts, loop_timer(loop, on_look, c)};
	facts_listen(facts, on_document, c);
	timer_at(c->timer, now_ns() + LOOK_EVERY * NSEC_PER_SEC);
}

void clocks_done(struct clocks *c)
{
	sd_event_source_disable_unref(c->timer);
}
