/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "host_names.h"

#include <netdb.h>
#include <stdio.h>
#include <string.h>

#include "agent/base/disarm.h"
#include "answer.h"
#include "client.h"

/* The most addresses that are used of the resolver's answer for a host name. */
#define ANSWERS_MAX 32

struct search {
	const char *name;
	size_t n_answers;
	char answers[ANSWERS_MAX][IP_ADDR_STRLEN];
};

typedef bool (*fits_t)(const struct search *s, json_object *member);

static void set_address(struct named_host *host, const char *address)
{
	snprintf(host->address, sizeof(host->address), "%s", address);
}

/* ---- the members ---- */

static bool has_name(const struct search *s, json_object *member)
{
	return *s->name && strcasecmp(get_text(member, "host", ""), s->name) == 0;
}

static bool is_answer(const struct search *s, const char *address)
{
	for (size_t i = 0; address && i < s->n_answers; i++)
		if (strcmp(s->answers[i], address) == 0)
			return true;
	return false;
}

static bool has_main_address(const struct search *s, json_object *member)
{
	return is_answer(s, get_text(member, "address", NULL));
}

/*
 * Returns whether the resolver has given any of the member's addresses. That may fit many nodes, since bridges such as
 * docker0 have the same address everywhere.
 */
static bool has_any_address(const struct search *s, json_object *member)
{
	FOR_ITEMS (address, get(member, "addresses"))
		if (is_answer(s, json_object_get_string(address)))
			return true;
	return false;
}

static int tell_several(const struct search *s, json_object *members, fits_t fits)
{
	fprintf(stderr,
		"vipctl: several nodes have the name %s; give the address of one:", s->name);
	FOR_ITEMS (m, members) {
		if (!fits(s, m))
			continue;
		fputs("\n  ", stderr);
		print_disarmed(get_text(m, "address", "?"), stderr);
		fputs("  ", stderr);
		print_disarmed(get_text(m, "status", "?"), stderr);
	}
	fputc('\n', stderr);
	return 1;
}

/*
 * Puts the member for which fits() is true, if any, into `ret`, and returns 0. Members with the same address count as
 * one host. If several hosts fit, prints them and returns vipctl's exit status.
 */
static int choose(const struct search *s, json_object *members, fits_t fits, struct named_host *ret)
{
	bool is_present = false;

	*ret = (struct named_host){0};
	FOR_ITEMS (m, members) {
		if (!fits(s, m))
			continue;
		if (*ret->address && strcmp(ret->address, get_text(m, "address", "")) != 0)
			return tell_several(s, members, fits);
		set_address(ret, get_text(m, "address", ""));
		is_present |= !get_bool(m, "replaced");
		snprintf(ret->earlier_id, sizeof(ret->earlier_id), "%s",
			is_present ? "" : get_text(m, "id", ""));
	}
	return 0;
}

int host_find_member(const struct options *o, const char *name, struct named_host *ret)
{
	const struct search s = {.name = name};
	AUTO_JSON json_object *members = client_get(o->socket, "/v1/nodes", "");

	return choose(&s, members, has_name, ret);
}

const char *host_name_of(const struct options *o, const char *address)
{
	static json_object *members;

	if (!members) {
		members = client_get(o->socket, "/v1/nodes", "") ?: json_object_new_array();
		disarm_answer(members);
	}
	FOR_ITEMS (m, members)
		if (strcmp(get_text(m, "address", ""), address) == 0 && !get_bool(m, "replaced"))
			return get_text(m, "label", address);
	return address;
}

/* ---- the resolver ---- */

/*
 * Resolves s->name into s->answers. It skips scoped addresses, such as fe80::1%eth0 from LLMNR, which identify no node.
 */
static void resolve(struct search *s)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct addrinfo *list;

	if (strchr(s->name, '/') || getaddrinfo(s->name, NULL, &hints, &list) != 0)
		return;
	for (struct addrinfo *a = list; a && s->n_answers < ANSWERS_MAX; a = a->ai_next) {
		char *text = s->answers[s->n_answers];

		if (getnameinfo(a->ai_addr, a->ai_addrlen, text, sizeof(*s->answers), NULL, 0,
			    NI_NUMERICHOST) == 0 &&
			!strchr(text, '%'))
			s->n_answers++;
	}
	freeaddrinfo(list);
}

/* Chooses this node if the name has resolved to a loopback address, as a host's own name often does. */
static void choose_self(const struct options *o, const struct search *s, struct named_host *ret)
{
	bool is_loopback = is_answer(s, "::1");
	AUTO_JSON json_object *status = NULL;

	for (size_t i = 0; i < s->n_answers; i++)
		is_loopback |= strncmp(s->answers[i], "127.", 4) == 0;
	if (is_loopback && (status = client_get(o->socket, "/v1/status", "")))
		set_address(ret, get_main_address(get(status, "node"), ""));
}

static int choose_answer(const struct options *o, const struct search *s, json_object *members,
	struct named_host *ret)
{
	int status = choose(s, members, has_main_address, ret);

	if (!status && !*ret->address)
		choose_self(o, s, ret);
	if (!status && !*ret->address)
		status = choose(s, members, has_any_address, ret);
	if (!status && !*ret->address && s->n_answers > 0)
		set_address(ret, s->answers[0]);
	return status;
}

bool host_is_gone_vip(const struct options *o, const char *name)
{
	AUTO_JSON json_object *answer = client_get(o->socket, "/v1/gone?q=", name);

	return get(answer, "name");
}

int host_find(const struct options *o, const char *name, struct named_host *ret)
{
	struct search s = {.name = name};
	AUTO_JSON json_object *members = client_get(o->socket, "/v1/nodes", "");
	int status = choose(&s, members, has_name, ret);

	if (!status && !*ret->address) {
		resolve(&s);
		status = choose_answer(o, &s, members, ret);
	}
	return status;
}

char *host_resolve_endpoint(const struct options *o, const char *text)
{
	const char *port = strchrnul(text, ':');
	AUTO_FREE char *name = xstrndup(text, (size_t)(port - text));
	struct named_host host;
	struct ip_addr ip;

	if (!*name || (*port && strchr(port + 1, ':')) || ip_addr_parse(name, &ip) == 0)
		return xstrdup(text);
	if (host_find(o, name, &host) != 0)
		return NULL;
	if (!*host.address)
		fprintf(stderr,
			"vipctl: there is no host with the name %s; vipctl members lists the "
			"nodes\n",
			name);
	else if (*host.earlier_id)
		fprintf(stderr,
			"vipctl: %s is an earlier name of %s; give the address if you mean it\n",
			name, host.address);
	else
		return xasprintf(
			*port && strchr(host.address, ':') ? "[%s]%s" : "%s%s", host.address, port);
	return NULL;
}
