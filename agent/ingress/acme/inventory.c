/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/acme/inventory.h"

#include <dirent.h>
#include <libgen.h>
#include <sodium.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/state_file.h"

int64_t inventory_now(void)
{
	return (int64_t)(wall_us() / 1000000);
}

char *inventory_path(const struct inventory *inv, const struct site *s)
{
	AUTO_FREE char *file = certificate_file(s->host, &s->validity, &s->origin);

	return xasprintf("%s/%s", inv->folder, file);
}

static int compare_site(const void *site, const void *host)
{
	return strcmp(((const struct site *)site)->host, host);
}

struct site *inventory_find(const struct inventory *inv, const char *host)
{
	return array_find(inv->sites, inv->n, sizeof(*inv->sites), host, compare_site);
}

struct site *inventory_add(struct inventory *inv, const char *host)
{
	size_t at = array_lower_bound(inv->sites, inv->n, sizeof(*inv->sites), host, compare_site);
	uint8_t digest[crypto_generichash_BYTES_MIN];
	struct site *s;

	if (at < inv->n && strcmp(inv->sites[at].host, host) == 0)
		return &inv->sites[at];
	s = ARRAY_INSERT(inv->sites, inv->n, at);
	*s = (struct site){.host = xstrdup(host)};
	crypto_generichash(digest, sizeof(digest), (const uint8_t *)host, strlen(host), NULL, 0);
	sodium_bin2base64(s->due_digest, sizeof(s->due_digest), digest, DUE_LEN / 4 * 3,
		sodium_base64_VARIANT_ORIGINAL);
	return s;
}

static void site_clear(struct site *s)
{
	free(s->host);
	free(s->owner);
	free(s->unwritten);
	free(s->error);
}

bool inventory_is_first(const struct inventory *inv, const struct site *s)
{
	const char *of = *s->origin.authority ? s->origin.authority : inv->first_authority;

	return !s->validity.until || strcmp(of, inv->authority) != 0;
}

bool inventory_is_outdated(const struct inventory *inv, const struct site *s)
{
	return s->validity.until &&
	       (inventory_is_first(inv, s) || s->origin.renewal < s->requested);
}

bool inventory_is_due(const struct inventory *inv, const struct site *s)
{
	return s->pool &&
	       (validity_due(&s->validity) <= inventory_now() || inventory_is_outdated(inv, s));
}

bool site_is_missing(const struct site *s)
{
	return s->pool && s->validity.until <= inventory_now();
}

void inventory_put(const struct inventory *inv, struct site *s, const struct validity *v,
	uint32_t renewal, char *text)
{
	s->validity = *v;
	s->origin = (struct origin){.renewal = renewal};
	memcpy(s->origin.authority, inv->authority, sizeof(s->origin.authority));
	s->retry_at = 0;
	free(s->error);
	s->error = NULL;
	free(s->unwritten);
	s->unwritten = text;
	s->write_at = 0;
}

/* Looks only at the form, because to parse thousands of certificates would hold up the start. */
static bool is_whole_pem(const char *text)
{
	const char *last = ""; /* line that begins or ends a block */

	for (const char *at = text; (at = strstr(at, "\n-")); at++)
		last = at + 1;
	return strncmp(last, "-----END ", strlen("-----END ")) == 0 && strstr(last + 1, "-----") &&
	       strstr(text, "PRIVATE KEY-----") && strstr(text, "CERTIFICATE-----");
}

/* HAProxy does not start with a damaged certificate in its folder, so that one moves to the folder above. */
static bool set_aside_if_damaged(const struct inventory *inv, const char *name)
{
	AUTO_FREE char *path = xasprintf("%s/%s", inv->folder, name);
	AUTO_FREE char *beside = xasprintf("%s-%s", inv->folder, name);
	AUTO_FREE char *text = file_content(path);
	int r;

	if (!text || is_whole_pem(text))
		return false;
	r = state_set_aside(path, beside);
	if (r < 0)
		log_warning(
			"%s: the file is damaged, and cannot be set aside: %s", path, strerror(-r));
	return true;
}

void inventory_load(struct inventory *inv)
{
	AUTO_FREE char *above = xstrdup(inv->folder);
	DIR *dir = opendir(inv->folder);
	struct dirent *e;

	state_find_asides(dirname(above));
	while (dir && (e = readdir(dir))) {
		struct validity v;
		struct origin origin;
		AUTO_FREE char *host = certificate_file_read(e->d_name, &v, &origin);
		struct site *s = host && !set_aside_if_damaged(inv, e->d_name)
					 ? inventory_add(inv, host)
					 : NULL;

		if (s && v.until > s->validity.until) {
			s->validity = v;
			s->origin = origin;
		}
	}
	if (dir)
		closedir(dir);
}

void inventory_remove_expired(struct inventory *inv)
{
	size_t n = 0;

	for (size_t i = 0; i < inv->n; i++) {
		struct site *s = &inv->sites[i];

		if (s->pool || s->validity.until > inventory_now()) {
			inv->sites[n++] = *s;
			continue;
		}
		if (s->validity.until) {
			AUTO_FREE char *path = inventory_path(inv, s);

			(void)unlink(path);
		}
		site_clear(s);
	}
	inv->n = n;
}

void inventory_done(struct inventory *inv)
{
	for (size_t i = 0; i < inv->n; i++)
		site_clear(&inv->sites[i]);
	free(inv->sites);
	free(inv->folder);
}
