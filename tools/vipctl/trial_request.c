/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "trial_request.h"

#include <curl/curl.h>
#include <stdio.h>

#include "agent/base/url.h"
#include "agent/base/util.h"
#include "agent/ingress/haproxy/haproxy_config.h"

#define PATIENCE_MS 5000L
/* Chrome and Firefox also give up after this many redirects. */
#define REDIRECTS_MAX 20
#define HEALTH_CALL "/grpc.health.v1.Health/Check"

/* HAProxy's own error pages. Their texts, which have not changed for ten years, tell them from the application's. */
static const struct page {
	long status;
	const char *words;
	enum trial_outcome outcome;
	const char *meaning;
} pages[] = {
	{401, "You need a valid user and password", TRIAL_LOGIN, "the site asks for a password"},
	{403, "Request forbidden by administrative rules", TRIAL_REFUSED,
		"this node is not in the allowed networks"},
	{404, HAPROXY_NO_SITE, TRIAL_FAILED, "HAProxy does not have the site"},
	{502, "The server returned an invalid or incomplete response", TRIAL_FAILED,
		"the backend closes the connection, or speaks another protocol"},
	{503, "No server is available to handle this request", TRIAL_FAILED,
		"HAProxy can use no backend"},
	{504, "The server didn't respond in time", TRIAL_FAILED, "the backend is silent"},
};

struct trial {
	const struct trial_request *request;
	CURL *easy;
	long status;
	char body[400]; /* The beginning of the response's body. */
};

static long patience_ms(const struct trial_request *r)
{
	return PATIENCE_MS + (long)(r->allowance / NSEC_PER_MSEC);
}

/*
 * curl's write callback. It keeps the first piece of the body and aborts the transfer, because a response may be
 * endless. A redirect is read to its end, since curl tells its target only then.
 */
static size_t take_body(char *bytes, size_t size, size_t n, void *userdata)
{
	struct trial *t = userdata;

	snprintf(t->body, sizeof(t->body), "%.*s", (int)(size * n), bytes);
	curl_easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &t->status);
	return t->status / 100 == 3 ? size * n : 0;
}

/*
 * Turns the request into a gRPC health check. Its message is empty, which asks about the whole server. Returns the list
 * of headers, which the caller frees after the transfer.
 */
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

/* Returns the response's status with its HTML title, or else with its first line. The caller frees the text. */
static char *describe_error(const struct trial *t)
{
	const char *title = strcasestr(t->body, "<title>");
	const char *words = title ? title + strlen("<title>") : t->body;
	int n = (int)strcspn(words, "<\r\n");

	return xasprintf(
		n ? "status %ld and the text \"%.*s\"" : "status %ld", t->status, n, words);
}

static enum trial_outcome ask(struct trial *t, char **ret_text)
{
	curl_off_t connected = 0;
	CURLcode code;
	bool is_error;

	*t->body = '\0';
	code = curl_easy_perform(t->easy);
	curl_easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &t->status);
	curl_easy_getinfo(t->easy, CURLINFO_CONNECT_TIME_T, &connected);
	if (!t->status) {
		if (code == CURLE_OPERATION_TIMEDOUT)
			*ret_text =
				xasprintf("no answer within %ld s", patience_ms(t->request) / 1000);
		else
			*ret_text = xstrdup(curl_easy_strerror(code));
		return connected ? TRIAL_FAILED : TRIAL_UNREACHED;
	}
	for (size_t i = 0; i < ARRAY_SIZE(pages); i++)
		if (pages[i].status == t->status && strstr(t->body, pages[i].words)) {
			*ret_text = xasprintf("status %ld: %s", t->status, pages[i].meaning);
			return pages[i].outcome;
		}
	is_error = t->request->as_browser && t->status >= 500;
	*ret_text = is_error ? describe_error(t) : xasprintf("status %ld", t->status);
	return is_error ? TRIAL_SERVER_ERROR : TRIAL_ANSWERED;
}

