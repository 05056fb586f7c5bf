/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * What is there is read from iptables-save's text: for each chain of ours its rules as printed,
 * and for each built-in chain the places of our jump. Rules are compared as text, in the form
 * in which iptables-save prints them (the same in its legacy and nft variants), so the lines
 * below keep to that form. If some version should print one differently, the script is
 * written again at each check, which changes nothing but costs two processes.
 *
 * Declaring a chain in a --noflush restore empties it, and the whole is one transaction per
 * table: there is no moment without the rules. Only the jumps need care, since a second
 * -I would add a second one: those that stand wrongly are deleted first, as often as they were
 * seen.
 */
#include "rules.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define N(a) (sizeof(a) / sizeof(*(a)))
#define MAX_RULES 6
#define RULE_MAX 160

/* One chain of ours and the built-in chain that leads there. */
struct chain {
	const char *table, *name, *parent;
	bool only_vips; /* the jump is for packets to addresses of VIPs; others pay one rule */
	bool reroutes;  /* it exists only with that option */
};

static const struct chain chains[] = {
	{"nat", "VIPD-PREROUTING", "PREROUTING"},
	{"nat", "VIPD-OUTPUT", "OUTPUT"},
	{"nat", "VIPD-POSTROUTING", "POSTROUTING"},
	{"filter", "VIPD-INPUT", "INPUT", true},
	{"mangle", "VIPD-REROUTE", "OUTPUT", .reroutes = true},
	{"raw", "VIPD-FLIP", "OUTPUT", .reroutes = true},
};
static const char *const tables[] = {"nat", "filter", "mangle", "raw"};

const char *rules_parent_of(const char *table, const char *chain)
{
	for (size_t i = 0; chain && i < N(chains); i++)
		if (strcmp(chains[i].table, table) == 0 && strcmp(chains[i].name, chain) == 0)
			return chains[i].parent;
	return NULL;
}

struct rules {
	size_t n;
	char text[MAX_RULES][RULE_MAX]; /* without "-A CHAIN " */
	char jump[RULE_MAX];            /* the parent's rule that leads here */
	const struct bridges *internal; /* a rule for each comes before `text`; NULL: none */
	uint8_t family;
};

static size_t count_rules(const struct rules *r)
{
	return r->n + (r->internal ? r->internal->n : 0);
}

static const char *rule_text(const struct rules *r, size_t i, char buffer[static RULE_MAX])
{
	size_t n_internal = count_rules(r) - r->n;

	if (i >= n_internal)
		return r->text[i - n_internal];
	snprintf(buffer, RULE_MAX, "-i %s -m set --match-set %s dst,dst -j DROP",
		r->internal->list[i].name, r->family == AF_INET6 ? "vipd6" : "vipd");
	return buffer;
}

__attribute__((format(printf, 2, 3))) static void add(struct rules *r, const char *format, ...)
{
	va_list ap;

	va_start(ap, format);
	vsnprintf(r->text[r->n++], RULE_MAX, format, ap);
	va_end(ap);
}

static const char *address_set(uint8_t family)
{
	return family == AF_INET6 ? "vipd-ip6" : "vipd-ip";
}

static void input_rules(const struct rules_options *o, struct rules *r)
{
	bool v6 = o->family == AF_INET6;

	add(r, "-m set --match-set %s dst,dst -j RETURN", v6 ? "vipd6" : "vipd");
	/* Without this, a plain jump from somebody's saved rules would cut the host off. */
	add(r, "-m set ! --match-set %s dst -j RETURN", address_set(o->family));
	add(r, "-p %s -j RETURN", v6 ? "ipv6-icmp" : "icmp"); /* ping and path MTU */
	/* By a route of dcos-l4lb, the host's clients send from the VIP's address, and get their answers there. */
	if (o->masquerade && !v6)
		add(r, "-m conntrack --ctdir REPLY -j RETURN");
	add(r, "-p tcp -j REJECT --reject-with tcp-reset");
	add(r, "-j REJECT --reject-with %s",
		v6 ? "icmp6-port-unreachable" : "icmp-port-unreachable");
}

/* The rules that belong into this chain. */
static struct rules wanted_rules(const struct rules_options *o, const struct chain *c)
{
	const char *set = o->family == AF_INET6 ? "vipd6" : "vipd";
	struct rules r = {.family = o->family};

