/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/saver.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "agent/base/log.h"
#include "agent/base/util.h"

struct saver {
	const struct saver_type *type;
	char *path;
	void *_Atomic next;
	atomic_bool stop;
	sem_t wake;
	bool has_thread;
	pthread_t thread;
};

static void save_next(struct saver *s)
{
	void *content = atomic_exchange(&s->next, NULL);
	int r;

	if (!content)
		return;
	r = s->type->save(content, s->path);
	if (r < 0)
		log_warning("%s: %s; %s", s->path, strerror(-r), s->type->loss);
	s->type->drop(content);
}

static void *thread_main(void *userdata)
{
	struct saver *s = userdata;

	while (!atomic_load(&s->stop)) {
		sem_wait(&s->wake);
		save_next(s);
	}
	return NULL;
}

void saver_put(struct saver *s, void *content)
{
	void *old = atomic_exchange(&s->next, content);

	if (old)
		s->type->drop(old);
	if (!s->has_thread)
		s->has_thread = pthread_create(&s->thread, NULL, thread_main, s) == 0;
	if (s->has_thread)
		sem_post(&s->wake);
	else
		save_next(s);
}

struct saver *saver_new(const struct saver_type *type, const char *path)
{
	struct saver *s = xcalloc(1, sizeof(*s));

	s->type = type;
	s->path = xstrdup(path);
	sem_init(&s->wake, 0, 0);
	return s;
}

struct saver *saver_free(struct saver *s)
{
	if (!s)
		return NULL;
	atomic_store(&s->stop, true);
	sem_post(&s->wake);
	if (s->has_thread)
		pthread_join(s->thread, NULL);
	save_next(s);
	sem_destroy(&s->wake);
	free(s->path);
	free(s);
	return NULL;
}
