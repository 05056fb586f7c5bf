/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The parts of an HTTP or HTTPS URL. libcurl parses it, so vipd sees the same host as the request does. */
#include <stdbool.h>
#include <stdint.h>

struct url {
	bool tls, has_login;
	bool has_default_port; /* The port is that of the scheme, whether the text names it or not. */
	uint16_t port;
	char *host; /* An IPv6 address is in brackets. The name of a wildcard site begins with "*". */
	char *path; /* It begins with "/", and has no query. Escapes and dot segments are left as they are. */
};

/* Returns whether the text begins with "http://" or "https://", in any case. */
bool url_is_http(const char *text);
/* Returns false, and sets *ret to all zeros, if the text is no valid URL of these schemes. */
bool url_parse(const char *text, struct url *ret);
void url_done(struct url *url);

/* Returns the host without brackets, or "" if the URL is malformed. The caller frees it. */
char *url_host(const char *text);
/* Returns whether both URLs are valid, and have the same scheme, host and port. */
bool url_same_origin(const char *a, const char *b);
