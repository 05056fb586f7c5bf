/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A site is a host and its certificate. When something has changed, step() looks at all sites. It takes certificates that others give,
 * gives away what others lack, and orders what nobody has.
 *
 * A certificate is due after two thirds of its time, or when it is outdated: it is of another authority than this node's, or older
 * than a request to renew it. Nodes with different authorities give each other nothing, so the setting can change node by node.
 *
 * Beside that of renewals.h, each node has three documents (facts.h). "certificates-due" is the sorted digests of all hosts for which it needs a certificate.
 * "certificates-missing" has those of them for which it has no valid one at all, so that it also takes one that is due.
 * "certificates" is a JSON object:
 *
 *	{"key": "...",					public key, to which private keys are sealed
 *	 "authority": "5f3a09c1",			see certificate_authority()
 *	 "thumbprint": "...", "orders": "example.com",	what it orders now, by which account
 *	 "answers": "example.com THUMBPRINT\n",		what its HAProxy answers to an authority
 *	 "gives": {"example.com": {"chain": "PEM", "renewal": 0, "keys": {"KEY OF A NODE": "sealed PEM"}}}}
 *
 * The order begins when all nodes of the pool answer. Then it does not matter which of them the authority asks.
 */
#include "agent/base/items.h"
#include "agent/ingress/acme/acme.h"

#include <dirent.h>
#include <errno.h>
#include <libgen.h>
#include <json-c/json.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <sys/stat.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/state_file.h"
#include "agent/ingress/acme/certificate.h"
#include "agent/ingress/acme/retry_after.h"
#include "agent/ingress/acme/order.h"
#include "agent/ingress/acme/renewals.h"

#define DOCUMENT "certificates"
#define DOCUMENT_DUE "certificates-due"
#define DOCUMENT_MISSING "certificates-missing"

/* Changes that come together are taken together. */
#define GATHER (5 * NSEC_PER_MSEC)
/* A load balancer that does not answer challenges by then may be about to leave. */
#define ANSWER_MAX (15 * NSEC_PER_SEC)
/* After a failure vipd waits 1, 4, 16, 64 and then 256 minutes. Let's Encrypt allows 5 failures an hour for a host, */
#define PAUSE_MIN (60 * NSEC_PER_SEC)
#define PAUSES 4
/* and 300 orders in 3 hours. One owner gets at most half of them. The first try of a renewal does not wait for these limits. */
#define ORDERS_MAX 100
#define OWNER_ORDERS_MAX 50
#define ORDERS_TIME (3600 * NSEC_PER_SEC)
/* So many failures in a row wait for the authority's Retry-After only, if it sends one. Later ones wait for the pause, too. */
#define UNPAUSED_MAX 3
/* The clock can be set, so vipd looks at it every few minutes. */
#define LOOK_S 300
#define LOOK (LOOK_S * NSEC_PER_SEC)
/* Between two tries to write a certificate. */
#define WRITE_PAUSE (5 * NSEC_PER_SEC)
/* A change of a document travels in one message if it has less than 32 kB. */
#define GIVES_BYTES_MAX 20000
/* Digests have 8 characters, and those of all hosts must fit into one document. */
#define DUE_LEN 8
#define HOSTS_MAX 7500
#define OWNER_HOSTS_MAX 2000
/* Of one pool, in the node's report. */
#define ERRORS_MAX 10
#define KEY_STRLEN 45 /* 32 bytes as base64 */

#define BASE64 sodium_base64_VARIANT_ORIGINAL

/* Who has published hosts. Owners take turns, so that the hosts of one cannot make the others wait. */
struct owner {
	char *name;
	unsigned int n_hosts;
	unsigned int n_orders; /* since acme.orders_since */
};

struct site {
	char *host;
	char *owner; /* valid while it has a pool */
	char due_digest[DUE_LEN + 1];
	struct validity validity;     /* 0: it has no certificate */
	struct origin origin;         /* of its certificate */
	uint32_t requested;           /* the last request to renew it; 0: none */
	const struct acme_pool *pool; /* NULL: nobody wants it now */
	unsigned int n_failures;
	char *unwritten; /* the text of its certificate, until that is on the disk */
	nsec_t write_at; /* the next try to write it; 0: none has failed */
	nsec_t retry_at;
	char *error; /* of the last order; NULL: it did not fail */
};

/* Another node that runs one of the pools, for the time of a step. */
struct mate {
	uint64_t node;
	json_object *says; /* its document; NULL: it has none, so it takes no part */
	const char *due, *missing;
	size_t n_due, n_missing; /* bytes */
};

struct acme {
	sd_event *loop;
	const struct config *config;
	struct cluster *cluster;
	struct facts *facts;
	char *certificates; /* their folder */
	char *folder;       /* of the account */
	char *account;      /* the file with its key */
	char authority[AUTHORITY_STRLEN];
	char first_authority[AUTHORITY_STRLEN]; /* of certificates that name none */
	struct retry_afters holds;
	struct state_file *holds_file;
	char *thumbprint;
	uint8_t public[crypto_box_PUBLICKEYBYTES], secret[crypto_box_SECRETKEYBYTES];
	char public_text[KEY_STRLEN];
	size_t n_pools, n_sites, n_owners, n_mates;
	struct acme_pool *pools;
	struct site *sites;   /* sorted by host */
	struct owner *owners; /* sorted by name */
	struct mate *mates;
	json_object *gives;
	json_object *renewals; /* this node's answers to the requests */
	bool unapplied;        /* HAProxy lacks some of the certificates */
	char *challenges, *answers; /* what HAProxy is to answer, and what it does */
	char *order;                /* host; NULL: none */
	nsec_t order_since;
	uint32_t order_renewal;  /* the request that it satisfies */
	struct process *process; /* the ACME client */
	unsigned int n_orders;   /* since then: */
	nsec_t orders_since;
	sd_event_source *timer;
	void (*changed)(void *userdata);
	void *userdata;
};

