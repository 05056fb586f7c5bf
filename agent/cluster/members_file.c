/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/members_file.h"

#include "agent/base/state_file.h"

/* Members in the file: enough to join again. */
#define MEMBERS_MAX 256
/* Lines of the file that are read. */
#define LINES_MAX (4 * MEMBERS_MAX)

struct member_list {
	size_t n;
	struct gossip_addr list[MEMBERS_MAX];
};

struct members_file {
	struct member_list loaded;
	struct state_file *file;
};

/* False if some line is damaged. One without an end may have lost digits of its port. */
static bool load(struct member_list *to, FILE *f)
{
	char line[128], text[IP_ADDR_STRLEN];
	bool whole = true;

	for (int i = 0; i < LINES_MAX && to->n < MEMBERS_MAX && fgets(line, sizeof(line), f); i++) {
		struct ip_addr a;
		unsigned int port;

		if (strchr(line, '\n') && sscanf(line, "%45s %u", text, &port) == 2 &&
			ip_addr_parse(text, &a) == 0 && port >= 1 && port <= 65535)
			to->list[to->n++] = overlay_address(&a, (uint16_t)port);
		else if (*line != '#' && line[strspn(line, " \t\r")] != '\n')
			whole = false;
	}
	return whole;
}

static void put(FILE *f, const void *content)
{
	const struct member_list *members = content;
	char text[IP_ADDR_STRLEN];

	for (size_t i = 0; i < members->n; i++) {
		struct ip_addr a = overlay_ip(&members->list[i]);

		fprintf(f, "%s %u\n", ip_addr_format(&a, text), members->list[i].port);
	}
}

struct members_file *members_file_new(const char *path)
{
	static const struct state_format format = {.may_be_empty = true,
		.put = put,
		.loss = "after a restart this node can join only through those that its "
			"settings lead to"};
	struct members_file *m = xcalloc(1, sizeof(*m));
	AUTO_CONTENT struct state_content c = {0};
	struct member_list *rest;

	m->file = state_file_new(&format, path);
	if (!state_file_read(m->file, &c) || load(&m->loaded, c.stream))
		return m;
	state_file_set_aside(m->file);
	rest = xcalloc(1, sizeof(*rest));
	*rest = m->loaded;
	state_file_save(m->file, rest);
	return m;
}

struct members_file *members_file_free(struct members_file *m)
{
	if (m)
		state_file_free(m->file);
	free(m);
	return NULL;
}

const struct gossip_addr *members_file_list(const struct members_file *m, size_t *ret_n)
{
	*ret_n = m->loaded.n;
	return m->loaded.list;
}

void members_file_save(struct members_file *m, const struct overlay_snapshot *s)
{
	struct member_list *members = xcalloc(1, sizeof(*members));

	for (size_t i = 0; i < s->n_roster && members->n < MEMBERS_MAX; i++)
		if (s->roster[i].id != s->id && s->roster[i].address.family)
			members->list[members->n++] = s->roster[i].address;
	state_file_save(m->file, members);
}
