/* SPDX-License-Identifier: GPL-2.0-or-later */
/* curl says which descriptors it waits for (on_curl_socket) and until when (on_curl_timer), and the loop calls back. */
#include "agent/base/http.h"

#include <ctype.h>
#include <strings.h>

#include "agent/base/credentials.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/url.h"

/* Logs a finished transfer. The log line leaves out the URL's login and query, which may be secret. */
static void log_transfer(CURL *easy, CURLcode code)
{
	CLEANUP(url_done) struct url url;
	const char *text = NULL;
	curl_off_t n_bytes = 0, took_us = 0;
	long status = 0;

	curl_easy_getinfo(easy, CURLINFO_EFFECTIVE_URL, &text);
	curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
	curl_easy_getinfo(easy, CURLINFO_SIZE_DOWNLOAD_T, &n_bytes);
	curl_easy_getinfo(easy, CURLINFO_TOTAL_TIME_T, &took_us);
	(void)url_parse(str_or(text, ""), &url);
	log_debug("request to %s:%d%s, after %lld ms: status %ld, %lld bytes%s%s",
		str_or(url.host, "?"), url.port, str_or(url.path, ""), (long long)took_us / 1000,
		status, (long long)n_bytes, code ? ": " : "", code ? curl_easy_strerror(code) : "");
}

void http_client_reap(struct http_client *c)
{
	CURLMsg *msg;
	int n;

	while ((msg = curl_multi_info_read(c->multi, &n)))
		if (msg->msg == CURLMSG_DONE) {
			if (log_shows_debug())
				log_transfer(msg->easy_handle, msg->data.result);
			c->handler.done(c->handler.userdata, msg->easy_handle, msg->data.result);
		}
}

static void work(struct http_client *c, curl_socket_t fd, int flags)
{
	int running;

	if (c->handler.turn)
		c->handler.turn(c->handler.userdata);
	curl_multi_socket_action(c->multi, fd, flags, &running);
	http_client_reap(c);
}

static int on_socket_ready(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	work(userdata, fd,
		(events & (EPOLLIN | EPOLLHUP) ? CURL_CSELECT_IN : 0) |
			(events & EPOLLOUT ? CURL_CSELECT_OUT : 0) |
			(events & EPOLLERR ? CURL_CSELECT_ERR : 0));
	return 0;
}

static int on_curl_socket(CURL *easy, curl_socket_t fd, int what, void *userdata, void *per_socket)
{
	struct http_client *c = userdata;
	sd_event_source *s = per_socket;
	uint32_t events =
		(what & CURL_POLL_IN ? EPOLLIN : 0U) | (what & CURL_POLL_OUT ? EPOLLOUT : 0U);

	if (what == CURL_POLL_REMOVE) {
		sd_event_source_disable_unref(s);
		curl_multi_assign(c->multi, fd, NULL);
		return 0;
	}
	if (s)
		return sd_event_source_set_io_events(s, events) < 0 ? -1 : 0;
	if (sd_event_add_io(c->loop, &s, fd, events, on_socket_ready, c) < 0)
		return -1;
	curl_multi_assign(c->multi, fd, s);
	return 0;
}

static int on_timeout(sd_event_source *s, uint64_t usec, void *userdata)
{
	work(userdata, CURL_SOCKET_TIMEOUT, 0);
	return 0;
}

static int on_curl_timer(CURLM *multi, long ms, void *userdata)
{
	struct http_client *c = userdata;

	timer_at(c->timer, ms < 0 ? UINT64_MAX : now_ns() + (nsec_t)ms * NSEC_PER_MSEC);
	return 0;
}

void http_client_init(struct http_client *c, sd_event *loop, const struct http_handler *handler)
{
	*c = (struct http_client){.multi = curl_multi_init(),
		.loop = sd_event_ref(loop),
		.timer = loop_timer(loop, on_timeout, c),
		.handler = *handler};
	if (!c->multi)
		abort(); /* out of memory */
	curl_multi_setopt(c->multi, CURLMOPT_SOCKETFUNCTION, on_curl_socket);
	curl_multi_setopt(c->multi, CURLMOPT_SOCKETDATA, c);
	curl_multi_setopt(c->multi, CURLMOPT_TIMERFUNCTION, on_curl_timer);
	curl_multi_setopt(c->multi, CURLMOPT_TIMERDATA, c);
}