static int64_t wall(void)
{
	return (int64_t)(wall_us() / 1000000);
}

/* ---- owners ---- */

static int compare_owner(const void *owner, const void *name)
{
	return strcmp(((const struct owner *)owner)->name, name);
}

/* Adds it if it is new. Valid until another one is added. */
static struct owner *get_owner(struct acme *a, const char *name)
{
	size_t at =
		array_lower_bound(a->owners, a->n_owners, sizeof(*a->owners), name, compare_owner);

	if (at == a->n_owners || strcmp(a->owners[at].name, name) != 0)
		*ARRAY_INSERT(a->owners, a->n_owners, at) = (struct owner){.name = xstrdup(name)};
	return &a->owners[at];
}

static void forget_owners(struct acme *a)
{
	while (a->n_owners)
		free(a->owners[--a->n_owners].name);
	free(STEAL(a->owners));
}

/* ---- sites ---- */

static int compare_site(const void *site, const void *host)
{
	return strcmp(((const struct site *)site)->host, host);
}

static struct site *find_site(const struct acme *a, const char *host)
{
	return array_find(a->sites, a->n_sites, sizeof(*a->sites), host, compare_site);
}

static struct site *add_site(struct acme *a, const char *host)
{
	size_t at = array_lower_bound(a->sites, a->n_sites, sizeof(*a->sites), host, compare_site);
	uint8_t digest[crypto_generichash_BYTES_MIN];
	struct site *s;

	if (at < a->n_sites && strcmp(a->sites[at].host, host) == 0)
		return &a->sites[at];
	s = ARRAY_INSERT(a->sites, a->n_sites, at);
	*s = (struct site){.host = xstrdup(host)};
	crypto_generichash(digest, sizeof(digest), (const uint8_t *)host, strlen(host), NULL, 0);
	sodium_bin2base64(s->due_digest, sizeof(s->due_digest), digest, DUE_LEN / 4 * 3, BASE64);
	return s;
}

static void site_clear(struct site *s)
{
	free(s->host);
	free(s->owner);
	free(s->unwritten);
	free(s->error);
}

/* Whether it has no certificate of this node's authority. */
static bool is_first(const struct acme *a, const struct site *s)
{
	const char *of = *s->origin.authority ? s->origin.authority : a->first_authority;

	return !s->validity.until || strcmp(of, a->authority) != 0;
}

/* Whether it has a certificate that must go, however new it is. It stays in use until there is another. */
static bool is_outdated(const struct acme *a, const struct site *s)
{
	return s->validity.until && (is_first(a, s) || s->origin.renewal < s->requested);
}

static bool is_due(const struct acme *a, const struct site *s)
{
	return s->pool && (validity_due(&s->validity) <= wall() || is_outdated(a, s));
}

static bool is_missing(const struct acme *a, const struct site *s)
{
	return s->pool && s->validity.until <= wall();
}

static const struct retry_after *hold_of(const struct acme *a, const struct site *s)
{
	return retry_after_find(&a->holds, s->host, is_first(a, s), wall());
}

/* Why it gets no new certificate; NULL: nothing is wrong. Caller frees. */
static char *error_of(const struct acme *a, const struct site *s)
{
	const struct retry_after *hold = a->holds.n && is_due(a, s) ? hold_of(a, s) : NULL;

	if (hold)
		return retry_after_text(hold);
	return s->error ? xstrdup(s->error) : NULL;
}

static struct origin new_origin(const struct acme *a, uint32_t renewal)
{
	struct origin origin = {.renewal = renewal};

	memcpy(origin.authority, a->authority, sizeof(origin.authority));
	return origin;
}

/* By its form only: to parse thousands of them would hold up the start. */
static bool is_whole_pem(const char *text)
{
	const char *last = ""; /* line that begins or ends a block */

	for (const char *at = text; (at = strstr(at, "\n-")); at++)
		last = at + 1;
	return strncmp(last, "-----END ", strlen("-----END ")) == 0 && strstr(last + 1, "-----") &&
	       strstr(text, "PRIVATE KEY-----") && strstr(text, "CERTIFICATE-----");
}

/* HAProxy does not start with a damaged certificate in its folder, so that one moves to the folder above. */
static bool set_aside_if_damaged(const struct acme *a, const char *name)
{
	AUTO_FREE char *path = xasprintf("%s/%s", a->certificates, name);
	AUTO_FREE char *beside = xasprintf("%s-%s", a->certificates, name);
	AUTO_FREE char *text = file_content(path);
	int r;

	if (!text || is_whole_pem(text))
		return false;
	r = state_set_aside(path, beside);
	if (r < 0)
		log_warning("%s: the file is damaged, and cannot be set aside: %s", path,
			strerror(-r));
	return true;
}

