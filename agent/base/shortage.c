/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/shortage.h"

#include <errno.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>

#include "agent/base/log.h"
#include "agent/base/util.h"

/*
 * How long a shortage of memory, processes or file descriptors is shown to the operator after it last occurred. Health
 * checks and HAProxy pools retry more often than this, so a lasting shortage is shown without a gap.
 */
#define SHOWN_FOR (8 * NSEC_PER_SEC)

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
	char text[300];
	nsec_t until;
} last[_SHORTAGE_N];

bool shortage_is_error(int error)
{
	return error == EAGAIN || error == ENOMEM || error == EMFILE || error == ENFILE ||
	       error == ENOBUFS;
}

void shortage_note(enum shortage kind, const char *format, ...)
{
	va_list args;

	pthread_mutex_lock(&lock);
	va_start(args, format);
	(void)vsnprintf(last[kind].text, sizeof(last[kind].text), format, args);
	va_end(args);
	if (now_ns() >= last[kind].until)
		log_warning("cannot %s", last[kind].text);
	last[kind].until = now_ns() + SHOWN_FOR;
	pthread_mutex_unlock(&lock);
}

char *shortage_get(enum shortage kind)
{
	char *text;

	pthread_mutex_lock(&lock);
	text = now_ns() < last[kind].until ? xstrdup(last[kind].text) : NULL;
	pthread_mutex_unlock(&lock);
	return text;
}
