/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/acme/sharing.h"

#include <sodium.h>
#include <stdio.h>

#include "agent/base/array.h"
#include "agent/base/items.h"
#include "agent/base/log.h"

#define DOCUMENT "certificates"
#define DOCUMENT_DUE "certificates-due"
#define DOCUMENT_MISSING "certificates-missing"

/* A change of a document travels in one message if it has less than 32 kB. */
#define GIVES_BYTES_MAX 20000
#define KEY_STRLEN 45 /* 32 bytes as base64 */

#define BASE64 sodium_base64_VARIANT_ORIGINAL

/* Another node that runs one of the pools, for the time of a step. */
struct mate {
	uint64_t node;
	json_object *says; /* Its document. A node without one takes no part. */
	const char *due, *missing;
	size_t n_due, n_missing; /* The lengths of these two, in bytes. */
};

struct sharing {
	const struct cluster *cluster;
	struct facts *facts;
	struct inventory *inventory;
	uint8_t public[crypto_box_PUBLICKEYBYTES], secret[crypto_box_SECRETKEYBYTES];
	char public_text[KEY_STRLEN];
	size_t n_mates;
	struct mate *mates;
	json_object *gives;
};

struct sharing *sharing_new(
	const struct cluster *cluster, struct facts *facts, struct inventory *inventory)
{
	struct sharing *sh = xcalloc(1, sizeof(*sh));

	*sh = (struct sharing){cluster, facts, inventory, .gives = json_object_new_object()};
	crypto_box_keypair(sh->public, sh->secret);
	sodium_bin2base64(
		sh->public_text, sizeof(sh->public_text), sh->public, sizeof(sh->public), BASE64);
	return sh;
}

struct sharing *sharing_free(struct sharing *sh)
{
	if (!sh)
		return NULL;
	json_object_put(sh->gives);
	sodium_memzero(sh->secret, sizeof(sh->secret));
	free(sh);
	return NULL;
}

bool sharing_is_document(const char *key)
{
	return str_starts_with(key, DOCUMENT);
}

/* ---- what other nodes say ---- */

static json_object *get(json_object *o, const char *key, json_type type)
{
	json_object *value = NULL;

	(void)json_object_object_get_ex(o, key, &value);
	return json_object_is_type(value, type) ? value : NULL;
}

static struct mate *find_mate(const struct sharing *sh, uint64_t node)
{
	for (size_t i = 0; i < sh->n_mates; i++)
		if (sh->mates[i].node == node)
			return &sh->mates[i];
	return NULL;
}

static void add_mate(struct sharing *sh, uint64_t node)
{
	size_t n;
	const char *bytes = (const char *)facts_get(sh->facts, node, DOCUMENT, &n);
	AUTO_FREE char *text = bytes ? xstrndup(bytes, n) : NULL;
	json_object *says = text ? json_tokener_parse(text) : NULL;
	struct mate *m;

	if (node == cluster_id(sh->cluster) || find_mate(sh, node)) {
		json_object_put(says);
		return;
	}
	m = ARRAY_ADD(sh->mates, sh->n_mates);
	*m = (struct mate){.node = node, .says = says};
	m->due = (const char *)facts_get(sh->facts, node, DOCUMENT_DUE, &m->n_due);
	m->missing = (const char *)facts_get(sh->facts, node, DOCUMENT_MISSING, &m->n_missing);
}

void sharing_begin(struct sharing *sh, const struct acme_pool *pools, size_t n)
{
	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < pools[i].n_nodes; k++)
			add_mate(sh, pools[i].nodes[k]);
}

static void forget_mates(struct sharing *sh)
{
	for (size_t i = 0; i < sh->n_mates; i++)
		json_object_put(sh->mates[i].says);
	free(sh->mates);
	sh->mates = NULL;
	sh->n_mates = 0;
}

static int compare_digest(const void *a, const void *b)
{
	return memcmp(a, b, DUE_LEN);
}

static bool has_digest(const char *digests, size_t n_bytes, const struct site *s)
{
	return digests &&
	       bsearch(s->due_digest, digests, n_bytes / DUE_LEN, DUE_LEN, compare_digest);
}

/* Whether it needs a certificate for this site. */
static bool lacks(const struct mate *m, const struct site *s)
{
	return has_digest(m->due, m->n_due, s);
}

/* Whether its certificates are as good as those of this node. */
static bool is_partner(const struct sharing *sh, const struct mate *m)
{
	return strcmp(text_at(m->says, "authority"), sh->inventory->authority) == 0;
}

/* ---- taking and giving ---- */

/* What somebody has sealed to this node; NULL: it is something else. Caller frees. */
static char *open_sealed(const struct sharing *sh, const char *sealed)
{
	size_t n_max = strlen(sealed), n = 0;
	AUTO_FREE uint8_t *bytes = xcalloc(n_max + 1, 1);
	AUTO_FREE char *text = xcalloc(n_max + 1, 1);

	if (sodium_base642bin(bytes, n_max, sealed, n_max, NULL, &n, NULL, BASE64) < 0 ||
		n < crypto_box_SEALBYTES ||
		crypto_box_seal_open((uint8_t *)text, bytes, n, sh->public, sh->secret) < 0)
		return NULL;
	return STEAL(text);
}

