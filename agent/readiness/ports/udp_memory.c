/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/ports/udp_memory.h"

#include "agent/base/state_file.h"

/*
 * vipd saves which UDP ports of containers it has seen open, and uses that list for this long after a restart. A
 * backend that appears later is new, so the list does not apply to it.
 */
#define RECALL_TIME (60 * NSEC_PER_SEC)

struct udp_memory {
	struct state_file *file;
	struct state_content stored;
	nsec_t recall_until;
};

static const struct state_format format = {.head = "vipd udp-ports 1",
	.has_checksum = true,
	.loss = "after a restart of vipd, a container's closed UDP port gets clients again"};

/*
 * Returns the start of the port's line in the state file, before the id of its network namespace. The caller frees it.
 */
static char *key_of(const struct service_key *at)
{
	char text[SERVICE_KEY_STRLEN];

	return xasprintf("%s %s ", boot_id(), service_key_format(at, text));
}

struct udp_memory *udp_memory_new(const char *state_dir)
{
	struct udp_memory *m = xcalloc(1, sizeof(*m));
	AUTO_FREE char *path = xasprintf("%s/udp-ports", state_dir);

	m->file = state_file_new(&format, path);
	if (state_file_read(m->file, &m->stored))
		m->recall_until = now_ns() + RECALL_TIME;
	return m;
}

struct udp_memory *udp_memory_free(struct udp_memory *m)
{
	if (!m)
		return NULL;
	state_file_free(m->file);
	state_content_done(&m->stored);
	free(m);
	return NULL;
}

void udp_memory_recall(
	const struct udp_memory *m, struct contained_port *p, const struct service_key *at)
{
	AUTO_FREE char *key = NULL;
	const char *line;

	if (p->open_in || now_ns() >= m->recall_until)
		return;
	key = key_of(at);
	line = strstr(m->stored.bytes, key);
	if (line) {
		p->open_in = (ino_t)strtoull(line + strlen(key), NULL, 10);
		p->open_at = *at;
	}
}

void udp_memory_save(struct udp_memory *m, const struct contained_port *ports, size_t n)
{
	char *text = NULL;
	size_t size;
	FILE *f = xopen_memstream(&text, &size);

	for (size_t i = 0; i < n; i++) {
		AUTO_FREE char *key = key_of(&ports[i].open_at);

		fprintf(f, "%s%ju\n", key, (uintmax_t)ports[i].open_in);
	}
	if (fclose(f) != 0)
		abort();
	state_file_update(m->file, text);
}
