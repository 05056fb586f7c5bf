/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl events: what happened, also before the last restart of vipd. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "agent/base/disarm.h"
#include "agent/base/util.h"
#include "agent/inspect/history/event_filter.h"
#include "answer.h"
#include "client.h"
#include "show.h"
#include "vipctl.h"

struct search {
	bool json, all;
	double from;      /* s since 1970 */
	const char *text; /* ""; all */
	const char *host; /* the address, if `text` is a host's name; else NULL */
	char day[32];     /* of the last line */
	size_t n_found, n_details;
	bool failed;
};

static void show_story(struct search *s, json_object *e)
{
	time_t when = (time_t)get_seconds(e, "time");
	char day[sizeof(s->day)] = "", clock[16] = "";
	struct tm tm;

	if (localtime_r(&when, &tm)) {
		strftime(day, sizeof(day), "%F (%Z)", &tm);
		strftime(clock, sizeof(clock), "%T", &tm);
	}
	if (strcmp(day, s->day) != 0)
		puts(memcpy(s->day, day, sizeof(day)));
	printf("%s  %-22s  %s\n", clock, get_text(e, "subject", ""), get_text(e, "text", ""));
}

/* A detail has the text null. Events of releases up to 0.5.0 lack that key, and all of them are shown. */
static void show(struct search *s, json_object *e, const char *subject)
{
	if (event_is_merged(e)) {
		put_string(e, "subject", subject);
		put_string(e, "detail", subject);
	}
	disarm_answer(e);
	if (s->all || !json_object_object_get_ex(e, "text", NULL))
		show_event(e, true);
	else if (get(e, "text"))
		show_story(s, e);
	else
		s->n_details++;
}

static bool on_line(void *userdata, char *line)
{
	struct search *s = userdata;
	json_object *e = json_tokener_parse(line); /* NULL: it was cut when the disk was full */
	const char *error = get_text(e, "error", NULL);
	AUTO_FREE char *subject = NULL;

	if (get_seconds(e, "time") >= s->from)
		subject = event_filter(e, s->text, EVENT_BY_WORD)
				  ?: s->host ? event_filter(e, s->host, EVENT_BY_WORD) : NULL;
	if (error) {
		s->failed = true;
		fprintf(stderr, "vipctl: %s\n", error);
	} else if (subject) {
		s->n_found++;
		if (s->json) {
			print_disarmed_json(
				json_object_to_json_string_ext(
					e, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE),
				stdout);
			putchar('\n');
		} else {
			show(s, e, subject);
		}
	}
	json_object_put(e);
	return true;
}

int run_events(const struct options *o, int argc, char **argv)
{
	struct search s = {.json = o->json, .text = ""};
	AUTO_FREE char *address = NULL; /* if the text is a host's name */
	AUTO_FREE char *site = NULL;    /* if it is a URL */
	unsigned long seconds = 3600;
	int n = 0;

	for (int i = 0; i < argc; i++) {
		const char *time = strncmp(argv[i], "--since=", 8) == 0 ? argv[i] + 8 : NULL;

		if (time && !parse_time(time, &seconds)) {
			fputs("vipctl events: --since is a time such as 30m, 2h or 1d\n", stderr);
			return 2;
		}
		if (strcmp(argv[i], "--all") == 0) {
			s.all = true;
		} else if (!time) {
			s.text = argv[i];
			n += *argv[i] == '-' ? 2 : 1;
		}
	}
	if (n > 1) {
		fputs("Usage: vipctl events [--since=TIME] [--all] [VIP|NODE]\n", stderr);
		return 2;
	}
	if (strstr(s.text, "://")) {
		s.text = strstr(s.text, "://") + strlen("://");
		s.text = site = xstrndup(s.text, strcspn(s.text, ":/?"));
	}
	s.from = (double)time(NULL) - (double)seconds;
	if (*s.text && !site && node_address(o, s.text, &address) != 0)
		return 1;
	s.host = address;
	if (client_stream(o->socket, "/v1/history", on_line, &s) < 0)
		return client_tell_absent(o->socket);
	if (!s.failed && s.n_found == 0 && !o->json)
		puts("Nothing happened.");
	else if (s.n_details && s.n_details == s.n_found)
		puts("Only details have changed; --all shows them.");
	if (!s.failed && *s.text && s.n_details == s.n_found && isatty(STDOUT_FILENO) && !o->json)
		puts("Without a name, all events are shown.");
	return s.failed;
}
