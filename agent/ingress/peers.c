/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/peers.h"

#include "agent/base/array.h"
#include "agent/base/state_file.h"

struct peers {
	struct state_file *file;
	size_t n;
	struct ip_addr *list;
};

static const struct state_format format = {.head = "vipd pool-peers 1",
	.has_checksum = true,
	.is_paced = true,
	.loss = "after a restart in a split, a pool without servers may pass its health URL"};

struct peers *peers_new(const char *state_dir)
{
	struct peers *p = xcalloc(1, sizeof(*p));
	AUTO_FREE char *path = xasprintf("%s/pool-peers", state_dir);
	AUTO_CONTENT struct state_content stored = {0};
	char text[IP_ADDR_STRLEN];
	struct ip_addr address;

	p->file = state_file_new(&format, path);
	if (!state_file_read(p->file, &stored))
		return p;
	while (fscanf(stored.stream, "%45s", text) == 1)
		if (ip_addr_parse(text, &address) == 0)
			*ARRAY_ADD(p->list, p->n) = address;
	return p;
}

struct peers *peers_free(struct peers *p)
{
	if (p) {
		state_file_free(p->file);
		free(p->list);
	}
	free(p);
	return NULL;
}

const struct overlay_node *peers_sender(
	const struct liveness *nodes, const struct node_report *r, const char *role)
{
	const struct overlay_node *n = liveness_get(nodes, r->node);

	return n && !n->leaving && str_equal(r->role, role) ? n : NULL;
}

static void save(struct peers *p)
{
	char *text = NULL, address[IP_ADDR_STRLEN];
	size_t size;
	FILE *f = xopen_memstream(&text, &size);

	for (size_t i = 0; i < p->n; i++)
		fprintf(f, "%s\n", ip_addr_format(&p->list[i], address));
	if (fclose(f) != 0)
		abort();
	state_file_update(p->file, text);
}

void peers_remember(struct peers *p, const struct liveness *nodes, const struct reports *reports,
	const char *role)
{
	free(STEAL(p->list));
	p->n = 0;
	for (size_t i = 0; i < reports->n; i++) {
		const struct overlay_node *n = peers_sender(nodes, &reports->list[i], role);

		if (n && n->n_addresses)
			*ARRAY_ADD(p->list, p->n) = n->addresses[0];
	}
	p->n = array_sort_unique(p->list, p->n, sizeof(*p->list), array_cmp_address);
	save(p);
}

bool peers_are_missed(const struct peers *p, const struct liveness *nodes)
{
	for (size_t i = 0; i < p->n; i++)
		if (!liveness_find(nodes, &p->list[i]))
			return true;
	return false;
}