/* Returns whether `url` is on the same host as the URL `site`, at the same port or at the default one of HTTP or HTTPS. */
static bool is_within(const char *url, const char *site)
{
	CLEANUP(url_done) struct url u = {0}, s = {0};

	return url_parse(url, &u) && url_parse(site, &s) && !u.has_login &&
	       strcasecmp(u.host, s.host) == 0 &&
	       (u.has_default_port || (u.tls == s.tls && u.port == s.port));
}

/*
 * Follows redirects within the site, and replaces *text by a description of the last answer. A redirect to a closed
 * port is no failure, because another load balancer in front may serve HTTPS.
 */
static enum trial_outcome follow_redirects(struct trial *t, char **text)
{
	for (int n = 0; n < REDIRECTS_MAX; n++) {
		AUTO_FREE char *url = NULL, *answer = NULL;
		enum trial_outcome outcome;
		char *next = NULL;

		curl_easy_getinfo(t->easy, CURLINFO_REDIRECT_URL, &next);
		if (!next || !is_within(next, t->request->url))
			return TRIAL_ANSWERED;
		url = xstrdup(next);
		curl_easy_setopt(t->easy, CURLOPT_URL, url);
		outcome = ask(t, &answer);
		if (outcome == TRIAL_UNREACHED)
			return TRIAL_ANSWERED;
		free(*text);
		*text = xasprintf("%s, after a redirect to %s", answer, url);
		if (outcome != TRIAL_ANSWERED || t->status / 100 != 3)
			return outcome;
	}
	return TRIAL_CIRCLE;
}

/* Returns a copy of the URL in which a name replaces the "*" of a wildcard site. The caller frees it. */
static char *trial_url(const char *url)
{
	const char *host = strstr(url, "://") + strlen("://");

	return *host == '*' ? xasprintf("%.*svipctl%s", (int)(host - url), url, host + 1)
			    : xstrdup(url);
}

/*
 * The request uses HTTP/1.1, for which HAProxy reports a broken backend with status 502 on a new connection, instead of
 * making the client retry. The certificate is not verified here; callers check it separately.
 */
enum trial_outcome trial_request_send(const struct trial_request *r, char **ret_text)
{
	const char *end = r->as_browser ? strrchr(r->endpoint, ':') + 1 : strchr(r->endpoint, '\0');
	AUTO_FREE char *route = xasprintf("::%.*s", (int)(end - r->endpoint), r->endpoint);
	AUTO_FREE char *url = trial_url(r->url);
	struct curl_slist *routes = curl_slist_append(NULL, route), *headers = NULL;
	CURL *easy = curl_easy_init();
	struct trial t = {r, easy};
	enum trial_outcome outcome;

	if (!easy || !routes)
		abort();
	curl_easy_setopt(easy, CURLOPT_URL, url);
	curl_easy_setopt(easy, CURLOPT_CONNECT_TO, routes);
	curl_easy_setopt(easy, CURLOPT_NOPROXY, "*");
	curl_easy_setopt(easy, CURLOPT_USERAGENT, "vipctl");
	curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
	curl_easy_setopt(easy, CURLOPT_SSL_VERIFYPEER, 0L);
	curl_easy_setopt(easy, CURLOPT_SSL_VERIFYHOST, 0L);
	curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, patience_ms(r));
	curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, take_body);
	curl_easy_setopt(easy, CURLOPT_WRITEDATA, &t);
	/* An empty file name makes curl keep cookies in memory. */
	curl_easy_setopt(easy, CURLOPT_COOKIEFILE, "");
	curl_easy_setopt(easy, CURLOPT_FORBID_REUSE, 1L);
	if (r->user && r->password) {
		curl_easy_setopt(easy, CURLOPT_USERNAME, r->user);
		curl_easy_setopt(easy, CURLOPT_PASSWORD, r->password);
	}
	if (r->grpc)
		headers = make_call(easy, url);
	outcome = ask(&t, ret_text);
	if (r->as_browser && outcome == TRIAL_ANSWERED)
		outcome = follow_redirects(&t, ret_text);
	curl_easy_cleanup(easy);
	curl_slist_free_all(routes);
	curl_slist_free_all(headers);
	return outcome;
}
