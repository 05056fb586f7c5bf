/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/acme/certificate.h"

#include <ctype.h>
#include <gnutls/x509.h>
#include <sodium.h>
#include <stdio.h>

#include "agent/base/items.h"
#include "agent/base/utf8.h"
#include "agent/base/util.h"
#include "agent/ingress/pool/report.h"

/* ---- names ---- */

int64_t validity_due(const struct validity *v)
{
	return v->from + (v->until - v->from) / 3 * 2;
}

static bool is_label(const char *text, size_t n)
{
	static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789-";

	return n > 0 && n <= 63 && strspn(text, letters) >= n && text[0] != '-' &&
	       text[n - 1] != '-';
}

bool certificate_is_host(const char *host)
{
	const char *label = host;

	if (strlen(host) > CERTIFICATE_HOST_MAX || !strchr(host, '.'))
		return false;
	for (;; label += strcspn(label, ".") + 1) {
		size_t n = strcspn(label, ".");

		if (!is_label(label, n))
			return false;
		if (!label[n]) /* no top-level domain is a number */
			return strspn(label, "0123456789") < n;
	}
}

void certificate_authority(const char *directory, char ret[static AUTHORITY_STRLEN])
{
	uint8_t digest[crypto_hash_sha256_BYTES];

	crypto_hash_sha256(digest, (const uint8_t *)directory, strlen(directory));
	sodium_bin2hex(ret, AUTHORITY_STRLEN, digest, AUTHORITY_STRLEN / 2);
}

char *certificate_file(const char *host, const struct validity *v, const struct origin *origin)
{
	if (!*origin->authority)
		return xasprintf("%s_%lld_%lld.pem", host, (long long)v->from, (long long)v->until);
	return xasprintf("%s_%lld_%lld_%s_%u.pem", host, (long long)v->from, (long long)v->until,
		origin->authority, origin->renewal);
}

char *certificate_file_read(const char *name, struct validity *ret, struct origin *ret_origin)
{
	AUTO_FREE char *host = xstrndup(name, strcspn(name, "_")), *again = NULL;
	struct origin origin = {0};
	long long from, until;
	struct validity v;

	if (!certificate_is_host(host) ||
		sscanf(name + strlen(host), "_%lld_%lld_%8[0-9a-f]_%u", &from, &until,
			origin.authority, &origin.renewal) < 2)
		return NULL;
	v = (struct validity){from, until};
	again = certificate_file(host, &v, &origin);
	if (strcmp(again, name) != 0)
		return NULL;
	*ret = v;
	*ret_origin = origin;
	return STEAL(host);
}

/* ---- certificates ---- */

/* HAProxy's commands end at an empty line. */
static void put_lines(FILE *out, const char *text)
{
	while (*text) {
		size_t n = strcspn(text, "\r\n");

		if (n)
			fprintf(out, "%.*s\n", (int)n, text);
		text += n + strspn(text + n, "\r\n");
	}
}

char *certificate_join(const char *key, const char *chain)
{
	char *text;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	put_lines(out, key);
	put_lines(out, chain);
	fclose(out);
	return text;
}

static bool belong_together(gnutls_x509_crt_t certificate, gnutls_x509_privkey_t key)
{
	uint8_t a[64] = {0}, b[64] = {1};
	size_t n_a = sizeof(a), n_b = sizeof(b);

	return gnutls_x509_crt_get_key_id(certificate, 0, a, &n_a) >= 0 &&
	       gnutls_x509_privkey_get_key_id(key, 0, b, &n_b) >= 0 && n_a == n_b &&
	       memcmp(a, b, n_a) == 0;
}

static const char *check(gnutls_x509_crt_t certificate, const gnutls_datum_t *text,
	const char *host, struct validity *ret)
{
	gnutls_x509_privkey_t key;
	const char *error = NULL;

	gnutls_x509_privkey_init(&key);
	if (gnutls_x509_privkey_import(key, text, GNUTLS_X509_FMT_PEM) < 0)
		error = "it has no private key";
	else if (!belong_together(certificate, key))
		error = "it belongs to another private key";
	else if (host && !gnutls_x509_crt_check_hostname(certificate, host))
		error = "it is for another host";
	gnutls_x509_privkey_deinit(key);
	*ret = (struct validity){gnutls_x509_crt_get_activation_time(certificate),
		gnutls_x509_crt_get_expiration_time(certificate)};
	return !error && ret->until <= ret->from ? "it is never valid" : error;
}

const char *certificate_read(const char *text, const char *host, struct validity *ret)
{
	return strlen(text) > CERTIFICATE_BYTES_MAX ? "it is too large"
						    : certificate_examine(text, host, ret);
}

