/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pulse.h"

#include <errno.h>
#include <sys/socket.h>

#include "agent/base/loop.h"
#include "agent/base/shortage.h"
#include "agent/ingress/haproxy/runtime.h"

#define EVERY (500 * NSEC_PER_MSEC)

struct pulse {
	const char *socket;
	void (*changed)(void *userdata);
	void *userdata;
	sd_event_source *timer;
	/* The connection on which HAProxy's answer is awaited; negative if there is none. */
	int question;
	struct proxy_record record;
};

static void end_question(struct pulse *p)
{
	cleanup_close(&p->question);
	p->question = -1;
}

/* Records whether HAProxy has answered the open question. A connection that closes without an answer counts neither
 * way, because a process that ends in a reload may do that. */
static void look_for_answer(struct pulse *p)
{
	char answer[256];
	ssize_t n = recv(p->question, answer, sizeof(answer), 0);

	if (n < 0 && errno == EAGAIN) {
		pool_rules_take_news(&p->record, PROXY_NEWS_SILENCE, EVERY);
		return;
	}
	if (n > 0)
		pool_rules_take_news(&p->record, PROXY_NEWS_ANSWER, EVERY);
	end_question(p);
}

static void ask(struct pulse *p)
{
	p->question = runtime_ping(p->socket);
	if (p->question == -EAGAIN) /* The listen queue of HAProxy's socket is full. */
		pool_rules_take_news(&p->record, PROXY_NEWS_SILENCE, EVERY);
	else if (shortage_is_error(-p->question))
		shortage_note(SHORTAGE_TASKS, "open a socket: %s", strerror(-p->question));
	else if (p->question < 0)
		pool_rules_take_news(&p->record, PROXY_NEWS_REFUSAL, EVERY);
}

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct pulse *p = userdata;
	enum proxy_state before = p->record.state;

	if (p->question >= 0)
		look_for_answer(p);
	if (p->question < 0)
		ask(p);
	timer_at(p->timer, now_ns() + EVERY);
	if (p->record.state != before)
		p->changed(p->userdata);
	return 0;
}

void pulse_switch(struct pulse *p, bool on)
{
	if (on == timer_is_on(p->timer))
		return;
	end_question(p);
	p->record = (struct proxy_record){0};
	timer_at(p->timer, on ? 0 : UINT64_MAX);
}

enum proxy_state pulse_state(const struct pulse *p)
{
	return p->record.state;
}

bool pulse_is_silent(const struct pulse *p)
{
	return p->record.silent_for &&
	       (p->record.state == PROXY_LATE || p->record.state == PROXY_HANGS);
}

struct pulse *pulse_new(
	sd_event *loop, const char *socket, void (*changed)(void *userdata), void *userdata)
{
	struct pulse *p = xcalloc(1, sizeof(*p));

	*p = (struct pulse){socket, changed, userdata, .question = -1};
	p->timer = loop_timer(loop, on_time, p);
	return p;
}

struct pulse *pulse_free(struct pulse *p)
{
	if (!p)
		return NULL;
	sd_event_source_disable_unref(p->timer);
	end_question(p);
	free(p);
	return NULL;
}
