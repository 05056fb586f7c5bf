/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/history/journal.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/base/items.h"
#include "agent/base/loop.h"
#include "agent/base/state_file.h"
#include "agent/inspect/history/event_filter.h"
#include "agent/inspect/put.h"

/* Events that are written at once, a few microseconds each, and the time until the next ones. */
#define EVENTS_AT_ONCE 64
#define NEXT_EVENTS (10 * NSEC_PER_MSEC)
/* The time until the next ones while the file cannot be written. */
#define NEXT_TRY NSEC_PER_SEC
/* Bytes that are read at once for a client. */
#define PIECE 65536
/* The timeline cuts the names of a merged event after about so many bytes. */
#define NAMES_BYTES 600

struct journal {
	char *path, *older;
	const struct events *events;
	char *(*line)(const struct event *e);
	sd_event_source *timer;
	uint64_t next; /* the event to be written */
	struct state_file *file;
	uint64_t next_for_timeline;
	/* The timeline is a ring of lines with their ends. It has those from the number `oldest` to before `newest`. */
	size_t oldest, newest, n_bytes;
	char *timeline[JOURNAL_KEPT];
};

static const struct state_format journal_format = {
	.log_max = JOURNAL_BYTES, .loss = "vipctl events will not show what happens now"};

/* Returns NULL unless it is a regular file: a pipe would block, and a device may have no end. */
static FILE *open_to_read(const char *path)
{
	int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	struct stat st;
	FILE *f = fd >= 0 && fstat(fd, &st) == 0 && S_ISREG(st.st_mode) ? fdopen(fd, "r") : NULL;

	if (!f && fd >= 0)
		close(fd);
	return f;
}

/* --- the timeline ---------------------------------------------------------- */

static void timeline_drop(struct journal *j)
{
	AUTO_FREE char *line = j->timeline[j->oldest++ % JOURNAL_KEPT];

	j->n_bytes -= strlen(line);
}

/* Takes the line over. */
static void timeline_add(struct journal *j, char *line)
{
	j->n_bytes += strlen(line);
	while (j->oldest < j->newest &&
		(j->newest - j->oldest == JOURNAL_KEPT || j->n_bytes > JOURNAL_KEPT_BYTES))
		timeline_drop(j);
	j->timeline[j->newest++ % JOURNAL_KEPT] = line;
}

static void timeline_add_new(struct journal *j)
{
	for (; j->next_for_timeline < events_next(j->events); j->next_for_timeline++) {
		const struct event *e = events_get(j->events, j->next_for_timeline);

		if (e && e->text)
			timeline_add(j, j->line(e));
	}
}

static void timeline_add_stored(struct journal *j, const char *path)
{
	FILE *f = open_to_read(path);
	AUTO_FREE char *line = NULL;
	size_t size = 0;

	if (!f)
		return;
	for (ssize_t n; (n = getline(&line, &size, f)) > 0;) {
		const char *zero = memrchr(line, '\0', (size_t)n); /* A power cut leaves these. */
		const char *begin = zero ? zero + 1 : line;

		if (line[n - 1] == '\n' && strstr(begin, "\"text\":\""))
			timeline_add(j, xstrdup(begin));
	}
	fclose(f);
}

/* Returns a line of the journal's own. Caller frees. */
static char *say(const struct journal *j, uint64_t wall, const char *text)
{
	return j->line(&(struct event){
		.kind = EVENT_MORE, .wall_us = wall, .subject = (char *)"events", .text = (char *)text});
}

/* Returns the line to show, or NULL if it does not match, or if a full disk has cut it. Caller frees. */
static char *filter_line(const char *line, const char *filter, const char *word)
{
	AUTO_JSON json_object *e = strcasestr(line, word) ? json_tokener_parse(line) : NULL;
	AUTO_FREE char *subject =
		json_object_is_type(e, json_type_object) ? event_filter(e, filter, EVENT_BY_PART) : NULL;
	const char *names = text_at(e, "detail");
	const char *end = strlen(names) > NAMES_BYTES ? strchr(names + NAMES_BYTES, ',') : NULL;
	AUTO_FREE char *first = end ? xasprintf("%.*s, ...", (int)(end - names), names) : NULL;

	if (!subject)
		return NULL;
	if (event_is_merged(e)) {
		if (first)
			put_string(e, "detail", first);
		put_string(e, "subject", subject);
	}
	return put_to_text(STEAL(e));
}

