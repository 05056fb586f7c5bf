/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A crt-list names a certificate file on each line, and then the host names that get it. "!" excludes a name:
 *
 *	FOLDER/autocert.pem !*
 *	FOLDER/sites-public/shop.pem.pem shop.example.com
 *	FOLDER/sites-public/wild.pem.pem *.example.com !shop.example.com
 *
 * The first line has the node's own certificate, for clients that ask for no known name. It matches no name, because
 * the node's name can be a site's, too. The list has all names in the certificates, not only those in the pool's
 * routes, because applications' labels and regular expressions can route further names.
 */
#include "agent/ingress/haproxy/crt_list.h"

#include <stdio.h>

#include "agent/base/items.h"
#include "agent/base/util.h"
#include "agent/ingress/acme/certificate.h"
#include "agent/ingress/pool/report.h"

/* A wildcard's line in a crt-list excludes at most this many names and bytes, because HAProxy refuses a line of 2,048
 * words or of 64 kB. */
#define EXCEPTIONS_MAX 2000
#define EXCEPTIONS_BYTES_MAX 60000
#define NAME_BYTES_MAX 253

/* These bits rank the certificate files that match a host name, and the highest sum wins. So each bit outweighs all
 * lower ones. */
enum {
	/* The certificate has the name itself, not only its wildcard. */
	MERIT_EXACT = 1 << 0,
	/* The pool configures this file for the wildcard, such as *.example.com, that covers the host name. */
	MERIT_OF_WILDCARD = 1 << 1,
	/* The pool no longer names this file, but keeps it for a site whose new file is unusable. */
	MERIT_FORMER = 1 << 2,
	MERIT_CHOSEN = 1 << 3, /* The name's own site is configured with this file. */
	MERIT_VALID = 1 << 4,
};

/* Returns whether `name` is a host name or wildcard that is safe to write into a crt-list. The names in a certificate
 * can be any text. */
static bool is_name(const char *name)
{
	const char *rest = str_starts_with(name, "*.") ? name + 2 : name;

	return *rest && !rest[strspn(rest, "abcdefghijklmnopqrstuvwxyz0123456789-_.")] &&
	       strlen(name) <= NAME_BYTES_MAX;
}

static char *wildcard_of(const char *name)
{
	return xasprintf("*%s", strchrnul(name, '.'));
}

void crt_list_add_copy(json_object *copies, const char *path, const char *text)
{
	AUTO_JSON json_object *index = json_object_new_object();

	certificate_index(text, index);
	json_object_object_foreach(index, name, description)
	{
		if (!is_name(name))
			continue;
		if (!json_object_object_get(copies, name))
			json_object_object_add(copies, name, json_object_new_object());
		json_object_object_add(json_object_object_get(copies, name), path,
			json_object_new_int64(site_certificate_read(description).expires));
	}
}

/* ---- choosing a certificate for each name ---- */

static bool has_valid(json_object *paths, int64_t now)
{
	if (!paths)
		return false;
	json_object_object_foreach(paths, path, expires)
	{
		(void)path;
		if (json_object_get_int64(expires) > now)
			return true;
	}
	return false;
}

bool crt_list_covers(json_object *copies, const char *host, int64_t now)
{
	AUTO_FREE char *wildcard = wildcard_of(host);

	return has_valid(json_object_object_get(copies, host), now) ||
	       has_valid(json_object_object_get(copies, wildcard), now);
}

/* Returns whether `path` is vipd's copy of `secret`, which may be NULL. The copy of "$SECRETS/FILE" is called
 * FILE.pem. */
static bool is_copy_of(const char *path, const char *secret)
{
	const char *copy = strrchr(path, '/'), *file = secret ? strchr(secret, '/') : NULL;

	return file && str_starts_with(copy, file) && str_equal(copy + strlen(file), ".pem");
}

static bool is_former(const struct pool *p, const char *path)
{
	for (size_t i = 0; i < p->haproxy->n_backends; i++)
		if (is_copy_of(path, p->haproxy->backends[i].own_certificate))
			return false;
	return true;
}

/* The state of the search for the best certificate file for one host name. */
struct choice {
	const struct pool *pool;
	int64_t now;
	/* The certificate files that the pool configures for the host name itself, and for the wildcard that covers it.
	 * Each is "$SECRETS/FILE" or NULL. */
	const char *chosen, *of_wildcard;
	const char *best; /* The path of the best file so far, or NULL. */
	int best_merits;
};

