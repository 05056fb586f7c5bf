/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/own_certificates.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <time.h>

#include "agent/base/array.h"
#include "agent/base/checksum.h"
#include "agent/base/items.h"
#include "agent/base/state_file.h"
#include "agent/base/text.h"
#include "agent/base/util.h"
#include "agent/ingress/acme/certificate.h"
#include "agent/ingress/acme/certificates.h"
#include "agent/ingress/acme/hosts.h"
#include "agent/ingress/haproxy/crt_list.h"
#include "agent/ingress/haproxy/folder.h"
#include "agent/ingress/haproxy/spares.h"
#include "agent/ingress/pool/copies.h"
#include "agent/ingress/pool/report.h"

#define SECRET "$SECRETS/"
#define FILE_MAX 1000000 /* The largest certificate file that vipd reads, in bytes. */
/* A certificate is reported as expiring when less than 1/LAST_PART of its lifetime is left. */
#define LAST_PART 10
/* A pool's report names at most this many unusable certificates, and as many expiring ones. */
#define REPORTED_MAX 10

/* A certificate file that the operator provides, and that a pool's definition names. */
struct own {
	const char *name; /* The name has the form "$SECRETS/FILE". */
	enum {
		/* A frontend lists the file. HAProxy reads the original, unless that is unfit. */
		OWN_LISTED,
		OWN_SITE,
		OWN_AUTHORITY,
	} kind;
};

static void add_own(struct own **list, size_t *n, struct own own)
{
	if (!own.name || strncmp(own.name, SECRET, strlen(SECRET)) != 0)
		return;
	for (size_t i = 0; i < *n; i++)
		if ((*list)[i].kind == own.kind && strcmp((*list)[i].name, own.name) == 0)
			return;
	*ARRAY_ADD(*list, *n) = own;
}

/* Returns the operator's certificate files that the pool names, without duplicates. The caller frees the array. */
static struct own *list_own(const struct pool *p, size_t *ret_n)
{
	const struct pool_haproxy *h = p->haproxy;
	struct own *list = NULL;

	*ret_n = 0;
	for (size_t i = 0; i < h->n_backends; i++) {
		add_own(&list, ret_n, (struct own){h->backends[i].own_certificate, OWN_SITE});
		add_own(&list, ret_n, (struct own){h->backends[i].authority, OWN_AUTHORITY});
	}
	for (const struct pool_frontend *f = h->frontends; f < h->frontends + h->n_frontends; f++)
		for (size_t i = 0; i < f->n_certificates && !f->of_application; i++)
			add_own(&list, ret_n, (struct own){f->certificates[i], OWN_LISTED});
	return list;
}

/* ---- one file ---- */

static char *path_of(const struct haproxy_settings *settings, const struct own *own)
{
	return xasprintf("%s/%s", settings->secrets, own->name + strlen(SECRET));
}

static char *copy_of(
	const struct haproxy_settings *settings, const struct pool *p, const struct own *own)
{
	const char *file = own->name + strlen(SECRET);
	AUTO_FREE char *sites = haproxy_site_certificates(settings, p);

	if (own->kind == OWN_AUTHORITY)
		return haproxy_authority_path(settings, p, own->name);
	if (own->kind == OWN_SITE)
		return xasprintf("%s/%s.pem", sites, file);
	return haproxy_listed_path(settings, p, own->name);
}

static char *read_text(const char *path, char **ret_error)
{
	AUTO_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);

	if (fd >= 0)
		return text_read(fd, FILE_MAX, ret_error);
	*ret_error = xstrdup(strerror(errno));
	return NULL;
}

/* Returns the private key and the certificate chain from `path` as one text. As in HAProxy, the key may be in PATH.key
 * instead. On failure, returns NULL and sets *ret_error. The caller frees both texts. */
static char *read_with_key(const char *path, char **ret_error)
{
	AUTO_FREE char *chain = read_text(path, ret_error), *key = NULL, *ignored = NULL;
	AUTO_FREE char *key_path = xasprintf("%s.key", path);

	if (chain && !strstr(chain, "PRIVATE KEY"))
		key = read_text(key_path, &ignored);
	return chain ? certificate_join(str_or(key, ""), chain) : NULL;
}

/* Returns the first host name that is configured to use the file `own`, but that its certificate `text` does not cover.
 * Returns NULL if there is none. */
static const char *find_uncovered_host(
	const struct pool *p, const struct own *own, const char *text)
{
	const struct pool_haproxy *h = p->haproxy;
	struct validity v;

	for (const struct pool_frontend *f = h->frontends; f < h->frontends + h->n_frontends; f++)
		for (size_t i = 0;
			own->kind == OWN_SITE && pool_ends_tls(f) && i < f->link->n_routes; i++) {
			const struct pool_route *r = &f->link->routes[i];
			const char *name = pool_find_backend(h, r->backend)->own_certificate;

			if (r->host_eq && name && strcmp(name, own->name) == 0 &&
				certificate_examine(text, r->host_eq, &v))
				return r->host_eq;
		}
	return NULL;
}