/* Those that HAProxy has. */
static void load_sites(struct acme *a)
{
	AUTO_FREE char *above = xstrdup(a->certificates);
	DIR *dir = opendir(a->certificates);
	struct dirent *e;

	state_find_asides(dirname(above));
	while (dir && (e = readdir(dir))) {
		struct validity v;
		struct origin origin;
		AUTO_FREE char *host = certificate_file_read(e->d_name, &v, &origin);
		struct site *s =
			host && !set_aside_if_damaged(a, e->d_name) ? add_site(a, host) : NULL;

		if (s && v.until > s->validity.until) {
			s->validity = v;
			s->origin = origin;
		}
	}
	if (dir)
		closedir(dir);
}

/* A certificate whose host is gone stays until it has expired, as the host may come back. */
static void remove_expired(struct acme *a)
{
	size_t n = 0;

	for (size_t i = 0; i < a->n_sites; i++) {
		struct site *s = &a->sites[i];

		if (s->pool || s->validity.until > wall()) {
			a->sites[n++] = *s;
			continue;
		}
		if (s->validity.until) {
			AUTO_FREE char *file = certificate_file(s->host, &s->validity, &s->origin);
			AUTO_FREE char *path = xasprintf("%s/%s", a->certificates, file);

			(void)unlink(path);
		}
		site_clear(s);
	}
	a->n_sites = n;
}

void acme_pools_free(struct acme_pool *pools, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		free(pools[i].name);
		free(pools[i].hosts);
		free(pools[i].nodes);
		free(pools[i].left_out);
	}
	free(pools);
}

static bool equal_pools(const struct acme *a, const struct acme_pool *pools, size_t n)
{
	bool equal = a->n_pools == n;

	for (size_t i = 0; i < n && equal; i++)
		equal = strcmp(a->pools[i].name, pools[i].name) == 0 &&
			strcmp(a->pools[i].hosts, pools[i].hosts) == 0 &&
			a->pools[i].n_nodes == pools[i].n_nodes &&
			memcmp(a->pools[i].nodes, pools[i].nodes,
				pools[i].n_nodes * sizeof(uint64_t)) == 0;
	return equal;
}

static void set_owner(struct site *s, const struct owner *owner)
{
	free(s->owner);
	s->owner = xstrdup(owner->name);
}

/* Returns how many of the pool's hosts it has taken: at most `room`. */
static size_t want_hosts(struct acme *a, struct acme_pool *pool, size_t room)
{
	AUTO_FREE char *lines = xstrdup(pool->hosts);
	char *rest = lines, *line;
	size_t n = 0;

	while ((line = strsep(&rest, "\n"))) {
		const char *host = strsep(&line, " ");
		struct owner *owner = get_owner(a, str_or(line, ""));
		struct site *s = find_site(a, host);

		if (s && s->pool && owner->n_orders < get_owner(a, s->owner)->n_orders)
			set_owner(s, owner); /* both have a path of this host */
		if (!certificate_is_host(host) || (s && s->pool))
			continue;
		if (n == room || owner->n_hosts == OWNER_HOSTS_MAX) {
			pool->left_out = pool->left_out ? pool->left_out : xstrdup(host);
			continue;
		}
		s = add_site(a, host);
		s->pool = pool;
		set_owner(s, owner);
		owner->n_hosts++;
		n++;
	}
	return n;
}

void acme_set_pools(struct acme *a, struct acme_pool *pools, size_t n)
{
	size_t room = HOSTS_MAX;

	if (equal_pools(a, pools, n)) {
		acme_pools_free(pools, n);
		return;
	}
	for (size_t i = 0; i < a->n_sites; i++)
		a->sites[i].pool = NULL;
	acme_pools_free(a->pools, a->n_pools);
	a->pools = pools;
	a->n_pools = n;
	for (size_t i = 0; i < a->n_owners; i++)
		a->owners[i].n_hosts = 0;
	for (size_t i = 0; i < n; i++)
		room -= want_hosts(a, &pools[i], room);
	remove_expired(a);
	timer_at(a->timer, now_ns());
}

/* ---- what other nodes say ---- */

static json_object *get(json_object *o, const char *key, json_type type)
{
	json_object *value = NULL;

	(void)json_object_object_get_ex(o, key, &value);
	return json_object_is_type(value, type) ? value : NULL;
}

static struct mate *find_mate(const struct acme *a, uint64_t node)
{
	for (size_t i = 0; i < a->n_mates; i++)
		if (a->mates[i].node == node)
			return &a->mates[i];
	return NULL;
}

static void add_mate(struct acme *a, uint64_t node)
{
	size_t n;
	const char *bytes = (const char *)facts_get(a->facts, node, DOCUMENT, &n);
	AUTO_FREE char *text = bytes ? xstrndup(bytes, n) : NULL;
	json_object *says = text ? json_tokener_parse(text) : NULL;
	struct mate *m;

	if (node == cluster_id(a->cluster) || find_mate(a, node)) {
		json_object_put(says);
		return;
	}
	m = ARRAY_ADD(a->mates, a->n_mates);
	*m = (struct mate){.node = node, .says = says};
	m->due = (const char *)facts_get(a->facts, node, DOCUMENT_DUE, &m->n_due);
	m->missing = (const char *)facts_get(a->facts, node, DOCUMENT_MISSING, &m->n_missing);
}

