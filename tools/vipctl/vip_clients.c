/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "vip_clients.h"

#include <stdio.h>

#include "answer.h"
#include "client.h"

/* A line names at most this many hosts or sites. The JSON has all. */
#define NAMED_MAX 20

void vip_clients_add(const char *socket, json_object *vip)
{
	AUTO_FREE char *route =
		xasprintf("/v1/clients?port=%" PRId64 "&protocol=%s&address=", get_int(vip, "port"),
			get_text(vip, "protocol", "tcp"));

	json_object_object_add(
		vip, "clients", client_get(socket, route, get_text(vip, "address", "")));
}

static void show_host(FILE *f, json_object *host)
{
	int64_t n_active = get_int(host, "active"), n_inactive = get_int(host, "inactive");

	fprintf(f, "%s: %" PRId64 " open connection%s", get_text(host, "host", "?"), n_active,
		plural(n_active));
	if (n_inactive)
		fprintf(f, ", %" PRId64 " recent", n_inactive);
}

static void show_uncounted(FILE *f, json_object *host)
{
	fprintf(f, "%s: not counted, because its vipd does not tell", get_text(host, "host", "?"));
}

static void show_site(FILE *f, json_object *site)
{
	fputs(json_object_get_string(site), f);
}

static void show_list(
	FILE *f, const char *label, json_object *list, void (*show)(FILE *f, json_object *item))
{
	size_t n = get_length(list);

	for (size_t i = 0; i < n && i <= NAMED_MAX; i++) {
		fprintf(f, "  %-9s", i ? "" : label);
		if (i < NAMED_MAX)
			show(f, json_object_array_get_idx(list, i));
		else
			fprintf(f, "and %zu more", n - i);
		fputc('\n', f);
	}
}

static void show_users(FILE *f, json_object *clients)
{
	json_object *hosts = get(clients, "hosts");

	show_list(f, "clients", hosts, show_host);
	show_list(
		f, get_length(hosts) ? "" : "clients", get(clients, "not_counted"), show_uncounted);
	show_list(f, "sites", get(clients, "sites"), show_site);
}

void vip_clients_show(json_object *vip)
{
	json_object *clients = get(vip, "clients");

	puts("  ACTIVE and IDLE count only the connections from this host.");
	if (clients && !get_length(get(clients, "hosts")) &&
		!get_length(get(clients, "not_counted")))
		puts("  clients  no host has a connection");
	show_users(stdout, clients);
}

static bool is_last(json_object *vip, bool takes_all)
{
	size_t n = 0;

	FOR_ITEMS (b, get(vip, "backends")) {
		if (str_equal(get_text(b, "health", ""), "crashed"))
			continue;
		if (!get_bool(b, "local"))
			return false;
		n++;
	}
	return n == 1 || (n > 1 && takes_all);
}

/* The answer also has VIPs whose names only contain `name`. */
static bool is_meant(json_object *vip, const char *name, const char *protocol)
{
	const char *text = get_text(vip, "vip", ""), *port = strchrnul(name, ':');
	json_object *backends = get(vip, "backends");
	json_object *first = get_length(backends) ? json_object_array_get_idx(backends, 0) : NULL;
	/* The framework of a service is its zone. */
	AUTO_FREE char *whole = xasprintf(
		"%.*s.%s%s", (int)(port - name), name, get_text(first, "framework", ""), port);

	return strcasecmp(get_text(vip, "protocol", ""), protocol) == 0 &&
	       (strcasecmp(text, name) == 0 || strcasecmp(text, whole) == 0);
}

void vip_clients_warn(const char *socket, const char *name, const char *protocol, bool takes_all)
{
	/* This request times out soon, so that a vipd that hangs does not hold the withdrawal up. */
	AUTO_JSON json_object *status = client_get(socket, "/v1/status", "");
	AUTO_JSON json_object *vips = status ? client_get(socket, "/v1/table?q=", name) : NULL;
	json_object *first = NULL, *clients;

	FOR_ITEMS (vip, vips) {
		if (!is_meant(vip, name + (*name == '/'), protocol))
			continue;
		if (!is_last(vip, takes_all))
			return;
		first = first ?: vip;
	}
	if (!first)
		return;
	vip_clients_add(socket, first);
	disarm_answer(first);
	clients = get(first, "clients");
	if (!get_length(get(clients, "hosts")) && !get_length(get(clients, "sites")))
		return;
	fprintf(stderr, "vipctl: warning: no other host offers %s, and it is still in use:\n",
		get_text(first, "vip", "?"));
	show_users(stderr, clients);
}
