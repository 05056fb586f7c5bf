/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/password.h"

#include "agent/base/util.h"

#define DIGITS "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
/* The traditional hash has no prefix, and this many digits. */
#define DES_LENGTH 13
/* Beyond these limits a hash takes about 10 ms or more. SHA has 5,000 rounds by default, and htpasswd -B has the cost 5. */
#define ROUNDS_MAX 10000
#define BCRYPT_COST_MAX 6

#define NEVER_FITS "is no hash that HAProxy can check, so every password gets 401"
#define COSTLY \
	"is a hash that takes HAProxy long to compute for each request, which slows all sites"

/* A method of libcrypt, as crypt(5) describes it. */
static const struct method {
	const char *prefix;
	size_t n_digits; /* So many digits follow the last "$". */
	enum { COST_LOW, COST_BY_ROUNDS, COST_OF_BCRYPT, COST_HIGH } cost;
} methods[] = {
	{"$1$", 22, COST_LOW},
	{"$5$", 43, COST_BY_ROUNDS},
	{"$6$", 86, COST_BY_ROUNDS},
	{"$2a$", 53, COST_OF_BCRYPT},
	{"$2b$", 53, COST_OF_BCRYPT},
	{"$2y$", 53, COST_OF_BCRYPT},
	{"$y$", 43, COST_HIGH},
	{"$gy$", 43, COST_HIGH},
	{"$7$", 43, COST_HIGH},
	{"$sha1$", 28, COST_HIGH},
	{"$md5", 22, COST_HIGH},
};

static bool has_digits(const char *text, size_t n)
{
	return strspn(text, DIGITS) == n && !text[n];
}

static const struct method *find_method(const char *hash)
{
	for (size_t i = 0; i < ARRAY_SIZE(methods); i++)
		if (str_starts_with(hash, methods[i].prefix))
			return &methods[i];
	return NULL;
}

bool password_is_costly(const char *hash)
{
	const struct method *m = find_method(hash);
	const char *settings;

	if (!m)
		return false;
	settings = hash + strlen(m->prefix);
	if (m->cost == COST_BY_ROUNDS && str_starts_with(settings, "rounds="))
		return strtoul(settings + strlen("rounds="), NULL, 10) > ROUNDS_MAX;
	if (m->cost == COST_OF_BCRYPT)
		return strtoul(settings, NULL, 10) > BCRYPT_COST_MAX;
	return m->cost == COST_HIGH;
}

const char *password_find_flaw(const char *hash)
{
	const struct method *m = find_method(hash);

	if (m ? !has_digits(strrchr(hash, '$') + 1, m->n_digits) : !has_digits(hash, DES_LENGTH))
		return NEVER_FITS;
	return password_is_costly(hash) ? COSTLY : NULL;
}
