/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/doctor/filter.h"

#include <stdio.h>

#include "agent/base/util.h"
#include "tools/vipctl/answer.h"

/* The kernel's limit for nested jumps between firewall chains. */
#define DEPTH_MAX 16
#define ZONE_CHAIN "filter_IN_"

/* Whether a packet meets a rule's condition. The values are ordered so that the minimum of two is their logical AND. */
enum match { MATCH_NO, MATCH_UNKNOWN, MATCH_YES };
enum end { END_NONE, END_RETURN, END_ACCEPT, END_DROP };

struct walk {
	const struct packet *p;
	struct fate fate;
	const char *saved;
	/* For nftables: all objects of the ruleset, and the base chain by which the packet has entered. */
	json_object *objects, *base;
};

static bool is(const char *a, const char *b)
{
	return strcmp(a, b) == 0;
}

static enum match known(bool holds)
{
	return holds ? MATCH_YES : MATCH_NO;
}

static enum match both(enum match a, enum match b, bool negate_b)
{
	if (negate_b && b != MATCH_UNKNOWN)
		b = known(b == MATCH_NO);
	return a < b ? a : b;
}

/* Matches an interface name against a pattern such as "docker0". A final '+' or '*' is a wildcard. */
static enum match match_link(const char *pattern, const char *link)
{
	size_t n = strcspn(pattern, "+*");

	return known(pattern[n] ? strncmp(pattern, link, n) == 0 : is(pattern, link));
}

static enum match match_network(const char *text, const struct ip_addr *a)
{
	struct prefix network;

	return prefix_parse(text, &network) < 0 ? MATCH_UNKNOWN : known(prefix_covers(&network, a));
}

/* ---- iptables ---- */

/* Matches a port against a list in the syntax of iptables, such as "22,8000:8100". */
static enum match match_ports(const char *list, uint16_t port)
{
	for (char *end;; list = end + 1) {
		unsigned long first = strtoul(list, &end, 10);
		unsigned long last = *end == ':' ? strtoul(end + 1, &end, 10) : first;

		if (first <= port && port <= last)
			return MATCH_YES;
		if (*end != ',')
			return MATCH_NO;
	}
}

static enum match match_option(const char *option, const char *value, const struct packet *p)
{
	if (is(option, "-m") || is(option, "--comment"))
		return MATCH_YES;
	if (is(option, "-i"))
		return match_link(value, p->link);
	if (is(option, "-s") || is(option, "-d"))
		return match_network(value, option[1] == 's' ? &p->source : &p->destination);
	if (is(option, "-p"))
		return known(is(value, p->protocol));
	if (is(option, "--dport") || is(option, "--dports"))
		return match_ports(value, p->port);
	if (is(option, "--ctstate") || is(option, "--state"))
		return known(strstr(value, "NEW"));
	if (is(option, "--dst-type"))
		return known(strstr(value, "LOCAL"));
	if (is(option, "--match-set") && (is(value, "vipd") || is(value, "vipd-ip")))
		return MATCH_YES;
	return MATCH_UNKNOWN;
}

/* Cuts the next word off *rest and returns it, or "" at the end. Spaces within quotes do not end a word. */
static const char *next_word(char **rest)
{
	char *word = *rest + strspn(*rest, " "), *end = word;

	for (bool quoted = false; *end && (quoted || *end != ' '); end++)
		if (*end == '\\' && end[1])
			end++;
		else
			quoted ^= *end == '"';
	*rest = *end ? end + 1 : end;
	*end = '\0';
	return word;
}

static enum end walk_iptables(struct walk *w, const char *chain, int depth);

/* NOLINTNEXTLINE(misc-no-recursion): up to DEPTH_MAX */
static enum end apply_iptables(struct walk *w, char *rule, int depth)
{
	const char *word, *target;
	enum match m = MATCH_YES;
	enum end end;

