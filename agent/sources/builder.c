/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Builds the table of VIPs in a thread, one job at a time. The main loop fills a job with the content of all sources,
 * the thread makes the table, and the loop hands that on before it fills the next job. So each build knows who owns
 * which address in the table before. */
#include "agent/sources/builder.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>

#include "agent/base/loop.h"
#include "agent/base/queue.h"

struct job {
	bool is_last; /* This job only tells the thread to end. */
	size_t n;
	struct source_content contents[BUILDER_SOURCES_MAX];
	/* Bit masks of the sources of VIPs that have no data yet, that have not delivered all their data, and that have
	 * only the data saved before vipd's restart. */
	unsigned int lacks, incomplete, unchecked;
	nsec_t since;
	struct vip_table *table; /* The table that the thread has built. */
};

struct builder {
	struct vip_table_options options;
	struct builder_handler handler;
	size_t n_sources;
	struct source *sources[BUILDER_SOURCES_MAX];
	nsec_t since;            /* The time of the first change that is in no job yet, or 0. */
	bool busy;               /* The thread has a job. */
	bool begun;              /* The handler has got its first table. */
	struct catalog *catalog; /* Only the builder's thread uses the catalog. */
	struct queue *jobs, *results;
	sd_event_source *begin, *io;
	bool has_thread;
	pthread_t thread;
};

static void job_free(void *item)
{
	struct job *job = item;

	for (size_t i = 0; i < job->n; i++) {
		vip_table_free(job->contents[i].table);
		if (job->contents[i].offers)
			job->contents[i].drop(job->contents[i].offers);
	}
	vip_table_free(job->table);
	free(job);
}

/* --- in the thread ---------------------------------------------------------- */

static void build(struct builder *b, struct job *job)
{
	uint64_t now;
	struct owners_basis *basis = b->options.basis(b->options.basis_userdata, &now);
	struct vip_table *tasks = NULL;

	for (size_t i = 0; i < job->n; i++) {
		const struct source_content *content = &job->contents[i];

		tasks = tasks ?: content->table;
		if (content->offers)
			content->add(content->offers, b->catalog, basis, now);
	}
	job->table = catalog_build(b->catalog, tasks, basis, now);
	owners_basis_unref(basis);
	job->table->lacks = job->lacks;
	job->table->incomplete = job->incomplete;
	job->table->unchecked = job->unchecked;
}

static void *thread_main(void *userdata)
{
	struct builder *b = userdata;

	for (;;) {
		struct job *job = queue_wait(b->jobs, UINT64_MAX);

		if (!job)
			continue;
		if (job->is_last) {
			free(job);
			return NULL;
		}
		build(b, job);
		queue_push(b->results, job);
	}
}

/* --- in the loop ------------------------------------------------------------ */

static int on_begin(sd_event_source *s, void *userdata)
{
	struct builder *b = userdata;
	struct job *job = xcalloc(1, sizeof(*job));

	for (size_t i = 0; i < b->n_sources; i++) {
		const struct source *source = b->sources[i];

		job->contents[job->n++] = source->content(source->self);
		if (source->knowledge == KNOWLEDGE_NONE)
			job->lacks |= source->part;
		if (source->knowledge != KNOWLEDGE_COMPLETE)
			job->incomplete |= source->part;
		if (source->knowledge == KNOWLEDGE_DISK)
			job->unchecked |= source->part;
	}
	job->since = b->since;
	b->since = 0;
	b->busy = true;
	queue_push(b->jobs, job);
	return 0;
}

/* Schedules a build of the VIP table if a source has changed and the builder's thread is idle. The build starts in the
 * next turn of the event loop, because the source may be in the middle of its change. */
static void begin_soon(struct builder *b)
{
	if (b->since && !b->busy)
		sd_event_source_set_enabled(b->begin, SD_EVENT_ONESHOT);
}

static int on_result(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct builder *b = userdata;
	struct job *job;

	while ((job = queue_pop(b->results))) {
		const struct vip_table *t = job->table;

		b->busy = false;
		b->begun |= !t->lacks || t->n_vips || t->tasks;
		if (b->begun)
			b->handler.table(b->handler.userdata, STEAL(job->table), job->since);
		job_free(job);
	}
	begin_soon(b);
	return 0;
}

static void on_changed(void *userdata, nsec_t since)
{
	struct builder *b = userdata;

	if (!b->since)
		b->since = since ? since : now_ns();
	begin_soon(b);
}

void builder_kick(struct builder *b)
{
	on_changed(b, now_ns());
}

void builder_add(struct builder *b, struct source *source)
{
	assert(b->n_sources < BUILDER_SOURCES_MAX);
	b->sources[b->n_sources++] = source;
	source->changed = on_changed;
	source->userdata = b;
	builder_kick(b);
}

bool builder_is_idle(const struct builder *b)
{
	return !b->since && !b->busy;
}

/* --- creating and freeing --------------------------------------------------- */

int builder_new(sd_event *loop, const struct vip_table_options *options,
	const struct builder_handler *handler, struct builder **ret)
{
	struct builder *b = xcalloc(1, sizeof(*b));
	int r;

	b->options = *options;
	b->catalog = catalog_new(options);
	b->handler = *handler;
	b->jobs = queue_new(SIZE_MAX);
	b->results = queue_new(SIZE_MAX);
	r = b->jobs && b->results ? sd_event_add_defer(loop, &b->begin, on_begin, b) : -EMFILE;
	if (r >= 0)
		r = -pthread_create(&b->thread, NULL, thread_main, b);
	if (r < 0) {
		builder_free(b);
		return r;
	}
	b->has_thread = true;
	sd_event_source_set_enabled(b->begin, SD_EVENT_OFF);
	b->io = loop_watch(loop, queue_fd(b->results), on_result, b);
	*ret = b;
	return 0;
}

struct builder *builder_free(struct builder *b)
{
	if (!b)
		return NULL;
	if (b->has_thread) {
		struct job *last = xcalloc(1, sizeof(*last));

		last->is_last = true;
		queue_push(b->jobs, last);
		pthread_join(b->thread, NULL);
	}
	for (size_t i = 0; i < b->n_sources; i++)
		b->sources[i]->changed = NULL;
	sd_event_source_disable_unref(b->begin);
	sd_event_source_disable_unref(b->io);
	queue_free(b->jobs, job_free);
	queue_free(b->results, job_free);
	catalog_free(b->catalog);
	free(b);
	return NULL;
}