const char *certificate_examine(const char *text, const char *host, struct validity *ret)
{
	const gnutls_datum_t datum = {(uint8_t *)text, (unsigned int)strlen(text)};
	gnutls_x509_crt_t *list;
	const char *error;
	unsigned int n;

	if (gnutls_x509_crt_list_import2(&list, &n, &datum, GNUTLS_X509_FMT_PEM, 0) < 0)
		return "it is no certificate";
	error = check(list[0], &datum, host, ret);
	for (unsigned int i = 0; i < n; i++)
		gnutls_x509_crt_deinit(list[i]);
	gnutls_free(list);
	return error;
}

bool certificate_is_list(const char *text)
{
	const gnutls_datum_t datum = {(uint8_t *)text, (unsigned int)strlen(text)};
	gnutls_x509_crt_t *list;
	unsigned int n;

	if (gnutls_x509_crt_list_import2(&list, &n, &datum, GNUTLS_X509_FMT_PEM, 0) < 0)
		return false;
	for (unsigned int i = 0; i < n; i++)
		gnutls_x509_crt_deinit(list[i]);
	gnutls_free(list);
	return true;
}

/* What a file has of one certificate's issuer. The rest of a chain does not count, because clients find several ways to a root. */
struct chain {
	bool has_others, has_issuer;
	int64_t until; /* when the issuer expires, if that is an intermediate one; otherwise 0 */
};

static void add_to_chain(struct chain *chain, gnutls_x509_crt_t of, gnutls_x509_crt_t c)
{
	chain->has_others |= !gnutls_x509_crt_equals(of, c);
	if (!gnutls_x509_crt_check_issuer(of, c))
		return;
	chain->has_issuer = true;
	if (!gnutls_x509_crt_check_issuer(c, c) && gnutls_x509_crt_get_expiration_time(c) > chain->until)
		chain->until = gnutls_x509_crt_get_expiration_time(c);
}

/* Looks in `text` for the issuer of the first certificate in `of`. */
static struct chain read_chain(const char *text, const char *of)
{
	const gnutls_datum_t all = {(uint8_t *)text, (unsigned int)strlen(text)};
	const gnutls_datum_t first = {(uint8_t *)of, (unsigned int)strlen(of)};
	struct chain chain = {0};
	gnutls_x509_crt_t c, *list;
	unsigned int n;

	gnutls_x509_crt_init(&c);
	if (gnutls_x509_crt_import(c, &first, GNUTLS_X509_FMT_PEM) >= 0 &&
		gnutls_x509_crt_list_import2(&list, &n, &all, GNUTLS_X509_FMT_PEM, 0) >= 0) {
		for (unsigned int i = 0; i < n; i++) {
			add_to_chain(&chain, c, list[i]);
			gnutls_x509_crt_deinit(list[i]);
		}
		gnutls_free(list);
	}
	gnutls_x509_crt_deinit(c);
	return chain;
}

bool certificate_loses_issuer(const char *old, const char *new)
{
	return read_chain(old, new).until && !read_chain(new, new).has_issuer;
}

char *certificate_check_chain(const char *text, int64_t now)
{
	const struct chain chain = read_chain(text, text);

	if (chain.has_others && !chain.has_issuer)
		return xstrdup("its chain is that of another issuer");
	if (chain.until && chain.until <= now)
		return certificate_say_date("its issuer's certificate has expired at ", chain.until);
	return NULL;
}

char *certificate_say_date(const char *words, int64_t when)
{
	const time_t t = (time_t)when;
	char date[32] = "?";
	struct tm tm;

	if (gmtime_r(&t, &tm))
		(void)strftime(date, sizeof(date), "%F %H:%M UTC", &tm);
	return xasprintf("%s%s", words, date);
}

void certificate_fingerprint(const uint8_t *der, size_t n, char ret[static FINGERPRINT_STRLEN])
{
	uint8_t hash[crypto_hash_sha256_BYTES];

	crypto_hash_sha256(hash, der, n);
	sodium_bin2hex(ret, FINGERPRINT_STRLEN, hash, FINGERPRINT_STRLEN / 2);
}

/* Returns the certificate's fingerprint in `text`, or NULL if the certificate cannot be encoded. */
static const char *fingerprint_of(gnutls_x509_crt_t c, char text[static FINGERPRINT_STRLEN])
{
	gnutls_datum_t der;

	if (gnutls_x509_crt_export2(c, GNUTLS_X509_FMT_DER, &der) < 0)
		return NULL;
	certificate_fingerprint(der.data, der.size, text);
	gnutls_free(der.data);
	return text;
}

