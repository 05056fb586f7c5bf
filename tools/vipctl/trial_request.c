/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "trial_request.h"

#include <curl/curl.h>
#include <sys/param.h>

#include "agent/base/util.h"
#include "agent/ingress/haproxy/haproxy_config.h"

#define PATIENCE_MS 5000L
#define HEALTH_CALL "/grpc.health.v1.Health/Check"

/* HAProxy's own answers are known by their texts, which have not changed for ten years. */
static const struct page {
	long status;
	const char *words;
	enum trial_outcome outcome;
	const char *meaning;
} pages[] = {
	{401, "You need a valid user and password", TRIAL_REFUSED, "the site asks for a password"},
	{403, "Request forbidden by administrative rules", TRIAL_REFUSED,
		"this node is not in the allowed networks"},
	{404, HAPROXY_NO_SITE, TRIAL_FAILED, "HAProxy does not have the site"},
	{502, "The server returned an invalid or incomplete response", TRIAL_FAILED,
		"the backend closes the connection, or speaks another protocol"},
	{503, "No server is available to handle this request", TRIAL_FAILED,
		"HAProxy can use no backend"},
	{504, "The server didn't respond in time", TRIAL_FAILED, "the backend is silent"},
};

struct beginning {
	size_t n;
	char text[200];
};

/* Ends the transfer after the first piece, because an answer may have no end. */
static size_t take_body(char *bytes, size_t size, size_t n, void *userdata)
{
	struct beginning *b = userdata;

	b->n = MIN(size * n, sizeof(b->text) - 1);
	memcpy(b->text, bytes, b->n);
	return 0;
}

/* An empty message asks about the whole server. Returns the headers; caller frees. */
static struct curl_slist *make_call(CURL *easy, const char *url)
{
	static const char empty[5];
	struct curl_slist *headers = curl_slist_append(NULL, "Content-Type: application/grpc");
	AUTO_FREE char *whole =
		xasprintf("%.*s" HEALTH_CALL, (int)strlen(url) - str_ends_with(url, "/"), url);

	headers = curl_slist_append(headers, "TE: trailers");
	curl_easy_setopt(easy, CURLOPT_URL, whole);
	curl_easy_setopt(easy, CURLOPT_HTTPHEADER, headers);
	curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE, (long)sizeof(empty));
	curl_easy_setopt(easy, CURLOPT_POSTFIELDS, empty);
	curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_2_PRIOR_KNOWLEDGE);
	return headers;
}

static enum trial_outcome judge(CURLcode code, long status, const char *body, char **ret_text)
{
	if (!status) {
		*ret_text = code == CURLE_OPERATION_TIMEDOUT
				    ? xasprintf("no answer within %ld s", PATIENCE_MS / 1000)
				    : xstrdup(curl_easy_strerror(code));
		return TRIAL_FAILED;
	}
	for (size_t i = 0; i < ARRAY_SIZE(pages); i++)
		if (pages[i].status == status && strstr(body, pages[i].words)) {
			*ret_text = xasprintf("status %ld: %s", status, pages[i].meaning);
			return pages[i].outcome;
		}
	*ret_text = xasprintf("status %ld", status);
	return TRIAL_ANSWERED;
}

/* By HTTP/1.1 HAProxy answers the first request with 502 where it would let the client try again. The certificate is checked
 * elsewhere. */
enum trial_outcome trial_request_send(const struct trial_request *r, char **ret_text)
{
	AUTO_FREE char *route = xasprintf("::%s", r->endpoint);
	struct curl_slist *routes = curl_slist_append(NULL, route), *headers = NULL;
	CURL *easy = curl_easy_init();
	struct beginning body = {0};
	enum trial_outcome outcome;
	curl_off_t connected = 0;
	long status = 0;
	CURLcode code;

	if (!easy || !routes)
		abort();
	curl_easy_setopt(easy, CURLOPT_URL, r->url);
	curl_easy_setopt(easy, CURLOPT_CONNECT_TO, routes);
	curl_easy_setopt(easy, CURLOPT_NOPROXY, "*");
	curl_easy_setopt(easy, CURLOPT_USERAGENT, "vipctl");
	curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
	curl_easy_setopt(easy, CURLOPT_SSL_VERIFYPEER, 0L);
	curl_easy_setopt(easy, CURLOPT_SSL_VERIFYHOST, 0L);
	curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, PATIENCE_MS);
	curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, take_body);
	curl_easy_setopt(easy, CURLOPT_WRITEDATA, &body);
	if (r->grpc)
		headers = make_call(easy, r->url);
	code = curl_easy_perform(easy);
	curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
	curl_easy_getinfo(easy, CURLINFO_CONNECT_TIME_T, &connected);
	curl_easy_cleanup(easy);
	curl_slist_free_all(routes);
	curl_slist_free_all(headers);
	outcome = judge(code, status, body.text, ret_text);
	return status || connected ? outcome : TRIAL_UNREACHED;
}
