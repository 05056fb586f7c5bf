/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/facts/documents.h"

#include <errno.h>
#include <sodium.h>

#include "agent/base/array.h"
#include "agent/base/checksum.h"

struct bucket {
	size_t n;
	struct document **list; /* sorted */
	uint64_t *nodes;        /* of each: a search need not touch the documents of other nodes */
	bool digested;
	uint8_t digest[DOCUMENT_DIGEST];
};

struct documents {
	struct bucket buckets[DOCUMENTS_BUCKETS];
	size_t n_documents, n_bytes;
	bool rooted;
	uint8_t root[DOCUMENT_DIGEST];
};

/* ---- one document ---- */

bool document_is_key(const char *key, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (key[i] <= ' ' || key[i] > '~')
			return false;
	return n >= 1 && n <= DOCUMENT_KEY_MAX;
}

bool document_is_version(uint64_t incarnation, uint64_t counter)
{
	return incarnation < UINT64_MAX && counter <= DOCUMENT_COUNTER_MAX;
}

static void cut_digest(crypto_generichash_state *state, uint8_t ret[static DOCUMENT_DIGEST])
{
	uint8_t whole[crypto_generichash_BYTES];

	crypto_generichash_final(state, whole, sizeof(whole));
	memcpy(ret, whole, DOCUMENT_DIGEST);
}

void document_digest(const uint8_t *bytes, size_t n, uint8_t ret[static DOCUMENT_DIGEST])
{
	crypto_generichash_state state;

	memset(ret, 0, DOCUMENT_DIGEST);
	if (n == 0)
		return;
	crypto_generichash_init(&state, NULL, 0, crypto_generichash_BYTES);
	crypto_generichash_update(&state, bytes, n);
	cut_digest(&state, ret);
}

struct document *document_new(const struct document_head *head, size_t n)
{
	struct document *d = xcalloc(1, sizeof(*d) + n);

	d->head = *head;
	d->n = (uint16_t)n;
	return d;
}

const struct document *document_share(const struct document *d)
{
	atomic_fetch_add(&((struct document *)d)->n_shares, 1);
	return d;
}

void document_free(const struct document *d)
{
	struct document *held = (struct document *)d;

	if (held && atomic_fetch_sub(&held->n_shares, 1) == 0)
		free(held);
}

int document_cmp(const struct document_head *a, const struct document_head *b)
{
	int r = COMPARE(a->node, b->node);

	return r ? r : strcmp(a->key, b->key);
}

int document_cmp_version(const struct document_head *a, const struct document_head *b)
{
	int r = COMPARE(a->incarnation, b->incarnation);

	if (r == 0)
		r = COMPARE(a->counter, b->counter);
	return r ? r : memcmp(a->digest, b->digest, DOCUMENT_DIGEST);
}

/* ---- the set ---- */

struct documents *documents_new(void)
{
	return xcalloc(1, sizeof(struct documents));
}

struct documents *documents_free(struct documents *s)
{
	if (!s)
		return NULL;
	for (size_t i = 0; i < DOCUMENTS_BUCKETS; i++) {
		for (size_t k = 0; k < s->buckets[i].n; k++)
			document_free(s->buckets[i].list[k]);
		free(s->buckets[i].list);
		free(s->buckets[i].nodes);
	}
	free(s);
	return NULL;
}

size_t documents_count(const struct documents *s)
{
	return s->n_documents;
}

size_t documents_bytes(const struct documents *s)
{
	return s->n_bytes;
}

unsigned int documents_bucket_of(const struct document_head *head)
{
	uint64_t h = head->node;

	if (head->node == DOCUMENT_OF_CLUSTER)
		h = checksum_add(h, head->key, strlen(head->key));
	h *= UINT64_C(0x9e3779b97f4a7c15);
	return (unsigned int)(h >> 56) % DOCUMENTS_BUCKETS;
}

static int cmp_node(const void *a, const void *b)
{
	return COMPARE(*(const uint64_t *)a, *(const uint64_t *)b);
}

/* Where a document is, or would be. */
static size_t find(const struct bucket *b, const struct document_head *head, bool *ret_found)
{
	size_t at = array_lower_bound(b->nodes, b->n, sizeof(*b->nodes), &head->node, cmp_node);
	int order = -1;

	while (at < b->n && b->nodes[at] == head->node &&
		(order = strcmp(b->list[at]->head.key, head->key)) < 0)
		at++;
	*ret_found = order == 0;
	return at;
}

const struct document *documents_find(const struct documents *s, uint64_t node, const char *key)
{
	struct document_head head = {.node = node};
	const struct bucket *b;
	size_t n = strlen(key), at;
	bool found;

	if (!document_is_key(key, n))
		return NULL;
	memcpy(head.key, key, n);
	b = &s->buckets[documents_bucket_of(&head)];
	at = find(b, &head, &found);
	return found ? b->list[at] : NULL;
}

