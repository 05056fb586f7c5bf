/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * vipctl doctor checks whether this host's containers resolve the names of VIPs. It makes one finding for each cause.
 */
#include <stdio.h>

#include "agent/base/array.h"
#include "agent/base/dcos.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/doctor/facts.h"

#define PAGE " (docs/start/dns.md, Containers)"
#define ONLY_SERVER                                                                            \
	"their only name server: \"dns\" in Docker's daemon.json, --dns of Podman, or dns in " \
	"the network block of a Nomad job; then create them anew" PAGE
#define SET_UP                                                                                     \
	"for Docker, run vipd-setup-dns --docker. Or let dnsmasq or systemd-resolved listen on a " \
	"bridge's address, and make that " ONLY_SERVER

enum cause {
	CAUSE_NONE,
	CAUSE_NOT_SET_UP,
	CAUSE_LOOPBACK,
	CAUSE_HOST_RESOLVER,
	CAUSE_NOBODY,
	CAUSE_ONE_BRIDGE,
	CAUSE_BLOCKED,
	CAUSE_ZONES,
	CAUSE_SECOND,
	CAUSE_NOT_ASKED,
	CAUSE_NOT_READ,
	CAUSE_N,
};

static const struct {
	enum severity severity;
	const char *text, *fix;
} causes[CAUSE_N] = {
	[CAUSE_NONE] = {SEVERITY_OK, "names of VIPs resolve in", NULL},
	[CAUSE_NOT_SET_UP] = {SEVERITY_WARNING,
		"the name server is not on this host, and is not tested; unless it forwards to a "
		"vipd, names of VIPs do not resolve in",
		SET_UP},
	[CAUSE_LOOPBACK] = {SEVERITY_WARNING,
		"the name server is on the container's own loopback, so no names resolve in",
		SET_UP},
	[CAUSE_HOST_RESOLVER] = {SEVERITY_WARNING,
		"this host's resolver does not know the names of VIPs, so they do not resolve in",
		SET_UP},
	[CAUSE_NOBODY] = {SEVERITY_WARNING,
		"nobody answers at the name server's address, so no names resolve in",
		"start a resolver there: vipd-setup-dns --docker, listen-address for dnsmasq, or "
		"DNSStubListenerExtra for systemd-resolved" PAGE},
	[CAUSE_ONE_BRIDGE] = {SEVERITY_WARNING,
		"the name server answers this host, but not another bridge, so no names resolve in",
		"for dnsmasq, write listen-address in place of interface, and restart it; else let "
		"port 53 in from that bridge in the host's firewall" PAGE},
	[CAUSE_BLOCKED] = {SEVERITY_WARNING,
		"the name server answers this host, but not its bridge, so no names resolve in",
		"let port 53, UDP and TCP, in from that bridge in the host's firewall"},
	[CAUSE_ZONES] = {SEVERITY_WARNING,
		"the name server does not ask vipd, so names of VIPs do not resolve in",
		"have it forward vipd's zones: the line server= for dnsmasq, resolved = yes in "
		"vipd.conf for systemd-resolved (docs/start/dns.md)"},
	[CAUSE_SECOND] = {SEVERITY_WARNING,
		"there is a second name server, whose \"no such name\" programs may believe, so "
		"names "
		"of VIPs may fail in",
		"make the one on this host " ONLY_SERVER},
	[CAUSE_NOT_ASKED] = {SEVERITY_NOTE,
		"the name server was not asked, so it is not known whether names of VIPs resolve "
		"in",
		"look up a VIP's name in such a container"},
	[CAUSE_NOT_READ] = {SEVERITY_NOTE,
		"no name server was found, so it is not known whether names of VIPs resolve in",
		"look up a VIP's name in such a container"},
};

static enum cause judge_answer(const struct container_group *g, const struct container_server *s)
{
	switch (s->answer) {
	case SERVER_NOT_ASKED:
		return CAUSE_NOT_ASKED;
	case SERVER_RIGHT:
		return CAUSE_NONE;
	case SERVER_IGNORANT:
		return CAUSE_ZONES;
	case SERVER_CLOSED:
	case SERVER_SILENT:
		break;
	}
	if (s->to_host != SERVER_RIGHT && s->to_host != SERVER_IGNORANT)
		return CAUSE_NOBODY;
	return ip_addr_equal(&s->address, &g->gateway) ? CAUSE_BLOCKED : CAUSE_ONE_BRIDGE;
}

