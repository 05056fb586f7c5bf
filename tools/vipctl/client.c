/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "client.h"

#include <curl/curl.h>
#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/base/disarm.h"
#include "agent/base/util.h"

/* The status comes from memory; for other answers vipd may read a large kernel first. */
#define STATUS_TIMEOUT_S 5L
#define TIMEOUT_S 60L

/* The daemon sends a sign of life every 5 s. */
#define SILENCE_S 20L

static long limit_ms; /* 0: the time-outs above */

void client_limit_wait(long ms)
{
	limit_ms = ms;
}

struct answer {
	struct json_tokener *tokener;
	json_object *object;
	bool broken;
	void (*each)(void *userdata, json_object *element); /* may be NULL */
	void *userdata;
	bool in_element;
	CURL *easy;
};

/* Takes the next bytes of an array of objects. At its end, a->object is an empty array. */
static void take_elements(struct answer *a, const char *bytes, const char *end)
{
	while (bytes < end && !a->object && !a->broken) {
		json_object *element;

		if (!a->in_element && *bytes != '{') {
			a->object = *bytes++ == ']' ? json_object_new_array() : NULL;
			continue;
		}
		element = json_tokener_parse_ex(a->tokener, bytes, (int)(end - bytes));
		a->broken = !element && json_tokener_get_error(a->tokener) != json_tokener_continue;
		a->in_element = !element;
		if (!element)
			return;
		bytes += json_tokener_get_parse_end(a->tokener);
		a->each(a->userdata, element);
		json_object_put(element);
	}
}

static size_t on_body(char *bytes, size_t size, size_t n, void *userdata)
{
	struct answer *a = userdata;
	long status = 0;

	curl_easy_getinfo(a->easy, CURLINFO_RESPONSE_CODE, &status);
	if (a->each && status == 200) {
		take_elements(a, bytes, bytes + size * n);
		return size * n;
	}
	if (a->object || a->broken)
		return size * n;
	a->object = json_tokener_parse_ex(a->tokener, bytes, (int)(size * n));
	a->broken = !a->object && json_tokener_get_error(a->tokener) != json_tokener_continue;
	return size * n;
}

static int judge(CURLcode code, long status, const struct answer *a)
{
	if (code == CURLE_COULDNT_CONNECT)
		return -ECONNREFUSED;
	if (code == CURLE_OPERATION_TIMEDOUT)
		return -ETIMEDOUT;
	if (code != CURLE_OK)
		return -EIO;
	if (status != 200)
		return -EREMOTEIO;
	return a->object ? 0 : -EPROTO;
}

int client_tell_absent(const char *socket)
{
	if (access(socket, W_OK) < 0 && errno == EACCES)
		fprintf(stderr,
			"vipctl: only root can use vipd's control socket: run vipctl with sudo\n");
	else
		fprintf(stderr,
			"vipctl: vipd does not answer at %s; run vipctl doctor to find out why\n",
			socket);
	return 2;
}

/* Returns the exit status. */
static int tell(int r, CURLcode code, const struct answer *a, const char *socket)
{
	json_object *text = NULL;

	if (r == -ECONNREFUSED)
		return client_tell_absent(socket);
	fputs("vipctl: ", stderr);
	if (r == -EREMOTEIO && json_object_is_type(a->object, json_type_object))
		json_object_object_get_ex(a->object, "error", &text);
	if (r == -ETIMEDOUT)
		fputs("vipd runs, but does not answer: it hangs or is overloaded. Its log may say "
		      "why: journalctl -u vipd -e",
			stderr);
	else if (r == -EREMOTEIO)
		print_disarmed(
			text ? json_object_get_string(text) : "vipd refused the request", stderr);
	else
		fprintf(stderr, "%s: %s", socket,
			r == -EPROTO ? "the answer is not JSON" : curl_easy_strerror(code));
	fputc('\n', stderr);
	return r == -ETIMEDOUT ? 2 : 1;
}

/* Any command that changes what vipd stores may get this warning. */
static void warn_if_unsaved(json_object *answer)
{
	json_object *text = NULL;

	if (!json_object_object_get_ex(answer, "unsaved", &text) ||
		!json_object_is_type(text, json_type_string))
		return;
	fputs("vipctl: warning: ", stderr);
	print_disarmed(json_object_get_string(text), stderr);
	fputc('\n', stderr);
}

enum voice { TELLS, TELLS_UNLESS_STALE, QUIET };

