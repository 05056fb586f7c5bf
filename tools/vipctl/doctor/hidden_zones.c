/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/doctor/hidden_zones.h"

#include <poll.h>
#include <resolv.h>
#include <stdio.h>
#include <strings.h>

#include "agent/base/array.h"
#include "agent/base/sockaddr.h"
#include "ipvs/look_ups.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/doctor/facts.h"

/* A server answers for its own zones at once. Doctor does its other work meanwhile. */
#define PATIENCE (300 * NSEC_PER_MSEC)
#define BLANKS " \t\r"

/* --- what to ask for ------------------------------------------------------- */

static bool is_below(const char *name, const char *zone)
{
	size_t n = strlen(name), k = strlen(zone);

	return n > k + 1 && name[n - k - 1] == '.' && strcasecmp(name + n - k, zone) == 0;
}

static bool is_service(const struct facts *f, const char *name)
{
	FOR_ITEMS (v, f->table)
		if (strcasecmp(get_text(v, "name", ""), name) == 0)
			return true;
	return false;
}

static void add_candidate(struct zone_candidates *c, const char *name)
{
	for (size_t i = 0; i < c->n; i++)
		if (strcasecmp(c->names[i], name) == 0)
			return;
	if (c->n < ZONE_CANDIDATES_MAX && strlen(name) < sizeof(*c->names))
		snprintf(c->names[c->n++], sizeof(*c->names), "%s", name);
}

/* Adds the domain and its parents, as far as they are below the zone. */
static void add_domain(struct zone_candidates *c, const struct facts *f, const char *domain)
{
	AUTO_FREE char *copy = xstrndup(domain, strlen(domain) - str_ends_with(domain, "."));

	for (const char *name = copy; is_below(name, c->names[0]); name = strchr(name, '.') + 1)
		if (!is_service(f, name))
			add_candidate(c, name);
}

static void add_search_domains(struct zone_candidates *c, const struct facts *f, const char *text)
{
	AUTO_FREE char *copy = xstrdup(str_or(text, ""));

	for (char *lines = copy; lines;) {
		char *line = strsep(&lines, "\n"), *rest, *word;
		const char *key = strtok_r(strsep(&line, "#;"), BLANKS, &rest);

		if (key && (strcmp(key, "search") == 0 || strcmp(key, "domain") == 0))
			while ((word = strtok_r(NULL, BLANKS, &rest)))
				add_domain(c, f, word);
	}
}

/* Adds the domain of the host's name. Mostly only /etc/hosts has that name in full. */
static void add_own_domains(struct zone_candidates *c, const struct facts *f)
{
	const char *host = str_or(f->texts[FACT_HOST_NAME], "");
	AUTO_FREE char *copy = xasprintf("%s\n%s", host, str_or(f->texts[FACT_HOSTS], ""));
	size_t n = strcspn(host, ".\n");

	for (char *lines = copy; n && lines;) {
		char *line = strsep(&lines, "\n"), *rest;

		for (char *word = strtok_r(strsep(&line, "#"), BLANKS, &rest); word;
			word = strtok_r(NULL, BLANKS, &rest))
			if (strncasecmp(word, host, n) == 0 && word[n] == '.')
				add_domain(c, f, word + n + 1);
	}
}

struct zone_candidates zone_candidates_find(const struct facts *f)
{
	struct zone_candidates c = {0};

	add_candidate(&c, facts_config(f, "services_zone", "vip.internal"));
	add_search_domains(&c, f, f->texts[FACT_RESOLV_CONF]);
	add_search_domains(&c, f, f->texts[FACT_UPLINKS]);
	add_own_domains(&c, f);
	return c;
}

/* --- what an answer means -------------------------------------------------- */

struct soa {
	char server[NS_MAXDNAME], mailbox[NS_MAXDNAME];
	unsigned long serial, refresh, retry, expire;
};

static bool parse_soa(const ns_msg *m, const ns_rr *rr, struct soa *ret)
{
	unsigned long *const numbers[] = {&ret->serial, &ret->refresh, &ret->retry, &ret->expire};
	char *const names[] = {ret->server, ret->mailbox};
	const uint8_t *p = ns_rr_rdata(*rr), *end = p + ns_rr_rdlen(*rr);

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		int n = dn_expand(ns_msg_base(*m), ns_msg_end(*m), p, names[i], NS_MAXDNAME);

		if (n < 0 || n > end - p)
			return false;
		p += n;
	}
	if ((size_t)(end - p) < ARRAY_SIZE(numbers) * NS_INT32SZ)
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
		*numbers[i] = ns_get32(p + i * NS_INT32SZ);
	return true;
}

/* Compares with what agent/dns/dns_message.c writes. Many real zones have the same two names, but not these times. */
static bool is_of_vipd(const struct soa *s)
{
	return strncasecmp(s->server, "ns.", 3) == 0 && s->refresh == 60 && s->retry == 60 &&
	       s->expire == 86400;
}