static bool take_gift(struct sharing *sh, const struct mate *m, const char *host, json_object *gift)
{
	struct site *s = inventory_find(sh->inventory, host);
	AUTO_FREE char *key = NULL, *text = NULL;
	uint32_t renewal = (uint32_t)json_object_get_int64(get(gift, "renewal", json_type_int));
	struct validity v;

	if (!s || !inventory_is_due(sh->inventory, s) || !is_partner(sh, m))
		return false;
	if (s->validity.until && renewal < s->requested)
		return false;
	key = open_sealed(sh, text_at(get(gift, "keys", json_type_object), sh->public_text));
	text = key ? certificate_join(key, text_at(gift, "chain")) : NULL;
	if (text && !certificate_read(text, host, &v) &&
		(v.until > s->validity.until || inventory_is_outdated(sh->inventory, s)) &&
		(site_is_missing(s) ? v.until : validity_due(&v)) > inventory_now()) {
		log_info("ingress: another node gave a new certificate for %s", host);
		inventory_put(sh->inventory, s, &v, renewal, STEAL(text));
		return true;
	}
	return false;
}

bool sharing_take(struct sharing *sh)
{
	bool any = false;

	for (size_t i = 0; i < sh->n_mates; i++) {
		json_object *gives = get(sh->mates[i].says, "gives", json_type_object);

		if (!gives)
			continue;
		json_object_object_foreach(gives, host, gift)
		{
			any |= take_gift(sh, &sh->mates[i], host, gift);
		}
	}
	return any;
}

/* The first node of the pool that has it gives it. */
static bool is_giver(const struct sharing *sh, const struct site *s)
{
	for (size_t i = 0; i < s->pool->n_nodes; i++) {
		const struct mate *m = find_mate(sh, s->pool->nodes[i]);

		if (!m)
			return true; /* this node */
		if (is_partner(sh, m) && !lacks(m, s))
			return false;
	}
	return false;
}

/* The private key for the node with this public key, which the gift may have from an earlier step. */
static void add_key(json_object *gift, const char *public_text, const char *key)
{
	json_object *keys = get(gift, "keys", json_type_object);
	uint8_t public[crypto_box_PUBLICKEYBYTES];
	size_t n_key = strlen(key), n_sealed = n_key + crypto_box_SEALBYTES, n;
	size_t n_text = sodium_base64_encoded_len(n_sealed, BASE64);
	AUTO_FREE uint8_t *sealed = xcalloc(n_sealed, 1);
	AUTO_FREE char *text = xcalloc(n_text, 1);

	if (get(keys, public_text, json_type_string) ||
		sodium_base642bin(public, sizeof(public), public_text, strlen(public_text), NULL,
			&n, NULL, BASE64) < 0 ||
		n != sizeof(public) ||
		crypto_box_seal(sealed, (const uint8_t *)key, n_key, public) < 0)
		return;
	sodium_bin2base64(text, n_text, sealed, n_sealed, BASE64);
	json_object_object_add(keys, public_text, json_object_new_string(text));
}

/* Whether this node has to give it to that one, which may want the same host for another pool. */
static bool owes(const struct sharing *sh, const struct site *s, const struct mate *m)
{
	if (!is_partner(sh, m) || !lacks(m, s))
		return false;
	if (inventory_is_due(sh->inventory,
		    s)) /* for all nodes then, so is_giver() cannot tell who has it */
		return !site_is_missing(s) && !inventory_is_outdated(sh->inventory, s) &&
		       has_digest(m->missing, m->n_missing, s);
	for (size_t i = 0; i < s->pool->n_nodes; i++)
		if (s->pool->nodes[i] == m->node)
			return is_giver(sh, s);
	return true;
}

static void add_keys(
	const struct sharing *sh, const struct site *s, json_object *gift, const char *key)
{
	for (size_t i = 0; i < sh->n_mates; i++)
		if (owes(sh, s, &sh->mates[i]))
			add_key(gift, text_at(sh->mates[i].says, "key"), key);
}

static bool is_owed(const struct sharing *sh, const struct site *s)
{
	for (size_t i = 0; i < sh->n_mates; i++)
		if (owes(sh, s, &sh->mates[i]))
			return true;
	return false;
}

