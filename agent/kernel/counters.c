/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/counters.h"

#include <errno.h>
#include <sys/param.h>
#include <time.h>

#include "agent/base/loop.h"

/*
 * The least pause between two readings of the IPVS counters. The kernel updates the numbers of open connections at
 * once, and the other counters every 2 s.
 */
#define PAUSE NSEC_PER_SEC
/*
 * The pause between two readings is at least this many times the CPU time of one, which limits them to 1 % of a core.
 */
#define IDLE 100

struct counters {
	struct auditor *auditor;
	struct audit audit;
	sd_event_source *timer;
	void (*read)(void *userdata, const struct traffic_table *before);
	void *userdata;
	struct traffic_table *last, *fresh;
	nsec_t at, cost, last_cost;
};

/* Reads the IPVS counters, in the auditor's thread. Using `last` is safe: the event loop leaves it alone meanwhile. */
static int look(struct audit *audit, struct kernel *kernel)
{
	struct counters *c = audit->userdata;
	nsec_t begun = thread_time_ns();
	int r = kernel_read_traffic(kernel, c->last, &c->fresh);

	c->cost = usual_cost(&c->last_cost, thread_time_ns() - begun);
	return r;
}

/*
 * Takes over a finished reading, and schedules the next one. A failure is not logged here, because the periodic check
 * of the kernel's state also reads IPVS, and reports it.
 */
static void on_read(struct audit *audit)
{
	struct counters *c = audit->userdata;
	struct traffic_table *before = c->last;

	if (audit->error == -ECANCELED)
		return;
	c->last = STEAL(c->fresh);
	c->at = now_ns();
	timer_at(c->timer, c->at + MAX(PAUSE, IDLE * c->cost));
	if (c->last)
		c->read(c->userdata, before);
	traffic_table_free(before);
}

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct counters *c = userdata;

	auditor_submit(c->auditor, &c->audit);
	return 0;
}

struct counters *counters_new(sd_event *loop, struct auditor *auditor, const char *device,
	void (*read)(void *userdata, const struct traffic_table *before), void *userdata)
{
	struct counters *c = xcalloc(1, sizeof(*c));

	*c = (struct counters){.auditor = auditor,
		.audit = {.open.device = device, .look = look, .done = on_read, .userdata = c},
		.timer = loop_timer(loop, on_time, c),
		.read = read,
		.userdata = userdata};
	timer_at(c->timer, now_ns() + PAUSE);
	return c;
}

struct counters *counters_free(struct counters *c)
{
	if (!c)
		return NULL;
	sd_event_source_disable_unref(c->timer);
	traffic_table_free(c->last);
	traffic_table_free(c->fresh);
	free(c);
	return NULL;
}

void counters_hurry(struct counters *c)
{
	if (c && timer_is_on(c->timer))
		timer_at(c->timer, 0);
}

struct counted counters_last(const struct counters *c)
{
	return c ? (struct counted){c->last, c->at} : (struct counted){0};
}
