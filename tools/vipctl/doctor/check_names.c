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

/* How the resolver of this machine is told to ask vipd: by what /etc/resolv.conf names. The rest is in
 * docs/start/dns.md. */
static char *delegation(const struct facts *f)
{
	const char *conf = f->texts[FACT_RESOLV_CONF] ? f->texts[FACT_RESOLV_CONF] : "";
	const char *server = f->name.server;
	int address = (int)strcspn(server, strchr(server, '.') ? ":" : "");
	const char *port = server[address] ? server + address + 1 : "53";

	const char *zone = strstr(f->name.name, NAMES_SUFFIX)
				   ? NAMES_SUFFIX
				   : facts_config(f, "services_zone", "vip.internal");
	const char *device = facts_config(f, "device", "vipd0");

	if (f->is_dcos)
		return xstrdup(DCOS_NAMES_FIX);
	if (f->resolved_error && strstr(conf, "nameserver 127.0.0.53"))
		return xasprintf(RESOLVED_FAILS_FIX "; vipd cannot register with it: %s",
			json_object_get_string(f->resolved_error));
	if (strstr(conf, "nameserver 127.0.0.53"))
		return xasprintf(
			"run vipd as vipd.service, with resolved = yes and kernel = ipvs; then "
			"systemd-resolved asks %s, which resolvectl status %s shows",
			server, device);
	if (strstr(conf, "nameserver 127.") && strstr(conf, "NetworkManager"))
		return xasprintf(
			"for NetworkManager's dnsmasq: echo 'server=/%s/%.*s#%s' > "
			"/etc/NetworkManager/dnsmasq.d/vipd.conf; systemctl reload NetworkManager. "
			"docs/start/dns.md has other resolvers",
			zone, address, server, port);
	if (strstr(conf, "nameserver 127."))
		return xasprintf(
			"for dnsmasq: printf 'bind-dynamic\\nserver=/%s/%.*s#%s\\n' > "
			"/etc/dnsmasq.d/vipd.conf; systemctl restart dnsmasq. For CoreDNS, "
			"in its Corefile: %s { forward . %s }",
			zone, address, server, port, zone, server);
	return xasprintf(
		"run vipd-setup-dns, which lets systemd-resolved ask vipd. Or have the name "
		"servers of /etc/resolv.conf forward %s to %s (docs/start/dns.md)",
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

/* Returns whether a lease of dhclient names the first server of /etc/resolv.conf. */
static bool is_from_dhclient(const struct facts *f)
{
	AUTO_FREE char *leases = xstrdup(str_or(f->texts[FACT_LEASES], ""));
	struct name_servers s = name_servers_parse(f->texts[FACT_RESOLV_CONF]);
	struct ip_addr a;

	for (char *rest = leases; rest;)
		if (ip_addr_parse(strsep(&rest, " ,;\n"), &a) == 0 &&
			ip_addr_equal(&a, &s.addresses[0]))
			return true;
	return false;
}

static const char *dhclient_words(const struct facts *f)
{
	return is_from_dhclient(f)
		       ? "dhclient writes /etc/resolv.conf, at each renewal of its lease"
		       : NULL;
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
		findings_add(out, SEVERITY_WARNING, dhclient_words(f), SOME_PROGRAMS_FIX,
			SOME_PROGRAMS_FAIL, text);
	} else if (s->rotate) {
		findings_add(
			out, SEVERITY_WARNING, NULL, SOME_LOOK_UPS_FIX, SOME_LOOK_UPS_FAIL, text);
	} else {
		fix = xasprintf("make %s the first server there", ip_addr_format(knowing, other));
		findings_add(out, SEVERITY_WARNING, dhclient_words(f), fix,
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
	const char *dhclient = dhclient_words(f);
	char text[IP_ADDR_STRLEN];

	return xasprintf("asked for %s, vipd %s, and this node's resolver%s%s %s%s%s%s%s", n->name,
		answer_words(n->direct), culprit ? " at " : "",
		culprit ? ip_addr_format(culprit, text) : "", answer_words(n->by_system),
		n->got ? ": " : "", str_or(n->got, ""), dhclient ? "; " : "", str_or(dhclient, ""));
}

static void judge_system(const struct facts *f, struct findings *out)
{
	const struct name_facts *n = &f->name;
	AUTO_FREE char *fix = delegation(f), *evidence = describe_answers(f);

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

/* vipd's own problem name-fails says that the names fail. This adds the cause, which vipd does not know. */
static void explain_listed(const struct facts *f, struct findings *out)
{
	const struct ip_addr *culprit = name_servers_culprit(&f->name.servers);
	const char *dhclient = dhclient_words(f);
	char text[IP_ADDR_STRLEN];

	if (culprit && !f->name.servers.rotate && (dhclient || f->name.by_system != NAME_RIGHT))
		findings_add(out, SEVERITY_WARNING, dhclient,
			dhclient ? "run vipd-setup-dns, which gives dhclient a hook against that"
				 : NULL,
			"the server %s of /etc/resolv.conf does not know %s",
			ip_addr_format(culprit, text), f->name.name);
}

/* Whether a resolv.conf names a server other than `but`. */
static bool has_server(const char *conf, const char *but)
{
	char address[IP_ADDR_STRLEN];

	for (const char *line = conf; line && *line; line = strchr(line, '\n')) {
		line += *line == '\n';
		if (sscanf(line, "nameserver %45s", address) == 1 && strcmp(address, but) != 0)
			return true;
	}
	return false;
}

/* Debian's systemd-resolved replaces a static /etc/resolv.conf when it is installed, and has no servers of its own. */
static void judge_servers(const struct facts *f, struct findings *out)
{
	const char *conf = f->texts[FACT_RESOLV_CONF], *uplinks = f->texts[FACT_UPLINKS];

	if (f->texts[FACT_RESOLVED] && uplinks && !has_server(uplinks, "") &&
		!has_server(conf, "127.0.0.53"))
		findings_add(out, SEVERITY_WARNING, "resolvectl dns shows no other server",
			"name this host's servers in /etc/systemd/resolved.conf, as DNS=ADDRESS; "
			"systemctl restart systemd-resolved",
			"no other names resolve: systemd-resolved has only vipd to ask");
	else if (f->name.server && has_server(conf, "") && !has_server(conf, f->name.server))
		findings_add(out, SEVERITY_WARNING, "vipd forwards nothing",
			"put this host's servers back, and let a resolver ask vipd "
			"(docs/start/dns.md)",
			"no other names resolve: /etc/resolv.conf names only vipd");
}

/* vipd refuses other names, so nobody should ask it for all. `resolvectl dns` cannot tell: it lists a link's server
 * at a loopback address as a global one, too. */
static void judge_other_names(const struct facts *f, struct findings *out)
{
	AUTO_FREE char *line = xasprintf("nameserver %s\n", str_or(f->name.server, "127.0.0.61"));

	if (f->texts[FACT_RESOLVED] && strstr(str_or(f->texts[FACT_UPLINKS], ""), line))
		findings_add(out, SEVERITY_WARNING, "/run/systemd/resolve/resolv.conf names it",
			"remove that DNS= from /etc/systemd/resolved.conf and resolved.conf.d/; "
			"systemctl restart systemd-resolved. vipd.service needs no such line",
			"other names may not resolve: vipd is a global server of systemd-resolved, "
			"which then ignores the servers in /etc/resolv.conf");
	FOR_ITEMS (l, get(get(f->status, "dns"), "listen")) {
		const char *a = get_text(l, "address", "::1");

		if (get_int(l, "port") == 53 && strncmp(a, "127.", 4) != 0 && strcmp(a, "::1") != 0)
			findings_add(out, SEVERITY_NOTE, NULL,
				"let dnsmasq or systemd-resolved listen there instead "
				"(docs/start/dns.md, "
				"Containers)",
				"a container that has %s as its name server resolves no other "
				"names: "
				"vipd forwards nothing",
				a);
	}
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
	if (f->status && !listed_is_well(f, out)) {
		if (listed_has(f, "name-fails"))
			explain_listed(f, out);
		return;
	}
	if (!n->server) /* vipd serves no names, so another program does. */
		return;
	if (!n->name) {
		findings_add(out, SEVERITY_OK, NULL, NULL,
			"vipd answers on %s; there is no named VIP yet to test with", n->server);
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

void check_dns(const struct facts *f, struct findings *out)
{
	check_dcos_names(f, out);
	judge_node(f, out);
	check_container_names(f, out);
}
