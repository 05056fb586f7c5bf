/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Now and then each node tells the others its time in seconds since 1970, as the document "clock". The differences go
 * to liveness.h. They are only shown to people, and decide nothing.
 *
 * In a large cluster, the others notice a wrong clock after about two seconds for each node.
 */
#include "agent/cluster/facts/facts.h"

struct clocks {
	struct cluster *cluster;
	struct facts *facts;
	sd_event_source *timer;
	/* The wall clock minus the monotonic clock at the last check, in seconds. A change shows that the clock was
	 * set. */
	int64_t boot;
};

void clocks_init(struct clocks *c, sd_event *loop, struct cluster *cluster, struct facts *facts);
void clocks_done(struct clocks *c);
