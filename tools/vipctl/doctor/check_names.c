/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Whether this node's programs find the names of VIPs, and other names. */
#include <stdio.h>

#include "agent/base/dcos.h"
#include "agent/dns/name_check.h"
#include "agent/dns/resolved.h"
#include "agent/table/names.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/doctor/facts.h"
#include "tools/vipctl/doctor/listed.h"

#define STUB "127.0.0.53" /* Programs ask systemd-resolved at this address. */

/* Returns what to do if this host's resolver does not find a name. The caller frees it. */
static char *remedy(const struct facts *f)
{
	const struct name_servers s = name_servers_parse(f->texts[FACT_RESOLV_CONF]);
	const char *server = str_or(f->name.server, "127.0.0.61");
	const char *zone = strstr(f->name.name, NAMES_SUFFIX)
				   ? NAMES_SUFFIX
				   : facts_config(f, "services_zone", "vip.internal");

	if (f->is_dcos)
		return xstrdup(DCOS_NAMES_FIX);
	if (f->resolved_error && name_servers_have(&s, STUB))
		return xasprintf(RESOLVED_FAILS_FIX "; vipd cannot register with it: %s",
			json_object_get_string(f->resolved_error));
	if (f->name.is_caught && !s.by_tcp && f->name.by_system == NAME_SILENT)
		return xstrdup("check that this host has a route to the servers of "
			       "/etc/resolv.conf, and that its firewall lets their answers in");
	if (f->name.is_caught && !s.by_tcp && f->name.by_system == NAME_UNKNOWN &&
		name_servers_find(&f->name.servers, REPLY_ADDRESS))
		return xstrdup("check the line `hosts` of /etc/nsswitch.conf: it must lead to dns");
	if (name_servers_have(&s, STUB))
		return xasprintf(
			"run vipd as vipd.service, with resolved = yes and kernel = ipvs; then "
			"systemd-resolved asks %s, which resolvectl status %s shows",
			server, facts_config(f, "device", "vipd0"));
	return xasprintf("%slet a resolver on this host forward %s to %s, and name only that "
			 "resolver in /etc/resolv.conf (docs/operate/resolvers.md)",
		f->name.is_caught && s.by_tcp ? "remove `use-vc` from /etc/resolv.conf; or " : "",
		zone, server);
}

static const char *answer_words(enum name_answer a)
{
	switch (a) {
	case NAME_NOT_ASKED:
		return "was not asked";
	case NAME_RIGHT:
		return "gives the right address";
	case NAME_WRONG:
		return "gives another address";
	case NAME_UNKNOWN:
		return "knows no such name";
	case NAME_REFUSED:
		return "refuses";
	case NAME_SILENT:
		break;
	}
	return "does not answer";
}

bool name_works_for_all(const struct name_facts *n)
{
	return n->by_system == NAME_RIGHT && !name_servers_culprit(&n->servers);
}

/* Adds a warning if the name fails for only some programs or look-ups, or because of the servers' order. Returns
 * whether it has added one. One look-up cannot show these faults, so this uses the reply of each server. */
static bool judge_mixed_replies(const struct facts *f, struct findings *out)
{
	const struct name_servers *s = &f->name.servers;
	const struct ip_addr *culprit = name_servers_culprit(s);
	const struct ip_addr *knowing = name_servers_find(s, REPLY_ADDRESS);
	char text[IP_ADDR_STRLEN], other[IP_ADDR_STRLEN];
	AUTO_FREE char *fix = NULL;

	if (!culprit || (!knowing && f->name.by_system != NAME_RIGHT))
		return false;
	/* All programs read /etc/hosts before they ask a server. */
	if (f->name.by_system == NAME_RIGHT &&
		strstr(str_or(f->texts[FACT_HOSTS], ""), f->name.name))
		return false;
	ip_addr_format(culprit, text);
	if (!knowing) {
		findings_add(
			out, SEVERITY_WARNING, NULL, SOME_PROGRAMS_FIX, SOME_PROGRAMS_FAIL, text);
	} else if (s->rotate) {
		findings_add(
			out, SEVERITY_WARNING, NULL, SOME_LOOK_UPS_FIX, SOME_LOOK_UPS_FAIL, text);
	} else {
		fix = xasprintf("make %s the first server there", ip_addr_format(knowing, other));
		findings_add(out, SEVERITY_WARNING, NULL, fix,
			"names of VIPs do not resolve on this node: /etc/resolv.conf leads to %s "
			"first, which does not know them",
			text);
	}
	return true;
}

