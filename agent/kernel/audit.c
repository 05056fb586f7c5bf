/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/audit.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>

#include "agent/base/loop.h"
#include "agent/base/queue.h"

struct auditor {
	pthread_t thread;
	bool running;
	atomic_bool stop;  /* what has not begun is cancelled */
	struct audit last; /* of `todo`: ends the thread */
	struct queue *todo, *finished;
	sd_event_source *io;
};

static int cmp_text(const void *a, const void *b)
{
	return strcmp(a, b);
}

/* Compares steps as text. */
void audit_keep_confirmed(struct plan *plan, const struct plan *earlier)
{
	AUTO_FREE char(*texts)[STEP_STRLEN] = xcalloc(earlier->n_steps, sizeof(*texts));
	char text[STEP_STRLEN];
	size_t kept = 0;

	for (size_t i = 0; i < earlier->n_steps; i++)
		step_format(&earlier->steps[i], texts[i]);
	qsort(texts, earlier->n_steps, sizeof(*texts), cmp_text);
	for (size_t i = 0; i < plan->n_steps; i++) {
		step_format(&plan->steps[i], text);
		if (bsearch(text, texts, earlier->n_steps, sizeof(*texts), cmp_text))
			plan->steps[kept++] = plan->steps[i];
	}
	plan->n_steps = kept;
}

/* Reads the kernel and plans. 0 or a negative errno. */
static int look(struct audit *a, struct kernel *kernel, struct plan *plan)
{
	int r;

	a->have = kernel_state_free(a->have);
	r = kernel_read(kernel, &a->have);
	return r < 0 || !a->want ? r : plan_make(plan, a->have, a->want, &a->options);
}

static int look_twice(struct audit *a, struct kernel *kernel)
{
	struct plan first = {0};
	int r = look(a, kernel, &first);

	if (r < 0 || first.n_steps == 0) {
		a->plan = first;
		return r;
	}
	r = look(a, kernel, &a->plan);
	if (a->plan.n_steps != first.n_steps ||
		memcmp(a->plan.steps, first.steps, first.n_steps * sizeof(*first.steps)) != 0)
		audit_keep_confirmed(&a->plan, &first);
	plan_done(&first);
	return r;
}

static void run_audit(struct audit *a)
{
	nsec_t begun = now_ns();
	struct kernel *kernel = NULL;

	a->have = NULL;
	a->plan = (struct plan){0};
	a->error = kernel_open(&a->open, &kernel, NULL);
	if (a->error >= 0)
		a->error = a->look ? a->look(a, kernel) : look_twice(a, kernel);
	kernel_free(kernel);
	if (a->error >= 0 && a->then)
		a->then(a);
	if (a->error < 0) {
		a->have = kernel_state_free(a->have);
		plan_done(&a->plan);
	}
	a->duration = now_ns() - begun;
}

static void *thread_main(void *userdata)
{
	struct auditor *r = userdata;
	struct audit *a;

	while ((a = queue_wait(r->todo, UINT64_MAX)) != &r->last) {
		if (atomic_load(&r->stop))
			a->error = -ECANCELED;
		else
			run_audit(a);
		queue_push(r->finished, a);
	}
	return NULL;
}

static int on_finished(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct auditor *r = userdata;
	struct audit *a;

	while ((a = queue_pop(r->finished)))
		a->done(a);
	return 0;
}

void auditor_submit(struct auditor *r, struct audit *audit)
{
	queue_push(r->todo, audit);
}

int auditor_new(sd_event *loop, struct auditor **ret)
{
	struct auditor *r = xcalloc(1, sizeof(*r));
	int x = -EMFILE;

	r->todo = queue_new(SIZE_MAX);
	r->finished = queue_new(SIZE_MAX);
	if (r->todo && r->finished)
		x = -pthread_create(&r->thread, NULL, thread_main, r);
	r->running = x == 0;
	if (x < 0) {
		auditor_free(r);
		return x;
	}
	r->io = loop_watch(loop, queue_fd(r->finished), on_finished, r);
	*ret = r;
	return 0;
}

struct auditor *auditor_free(struct auditor *r)
{
	if (!r)
		return NULL;
	if (r->running) {
		atomic_store(&r->stop, true);
		queue_push(r->todo, &r->last);
		pthread_join(r->thread, NULL);
		on_finished(NULL, -1, 0, r);
	}
	sd_event_source_disable_unref(r->io);
	queue_free(r->todo, free);
	queue_free(r->finished, free);
	free(r);
	return NULL;
}
