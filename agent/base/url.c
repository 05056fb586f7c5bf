/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/url.h"

#include <curl/curl.h>

#include "agent/base/util.h"

bool url_is_http(const char *text)
{
	return strncasecmp(text, "http://", 7) == 0 || strncasecmp(text, "https://", 8) == 0;
}

/* Returns NULL if the URL lacks the part. The caller frees it with curl_free(). */
static char *get_part(CURLU *u, CURLUPart which)
{
	char *part = NULL;

	if (curl_url_get(u, which, &part, CURLU_DEFAULT_PORT) == CURLUE_OUT_OF_MEMORY)
		abort();
	return part;
}

static struct url get_parts(CURLU *u)
{
	char *scheme = get_part(u, CURLUPART_SCHEME), *port = get_part(u, CURLUPART_PORT);
	char *user = get_part(u, CURLUPART_USER), *password = get_part(u, CURLUPART_PASSWORD);
	struct url url = {.tls = strcasecmp(scheme, "https") == 0,
		.has_login = user || password,
		.port = (uint16_t)strtoul(port, NULL, 10),
		.host = get_part(u, CURLUPART_HOST),
		.path = get_part(u, CURLUPART_PATH)};

	url.has_default_port = url.port == (url.tls ? 443 : 80);
	curl_free(scheme);
	curl_free(port);
	curl_free(user);
	curl_free(password);
	return url;
}

bool url_parse(const char *text, struct url *ret)
{
	AUTO_FREE char *copy = xstrdup(text);
	char *start = url_is_http(copy) ? strchr(copy, ':') + strlen("://") : NULL;
	bool is_wildcard = start && *start == '*';
	CURLU *u = curl_url();

	if (!u)
		abort(); /* out of memory */
	*ret = (struct url){0};
	/* libcurl refuses a star in a host, so a letter stands in for it. */
	if (is_wildcard)
		*start = 'x';
	if (start && curl_url_set(u, CURLUPART_URL, copy, CURLU_PATH_AS_IS) == CURLUE_OK)
		*ret = get_parts(u);
	curl_url_cleanup(u);
	if (!ret->port || !ret->host) {
		url_done(ret);
		return false;
	}
	if (is_wildcard && !ret->has_login)
		*ret->host = '*';
	return true;
}

void url_done(struct url *url)
{
	curl_free(url->host);
	curl_free(url->path);
	*url = (struct url){0};
}

char *url_host(const char *text)
{
	CLEANUP(url_done) struct url url;

	if (!url_parse(text, &url))
		return xstrdup("");
	return *url.host == '[' ? xstrndup(url.host + 1, strlen(url.host) - 2) : xstrdup(url.host);
}

bool url_same_origin(const char *a, const char *b)
{
	CLEANUP(url_done) struct url x = {0}, y = {0};

	return url_parse(a, &x) && url_parse(b, &y) && x.tls == y.tls && x.port == y.port &&
	       strcasecmp(x.host, y.host) == 0;
}