static void judge_working(const struct name_facts *n, struct findings *out)
{
	const struct ip_addr *reserve = name_servers_find(&n->servers, REPLY_DENIAL);
	char text[IP_ADDR_STRLEN];

	findings_add(out, SEVERITY_OK, NULL, NULL, "%s resolves to %s by this node's resolver",
		n->name, n->address);
	if (reserve && !name_servers_culprit(&n->servers))
		findings_add(out, SEVERITY_NOTE, NULL,
			"if you run such programs, remove that server from /etc/resolv.conf",
			"the server %s of /etc/resolv.conf does not know the names of VIPs. It is "
			"only a reserve, but programs with musl ask all servers at once",
			ip_addr_format(reserve, text));
}

/* Returns who was asked for the name, and what they said. The caller frees it. */
static char *describe_answers(const struct facts *f)
{
	const struct name_facts *n = &f->name;
	const struct ip_addr *culprit = name_servers_culprit(&n->servers);
	char text[IP_ADDR_STRLEN];

	return xasprintf("asked for %s, vipd %s, and this node's resolver%s%s %s%s%s%s%s", n->name,
		answer_words(n->direct), culprit ? " at " : "",
		culprit ? ip_addr_format(culprit, text) : "", answer_words(n->by_system),
		n->got ? ": " : "", str_or(n->got, ""),
		n->not_caught && !n->is_caught ? "; look-ups are not caught: " : "",
		n->is_caught ? "" : str_or(n->not_caught, ""));
}

static void judge_system(const struct facts *f, struct findings *out)
{
	const struct name_facts *n = &f->name;
	AUTO_FREE char *fix = remedy(f), *evidence = describe_answers(f);

	if (n->by_system == NAME_WRONG)
		findings_add(out, SEVERITY_WARNING, evidence,
			f->is_dcos ? DCOS_ADDRESS_FIX : "check /etc/hosts and /etc/resolv.conf",
			"this node's resolver gives %s the wrong address", n->name);
	else if (!f->is_dcos && judge_mixed_replies(f, out))
		return;
	else if (n->by_system == NAME_RIGHT)
		judge_working(n, out);
	else
		findings_add(out, SEVERITY_WARNING, evidence, fix,
			"names of VIPs do not resolve on this node: its resolver does not send "
			"them to vipd");
}

static void explain_listed(const struct facts *f, struct findings *out)
{
	AUTO_FREE char *fix = remedy(f), *evidence = describe_answers(f);

	findings_add(out, SEVERITY_WARNING, evidence, fix, "%s does not resolve", f->name.name);
}

/* Returns whether the servers are just this one. */
static bool is_only(const struct name_servers *s, const char *address)
{
	return s->n == 1 && name_servers_have(s, address);
}

/* Debian's systemd-resolved replaces a static /etc/resolv.conf when it is installed, and has no servers of its own. */
static void judge_servers(const struct facts *f, struct findings *out)
{
	const struct name_servers s = name_servers_parse(f->texts[FACT_RESOLV_CONF]);
	const char *uplinks = f->texts[FACT_UPLINKS];

	if (f->texts[FACT_RESOLVED] && uplinks && !name_servers_parse(uplinks).n &&
		(!s.n || is_only(&s, STUB)))
		findings_add(out, SEVERITY_WARNING, "resolvectl dns shows no other server",
			"name this host's servers in /etc/systemd/resolved.conf, as DNS=ADDRESS; "
			"systemctl restart systemd-resolved",
			"no other names resolve: systemd-resolved has only vipd to ask");
	else if (f->name.server && is_only(&s, f->name.server))
		findings_add(out, SEVERITY_WARNING, "vipd forwards nothing",
			"put this host's servers back (docs/operate/resolvers.md)",
			"no other names resolve: /etc/resolv.conf names only vipd");
}

/* vipd refuses other names, so nobody should ask it for all. `resolvectl dns` cannot tell: it lists a link's server
 * at a loopback address as a global one, too. */
