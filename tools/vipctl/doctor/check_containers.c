/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Whether this host's containers resolve the names of VIPs. There is one finding for each result. */
#include <stdio.h>

#include "agent/base/dcos.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/doctor/facts.h"

#define FORWARD                                                                                 \
	"let a resolver on a bridge's address forward vipd's zones to 127.0.0.61, and make it " \
	"their only name server (docs/operate/resolvers.md, Containers)"

static const struct {
	enum severity severity;
	const char *text, *fix;
} results[] = {
	[SERVER_NOT_ASKED] = {SEVERITY_NOTE, "it is not known whether names of VIPs resolve in",
		"look up a VIP's name there. If that fails, " FORWARD},
	[SERVER_RIGHT] = {SEVERITY_OK, "names of VIPs resolve in", NULL},
	[SERVER_IGNORANT] = {SEVERITY_WARNING,
		"the name server does not ask vipd, so names of VIPs do not resolve in", FORWARD},
	[SERVER_SILENT] = {SEVERITY_WARNING,
		"the name server does not answer, so names of VIPs do not resolve in",
		"start that server, and let port 53 in from the bridge; or give the containers "
		"another one (docs/operate/resolvers.md, Containers)"},
};

/* Each name server matters, because musl asks all at once, and believes the first "no such name". */
static enum server_answer judge_group(const struct container_group *g)
{
	bool has[ARRAY_SIZE(results)] = {0};

	for (size_t i = 0; i < g->servers.n; i++)
		has[g->answers[i]] = true;
	if (has[SERVER_IGNORANT])
		return SERVER_IGNORANT;
	if (has[SERVER_NOT_ASKED] && g->not_caught)
		return SERVER_NOT_ASKED;
	return has[SERVER_RIGHT] ? SERVER_RIGHT : g->answers[0];
}

/* Returns a text such as "process 4711 on docker0 asks 172.17.0.1, 8.8.8.8". The caller frees it. */
static char *describe(const struct container_group *g)
{
	char *text = NULL, address[IP_ADDR_STRLEN];
	size_t size;
	FILE *out = xopen_memstream(&text, &size);

	fprintf(out, "process %d on %s", g->pid, g->bridge->name);
	for (size_t i = 0; i < g->servers.n; i++)
		if (g->servers.addresses[i].family)
			fprintf(out, "%s%s", i ? ", " : " asks ",
				ip_addr_format(&g->servers.addresses[i], address));
	if (g->not_caught)
		fprintf(out, "; its look-ups are not caught: %s", g->not_caught);
	fclose(out);
	return text;
}

static void report(const struct facts *f, enum server_answer result, struct findings *out)
{
	const struct containers *c = &f->containers;
	const char *fix = results[result].fix;
	AUTO_FREE char *evidence = NULL;
	size_t n = 0;

	for (size_t i = 0; i < c->n; i++) {
		if (judge_group(&c->groups[i]) != result)
			continue;
		n += c->groups[i].n_containers;
		if (!evidence && fix)
			evidence = describe(&c->groups[i]);
	}
	if (f->is_dcos && fix)
		fix = "let them ask 198.51.100.1; " DCOS_NAMES_FIX;
	if (n)
		findings_add(out, results[result].severity, evidence, fix, "%s %zu container%s",
			results[result].text, n, plural((int64_t)n));
}

/* Docker sets `ndots:0` in each container on a network of the user's, which those of Compose are. */
static void report_search(const struct containers *c, struct findings *out)
{
	AUTO_FREE char *evidence =
		xasprintf("the resolv.conf of process %d has ndots:0", c->searching_last);

	if (c->n_searching_last)
		findings_add(out, SEVERITY_WARNING, evidence,
			"add dns_opt: [\"ndots:1\"] beside dns_search, or --dns-option=ndots:1",
			"short names miss their VIPs in %zu container%s with dns_search: musl does "
			"not "
			"search, and a container with that name wins even while it is drained",
			c->n_searching_last, plural((int64_t)c->n_searching_last));
}

void check_container_names(const struct facts *f, struct findings *out)
{
	const struct name_facts *name = &f->name;

	report_search(&f->containers, out);
	if ((!name->server && !name->is_caught) || (!f->containers.n && !f->containers.hidden))
		return;
	if (f->containers.hidden)
		findings_add(out, SEVERITY_NOTE, NULL, "run vipctl doctor as root",
			"it is not known whether containers resolve names of VIPs: only root sees "
			"their name servers");
	else if (!name->name || (name->direct != NAME_RIGHT && name->direct != NAME_NOT_ASKED))
		findings_add(out, SEVERITY_NOTE, NULL,
			"run vipctl doctor again when vipd answers for a named VIP",
			"it is not known whether containers resolve names of VIPs: there is no "
			"name to test with");
	else
		for (size_t i = 0; i < ARRAY_SIZE(results); i++)
			report(f, (enum server_answer)i, out);
}