/* Returns why a client would refuse the certificate `text`, or NULL if it is good. The caller frees the result. */
static char *find_flaw(
	const struct pool *p, const struct own *own, const char *text, struct validity *ret)
{
	const char *error = certificate_examine(text, NULL, ret), *host;

	if (error)
		return xstrdup(error);
	if (ret->until <= time(NULL))
		return certificate_say_date("it has expired at ", ret->until);
	if (ret->from > time(NULL))
		return certificate_say_date("it is not valid before ", ret->from);
	host = find_uncovered_host(p, own, text);
	if (host)
		return xasprintf("it is not for %s", host);
	return certificate_check_chain(text, time(NULL));
}

static bool is_valid_now(const char *text, const char *host)
{
	struct validity v;

	return !certificate_examine(text, host, &v) && v.from <= time(NULL) && time(NULL) < v.until;
}

/* Returns whether `new` lacks the intermediate certificate that `old` has, while `old` is still valid. Once `old` has
 * expired, the loss is accepted: an expired certificate is worse than a short chain, which some clients complete
 * themselves. `old` may be NULL. */
static bool loses_chain(const char *old, const char *new)
{
	return old && !str_equal(old, new) && certificate_loses_issuer(old, new) &&
	       is_valid_now(old, NULL);
}

/* Returns whether the certificate `new` should replace `old`, which may be NULL. A certificate with a flaw, such as a
 * missing host name, is better than none, but never replaces a good one. */
static bool is_better(const struct pool *p, const struct own *own, const char *new, const char *old)
{
	struct validity v;
	AUTO_FREE char *flaw = find_flaw(p, own, new, &v);
	AUTO_FREE char *old_flaw = old ? find_flaw(p, own, old, &v) : NULL;

	if (loses_chain(old, new))
		return false;
	return !flaw || ((!old || old_flaw) && is_valid_now(new, NULL));
}

/* Returns the path of the file with the checksum of the last version of this certificate that HAProxy has refused. That
 * file spares testing the same version again. The caller frees the result. */
static char *refused_path(const struct haproxy_settings *settings, const struct own *own)
{
	return xasprintf("%s/refused-%s", settings->folder, own->name + strlen(SECRET));
}

static char *checksum_text(const char *text)
{
	return xasprintf("%016" PRIx64 "\n", checksum_add(CHECKSUM_START, text, strlen(text)));
}

static bool was_refused(
	const struct haproxy_settings *settings, const struct own *own, const char *text)
{
	AUTO_FREE char *path = refused_path(settings, own), *noted = file_content(path),
		       *sum = checksum_text(text);

	return noted && strcmp(noted, sum) == 0;
}

/* Returns whether HAProxy accepts the certificate `text` in a trial, and remembers a refusal. A refusal during a real
 * reload would stop the whole pool. */
static bool is_accepted(const struct haproxy_settings *settings, const struct own *own,
	const char *text, const char *temporary)
{
	AUTO_FREE char *path = refused_path(settings, own), *sum = checksum_text(text);

	if (was_refused(settings, own, text))
		return false;
	if (folder_takes_certificate(settings, text))
		return true;
	(void)state_write(path, temporary, sum);
	return false;
}

/* Returns the content of the operator's certificate file if it should replace vipd's copy `old`, and otherwise NULL.
 * The caller frees the result. */
static char *next_certificate(const struct haproxy_settings *settings, const struct pool *p,
	const struct own *own, const char *old, const char *temporary)
{
	AUTO_FREE char *path = path_of(settings, own), *error = NULL;
	AUTO_FREE char *text = read_with_key(path, &error);

	if (!text || strcmp(text, str_or(old, "")) == 0 || !is_better(p, own, text, old))
		return NULL;
	return is_accepted(settings, own, text, temporary) ? STEAL(text) : NULL;
}

/* Returns the text that should replace `old`, vipd's copy of a CA file, or NULL to keep the copy. HAProxy refuses the
 * whole pool if the copy is missing. So without a usable file or a copy, the node's own certificate stands in. That is
 * safe, because it has signed nothing. The caller frees the result. */
static char *next_authority(
	const struct haproxy_settings *settings, const struct own *own, const char *old)
{
	AUTO_FREE char *path = path_of(settings, own), *error = NULL;
	AUTO_FREE char *text = read_text(path, &error);

	if (text && strcmp(text, str_or(old, "")) != 0 && certificate_is_list(text))
		return STEAL(text);
	return old ? NULL : file_content(settings->certificate);
}

/* Tells HAProxy's configuration whether to name the copy of a listed file. Otherwise a reload for any other reason
 * would serve a certificate that vipd has not taken. A half-written file changes nothing. */
static void mark_copy(const struct haproxy_settings *settings, const struct own *own,
	const char *copy, const char *temporary)
{
	AUTO_FREE char *path = path_of(settings, own), *error = NULL;
	AUTO_FREE char *text = read_with_key(path, &error), *taken = file_content(copy);
	AUTO_FREE char *mark = xasprintf("%s" HAPROXY_USE_COPY, copy);
	struct validity v;

	if (!text || !taken)
		return;
	if (str_equal(text, taken))
		(void)unlink(mark);
	else if (access(mark, F_OK) < 0 && !certificate_examine(text, NULL, &v) &&
		 is_valid_now(taken, NULL))
		(void)state_write(mark, temporary, "\n");
}