static size_t count_of_node(const struct bucket *b, uint64_t node)
{
	size_t n = 0;

	for (size_t i = 0; i < b->n; i++)
		n += b->nodes[i] == node;
	return n;
}

static bool has_room(
	const struct documents *s, const struct bucket *b, const struct document *d, bool replaces)
{
	if (s->n_bytes + d->n > DOCUMENTS_BYTES_MAX)
		return false;
	return replaces || (s->n_documents < DOCUMENTS_MAX &&
				   (d->head.node == DOCUMENT_OF_CLUSTER ||
					   count_of_node(b, d->head.node) < DOCUMENTS_OF_NODE_MAX));
}

static void changed(struct documents *s, struct bucket *b)
{
	b->digested = false;
	s->rooted = false;
}

static void insert(struct documents *s, struct bucket *b, size_t at, struct document *d)
{
	size_t n = b->n;

	*ARRAY_INSERT(b->nodes, n, at) = d->head.node;
	*ARRAY_INSERT(b->list, b->n, at) = d;
	s->n_documents++;
	s->n_bytes += d->n;
	changed(s, b);
}

static struct document *removed(struct documents *s, struct bucket *b, size_t at)
{
	struct document *d = b->list[at];
	size_t n = b->n;

	ARRAY_REMOVE(b->nodes, n, at);
	ARRAY_REMOVE(b->list, b->n, at);
	s->n_documents--;
	s->n_bytes -= d->n;
	changed(s, b);
	return d;
}

int documents_put(struct documents *s, struct document *d)
{
	struct bucket *b = &s->buckets[documents_bucket_of(&d->head)];
	bool found;
	size_t at = find(b, &d->head, &found);
	int r = 0;

	if (found && document_cmp_version(&d->head, &b->list[at]->head) <= 0)
		r = -ESTALE;
	else if (!has_room(s, b, d, found))
		r = -ENOSPC;
	if (r < 0) {
		document_free(d);
		return r;
	}
	if (found)
		document_free(removed(s, b, at));
	insert(s, b, at, d);
	return 0;
}

struct document *documents_take(struct documents *s, uint64_t node)
{
	struct document_head head = {.node = node};
	struct bucket *b = &s->buckets[documents_bucket_of(&head)];
	bool found;
	size_t at = find(b, &head, &found); /* before its first key */

	return at < b->n && b->list[at]->head.node == node ? removed(s, b, at) : NULL;
}

/* ---- digests ---- */

const struct document *const *documents_bucket(
	const struct documents *s, unsigned int bucket, size_t *ret_n)
{
	*ret_n = s->buckets[bucket].n;
	return (const struct document *const *)s->buckets[bucket].list;
}

static void digest_bucket(struct bucket *b)
{
	crypto_generichash_state state;

	crypto_generichash_init(&state, NULL, 0, crypto_generichash_BYTES);
	for (size_t i = 0; i < b->n; i++) {
		const struct document_head *h = &b->list[i]->head;
		uint8_t numbers[24];

		for (unsigned int k = 0; k < 8; k++) {
			numbers[k] = (uint8_t)(h->node >> 8 * k);
			numbers[8 + k] = (uint8_t)(h->incarnation >> 8 * k);
			numbers[16 + k] = (uint8_t)(h->counter >> 8 * k);
		}
		crypto_generichash_update(&state, numbers, sizeof(numbers));
		crypto_generichash_update(&state, h->digest, DOCUMENT_DIGEST);
		crypto_generichash_update(&state, (const uint8_t *)h->key, strlen(h->key) + 1);
	}
	cut_digest(&state, b->digest);
	b->digested = true;
}

const uint8_t *documents_bucket_digest(struct documents *s, unsigned int bucket)
{
	static const uint8_t empty[DOCUMENT_DIGEST];
	struct bucket *b = &s->buckets[bucket];

	if (b->n == 0)
		return empty;
	if (!b->digested)
		digest_bucket(b);
	return b->digest;
}

void documents_root_of(const uint8_t *digests, uint8_t ret[static DOCUMENT_DIGEST])
{
	document_digest(digests, (size_t)DOCUMENTS_BUCKETS * DOCUMENT_DIGEST, ret);
}

const uint8_t *documents_root(struct documents *s)
{
	uint8_t digests[DOCUMENTS_BUCKETS * DOCUMENT_DIGEST];

	if (s->rooted)
		return s->root;
	for (unsigned int i = 0; i < DOCUMENTS_BUCKETS; i++)
		memcpy(digests + (size_t)i * DOCUMENT_DIGEST, documents_bucket_digest(s, i),
			DOCUMENT_DIGEST);
	documents_root_of(digests, s->root);
	s->rooted = true;
	return s->root;
}
