/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Fuzzes what another node of a pool publishes about certificates. The input has a line for each document in `keys`.
 * A certificate that is passed to this node can have its private key in the JSON member "plain"; the harness then
 * encrypts that key for this node. This node must accept a certificate only for a host name that it serves, and each
 * line of its ACME challenges must have two words.
 *
 * The linker replaces the cluster, the date and the ACME client.
 */
#include <errno.h>
#include <ftw.h>
#include <sodium.h>

#include "agent/base/items.h"
#include "agent/ingress/acme/acme.h"
#include "agent/ingress/acme/certificate.h"
#include "agent/ingress/acme/order.h"
#include "agent/ingress/acme/renewals.h"
#include "tests/fuzz/fuzz.h"

#define HOST "shop.example.com"
#define BASE64 sodium_base64_VARIANT_ORIGINAL
/* The fixed date of the test, in seconds since 1970. The certificate in the corpus is new at this date. */
#define NOW UINT64_C(1800000000)

enum { SELF = 1, OTHER = 2 };

static const char *const keys[] = {"certificates", "certificates-due", RENEWALS_REQUESTS,
	RENEWALS_ANSWERS, "certificates-missing"};
static char folder[] = "/tmp/vipd-fuzz-XXXXXX";

struct facts {
	struct arena *arena;
	/* The other node's document for each key, or NULL. */
	const char *documents[ARRAY_SIZE(keys)];
	/* The document "certificates" that this node has published. */
	const char *own;
	void (*changed)(void *userdata, uint64_t node, const char *key);
	void *userdata;
};

/* ---- what the linker replaces ---- */

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker's names */
#define WRAPS(name) __typeof__(name) __wrap_##name
WRAPS(facts_get);
WRAPS(facts_set);
WRAPS(facts_listen);
WRAPS(cluster_id);
WRAPS(cluster_liveness);
WRAPS(liveness_next);
WRAPS(wall_us);
WRAPS(order_start);

const uint8_t *__wrap_facts_get(
	const struct facts *f, uint64_t node, const char *key, size_t *ret_n)
{
	*ret_n = 0;
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (node != SELF && f->documents[i] && strcmp(key, keys[i]) == 0) {
			*ret_n = strlen(f->documents[i]);
			return *ret_n ? arena_copy(f->arena, f->documents[i], *ret_n) : NULL;
		}
	return NULL;
}

int __wrap_facts_set(struct facts *f, const char *key, const uint8_t *bytes, size_t n)
{
	REQUIRE(n <= DOCUMENT_BYTES_MAX);
	if (strcmp(key, keys[0]) == 0)
		f->own = arena_strndup(f->arena, (const char *)bytes, n);
	return 0;
}

void __wrap_facts_listen(struct facts *f,
	void (*changed)(void *userdata, uint64_t node, const char *key), void *userdata)
{
	f->changed = changed;
	f->userdata = userdata;
}

uint64_t __wrap_cluster_id(const struct cluster *c)
{
	return SELF;
}

struct liveness *__wrap_cluster_liveness(struct cluster *c)
{
	return NULL;
}

const struct overlay_node *__wrap_liveness_next(
	const struct liveness *l, const struct overlay_node *n)
{
	static const struct overlay_node other = {.id = OTHER, .status = GOSSIP_STATUS_UP};

	return n ? NULL : &other;
}

uint64_t __wrap_wall_us(void)
{
	return NOW * 1000000;
}

int __wrap_order_start(sd_event *loop, const struct config *config, const char *account,
	const char *host, void (*done)(void *userdata, const struct process_result *result),
	void *userdata, struct process **ret)
{
	return -ENOENT;
}
/* NOLINTEND(bugprone-reserved-identifier) */

/* ---- the other node ---- */

static void seal_gift(struct facts *f, json_object *gift, const char *plain)
{
	AUTO_JSON json_object *own = json_tokener_parse(f->own);
	const char *to = json_object_get_string(json_object_object_get(own, "key"));
	size_t n = strlen(plain) + crypto_box_SEALBYTES,
	       n_text = sodium_base64_encoded_len(n, BASE64);
	uint8_t public[crypto_box_PUBLICKEYBYTES], *sealed = arena_alloc(f->arena, n);
	char *text = arena_alloc(f->arena, n_text);
	json_object *by_node = json_object_new_object();

	REQUIRE(sodium_base642bin(
			public, sizeof(public), to, strlen(to), NULL, NULL, NULL, BASE64) == 0);
	REQUIRE(crypto_box_seal(sealed, (const uint8_t *)plain, strlen(plain), public) == 0);
	sodium_bin2base64(text, n_text, sealed, n, BASE64);
	json_object_object_add(by_node, to, json_object_new_string(text));
	json_object_object_add(gift, "keys", by_node);
}

