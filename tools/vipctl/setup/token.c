/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/setup/token.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>

#include "agent/base/checksum.h"
#include "agent/base/util.h"

#define HEAD "vipd1/"
#define PLAIN "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._,:-"
#define BASE64 sodium_base64_VARIANT_URLSAFE_NO_PADDING
#define DAMAGED "the token is not whole; `vipctl token` on a member prints it again"
#define TOO_NEW "the token is of a later version of vipd; upgrade this host"

const char *const token_settings[TOKEN_SETTINGS] = {
	"cluster", "overlay_port", "services_zone", "named_range", "named_range6", "masters"};

static char *checksum_of(const char *text, size_t n)
{
	return xasprintf("%08" PRIx32, (uint32_t)checksum_add(CHECKSUM_START, text, n));
}

static void put_value(FILE *out, const char *value)
{
	for (; *value; value++)
		fprintf(out, strchr(PLAIN, *value) ? "%c" : "%%%02X", (unsigned char)*value);
}

char *token_format(const struct token *t)
{
	char key[sodium_base64_ENCODED_LEN(KEY_BYTES, BASE64)];
	AUTO_FREE char *text = NULL, *sum = NULL;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	for (size_t i = 0; i < t->keys.n; i++)
		fprintf(out, "%s%s", i ? "." : HEAD,
			sodium_bin2base64(
				key, sizeof(key), t->keys.list[i].bytes, KEY_BYTES, BASE64));
	fputc('/', out);
	put_value(out, t->contacts);
	for (size_t i = 0; i < TOKEN_SETTINGS; i++)
		if (t->values[i]) {
			fprintf(out, "/%s=", token_settings[i]);
			put_value(out, t->values[i]);
		}
	fclose(out);
	sum = checksum_of(text, n);
	return xasprintf("%s/%s", text, sum);
}

/* Returns a copy of `s` with each %XX decoded, or NULL for a bad escape or a control character. The caller frees it. */
static char *take_value(const char *s)
{
	AUTO_FREE char *value = xcalloc(1, strlen(s) + 1);

	for (unsigned char *to = (unsigned char *)value; *s; to++, s += *s == '%' ? 3 : 1) {
		*to = (unsigned char)*s;
		if (*s == '%' && (strnlen(s, 3) < 3 ||
					 sodium_hex2bin(to, 1, s + 1, 2, NULL, NULL, NULL) < 0))
			return NULL;
		if (*to < ' ')
			return NULL;
	}
	return STEAL(value);
}

static bool take_keys(char *list, struct keys *to)
{
	for (const char *key; (key = strsep(&list, ".")); to->n++) {
		size_t n = 0;

		if (to->n == KEYS_MAX ||
			sodium_base642bin(to->list[to->n].bytes, KEY_BYTES, key, strlen(key), NULL,
				&n, NULL, BASE64) < 0 ||
			n != KEY_BYTES)
			return false;
		to->list[to->n].id = key_id(to->list[to->n].bytes);
	}
	return true;
}

static const char *take_setting(char *value, struct token *to)
{
	const char *name = strsep(&value, "=");

	for (size_t i = 0; i < TOKEN_SETTINGS; i++) {
		if (strcmp(name, token_settings[i]) != 0)
			continue;
		if (!value || to->values[i])
			return DAMAGED;
		to->values[i] = take_value(value);
		return to->values[i] ? NULL : DAMAGED;
	}
	return TOO_NEW;
}

/*
 * Parses the keys, contacts and settings between a token's "vipd1/" and its checksum. Returns NULL, or an error text.
 */
static const char *take_fields(char *rest, struct token *to)
{
	const char *error = NULL;

	if (!take_keys(strsep(&rest, "/"), &to->keys) || !rest)
		return DAMAGED;
	to->contacts = take_value(strsep(&rest, "/"));
	if (!to->contacts || !*to->contacts)
		return DAMAGED;
	while (rest && !error)
		error = take_setting(strsep(&rest, "/"), to);
	return error;
}

static bool has_later_head(const char *text)
{
	for (const char *s = text; (s = strstr(s, "vipd")); s += 4) {
		size_t n = strspn(s + 4, "0123456789");

		if (n && s[4 + n] == '/')
			return true;
	}
	return false;
}

const char *token_parse(const char *text, struct token *ret)
{
	const char *start = strstr(text, HEAD), *error = DAMAGED;
	AUTO_FREE char *word = NULL, *sum = NULL;
	char *last;

	*ret = (struct token){0};
	if (!start && has_later_head(text))
		return TOO_NEW;
	if (!start)
		return "this is no token; `vipctl token` on a member prints one, which "
		       "begins with " HEAD;
	word = xstrndup(start, strspn(start, PLAIN "/=%"));
	last = strrchr(word, '/');
	sum = checksum_of(word, (size_t)(last - word));
	if (last >= word + strlen(HEAD) && strcmp(last + 1, sum) == 0) {
		*last = '\0';
		error = take_fields(word + strlen(HEAD), ret);
	}
	if (error)
		token_done(ret);
	return error;
}

void token_done(struct token *t)
{
	keys_wipe(&t->keys);
	free(STEAL(t->contacts));
	for (size_t i = 0; i < TOKEN_SETTINGS; i++)
		free(STEAL(t->values[i]));
}