static void take_one(
	const struct haproxy_settings *settings, const struct pool *p, const struct own *own)
{
	AUTO_FREE char *copy = copy_of(settings, p, own), *old = file_content(copy);
	AUTO_FREE char *folder = xstrndup(copy, (size_t)(strrchr(copy, '/') - copy));
	AUTO_FREE char *temporary = xasprintf("%s/certificate.new", settings->folder);
	AUTO_FREE char *text = NULL;

	if (own->kind == OWN_AUTHORITY)
		text = next_authority(settings, own, old);
	else
		text = next_certificate(settings, p, own, old, temporary);
	if (text && *text && state_make_folder(folder, 0700) == 0)
		(void)state_write(copy, temporary, text);
	if (own->kind == OWN_LISTED)
		mark_copy(settings, own, copy, temporary);
}

/* ---- the folders ---- */

static glob_t find_files(const char *folder, const char *pattern, int flags)
{
	AUTO_FREE char *both = xasprintf("%s/%s", folder, pattern);
	glob_t found = {0};

	(void)glob(both, flags, NULL, &found);
	return found;
}

static bool is_named(const struct haproxy_settings *settings, const struct pool *const *pools,
	size_t n, const char *copy)
{
	bool found = false;

	for (size_t i = 0; i < n && !found; i++) {
		size_t n_own;
		AUTO_FREE struct own *list = list_own(pools[i], &n_own);

		for (size_t k = 0; k < n_own && !found; k++) {
			AUTO_FREE char *path = copy_of(settings, pools[i], &list[k]);

			found = strcmp(path, copy) == 0;
		}
	}
	return found;
}

static bool has_own(const struct haproxy_settings *settings, const struct pool *const *pools,
	size_t n, const char *host)
{
	for (size_t i = 0; i < n; i++) {
		const struct own own = {pool_site_certificate(pools[i], host), OWN_SITE};
		AUTO_FREE char *copy = own.name ? copy_of(settings, pools[i], &own) : NULL;
		AUTO_FREE char *text = copy ? file_content(copy) : NULL;

		if (text && is_valid_now(text, host))
			return true;
	}
	return false;
}

/* Reads the name of an ACME certificate's file, and returns its host name and whether it is still valid. Returns NULL
 * for any other file. The caller frees the result. */
static char *host_of_ordered(const char *path, bool *ret_is_valid)
{
	struct validity v;
	struct origin origin;
	char *host = certificate_file_read(strrchr(path, '/') + 1, &v, &origin);

	*ret_is_valid = host && v.until > time(NULL);
	return host;
}

static void add_ordered(const char *folder, json_object *hosts)
{
	glob_t files = find_files(folder, "*.pem", 0);

	for (size_t i = 0; i < files.gl_pathc; i++) {
		bool is_valid;
		AUTO_FREE char *host = host_of_ordered(files.gl_pathv[i], &is_valid);

		if (is_valid)
			json_object_object_add(hosts, host, NULL);
	}
	globfree(&files);
}

/* Returns an object whose keys are the hosts for which the pool has a valid ACME certificate. The caller releases
 * it. */
static json_object *list_ordered(const struct haproxy_settings *settings, const struct pool *p)
{
	AUTO_FREE char *copies = haproxy_ordered_copies(settings, p);
	json_object *hosts = json_object_new_object();

	if (settings->certificates) {
		add_ordered(settings->certificates, hosts);
		add_ordered(copies, hosts);
	}
	return hosts;
}

/* Returns an index of vipd's copies of the pool's site certificates: {"NAME": {"PATH": EXPIRES}}. The caller releases
 * it. */
static json_object *read_copies(const struct haproxy_settings *settings, const struct pool *p)
{
	AUTO_FREE char *sites = haproxy_site_certificates(settings, p);
	json_object *copies = json_object_new_object();
	glob_t files = find_files(sites, "*.pem", 0);

	for (size_t i = 0; i < files.gl_pathc; i++) {
		AUTO_FREE char *text = file_content(files.gl_pathv[i]);

		crt_list_add_copy(copies, files.gl_pathv[i], str_or(text, ""));
	}
	globfree(&files);
	return copies;
}

static bool uses_list(const struct haproxy_settings *settings, const struct pool *p)
{
	for (size_t i = 0; i < p->haproxy->n_frontends; i++)
		if (haproxy_has_crt_list(settings, p, &p->haproxy->frontends[i]))
			return true;
	return false;
}

static char *list_path(const struct haproxy_settings *settings, const struct pool *p)
{
	AUTO_FREE char *sites = haproxy_site_certificates(settings, p);

	return xasprintf("%s" HAPROXY_CRT_LIST, sites);
}

/* Writes `text` to the crt-list at `path` if it differs, in a way that survives a power cut. Returns whether the file
 * has the text now. */
static bool write_list(const char *path, const char *text)
{
	AUTO_FREE char *old = file_content(path), *temporary = xasprintf("%s.new", path);

	return str_equal(old, text) || state_write(path, temporary, text) == 0;
}

static void update_list(const struct haproxy_settings *settings, const struct pool *p)
{
	AUTO_JSON json_object *copies = read_copies(settings, p),
			      *ordered = list_ordered(settings, p);
	AUTO_FREE char *text = crt_list_format(settings, p, copies, ordered, time(NULL));
	AUTO_FREE char *path = list_path(settings, p);

	(void)write_list(path, text);
}