	while (*(word = next_word(&rule)) && !is(word, "-j") && !is(word, "-g")) {
		bool negated = is(word, "!");
		const char *option = negated ? next_word(&rule) : word;
		bool has_value = *option == '-' && *rule != '-' && *rule != '!';

		/* A word without a dash is a further value of the previous option, and is skipped. */
		if (*option == '-')
			m = both(m, match_option(option, has_value ? next_word(&rule) : "", w->p),
				negated);
	}
	target = next_word(&rule);
	w->fate.unsure |= m == MATCH_UNKNOWN && is(target, "ACCEPT");
	if (m != MATCH_YES || !*target)
		return END_NONE;
	if (is(target, "ACCEPT") || is(target, "RETURN"))
		return *target == 'A' ? END_ACCEPT : END_RETURN;
	if (is(target, "DROP") || is(target, "REJECT"))
		return END_DROP;
	/* Any other target is taken for a chain. One such as LOG has no rules, and so has no effect. */
	end = walk_iptables(w, target, depth + 1);
	return end == END_NONE && is(word, "-g") ? END_RETURN : end;
}

/* NOLINTNEXTLINE(misc-no-recursion): up to DEPTH_MAX */
static enum end walk_iptables(struct walk *w, const char *chain, int depth)
{
	AUTO_FREE char *head = xasprintf("\n-A %s ", chain);
	enum end end = END_NONE;

	for (const char *at = w->saved; !end && depth < DEPTH_MAX && (at = strstr(at, head));) {
		AUTO_FREE char *rule = NULL;

		at += strlen(head);
		rule = xstrndup(at, strcspn(at, "\n"));
		end = apply_iptables(w, rule, depth);
	}
	return end == END_RETURN ? END_NONE : end;
}

struct fate filter_by_iptables(const char *saved, const struct packet *p)
{
	struct walk w = {.p = p, .fate.where = "INPUT", .saved = saved};
	enum end end = walk_iptables(&w, "INPUT", 0);

	w.fate.dropped = end == END_DROP || (!end && strstr(saved, "\n:INPUT DROP"));
	return w.fate;
}

/* ---- nftables ---- */

/* Matches a field of the packet, such as "daddr", against one value, prefix or range from a rule of nftables. */
static enum match match_value(const char *field, json_object *value, const struct packet *p)
{
	json_object *prefix = get(value, "prefix"), *range = get(value, "range");
	AUTO_FREE char *text = prefix ? xasprintf("%s/%d", get_text(prefix, "addr", ""),
						(int)get_int(prefix, "len"))
				      : xstrdup(str_or(json_object_get_string(value), ""));

	if (is(field, "dport") && get_length(range) == 2)
		return known(json_object_get_int(json_object_array_get_idx(range, 0)) <= p->port &&
			     json_object_get_int(json_object_array_get_idx(range, 1)) >= p->port);
	if (strchr("@{[", *text)) /* Named sets and compound values are not evaluated. */
		return MATCH_UNKNOWN;
	if (is(field, "iifname") || is(field, "iif"))
		return match_link(text, p->link);
	if (is(field, "saddr") || is(field, "daddr"))
		return match_network(text, *field == 's' ? &p->source : &p->destination);
	if (is(field, "dport"))
		return match_ports(text, p->port);
	if (is(field, "l4proto") || is(field, "protocol"))
		return known(is(text, p->protocol));
	if (is(field, "nfproto") || is(field, "state"))
		return known(is(text, "ipv4") || is(text, "new"));
	return is(field, "status") && is(text, "dnat") ? MATCH_NO : MATCH_UNKNOWN;
}

static enum match match_statement(json_object *match, const struct packet *p)
{
	json_object *left = get(match, "left"), *right = get(match, "right");
	json_object *list = get(right, "set") ? get(right, "set") : right;
	const char *header = get_text(get(left, "payload"), "protocol", "ip"),
		   *op = get_text(match, "op", "");
	const char *field = get_text(get(left, "payload"), "field",
		get_text(get(left, "meta"), "key", get_text(get(left, "ct"), "key", "")));
	enum match any = get_length(list) ? MATCH_NO : match_value(field, list, p);