static enum cause judge_server(
	const struct facts *f, const struct container_group *g, const struct container_server *s)
{
	switch (s->place) {
	case SERVER_ON_HOST:
		return judge_answer(g, s);
	case SERVER_IN_CONTAINER:
		return CAUSE_NOT_ASKED;
	case SERVER_LOOPBACK:
		return CAUSE_LOOPBACK;
	case SERVER_HOST_RESOLVER:
		if (f->name.by_system == NAME_NOT_ASKED)
			return CAUSE_NOT_ASKED;
		return f->name.by_system == NAME_RIGHT ? CAUSE_NONE : CAUSE_HOST_RESOLVER;
	case SERVER_ELSEWHERE:
		break;
	}
	return CAUSE_NOT_SET_UP;
}

/*
 * Returns why the group's containers cannot resolve the names of VIPs, or CAUSE_NONE. Every name server matters,
 * because musl asks all at once. Docker's built-in server asks the second only if the first fails.
 */
static enum cause judge_group(const struct facts *f, const struct container_group *g)
{
	enum cause first = g->n_servers ? judge_server(f, g, &g->servers[0]) : CAUSE_NOT_READ;
	bool works = false, denies = false;

	if (g->by_docker && first == CAUSE_NONE)
		return first;
	for (size_t i = 0; i < g->n_servers; i++) {
		enum cause c = judge_server(f, g, &g->servers[i]);

		works |= c == CAUSE_NONE;
		denies |= c == CAUSE_NOT_SET_UP || c == CAUSE_HOST_RESOLVER || c == CAUSE_ZONES;
	}
	return works && denies ? CAUSE_SECOND : first;
}

/* Returns a text such as "process 4711 on docker0 asks 172.17.0.1, 8.8.8.8". The caller frees it. */
static char *describe(const struct facts *f, const struct container_group *g)
{
	char *text = NULL, address[IP_ADDR_STRLEN];
	size_t size;
	FILE *out = open_memstream(&text, &size);

	if (!out)
		abort();
	fprintf(out, "process %d", g->pid);
	for (size_t i = 0; i < f->firewall.n_bridges; i++)
		if (ip_addr_equal(&f->firewall.bridges[i].network.address, &g->gateway))
			fprintf(out, " on %s", f->firewall.bridges[i].name);
	for (size_t i = 0; i < g->n_servers; i++) {
		const struct ip_addr *a = &g->servers[i].address;

		fprintf(out, "%s%s", i ? ", " : " asks ",
			a->family ? ip_addr_format(a, address) : "this host's resolver");
	}
	if (g->by_docker)
		fputs(", through Docker", out);
	fclose(out);
	return text;
}

/*
 * Returns whether some container's name server knows the names of VIPs. If so, the host is set up correctly, and a
 * container with an outside name server probably has it on purpose.
 */
static bool is_set_up(const struct containers *c)
{
	for (size_t i = 0; i < c->n; i++)
		for (size_t k = 0; k < c->groups[i].n_servers; k++)
			if (c->groups[i].servers[k].answer == SERVER_RIGHT)
				return true;
	return false;
}

static void report(const struct facts *f, enum cause cause, struct findings *out)
{
	const struct containers *c = &f->containers;
	enum severity severity = causes[cause].severity;
	const char *fix = causes[cause].fix;
	AUTO_FREE char *evidence = NULL;
	size_t n = 0;

	for (size_t i = 0; i < c->n; i++) {
		if (judge_group(f, &c->groups[i]) != cause)
			continue;
		n += c->groups[i].n_containers;
		if (!evidence && cause != CAUSE_NONE)
			evidence = describe(f, &c->groups[i]);
	}
	if (f->is_dcos && severity == SEVERITY_WARNING)
		fix = "let them ask 198.51.100.1; " DCOS_NAMES_FIX;
	if (cause == CAUSE_NOT_SET_UP && is_set_up(c))
		severity = SEVERITY_NOTE;
	if (n)
		findings_add(out, severity, evidence, fix, "%s %zu container%s", causes[cause].text,
			n, plural((int64_t)n));
}

void check_container_names(const struct facts *f, struct findings *out)
{
	const struct name_facts *name = &f->name;

	if (!name->server || (!f->containers.n && !f->containers.hidden))
		return;
	if (f->containers.hidden)
		findings_add(out, SEVERITY_NOTE, NULL, "run vipctl doctor as root",
			"it is not known whether containers resolve names of VIPs: only root sees "
			"their name servers");
	else if (!name->name || (name->direct != NAME_RIGHT && name->direct != NAME_NOT_ASKED))
		findings_add(out, SEVERITY_NOTE, NULL,
			"run vipctl doctor again when vipd answers for a named VIP",
			"it is not known whether containers resolve names of VIPs: there is no "
			"name "
			"to test with");
	else
		for (int cause = 0; cause < CAUSE_N; cause++)
			report(f, (enum cause)cause, out);
}
