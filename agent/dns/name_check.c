/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Checks that the host's resolver forwards the names of VIPs to vipd. After the start, when one of the resolver's files
 * changes, and when vipd registers with systemd-resolved, the check looks up ns.ZONE until the answer is vipd's address.
 * It then repeats the look-up now and then, because a resolver can stop without a change of any file.
 *
 * The name ns.ZONE always exists, and tells a foreign DNS server nothing about the services. The resolver's files
 * are found by their paths each time, because programs replace them and the symlinks that lead to them.
 */
#include "agent/dns/name_check.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/base/dcos.h"
#include "agent/base/resolve.h"
#include "agent/base/text.h"
#include "agent/dns/server_check.h"
#include "agent/table/names.h"

/* Name resolution counts as broken after this many failed look-ups in a row. They take 6 s or more, which is longer
 * than a resolver caches a negative answer (DNS_TTL). */
#define FAILURES_MIN 3
/* The pause between look-ups doubles with each failure. If the names of VIPs have resolved before, vipd shows a
 * warning, and the pause grows only to 32 s so that the warning ends soon after a fix. Otherwise it grows to 18
 * hours. */
#define DOUBLINGS_WARNED 5U
#define DOUBLINGS_MAX 16U
/* After a successful test of the host's resolver, the next test follows after this time. */
#define REPEAT_AFTER (20 * NSEC_PER_SEC)

static const char *const files[] = {"/etc/resolv.conf", "/etc/nsswitch.conf"};

struct name_check {
	struct name_state state;
	const struct config *config;
	const struct node *node;
	struct dns *dns;
	uint64_t n_subsets; /* The answers that dns_stats() counted so at the last update. */
	const struct resolved *resolved;
	/* resolved_n_registrations() had this value at the last update. */
	unsigned int n_registrations;
	struct resolver *resolver;
	struct server_check servers;
	char *name;
	struct stat hosts, seen[ARRAY_SIZE(files)];
	bool is_asking;
	bool is_changed; /* The resolver has changed since the last successful look-up. */
	/* The next look-up starts at this time. UINT64_MAX means that none is scheduled. */
	nsec_t due;
	unsigned int n_failures; /* This many look-ups have failed in a row. */
};

static bool has_changed(const char *path, struct stat *seen)
{
	const struct stat old = *seen;

	if (stat(path, seen) < 0)
		*seen = (struct stat){0};
	return old.st_ino != seen->st_ino || old.st_size != seen->st_size ||
	       old.st_ctime != seen->st_ctime || old.st_ctim.tv_nsec != seen->st_ctim.tv_nsec;
}

static void read_line(struct name_check *c, char *line, size_t number)
{
	char *rest, *first = strtok_r(strsep(&line, "#"), " \t\r", &rest), *name;
	struct ip_addr address;

	if (!first || ip_addr_parse(first, &address) < 0)
		return;
	while ((name = strtok_r(NULL, " \t\r", &rest))) {
		for (char *p = name; *p; p++)
			*p = (char)tolower((unsigned char)*p);
		if (str_ends_with(name, c->config->services_zone) ||
			str_ends_with(name, NAMES_SUFFIX))
			*ARRAY_ADD(c->state.entries, c->state.n_entries) = (struct hosts_entry){
				xstrdup(name), address,
				.text = xasprintf(
					"line %zu of /etc/hosts gives %s the wrong address %s",
					number, name, first)};
	}
}

static void drop_entries(struct name_state *s)
{
	for (; s->n_entries; s->n_entries--) {
		free(s->entries[s->n_entries - 1].name);
		free(s->entries[s->n_entries - 1].text);
	}
	free(STEAL(s->entries));
}

/* Reads the entries of /etc/hosts that are in vipd's DNS zones. A huge file, such as a list of blocked sites, is
 * skipped, because it would block the event loop. */
static void read_hosts(struct name_check *c)
{
	AUTO_FREE char *text =
		(size_t)c->hosts.st_size <= TEXT_FILE_MAX ? file_content("/etc/hosts") : NULL;
	char *rest = text;

	drop_entries(&c->state);
	for (size_t number = 1; rest; number++)
		read_line(c, strsep(&rest, "\n"), number);
}

static bool is_wrong(const struct hosts_entry *e, const struct dns_zone *zone)
{
	uint8_t key[DNS_ZONE_NAME_MAX];
	size_t n = dns_zone_name(e->name, key);
	const struct dns_name *vip = n ? dns_zone_find(zone, key, n - 1) : NULL;

	return vip && (vip->v4.family || vip->v6.family) && !ip_addr_equal(&e->address, &vip->v4) &&
	       !ip_addr_equal(&e->address, &vip->v6);
}

static bool rotates_to_vipd(const struct name_servers *s)
{
	return s->rotate && name_servers_find(s, REPLY_ADDRESS);
}

/* Starts a round of server_check.h, because glibc finds the name for the first time, or again. DC/OS needs none: there
 * dcos-net answers the names. */
static void begin_to_work(struct name_check *c)
{
	if (!rotates_to_vipd(&c->servers.last))
		c->servers.n_denials = 0;
	if (!dcos_is_here())
		server_check_soon(&c->servers);
}

static void describe_partial(struct name_check *c)
{
	const struct name_servers *servers = &c->servers.last;
	const struct ip_addr *culprit = name_servers_culprit(servers);
	const bool rotates = rotates_to_vipd(servers);
	struct name_state *s = &c->state;
	char text[IP_ADDR_STRLEN];

	memset(&s->partial, 0, sizeof(s->partial));
	if (!c->servers.n_denials || !culprit || !(rotates || s->works))
		return;
	(void)snprintf(s->partial.text, sizeof(s->partial.text),
		rotates ? SOME_LOOK_UPS_FAIL : SOME_PROGRAMS_FAIL, ip_addr_format(culprit, text));
	s->partial.fix = rotates ? SOME_LOOK_UPS_FIX : SOME_PROGRAMS_FIX;
	s->partial.is_problem = server_check_is_sure(&c->servers);
}