static void consider(struct choice *c, json_object *paths, int common_merits)
{
	if (!paths)
		return;
	json_object_object_foreach(paths, path, expires)
	{
		int merits = common_merits;

		if (is_copy_of(path, c->of_wildcard))
			merits |= MERIT_OF_WILDCARD;
		if (is_former(c->pool, path))
			merits |= MERIT_FORMER;
		if (is_copy_of(path, c->chosen))
			merits |= MERIT_CHOSEN;
		if (json_object_get_int64(expires) > c->now)
			merits |= MERIT_VALID;
		if (!c->best || merits > c->best_merits) {
			c->best = path;
			c->best_merits = merits;
		}
	}
}

/* Chooses the best certificate file for the host `name` from `copies`, and stores its path in `files` under that name.
 * Adds nothing if no certificate matches. */
static void choose(const struct pool *p, json_object *copies, const char *name, int64_t now,
	json_object *files)
{
	AUTO_FREE char *wildcard = wildcard_of(name);
	struct choice c = {
		p, now, pool_site_certificate(p, name), pool_site_certificate(p, wildcard)};

	consider(&c, json_object_object_get(copies, name), MERIT_EXACT);
	consider(&c, json_object_object_get(copies, wildcard), 0);
	if (c.best)
		json_object_object_add(files, name, json_object_new_string(c.best));
}

/* Returns the best certificate file for each host name in the pool's routes or in a certificate: {"NAME": "PATH"}. The
 * hosts in `ordered` have ACME certificates, and are left out. The caller releases the result. */
static json_object *choose_all(
	const struct pool *p, json_object *copies, json_object *ordered, int64_t now)
{
	const struct pool_haproxy *h = p->haproxy;
	json_object *files = json_object_new_object();

	if (!json_object_object_length(copies))
		return files;
	for (const struct pool_frontend *f = h->frontends; f < h->frontends + h->n_frontends; f++)
		for (size_t i = 0; pool_ends_tls(f) && i < f->link->n_routes; i++) {
			const char *host = str_or(f->link->routes[i].host_eq, "");

			if (is_name(host) && !json_object_object_get_ex(ordered, host, NULL))
				choose(p, copies, host, now, files);
		}
	json_object_object_foreach(copies, name, paths)
	{
		(void)paths;
		if (!json_object_object_get_ex(ordered, name, NULL))
			choose(p, copies, name, now, files);
	}
	return files;
}

/* ---- writing and parsing a crt-list ---- */

/* Writes " !NAME" for each name that matches `wildcard` but has another certificate file, which excludes the name from
 * the wildcard's line. */
static void put_exceptions(FILE *out, json_object *files, const char *wildcard)
{
	long end = ftell(out) + EXCEPTIONS_BYTES_MAX;
	int n = 0;

	json_object_object_foreach(files, name, path)
	{
		if (str_equal(strchr(name, '.'), wildcard + 1) &&
			!json_object_equal(path, json_object_object_get(files, wildcard)) &&
			n++ < EXCEPTIONS_MAX && ftell(out) < end)
			fprintf(out, " !%s", name);
	}
}

/* Returns the text of the pool's crt-list, which tells HAProxy the certificate file for each host name. A name with the
 * same file as its wildcard gets no line, and neither does one with an ACME certificate. So the list stays the same
 * when the former gets an ACME certificate. */
char *crt_list_format(const struct haproxy_settings *settings, const struct pool *p,
	json_object *copies, json_object *ordered, int64_t now)
{
	AUTO_JSON json_object *files = choose_all(p, copies, ordered, now);
	char *text;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	fprintf(out, "%s !*\n", settings->certificate);
	json_object_object_foreach(files, name, path)
	{
		AUTO_FREE char *wildcard = wildcard_of(name);

		if (*name != '*' &&
			json_object_equal(path, json_object_object_get(files, wildcard)))
			continue;
		fprintf(out, "%s %s", json_object_get_string(path), name);
		if (*name == '*')
			put_exceptions(out, files, name);
		fputc('\n', out);
	}
	fclose(out);
	return text;
}

char *crt_list_without(const char *list, const char *path)
{
	AUTO_FREE char *lines = xstrdup(list), *start = xasprintf("%s ", path);
	char *text;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	for (char *rest = lines, *line; (line = strsep(&rest, "\n"));)
		if (*line && !str_starts_with(line, start))
			fprintf(out, "%s\n", line);
	fclose(out);
	return text;
}

json_object *crt_list_parse(const char *list)
{
	AUTO_FREE char *lines = xstrdup(list);
	json_object *files = json_object_new_object();

	for (char *rest = lines, *line; (line = strsep(&rest, "\n"));) {
		const char *path = strsep(&line, " "), *name = strsep(&line, " ");

		if (name && is_name(name))
			json_object_object_add(files, name, json_object_new_string(path));
	}
	return files;
}