/* The common name alone can say little: "R11". */
static json_object *describe(gnutls_x509_crt_t c, struct chain chain)
{
	int64_t until = gnutls_x509_crt_get_expiration_time(c);
	char company[65] = "", name[65] = ""; /* the limits of RFC 5280 */
	char fingerprint[FINGERPRINT_STRLEN];
	AUTO_FREE char *issuer = NULL;

	gnutls_x509_crt_get_issuer_dn_by_oid(
		c, GNUTLS_OID_X520_ORGANIZATION_NAME, 0, 0, company, &(size_t){sizeof(company)});
	gnutls_x509_crt_get_issuer_dn_by_oid(
		c, GNUTLS_OID_X520_COMMON_NAME, 0, 0, name, &(size_t){sizeof(name)});
	issuer = strstr(name, company) ? xstrdup(name) : xasprintf("%s %s", company, name);
	for (char *at = issuer; *at; at += utf8_length(at))
		if (!utf8_length(at))
			*at = '?';
	return site_certificate_write(&(struct site_certificate){
		.issuer = gnutls_x509_crt_check_issuer(c, c) ? CERTIFICATE_SELF_SIGNED : issuer,
		.expires = chain.until && chain.until < until ? chain.until : until,
		.sha256 = fingerprint_of(c, fingerprint)});
}

static void index_name(json_object *index, char *name, json_object *description)
{
	for (char *c = name; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	if (!json_object_object_get_ex(index, name, NULL))
		json_object_object_add(index, name, json_object_get(description));
}

void certificate_index(const char *text, json_object *index)
{
	const gnutls_datum_t datum = {(uint8_t *)text, (unsigned int)strlen(text)};
	AUTO_JSON json_object *description = NULL;
	char name[256] = "";
	gnutls_x509_crt_t c;
	int type = 0;

	gnutls_x509_crt_init(&c);
	if (gnutls_x509_crt_import(c, &datum, GNUTLS_X509_FMT_PEM) >= 0)
		description = describe(c, read_chain(text, text));
	index_name(index, name, description);
	if (gnutls_x509_crt_get_dn_by_oid(c, GNUTLS_OID_X520_COMMON_NAME, 0, 0, name, &(size_t){sizeof(name)}) >= 0)
		index_name(index, name, description);
	for (unsigned int i = 0; type >= 0; i++) {
		type = gnutls_x509_crt_get_subject_alt_name(c, i, name, &(size_t){sizeof(name)}, NULL);
		if (type == GNUTLS_SAN_DNSNAME)
			index_name(index, name, description);
	}
	gnutls_x509_crt_deinit(c);
}

/* ---- accounts ---- */

char *certificate_new_account(void)
{
	gnutls_x509_privkey_t key;
	gnutls_datum_t pem;
	char *text = NULL;

	gnutls_x509_privkey_init(&key);
	if (gnutls_x509_privkey_generate(key, GNUTLS_PK_ECDSA,
		    GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0) >= 0 &&
		gnutls_x509_privkey_export2(key, GNUTLS_X509_FMT_PEM, &pem) >= 0) {
		text = xstrndup((const char *)pem.data, pem.size);
		gnutls_free(pem.data);
	}
	gnutls_x509_privkey_deinit(key);
	return text;
}

#define BASE64 sodium_base64_VARIANT_URLSAFE_NO_PADDING
#define COORDINATE 32

/* With the zeros at its beginning, which GnuTLS may leave out or add to. */
static void encode(const gnutls_datum_t *number, char ret[static COORDINATE * 2])
{
	uint8_t bytes[COORDINATE] = {0};
	size_t skip = number->size > COORDINATE ? number->size - COORDINATE : 0;
	size_t n = number->size - skip;

	memcpy(bytes + COORDINATE - n, number->data + skip, n);
	sodium_bin2base64(ret, COORDINATE * 2, bytes, sizeof(bytes), BASE64);
}

char *certificate_thumbprint(const char *account)
{
	const gnutls_datum_t datum = {(uint8_t *)account, (unsigned int)strlen(account)};
	char x_text[COORDINATE * 2], y_text[COORDINATE * 2], *thumbprint = NULL;
	uint8_t digest[crypto_hash_sha256_BYTES];
	gnutls_x509_privkey_t key;
	gnutls_ecc_curve_t curve;
	gnutls_datum_t x, y;

	gnutls_x509_privkey_init(&key);
	if (gnutls_x509_privkey_import(key, &datum, GNUTLS_X509_FMT_PEM) >= 0 &&
		gnutls_x509_privkey_export_ecc_raw(key, &curve, &x, &y, NULL) >= 0) {
		AUTO_FREE char *jwk = NULL;

		encode(&x, x_text);
		encode(&y, y_text);
		jwk = xasprintf("{\"crv\":\"P-256\",\"kty\":\"EC\",\"x\":\"%s\",\"y\":\"%s\"}",
			x_text, y_text);
		crypto_hash_sha256(digest, (const uint8_t *)jwk, strlen(jwk));
		thumbprint = xcalloc(1, 2 * sizeof(digest));
		sodium_bin2base64(thumbprint, 2 * sizeof(digest), digest, sizeof(digest), BASE64);
		gnutls_free(x.data);
		gnutls_free(y.data);
		if (curve != GNUTLS_ECC_CURVE_SECP256R1) {
			free(thumbprint);
			thumbprint = NULL;
		}
	}
	gnutls_x509_privkey_deinit(key);
	return thumbprint;
}