/* Starts the look-up that tests whether the host's resolver forwards queries to vipd. The resolver calls this function
 * again when the look-up has ended, however late. That call records the result and schedules the next look-up. */
static void look_up(void *userdata)
{
	struct name_check *c = userdata;
	const struct endpoints *listen = &c->config->dns_listen;
	unsigned int doublings =
		c->state.have_resolved || dns_is_blocked(c->dns) ? DOUBLINGS_WARNED : DOUBLINGS_MAX;
	struct ip_addr got = {0};

	c->is_asking = resolver_ask(c->resolver, c->name, &got) == -EAGAIN;
	if (c->is_asking)
		return;
	resolver_forget(c->resolver, c->name);
	for (size_t i = 0; i < listen->n; i++)
		/* A caught query gets the address of the server that it was for. */
		if (ip_addr_equal(&got, &listen->list[i].address) ||
			(got.family && dns_is_caught(c->dns))) {
			if (!c->state.works || c->is_changed)
				begin_to_work(c);
			c->is_changed = false;
			c->state.have_resolved = c->state.works = true;
			c->state.file = files[0];
			c->n_failures = 0;
			c->due = MIN(c->due, now_ns() + REPEAT_AFTER);
			return;
		}
	c->state.works = false;
	c->n_failures++;
	c->due = MIN(c->due, now_ns() + (NSEC_PER_SEC << MIN(c->n_failures, doublings)));
}

/* Returns whether /etc/resolv.conf leads to systemd-resolved. The link to its file is enough, because dhclient may have
 * overwritten that file. */
static bool asks_resolved(void)
{
	const struct name_servers servers = name_servers_read(files[0]);
	AUTO_FREE char *path = realpath(files[0], NULL);

	return name_servers_have(&servers, "127.0.0.53") ||
	       str_ends_with(str_or(path, ""), "/stub-resolv.conf");
}

/* Makes the next update test the names again, because the host's resolver has changed. */
static void note_change(struct name_check *c)
{
	c->due = 0;
	c->is_changed = true;
	if (c->servers.has_led_here)
		server_check_soon(&c->servers);
	/* A newly configured resolver may need a moment, so retry with short pauses again. */
	if (!c->state.have_resolved)
		c->n_failures = 0;
}

/* Containers reach the host's resolver at its other addresses. A client that got only some backends is a reason to ask
 * again: the resolver may forward by now. */
static void tell_forwarders(struct name_check *c)
{
	const uint64_t n_subsets = dns_stats(c->dns).udp.n_subsets;
	AUTO_FREE struct ip_addr *list = NULL;
	size_t n = 0;

	if (c->servers.forwards) {
		list = array_assign(NULL, c->node->own, n = c->node->n_own, sizeof(*list));
		*ARRAY_ADD(list, n) = c->servers.last.addresses[0];
	}
	dns_set_forwarders(c->dns, list, n);
	if (n_subsets != c->n_subsets && !c->servers.forwards)
		server_check_again(&c->servers);
	c->n_subsets = n_subsets;
}

const struct name_state *name_check_update(struct name_check *c)
{
	const struct dns_zone *zone = dns_get_zone(c->dns);
	bool has_names = c->config->dns_listen.n && zone && dns_zone_n_names(zone);
	struct name_state *s = &c->state;

	if (has_changed("/etc/hosts", &c->hosts))
		read_hosts(c);
	for (size_t i = 0; i < s->n_entries; i++)
		s->entries[i].is_wrong = has_names && is_wrong(&s->entries[i], zone);
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		if (has_changed(files[i], &c->seen[i])) {
			s->file = c->n_failures ? s->file : files[i];
			note_change(c);
		}
	if (c->n_registrations != resolved_n_registrations(c->resolved)) {
		c->n_registrations = resolved_n_registrations(c->resolved);
		note_change(c);
	}
	if (has_names && c->resolver && !c->is_asking && now_ns() >= c->due) {
		c->due = UINT64_MAX;
		look_up(c);
	}
	c->servers.catcher = dns_is_caught(c->dns) ? c->node : NULL;
	if (has_names)
		server_check_update(&c->servers, c->name, &c->config->dns_listen);
	else
		c->servers.n_denials = 0;
	if (c->servers.catcher)
		tell_forwarders(c);
	s->is_unregistered = !s->works && resolved_keeps_failing(c->resolved) && asks_resolved();
	s->servers_have_led_here = c->servers.has_led_here;
	describe_partial(c);
	s->fail = has_names && c->n_failures >= FAILURES_MIN && !*s->partial.text;
	return s;
}

struct name_check *name_check_new(sd_event *loop, const struct config *config,
	const struct node *node, struct dns *dns, const struct resolved *resolved)
{
	struct name_check *c = xcalloc(1, sizeof(*c));

	c->config = config;
	c->node = node;
	c->dns = dns;
	c->resolved = resolved;
	c->servers = SERVER_CHECK_INIT;
	c->name = xasprintf("ns.%s.",
		config->source_kind == SOURCE_NONE ? config->services_zone : NAMES_SUFFIX);
	/* If no resolver can be created, no look-up runs, and so none is reported as failed. */
	(void)resolver_new(loop, look_up, c, &c->resolver);
	return c;
}

struct name_check *name_check_free(struct name_check *c)
{
	if (!c)
		return NULL;
	resolver_free(c->resolver);
	server_check_done(&c->servers);
	drop_entries(&c->state);
	free(c->name);
	free(c);
	return NULL;
}
