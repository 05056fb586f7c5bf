/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/mesos/service_account.h"

#include <gnutls/abstract.h>
#include <json-c/json.h>
#include <sodium.h>

#include "agent/base/credentials.h"
#include "agent/base/items.h"
#include "agent/base/url.h"
#include "agent/base/util.h"

/* The seconds for which a signed login request is valid. DC/OS warns of more than 600, so the clocks may differ by 300
 * s either way. */
#define LOGIN_LIFETIME 300
#define BASE64 sodium_base64_VARIANT_URLSAFE_NO_PADDING

void login_request_done(struct login_request *request)
{
	credentials_wipe(request->body);
	free(request->body);
	free(request->url);
	*request = (struct login_request){0};
}

static char *encode(const void *bytes, size_t n)
{
	size_t size = sodium_base64_encoded_len(n, BASE64);

	return sodium_bin2base64(xcalloc(size, 1), size, bytes, n, BASE64);
}

/* Returns the JSON text {"uid": uid, key: value}. Takes ownership of `value`. Caller frees. */
static char *with_uid(const char *uid, const char *key, json_object *value)
{
	json_object *o = json_object_new_object();
	char *text;

	json_object_object_add(o, "uid", json_object_new_string(uid));
	json_object_object_add(o, key, value);
	text = xstrdup(json_object_to_json_string_ext(o, JSON_C_TO_STRING_PLAIN));
	json_object_put(o);
	return text;
}

/* Returns the RS256 signature (RFC 7518) of `text` in base64url, or NULL if `pem` is not a private RSA key. Caller
 * frees. */
static char *signature_of(const char *text, const char *pem)
{
	const gnutls_datum_t key_datum = {(uint8_t *)pem, (unsigned int)strlen(pem)};
	const gnutls_datum_t data = {(uint8_t *)text, (unsigned int)strlen(text)};
	gnutls_datum_t signature;
	gnutls_privkey_t key;
	char *encoded = NULL;

	if (gnutls_privkey_init(&key) < 0)
		return NULL;
	if (gnutls_privkey_import_x509_raw(key, &key_datum, GNUTLS_X509_FMT_PEM, NULL, 0) >= 0 &&
		gnutls_privkey_get_pk_algorithm(key, NULL) == GNUTLS_PK_RSA &&
		gnutls_privkey_sign_data(key, GNUTLS_DIG_SHA256, 0, &data, &signature) >= 0) {
		encoded = encode(signature.data, signature.size);
		gnutls_free(signature.data);
	}
	gnutls_privkey_deinit(key);
	return encoded;
}

/* Returns the body of a login request, with a JSON Web Token that is signed by the key `pem`. Returns NULL if that is
 * not a private RSA key. Caller frees. */
static char *make_body(const char *uid, const char *pem, int64_t now)
{
	static const char header[] = "{\"alg\":\"RS256\",\"typ\":\"JWT\"}";
	AUTO_FREE char *claims = with_uid(uid, "exp", json_object_new_int64(now + LOGIN_LIFETIME));
	AUTO_FREE char *first = encode(header, strlen(header));
	AUTO_FREE char *second = encode(claims, strlen(claims));
	AUTO_FREE char *both = xasprintf("%s.%s", first, second);
	AUTO_FREE char *signature = signature_of(both, pem);
	AUTO_FREE char *token = signature ? xasprintf("%s.%s", both, signature) : NULL;

	return token ? with_uid(uid, "token", json_object_new_string(token)) : NULL;
}

/* Returns whether `url` is an HTTP or HTTPS URL without a user or password. Logs show the URL, so it must have no
 * secret. */
static bool is_url(const char *url)
{
	return url_is_http(url) && !strpbrk(url, "@ \r\n");
}

static const char *sign(json_object *account, int64_t now, struct login_request *ret)
{
	const char *scheme = text_at(account, "scheme"), *uid = text_at(account, "uid");
	const char *url = text_at(account, "login_endpoint");
	char *body;

	if (*scheme && strcmp(scheme, "RS256") != 0)
		return "\"scheme\" must be RS256";
	if (!*uid)
		return "\"uid\" must be the name of the service account";
	if (!is_url(url))
		return "\"login_endpoint\" must be a URL such as "
		       "https://leader.mesos/acs/api/v1/auth/login";
	body = make_body(uid, text_at(account, "private_key"), now);
	if (!body)
		return "\"private_key\" must be a private RSA key, as PEM and without a password";
	*ret = (struct login_request){xstrdup(url), body};
	return NULL;
}

const char *service_account_sign(const char *account, int64_t now, struct login_request *ret)
{
	json_object *o = json_tokener_parse(account);
	const char *error = "is not a JSON object with uid, private_key and login_endpoint";

	if (json_object_is_type(o, json_type_object))
		error = sign(o, now, ret);
	json_object_put(o);
	return error;
}

/* Returns when a JSON Web Token expires, in seconds since 1970, or 0 if it does not say. The token's signature is not
 * checked here; the masters do that. */
static int64_t end_of(const char *token)
{
	const char *dot = strchr(token, '.'), *encoded = dot ? dot + 1 : "";
	size_t n = strcspn(encoded, ".");
	AUTO_FREE char *text = xcalloc(n + 1, 1);
	json_object *claims;
	int64_t end;

	if (sodium_base642bin((uint8_t *)text, n, encoded, n, "=", NULL, NULL, BASE64) < 0)
		return 0;
	claims = json_tokener_parse(text);
	end = json_object_get_int64(json_object_object_get(claims, "exp"));
	json_object_put(claims);
	return end > 0 ? end : 0;
}

char *service_account_token(const char *answer, int64_t *ret_end)
{
	json_object *o = json_tokener_parse(answer);
	AUTO_FREE char *token = xstrdup(text_at(o, "token"));

	json_object_put(o);
	for (const char *c = token; *c; c++)
		if (*c <= ' ' || *c > '~')
			return NULL;
	if (!*token)
		return NULL;
	*ret_end = end_of(token);
	return STEAL(token);
}
