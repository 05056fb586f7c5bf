/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/history/merger.h"

#include <stdio.h>

#include "agent/base/arena.h"
#include "agent/base/strset.h"

/* Beyond so many different texts, only a text's first words count, such as "down". These are few. */
#define TEXTS_MAX 50
#define EVENTS_MAX 100
/* With so many bytes of names, some 2,000 VIPs, the events are told early. That keeps the lines of the journal short. */
#define NAMES_BYTES_MAX 60000

struct merged {
	struct event event;
	const char *more;
	size_t n_subjects, n_bytes;
	FILE *names; /* It writes event.detail. */
};

struct merger {
	void (*tell)(void *userdata, struct event *e);
	void *userdata;
	struct arena *arena;
	struct strset texts; /* They number the list. */
	struct strset seen;  /* "NUMBER SUBJECT": a name has a VIP for each family and protocol. */
	size_t n_bytes;
	struct merged list[EVENTS_MAX];
};

static void begin(struct merger *b)
{
	arena_reset(b->arena);
	strset_init(&b->texts, b->arena);
	strset_init(&b->seen, b->arena);
	b->n_bytes = 0;
}

struct merger *merger_new(void (*tell)(void *userdata, struct event *e), void *userdata)
{
	struct merger *b = xcalloc(1, sizeof(*b));

	b->tell = tell;
	b->userdata = userdata;
	b->arena = arena_new_small();
	begin(b);
	return b;
}

struct merger *merger_free(struct merger *b)
{
	if (b) {
		merger_end(b);
		arena_free(b->arena);
	}
	free(b);
	return nullptr;
}

void merger_add(struct merger *b, enum event_kind kind, const char *subject, const char *text,
	const char *more)
{
	size_t n_texts = b->texts.n, n_seen = b->seen.n;
	bool is_short =
		n_texts >= TEXTS_MAX && strset_find(&b->texts, text, strlen(text)) == STRSET_NONE;
	uint32_t number =
		strset_add(&b->texts, text, is_short ? strcspn(text, ":,(") : strlen(text));
	struct merged *m = &b->list[number];

	if (number == n_texts) {
		*m = (struct merged){{.kind = kind,
					     .subject = arena_strdup(b->arena, subject),
					     .text = (char *)b->texts.strings[number]},
			more && !is_short ? arena_strdup(b->arena, more) : nullptr};
		m->names = xopen_memstream(&m->event.detail, &m->n_bytes);
	}
	if (strset_number(&b->seen, arena_printf(b->arena, "%u %s", number, subject)) == n_seen)
		b->n_bytes +=
			(size_t)fprintf(m->names, "%s%s", m->n_subjects++ ? ", " : "", subject);
	if (b->n_bytes >= NAMES_BYTES_MAX || b->texts.n == EVENTS_MAX)
		merger_end(b);
}

void merger_end(struct merger *b)
{
	if (!b->texts.n)
		return;
	for (struct merged *m = b->list; m < b->list + b->texts.n; m++) {
		struct event *e = &m->event;

		fclose(m->names);
		if (m->n_subjects > 1)
			e->subject = arena_printf(
				b->arena, "%s and %zu more", e->subject, m->n_subjects - 1);
		else if (m->more)
			e->text = arena_printf(b->arena, "%s; %s", e->text, m->more);
		b->tell(b->userdata, e);
		free(e->detail);
	}
	strset_done(&b->texts);
	strset_done(&b->seen);
	begin(b);
}
