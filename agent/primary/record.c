/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/primary/record.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/base/util.h"

void primary_record_done(struct primary_record *r)
{
	free(r->entries);
	*r = (struct primary_record){0};
}

uint32_t primary_record_term(const struct primary_record *r)
{
	uint32_t term = 0;

	for (size_t i = 0; i < r->n; i++)
		term = MAX(term, r->entries[i].held);
	return term;
}

const struct primary_entry *primary_record_find(
	const struct primary_record *r, const struct service_key *server)
{
	return array_find(r->entries, r->n, sizeof(*r->entries), server, array_cmp_service);
}

/*
 * Returns whether the server is the primary, may become it, or is barred from that. Each new primary begins a numbered
 * term. The later of two events counts: the server became the primary (in term `held`), or its node declared it barred
 * (odd `statement`) or free (in term `stated`). Within one term, the declaration is the later event.
 */
enum primary_standing primary_record_standing(
	const struct primary_record *r, const struct service_key *server)
{
	const struct primary_entry *e = primary_record_find(r, server);

	if (e && e->held > e->stated)
		return e->held == primary_record_term(r) ? STANDING_HOLDS : STANDING_LOST;
	return e && e->statement % 2 ? STANDING_RESTARTED : STANDING_FREE;
}

/* ---- changes ---- */

static uint32_t mentioned(const struct primary_entry *e)
{
	return MAX(e->held, e->stated);
}

static void drop_oldest(struct primary_record *r)
{
	size_t oldest = 0;

	for (size_t i = 1; i < r->n; i++) {
		const struct primary_entry *e = &r->entries[i], *o = &r->entries[oldest];

		if ((COMPARE(mentioned(e), mentioned(o)) ?: COMPARE(e->held, o->held)) < 0)
			oldest = i;
	}
	ARRAY_REMOVE(r->entries, r->n, oldest);
}

static bool merge_entry(struct primary_record *r, const struct primary_entry *from)
{
	size_t at = array_lower_bound(r->entries, r->n, sizeof(*from), from, array_cmp_service);
	struct primary_entry *e;
	bool term, statement;

	if (!r->entries || !primary_record_find(r, &from->server)) {
		*ARRAY_INSERT(r->entries, r->n, at) = *from;
		if (r->n > PRIMARY_SERVERS_MAX)
			drop_oldest(r);
		return primary_record_find(r, &from->server);
	}
	e = &r->entries[at];
	term = (COMPARE(from->held, e->held) ?: COMPARE(from->since, e->since)
			?: strcmp(from->by, e->by)) > 0;
	statement =
		(COMPARE(from->stated, e->stated) ?: COMPARE(from->statement, e->statement)) > 0;
	if (term) {
		e->held = from->held;
		e->since = from->since;
		strcpy(e->by, from->by);
	}
	if (statement) {
		e->stated = from->stated;
		e->statement = from->statement;
	}
	return term || statement;
}

static bool merge_database(struct primary_database *to, const struct primary_database *from)
{
	int order = COMPARE(from->term, to->term) ?: COMPARE(from->serial, to->serial);

	if (order == 0)
		order = COMPARE(to->since, from->since) ?: COMPARE(to->system_id, from->system_id);
	if (order > 0)
		*to = *from;
	return order > 0;
}

static bool merge_progress(struct primary_progress *to, const struct primary_progress *from)
{
	int order = COMPARE(from->term, to->term) ?: COMPARE(from->resets, to->resets);

	if (order == 0)
		order = COMPARE(from->stored, to->stored) ?: COMPARE(from->serial, to->serial);
	/* The rest only makes all nodes break a tie in the same way. */
	if (order == 0)
		order = COMPARE(from->applied, to->applied) ?: COMPARE(from->earlier, to->earlier);
	if (order == 0)
		order = COMPARE(from->run, to->run)
				?: array_cmp_service(&from->server, &to->server);
	if (order > 0)
		*to = *from;
	return order > 0;
}