void http_client_done(struct http_client *c)
{
	curl_multi_cleanup(c->multi);
	sd_event_source_disable_unref(c->timer);
	sd_event_unref(c->loop);
}

CURL *http_transfer_new(
	const struct http_tls *tls, nsec_t connect_timeout, char error[static CURL_ERROR_SIZE])
{
	CURL *easy = curl_easy_init();

	if (!easy)
		abort(); /* out of memory */
	*error = '\0';
	if (*tls->ca)
		curl_easy_setopt(easy, CURLOPT_CAINFO, tls->ca);
	if (*tls->cert) {
		curl_easy_setopt(easy, CURLOPT_SSLCERT, tls->cert);
		curl_easy_setopt(easy, CURLOPT_SSLKEY, tls->key);
	}
	curl_easy_setopt(easy, CURLOPT_SSL_VERIFYPEER, tls->verify ? 1L : 0L);
	curl_easy_setopt(easy, CURLOPT_SSL_VERIFYHOST, tls->verify ? 2L : 0L);
	curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, (long)(connect_timeout / NSEC_PER_MSEC));
	/* The type checks in older curl headers warn about an array argument, so pass a plain pointer. */
	curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, &error[0]);
	curl_easy_setopt(easy, CURLOPT_FOLLOWLOCATION, 0L);
#if CURL_AT_LEAST_VERSION(7, 85, 0)
	curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
#else
	curl_easy_setopt(easy, CURLOPT_PROTOCOLS, (long)(CURLPROTO_HTTP | CURLPROTO_HTTPS));
#endif
	curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
	curl_easy_setopt(easy, CURLOPT_USERAGENT, "vipd/" VIPD_VERSION);
	curl_easy_setopt(easy, CURLOPT_NOPROXY, "*");
	curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
	return easy;
}

struct curl_slist *http_headers_free(struct curl_slist *headers)
{
	for (struct curl_slist *h = headers; h; h = h->next)
		credentials_wipe(h->data);
	curl_slist_free_all(headers);
	return NULL;
}

void http_field_take(struct http_field *f, const char *line, size_t n)
{
	const char *end = line + n;
	size_t n_name = f->name ? strlen(f->name) : 0;

	while (end > line && isspace((unsigned char)end[-1]))
		end--;
	if (n >= strlen("HTTP/") && memcmp(line, "HTTP/", strlen("HTTP/")) == 0) {
		free(STEAL(f->value));
		f->in_head = true;
	} else if (end == line) {
		f->in_head = false;
	} else if (f->name && f->in_head && !f->value && n > n_name && line[n_name] == ':' &&
		   strncasecmp(line, f->name, n_name) == 0) {
		line += n_name + 1;
		while (line < end && isblank((unsigned char)*line))
			line++;
		f->value = xstrndup(line, (size_t)(end - line));
	}
}

static const char *meaning_of(long status)
{
	switch (status) {
	case 401:
		return "the server wants credentials, or refuses these";
	case 403:
		return "the server does not allow this request";
	case 404:
		return "the server does not know this path; check the address and the port";
	case 429:
		return "the server gets too many requests";
	case 502:
	case 504:
		return "a proxy gets no answer from the server behind it";
	case 503:
		return "the server is not ready, or overloaded";
	default:
		break;
	}
	if (status >= 500)
		return "the server has failed; its log may say why";
	if (status >= 400)
		return "the server refuses the request; check the address, and http or https";
	return status >= 300 ? "the server redirects to another address"
			     : "the answer does not have the data; check the address and the port";
}

char *http_explain_status(long status)
{
	return xasprintf("HTTP status %ld: %s", status, meaning_of(status));
}
