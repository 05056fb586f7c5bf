/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/closed_ports.h"

#include <netinet/in.h>

#include "agent/base/array.h"
#include "agent/base/state_file.h"

struct closed_ports {
	struct state_file *file;
	char *saved;
};

static const struct state_format format = {.head = "vipd closed-ports 1",
	.has_checksum = true,
	.loss = "after a flush and a restart, containers' ports are open until Docker answers"};

static void read_ports(FILE *f, struct nft_ports *ports)
{
	char boot[64], protocol[4], endpoint[64];

	while (fscanf(f, "%63s %3s %63s", boot, protocol, endpoint) == 3) {
		struct service_key port = {
			.protocol = str_equal(protocol, "udp") ? IPPROTO_UDP : IPPROTO_TCP};

		if (str_equal(boot, boot_id()) &&
			endpoint_parse(endpoint, &port.address, &port.port) == 0)
			*ARRAY_ADD(ports->list, ports->n) = port;
	}
}

struct closed_ports *closed_ports_new(const char *state_dir, struct nft_ports *ports)
{
	struct closed_ports *c = xcalloc(1, sizeof(*c));
	AUTO_FREE char *path = xasprintf("%s/closed-ports", state_dir);
	AUTO_CONTENT struct state_content stored = {0};

	c->file = state_file_new(&format, path);
	if (state_file_read(c->file, &stored))
		read_ports(stored.stream, ports);
	c->saved = xstrdup(str_or(stored.bytes, ""));
	return c;
}

struct closed_ports *closed_ports_free(struct closed_ports *c)
{
	if (c) {
		state_file_free(c->file);
		free(c->saved);
	}
	free(c);
	return NULL;
}

void closed_ports_save(struct closed_ports *c, const struct nft_ports *ports)
{
	char *text = NULL, port[SERVICE_KEY_STRLEN];
	size_t size;
	FILE *f = open_memstream(&text, &size);

	if (!f)
		abort(); /* out of memory */
	for (size_t i = 0; i < ports->n; i++)
		fprintf(f, "%s %s\n", boot_id(), service_key_format(&ports->list[i], port));
	if (fclose(f) != 0)
		abort();
	if (!str_equal(text, c->saved))
		state_file_save(c->file, xstrdup(text));
	free(c->saved);
	c->saved = text;
}