static void read_mates(struct acme *a)
{
	for (size_t i = 0; i < a->n_pools; i++)
		for (size_t k = 0; k < a->pools[i].n_nodes; k++)
			add_mate(a, a->pools[i].nodes[k]);
}

static void forget_mates(struct acme *a)
{
	for (size_t i = 0; i < a->n_mates; i++)
		json_object_put(a->mates[i].says);
	free(a->mates);
	a->mates = NULL;
	a->n_mates = 0;
}

static int compare_digest(const void *a, const void *b)
{
	return memcmp(a, b, DUE_LEN);
}

static bool has_digest(const char *digests, size_t n_bytes, const struct site *s)
{
	return digests && bsearch(s->due_digest, digests, n_bytes / DUE_LEN, DUE_LEN, compare_digest);
}

/* Whether it needs a certificate for this site. */
static bool lacks(const struct mate *m, const struct site *s)
{
	return has_digest(m->due, m->n_due, s);
}

/* Whether its certificates are as good as those of this node. */
static bool is_partner(const struct acme *a, const struct mate *m)
{
	return strcmp(text_at(m->says, "authority"), a->authority) == 0;
}

/* ---- taking and giving ---- */

/* HAProxy gets it with the next acme_take(). */
static void take(
	struct acme *a, struct site *s, const struct validity *v, uint32_t renewal, char *text)
{
	s->validity = *v;
	s->origin = new_origin(a, renewal);
	s->retry_at = 0;
	free(s->error);
	s->error = NULL;
	free(s->unwritten);
	s->unwritten = text;
	s->write_at = 0;
	a->changed(a->userdata);
}

/* What somebody has sealed to this node; NULL: it is something else. Caller frees. */
static char *open_sealed(const struct acme *a, const char *sealed)
{
	size_t n_max = strlen(sealed), n = 0;
	AUTO_FREE uint8_t *bytes = xcalloc(n_max + 1, 1);
	AUTO_FREE char *text = xcalloc(n_max + 1, 1);

	if (sodium_base642bin(bytes, n_max, sealed, n_max, NULL, &n, NULL, BASE64) < 0 ||
		n < crypto_box_SEALBYTES ||
		crypto_box_seal_open((uint8_t *)text, bytes, n, a->public, a->secret) < 0)
		return NULL;
	return STEAL(text);
}

static void take_gift(struct acme *a, const struct mate *m, const char *host, json_object *gift)
{
	struct site *s = find_site(a, host);
	AUTO_FREE char *key = NULL, *text = NULL;
	uint32_t renewal = (uint32_t)json_object_get_int64(get(gift, "renewal", json_type_int));
	struct validity v;

	if (!s || !is_due(a, s) || !is_partner(a, m))
		return;
	if (s->validity.until && renewal < s->requested)
		return;
	key = open_sealed(a, text_at(get(gift, "keys", json_type_object), a->public_text));
	text = key ? certificate_join(key, text_at(gift, "chain")) : NULL;
	if (text && !certificate_read(text, host, &v) &&
		(v.until > s->validity.until || is_outdated(a, s)) &&
		(is_missing(a, s) ? v.until : validity_due(&v)) > wall()) {
		log_info("ingress: another node gave a new certificate for %s", host);
		take(a, s, &v, renewal, STEAL(text));
	}
}

static void take_gifts(struct acme *a)
{
	for (size_t i = 0; i < a->n_mates; i++) {
		json_object *gives = get(a->mates[i].says, "gives", json_type_object);

		if (!gives)
			continue;
		json_object_object_foreach(gives, host, gift)
		{
			take_gift(a, &a->mates[i], host, gift);
		}
	}
}

