/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/binds.h"

#include <arpa/inet.h>
#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "agent/base/util.h"
#include "agent/ingress/haproxy/dispatch.h"
#include "agent/ingress/haproxy/master.h"
#include "agent/ingress/haproxy/reloads.h"
#include "agent/ingress/haproxy/runtime.h"
#include "agent/ingress/haproxy/syntax.h"
#include "agent/readiness/ports/port_owner.h"

/* Binds a socket as HAProxy does. With `absent`, the node need not have the address. */
static bool can_bind(const char *address, int port, bool absent)
{
	struct sockaddr_in6 sa6 = {.sin6_family = AF_INET6, .sin6_port = htons((uint16_t)port)};
	struct sockaddr_in sa4 = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
	bool is6 = inet_pton(AF_INET6, address, &sa6.sin6_addr) == 1;
	AUTO_CLOSE int fd = socket(is6 ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	int on = 1;

	inet_pton(AF_INET, address, &sa4.sin_addr);
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	if (absent)
		setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof(on));
	setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof(on));
	return bind(fd, is6 ? (struct sockaddr *)&sa6 : (struct sockaddr *)&sa4,
		       is6 ? sizeof(sa6) : sizeof(sa4)) == 0;
}

/* Whether a file of the configuration in force has a `bind` line with this text. */
static bool has_bind(const char *path, const char *text)
{
	FILE *in = fopen(path, "re");
	char line[256];
	bool found = false;

	while (in && !found && fgets(line, sizeof(line), in))
		found = strncmp(line + strspn(line, " \t"), "bind ", 5) == 0 && strstr(line, text);
	if (in)
		fclose(in);
	return found;
}

static bool is_configured(const struct haproxy_settings *settings, const char *bind)
{
	AUTO_FREE char *pattern = xasprintf("%s/config/*.cfg", settings->folder);
	glob_t files = {0};
	bool found = false;

	(void)glob(pattern, 0, NULL, &files);
	for (size_t i = 0; i < files.gl_pathc && !found; i++)
		found = has_bind(files.gl_pathv[i], bind);
	globfree(&files);
	return found;
}

bool binds_need_abstract_hop(const struct haproxy_settings *settings)
{
	AUTO_FREE char *processes = NULL;

	if (!is_configured(settings, " abns@vipd-"))
		return false;
	processes = runtime_ask(settings->master, "show proc");
	return !is_configured(settings, DISPATCH_HOPS "/") || !processes || !*processes ||
	       reloads_count_old(processes) > 0;
}

bool binds_is_taken(const char *address, int port)
{
	return !can_bind(address, port, true) && errno == EADDRINUSE;
}

/* Returns whether HAProxy has the port, and so hands it to its successor. Any address counts if `address` is NULL. */
static bool is_own(const struct haproxy_settings *settings, const char *address, int port)
{
	AUTO_FREE char *bind =
		address ? syntax_quote_endpoint(address, port) : xasprintf(":%d'", port);

	return is_configured(settings, bind) && !runtime_has_ended(settings->socket);
}

static bool can_have(
	const struct haproxy_settings *settings, const char *address, int port, bool absent)
{
	int error;

	if (can_bind(address, port, absent))
		return true;
	error = errno;
	if (error == EADDRINUSE && is_own(settings, NULL, port))
		return true;
	errno = error;
	return false;
}

bool binds_can_have(const struct haproxy_settings *settings, const char *address, int port)
{
	return can_have(settings, address, port, false);
}

bool binds_lack_stats(const struct haproxy_settings *settings, const struct pool *p, bool in_force)
{
	const struct pool_stats *stats = p->haproxy->stats;
	AUTO_FREE char *path = xasprintf("%s/config/stats.cfg", settings->folder);
	AUTO_FREE char *config = file_content(path), *bind = xasprintf(":%d'", stats->port);
	bool has_port = config && strstr(config, bind);

	if (config && in_force && !has_port)
		return true;
	if (has_port && !runtime_has_ended(settings->socket))
		return false;
	if (binds_can_have(settings, stats->address, stats->port) || errno != EADDRINUSE)
		return false;
	/* While HAProxy starts or reloads, its own port seems to be another program's. */
	return !has_port || !master_wait(settings);
}

