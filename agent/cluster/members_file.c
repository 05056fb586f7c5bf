/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/members_file.h"

#include <inttypes.h>
#include <time.h>

#include "agent/base/array.h"
#include "agent/base/state_file.h"

#define MEMBERS_MAX GOSSIP_MEMBERS_MAX
/* At most this many lines of the file are read. */
#define LINES_MAX (2 * MEMBERS_MAX)
/*
 * GAP is the least time between two writes of the file. Each member beyond FEW adds GAP_PER_MEMBER, so that 10,000
 * members cost the disk at most 50 MB a day.
 */
#define GAP NSEC_PER_SEC
#define FEW 256
#define GAP_PER_MEMBER (30 * NSEC_PER_MSEC)
/*
 * For how many seconds a stored goodbye (the note that a member has shut down) is still believed when vipd starts. This
 * is longer than a reboot of this host. It is too short for the member to boot, become a database's primary and shut
 * down again unnoticed.
 */
#define GOODBYE_HOLDS 600

struct member_list {
	size_t n;
	struct gossip_addr *list;
	/* For each member, when it was last known to be shut down, in seconds since 1970; 0 if it has not left. */
	uint64_t *goodbyes;
};

struct members_file {
	struct member_list loaded;
	struct ip_addr *sorted; /* The addresses of `loaded`, sorted for binary search. */
	uint64_t started;       /* When vipd started, in seconds since 1970. */
	uint64_t heard;         /* When another member was last up, in seconds since 1970. */
	/* For how many seconds no other member had been seen up when vipd started. */
	uint64_t silence;
	bool has_any;
	size_t n_saved;
	struct state_file *file;
};

static void add(struct member_list *to, struct gossip_addr address, uint64_t goodbye)
{
	size_t n = to->n;

	*ARRAY_ADD(to->goodbyes, n) = goodbye;
	*ARRAY_ADD(to->list, to->n) = address;
}

/*
 * Adds the members in the file to `to`. Returns false if some line is damaged. A line without a newline counts as
 * damaged, because it may have lost digits of its port.
 */
static bool load(struct member_list *to, FILE *f)
{
	char line[128], text[IP_ADDR_STRLEN];
	bool whole = true;

	for (int i = 0; i < LINES_MAX && to->n < MEMBERS_MAX && fgets(line, sizeof(line), f); i++) {
		struct ip_addr a;
		unsigned int port;
		uint64_t goodbye = 0;

		if (strchr(line, '\n') &&
			sscanf(line, "%45s %u goodbye %" SCNu64, text, &port, &goodbye) >= 2 &&
			ip_addr_parse(text, &a) == 0 && port >= 1 && port <= 65535)
			add(to, overlay_address(&a, (uint16_t)port), goodbye);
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

		fprintf(f, "%s %u", ip_addr_format(&a, text), members->list[i].port);
		if (members->goodbyes[i])
			fprintf(f, " goodbye %" PRIu64, members->goodbyes[i]);
		fputc('\n', f);
	}
}

static void drop(void *content)
{
	struct member_list *members = content;

	free(members->list);
	free(members->goodbyes);
	free(members);
}

static void save(struct members_file *m, struct member_list *members)
{
	m->has_any = members->n > 0;
	state_file_set_time(m->file, m->heard);
	state_file_save(m->file, members);
}

/*
 * Saves the members that were read at the start. Members that are marked as shut down get `goodbye` as the new time of
 * that mark; 0 removes the marks.
 */
static void save_loaded(struct members_file *m, uint64_t goodbye)
{
	struct member_list *members = xcalloc(1, sizeof(*members));

	for (size_t i = 0; i < m->loaded.n; i++)
		add(members, m->loaded.list[i], m->loaded.goodbyes[i] ? goodbye : 0);
	save(m, members);
}

struct members_file *members_file_new(const char *path)
{
	static const struct state_format format = {.may_be_empty = true,
		.put = put,
		.drop = drop,
		.loss = "after a restart this node can join only through those that its "
			"settings lead to"};
	struct members_file *m = xcalloc(1, sizeof(*m));
	AUTO_CONTENT struct state_content c = {0};
	bool is_read;

	m->file = state_file_new(&format, path);
	m->started = (uint64_t)time(NULL);
	is_read = state_file_read(m->file, &c);
	m->heard = is_read && c.time < m->started ? c.time : m->started;
	m->silence = m->started - m->heard;
	if (is_read && !load(&m->loaded, c.stream)) {
		state_file_set_aside(m->file);
		save_loaded(m, 0);
	}
	m->has_any = m->loaded.n > 0;
	m->sorted = xcalloc(m->loaded.n + 1, sizeof(*m->sorted));
	for (size_t i = 0; i < m->loaded.n; i++)
		m->sorted[i] = overlay_ip(&m->loaded.list[i]);
	qsort(m->sorted, m->loaded.n, sizeof(*m->sorted), array_cmp_address);
	return m;
}

struct members_file *members_file_free(struct members_file *m)
{
	if (!m)
		return NULL;
	state_file_free(m->file);
	free(m->loaded.list);
	free(m->loaded.goodbyes);
	free(m->sorted);
	free(m);
	return NULL;
}

const struct gossip_addr *members_file_list(const struct members_file *m, size_t *ret_n)
{
	*ret_n = m->loaded.n;
	return m->loaded.list;
}

bool members_file_has_left(const struct members_file *m, size_t i)
{
	uint64_t goodbye = m->loaded.goodbyes[i];

	return goodbye && goodbye <= m->started && m->started - goodbye <= GOODBYE_HOLDS;
}

uint64_t members_file_silence(const struct members_file *m)
{
	return m->silence;
}

bool members_file_has_any(const struct members_file *m)
{
	return m->has_any;
}

void members_file_hear(struct members_file *m)
{
	m->heard = (uint64_t)time(NULL);
}

size_t members_file_count(const struct members_file *m, const struct ip_addr *address)
{
	size_t first = array_lower_bound(
		m->sorted, m->loaded.n, sizeof(*m->sorted), address, array_cmp_address);
	size_t end = first;

	while (end < m->loaded.n && ip_addr_equal(&m->sorted[end], address))
		end++;
	return end - first;
}

nsec_t members_file_gap(const struct members_file *m, size_t n_members)
{
	bool lacks_many = n_members > m->n_saved + m->n_saved / 8;

	return GAP + (n_members <= FEW || lacks_many ? 0 : (n_members - FEW) * GAP_PER_MEMBER);
}

/*
 * Saves the other members' addresses. If a host has got a new node id, its earlier ids are left out. Otherwise the host
 * would count several times among the members that vipd waits for at its next start.
 */
void members_file_save(
	struct members_file *m, const struct overlay_snapshot *s, const struct liveness *liveness)
{
	struct member_list *members = xcalloc(1, sizeof(*members));
	uint64_t now = (uint64_t)time(NULL);

	for (const struct roster_entry *e = s->roster; e < s->roster + s->n_roster; e++) {
		const struct overlay_node *n = liveness_get(liveness, e->id);

		if (e->id != s->id && e->address.family &&
			!(n && liveness_is_earlier_id(liveness, n)))
			add(members, e->address, n && (n->leaving || n->left) ? now : 0);
	}
	m->n_saved = members->n;
	if (liveness_count(liveness, GOSSIP_STATUS_UP))
		members_file_hear(m);
	save(m, members);
}

void members_file_renew(struct members_file *m)
{
	bool any = false;

	for (size_t i = 0; i < m->loaded.n; i++)
		any |= m->loaded.goodbyes[i] != 0;
	if (any)
		save_loaded(m, (uint64_t)time(NULL));
}
