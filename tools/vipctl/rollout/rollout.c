/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/rollout/rollout.h"

#include <signal.h>
#include <stdarg.h>

#include "agent/base/disarm.h"

static volatile sig_atomic_t is_interrupted;

[[gnu::format(printf, 1, 0)]] static char *format_text(const char *format, va_list args)
{
	char *text;

	if (vasprintf(&text, format, args) < 0)
		abort();
	return text;
}

void rollout_say(const struct rollout *r, const char *format, ...)
{
	FILE *out = r->options->json ? stderr : stdout;
	AUTO_FREE char *text = nullptr;
	va_list args;

	va_start(args, format);
	text = format_text(format, args);
	va_end(args);
	fprintf(out, "%s\n", disarm(text));
	fflush(out);
}

bool rollout_fail(struct rollout *r, const char *format, ...)
{
	AUTO_FREE char *text = nullptr;
	va_list args;

	va_start(args, format);
	text = format_text(format, args);
	va_end(args);
	r->error = r->error ?: arena_strdup(r->arena, text);
	return false;
}

static void on_signal(int number)
{
	is_interrupted = number != SIGPIPE || is_interrupted;
}

/* A reader that has gone, as with a lost ssh connection, must not end the command between two steps. Under nohup, SIGHUP
 * stays ignored. */
void rollout_catch_signals(void)
{
	static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGPIPE};
	struct sigaction hangup;

	sigaction(SIGHUP, nullptr, &hangup);
	for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
		if (numbers[i] != SIGHUP || hangup.sa_handler != SIG_IGN)
			sigaction(
				numbers[i], &(struct sigaction){.sa_handler = on_signal}, nullptr);
}

bool rollout_goes_on(struct rollout *r)
{
	return !is_interrupted || r->ignores_interrupts || rollout_fail(r, "interrupted");
}

bool rollout_is_old(const struct rollout *r, const struct container *c)
{
	const struct container *before = containers_find(&r->before, c->id);
	const struct service_plan *s = service_of(r, c);

	return before && before->is_old &&
	       (s->way == WAY_BESIDE || progress_of(r, s)->stage != STAGE_BEGUN);
}

static int compare_names(const void *a, const void *b)
{
	return strverscmp(*(const char *const *)a, *(const char *const *)b);
}

const char *rollout_names(const struct rollout *r, container_filter filter)
{
	AUTO_FREE const char **list = xcalloc(r->now.n + 1, sizeof(*list));
	const char *names = "";
	size_t n = 0;

	EACH_CONTAINER (c, &r->now)
		if (filter(r, c))
			list[n++] = c->name;
	qsort(list, n, sizeof(*list), compare_names);
	for (size_t i = 0; i < n; i++)
		names = arena_printf(r->arena, "%s%s%s", names, i ? ", " : "", list[i]);
	return names;
}
