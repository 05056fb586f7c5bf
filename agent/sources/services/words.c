/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/words.h"

#include <inttypes.h>
#include <string.h>

static const char *check_word(const struct primary_words *w)
{
	if (w->standby)
		return "standby";
	return w->shaky ? "shaky" : "ok";
}

void words_write(FILE *f, const struct backend_options *options, const struct primary_words *w)
{
	char text[OPTIONS_TEXT_MAX];

	fprintf(f, "with %s", options_format(options, text));
	if (w->holds)
		fputs(" holds=yes", f);
	if (w->replaced)
		fputs(" replaced=yes", f);
	if (!w->old)
		fprintf(f, " says=%s", check_word(w));
	else if (w->shaky)
		fputs(" shaky=yes", f);
	if (w->behind)
		fputs(" behind=yes", f);
	if (w->astray)
		fputs(" astray=yes", f);
	if (w->unclear)
		fputs(" unclear=yes", f);
	if (w->full)
		fputs(" full=yes", f);
	if (w->system_id)
		fprintf(f, " system=%" PRIu64, w->system_id);
	if (w->detached)
		fputs(" detached=yes", f);
	if (w->start.run)
		fprintf(f, " start=%" PRIu64 ",%" PRIu64 ",%" PRIu64, w->start.run, w->start.stored,
			w->start.applied);
	if (w->copied.term)
		fprintf(f, " copied=%" PRIu32 ",%" PRIu64, w->copied.term, w->copied.stored);
	if (w->data != DATA_PRESUMED)
		fputs(w->data == DATA_LACKING ? " data=lacking" : " data=unchecked", f);
	if (w->history)
		fprintf(f, " history=%" PRIx64, w->history);
	if (w->deposed)
		fputs(" deposed=yes", f);
	if (w->cut_off)
		fputs(" cut_off=yes", f);
	fputc('\n', f);
}

struct primary_words words_read(const char *line)
{
	const char *reign = strstr(line, " reign="), *system_id = strstr(line, " system=");
	const char *start = strstr(line, " start="), *copied = strstr(line, " copied=");
	const char *history = strstr(line, " history=");
	struct primary_words w = {.old = !strstr(line, " says="),
		.standby = strstr(line, " says=standby"),
		.behind = strstr(line, " behind=yes"),
		.detached = strstr(line, " detached=yes"),
		.astray = strstr(line, " astray=yes"),
		.unclear = strstr(line, " unclear=yes"),
		.full = strstr(line, " full=yes"),
		.deposed = strstr(line, " deposed=yes"),
		.cut_off = strstr(line, " cut_off=yes"),
		.replaced = strstr(line, " replaced=yes")};

	w.shaky = strstr(line, w.old ? " shaky=yes" : " says=shaky");
	w.holds = strstr(line, " holds=yes") || (reign && reign[strlen(" reign=")] != '0');
	if (strstr(line, " data="))
		w.data = strstr(line, " data=lacking") ? DATA_LACKING : DATA_UNCHECKED;
	if (system_id)
		(void)sscanf(system_id, " system=%20" SCNu64, &w.system_id);
	if (history)
		(void)sscanf(history, " history=%16" SCNx64, &w.history);
	if (start && sscanf(start, " start=%20" SCNu64 ",%20" SCNu64 ",%20" SCNu64, &w.start.run,
			     &w.start.stored, &w.start.applied) != 3)
		w.start = (struct primary_start){0};
	if (copied && sscanf(copied, " copied=%9" SCNu32 ",%20" SCNu64, &w.copied.term,
			      &w.copied.stored) != 2)
		w.copied = (struct primary_copy){0};
	return w;
}