static void judge_other_names(const struct facts *f, struct findings *out)
{
	const struct name_servers uplinks = name_servers_parse(f->texts[FACT_UPLINKS]);

	if (f->texts[FACT_RESOLVED] &&
		name_servers_have(&uplinks, str_or(f->name.server, "127.0.0.61")))
		findings_add(out, SEVERITY_WARNING, "/run/systemd/resolve/resolv.conf names it",
			"remove that DNS= from /etc/systemd/resolved.conf and resolved.conf.d/; "
			"systemctl restart systemd-resolved. vipd.service needs no such line",
			"other names may not resolve: vipd is a global server of systemd-resolved, "
			"which then ignores the servers in /etc/resolv.conf");
}

/* Both programs take the multicast address of vipd's link for one of the host. They fail only at their next start. */
static void judge_binds(const struct facts *f, struct findings *out)
{
	const char *device = facts_config(f, "device", "vipd0");
	AUTO_FREE char *lines = xasprintf("\n%s", str_or(f->texts[FACT_BINDS], ""));

	if (!strstr(str_or(f->texts[FACT_IF_INET6], ""), "ff150000000000000000000000000061"))
		return;
	if (strstr(lines, "\nbind-") && !strstr(lines, "\ninterface=") &&
		!strstr(lines, "\nlisten-address=") && !strstr(lines, device))
		findings_add(out, SEVERITY_WARNING, "it has bind-interfaces or bind-dynamic",
			"say where it is to listen, as in listen-address=127.0.0.1, or by "
			"interface=",
			"dnsmasq will not start again: it cannot listen at ff15::61 of %s", device);
	if (strstr(lines, "[::]") && !strstr(lines, "advertise"))
		findings_add(out, SEVERITY_WARNING, "it binds to [::]",
			"give it the host's address as advertise_addr, or -advertise",
			"Consul will not start again: it takes ff15::61 of %s for a second address",
			device);
}

static void judge_node(const struct facts *f, struct findings *out)
{
	const struct name_facts *n = &f->name;
	AUTO_FREE char *evidence = NULL;

	judge_binds(f, out);
	judge_servers(f, out);
	judge_other_names(f, out);
	/* The problem name-fails does not say why look-ups are not caught, nor which server fails. */
	if (f->status && !listed_is_well(f, out)) {
		if (listed_has(f, "name-fails") && n->name && n->by_system != NAME_RIGHT &&
			n->by_system != NAME_WRONG)
			explain_listed(f, out);
		return;
	}
	if (!n->server && !n->is_caught) /* vipd serves no names, so another program does. */
		return;
	if (!n->name) {
		findings_add(out, SEVERITY_OK, NULL, NULL,
			"vipd answers%s%s; there is no named VIP yet to test with",
			n->server ? " on " : "", str_or(n->server, ""));
		return;
	}
	if (n->direct == NAME_RIGHT || n->direct == NAME_NOT_ASKED) {
		judge_system(f, out);
		return;
	}
	evidence = xasprintf("asked %s for %s: it %s", n->server, n->name, answer_words(n->direct));
	findings_add(out, SEVERITY_ERROR, evidence,
		"try again if this host is busy; else read vipd's log, and check that this node "
		"accepts its own packets (iptables -S INPUT)",
		"vipd does not answer DNS queries at %s", n->server);
}

static void judge_hidden_zone(const struct facts *f, struct findings *out)
{
	const struct hidden_zone *z = &f->hidden_zone;
	AUTO_FREE char *evidence = NULL;
	char server[IP_ADDR_STRLEN];

	if (!*z->name)
		return;
	evidence = xasprintf("%s has an SOA record for %s, and it is not vipd's",
		ip_addr_format(&z->server, server), z->name);
	findings_add(out, SEVERITY_WARNING, evidence,
		"on all nodes, set services_zone in vipd.conf to a zone that has no other names, "
		"and restart vipd",
		f->name.is_caught
			? "vipd hides the names that the server %s has in %s: it answers for all "
			  "of %s"
			: "the names that the server %s has in %s clash with vipd's zone %s",
		server, z->name, facts_config(f, "services_zone", "vip.internal"));
}

void check_dns(const struct facts *f, struct findings *out)
{
	check_dcos_names(f, out);
	judge_node(f, out);
	judge_hidden_zone(f, out);
	check_container_names(f, out);
}