/* `options` are those of the `bind` line; NULL: none. */
static char *check_port(const struct haproxy_settings *settings, const struct pool *p,
	const char *address, int port, const char *options)
{
	bool transparent = options && strstr(options, "transparent");
	AUTO_FREE char *owner = NULL;
	const char *cure = "";
	int error;

	if (can_have(settings, address, port, transparent))
		return NULL;
	error = errno;
	if (error == EADDRINUSE) {
		owner = port_owner((uint16_t)port);
		cure = transparent ? "; let that program listen only at the node's own addresses, "
				     "not at 0.0.0.0 or ::"
				   : "; stop that program, or give the pool another port";
	}
	return xasprintf("pool %s: %s port %d: %s%s%s%s%s", p->name, address, port, strerror(error),
		owner ? " (" : "", owner ? owner : "", owner ? ")" : "", cure);
}

/* Checks a line such as "bind :8080" among the miscStrs. */
static char *check_raw_port(
	const struct haproxy_settings *settings, const struct pool *p, const char *line)
{
	char address[54], *colon;
	struct ip_addr parsed;
	long port;

	if (sscanf(line, " bind %53s", address) != 1 || !(colon = strrchr(address, ':')) ||
		is_configured(settings, line))
		return NULL;
	*colon = '\0';
	port = strtol(colon + 1, NULL, 10);
	if (!*address || strcmp(address, "*") == 0)
		strcpy(address, "0.0.0.0");
	if (port < 1 || port > 65535 || ip_addr_parse(address, &parsed) < 0)
		return NULL;
	return check_port(settings, p, address, (int)port, line);
}

char *binds_check(const struct haproxy_settings *settings, const struct pool *p)
{
	const struct pool_haproxy *h = p->haproxy;
	char *error = h->stats->is_off
			      ? NULL
			      : check_port(settings, p, h->stats->address, h->stats->port, NULL);

	for (size_t i = 0; i < h->n_frontends && !error; i++)
		error = check_port(settings, p, h->frontends[i].address, h->frontends[i].port,
			h->frontends[i].bind_options);
	for (size_t i = 0; i < h->n_frontends; i++)
		for (size_t k = 0; k < h->frontends[i].n_lines && !error; k++)
			error = check_raw_port(settings, p, h->frontends[i].lines[k]);
	return error;
}

char *binds_spare_server(const struct haproxy_settings *settings, const struct pool *p, int port)
{
	AUTO_FREE char *bind = xasprintf(":%d'", port);

	if (!pool_has_frontend_at(p->haproxy, port) || is_configured(settings, bind) ||
		binds_is_taken("0.0.0.0", port) || binds_is_taken("::", port))
		return NULL;
	return xasprintf(
		"pool %s: port %d belongs to a server of this host that is stopped; start or "
		"withdraw that server, or give the pool another port",
		p->name, port);
}

void binds_use_pool(struct node_ports *used, const struct pool *p)
{
	const struct pool_haproxy *h = p->haproxy;

	setbit(used->bits, h->stats->port);
	for (size_t i = 0; i < h->n_frontends; i++)
		setbit(used->bits, h->frontends[i].port);
}

bool binds_claim(void *userdata, const char *address, int port)
{
	struct node_ports *used = userdata;

	if (isset(used->bits, port) ||
		!(can_bind(address, port, false) || is_own(used->settings, address, port)))
		return false;
	setbit(used->bits, port);
	return true;
}

bool binds_is_free(const struct node_ports *used, const char *address, int port)
{
	return !isset(used->bits, (uint16_t)port) && can_bind(address, port, false) &&
	       !is_own(used->settings, NULL, port);
}
