/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl events: what happened, also before the last restart of vipd. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "agent/base/util.h"
#include "answer.h"
#include "client.h"
#include "disarm.h"
#include "show.h"
#include "vipctl.h"

struct search {
	bool json;
	double from;      /* s since 1970 */
	const char *text; /* ""; all */
	size_t n_found;
	bool failed;
};

/* A word of `text`, or the first part of a name: 10.0.0.1 is not in 10.0.0.12, redis is in redis.marathon. */
static bool has_word(const char *text, const char *word)
{
	size_t n = strlen(word);

	for (const char *at = text; (at = strcasestr(at, word)); at++)
		if ((at == text || !(isalnum((unsigned char)at[-1]) || strchr(".-", at[-1]))) &&
			!isalnum((unsigned char)at[n]) && at[n] != '-')
			return true;
	return false;
}

/* "db:5432", or the VIP's address with its port. */
static bool is_vip(json_object *e, const char *text)
{
	const char *port = strrchr(text, ':');
	bool bracketed = *text == '[' && port && port[-1] == ']';
	AUTO_FREE char *host =
		port ? xstrndup(text + bracketed, (size_t)(port - text) - 2 * bracketed) : NULL;
	const char *vip = get_text(e, "vip", "");

	return host && *host && str_ends_with(vip, port) &&
	       (has_word(vip, host) || has_word(get_text(e, "address", ""), host));
}

static bool is_about(json_object *e, const char *text)
{
	static const char *const keys[] = {"vip", "address", "backend", "task", "detail"};

	if (!*text || is_vip(e, text))
		return true;
	for (size_t i = 0; i < sizeof(keys) / sizeof(*keys); i++)
		if (has_word(get_text(e, keys[i], ""), text))
			return true;
	return false;
}

static bool on_line(void *userdata, char *line)
{
	struct search *s = userdata;
	json_object *e = json_tokener_parse(line); /* NULL: it was cut when the disk was full */
	const char *error = get_text(e, "error", NULL);

	if (error) {
		s->failed = true;
		fprintf(stderr, "vipctl: %s\n", error);
	} else if (get_seconds(e, "time") >= s->from && is_about(e, s->text)) {
		s->n_found++;
		if (s->json) {
			print_disarmed_json(
				json_object_to_json_string_ext(
					e, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE),
				stdout);
			putchar('\n');
		} else {
			disarm_answer(e);
			show_event(e, true);
		}
	}
	json_object_put(e);
	return true;
}

int run_events(const struct options *o, int argc, char **argv)
{
	struct search s = {.json = o->json, .text = ""};
	AUTO_FREE char *address = NULL; /* if the text is a host's name */
	unsigned long seconds = 3600;
	int n = 0;

	for (int i = 0; i < argc; i++) {
		const char *time = strncmp(argv[i], "--since=", 8) == 0 ? argv[i] + 8 : NULL;

		if (time && !parse_time(time, &seconds)) {
			fputs("vipctl events: --since is a time such as 30m, 2h or 1d\n", stderr);
			return 2;
		}
		if (!time) {
			s.text = argv[i];
			n += *argv[i] == '-' ? 2 : 1;
		}
	}
	if (n > 1) {
		fputs("Usage: vipctl events [--since=TIME] [VIP|NODE]\n", stderr);
		return 2;
	}
	s.from = (double)time(NULL) - (double)seconds;
	if (*s.text && node_address(o, s.text, &address) != 0)
		return 1;
	s.text = address ? address : s.text;
	if (client_stream(o->socket, "/v1/history", on_line, &s) < 0)
		return client_tell_absent(o->socket);
	if (!s.failed && s.n_found == 0 && !o->json)
		puts("Nothing happened.");
	return s.failed;
}