char *journal_timeline(const struct journal *j, const char *filter)
{
	/* To look for this in the text spares most lines the parser. JSON would escape these characters. */
	AUTO_FREE char *word = xstrndup(filter, strcspn(filter, ":/\"\\"));
	char *found[JOURNAL_TIMELINE], *text;
	size_t n = 0, n_bytes;
	FILE *f = xopen_memstream(&text, &n_bytes);

	for (size_t i = j->newest; i-- > j->oldest && n < JOURNAL_TIMELINE;)
		n += (found[n] = filter_line(j->timeline[i % JOURNAL_KEPT], filter, word)) != NULL;
	if (j->oldest && n < JOURNAL_TIMELINE) {
		AUTO_JSON json_object *e = json_tokener_parse(j->timeline[j->oldest % JOURNAL_KEPT]);
		double time = json_object_get_double(json_object_object_get(e, "time"));

		found[n++] = say(j, time > 0 && time < 1e11 ? (uint64_t)(time * 1e6) : 0,
			"the search ends here; vipctl events may have older ones");
	}
	while (n) {
		fputs(found[--n], f);
		free(found[n]);
	}
	fclose(f);
	return text;
}

/* --- writing --------------------------------------------------------------- */

/* Writes the next ones. True if there are more. */
static bool write_some(struct journal *j)
{
	char *text = NULL;
	const struct event *e;
	size_t n = 0;
	FILE *f = xopen_memstream(&text, &n);

	if (j->next < events_first(j->events)) {
		AUTO_FREE char *words = xasprintf("%" PRIu64 " events came too fast to be stored",
			events_first(j->events) - j->next);
		AUTO_FREE char *line = say(j, wall_us(), words);

		fputs(line, f);
		j->next = events_first(j->events);
	}
	for (int i = 0; i < EVENTS_AT_ONCE && (e = events_get(j->events, j->next)); i++) {
		AUTO_FREE char *line = j->line(e);

		fputs(line, f);
		j->next++;
	}
	fclose(f);
	if (n > 0)
		state_file_save(j->file, STEAL(text));
	free(text);
	return j->next < events_next(j->events);
}

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct journal *j = userdata;
	AUTO_FREE char *failure = NULL;

	if (state_file_is_saved(j->file, &failure)) {
		if (j->next == events_next(j->events))
			return 0;
		(void)write_some(j);
	}
	timer_at(j->timer, now_ns() + (failure ? NEXT_TRY : NEXT_EVENTS));
	return 0;
}

void journal_wake(struct journal *j)
{
	if (!j)
		return;
	timeline_add_new(j);
	if (!timer_is_on(j->timer))
		timer_at(j->timer, now_ns() + NEXT_EVENTS);
}

/* --- reading --------------------------------------------------------------- */

struct reading {
	FILE *files[2]; /* NULL: read, or not there */
};

/* Whole lines are not needed: the pieces come one after the other. */
static char *reading_next(void *userdata, bool *ret_end)
{
	struct reading *r = userdata;

	for (size_t i = 0; i < ARRAY_SIZE(r->files); i++) {
		char *text = r->files[i] ? xcalloc(1, PIECE + 1) : NULL;
		size_t n = text ? fread(text, 1, PIECE, r->files[i]) : 0;

		for (size_t k = 0; k < n; k++)
			if (!text[k]) /* after a power cut */
				text[k] = '\n';
		if (n > 0)
			return text;
		free(text);
		if (r->files[i])
			fclose(STEAL(r->files[i]));
	}
	*ret_end = true;
	return NULL;
}

static void reading_done(void *userdata)
{
	struct reading *r = userdata;

	for (size_t i = 0; i < ARRAY_SIZE(r->files); i++)
		if (r->files[i])
			fclose(r->files[i]);
	free(r);
}

struct control_stream journal_stream(const struct journal *j)
{
	struct reading *r = xcalloc(1, sizeof(*r));

	r->files[0] = open_to_read(j->older);
	r->files[1] = open_to_read(j->path);
	return (struct control_stream){reading_next, reading_done, r, false};
}

/* --- life ------------------------------------------------------------------ */

struct journal *journal_new(sd_event *loop, const char *path, const struct events *events,
	char *(*line)(const struct event *e))
{
	struct journal *j = xcalloc(1, sizeof(*j));

	j->path = xstrdup(path);
	j->older = xasprintf("%s.1", path);
	j->file = state_file_new(&journal_format, path);
	j->events = events;
	j->line = line;
	j->next = events_first(events);
	j->timer = loop_timer(loop, on_time, j);
	timeline_add_stored(j, j->older);
	timeline_add_stored(j, j->path);
	timeline_add_new(j);
	return j;
}

struct journal *journal_free(struct journal *j)
{
	if (!j)
		return NULL;
	while (state_file_flush(j->file) && write_some(j))
		;
	state_file_free(j->file);
	sd_event_source_disable_unref(j->timer);
	while (j->oldest < j->newest)
		timeline_drop(j);
	free(j->path);
	free(j->older);
	free(j);
	return NULL;
}