static void seal_gifts(struct facts *f)
{
	AUTO_JSON json_object *says = json_tokener_parse(f->documents[0]);
	json_object *gives = json_object_object_get(says, "gives");

	if (!json_object_is_type(gives, json_type_object))
		return;
	json_object_object_foreach(gives, host, gift)
	{
		const char *plain = json_object_get_string(json_object_object_get(gift, "plain"));

		(void)host;
		if (plain)
			seal_gift(f, gift, plain);
	}
	f->documents[0] = arena_strdup(f->arena, json_object_to_json_string(says));
}

/* ---- this node ---- */

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *walk)
{
	return remove(path);
}

static void remove_folder(void)
{
	(void)nftw(folder, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static void set_up_once(void)
{
	static bool done;

	if (!done)
		REQUIRE(sodium_init() >= 0 && mkdtemp(folder) && atexit(remove_folder) == 0);
	done = true;
}

static void ignore_change(void *userdata)
{
}

static void run_pool(struct acme *a)
{
	struct acme_pool *pool = xcalloc(1, sizeof(*pool));

	*pool = (struct acme_pool){xstrdup("web"), xstrdup(HOST), 2, xcalloc(2, sizeof(uint64_t))};
	pool->nodes[0] = SELF;
	pool->nodes[1] = OTHER;
	acme_set_pools(a, pool, 1);
}

static void step(sd_event *loop, struct facts *f)
{
	f->changed(f->userdata, DOCUMENT_OF_CLUSTER, RENEWALS_REQUESTS);
	for (f->own = NULL; !f->own;)
		REQUIRE(sd_event_run(loop, UINT64_MAX) >= 0);
}

static void check_challenges(struct arena *arena, const char *rest)
{
	while (*rest) {
		REQUIRE(strcmp(fuzz_cut(arena, &rest, ' '), HOST) == 0);
		REQUIRE(fuzz_is_word(fuzz_cut(arena, &rest, '\n')));
	}
}

/* Checks a received certificate, and writes it into the folder `certificates`. Returns the file's path, which the
 * caller frees. */
static char *install(const char *certificates, const struct certificate_text *c)
{
	AUTO_JSON json_object *index = json_object_new_object();
	struct validity validity;
	struct origin origin;
	AUTO_FREE char *host = certificate_file_read(c->file, &validity, &origin);
	char *path = xasprintf("%s/%s", certificates, c->file);
	FILE *file;

	REQUIRE(str_equal(host, HOST) && validity.until > (int64_t)NOW);
	/* An empty line would end the command that sends the certificate to HAProxy. */
	REQUIRE(!strstr(c->text, "\n\n"));
	certificate_index(c->text, index);
	(void)mkdir(certificates, 0700);
	file = fopen(path, "we");
	REQUIRE(file && fputs(c->text, file) >= 0 && fclose(file) == 0);
	return path;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct config config = {.state_dir = folder,
		.acme_accept_terms = true,
		.acme_directory = (char *)"https://ca.invalid/"};
	struct facts f = {arena_new()};
	const char *rest = arena_strndup(f.arena, (const char *)data, size);
	AUTO_FREE char *certificates = NULL, *path = NULL;
	struct acme_news news;
	sd_event *loop;
	struct acme *a;

	set_up_once();
	certificates = xasprintf("%s/certificates", folder);
	REQUIRE(sd_event_new(&loop) >= 0);
	a = acme_new(loop, &config, NULL, &f, certificates, ignore_change, NULL);
	REQUIRE(a);
	step(loop, &f); /* This node publishes its public key. */

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		f.documents[i] = fuzz_line(f.arena, &rest);
	seal_gifts(&f);
	run_pool(a);
	step(loop, &f); /* This node reads the other node's certificates and challenges. */

	news = acme_take(a);
	check_challenges(f.arena, news.challenges);
	REQUIRE(news.n <= 1);
	path = news.n ? install(certificates, news.list) : NULL;
	acme_written(a, &news, 0);
	acme_applied(a, &news);
	step(loop, &f); /* This node passes its certificate on to the other node. */
	free(renewals_state(&f, NULL, acme_answers(a), HOST).error);

	REQUIRE(!path || unlink(path) == 0);
	acme_news_done(&news);
	acme_free(a);
	sd_event_unref(loop);
	arena_free(f.arena);
	return 0;
}
