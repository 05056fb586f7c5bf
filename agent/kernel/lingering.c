/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/lingering.h"

#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/table/names.h"
#include "agent/table/owners.h"

/*
 * The most VIPs whose DNS names go on resolving for a while after their last backend has gone. Without a limit they
 * would pile up if a source of VIPs, such as Mesos, never finishes its report, or if services get new names all the
 * time.
 */
#define LINGERING_MAX 10000

#define CHANGE "= "
#define GONE "-"

struct entry {
	struct service_key key;
	char *name;
	/*
	 * When the entry expires. This is UINT64_MAX until the VIP's source, such as Mesos, has reported all its VIPs.
	 */
	nsec_t until;
};

struct lingering {
	/* A counted reference to the current table; NULL before the first. */
	struct vip_table *table;
	size_t n, n_hidden, n_unsaved;
	/* The VIPs that have left the table but whose DNS names still resolve, sorted. */
	struct entry *list;
	struct vip *vips; /* The entries of `list` as struct vip, for lingering_vips(). */
	struct ip_addr *hidden;
	struct service_key *unsaved; /* The VIPs whose lines in the state file may be outdated. */
	uint64_t version;
};

struct lingering *lingering_new(void)
{
	return xcalloc(1, sizeof(struct lingering));
}

struct lingering *lingering_free(struct lingering *l)
{
	if (!l)
		return NULL;
	for (size_t i = 0; i < l->n; i++)
		free(l->list[i].name);
	vip_table_free(l->table);
	free(l->list);
	free(l->vips);
	free(l->hidden);
	free(l->unsaved);
	free(l);
	return NULL;
}

/* Returns the name that should go on resolving for a while if this VIP left the table, or NULL. `vip` may be NULL. */
static const char *name_of(const struct lingering *l, const struct vip *vip)
{
	if (!vip || !vip->name || !owners_first_granted(vip))
		return NULL;
	return addresses_have(l->hidden, l->n_hidden, &vip->key.address) ? NULL : vip->name;
}

static const char *find_lingering(const struct lingering *l, const struct service_key *key)
{
	const struct entry *e = array_find(l->list, l->n, sizeof(*e), key, array_cmp_service);

	return e ? e->name : NULL;
}

/* Marks the VIP's line in the state file as unsaved if its name has changed. Either name may be NULL. */
static void note_line(
	struct lingering *l, const struct service_key *key, const char *old, const char *fresh)
{
	if (strcmp(str_or(old, ""), str_or(fresh, "")) != 0)
		*ARRAY_ADD(l->unsaved, l->n_unsaved) = *key;
}

static void list_vips(struct lingering *l)
{
	l->vips = xrealloc(l->vips, l->n + 1, sizeof(*l->vips));
	for (size_t i = 0; i < l->n; i++)
		l->vips[i] = (struct vip){.key = l->list[i].key, .name = l->list[i].name};
}

void lingering_expire(struct lingering *l, nsec_t now)
{
	const struct vip_table *t = l->table;
	size_t n = 0;

	for (size_t i = 0; i < l->n; i++) {
		struct entry e = l->list[i];
		bool of_service = vip_is_in_zone(&(struct vip){.name = e.name});

		if (!(t->incomplete & (of_service ? TABLE_SERVICES : TABLE_TASKS)))
			e.until = MIN(e.until, now + LINGERING_TIME);
		if (e.until > now && n < LINGERING_MAX &&
			!vip_table_has_address(t, &e.key.address, IPPROTO_TCP) &&
			!vip_table_has_address(t, &e.key.address, IPPROTO_UDP)) {
			l->list[n++] = e;
			continue;
		}
		note_line(l, &e.key, e.name, name_of(l, vip_table_find(t, &e.key)));
		free(e.name);
		l->version++;
	}
	l->n = n;
	list_vips(l);
}

static void take_names(struct lingering *l, const struct vip_table_diff *diff)
{
	size_t n = l->n;

	for (size_t i = 0; i < diff->n_changes; i++) {
		const struct vip_change *c = &diff->changes[i];
		const struct service_key *key = vip_change_key(c);
		const char *old = name_of(l, c->old);

		if (c->fresh)
			note_line(l, key, old ?: find_lingering(l, key), name_of(l, c->fresh));
		else if (old)
			*ARRAY_ADD(l->list, n) = (struct entry){*key, xstrdup(old), UINT64_MAX};
	}
	if (n == l->n)
		return;
	qsort(l->list, n, sizeof(*l->list), array_cmp_service);
	l->n = n;
	l->version++;
}

void lingering_set_table(struct lingering *l, const struct vip_table *table,
	const struct vip_table_diff *diff, nsec_t now)
{
	struct vip_table *before = l->table;

	l->table = vip_table_share((struct vip_table *)table);
	if (diff->other_names)
		take_names(l, diff);
	if (diff->other_names || !before || before->incomplete != table->incomplete)
		lingering_expire(l, now);
	vip_table_free(before);
}

static void note_address(struct lingering *l, const struct ip_addr *a)
{
	for (const struct vip *vip = NULL; (vip = vip_table_next_at(l->table, a, vip));)
		if (vip->name)
			*ARRAY_ADD(l->unsaved, l->n_unsaved) = vip->key;
}

