/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/mesos/scout.h"

#include "agent/base/loop.h"

/* The time that a master has for its answer, and the least time from one round of all masters to the next. */
#define PATIENCE NSEC_PER_SEC

struct scout {
	const struct config *config;
	const struct requester *silent;
	struct scout_handler handler;
	sd_event_source *timer;
	struct requester *health, *search;
	bool at_work, asks_health;
	size_t next;     /* the index of the next master to ask */
	nsec_t round_at; /* when this round began */
};

void scout_start_at(struct scout *s, nsec_t when)
{
	if (!s->at_work)
		timer_at(s->timer, when);
}

void scout_stop(struct scout *s)
{
	request_drop(s->health);
	request_drop(s->search);
	s->at_work = s->asks_health = false;
	s->next = 0;
	timer_at(s->timer, UINT64_MAX);
}

/* Returns the master to ask next in this round, or NULL at its end. */
static const char *next_master(struct scout *s)
{
	char *const *masters = s->config->masters;

	if (!s->handler.may_search(s->handler.userdata))
		return NULL;
	for (size_t i = 0; masters && masters[i]; i++)
		if (i >= s->next && !request_is_at(s->silent, masters[i])) {
			s->next = i + 1;
			return masters[i];
		}
	return NULL;
}

/* A request can end before its begin() returns, so each is the last thing that a turn does. */
static int on_timer(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct scout *s = userdata;
	const nsec_t now = now_ns();
	const char *master;

	request_drop(s->search);
	if (s->next == 0)
		s->round_at = now;
	master = s->at_work ? next_master(s) : NULL;
	timer_at(s->timer, (master ? now : s->round_at) + PATIENCE);
	if (master) {
		request_begin(s->search, master, REQUEST_LEADS, false);
		return 0;
	}
	s->next = 0;
	s->at_work = true;
	if (!s->asks_health) {
		s->asks_health = true;
		request_begin_beside(s->health, s->silent, REQUEST_HEALTH);
	}
	return 0;
}

/* Any status counts, since a proxy may refuse /health. After a failure, the next round asks again. */
static void on_health(void *userdata, const struct request_end *end)
{
	struct scout *s = userdata;

	s->asks_health = false;
	if (!end->answered)
		return;
	scout_stop(s);
	s->handler.alive(s->handler.userdata);
}

static void on_search(void *userdata, const struct request_end *end)
{
	struct scout *s = userdata;
	const size_t asked = s->next - 1;

	if (end->outcome != REQUEST_WHOLE) {
		timer_at(s->timer, now_ns());
		return;
	}
	scout_stop(s);
	s->handler.found(s->handler.userdata, asked);
}

static int on_body(void *userdata, const char *bytes, size_t n)
{
	return REQUEST_GO_ON;
}

static bool on_connecting(void *userdata, const struct ip_addr *address)
{
	struct scout *s = userdata;

	return s->handler.connecting(s->handler.userdata, address);
}

int scout_new(sd_event *loop, const struct config *config, const struct requester *silent,
	const struct scout_handler *handler, struct scout **ret)
{
	struct scout *s = xcalloc(1, sizeof(*s));
	int r;

	*s = (struct scout){.config = config,
		.silent = silent,
		.handler = *handler,
		.timer = loop_timer(loop, on_timer, s)};
	r = requester_new(loop, config,
		&(struct request_handler){on_body, on_connecting, on_health, s}, &s->health);
	if (r >= 0)
		r = requester_new(loop, config,
			&(struct request_handler){on_body, on_connecting, on_search, s},
			&s->search);
	*ret = r < 0 ? scout_free(s) : s;
	return r;
}

struct scout *scout_free(struct scout *s)
{
	if (!s)
		return NULL;
	requester_free(s->health);
	requester_free(s->search);
	sd_event_source_disable_unref(s->timer);
	free(s);
	return NULL;
}
