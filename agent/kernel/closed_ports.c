/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/closed_ports.h"

#include <netinet/in.h>

#include "agent/base/array.h"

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

struct state_file *closed_ports_open(const char *state_dir, struct nft_ports *ports)
{
	AUTO_FREE char *path = xasprintf("%s/closed-ports", state_dir);
	AUTO_CONTENT struct state_content stored = {0};
	struct state_file *file = state_file_new(&format, path);

	if (state_file_read(file, &stored))
		read_ports(stored.stream, ports);
	return file;
}

void closed_ports_save(struct state_file *file, const struct nft_ports *ports)
{
	char *text = NULL, port[SERVICE_KEY_STRLEN];
	size_t size;
	FILE *f = xopen_memstream(&text, &size);

	for (size_t i = 0; i < ports->n; i++)
		fprintf(f, "%s %s\n", boot_id(), service_key_format(&ports->list[i], port));
	if (fclose(f) != 0)
		abort();
	state_file_update(file, text);
}