void lingering_set_hidden(struct lingering *l, const struct ip_addr *hidden, size_t n)
{
	struct array_pair both = {l->hidden, hidden, l->n_hidden, n, sizeof(*hidden)};

	for (const struct ip_addr *a; (a = array_next_unpaired(&both, array_cmp_address));)
		note_address(l, a);
	l->hidden = array_assign(l->hidden, hidden, n, sizeof(*hidden));
	l->n_hidden = n;
}

nsec_t lingering_deadline(const struct lingering *l)
{
	nsec_t first = UINT64_MAX;

	for (size_t i = 0; i < l->n; i++)
		first = MIN(first, l->list[i].until);
	return first;
}

const struct vip *lingering_vips(const struct lingering *l, size_t *ret_n)
{
	*ret_n = l->n;
	return l->vips;
}

uint64_t lingering_version(const struct lingering *l)
{
	return l->version;
}

/* ---- the file ---- */

size_t lingering_count_unsaved(const struct lingering *l)
{
	return l->n_unsaved;
}

static void set_saved(struct lingering *l)
{
	free(STEAL(l->unsaved));
	l->n_unsaved = 0;
}

struct lingering *lingering_take_copy(struct lingering *l)
{
	struct lingering *copy = lingering_new();

	copy->table = vip_table_share(l->table);
	copy->hidden = array_assign(NULL, l->hidden, l->n_hidden, sizeof(*l->hidden));
	copy->n_hidden = l->n_hidden;
	for (size_t i = 0; i < l->n; i++)
		*ARRAY_ADD(copy->list, copy->n) =
			(struct entry){l->list[i].key, xstrdup(l->list[i].name)};
	set_saved(l);
	return copy;
}

static void put_line(FILE *f, const struct service_key *key, const char *name)
{
	char address[IP_ADDR_STRLEN];

	if (name)
		fprintf(f, "%s %s %u %s\n", key->protocol == IPPROTO_TCP ? "tcp" : "udp",
			ip_addr_format(&key->address, address), key->port, name);
}

void lingering_save(const struct lingering *l, FILE *f)
{
	size_t at = 0;

	for (size_t i = 0; l->table && i < l->table->n_vips; i++) {
		const struct vip *vip = &l->table->vips[i];

		for (; at < l->n && service_key_cmp(&l->list[at].key, &vip->key) < 0; at++)
			put_line(f, &l->list[at].key, l->list[at].name);
		put_line(f, &vip->key, name_of(l, vip));
	}
	for (; at < l->n; at++)
		put_line(f, &l->list[at].key, l->list[at].name);
}

char *lingering_take_changes(struct lingering *l)
{
	char *text = NULL;
	size_t n;
	FILE *f = xopen_memstream(&text, &n);

	for (size_t i = 0; i < l->n_unsaved; i++) {
		const struct service_key *key = &l->unsaved[i];
		const char *name =
			find_lingering(l, key) ?: name_of(l, vip_table_find(l->table, key));

		fputs(CHANGE, f);
		put_line(f, key, str_or(name, GONE));
	}
	fclose(f);
	set_saved(l);
	return text;
}

static bool parse_line(char *line, struct entry *ret)
{
	char *save = NULL, *end = NULL;
	const char *protocol = strtok_r(line, " \n", &save),
		   *address = strtok_r(NULL, " \n", &save);
	const char *port = strtok_r(NULL, " \n", &save), *name = strtok_r(NULL, " \n", &save);
	unsigned long number = name ? strtoul(port, &end, 10) : 0;

	if (number == 0 || number > UINT16_MAX || *end || strlen(name) > NAMES_MAX ||
		ip_addr_parse(address, &ret->key.address) < 0)
		return false;
	ret->key.protocol = strcmp(protocol, "udp") == 0 ? IPPROTO_UDP : IPPROTO_TCP;
	ret->key.port = (uint16_t)number;
	ret->name = xstrdup(name);
	return true;
}

static int cmp_line(const void *pa, const void *pb)
{
	const struct entry *a = pa, *b = pb;

	return service_key_cmp(&a->key, &b->key) ?: COMPARE(a->until, b->until);
}

/*
 * Keeps only the last line of the state file for each VIP, and drops the VIP if that line says GONE. During loading,
 * `until` holds an entry's position in the file.
 */
static void keep_last_lines(struct lingering *l)
{
	size_t n = 0;

	if (l->n)
		qsort(l->list, l->n, sizeof(*l->list), cmp_line);
	for (size_t i = 0; i < l->n; i++) {
		const struct entry e = l->list[i];

		if (strcmp(e.name, GONE) == 0 ||
			(i + 1 < l->n && service_key_equal(&e.key, &l->list[i + 1].key)))
			free(e.name);
		else
			l->list[n++] = (struct entry){e.key, e.name, UINT64_MAX};
	}
	l->n = n;
}

void lingering_load(struct lingering *l, FILE *f)
{
	AUTO_FREE char *line = NULL;
	size_t size = 0;

	while (getline(&line, &size, f) > 0) {
		bool is_change = strncmp(line, CHANGE, strlen(CHANGE)) == 0;
		struct entry e = {.until = l->n};

		if (parse_line(is_change ? line + strlen(CHANGE) : line, &e) &&
			(is_change || l->n == 0 ||
				service_key_cmp(&l->list[l->n - 1].key, &e.key) < 0))
			*ARRAY_ADD(l->list, l->n) = e;
		else
			free(e.name);
	}
	keep_last_lines(l);
	list_vips(l);
}