/*
 * An empty zone has the mailbox of RFC 6303 (unbound, Knot) or none (BIND), or is served by AS112. PowerDNS and Debian's
 * db.empty name localhost, with the first serial; so does many a real zone, but with a later one.
 */
static bool is_empty(const struct soa *s)
{
	return strcasecmp(s->mailbox, "nobody.invalid") == 0 || !*s->mailbox ||
	       strcasecmp(s->server, "prisoner.iana.org") == 0 ||
	       strcasecmp(s->server, "blackhole.as112.arpa") == 0 ||
	       (strcasecmp(s->server, "localhost") == 0 && s->serial <= 1);
}

bool zone_is_real(const uint8_t *message, size_t n, const char *zone)
{
	struct soa soa;
	ns_msg m;
	ns_rr rr;

	if (ns_initparse(message, (int)n, &m) < 0 || ns_msg_getflag(m, ns_f_rcode) != ns_r_noerror)
		return false;
	for (int i = 0; i < ns_msg_count(m, ns_s_an); i++)
		if (ns_parserr(&m, ns_s_an, i, &rr) == 0 && ns_rr_type(rr) == ns_t_soa &&
			strcasecmp(ns_rr_name(rr), zone) == 0 && parse_soa(&m, &rr, &soa))
			return !is_of_vipd(&soa) && !is_empty(&soa);
	return false;
}

/* --- asking ---------------------------------------------------------------- */

/* Returns whether all queries were sent. */
static bool ask(
	int fd, const struct zone_candidates *c, const struct ip_addr *server, unsigned int link)
{
	const uint32_t mark = LOOK_UPS_MARK_PASS;
	struct sockaddr_storage to;
	socklen_t size = sockaddr_make(server, NS_DEFAULTPORT, &to);
	uint8_t query[NS_PACKETSZ];

	if (server->family == AF_INET6)
		((struct sockaddr_in6 *)&to)->sin6_scope_id = link;
	if (setsockopt(fd, SOL_SOCKET, SO_MARK, &mark, sizeof(mark)) < 0 ||
		connect(fd, (struct sockaddr *)&to, size) < 0)
		return false;
	for (size_t i = 0; i < c->n; i++) {
		int n = res_mkquery(ns_o_query, c->names[i], ns_c_in, ns_t_soa, NULL, 0, NULL,
			query, sizeof(query));

		if (n > 0 && send(fd, query, (size_t)n, 0) < 0)
			return false;
	}
	return true;
}

static void ask_servers(struct zone_search *s, const char *resolv_conf)
{
	const struct name_servers all = name_servers_parse(resolv_conf);

	for (size_t i = 0; i < all.n_listed && s->n_servers < ZONE_SERVERS_MAX; i++) {
		const struct ip_addr *a = &all.addresses[i];
		int fd;

		if (!a->family || addresses_include(s->servers, s->n_servers, a))
			continue;
		fd = socket(a->family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
		if (fd >= 0 && ask(fd, &s->candidates, a, all.links[i])) {
			s->servers[s->n_servers] = *a;
			s->sockets[s->n_servers++] = fd;
		} else {
			cleanup_close(&fd);
		}
	}
}

void zone_search_begin(struct zone_search *s, const struct facts *f)
{
	*s = (struct zone_search){zone_candidates_find(f), .deadline = now_ns() + PATIENCE};
	ask_servers(s, f->texts[FACT_RESOLV_CONF]);
	ask_servers(s, f->texts[FACT_UPLINKS]);
}

/* Reads a server's replies, and returns the index of the first candidate that it has; ZONE_CANDIDATES_MAX if none. */
static size_t hear(const struct zone_search *s, int fd)
{
	size_t first = ZONE_CANDIDATES_MAX;
	uint8_t message[NS_PACKETSZ];

	for (size_t i = 0; i < s->candidates.n; i++) {
		nsec_t now = now_ns(), left = now < s->deadline ? s->deadline - now : 0;
		ssize_t n;

		(void)poll(&(struct pollfd){fd, POLLIN}, 1, (int)(left / NSEC_PER_MSEC));
		n = recv(fd, message, sizeof(message), 0);
		if (n < 0)
			break;
		for (size_t k = 0; k < s->candidates.n && k < first; k++)
			if (zone_is_real(message, (size_t)n, s->candidates.names[k]))
				first = k;
	}
	return first;
}

struct hidden_zone zone_search_end(struct zone_search *s)
{
	struct hidden_zone found = {0};
	size_t first = ZONE_CANDIDATES_MAX;

	for (size_t i = 0; i < s->n_servers; i++) {
		AUTO_CLOSE int fd = s->sockets[i];
		size_t k = hear(s, fd);

		if (k < first) {
			first = k;
			found.server = s->servers[i];
			memcpy(found.name, s->candidates.names[k], sizeof(found.name));
		}
	}
	s->n_servers = 0;
	return found;
}
