/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* libcurl on the event loop, and what all of vipd's requests have in common. */
#include <curl/curl.h>
#include <systemd/sd-event.h>

#include "agent/base/util.h"

struct http_handler {
	/* Called when a transfer has ended. The transfer is still in the multi handle. */
	void (*done)(void *userdata, CURL *easy, CURLcode code);
	/* Called each time before the loop lets curl work. It may be NULL. */
	void (*turn)(void *userdata);
	void *userdata;
};

struct http_client {
	/* The user adds transfers to this handle, and removes them before http_client_done(). */
	CURLM *multi;
	sd_event *loop;
	sd_event_source *timer;
	struct http_handler handler;
};

/* The client must not move in memory after this call. */
void http_client_init(struct http_client *c, sd_event *loop, const struct http_handler *handler);
void http_client_done(struct http_client *c);
/* Calls the handler's done() for the transfers that have ended. Users need this only after curl_easy_pause(). */
void http_client_reap(struct http_client *c);

struct http_tls {
	/* The paths of the CA certificates, the client certificate and its key. An empty `ca` means the system's CAs,
	 * and an empty `cert` means no client certificate. */
	const char *ca, *cert, *key;
	bool verify;
};

/* Makes a transfer that follows no redirect and uses no proxy. curl writes its error message to `error`. */
CURL *http_transfer_new(
	const struct http_tls *tls, nsec_t connect_timeout, char error[static CURL_ERROR_SIZE]);
/* Wipes the header lines, which may contain a token, and frees them. Takes NULL; returns NULL. */
struct curl_slist *http_headers_free(struct curl_slist *headers);
/* Says what an unexpected status means: "HTTP status 404: the server does not know this path; ...". The caller frees it. */
char *http_explain_status(long status);

/* Collects one header field of a response. curl_easy_header() does the same, but only since curl 7.84. */
struct http_field {
	const char *name; /* The name of the field to look for. NULL matches no field. */
	/* The field's first value, without blanks around it; NULL if the response has none. The user frees it. */
	char *value;
	bool in_head;
};

/* Takes each line that CURLOPT_HEADERFUNCTION gets. Interim answers (1xx) and trailers do not count. */
void http_field_take(struct http_field *f, const char *line, size_t n);