	if (c->reroutes) {
		/* An encrypted packet passes again. With a new route, it would miss further transforms. */
		const char *protocols[] = {
			"tcp", "udp", o->family == AF_INET6 ? "ipv6-icmp" : "icmp"};

		snprintf(r.jump, sizeof(r.jump), "-m ipvs --ipvs -j %s", c->name);
		for (size_t i = 0; i < N(protocols); i++)
			add(&r, "-p %s -j MARK --set-xmark 0x%x/0x0", protocols[i], o->mark);
		return r;
	}
	if (c->only_vips)
		snprintf(r.jump, sizeof(r.jump), "-m set --match-set %s dst -j %s",
			address_set(o->family), c->name);
	else
		snprintf(r.jump, sizeof(r.jump), "-j %s", c->name);
	if (strcmp(c->parent, "INPUT") == 0) {
		r.internal = o->internal;
		input_rules(o, &r);
	} else if (strcmp(c->parent, "POSTROUTING") == 0) {
		if (o->masquerade)
			add(&r, "-m mark --mark 0x%x/0x%x -j MASQUERADE", o->mark, o->mark);
	} else {
		if (o->masquerade && strcmp(c->parent, "PREROUTING") == 0)
			add(&r, "-m set --match-set %s dst,dst -j MARK --set-xmark 0x%x/0x%x", set,
				o->mark, o->mark);
		add(&r, "-m set --match-set %s dst,dst -j ACCEPT", set);
	}
	return r;
}

/* --- reading iptables-save ------------------------------------------------- */

/* What is there of one chain. */
struct found {
	bool declared;
	bool same; /* the rules are the wanted ones, in order */
	size_t n_rules;
	size_t n_jumps;  /* from the parent */
	bool first;      /* one of them is the parent's first rule */
	size_t n_udp_jumps; /* see UDP_JUMP */
	size_t n_parent; /* rules of the parent seen so far */
};

/* If `line` is "-A CHAIN rest", returns rest. */
static const char *rule_of(const char *line, const char *chain)
{
	size_t n = strlen(chain);

	if (strncmp(line, "-A ", 3) != 0 || strncmp(line + 3, chain, n) != 0 || line[3 + n] != ' ')
		return NULL;
	return line + 4 + n;
}

/* True if the line (ended by a newline or NUL) is this text; trailing blanks do not count. */
static bool line_is(const char *line, const char *text)
{
	size_t n = strcspn(line, "\n");

	while (n && line[n - 1] == ' ')
		n--;
	return strlen(text) == n && strncmp(line, text, n) == 0;
}

/* 0.11.0's jump to the chains with `reroutes`. It must go: a second jump to a chain that flips the mark would undo the
 * first. */
#define UDP_JUMP "-p udp -m ipvs --ipvs -j %s"

static void read_line(
	const struct chain *c, const struct rules *want, const char *line, struct found *f)
{
	char udp_jump[64], declaration[64], buffer[RULE_MAX];
	const char *rest;

	snprintf(udp_jump, sizeof(udp_jump), UDP_JUMP, c->name);
	snprintf(declaration, sizeof(declaration), ":%s ", c->name);
	if (strncmp(line, declaration, strlen(declaration)) == 0)
		f->declared = true;
	rest = rule_of(line, c->name);
	if (rest) {
		if (f->n_rules >= count_rules(want) ||
			!line_is(rest, rule_text(want, f->n_rules, buffer)))
			f->same = false;
		f->n_rules++;
	}
	rest = rule_of(line, c->parent);
	if (rest) {
		if (line_is(rest, want->jump)) {
			f->n_jumps++;
			f->first |= f->n_parent == 0;
		} else if (c->reroutes && line_is(rest, udp_jump)) {
			f->n_udp_jumps++;
		}
		f->n_parent++;
	}
}

static struct found find_chain(const struct chain *c, const struct rules *want, const char *saved)
{
	struct found f = {.same = true};
	bool in_table = false;

	for (const char *line = saved; *line; line += strcspn(line, "\n"), line += *line == '\n') {
		if (*line == '*')
			in_table = line_is(line + 1, c->table);
		else if (in_table)
			read_line(c, want, line, &f);
	}
	if (f.n_rules != count_rules(want))
		f.same = false;
	return f;
}

static bool is_unreadable(const char *table, const char *saved)
{
	char remark[64];

	snprintf(remark, sizeof(remark), "# Table `%s' is incompatible", table);
	return strstr(saved, remark);
}

const char *rules_unreadable_table(const char *saved, bool reroute)
{
	for (size_t i = 0; i < N(chains); i++)
		if ((reroute || !chains[i].reroutes) && is_unreadable(chains[i].table, saved))
			return chains[i].table;
	return NULL;
}

bool rules_have_foreign_dnat(const char *saved)
{
	bool in_nat = false;

	for (const char *line = saved; *line; line += strcspn(line, "\n"), line += *line == '\n') {
		const char *rule = rule_of(line, "PREROUTING") ?: rule_of(line, "OUTPUT");

		if (*line == '*')
			in_nat = line_is(line + 1, "nat");
		else if (in_nat && rule && !line_is(rule, "-j VIPD-PREROUTING") &&
			 !line_is(rule, "-j VIPD-OUTPUT"))
			return true;
	}
	return false;
}

bool rules_have_notrack(const char *saved)
{
	for (const char *line = saved; *line; line += strcspn(line, "\n"), line += *line == '\n') {
		size_t n = strcspn(line, "\n");

		if (!rule_of(line, "PREROUTING") &&
			(memmem(line, n, " -j NOTRACK", 11) || memmem(line, n, " --notrack", 10)))
			return true;
	}
	return false;
}