bool primary_record_merge(struct primary_record *to, const struct primary_record *from)
{
	bool news = from->spoken > to->spoken;

	to->spoken = MAX(to->spoken, from->spoken);
	news |= merge_database(&to->database, &from->database);
	news |= merge_progress(&to->progress, &from->progress);
	for (size_t i = 0; i < from->n; i++)
		news |= merge_entry(to, &from->entries[i]);
	return news;
}

/*
 * Stores the name of the operator who chose this primary; "-" means none. Spaces and unprintable characters become '?',
 * because the name is untrusted, must be one word in the record's text, and is shown to users.
 */
static void set_by(struct primary_entry *e, const char *by)
{
	snprintf(e->by, sizeof(e->by), "%s", strcmp(by, "-") == 0 ? "" : by);
	for (char *c = e->by; *c; c++)
		if (*c <= ' ' || *c > '~')
			*c = '?';
}

void primary_record_give(
	struct primary_record *r, const struct service_key *server, uint64_t since, const char *by)
{
	struct primary_entry e = {*server, primary_record_term(r) + 1, since};

	set_by(&e, by);
	merge_entry(r, &e);
}

void primary_record_state(struct primary_record *r, const struct service_key *server, bool barred)
{
	const struct primary_entry *last = primary_record_find(r, server);
	struct primary_entry e = {*server, .stated = primary_record_term(r)};

	e.statement = (last ? last->statement / 2 * 2 : 0) + 2 + barred;
	merge_entry(r, &e);
}

void primary_record_set_database(struct primary_record *r, uint64_t system_id, uint64_t since)
{
	uint32_t term = primary_record_term(r);
	uint32_t serial = r->database.term == term ? r->database.serial + 1 : 1;

	r->database = (struct primary_database){term, serial, since, system_id};
}

void primary_record_set_progress(struct primary_record *r, struct primary_progress p)
{
	const struct primary_progress *old = &r->progress;

	p.term = primary_record_term(r);
	p.resets = old->term == p.term ? old->resets + (p.stored < old->stored) : 0;
	p.serial = old->term == p.term ? old->serial + 1 : 1;
	r->progress = p;
}

/* ---- the record as text ---- */

char *primary_record_format(const struct primary_record *r, const char *name)
{
	const struct primary_progress *p = &r->progress;
	char *text, address[IP_ADDR_STRLEN];
	size_t n;
	FILE *f = xopen_memstream(&text, &n);

	fprintf(f, "name %s\nspoken %" PRIu32 "\n", name, r->spoken);
	if (r->database.term)
		fprintf(f, "database %" PRIu32 " %" PRIu32 " %" PRIu64 " %" PRIu64 "\n",
			r->database.term, r->database.serial, r->database.since,
			r->database.system_id);
	if (p->term)
		fprintf(f,
			"progress %s %u %" PRIu32 " %" PRIu32 " %" PRIu32 " %" PRIu64 " %" PRIu64
			" %" PRIu64 " %" PRIu64 "\n",
			ip_addr_format(&p->server.address, address), p->server.port, p->term,
			p->resets, p->serial, p->run, p->stored, p->applied, p->earlier);
	for (const struct primary_entry *e = r->entries; e && e < r->entries + r->n; e++)
		fprintf(f, "server %s %u %" PRIu32 " %" PRIu32 " %" PRIu32 " %" PRIu64 " %s\n",
			ip_addr_format(&e->server.address, address), e->server.port, e->held,
			e->stated, e->statement, e->since, *e->by ? e->by : "-");
	fclose(f);
	return text;
}

/*
 * Parses a "server" line, and returns whether it is valid. Counters may have nine digits at most, so they cannot wrap.
 */