/* Deletes the copy of a certificate, but only after taking it out of the pool's crt-list. HAProxy may start at any
 * time, and would fail if the list named a missing file. */
static void remove_copy(const char *copy)
{
	AUTO_FREE char *path =
		xasprintf("%.*s" HAPROXY_CRT_LIST, (int)(strrchr(copy, '/') - copy), copy);
	AUTO_FREE char *list = file_content(path);
	AUTO_FREE char *rest = list ? crt_list_without(list, copy) : NULL;
	AUTO_FREE char *mark = xasprintf("%s" HAPROXY_USE_COPY, copy);

	(void)unlink(mark);
	if (rest ? write_list(path, rest) : errno == ENOENT)
		(void)unlink(copy);
}

/* Returns whether the file `copy`, which the pool no longer names, is still the only valid certificate for one of the
 * pool's hosts. */
static bool is_needed(
	const struct haproxy_settings *settings, const struct pool *p, const char *copy)
{
	const struct pool_haproxy *h = p->haproxy;
	AUTO_FREE char *sites = haproxy_site_certificates(settings, p), *text = file_content(copy);
	AUTO_FREE char *here = xasprintf("%s%s", sites, strrchr(copy, '/'));
	AUTO_JSON json_object *ordered = NULL;

	if (!text || strcmp(here, copy) != 0)
		return false;
	ordered = list_ordered(settings, p);
	for (const struct pool_frontend *f = h->frontends; f < h->frontends + h->n_frontends; f++)
		for (size_t i = 0; pool_ends_tls(f) && i < f->link->n_routes; i++) {
			const char *host = f->link->routes[i].host_eq;

			if (host && is_valid_now(text, host) && !has_own(settings, &p, 1, host) &&
				!json_object_object_get_ex(ordered, host, NULL))
				return true;
		}
	return false;
}

static void remove_others(
	const struct haproxy_settings *settings, const struct pool *const *pools, size_t n)
{
	glob_t copies = find_files(settings->folder, "{sites,listed,trusted}-*/*.pem", GLOB_BRACE);

	for (size_t i = 0; i < copies.gl_pathc; i++) {
		bool stays = is_named(settings, pools, n, copies.gl_pathv[i]);

		for (size_t k = 0; k < n && !stays; k++)
			stays = is_needed(settings, pools[k], copies.gl_pathv[i]);
		if (!stays)
			remove_copy(copies.gl_pathv[i]);
	}
	globfree(&copies);
}

/* ---- ACME certificates that would hide the operator's ---- */

/* The certificates that this node's pools have and want. Each array has an item for each pool. */
struct demand {
	size_t n;
	const struct pool *const *pools;
	/* Each item indexes the operator's certificates by host name (read_copies()). */
	json_object *copies;
	/* Each item has the hosts that want an ACME certificate (list_wanted()). */
	json_object *wanted;
};

/* Returns an object whose keys are the hosts for which the pool orders ACME certificates. The caller releases it. */
static json_object *list_wanted(const struct pool *p, const struct slots *tasks)
{
	AUTO_FREE char *lines = hosts_of_pool(p, tasks);
	json_object *hosts = json_object_new_object();

	for (char *rest = lines, *line; (line = strsep(&rest, "\n"));)
		json_object_object_add(hosts, strsep(&line, " "), NULL);
	return hosts;
}

/* Returns whether the host's ACME certificate must leave HAProxy's folder, so that an operator's certificate is served.
 * HAProxy prefers the ACME certificate to a wildcard, even if it has expired or nobody renews it. */
static bool hides_own_certificate(const struct haproxy_settings *settings, const struct demand *d,
	const char *host, bool is_valid)
{
	bool has_copy = false, is_used = false;

	for (size_t i = 0; i < d->n; i++) {
		bool covers =
			crt_list_covers(json_object_array_get_idx(d->copies, i), host, time(NULL));

		has_copy |= covers;
		if (json_object_object_get_ex(json_object_array_get_idx(d->wanted, i), host, NULL))
			is_used |= is_valid || !covers;
	}
	return has_copy && (!is_used || has_own(settings, d->pools, d->n, host));
}

/* If `away` is set, moves the ACME certificates that hide an operator's certificate out of HAProxy's folder. Otherwise
 * moves those back that no longer hide one, and deletes those that have expired meanwhile. */
static void move_ordered(const struct haproxy_settings *settings, const struct demand *d, bool away)
{
	AUTO_FREE char *aside = xasprintf("%s" CERTIFICATES_UNUSED, settings->folder);
	const char *to = away ? aside : settings->certificates;
	glob_t files = find_files(away ? settings->certificates : aside, "*.pem", 0);

	for (size_t i = 0; i < files.gl_pathc; i++) {
		const char *path = files.gl_pathv[i];
		bool is_valid;
		AUTO_FREE char *host = host_of_ordered(path, &is_valid);
		AUTO_FREE char *target = xasprintf("%s%s", to, strrchr(path, '/'));

		if (host && !away && !is_valid)
			(void)unlink(path);
		else if (host && hides_own_certificate(settings, d, host, is_valid) == away &&
			 state_make_folder(to, 0700) == 0)
			(void)rename(path, target);
	}
	globfree(&files);
}

