/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/patroni.h"

#include <stdarg.h>

#include "agent/base/http.h"
#include "agent/base/items.h"
#include "agent/sources/services/database.h"

constexpr size_t BODY_MAX = 60'000;

struct patroni_call {
	struct http_client http;
	CURL *easy;
	char *url, *file, *problem;
	bool for_reads;
	patroni_done *done;
	void *userdata;
	char error[CURL_ERROR_SIZE];
	size_t n_body;
	char body[BODY_MAX + 1];
};

static size_t on_body(char *bytes, size_t size, size_t n, void *userdata)
{
	struct patroni_call *c = userdata;

	if (n > BODY_MAX - c->n_body)
		return 0;
	memcpy(c->body + c->n_body, bytes, n);
	c->n_body += n;
	return n;
}

[[gnu::format(printf, 3, 4)]] static enum answer say(
	struct patroni_call *c, enum answer answer, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	if (vasprintf(&c->problem, format, arguments) < 0)
		abort();
	va_end(arguments);
	return answer;
}

/* The status 200 only means that Patroni has the leader lock. It may give that back without a promotion. */
static enum answer judge(struct patroni_call *c, long status, json_object *body)
{
	const char *role = text_at(body, "role");
	json_object *tags = json_object_object_get(body, "tags");

	if (status == 200 && (str_equal(role, "primary") || str_equal(role, "master")))
		return ANSWER_PASSES;
	if (status == 401 || status == 403)
		return say(c, ANSWER_UNSURE, DATABASE_NO_LOGIN "%s/primary answers with status %ld",
			c->url, status);
	if (status != 200 && status != 503)
		return say(c, ANSWER_BROKEN,
			"%s/primary answers with status %ld; set host, port and tls in %s", c->url,
			status, c->file);
	if (!str_equal(text_at(body, "state"), "running"))
		return say(c, ANSWER_BROKEN, "Patroni says that PostgreSQL does not run");
	if (!str_equal(role, "replica") && !str_equal(role, "standby_leader"))
		return say(c, ANSWER_BROKEN,
			"PostgreSQL is no standby, but Patroni does not hold the leader lock");
	if (c->for_reads && str_equal(get_text(tags, "noloadbalance", ""), "true"))
		return say(c, ANSWER_BROKEN, "the replica has the tag noloadbalance");
	return say(c, ANSWER_STANDBY, "Patroni says that it is a replica");
}

/* Patroni decides whether a restarted server may lead, so the check reports no run. */
static void on_done(void *userdata, CURL *easy, CURLcode code)
{
	struct patroni_call *c = userdata;
	AUTO_JSON json_object *body = json_tokener_parse(c->body);
	json_object *log = json_object_object_get(body, "xlog");
	enum answer answer;
	long status = 0;

	curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
	if (code == CURLE_WRITE_ERROR)
		answer = say(c, ANSWER_BROKEN,
			"%s/primary answers with over 60,000 bytes; set host and port in %s",
			c->url, c->file);
	else if (code && !(code == CURLE_RECV_ERROR && body)) /* It may end TLS without a word. */
		answer = say(
			c, ANSWER_BROKEN, "Patroni at %s: %s", c->url, curl_easy_strerror(code));
	else
		answer = judge(c, status, body);
	c->done(c->userdata, answer, c->problem,
		(struct position){
			.applied = json_object_get_uint64(json_object_object_get(
				log, answer == ANSWER_PASSES ? "location" : "replayed_location"))});
}

struct patroni_call *patroni_call_new(
	sd_event *loop, const struct database_input *in, patroni_done *done, void *userdata)
{
	const char *host = database_input_get(in, "host"),
		   *ca = database_input_get(in, "set_tls_ca");
	const char *cert = database_input_get(in, "set_tls_cert");
	const char *key = database_input_get(in, "set_tls_key");
	const bool uses_tls = *ca || *cert || *database_input_get(in, "set_tls");
	struct patroni_call *c = xcalloc(1, sizeof(*c));
	AUTO_FREE char *url = nullptr;

	c->url = xasprintf(strchr(host, ':') ? "http%s://[%s]:%s" : "http%s://%s:%s",
		uses_tls ? "s" : "", host, database_input_get(in, "port"));
	c->file = xstrdup(database_input_get(in, "file"));
	c->for_reads = !*database_input_get(in, "primary");
	c->done = done;
	c->userdata = userdata;
	http_client_init(&c->http, loop, &(struct http_handler){on_done, .userdata = c});
	c->easy = http_transfer_new(
		&(struct http_tls){ca, cert, *key ? key : cert, *ca}, 2 * ATTEMPT_LIMIT, c->error);
	url = xasprintf("%s/primary", c->url);
	curl_easy_setopt(c->easy, CURLOPT_URL, url);
	curl_easy_setopt(c->easy, CURLOPT_WRITEFUNCTION, on_body);
	curl_easy_setopt(c->easy, CURLOPT_WRITEDATA, c);
#if CURL_AT_LEAST_VERSION(7, 87, 0)
	/* Otherwise the end of the call waits for a name server that hangs. */
	curl_easy_setopt(c->easy, CURLOPT_QUICK_EXIT, 1L);
#endif
	/* To load the system's authorities would take the loop many milliseconds. */
	curl_easy_setopt(c->easy, CURLOPT_CAPATH, nullptr);
	if (!*ca)
		curl_easy_setopt(c->easy, CURLOPT_CAINFO, nullptr);
	curl_multi_add_handle(c->http.multi, c->easy);
	return c;
}

struct patroni_call *patroni_call_free(struct patroni_call *c)
{
	if (!c)
		return nullptr;
	curl_multi_remove_handle(c->http.multi, c->easy);
	curl_easy_cleanup(c->easy);
	http_client_done(&c->http);
	free(c->url);
	free(c->file);
	free(c->problem);
	free(c);
	return nullptr;
}