bool rules_find_internal(const char *saved, struct bridges *internal)
{
	for (const char *line = saved; *line; line += strcspn(line, "\n"), line += *line == '\n') {
		size_t n = strcspn(line, "\n");
		const char *link = memmem(line, n, " -i ", 4);
		char chain[32];

		if (!link || link[-1] == '!' || !memmem(line, n, " -j DROP", 8) ||
			strncmp(line, "-A ", 3) != 0)
			continue;
		snprintf(chain, sizeof(chain), "%.*s", (int)strcspn(line + 3, " \n"), line + 3);
		if (bridges_is_docker_chain(chain))
			bridges_add(internal, link + 4, strcspn(link + 4, " \n"));
	}
	return strstr(saved, "\n:DOCKER ");
}

/* --- writing --------------------------------------------------------------- */

static bool jump_is_right(const struct found *f)
{
	return f->n_jumps == 1 && f->first && !f->n_udp_jumps;
}

static bool is_complete(const struct found *f)
{
	return f->declared && f->same && jump_is_right(f);
}

static void delete_jumps(
	FILE *out, const struct chain *c, const struct rules *want, const struct found *f)
{
	for (size_t i = 0; i < f->n_jumps; i++)
		fprintf(out, "-D %s %s\n", c->parent, want->jump);
	for (size_t i = 0; i < f->n_udp_jumps; i++)
		fprintf(out, "-D %s " UDP_JUMP "\n", c->parent, c->name);
}

static void write_chain(
	FILE *out, const struct chain *c, const struct rules *want, const struct found *f)
{
	char buffer[RULE_MAX];

	for (size_t i = 0; i < count_rules(want); i++)
		fprintf(out, "-A %s %s\n", c->name, rule_text(want, i, buffer));
	if (jump_is_right(f))
		return;
	delete_jumps(out, c, want, f);
	fprintf(out, "-I %s 1 %s\n", c->parent, want->jump);
}

/* All chains of one table, if any of them is not as it should be. */
static void write_table(
	FILE *out, const struct rules_options *o, const char *table, const char *saved)
{
	struct found found[N(chains)];
	struct rules want[N(chains)];
	bool complete = true;

	for (size_t i = 0; i < N(chains); i++) {
		if (strcmp(chains[i].table, table) != 0)
			continue;
		want[i] = wanted_rules(o, &chains[i]);
		found[i] = find_chain(&chains[i], &want[i], saved);
		complete &= is_complete(&found[i]);
	}
	if (complete || is_unreadable(table, saved))
		return;
	fprintf(out, "*%s\n", table);
	for (size_t i = 0; i < N(chains); i++)
		if (strcmp(chains[i].table, table) == 0)
			fprintf(out, ":%s - [0:0]\n", chains[i].name);
	for (size_t i = 0; i < N(chains); i++)
		if (strcmp(chains[i].table, table) == 0)
			write_chain(out, &chains[i], &want[i], &found[i]);
	fputs("COMMIT\n", out);
}

static int finish(FILE *out, char **text, char **ret)
{
	if (fclose(out) != 0) {
		free(*text);
		return -ENOMEM;
	}
	if (!**text) {
		free(*text);
		*text = NULL;
	}
	*ret = *text;
	return 0;
}

static void remove_table(FILE *out, uint8_t family, const char *table, const char *saved)
{
	const struct rules_options options = {.family = family};
	bool begun = false;

	for (size_t i = 0; i < N(chains); i++) {
		struct rules want = wanted_rules(&options, &chains[i]);
		struct found f = find_chain(&chains[i], &want, saved);

		if (strcmp(chains[i].table, table) != 0 || (!f.declared && !f.n_jumps))
			continue;
		if (!begun)
			fprintf(out, "*%s\n", table);
		begun = true;
		fprintf(out, ":%s - [0:0]\n", chains[i].name);
		delete_jumps(out, &chains[i], &want, &f);
		fprintf(out, "-X %s\n", chains[i].name);
	}
	if (begun)
		fputs("COMMIT\n", out);
}

static bool is_wanted(const struct rules_options *o, const char *table)
{
	for (size_t i = 0; i < N(chains); i++)
		if (strcmp(chains[i].table, table) == 0 && (o->reroute || !chains[i].reroutes))
			return true;
	return false;
}

int rules_script(const struct rules_options *options, const char *saved, char **ret)
{
	char *text = NULL;
	size_t n;
	FILE *out = open_memstream(&text, &n);

	if (!out)
		return -ENOMEM;
	for (size_t i = 0; i < N(tables); i++)
		if (is_wanted(options, tables[i]))
			write_table(out, options, tables[i], saved);
		else
			remove_table(out, options->family, tables[i], saved);
	return finish(out, &text, ret);
}

int rules_removal(uint8_t family, const char *saved, char **ret)
{
	char *text = NULL;
	size_t n;
	FILE *out = open_memstream(&text, &n);

	if (!out)
		return -ENOMEM;
	for (size_t i = 0; i < N(tables); i++)
		remove_table(out, family, tables[i], saved);
	return finish(out, &text, ret);
}