/* Copies the ACME certificate at `path` into the pool's own folder, and adds the copy's path to `kept`. */
static void copy_ordered(const struct haproxy_settings *settings, const struct pool *p,
	const char *path, json_object *kept)
{
	AUTO_FREE char *folder = haproxy_ordered_copies(settings, p);
	AUTO_FREE char *copy = xasprintf("%s%s", folder, strrchr(path, '/'));
	AUTO_FREE char *text = file_content(path), *old = file_content(copy);
	AUTO_FREE char *temporary = xasprintf("%s/certificate.new", settings->folder);

	if (text && !str_equal(text, old) && state_make_folder(folder, 0700) == 0)
		(void)state_write(copy, temporary, text);
	json_object_object_add(kept, copy, NULL);
}

/* An ACME certificate leaves HAProxy's folder for the sake of one pool, but other pools may still want it. Gives these
 * a copy, and deletes all other such copies. Their folders stay, because HAProxy's configuration names them. */
static void update_ordered_copies(const struct haproxy_settings *settings, const struct demand *d)
{
	AUTO_FREE char *aside = xasprintf("%s" CERTIFICATES_UNUSED, settings->folder);
	AUTO_JSON json_object *kept = json_object_new_object();
	glob_t files = find_files(aside, "*.pem", 0), copies;

	for (size_t i = 0; i < files.gl_pathc; i++) {
		bool is_valid;
		AUTO_FREE char *host = host_of_ordered(files.gl_pathv[i], &is_valid);

		for (size_t k = 0; is_valid && k < d->n; k++) {
			json_object *wanted = json_object_array_get_idx(d->wanted, k);

			if (json_object_object_get_ex(wanted, host, NULL) &&
				!has_own(settings, &d->pools[k], 1, host))
				copy_ordered(settings, d->pools[k], files.gl_pathv[i], kept);
		}
	}
	globfree(&files);
	copies = find_files(settings->folder, "ordered-*/*.pem", 0);
	for (size_t i = 0; i < copies.gl_pathc; i++)
		if (!json_object_object_get_ex(kept, copies.gl_pathv[i], NULL))
			(void)unlink(copies.gl_pathv[i]);
	globfree(&copies);
}

static void sort_ordered(const struct haproxy_settings *settings, const struct pool *const *pools,
	size_t n, const struct slots *tasks)
{
	AUTO_JSON json_object *copies = json_object_new_array(), *wanted = json_object_new_array();
	const struct demand d = {n, pools, copies, wanted};

	for (size_t i = 0; i < n; i++) {
		json_object_array_add(copies, read_copies(settings, pools[i]));
		json_object_array_add(wanted, list_wanted(pools[i], tasks));
	}
	move_ordered(settings, &d, false);
	move_ordered(settings, &d, true);
	update_ordered_copies(settings, &d);
}

/* ---- updating all copies ---- */

void own_certificates_take(const struct haproxy_settings *settings, const struct pool *const *pools,
	size_t n, const struct slots *tasks)
{
	for (size_t i = 0; i < n; i++) {
		size_t n_own;
		AUTO_FREE struct own *list = list_own(pools[i], &n_own);

		for (size_t k = 0; k < n_own; k++)
			take_one(settings, pools[i], &list[k]);
	}
	if (settings->certificates)
		sort_ordered(settings, pools, n, tasks);
	remove_others(settings, pools, n);
	for (size_t i = 0; i < n; i++)
		if (uses_list(settings, pools[i]))
			update_list(settings, pools[i]);
}

uint64_t own_certificates_checksum(const struct haproxy_settings *settings, const struct pool *p)
{
	AUTO_FREE char *pattern = xasprintf(
		"{sites,listed,trusted,ordered}-%s{/*.pem," HAPROXY_CRT_LIST "}", p->name);
	glob_t copies = find_files(settings->folder, pattern, GLOB_BRACE);
	uint64_t sum = CHECKSUM_START;

	for (size_t i = 0; i < copies.gl_pathc; i++) {
		AUTO_FREE char *text = file_content(copies.gl_pathv[i]);

		sum = checksum_add(sum, str_or(text, ""), strlen(str_or(text, "")));
	}
	globfree(&copies);
	return sum;
}

/* ---- the report ---- */

/* Records what is wrong with `object`, a file or a host name, if there is room for it. Frees `text`. */
static void add_fault(
	struct pool_faults *faults, enum pool_fault kind, const char *object, char *text)
{
	if (!pool_faults_add(faults, kind, object, text, REPORTED_MAX) && kind == POOL_FAULT_UNFIT)
		pool_faults_add(faults, POOL_FAULT_INCOMPLETE, NULL, NULL, 0);
	free(text);
}

/* Reports the operator's certificate file if it is unusable or about to expire. A frontend may also list a folder of
 * certificates, which vipd does not examine. */
