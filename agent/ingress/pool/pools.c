/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/pools.h"

#include <errno.h>
#include <sodium.h>

#include "agent/base/array.h"
#include "agent/ingress/pool/packed.h"

#define PREFIX "pool/"
/* Names are longer than keys may be, so that a digest of the name is the key. */
#define DIGEST_BYTES 13

static void key_of(const char *name, char ret[static DOCUMENT_KEY_MAX + 1])
{
	uint8_t digest[crypto_generichash_BYTES];

	crypto_generichash(digest, sizeof(digest), (const uint8_t *)name, strlen(name), NULL, 0);
	strcpy(ret, PREFIX);
	sodium_bin2hex(ret + strlen(PREFIX), 2 * DIGEST_BYTES + 1, digest, DIGEST_BYTES);
}

struct addresses {
	size_t n;
	struct ip_addr *list;
};

static void note_addresses(void *userdata, const struct pool *p, uint64_t version)
{
	struct addresses *all = userdata;

	if (p->address.family)
		*ARRAY_ADD(all->list, all->n) = p->address;
	if (p->address6.family)
		*ARRAY_ADD(all->list, all->n) = p->address6;
}

struct ip_addr *pools_addresses(const struct facts *f, size_t *ret_n)
{
	struct addresses all = {0};

	pools_each(f, note_addresses, &all);
	*ret_n = all.n;
	return all.list;
}

bool pools_is_key(const char *key)
{
	return strcmp(key, POOLS_REPORT) == 0 || strncmp(key, PREFIX, strlen(PREFIX)) == 0;
}

int pools_write(struct facts *f, const char *name, uint64_t replaces, const char *document)
{
	char key[DOCUMENT_KEY_MAX + 1];
	size_t n = 0;
	AUTO_FREE char *error = NULL;
	AUTO_FREE uint8_t *bytes = document ? packed_write(document, &n, &error) : NULL;

	key_of(name, key);
	return error ? -EMSGSIZE : facts_write(f, key, replaces, bytes, n);
}

char *pools_read(const struct facts *f, const char *name, uint64_t *ret_version)
{
	char key[DOCUMENT_KEY_MAX + 1];
	const uint8_t *bytes;
	size_t n;

	key_of(name, key);
	*ret_version = facts_version(f, key);
	bytes = facts_get(f, DOCUMENT_OF_CLUSTER, key, &n);
	return bytes ? packed_read(bytes, n) : NULL;
}

struct walk {
	void (*pool)(void *userdata, const struct pool *pool, uint64_t version);
	void (*take)(void *userdata, struct pool *pool, uint64_t version);
	void *userdata;
};

/* One that a later vipd has written may be none here. */
static void take_pool(void *userdata, const struct document *d)
{
	const struct walk *w = userdata;
	AUTO_FREE char *text = NULL, *error = NULL;
	struct pool *p;

	if (d->head.node != DOCUMENT_OF_CLUSTER || !d->n ||
		strncmp(d->head.key, PREFIX, strlen(PREFIX)) != 0)
		return;
	text = packed_read(d->bytes, d->n);
	p = text ? pool_parse(text, strlen(text), &error) : NULL;
	if (p && w->take)
		w->take(w->userdata, STEAL(p), d->head.counter);
	else if (p)
		w->pool(w->userdata, p, d->head.counter);
	pool_free(p);
}

void pools_each(const struct facts *f,
	void (*each)(void *userdata, const struct pool *pool, uint64_t version), void *userdata)
{
	struct walk w = {.pool = each, .userdata = userdata};

	facts_each(f, take_pool, &w);
}

void pools_take_each(const struct facts *f,
	void (*take)(void *userdata, struct pool *pool, uint64_t version), void *userdata)
{
	struct walk w = {.take = take, .userdata = userdata};

	facts_each(f, take_pool, &w);
}

static void take_report(void *userdata, const struct document *d)
{
	struct reports *r = userdata;
	AUTO_FREE char *text = NULL;
	json_object *json;

	if (d->head.node == DOCUMENT_OF_CLUSTER || !d->n || strcmp(d->head.key, POOLS_REPORT) != 0)
		return;
	text = xstrndup((const char *)d->bytes, d->n);
	json = json_tokener_parse(text);
	if (!json_object_is_type(json, json_type_object)) {
		json_object_put(json);
		return;
	}
	*ARRAY_ADD(r->list, r->n) = report_read(d->head.node, json);
	r->list[r->n - 1].incarnation = d->head.incarnation;
}

struct reports pools_reports(const struct facts *f)
{
	struct reports r = {0};

	facts_each(f, take_report, &r);
	return r;
}

void reports_done(struct reports *r)
{
	for (size_t i = 0; i < r->n; i++)
		report_done(&r->list[i]);
	free(r->list);
}