static bool parse_entry(const char *line, struct primary_entry *e)
{
	char address[IP_ADDR_STRLEN], numbers[3][11], since[12], by[PRIMARY_BY_MAX + 1];
	unsigned int port;

	if (sscanf(line, "server %45s %5u %10[0-9] %10[0-9] %10[0-9] %11[0-9] %63s", address, &port,
		    numbers[0], numbers[1], numbers[2], since, by) != 7 ||
		strlen(numbers[0]) > 9 || strlen(numbers[1]) > 9 || strlen(numbers[2]) > 9 ||
		port > UINT16_MAX || ip_addr_parse(address, &e->server.address) < 0)
		return false;
	e->server.port = (uint16_t)port;
	e->held = (uint32_t)strtoul(numbers[0], NULL, 10);
	e->stated = (uint32_t)strtoul(numbers[1], NULL, 10);
	e->statement = (uint32_t)strtoul(numbers[2], NULL, 10);
	e->since = strtoull(since, NULL, 10);
	set_by(e, by);
	return true;
}

/* Parses a "database" line, and returns whether it is valid. Its counters have the same limit as a server's. */
static bool parse_database(const char *line, struct primary_database *d)
{
	char term[11], serial[11], since[13], id[21];

	if (sscanf(line, "database %10[0-9] %10[0-9] %12[0-9] %20[0-9]", term, serial, since, id) !=
			4 ||
		strlen(term) > 9 || strlen(serial) > 9 || strlen(since) > 11)
		return false;
	*d = (struct primary_database){(uint32_t)strtoul(term, NULL, 10),
		(uint32_t)strtoul(serial, NULL, 10), strtoull(since, NULL, 10),
		strtoull(id, NULL, 10)};
	return d->term && d->system_id;
}

/* Parses a "progress" line, and returns whether it is valid. Its counters have the same limit as a server's. */
static bool parse_progress(const char *line, struct primary_progress *p)
{
	char address[IP_ADDR_STRLEN], words[7][21];
	uint64_t numbers[ARRAY_SIZE(words)];
	unsigned int port;

	if (sscanf(line,
		    "progress %45s %5u %20[0-9] %20[0-9] %20[0-9] %20[0-9] %20[0-9] %20[0-9] "
		    "%20[0-9]",
		    address, &port, words[0], words[1], words[2], words[3], words[4], words[5],
		    words[6]) != 9 ||
		strlen(words[0]) > 9 || strlen(words[1]) > 9 || strlen(words[2]) > 9 ||
		port > UINT16_MAX)
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		numbers[i] = strtoull(words[i], NULL, 10);
	*p = (struct primary_progress){{.port = (uint16_t)port}, (uint32_t)numbers[0],
		(uint32_t)numbers[1], (uint32_t)numbers[2], numbers[3], numbers[4], numbers[5],
		numbers[6]};
	return p->term && ip_addr_parse(address, &p->server.address) >= 0;
}

struct primary_record primary_record_parse(const void *bytes, size_t n)
{
	AUTO_FREE char *text = xstrndup(n ? bytes : "", n);
	struct primary_record r = {0};
	char *save = NULL, spoken[10];

	for (char *line = strtok_r(text, "\n", &save); line; line = strtok_r(NULL, "\n", &save)) {
		struct primary_entry e = {0};
		struct primary_database d;
		struct primary_progress p;

		if (parse_entry(line, &e))
			merge_entry(&r, &e);
		else if (parse_database(line, &d))
			merge_database(&r.database, &d);
		else if (parse_progress(line, &p))
			merge_progress(&r.progress, &p);
		else if (sscanf(line, "spoken %9[0-9]", spoken) == 1)
			r.spoken = (uint32_t)strtoul(spoken, NULL, 10);
	}
	/* No holder could replace the database of a term that has not begun. */
	if (r.database.term > primary_record_term(&r))
		r.database = (struct primary_database){0};
	if (r.progress.term > primary_record_term(&r))
		r.progress = (struct primary_progress){0};
	return r;
}
