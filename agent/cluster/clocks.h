/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Now and then each node tells its time, in the document "clock": s since 1970. Only views use it, through liveness.h. */
#include "agent/cluster/facts/facts.h"

struct clocks {
	struct cluster *cluster;
	struct facts *facts;
	sd_event_source *timer;
	int64_t boot; /* the time of day less the monotonic time, in s, at the last look */
};

void clocks_init(struct clocks *c, sd_event *loop, struct cluster *cluster, struct facts *facts);
void clocks_done(struct clocks *c);
