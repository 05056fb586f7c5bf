/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/evidence.h"

#include <ctype.h>

#include "agent/base/checksum.h"

/* The fields that the health check script database.sh prints for each query that it has sent to a server. Each follows
 * a NUL. A shell variable cannot hold that byte, so a server's reply cannot forge a field. */
enum {
	FIELD_CLIENT,
	FIELD_TEXT,
	FIELD_END,
	FIELD_KEYS,
	FIELD_USED,
	FIELD_LIMIT,
	FIELD_REPLY,
	N_FIELDS
};

/* Finds the first place from `from` on at which a word of the reply begins with the key. */
static const char *find_key(const char *reply, const char *from, const char *key)
{
	for (const char *at = from; (at = strstr(at, key)); at++)
		if (at == reply || !(isalnum((unsigned char)at[-1]) || at[-1] == '_'))
			return at;
	return NULL;
}

static uint64_t add_values(uint64_t sum, const char *reply, const char *key)
{
	for (const char *at = reply; (at = find_key(reply, at, key)); at++)
		sum = checksum_add(sum, at, strcspn(at, ",\r\n"));
	return sum;
}

static uint64_t digest_values(const char *reply, const char *keys)
{
	AUTO_FREE char *copy = xstrdup(keys);
	uint64_t sum = CHECKSUM_START;
	char *rest;

	for (char *key = strtok_r(copy, " ", &rest); key; key = strtok_r(NULL, " ", &rest))
		sum = add_values(sum, reply, key);
	return sum;
}

bool evidence_is_confirmed(const struct evidence_question *q, const char *reply)
{
	return digest_values(reply, q->keys) == q->digest;
}

/* Adds up the numbers that follow the space-separated `keys` in a server's reply. A key that the reply lacks counts as
 * 0. */
static uint64_t sum_numbers(const char *reply, const char *keys)
{
	AUTO_FREE char *copy = xstrdup(keys);
	uint64_t sum = 0;
	char *rest;

	for (char *key = strtok_r(copy, " ", &rest); key; key = strtok_r(NULL, " ", &rest)) {
		const char *at = find_key(reply, reply, key);

		if (at)
			sum += strtoull(at + strlen(key), NULL, 10);
	}
	return sum;
}

enum slot_use evidence_read_slots(const struct evidence_question *q, const char *reply)
{
	uint64_t used = sum_numbers(reply, q->used_keys), limit = sum_numbers(reply, q->limit_key);

	if (used == 0 || limit == 0)
		return SLOTS_UNKNOWN;
	if (used < limit)
		return SLOTS_FREE;
	return used == limit ? SLOTS_FULL : SLOTS_OVERFULL;
}

static bool add_question(struct session_evidence *e, const char *const fields[N_FIELDS])
{
	uint64_t digest = digest_values(fields[FIELD_REPLY], fields[FIELD_KEYS]);

	if (e->n == EVIDENCE_QUESTIONS_MAX || digest == CHECKSUM_START)
		return false;
	e->questions[e->n++] = (struct evidence_question){.client = xstrdup(fields[FIELD_CLIENT]),
		.text = xasprintf("%s\n", fields[FIELD_TEXT]),
		.end = xstrdup(fields[FIELD_END]),
		.keys = xstrdup(fields[FIELD_KEYS]),
		.used_keys = xstrdup(fields[FIELD_USED]),
		.limit_key = xstrdup(fields[FIELD_LIMIT]),
		.digest = digest};
	return true;
}

struct session_evidence *evidence_parse(const char *output, size_t n, uint64_t input)
{
	struct session_evidence *e = xcalloc(1, sizeof(*e));
	const char *fields[N_FIELDS];
	size_t n_fields = 0;

	e->input = input;
	for (size_t at = strlen(output) + 1; at <= n; at += strlen(output + at) + 1) {
		fields[n_fields] = output + at;
		n_fields = (n_fields + 1) % N_FIELDS;
		if (n_fields == 0 && !add_question(e, fields))
			return evidence_free(e);
	}
	return e->n > 0 && n_fields == 0 ? e : evidence_free(e);
}

struct session_evidence *evidence_free(struct session_evidence *e)
{
	for (size_t i = 0; e && i < e->n; i++) {
		free(e->questions[i].client);
		free(e->questions[i].text);
		free(e->questions[i].end);
		free(e->questions[i].keys);
		free(e->questions[i].used_keys);
		free(e->questions[i].limit_key);
	}
	free(e);
	return NULL;
}