/* What the nodes that lack this certificate get; NULL: HAProxy's folder does not have it. */
static json_object *make_gift(const struct sharing *sh, const struct site *s)
{
	AUTO_FREE char *path = inventory_path(sh->inventory, s);
	AUTO_FREE char *key = s->unwritten ? xstrdup(s->unwritten) : file_content(path);
	char *chain = key ? strstr(key, "-----BEGIN CERTIFICATE") : NULL;
	json_object *gift = json_object_get(get(sh->gives, s->host, json_type_object));

	if (!chain || strcmp(text_at(gift, "chain"), chain) != 0) {
		json_object_put(gift);
		gift = NULL;
	}
	if (chain && !gift) {
		gift = json_object_new_object();
		json_object_object_add(gift, "chain", json_object_new_string(chain));
		json_object_object_add(gift, "renewal", json_object_new_int64(s->origin.renewal));
		json_object_object_add(gift, "keys", json_object_new_object());
	}
	if (chain) {
		*chain = '\0';
		add_keys(sh, s, gift, key);
	}
	return gift;
}

void sharing_give(struct sharing *sh)
{
	json_object *gives = json_object_new_object();
	size_t n_due = 0, n_bytes = 0;

	for (size_t i = 0; i < sh->n_mates; i++)
		n_due += sh->mates[i].n_due;
	for (size_t i = 0; n_due && i < sh->inventory->n && n_bytes < GIVES_BYTES_MAX; i++) {
		struct site *s = &sh->inventory->sites[i];
		json_object *gift;

		if (!s->pool || !is_owed(sh, s) || !(gift = make_gift(sh, s)))
			continue;
		n_bytes += strlen(json_object_to_json_string(gift));
		json_object_object_add(gives, s->host, gift);
	}
	json_object_put(sh->gives);
	sh->gives = gives;
}

/* ---- who orders, and who answers the authority ---- */

bool sharing_is_mine(const struct sharing *sh, const struct site *s)
{
	bool after_self = false;

	for (size_t i = 0; i < s->pool->n_nodes; i++) {
		const struct mate *m = find_mate(sh, s->pool->nodes[i]);

		if (!m)
			after_self = true;
		else if (is_partner(sh, m) && (!after_self || !lacks(m, s)))
			return false;
	}
	return true;
}

/* Another node may say anything. */
static bool is_thumbprint(const char *text)
{
	static const char letters[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

	return *text && strlen(text) < 64 && strspn(text, letters) == strlen(text);
}

char *sharing_challenges(const struct sharing *sh, struct ordering own)
{
	char *text;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	if (own.host)
		fprintf(out, "%s %s\n", own.host, own.thumbprint);
	for (size_t i = 0; i < sh->n_mates; i++) {
		const char *host = text_at(sh->mates[i].says, "orders");
		const char *thumbprint = text_at(sh->mates[i].says, "thumbprint");

		if (inventory_find(sh->inventory, host) && is_thumbprint(thumbprint) &&
			(!own.host || strcmp(host, own.host) != 0))
			fprintf(out, "%s %s\n", host, thumbprint);
	}
	fclose(out);
	return text;
}

bool sharing_is_answered(const struct sharing *sh, struct ordering own)
{
	const struct site *s = inventory_find(sh->inventory, own.host);
	AUTO_FREE char *line = xasprintf("%s %s\n", own.host, own.thumbprint);

	if (!strstr(own.answers, line))
		return false;
	for (size_t i = 0; s && s->pool && i < s->pool->n_nodes; i++) {
		const struct mate *m = find_mate(sh, s->pool->nodes[i]);

		if (m && m->says && !strstr(text_at(m->says, "answers"), line))
			return false;
	}
	return true;
}

/* ---- what this node says ---- */

static bool is_missing(const struct inventory *inv, const struct site *s)
{
	return site_is_missing(s);
}

static void tell_digests(struct sharing *sh, const char *key,
	bool (*is_meant)(const struct inventory *inv, const struct site *s))
{
	char (*digests)[DUE_LEN] = xcalloc(sh->inventory->n + 1, DUE_LEN);
	size_t n = 0;

	for (size_t i = 0; i < sh->inventory->n; i++)
		if (is_meant(sh->inventory, &sh->inventory->sites[i]))
			memcpy(digests[n++], sh->inventory->sites[i].due_digest, DUE_LEN);
	qsort(digests, n, DUE_LEN, compare_digest);
	(void)facts_set(sh->facts, key, (const uint8_t *)digests, n * DUE_LEN);
	free(digests);
}

static void add_text(json_object *o, const char *key, const char *text)
{
	if (text && *text)
		json_object_object_add(o, key, json_object_new_string(text));
}

void sharing_end(struct sharing *sh, struct ordering own)
{
	json_object *o = json_object_new_object();
	const char *text;

	forget_mates(sh);
	tell_digests(sh, DOCUMENT_DUE, inventory_is_due);
	tell_digests(sh, DOCUMENT_MISSING, is_missing);
	add_text(o, "key", sh->public_text);
	add_text(o, "authority", sh->inventory->authority);
	add_text(o, "thumbprint", own.thumbprint);
	add_text(o, "orders", own.host);
	add_text(o, "answers", own.answers);
	json_object_object_add(o, "gives", json_object_get(sh->gives));
	text = json_object_to_json_string_ext(o, JSON_C_TO_STRING_PLAIN);
	(void)facts_set(sh->facts, DOCUMENT, (const uint8_t *)text, strlen(text));
	json_object_put(o);
}