static void report_file(const struct haproxy_settings *settings, const struct pool *p,
	const struct own *own, struct pool_faults *faults)
{
	AUTO_FREE char *path = path_of(settings, own), *copy = copy_of(settings, p, own);
	char *flaw = NULL;
	AUTO_FREE char *text = read_with_key(path, &flaw), *taken = file_content(copy);
	struct validity v = {0};
	struct stat st;

	if (text)
		flaw = find_flaw(p, own, text, &v);
	if (text && !flaw && loses_chain(taken, text))
		flaw = xstrdup("it lacks its issuer's certificate, which the file had before; "
			       "use the full chain");
	if (text && !flaw && was_refused(settings, own, text))
		flaw = xstrdup("HAProxy refuses it; its key or a signature may be too weak");
	if (flaw && own->kind == OWN_LISTED && stat(path, &st) == 0 && S_ISDIR(st.st_mode))
		free(flaw);
	else if (flaw)
		add_fault(faults, POOL_FAULT_UNFIT, path, flaw);
	else if (v.until - time(NULL) < (v.until - v.from) / LAST_PART)
		add_fault(faults, POOL_FAULT_EXPIRING, path,
			certificate_say_date("it expires at ", v.until));
}

static void report_authority(const struct haproxy_settings *settings, const struct pool *p,
	const struct own *own, struct pool_faults *faults)
{
	AUTO_FREE char *path = path_of(settings, own), *copy = copy_of(settings, p, own);
	char *flaw = NULL;
	AUTO_FREE char *text = read_text(path, &flaw), *taken = file_content(copy);

	if (text && strcmp(text, str_or(taken, "-")) != 0 && !certificate_is_list(text))
		flaw = xstrdup("it is no certificate");
	if (flaw)
		add_fault(faults, POOL_FAULT_UNFIT, path, flaw);
}

/* Returns whether `host` has a certificate of its own, or one of the frontend's certificates covers it. A certificate
 * of which vipd has no copy is assumed to cover it. */
static bool is_covered(const struct haproxy_settings *settings, const struct pool *p,
	const struct pool_frontend *f, const char *host)
{
	bool found = pool_site_certificate(p, host);

	for (size_t i = 0; i < f->n_certificates && !found; i++) {
		AUTO_FREE char *copy = copy_of(settings, p, &(struct own){f->certificates[i]});
		AUTO_FREE char *text = file_content(copy);
		struct validity v;

		found = !text || !certificate_examine(text, host, &v);
	}
	return found;
}

void own_certificates_report(
	const struct haproxy_settings *settings, const struct pool *p, struct pool_faults *faults)
{
	const struct pool_haproxy *h = p->haproxy;
	size_t n;
	AUTO_FREE struct own *list = list_own(p, &n);

	for (size_t i = 0; i < n; i++)
		if (list[i].kind == OWN_AUTHORITY)
			report_authority(settings, p, &list[i], faults);
		else
			report_file(settings, p, &list[i], faults);
	for (const struct pool_frontend *f = h->frontends; f < h->frontends + h->n_frontends; f++) {
		bool only_listed = pool_ends_tls(f) && !pool_has_own_certificate(f);

		for (size_t i = 0; only_listed && i < f->link->n_routes; i++) {
			const char *host = f->link->routes[i].host_eq;

			if (host && !is_covered(settings, p, f, host))
				add_fault(faults, POOL_FAULT_UNFIT, host,
					xstrdup("no certificate of its frontend is for this name"));
		}
	}
}

/* Returns whether the host's own file is in use as it is now, and has no flaw that concerns this host. */
static bool file_fits(
	const struct haproxy_settings *settings, const struct pool *p, const char *host)
{
	const struct own own = {pool_site_certificate(p, host), OWN_SITE};
	AUTO_FREE char *path = NULL, *copy = NULL, *text = NULL, *taken = NULL, *flaw = NULL;

	if (!own.name)
		return false;
	path = path_of(settings, &own);
	copy = copy_of(settings, p, &own);
	text = read_with_key(path, &flaw);
	taken = file_content(copy);
	if (!text || !str_equal(text, taken) || !is_valid_now(text, host))
		return false;
	flaw = certificate_check_chain(text, time(NULL));
	return !flaw;
}

void own_certificates_mark_fitting(const struct haproxy_settings *settings, const struct pool *p,
	const struct pool_faults *faults, json_object *sites)
{
	json_object_object_foreach(sites, host, found)
	{
		struct site_certificate c = site_certificate_read(found);

		c.file_fits = found &&
			      pool_faults_of_file(faults, pool_site_certificate(p, host)) &&
			      file_fits(settings, p, host);
		if (c.file_fits)
			json_object_object_add(sites, host, site_certificate_write(&c));
	}
}

/* Returns whether vipd has a usable copy of the operator's file. `is_fit` says that the original has no flaw. It has
 * then replaced the copy, which needs no second examination. */
static bool has_usable_copy(const struct haproxy_settings *settings, const struct pool *p,
	const struct own *own, bool is_fit)
{
	AUTO_FREE char *copy = copy_of(settings, p, own), *text = file_content(copy);
	AUTO_FREE char *flaw = NULL;
	struct validity v;

	if (!text)
		return false;
	if (own->kind == OWN_AUTHORITY) {
		AUTO_FREE char *stand_in = file_content(settings->certificate);

		return !str_equal(text, stand_in);
	}
	if (!is_fit)
		flaw = find_flaw(p, own, text, &v);
	return !flaw;
}

