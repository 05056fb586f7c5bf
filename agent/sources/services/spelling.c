/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/spelling.h"

#include <strings.h>

#include "agent/base/util.h"
#include "agent/table/vip_label.h"

#define HTTP_PORT 80
#define DIGITS "0123456789"

/* Returns the length of a name without the DNS suffix `zone`, or `n_name` if it lacks that suffix. */
static size_t without_zone(const char *name, size_t n_name, const char *zone)
{
	size_t n = n_name - (n_name && name[n_name - 1] == '.'), n_zone = strlen(zone);

	if (n > n_zone + 1 && name[n - n_zone - 1] == '.' &&
		strncasecmp(name + n - n_zone, zone, n_zone) == 0)
		return n - n_zone - 1;
	return n_name;
}

/* Returns a message if the first `n` bytes of `name` look like a mistake: an extra port, or a broken IPv4 address.
 * Otherwise returns NULL. */
static const char *judge_name(const char *name, size_t n)
{
	const char *dot = memchr(name, '.', n);

	if (memchr(name, ':', n))
		return "a VIP has one name and one port; the port on this host goes into port = "
		       "PORT";
	if (strspn(name, "0123456789.") == n && dot && dot != memrchr(name, '.', n))
		return "this is no IPv4 address, which has four numbers from 0 to 255";
	return NULL;
}

char *spelling_vip(const char *value, const char *zone, const char **ret_why)
{
	const char *scheme_end = strstr(value, "://"), *why = NULL;
	const char *s = scheme_end ? scheme_end + 3 : value;
	AUTO_FREE char *vip = xstrndup(s, strlen(s) - (scheme_end && str_ends_with(s, "/")));
	struct vip_label label = {0};

	if (strncasecmp(value, "udp://", 6) == 0)
		why = "write vip = NAME:PORT, and a line protocol = udp";
	else if (scheme_end && strpbrk(vip, "/@?"))
		why = "a VIP has no path and no user; write NAME:PORT";
	else if (vip_label_parse(vip, &label, &why) == 0 && !label.address.family)
		why = judge_name(vip, label.n_name);
	if (why) {
		*ret_why = why;
		return NULL;
	}
	if (!zone || label.address.family)
		return STEAL(vip);
	return xasprintf(
		"%.*s%s", (int)without_zone(vip, label.n_name, zone), vip, vip + label.n_name);
}

/* Interprets `host` from the URL of a health check, and sets *ret to say which of the backend's addresses to check.
 * Returns false if `host` may be another machine. */
static bool find_host(const char *host, const struct offered *service,
	const struct offered_list *node, enum check_host *ret)
{
	static const char *const names[] = {"", "localhost", "127.0.0.1", "0.0.0.0", "::1"};
	const struct ip_addr *address =
		service->address.family ? &service->address : &node->address;
	struct ip_addr a;

	*ret = CHECK_HOST_BACKEND;
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (strcasecmp(host, names[i]) == 0) {
			*ret = service->address.family ? CHECK_HOST_BACKEND : CHECK_HOST_ANY;
			return true;
		}
	if (ip_addr_parse(host, &a) < 0)
		return false;
	if (ip_addr_equal(&a, address) || (!address->family && !node->address6.family))
		return true;
	*ret = CHECK_HOST_IPV6;
	return ip_addr_equal(&a, &node->address6);
}

/* Cuts the port off "HOST:PORT", "[HOST]:PORT" or "PORT", and returns the host. *port becomes 0 if the port is invalid,
 * and is unchanged if the text has none. */
static const char *split_authority(char *authority, uint16_t *port)
{
	char *colon = strrchr(authority, ':'), *bracket = strrchr(authority, ']');
	bool alone = *authority && !authority[strspn(authority, DIGITS)];

	if (alone || (colon && (!bracket || bracket < colon))) {
		const char *digits = alone ? authority : colon + 1;
		unsigned long n = digits[strspn(digits, DIGITS)] ? 0 : strtoul(digits, NULL, 10);

		*port = n <= UINT16_MAX ? (uint16_t)n : 0;
		*(alone ? authority : colon) = '\0';
	}
	if (*authority != '[' || !bracket || bracket[1])
		return authority;
	*bracket = '\0';
	return authority + 1;
}

char *spelling_check_url(const char *url, const struct offered *service,
	const struct offered_list *node, struct check_port *ret_port, const char **ret_why)
{
	bool http = *url == 'h';
	const char *rest = strchr(url, ':') + 1;
	const char *start = rest + (strncmp(rest, "//", 2) == 0 ? 2 : 0);
	const char *path = start + strcspn(start, http ? "/? " : "/?"), *why = NULL;
	AUTO_FREE char *authority = xstrndup(start, (size_t)(path - start));
	struct check_port at = {.number = http ? HTTP_PORT : 0};
	bool known;

	/* "http://health" names no likely host, and is taken as the path "//health". Many servers treat that as
	 * "/health", so the check is accepted with a warning. */
	if (http && !strpbrk(authority, ".:") && strcasecmp(authority, "localhost") != 0) {
		*ret_why = "this asks for a path that begins with //; write http:/PATH, without a "
			   "host";
		return xstrdup(url);
	}
	known = find_host(split_authority(authority, &at.number), service, node, &at.host);
	if (at.number == service->port)
		at.host = CHECK_HOST_BACKEND;
	if (!known || (at.host == CHECK_HOST_IPV6 && service->address.family))
		why = "this may be another host; write localhost for the backend's, or a command "
		      "such as /usr/bin/curl -fsS URL";
	else if (!at.number)
		why = "the port is not between 1 and 65535";
	else if (!http && *path && strcmp(path, "/") != 0)
		why = "TCP has no path; write tcp:PORT, or http://localhost:PORT/PATH";
	if (why) {
		*ret_why = why;
		return NULL;
	}
	*ret_port = at.number == service->port ? (struct check_port){0} : at;
	return http ? xasprintf("http:%s%s", *path == '/' ? "" : "/", path) : xstrdup("tcp");
}
