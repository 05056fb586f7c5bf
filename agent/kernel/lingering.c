/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/lingering.h"

#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/table/names.h"
#include "agent/table/owners.h"

/* For a source that never becomes complete, and for services that get a new name all the time. */
#define LINGERING_MAX 10000

struct entry {
	struct service_key key;
	char *name;
	bool hidden;
	nsec_t until; /* 0: it is in the table. UINT64_MAX: its source is not complete */
};

struct lingering {
	size_t n;
	struct entry *list; /* sorted */
	size_t n_vips;
	struct vip *vips; /* of the entries that linger, with their names */
	bool unsaved;
};

struct lingering *lingering_new(void)
{
	return xcalloc(1, sizeof(struct lingering));
}

static void free_lists(struct lingering *l)
{
	for (size_t i = 0; i < l->n; i++)
		free(l->list[i].name);
	free(l->list);
	free(l->vips);
}

struct lingering *lingering_free(struct lingering *l)
{
	if (l)
		free_lists(l);
	free(l);
	return NULL;
}

/* Takes the name over. Call this in the order of the keys. */
static void append(struct lingering *l, struct entry e)
{
	*ARRAY_ADD(l->list, l->n) = e;
	if (e.until)
		*ARRAY_ADD(l->vips, l->n_vips) = (struct vip){.key = e.key, .name = e.name};
}

/* For an entry whose key is not among the table's names. */
static void keep_missing(
	struct lingering *to, struct entry *e, const struct vip_table *table, nsec_t now)
{
	nsec_t until = table->incomplete & TABLE_SERVICES ? UINT64_MAX : now + LINGERING_TIME;

	if (e->until)
		until = MIN(until, e->until);
	if (e->hidden || until <= now || to->n_vips >= LINGERING_MAX ||
		vip_table_has_address(table, &e->key.address, IPPROTO_TCP) ||
		vip_table_has_address(table, &e->key.address, IPPROTO_UDP))
		to->unsaved = true;
	else
		append(to, (struct entry){.key = e->key, .name = STEAL(e->name), .until = until});
}

/* `old` had the same key; it may be NULL. */
static void keep_present(struct lingering *to, const struct vip *vip, struct entry *old)
{
	struct entry e = {.key = vip->key, .hidden = old && old->hidden};

	if (old && strcmp(old->name, vip->name) == 0) {
		e.name = STEAL(old->name);
	} else {
		e.name = xstrdup(vip->name);
		to->unsaved = true;
	}
	append(to, e);
}

void lingering_set_table(struct lingering *l, const struct vip_table *table, nsec_t now)
{
	struct lingering fresh = {.unsaved = l->unsaved};
	size_t at = 0;

	for (size_t i = 0; i < table->n_vips; i++) {
		const struct vip *vip = &table->vips[i];
		bool known;

		if (!vip_is_in_zone(vip) || !owners_first_granted(vip))
			continue;
		while (at < l->n && service_key_cmp(&l->list[at].key, &vip->key) < 0)
			keep_missing(&fresh, &l->list[at++], table, now);
		known = at < l->n && service_key_equal(&l->list[at].key, &vip->key);
		keep_present(&fresh, vip, known ? &l->list[at++] : NULL);
	}
	while (at < l->n)
		keep_missing(&fresh, &l->list[at++], table, now);
	free_lists(l);
	*l = fresh;
}

void lingering_set_hidden(struct lingering *l, const struct ip_addr *hidden, size_t n)
{
	for (size_t i = 0; i < l->n; i++) {
		struct entry *e = &l->list[i];
		bool is_hidden = addresses_have(hidden, n, &e->key.address);

		l->unsaved |= e->hidden != is_hidden;
		e->hidden = is_hidden;
	}
}

nsec_t lingering_deadline(const struct lingering *l)
{
	nsec_t first = UINT64_MAX;

	for (size_t i = 0; l->n_vips && i < l->n; i++)
		if (l->list[i].until)
			first = MIN(first, l->list[i].until);
	return first;
}

const struct vip *lingering_vips(const struct lingering *l, size_t *ret_n)
{
	*ret_n = l->n_vips;
	return l->vips;
}

char *lingering_take_text(struct lingering *l)
{
	char address[IP_ADDR_STRLEN], *text = NULL;
	size_t n;
	FILE *f;

	if (!l->unsaved)
		return NULL;
	l->unsaved = false;
	f = open_memstream(&text, &n);
	if (!f)
		abort(); /* out of memory */
	for (size_t i = 0; i < l->n; i++) {
		const struct entry *e = &l->list[i];

		if (!e->hidden)
			fprintf(f, "%s %s %u %s\n", e->key.protocol == IPPROTO_TCP ? "tcp" : "udp",
				ip_addr_format(&e->key.address, address), e->key.port, e->name);
	}
	fclose(f);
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

void lingering_load(struct lingering *l, FILE *f)
{
	AUTO_FREE char *line = NULL;
	size_t size = 0;

	while (getline(&line, &size, f) > 0) {
		struct entry e = {.until = UINT64_MAX};

		if (parse_line(line, &e) &&
			(l->n == 0 || service_key_cmp(&l->list[l->n - 1].key, &e.key) < 0))
			append(l, e);
		else
			free(e.name);
	}
}