/* The first node of the pool that has it gives it. */
static bool is_giver(const struct acme *a, const struct site *s)
{
	for (size_t i = 0; i < s->pool->n_nodes; i++) {
		const struct mate *m = find_mate(a, s->pool->nodes[i]);

		if (!m)
			return true; /* this node */
		if (is_partner(a, m) && !lacks(m, s))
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
static bool owes(const struct acme *a, const struct site *s, const struct mate *m)
{
	if (!is_partner(a, m) || !lacks(m, s))
		return false;
	if (is_due(a, s)) /* for all nodes then, so is_giver() cannot tell who has it */
		return !is_missing(a, s) && !is_outdated(a, s) && has_digest(m->missing, m->n_missing, s);
	for (size_t i = 0; i < s->pool->n_nodes; i++)
		if (s->pool->nodes[i] == m->node)
			return is_giver(a, s);
	return true;
}

static void add_keys(const struct acme *a, const struct site *s, json_object *gift, const char *key)
{
	for (size_t i = 0; i < a->n_mates; i++)
		if (owes(a, s, &a->mates[i]))
			add_key(gift, text_at(a->mates[i].says, "key"), key);
}

static bool is_owed(const struct acme *a, const struct site *s)
{
	for (size_t i = 0; i < a->n_mates; i++)
		if (owes(a, s, &a->mates[i]))
			return true;
	return false;
}

/* What the nodes that lack this certificate get; NULL: HAProxy's folder does not have it. */
static json_object *make_gift(const struct acme *a, const struct site *s)
{
	AUTO_FREE char *file = certificate_file(s->host, &s->validity, &s->origin);
	AUTO_FREE char *path = xasprintf("%s/%s", a->certificates, file);
	AUTO_FREE char *key = s->unwritten ? xstrdup(s->unwritten) : file_content(path);
	char *chain = key ? strstr(key, "-----BEGIN CERTIFICATE") : NULL;
	json_object *gift = json_object_get(get(a->gives, s->host, json_type_object));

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
		add_keys(a, s, gift, key);
	}
	return gift;
}

static void give(struct acme *a)
{
	json_object *gives = json_object_new_object();
	size_t n_due = 0, n_bytes = 0;

	for (size_t i = 0; i < a->n_mates; i++)
		n_due += a->mates[i].n_due;
	for (size_t i = 0; n_due && i < a->n_sites && n_bytes < GIVES_BYTES_MAX; i++) {
		struct site *s = &a->sites[i];
		json_object *gift;

		if (!s->pool || !is_owed(a, s) || !(gift = make_gift(a, s)))
			continue;
		n_bytes += strlen(json_object_to_json_string(gift));
		json_object_object_add(gives, s->host, gift);
	}
	json_object_put(a->gives);
	a->gives = gives;
}

/* ---- orders ---- */

/* Notes that the current order has failed, and frees `error`. A later request to renew does not inherit the failure: it
 * gets an order of its own at once. */
static void fail(struct acme *a, const char *host, char *error)
{
	struct site *s = find_site(a, host);

	if (!s) {
		free(error);
		return;
	}
	if (!s->error || strcmp(s->error, error) != 0)
		log_warning("ingress: no new certificate for %s: %s", host, error);
	if (a->order_renewal < s->requested) {
		free(error);
		return;
	}
	free(s->error);
	s->error = error;
	s->retry_at =
		now_ns() + (PAUSE_MIN << 2 * (s->n_failures < PAUSES ? s->n_failures : PAUSES));
	s->n_failures++;
	a->changed(a->userdata);
}

/* The authority has said when to come back. A second more, as the clock counts whole ones. */
static void hold_back(struct acme *a, const struct order_result *result)
{
	struct site *s = find_site(a, a->order);
	int64_t seconds = (result->wait < RETRY_AFTER_MAX ? result->wait : RETRY_AFTER_MAX) + 1;

	retry_after_add(&a->holds, result->scope, result->error, seconds, wall());
	if (*result->scope == '.') /* which does not hold for renewals */
		retry_after_add(&a->holds, a->order, result->error, seconds, wall());
	state_file_save(a->holds_file, retry_after_format(&a->holds, a->authority));
	if (s && s->n_failures <= UNPAUSED_MAX)
		s->retry_at = 0;
}

static void take_order(struct acme *a, struct order_result *result)
{
	struct site *s = find_site(a, a->order);
	struct validity v;
	const char *error;

	if (!result->text) {
		fail(a, a->order, xstrdup(result->error));
		if (result->wait > 0)
			hold_back(a, result);
		return;
	}
	error = certificate_read(result->text, a->order, &v);
	if (!error && validity_due(&v) <= wall())
		error = "it expires too soon; check the clock of this node";
	if (error) {
		fail(a, a->order, xasprintf("the authority's certificate is of no use: %s", error));
	} else if (s) {
		log_notice("ingress: new certificate for %s", a->order);
		take(a, s, &v, a->order_renewal, STEAL(result->text));
	}
}

static void end_order(struct acme *a)
{
	a->process = process_free(a->process);
	free(a->order);
	a->order = NULL;
	timer_at(a->timer, now_ns());
}

static void on_order(void *userdata, const struct process_result *process)
{
	struct acme *a = userdata;
	struct order_result result = order_read(process);

	take_order(a, &result);
	order_result_done(&result);
	end_order(a);
}

static void start_order(struct acme *a)
{
	int r = order_start(a->loop, a->config, a->account, a->order, on_order, a, &a->process);

	if (r < 0) {
		fail(a, a->order,
			xasprintf("cannot run the ACME client: %s; install python3-acme",
				strerror(-r)));
		end_order(a);
	}
}

/* Whether this node has to order it: it is the first of the pool that uses this authority, and nobody has one to give. */
static bool is_mine(const struct acme *a, const struct site *s)
{
	bool after_self = false;

	for (size_t i = 0; i < s->pool->n_nodes; i++) {
		const struct mate *m = find_mate(a, s->pool->nodes[i]);

		if (!m)
			after_self = true;
		else if (is_partner(a, m) && (!after_self || !lacks(m, s)))
			return false;
	}
	return true;
}

/* The site whose owner has had the fewest orders; NULL: nothing can be ordered now. */
static const struct site *next_site(struct acme *a)
{
	const struct site *best = NULL;
	unsigned int fewest = UINT_MAX;

	for (size_t i = 0; i < a->n_sites; i++) {
		const struct site *s = &a->sites[i];
		unsigned int n;

		if (!is_due(a, s) || s->retry_at > now_ns() || !is_mine(a, s) || hold_of(a, s))
			continue;
		n = get_owner(a, s->owner)->n_orders;
		if ((is_first(a, s) || s->n_failures) &&
			(n >= OWNER_ORDERS_MAX || a->n_orders >= ORDERS_MAX))
			continue;
		if (n < fewest || (n == fewest && s->n_failures < best->n_failures)) {
			best = s;
			fewest = n;
		}
	}
	return best;
}

static void choose_order(struct acme *a)
{
	const struct site *s;

	if (now_ns() >= a->orders_since + ORDERS_TIME) {
		a->orders_since = now_ns();
		a->n_orders = 0;
		forget_owners(a);
	}
	if (a->order || !(s = next_site(a)))
		return;
	a->order = xstrdup(s->host);
	a->order_since = now_ns();
	a->order_renewal = s->requested;
	a->n_orders++;
	get_owner(a, s->owner)->n_orders++;
}

/* Another node may say anything. */
static bool is_thumbprint(const char *text)
{
	static const char letters[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

	return *text && strlen(text) < 64 && strspn(text, letters) == strlen(text);
}

/* "example.com THUMBPRINT" for what any of the nodes orders now. Caller frees. */
static char *list_challenges(const struct acme *a)
{
	char *text;
	size_t n;
	FILE *out = open_memstream(&text, &n);

	if (a->order)
		fprintf(out, "%s %s\n", a->order, a->thumbprint);
	for (size_t i = 0; i < a->n_mates; i++) {
		const char *host = text_at(a->mates[i].says, "orders");
		const char *thumbprint = text_at(a->mates[i].says, "thumbprint");

		if (find_site(a, host) && is_thumbprint(thumbprint) &&
			(!a->order || strcmp(host, a->order) != 0))
			fprintf(out, "%s %s\n", host, thumbprint);
	}
	fclose(out);
	return text;
}

/* Whether all load balancers answer the authority. */
static bool is_answered(const struct acme *a)
{
	const struct site *s = find_site(a, a->order);
	AUTO_FREE char *line = xasprintf("%s %s\n", a->order, a->thumbprint);

	if (!strstr(a->answers, line))
		return false;
	for (size_t i = 0; s && s->pool && i < s->pool->n_nodes; i++) {
		const struct mate *m = find_mate(a, s->pool->nodes[i]);

		if (m && m->says && !strstr(text_at(m->says, "answers"), line))
			return false;
	}
	return true;
}

/* ---- requests to renew ---- */

/* A new one ends the pause after failures, but no hold. */
static void take_request(void *userdata, const char *host, uint32_t number, size_t rank)
{
	struct acme *a = userdata;
	struct site *s = find_site(a, host);

	if (!s || number <= s->requested)
		return;
	s->requested = number;
	s->retry_at = 0;
	s->n_failures = 0;
	free(STEAL(s->error));
	a->changed(a->userdata);
}

static void answer_request(void *userdata, const char *host, uint32_t number, size_t rank)
{
	struct acme *a = userdata;
	const struct site *s = rank < RENEWALS_ANSWERED ? find_site(a, host) : NULL;
	AUTO_FREE char *error = s ? error_of(a, s) : NULL;

	if (s && s->pool)
		renewals_answer(a->renewals, host, number,
			!is_first(a, s) && !is_outdated(a, s) && !s->unwritten && !a->unapplied, error);
}

static void tell_renewals(struct acme *a)
{
	const char *text = "";

	json_object_put(a->renewals);
	a->renewals = json_object_new_object();
	renewals_each(a->facts, answer_request, a);
	if (json_object_object_length(a->renewals))
		text = json_object_to_json_string_ext(a->renewals, JSON_C_TO_STRING_PLAIN);
	(void)facts_set(a->facts, RENEWALS_ANSWERS, (const uint8_t *)text, strlen(text));
}

json_object *acme_answers(const struct acme *a)
{
	return a->renewals;
}

/* ---- all together ---- */

static void tell_digests(
	struct acme *a, const char *key, bool (*is_meant)(const struct acme *a, const struct site *s))
{
	char(*digests)[DUE_LEN] = xcalloc(a->n_sites + 1, DUE_LEN);
	size_t n = 0;

	for (size_t i = 0; i < a->n_sites; i++)
		if (is_meant(a, &a->sites[i]))
			memcpy(digests[n++], a->sites[i].due_digest, DUE_LEN);
	qsort(digests, n, DUE_LEN, compare_digest);
	(void)facts_set(a->facts, key, (const uint8_t *)digests, n * DUE_LEN);
	free(digests);
}

static void add_text(json_object *o, const char *key, const char *text)
{
	if (text && *text)
		json_object_object_add(o, key, json_object_new_string(text));
}

static void tell(struct acme *a)
{
	json_object *o = json_object_new_object();
	const char *text;

	add_text(o, "key", a->public_text);
	add_text(o, "authority", a->authority);
	add_text(o, "thumbprint", a->thumbprint);
	add_text(o, "orders", a->order);
	add_text(o, "answers", a->answers);
	json_object_object_add(o, "gives", json_object_get(a->gives));
	text = json_object_to_json_string_ext(o, JSON_C_TO_STRING_PLAIN);
	(void)facts_set(a->facts, DOCUMENT, (const uint8_t *)text, strlen(text));
	json_object_put(o);
}

/* When the next certificate is due, or may be ordered again. */
static nsec_t next_time(const struct acme *a)
{
	nsec_t now = now_ns(), next = now + LOOK;

	for (size_t i = 0; i < a->n_sites; i++) {
		const struct site *s = &a->sites[i];
		int64_t seconds = validity_due(&s->validity) - wall();
		nsec_t at = s->retry_at;

		if (seconds > 0 && !is_outdated(a, s))
			at = now + (seconds < LOOK_S ? (nsec_t)seconds : LOOK_S) * NSEC_PER_SEC;

		if (s->pool && at > now && at < next)
			next = at;
	}
	for (size_t i = 0; i < a->holds.n; i++) {
		int64_t seconds = a->holds.list[i].until - wall();

		if (seconds > 0 && now + (nsec_t)seconds * NSEC_PER_SEC < next)
			next = now + (nsec_t)seconds * NSEC_PER_SEC;
	}
	if (a->order && !a->process && a->order_since + ANSWER_MAX < next)
		next = a->order_since + ANSWER_MAX;
	return next;
}

static int step(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct acme *a = userdata;
	AUTO_FREE char *before = a->challenges;

	renewals_each(a->facts, take_request, a);
	read_mates(a);
	take_gifts(a);
	give(a);
	choose_order(a);
	a->challenges = list_challenges(a);
	if (strcmp(before, a->challenges) != 0)
		a->changed(a->userdata);
	if (a->order && !a->process && (is_answered(a) || now_ns() >= a->order_since + ANSWER_MAX))
		start_order(a);
	forget_mates(a);
	tell_digests(a, DOCUMENT_DUE, is_due);
	tell_digests(a, DOCUMENT_MISSING, is_missing);
	tell(a);
	tell_renewals(a);
	timer_at(a->timer, next_time(a));
	return 0;
}

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct acme *a = userdata;

	if (strcmp(key, RENEWALS_REQUESTS) == 0)
		timer_at(a->timer, now_ns());
	else if (strncmp(key, DOCUMENT, strlen(DOCUMENT)) == 0)
		for (size_t i = 0; i < a->n_pools; i++)
			for (size_t k = 0; k < a->pools[i].n_nodes; k++)
				if (a->pools[i].nodes[k] == node)
					timer_at(a->timer, now_ns() + GATHER);
}

/* ---- HAProxy ---- */

struct acme_news acme_take(struct acme *a)
{
	struct acme_news news = {.challenges = xstrdup(a->challenges)};

	for (size_t i = 0; i < a->n_sites; i++) {
		const struct site *s = &a->sites[i];

		if (s->unwritten && s->write_at <= now_ns())
			*ARRAY_ADD(news.list, news.n) = (struct certificate_text){
				certificate_file(s->host, &s->validity, &s->origin), xstrdup(s->unwritten)};
	}
	return news;
}

void acme_news_done(struct acme_news *news)
{
	for (size_t i = 0; i < news->n; i++) {
		free(news->list[i].file);
		free(news->list[i].text);
	}
	free(news->list);
	free(news->challenges);
	*news = (struct acme_news){0};
}

static struct site *site_of(const struct acme *a, const struct certificate_text *c)
{
	struct validity v;
	struct origin origin;
	AUTO_FREE char *host = certificate_file_read(c->file, &v, &origin);

	return host ? find_site(a, host) : NULL;
}

/* The certificate stays in memory: to order it again would spend the authority's limit. */
static void fail_to_write(const struct acme *a, struct site *s, int error)
{
	free(s->error);
	s->error = xasprintf("%s: %s", a->certificates, strerror(-error));
	if (!s->write_at)
		log_warning("ingress: cannot write the new certificate for %s: %s; trying again", s->host,
			s->error);
	s->write_at = now_ns() + WRITE_PAUSE;
}

void acme_written(struct acme *a, const struct acme_news *news, int error)
{
	for (size_t i = 0; i < news->n; i++) {
		struct site *s = site_of(a, &news->list[i]);

		if (!s || !str_equal(s->unwritten, news->list[i].text))
			continue;
		timer_at(a->timer, now_ns());
		if (error < 0) {
			fail_to_write(a, s, error);
			continue;
		}
		if (s->write_at)
			free(STEAL(s->error));
		free(STEAL(s->unwritten));
		s->n_failures = 0;
		a->unapplied = true;
	}
}

void acme_applied(struct acme *a, const struct acme_news *news)
{
	if (!a->unapplied && strcmp(a->answers, news->challenges) == 0)
		return;
	a->unapplied = false;
	free(a->answers);
	a->answers = xstrdup(news->challenges);
	timer_at(a->timer, now_ns());
}

/* error_of(), if the site is of this pool. */
static char *error_in_pool(const struct acme *a, const struct site *s, const char *pool)
{
	bool ours = s->pool && (s->error || a->holds.n) && strcmp(s->pool->name, pool) == 0;

	return ours ? error_of(a, s) : NULL;
}

json_object *acme_errors(const struct acme *a, const char *pool)
{
	json_object *o = json_object_new_object();

	for (size_t i = 0; i < a->n_sites && json_object_object_length(o) < ERRORS_MAX; i++) {
		AUTO_FREE char *error = error_in_pool(a, &a->sites[i], pool);

		add_text(o, a->sites[i].host, error);
	}
	return o;
}

char *acme_error(const struct acme *a, const char *pool)
{
	for (size_t i = 0; i < a->n_sites; i++) {
		const struct site *s = &a->sites[i];
		AUTO_FREE char *error = error_in_pool(a, s, pool);

		if (error)
			return xasprintf("%s: %s", s->host, error);
	}
	for (size_t i = 0; i < a->n_pools; i++)
		if (a->pools[i].left_out && strcmp(a->pools[i].name, pool) == 0)
			return xasprintf(
				"%s: too many host names (%d for one owner, %d in all)",
				a->pools[i].left_out, OWNER_HOSTS_MAX, HOSTS_MAX);
	return NULL;
}

/* ---- life ---- */

/* Certificates of vipd 0.1.0 count as those of the authority that was set when a later vipd first ran. */
static bool find_first_authority(struct acme *a)
{
	static const struct state_format format = {.loss = "pools get no certificates"};
	AUTO_FREE char *path = xasprintf("%s/first-authority", a->folder);
	AUTO_CONTENT struct state_content c = {0};
	struct state_file *file = state_file_new(&format, path);
	bool known = state_file_read(file, &c), saved;

	if (known && (c.n != AUTHORITY_STRLEN - 1 || strspn(c.bytes, "0123456789abcdef") != c.n)) {
		state_file_set_aside(file);
		known = false;
	}
	memcpy(a->first_authority, known ? c.bytes : a->authority, AUTHORITY_STRLEN);
	if (!known)
		state_file_save(file, xstrdup(a->authority));
	saved = state_file_flush(file);
	state_file_free(file);
	return saved;
}

/* One key serves for the accounts at all authorities. The ACME client reads it from the disk. */
static bool find_account_key(struct acme *a)
{
	static const struct state_format format = {
		.is_secret = true, .loss = "pools get no certificates"};
	AUTO_CONTENT struct state_content c = {0};
	struct state_file *file = state_file_new(&format, a->account);
	char *key;
	bool saved;

	if (state_file_read(file, &c) && !(a->thumbprint = certificate_thumbprint(c.bytes)))
		state_file_set_aside(file);
	if (!a->thumbprint && (key = certificate_new_account())) {
		a->thumbprint = certificate_thumbprint(key);
		state_file_save(file, key);
	}
	saved = state_file_flush(file);
	state_file_free(file);
	if (!a->thumbprint)
		log_error("ingress: cannot make a key for the account; pools get no certificates");
	return saved && a->thumbprint;
}

/* False if that fails (logged). */
static bool open_account(struct acme *a)
{
	AUTO_FREE char *private = xasprintf("%s/private", a->folder);
	int r = state_make_folder(a->folder, 0700);

	if (r == 0)
		r = state_make_folder(private, 0700);
	if (r < 0)
		log_error("ingress: %s: %s; pools get no certificates", a->folder, strerror(-r));
	return r == 0 && find_account_key(a) && find_first_authority(a);
}

static void load_holds(struct acme *a)
{
	static const struct state_format format = {
		.loss = "a restart forgets how long the authority wants vipd to wait"};
	AUTO_FREE char *path = xasprintf("%s/holds", a->folder);
	AUTO_CONTENT struct state_content c = {0};

	a->holds_file = state_file_new(&format, path);
	if (state_file_read(a->holds_file, &c) &&
		!retry_after_parse(&a->holds, c.bytes, a->authority, wall())) {
		state_file_set_aside(a->holds_file);
		state_file_save(a->holds_file, retry_after_format(&a->holds, a->authority));
	}
}

struct acme *acme_new(sd_event *loop, const struct config *config, struct cluster *cluster,
	struct facts *facts, const char *folder, void (*changed)(void *userdata), void *userdata)
{
	struct acme *a;

	if (!config->acme_accept_terms)
		return NULL;
	a = xcalloc(1, sizeof(*a));
	*a = (struct acme){.loop = loop,
		.config = config,
		.cluster = cluster,
		.facts = facts,
		.certificates = xstrdup(folder),
		.folder = xasprintf("%s/acme", config->state_dir),
		.account = xasprintf("%s/acme/private/key.pem", config->state_dir),
		.challenges = xstrdup(""),
		.answers = xstrdup(""),
		.gives = json_object_new_object(),
		.changed = changed,
		.userdata = userdata};
	a->timer = loop_timer(loop, step, a);
	certificate_authority(config->acme_directory, a->authority);
	if (!open_account(a))
		return acme_free(a);
	crypto_box_keypair(a->public, a->secret);
	sodium_bin2base64(
		a->public_text, sizeof(a->public_text), a->public, sizeof(a->public), BASE64);
	load_sites(a);
	load_holds(a);
	facts_listen(facts, on_fact, a);
	timer_at(a->timer, now_ns()); /* others know its authority before it runs a pool */
	return a;
}

struct acme *acme_free(struct acme *a)
{
	if (!a)
		return NULL;
	process_free(a->process);
	acme_pools_free(a->pools, a->n_pools);
	for (size_t i = 0; i < a->n_sites; i++)
		site_clear(&a->sites[i]);
	free(a->sites);
	forget_owners(a);
	json_object_put(a->gives);
	sd_event_source_disable_unref(a->timer);
	free(a->certificates);
	free(a->folder);
	free(a->account);
	state_file_free(a->holds_file);
	retry_after_done(&a->holds);
	json_object_put(a->renewals);
	free(a->thumbprint);
	free(a->challenges);
	free(a->answers);
	free(a->order);
	sodium_memzero(a->secret, sizeof(a->secret));
	free(a);
	return NULL;
}