	if (!is(header, "ip") && !is(header, "th") && !is(header, p->protocol))
		return MATCH_NO;
	if (!is(op, "==") && !is(op, "in") && !is(op, "!="))
		return MATCH_UNKNOWN;
	for (size_t i = 0; i < get_length(list); i++) {
		enum match m = match_value(field, json_object_array_get_idx(list, i), p);

		any = m > any ? m : any;
	}
	return both(MATCH_YES, any, is(op, "!="));
}

static bool has(json_object *o, const char *key)
{
	return json_object_object_get_ex(o, key, NULL);
}

static enum end walk_nftables(struct walk *w, const char *chain, int depth);

/* NOLINTNEXTLINE(misc-no-recursion): up to DEPTH_MAX */
static enum end apply_nftables(struct walk *w, json_object *statements, int depth)
{
	enum match m = MATCH_YES;

	for (size_t i = 0; i < get_length(statements) && m != MATCH_NO; i++) {
		json_object *s = json_object_array_get_idx(statements, i);
		const char *target =
			get_text(get(s, has(s, "goto") ? "goto" : "jump"), "target", NULL);
		enum end end;

		if (has(s, "match"))
			m = both(m, match_statement(get(s, "match"), w->p), false);
		else if (has(s, "xt") || has(s, "limit"))
			m = MATCH_UNKNOWN;
		w->fate.unsure |= has(s, "vmap") || (m == MATCH_UNKNOWN && has(s, "accept"));
		if (m != MATCH_YES)
			continue;
		if (has(s, "accept") || has(s, "return"))
			return has(s, "accept") ? END_ACCEPT : END_RETURN;
		if (has(s, "drop") || has(s, "reject"))
			return END_DROP;
		if (!target)
			continue;
		if (!*w->fate.zone && strncmp(target, ZONE_CHAIN, strlen(ZONE_CHAIN)) == 0 &&
			!strstr(target, "_policy_"))
			snprintf(w->fate.zone, sizeof(w->fate.zone), "%s",
				target + strlen(ZONE_CHAIN));
		end = walk_nftables(w, target, depth + 1);
		return end == END_NONE && has(s, "goto") ? END_RETURN : end;
	}
	return END_NONE;
}

/* NOLINTNEXTLINE(misc-no-recursion): up to DEPTH_MAX */
static enum end walk_nftables(struct walk *w, const char *chain, int depth)
{
	enum end end = END_NONE;

	for (size_t i = 0; !end && depth < DEPTH_MAX && i < get_length(w->objects); i++) {
		json_object *rule = get(json_object_array_get_idx(w->objects, i), "rule");

		if (is(get_text(rule, "chain", ""), chain) &&
			json_object_equal(get(rule, "table"), get(w->base, "table")) &&
			json_object_equal(get(rule, "family"), get(w->base, "family")))
			end = apply_nftables(w, get(rule, "expr"), depth);
	}
	return end == END_RETURN ? END_NONE : end;
}

struct fate filter_by_nftables(json_object *ruleset, const struct packet *p)
{
	json_object *objects = get(ruleset, "nftables");

	for (size_t i = 0; i < get_length(objects); i++) {
		json_object *chain = get(json_object_array_get_idx(objects, i), "chain");
		const char *family = get_text(chain, "family", ""),
			   *name = get_text(chain, "name", "");
		struct walk w = {.p = p, .objects = objects, .base = chain};
		enum end end;

		snprintf(w.fate.where, sizeof(w.fate.where), "%s %s %s", family,
			get_text(chain, "table", ""), name);
		if (!is(get_text(chain, "hook", ""), "input") ||
			!(is(family, "inet") || is(family, "ip")) ||
			is(w.fate.where, "ip filter INPUT"))
			continue;
		end = walk_nftables(&w, name, 0);
		w.fate.dropped =
			end == END_DROP || (!end && is(get_text(chain, "policy", ""), "drop"));
		if (w.fate.dropped)
			return w.fate;
	}
	return (struct fate){0};
}
