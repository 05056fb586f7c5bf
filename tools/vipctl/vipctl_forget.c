/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl forget: all nodes forget a host that has left, or the name of a VIP that has gone. */
#include <stdio.h>

#include "agent/base/util.h"
#include "answer.h"
#include "client.h"
#include "host_names.h"
#include "ipvs/model.h"
#include "vipctl.h"

static bool is_id(const char *text)
{
	return strlen(text) == 16 && strspn(text, "0123456789abcdefABCDEF") == 16;
}

static void show(json_object *answer)
{
	json_object *ids = get(answer, "ids");

	printf("%s (id%s %s", get_text(answer, "address", "?"), get_length(ids) > 1 ? "s" : "",
		get_text(answer, "id", "?"));
	for (size_t i = 1; i < get_length(ids); i++)
		printf(", %s", json_object_get_string(json_object_array_get_idx(ids, i)));
	puts(") is forgotten, with its services.");
}

/*
 * Turns an address, node id or host name into the address or id that vipd is to forget, which the caller frees. If
 * `text` means no single node, prints why and returns NULL.
 */
static char *resolve(const struct options *o, const char *text)
{
	struct named_host host;
	struct ip_addr address;

	if (ip_addr_parse(text, &address) == 0)
		return xstrdup(text);
	if ((is_id(text) ? host_find_member(o, text, &host) : host_find(o, text, &host)) != 0)
		return NULL;
	if (*host.address)
		return xstrdup(*host.earlier_id ? host.earlier_id : host.address);
	if (is_id(text))
		return xstrdup(text);
	fprintf(stderr,
		"vipctl: %s is no address, id or host name; vipctl members lists the nodes\n",
		text);
	return NULL;
}

/* A host with this name comes first. The resolver is not asked for a whole name, which it may still know as the VIP's. */
static bool means_vip(const struct options *o, const char *text)
{
	struct named_host host;

	return host_is_gone_vip(o, text) &&
	       (strchr(text, '.') ? host_find_member : host_find)(o, text, &host) == 0 &&
	       !*host.address;
}

static int forget_name(const struct options *o, const char *text)
{
	AUTO_FREE char *escaped = client_escape(text), *path = xasprintf("/v1/gone?q=%s", escaped);
	AUTO_JSON json_object *answer = NULL;
	int status = client_ask(o->socket, "POST", path, &answer);

	if (!status && o->json)
		print_json(answer);
	else if (!status)
		printf("%s is forgotten: its look-ups are no problem any more.\n",
			get_text(answer, "name", "?"));
	return status;
}

int run_forget(const struct options *o, int argc, char **argv)
{
	AUTO_FREE char *node = NULL, *escaped = NULL, *path = NULL;
	AUTO_JSON json_object *answer = NULL;
	const char *text = "";
	bool force = false;
	int status;

	for (int i = 0; i < argc; i++)
		if (strcmp(argv[i], "--force") == 0)
			force = true;
		else if (*argv[i] != '-' || !argv[i][1])
			text = argv[i];
		else {
			fputs("Usage: vipctl forget [--force] NODE|NAME\n", stderr);
			return 2;
		}
	if (means_vip(o, text))
		return forget_name(o, text);
	node = resolve(o, text);
	if (!node)
		return 1;
	escaped = client_escape(node);
	path = xasprintf("/v1/forget?q=%s&force=%d", escaped, force);
	status = client_ask(o->socket, "POST", path, &answer);
	if (!status && o->json) {
		print_json(answer);
	} else if (!status) {
		disarm_answer(answer);
		show(answer);
	}
	return status;
}