/* 0; or a negative errno of which nothing was told; or the exit status. `body` may be NULL. */
static int ask_into(struct answer a, const char *socket, const char *method, const char *path,
	const char *body, enum voice voice, json_object **ret)
{
	bool quiet = voice == QUIET;
	char *url = NULL;
	CURL *easy = curl_easy_init();
	CURLcode code;
	long status = 0;
	int r;

	a.easy = easy;
	a.tokener = json_tokener_new();
	if (!easy || !a.tokener || asprintf(&url, "http://vipd%s", path) < 0)
		abort();
	curl_easy_setopt(easy, CURLOPT_URL, url);
	curl_easy_setopt(easy, CURLOPT_UNIX_SOCKET_PATH, socket);
	curl_easy_setopt(easy, CURLOPT_NOPROXY, "*");
	curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, method);
	if (body)
		curl_easy_setopt(easy, CURLOPT_POSTFIELDS, body);
	curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
	curl_easy_setopt(easy, CURLOPT_WRITEDATA, &a);
	curl_easy_setopt(easy, CURLOPT_TIMEOUT,
		strcmp(path, "/v1/status") == 0 ? STATUS_TIMEOUT_S : TIMEOUT_S);
	if (limit_ms)
		curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, limit_ms);
	code = curl_easy_perform(easy);
	curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
	curl_easy_cleanup(easy);
	free(url);
	json_tokener_free(a.tokener);
	r = judge(code, status, &a);
	if (r == 0) {
		if (!quiet)
			warn_if_unsaved(a.object);
		*ret = a.object;
		return 0;
	}
	if (voice == TELLS_UNLESS_STALE && status == 409)
		r = -ESTALE;
	else if (!quiet)
		r = tell(r, code, &a, socket);
	json_object_put(a.object);
	return r;
}

static int ask(const char *socket, const char *method, const char *path, const char *body,
	enum voice voice, json_object **ret)
{
	return ask_into((struct answer){0}, socket, method, path, body, voice, ret);
}

int client_each(const char *socket, const char *path, bool quiet,
	void (*each)(void *userdata, json_object *element), void *userdata)
{
	json_object *rest = NULL;
	int r = ask_into((struct answer){.each = each, .userdata = userdata}, socket, "GET", path,
		NULL, quiet ? QUIET : TELLS, &rest);

	json_object_put(rest);
	return r;
}

int client_ask(const char *socket, const char *method, const char *path, json_object **ret)
{
	return ask(socket, method, path, NULL, TELLS, ret);
}

int client_send(const char *socket, const char *method, const char *path, const char *body,
	json_object **ret)
{
	return ask(socket, method, path, body, TELLS, ret);
}

int client_change(const char *socket, const char *method, const char *path, const char *body,
	json_object **ret)
{
	return ask(socket, method, path, body, TELLS_UNLESS_STALE, ret);
}

int client_try(const char *socket, const char *method, const char *path, json_object **ret)
{
	return ask(socket, method, path, NULL, QUIET, ret);
}

int client_try_send(const char *socket, const char *method, const char *path, const char *body,
	json_object **ret)
{
	return ask(socket, method, path, body, QUIET, ret);
}

json_object *client_get(const char *socket, const char *route, const char *query)
{
	AUTO_FREE char *escaped = client_escape(query), *path = xasprintf("%s%s", route, escaped);
	json_object *answer = NULL;

	return client_try(socket, "GET", path, &answer) == 0 ? answer : NULL;
}

char *client_escape(const char *text)
{
	char *escaped = curl_easy_escape(NULL, text, 0), *copy = escaped ? strdup(escaped) : NULL;

	if (!copy)
		abort();
	curl_free(escaped);
	return copy;
}

struct lines {
	char *text;
	size_t n, allocated;
	bool (*line)(void *userdata, char *line);
	void *userdata;
	bool stopped;
};

static size_t on_piece(char *bytes, size_t size, size_t n, void *userdata)
{
	struct lines *l = userdata;
	char *end, *begin;

	if (l->n + size * n + 1 > l->allocated) {
		l->allocated = 2 * (l->n + size * n + 1);
		l->text = realloc(l->text, l->allocated);
		if (!l->text)
			abort();
	}
	memcpy(l->text + l->n, bytes, size * n);
	l->n += size * n;
	l->text[l->n] = '\0';
	for (begin = l->text; (end = strchr(begin, '\n')) && !l->stopped; begin = end + 1) {
		*end = '\0';
		l->stopped = *begin && !l->line(l->userdata, begin);
	}
	l->n -= (size_t)(begin - l->text);
	memmove(l->text, begin, l->n + 1);
	return l->stopped ? 0 : size * n;
}

int client_stream(const char *socket, const char *path, bool (*line)(void *userdata, char *line),
	void *userdata)
{
	struct lines l = {.line = line, .userdata = userdata};
	char *url = NULL;
	CURL *easy = curl_easy_init();
	CURLcode code;

	if (!easy || asprintf(&url, "http://vipd%s", path) < 0)
		abort();
	curl_easy_setopt(easy, CURLOPT_URL, url);
	curl_easy_setopt(easy, CURLOPT_UNIX_SOCKET_PATH, socket);
	curl_easy_setopt(easy, CURLOPT_NOPROXY, "*");
	curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_piece);
	curl_easy_setopt(easy, CURLOPT_WRITEDATA, &l);
	curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, 1L);
	curl_easy_setopt(easy, CURLOPT_LOW_SPEED_TIME, SILENCE_S);
	code = curl_easy_perform(easy);
	curl_easy_cleanup(easy);
	free(url);
	free(l.text);
	if (code == CURLE_COULDNT_CONNECT)
		return -ECONNREFUSED;
	return code == CURLE_OK || l.stopped ? 0 : -EIO;
}
