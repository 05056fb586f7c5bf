/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tests/fuzz/local.h"

#include "agent/cluster/facts/documents.h"

/* These limits bound the time that one input can take. */
enum { ANSWERS_MAX = 32, READINGS_MAX = 4 };

struct answer {
	const char *end, *text;
	json_object *json;
};

struct server {
	const struct driver *driver;
	size_t n;
	struct answer answers[ANSWERS_MAX];
	json_object *events, *gone;
};

struct offered_list local_list(void)
{
	return (struct offered_list){
		.address = {AF_INET, {10, 0, 0, 1}}, .address6 = {AF_INET6, {0xfd, [15] = 1}}};
}

void local_check(const struct offered_list *list)
{
	AUTO_FREE char *text = offered_to_text(list), *again = NULL;
	struct offered_list told;

	REQUIRE(strlen(text) <= DOCUMENT_BYTES_MAX);
	offered_from_text(&told, text, strlen(text));
	again = offered_to_text(&told);
	REQUIRE(told.n == list->n && told.n_claims == 0);
	REQUIRE(strcmp(text, again) == 0);
	/* A service from a driver or from tags must have no check command and no address of its own. Only service files
	 * may set those. */
	for (size_t i = 0; i < told.n; i++)
		REQUIRE(!list->list[i].check && !told.list[i].address.family);
	offered_done(&told);
}

/* Validates an API response as poller.c does. Returns its JSON, or `s->gone` for an expected 404. Returns NULL if the
 * driver distrusts the response, or if the JSON has the wrong type. */
static json_object *judge(const struct server *s, const struct question *q, const struct answer *a)
{
	const long failure = *a->text ? 500 : 404;
	const struct response response = {q->path, a->json ? 200 : failure, a->text, a->json, ""};

	if (s->driver->doubt(&response))
		return NULL;
	if (response.status == 404 && q->may_be_gone)
		return s->gone;
	return json_object_is_type(a->json, q->type) ? a->json : NULL;
}

static json_object *ask(void *userdata, const struct question *q)
{
	const struct server *s = userdata;
	AUTO_FREE char *path = xstrndup(q->path, strcspn(q->path, "?#"));
	const struct answer *last = NULL;

	REQUIRE(*q->path == '/' && fuzz_is_word(q->path));
	for (const struct answer *a = s->answers; a < s->answers + s->n; a++) {
		if (!str_ends_with(path, a->end))
			continue;
		last = a;
		if (q->stream)
			(void)s->driver->fold(s->events, a->json);
	}
	if (q->stream)
		return s->events;
	return last ? judge(s, q, last) : NULL;
}

static void take_answers(struct server *s, struct arena *arena, const char **rest)
{
	for (const char *line; s->n < ANSWERS_MAX && *(line = fuzz_cut(arena, rest, '\n'));) {
		const char *end = fuzz_cut(arena, &line, ' ');

		s->answers[s->n++] = (struct answer){end, line, json_tokener_parse(line)};
	}
}

static void read_once(
	struct server *s, unsigned int number, struct offered_list *list, json_object **holds)
{
	struct ip_addr bridge = {AF_INET, {172, 17, 0, 1}};
	struct offered_list fresh = local_list();
	struct reading r = {.ask = ask,
		.userdata = s,
		.arena = arena_new(),
		.zone = "vip.internal",
		.offer_all = number % 2,
		.before = list,
		.known = list,
		.to = &fresh,
		.now = (1 + 2 * number) * NSEC_PER_SEC,
		.broke = NSEC_PER_SEC,
		.paused = NSEC_PER_SEC,
		.holds_before = *holds,
		.node = {.n_own = 1, .own = &bridge}};
	bool complete = s->driver->read(&r);

	arena_free(r.arena);
	json_object_put(*holds);
	*holds = r.holds;
	local_check(&fresh);
	host_ports_done(&r.ports);
	offered_done(complete ? list : &fresh);
	if (complete)
		*list = fresh;
}

void local_drive(const struct driver *driver, const uint8_t *data, size_t size)
{
	struct arena *arena = arena_new();
	const char *rest = arena_strndup(arena, (const char *)data, size);
	struct server s = {
		driver, .events = json_object_new_object(), .gone = json_object_new_boolean(false)};
	struct offered_list list = local_list();
	json_object *holds = NULL;

	for (unsigned int i = 0; i < READINGS_MAX && *rest; i++) {
		take_answers(&s, arena, &rest);
		read_once(&s, i, &list, &holds);
	}
	for (size_t i = 0; i < s.n; i++)
		json_object_put(s.answers[i].json);
	json_object_put(s.events);
	json_object_put(s.gone);
	json_object_put(holds);
	offered_done(&list);
	arena_free(arena);
}
