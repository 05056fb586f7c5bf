/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/outlier/walker.h"

#include <pthread.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/queue.h"

struct walker {
	void (*done)(void *userdata, const struct walk *walk);
	void *userdata;
	pthread_t thread;
	bool has_thread, is_busy;
	struct walk last; /* A sentinel: the thread ends when it finds this item in `todo`. */
	struct queue *todo, *finished;
	sd_event_source *io;
};

static void run_walk(struct walker *w, struct walk *walk)
{
	nsec_t begun = thread_time_ns();

	if (walk->port)
		walk->has_sent = closed_sockets_any_sends(walk->port, now_ns() - walk->since);
	else
		walk->abandoned = closed_sockets_abandoned(&walk->n_abandoned);
	walk->cost = thread_time_ns() - begun;
	queue_push(w->finished, walk);
}

static void *thread_main(void *userdata)
{
	struct walker *w = userdata;
	struct walk *walk;

	while ((walk = queue_wait(w->todo, UINT64_MAX)) != &w->last)
		run_walk(w, walk);
	return NULL;
}

static int on_finished(sd_event_source *source, int fd, uint32_t revents, void *userdata)
{
	struct walker *w = userdata;
	struct walk *walk;

	while ((walk = queue_pop(w->finished))) {
		w->is_busy = false;
		w->done(w->userdata, walk);
		free(walk);
	}
	return 0;
}

bool walker_is_busy(const struct walker *w)
{
	return w->is_busy;
}

void walker_start(struct walker *w, uint16_t port, nsec_t since)
{
	struct walk *walk = xcalloc(1, sizeof(*walk));

	*walk = (struct walk){port, since};
	w->is_busy = true;
	if (!w->has_thread)
		w->has_thread = pthread_create(&w->thread, NULL, thread_main, w) == 0;
	if (w->has_thread)
		queue_push(w->todo, walk);
	else
		run_walk(w, walk);
}

struct walker *walker_new(
	sd_event *loop, void (*done)(void *userdata, const struct walk *walk), void *userdata)
{
	struct walker *w = xcalloc(1, sizeof(*w));

	*w = (struct walker){
		done, userdata, .todo = queue_new(SIZE_MAX), .finished = queue_new(SIZE_MAX)};
	/* This runs only while vipd starts, where a lack of file descriptors is fatal; see loop.h. */
	if (!w->todo || !w->finished) {
		log_error("no file descriptor is left; giving up; the kernel keeps forwarding");
		abort();
	}
	w->io = loop_watch(loop, queue_fd(w->finished), on_finished, w);
	return w;
}

static void drop_walk(void *walk)
{
	free(((struct walk *)walk)->abandoned);
	free(walk);
}

struct walker *walker_free(struct walker *w)
{
	if (!w)
		return NULL;
	if (w->has_thread) {
		queue_push(w->todo, &w->last);
		pthread_join(w->thread, NULL);
	}
	sd_event_source_disable_unref(w->io);
	queue_free(w->todo, drop_walk);
	queue_free(w->finished, drop_walk);
	free(w);
	return NULL;
}
