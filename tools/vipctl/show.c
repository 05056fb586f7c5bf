/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "show.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/base/disarm.h"
#include "agent/base/util.h"
#include "answer.h"
#include "client.h"
#include "host_names.h"
#include "ipvs/model.h"
#include "style.h"
#include "suggest.h"

int judge_nothing(json_object *answer)
{
	return 0;
}

int show_answer(const struct options *o, const char *path, int (*show)(json_object *answer),
	int (*judge)(json_object *answer))
{
	json_object *answer;
	int status = client_ask(o->socket, "GET", path, &answer);

	return status ? status : show_json_or(o, answer, show, judge);
}

int show_json_or(const struct options *o, json_object *answer, int (*show)(json_object *answer),
	int (*judge)(json_object *answer))
{
	int status;

	if (o->json) {
		print_json(answer);
		status = judge(answer);
	} else {
		disarm_answer(answer);
		status = show(answer);
	}
	json_object_put(answer);
	return status;
}

static int ask_for(const struct options *o, const char *path, const char *name, json_object **ret)
{
	AUTO_FREE char *escaped = client_escape(name), *whole = xasprintf("%s%s", path, escaped);

	return client_ask(o->socket, "GET", whole, ret);
}

/* Whether `name` is that of a VIP up to a dot or the port: "db" of db.vip.internal:80, but not of db2.vip.internal:80. */
static bool has_vip_called(json_object *vips, const char *name)
{
	size_t n = strlen(name);

	for (size_t i = 0; i < get_length(vips); i++) {
		const char *vip = get_text(json_object_array_get_idx(vips, i), "vip", "");

		if (strncasecmp(vip, name, n) == 0 && (vip[n] == '.' || vip[n] == ':'))
			return true;
	}
	return false;
}

/* A site's name resolves to a public node, but does not mean that node. */
static bool is_site(const struct options *o, const char *name)
{
	AUTO_JSON json_object *status = client_get(o->socket, "/v1/status", "");

	FOR_ITEMS (site, get(get(status, "sites"), "list"))
		if (strcasecmp(get_text(site, "site", ""), name) == 0)
			return true;
	return false;
}

static bool has_vip_at(json_object *vips, const char *address)
{
	for (size_t i = 0; i < get_length(vips); i++)
		if (strcmp(get_text(json_object_array_get_idx(vips, i), "address", ""), address) == 0)
			return true;
	return false;
}

/* A VIP's whole name comes first, then a member's, then a part of a VIP's, and then the resolver. */
int node_address(const struct options *o, const char *name, char **ret)
{
	json_object *vips = client_get(o->socket, "/v1/table?brief=vips&q=", name);
	struct named_host host = {0};
	struct ip_addr ip;
	int status = 0;

	*ret = NULL;
	if (!vips)
		return 0;
	if (ip_addr_parse(name, &ip) == 0)
		*ret = has_vip_at(vips, name) ? NULL : xstrdup(name);
	else if (get_length(vips) == 0 && !host_is_gone_vip(o, name) && !is_site(o, name))
		status = host_find(o, name, &host);
	else if (!has_vip_called(vips, name))
		status = host_find_member(o, name, &host);
	if (!status && *host.address)
		*ret = xstrdup(host.address);
	json_object_put(vips);
	return status;
}

/* As host_find_member(), unless a VIP is called so. */
static int find_member(const struct options *o, const char *name, struct named_host *ret)
{
	json_object *vips = client_get(o->socket, "/v1/table?brief=vips&q=", name);
	bool is_vip = has_vip_called(vips, name);

	json_object_put(vips);
	return is_vip ? 0 : host_find_member(o, name, ret);
}

int ask_about(const struct options *o, const char *path, const char *name,
	bool (*found)(json_object *answer), json_object **ret)
{
	struct named_host host = {0};
	const char *port = strchrnul(name, ':');
	AUTO_FREE char *member = xstrndup(name, (size_t)(port - name));
	int status = *member ? find_member(o, member, &host) : 0;
	AUTO_FREE char *address =
		xasprintf(*port && strchr(host.address, ':') ? "[%s]%s" : "%s%s", host.address, port);

	if (!status)
		status = ask_for(o, path, *host.address ? address : name, ret);
	if (status || !*name || *host.address || found(*ret) || host_is_gone_vip(o, name))
		return status;
	status = host_find(o, name, &host);
	if (!status && !*host.address)
		return 0;
	json_object_put(*ret);
	return status ? status : ask_for(o, path, host.address, ret);
}

/* Where the sentences begin: "  OK  privileges  ". */
#define INDENT 18

static void show_more(const char *label, const char *more)
{
	if (!more)
		return;
	printf("%*s%s ", INDENT, "", label);
	text_wrap(stdout, more, INDENT + (int)strlen(label) + 1);
}

void show_finding(json_object *finding)
{
	const char *severity = get_text(finding, "severity", "?");
	enum style style = style_of(severity);

	printf("  %s%s%s  %-10s  ", style_begin(style), style_sign(severity), style_end(style),
		get_text(finding, "title", get_text(finding, "check", "?")));
	text_wrap(stdout, get_text(finding, "text", "?"), INDENT);
	show_more("seen:", get_text(finding, "evidence", NULL));
	show_more("fix:", get_text(finding, "fix", NULL));
}

/* The forms by which people know a VIP: "redis.marathon", "redis.marathon:6379", "1.2.3.4:80". */
static void offer_vip(struct suggestion *s, json_object *vip, char *spare, size_t size)
{
	const char *full = get_text(vip, "vip", "");

	suggest_offer(s, full);
	if (!*after_suffix(full))
		return;
	snprintf(spare, size, "%.*s", short_name(full), full);
	suggest_offer(s, spare);
}

void suggest_vip(const struct options *o, const char *text)
{
	json_object *table;
	struct suggestion s;
	char(*names)[256];
	size_t n;

	if (client_try(o->socket, "GET", "/v1/table?brief=vips", &table) < 0)
		return;
	n = get_length(table);
	names = calloc(n + 1, sizeof(*names));
	if (!names)
		abort();
	suggest_begin(&s, text);
	for (size_t i = 0; i < n; i++)
		offer_vip(&s, json_object_array_get_idx(table, i), names[i], sizeof(*names));
	if (s.best) {
		fputs("vipctl: did you mean ", stderr);
		print_disarmed(s.best, stderr);
		fputs("?\n", stderr);
	}
	free(names);
	json_object_put(table);
}