json_object *own_certificates_copies(const struct haproxy_settings *settings, const struct pool *p,
	const struct pool_faults *faults)
{
	bool all_fit = !faults->unfit;
	json_object *copies = json_object_new_object();
	size_t n;
	AUTO_FREE struct own *list = list_own(p, &n);

	for (size_t i = 0; i < n && i < REPORT_SITES_MAX; i++) {
		bool is_usable = has_usable_copy(settings, p, &list[i], all_fit);

		copies_set(copies, list[i].name, is_usable ? COPY_USABLE : COPY_MISSING);
	}
	return copies;
}

/* ---- which certificate each site has ---- */

static void index_file(const char *path, json_object *index)
{
	AUTO_FREE char *error = NULL, *text = read_text(path, &error);

	certificate_index(str_or(text, ""), index);
}

/* Adds the folder's certificates to `index`. Unless `hosts` is NULL, only the files for those hosts are read, because
 * there can be thousands of ACME certificates. */
static void index_folder(const char *folder, json_object *hosts, json_object *index)
{
	glob_t files = folder ? find_files(folder, "*.pem", 0) : (glob_t){0};

	for (size_t i = 0; i < files.gl_pathc; i++) {
		const char *file = strrchr(files.gl_pathv[i], '/') + 1;
		AUTO_FREE char *host = xstrndup(file, strcspn(file, "_"));

		if (!hosts || json_object_object_get_ex(hosts, host, NULL))
			index_file(files.gl_pathv[i], index);
	}
	globfree(&files);
}

static void index_ordered(const struct haproxy_settings *settings, const struct pool *p,
	json_object *hosts, json_object *index)
{
	AUTO_FREE char *copies =
		settings->certificates ? haproxy_ordered_copies(settings, p) : NULL;

	index_folder(settings->certificates, hosts, index);
	index_folder(copies, hosts, index);
}

/* Adds the certificate in the file `path` to `index` under `name` only, whatever names the certificate has. */
static void index_as(const char *path, const char *name, json_object *index)
{
	AUTO_JSON json_object *all = json_object_new_object();

	index_file(path, all);
	json_object_object_add(index, name, json_object_get(json_object_object_get(all, "")));
}

static void index_list(const struct haproxy_settings *settings, const struct pool *p,
	json_object *hosts, json_object *index)
{
	AUTO_FREE char *path = list_path(settings, p), *list = file_content(path);
	AUTO_JSON json_object *files = crt_list_parse(str_or(list, ""));

	index_as(settings->certificate, "", index);
	json_object_object_foreach(files, name, file)
	{
		if (*name == '*' || json_object_object_get_ex(hosts, name, NULL))
			index_as(json_object_get_string(file), name, index);
	}
}

/* Returns the frontend's certificates by host name. They are read in the order of HAProxy's `bind` line, and the first
 * one for a name wins. The caller releases the result. */
static json_object *index_frontend(const struct haproxy_settings *settings, const struct pool *p,
	const struct pool_frontend *f, json_object *hosts)
{
	AUTO_FREE char *sites = haproxy_site_certificates(settings, p);
	json_object *index = json_object_new_object();

	if (haproxy_has_crt_list(settings, p, f)) {
		index_list(settings, p, hosts, index);
		index_ordered(settings, p, hosts, index);
		return index;
	}
	for (size_t i = 0; i < (f->n_certificates ?: 1); i++)
		if (f->n_certificates && str_starts_with(f->certificates[i], SECRET)) {
			const struct own own = {f->certificates[i], OWN_LISTED};
			AUTO_FREE char *copy = copy_of(settings, p, &own),
				       *path = path_of(settings, &own);

			index_file(access(copy, F_OK) == 0 ? copy : path, index);
		} else {
			index_file(settings->certificate, index);
			index_ordered(settings, p, hosts, index);
		}
	index_folder(sites, NULL, index);
	return index;
}

/* Returns the certificate in `index` that is for this host name, or NULL. */
static json_object *find_for_host(json_object *index, const char *host)
{
	AUTO_FREE char *wildcard = xasprintf("*%s", strchrnul(host, '.'));

	return json_object_object_get(index, host) ?: json_object_object_get(index, wildcard);
}

/* Adds those of `hosts` to `trusted` for which the frontend has a valid certificate that is not self-signed. An ACME
 * certificate is known by its file's name, because to read thousands would delay each change of HAProxy. */
static void add_trusted(const struct haproxy_settings *settings, const struct pool *p,
	const struct pool_frontend *f, json_object *hosts, json_object *trusted)
{
	AUTO_JSON json_object *ordered =
		pool_has_own_certificate(f) ? list_ordered(settings, p) : NULL;
	AUTO_JSON json_object *others = json_object_new_object(), *index = NULL;

	json_object_object_foreach(hosts, host, unused)
	{
		bool is_ordered = json_object_object_get_ex(ordered, host, NULL);

		json_object_object_add(is_ordered ? trusted : others, host, unused);
	}
	if (json_object_object_length(others))
		index = index_frontend(settings, p, f, others);
	json_object_object_foreach(others, other, none)
	{
		const struct site_certificate c =
			site_certificate_read(find_for_host(index, other));

		if (site_certificate_is_valid(&c))
			json_object_object_add(trusted, other, none);
	}
}

