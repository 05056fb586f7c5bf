/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/dns/gone_names.h"

#include <inttypes.h>
#include <pthread.h>
#include <sys/param.h>

#include "agent/base/strset.h"
#include "agent/dns/dns_zone.h"

#define HASH_FUNCTION STRSET_UTHASH
#include <uthash.h>

/* Queries within this time are one look-up: a resolver asks for A and AAAA, and repeats lost queries. */
#define ONE_LOOK_UP (5 * NSEC_PER_SEC)
/* Two look-ups may be a person who tries the name. */
#define LOOK_UPS_MIN 3
/* A longer pause ends a series of look-ups. gRPC's clients wait up to 144 s between two tries. */
#define PAUSE_MAX (150 * NSEC_PER_SEC)
/* Clients have stopped after twice their longest pause, but not before this time. */
#define SILENCE_MIN (30 * NSEC_PER_SEC)

struct entry {
	struct gone_name gone;
	/* These describe the latest series of look-ups. Only gone_names_look_up() writes them. */
	_Atomic nsec_t first, last, longest_pause;
	atomic_uint n_look_ups;
	UT_hash_handle hh;
	uint8_t key[];
};

struct gone_names {
	/* The main thread holds the lock while it changes `entries`, and the other thread while it reads them. */
	pthread_mutex_t lock;
	struct entry *entries; /* The oldest comes first. */
};

struct gone_names *gone_names_new(void)
{
	struct gone_names *g = xcalloc(1, sizeof(*g));

	pthread_mutex_init(&g->lock, NULL);
	return g;
}

static void drop(struct gone_names *g, struct entry *e)
{
	pthread_mutex_lock(&g->lock);
	HASH_DEL(g->entries, e);
	pthread_mutex_unlock(&g->lock);
	free(e->gone.name);
	free(e);
}

struct gone_names *gone_names_free(struct gone_names *g)
{
	if (!g)
		return NULL;
	gone_names_expire(g, UINT64_MAX);
	pthread_mutex_destroy(&g->lock);
	free(g);
	return NULL;
}

static struct entry *find_key(const struct gone_names *g, const uint8_t *key, size_t n_key)
{
	struct entry *e;

	HASH_FIND(hh, g->entries, key, n_key, e);
	return e;
}

static struct entry *find(const struct gone_names *g, const char *name)
{
	uint8_t key[DNS_ZONE_NAME_MAX];
	size_t n = dns_zone_name(name, key);

	return n ? find_key(g, key, n - 1) : NULL;
}

static bool is_asked(const struct entry *e, nsec_t now)
{
	nsec_t silence = MIN(MAX(2 * e->longest_pause, SILENCE_MIN), PAUSE_MAX);

	return e->n_look_ups >= LOOK_UPS_MIN && e->last >= e->first + GONE_NAMES_RECUR &&
	       now <= e->last + silence;
}

static struct entry *least_needed(const struct gone_names *g, nsec_t now)
{
	struct entry *e = g->entries;

	while (e && e->n_look_ups && now <= e->last + PAUSE_MAX)
		e = e->hh.next;
	return e ?: g->entries;
}

void gone_names_add(struct gone_names *g, const char *name, uint64_t since, nsec_t now)
{
	uint8_t key[DNS_ZONE_NAME_MAX];
	size_t n = dns_zone_name(name, key);
	struct entry *e;

	if (!n)
		return;
	if (!gone_names_remove(g, name) && HASH_COUNT(g->entries) == GONE_NAMES_MAX)
		drop(g, least_needed(g, now));
	e = xcalloc(1, sizeof(*e) + n);
	e->gone = (struct gone_name){xstrdup(name), since};
	memcpy(e->key, key, n);
	pthread_mutex_lock(&g->lock);
	HASH_ADD_KEYPTR(hh, g->entries, e->key, n - 1, e);
	pthread_mutex_unlock(&g->lock);
}

bool gone_names_remove(struct gone_names *g, const char *name)
{
	struct entry *e = g->entries ? find(g, name) : NULL;

	if (!e)
		return false;
	drop(g, e);
	return true;
}

void gone_names_expire(struct gone_names *g, uint64_t wall)
{
	struct entry *e, *next;

	HASH_ITER (hh, g->entries, e, next) {
		if (e->gone.since + GONE_NAMES_KEPT <= wall)
			drop(g, e);
	}
}

uint64_t gone_names_since(const struct gone_names *g, const char *name)
{
	const struct entry *e = find(g, name);

	return e ? e->gone.since : 0;
}

static void count(struct entry *e, nsec_t now)
{
	nsec_t pause = now - e->last;

	if (!e->n_look_ups || pause > PAUSE_MAX) {
		e->n_look_ups = 0;
		e->first = now;
		e->longest_pause = 0;
	} else if (pause < ONE_LOOK_UP) {
		return;
	} else {
		e->longest_pause = MAX(e->longest_pause, pause);
	}
	e->last = now;
	e->n_look_ups++;
}

void gone_names_look_up(
	struct gone_names *g, const uint8_t *key, size_t n_key, nsec_t (*clock)(void))
{
	struct entry *e;

	pthread_mutex_lock(&g->lock);
	e = find_key(g, key, n_key);
	if (e)
		count(e, clock());
	pthread_mutex_unlock(&g->lock);
}

const struct gone_name *gone_names_next_asked(
	const struct gone_names *g, const struct gone_name *last, nsec_t now)
{
	const struct entry *e = last ? ((const struct entry *)last)->hh.next : g->entries;

	while (e && !is_asked(e, now))
		e = e->hh.next;
	return e ? &e->gone : NULL;
}

void gone_names_save(const struct gone_names *g, FILE *f)
{
	for (const struct entry *e = g->entries; e; e = e->hh.next)
		fprintf(f, "%" PRIu64 " %s\n", e->gone.since, e->gone.name);
}

struct gone_name gone_names_read_line(char **text)
{
	for (char *line, *end; (line = strsep(text, "\n"));) {
		uint64_t since = strtoull(line, &end, 10);

		if (*end != ' ' || since > UINT64_MAX / 2)
			continue;
		end++;
		end[strcspn(end, " ")] = '\0'; /* A later release may add words. */
		if (*end && !end[strspn(end, "abcdefghijklmnopqrstuvwxyz0123456789-._")])
			return (struct gone_name){end, since};
	}
	return (struct gone_name){0};
}

void gone_names_load(struct gone_names *g, char *text)
{
	for (struct gone_name line; (line = gone_names_read_line(&text)).name;)
		if (line.since)
			gone_names_add(g, line.name, line.since, 0);
		else
			(void)gone_names_remove(g, line.name);
}