json_object *own_certificates_upgraded(const struct haproxy_settings *settings,
	const struct pool *p, const struct spares_wanted *wanted)
{
	AUTO_JSON json_object *hosts = spares_upgrades(wanted);
	json_object *trusted = json_object_new_object();
	const struct pool_frontend *to = NULL;

	/* A pool has one map, so the first frontend decides. Usually the second is its twin for IPv6. */
	for (size_t i = 0; i < p->haproxy->n_frontends && !to; i++)
		to = pool_find_upgrade(p, &p->haproxy->frontends[i]);
	if (to && json_object_object_length(hosts))
		add_trusted(settings, p, to, hosts, trusted);
	return trusted;
}

static void mark_upgraded(const struct haproxy_settings *settings, const struct pool *p,
	const struct slots *tasks, json_object *sites)
{
	struct spares_wanted *wanted = spares_wanted_new(p, tasks);
	AUTO_JSON json_object *upgraded = own_certificates_upgraded(settings, p, wanted);

	json_object_object_foreach(sites, host, found)
	{
		struct site_certificate c = site_certificate_read(found);

		c.redirects = found && json_object_object_get_ex(upgraded, host, NULL);
		if (c.redirects)
			json_object_object_add(sites, host, site_certificate_write(&c));
	}
	spares_wanted_free(wanted);
}

/* Adds the frontend's host names as keys to `sites`. Returns an object with only the keys that are new, which the
 * caller releases. */
static json_object *add_hosts(const struct pool *p, const struct pool_frontend *f,
	const struct slots *tasks, json_object *sites)
{
	json_object *hosts = json_object_new_object();
	AUTO_FREE char *lines = NULL;
	size_t n;
	FILE *out = xopen_memstream(&lines, &n);

	for (size_t i = 0; i < f->link->n_routes; i++)
		fprintf(out, "%s\n", str_or(f->link->routes[i].host_eq, ""));
	if (f->protocol == POOL_HTTPS)
		spares_write_hosts(p, tasks, out);
	fclose(out);
	for (char *rest = lines; rest;) {
		char *line = strsep(&rest, "\n"), *host = strsep(&line, " ");

		if (*host && !json_object_object_get_ex(sites, host, NULL)) {
			json_object_object_add(sites, host, NULL);
			json_object_object_add(hosts, host, NULL);
		}
	}
	return hosts;
}

/* Removes host names from `sites` until they fit into a report. Those with a valid certificate go first, and the last
 * of them first. `hosts` has the names of each frontend. Returns whether some had to go, and all of these are valid. */
static bool make_room(const struct haproxy_settings *settings, const struct pool *p,
	json_object *hosts, json_object *sites)
{
	AUTO_JSON json_object *valid = json_object_new_object();
	int n_others, room_for_valid, room_for_others = REPORT_SITES_MAX;

	if (json_object_object_length(sites) <= REPORT_SITES_MAX)
		return false;
	for (size_t i = 0; i < p->haproxy->n_frontends; i++)
		if (json_object_array_get_idx(hosts, i))
			add_trusted(settings, p, &p->haproxy->frontends[i],
				json_object_array_get_idx(hosts, i), valid);
	n_others = json_object_object_length(sites) - json_object_object_length(valid);
	room_for_valid = REPORT_SITES_MAX - n_others;
	json_object_object_foreach(sites, host, unused)
	{
		int *room = json_object_object_get_ex(valid, host, NULL) ? &room_for_valid
									 : &room_for_others;

		(void)unused;
		if (--*room < 0)
			json_object_object_del(sites, host);
	}
	return n_others <= REPORT_SITES_MAX;
}

/* Gives those of the frontend's `hosts` that are keys of `sites` their certificate there. The choice mirrors HAProxy's:
 * the first certificate with the exact name, else the first with a matching wildcard, else the first of all. */
static void add_certificates(const struct haproxy_settings *settings, const struct pool *p,
	const struct pool_frontend *f, json_object *hosts, json_object *sites)
{
	AUTO_JSON json_object *listed = json_object_new_object(), *index = NULL;

	json_object_object_foreach(hosts, name, unused)
	{
		if (json_object_object_get_ex(sites, name, NULL))
			json_object_object_add(listed, name, unused);
	}
	if (json_object_object_length(listed))
		index = index_frontend(settings, p, f, listed);
	json_object_object_foreach(listed, host, found)
	{
		found = find_for_host(index, host) ?: json_object_object_get(index, "");
		json_object_object_add(sites, host, json_object_get(found));
	}
}

json_object *own_certificates_of_sites(const struct haproxy_settings *settings,
	const struct pool *p, const struct slots *tasks, bool *ret_others_valid)
{
	const struct pool_haproxy *h = p->haproxy;
	json_object *sites = json_object_new_object();
	AUTO_JSON json_object *hosts = json_object_new_array();

	for (const struct pool_frontend *f = h->frontends; f < h->frontends + h->n_frontends; f++)
		json_object_array_add(
			hosts, pool_ends_tls(f) ? add_hosts(p, f, tasks, sites) : NULL);
	*ret_others_valid = make_room(settings, p, hosts, sites);
	for (size_t i = 0; i < h->n_frontends; i++)
		if (json_object_array_get_idx(hosts, i))
			add_certificates(settings, p, &h->frontends[i],
				json_object_array_get_idx(hosts, i), sites);
	mark_upgraded(settings, p, tasks, sites);
	return sites;
}
