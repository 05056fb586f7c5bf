/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/folder.h"

#include <dirent.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <pwd.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "agent/base/landlock.h"
#include "agent/base/log.h"
#include "agent/base/program.h"
#include "agent/base/shortage.h"
#include "agent/base/util.h"
#include "agent/ingress/haproxy/confine.h"
#include "agent/ingress/haproxy/dispatch.h"
#include "agent/ingress/haproxy/naming.h"

/* The longest path of the folder with HAProxy's internal sockets. HAProxy accepts 97 bytes for a socket's path, and the
 * slash and the socket's name take 17. */
#define HOPS_PATH_MAX 80

static bool has_content(const char *path, const char *text)
{
	size_t n = strlen(text);
	AUTO_FREE char *content = xcalloc(n + 1, 1);
	FILE *in = fopen(path, "re");
	bool same = in && fread(content, 1, n + 1, in) == n && memcmp(content, text, n) == 0;

	if (in)
		fclose(in);
	return same;
}

/* Rewrites a file in place. HAProxy may read it after any step, so each leaves it valid. First the file grows by empty
 * lines. Then one write replaces the text, and last the spare empty lines are cut off. */
int folder_overwrite(const char *path, const char *text)
{
	AUTO_CLOSE int fd = open(path, O_WRONLY | O_CLOEXEC);
	ssize_t n = (ssize_t)strlen(text), n_old = fd < 0 ? -1 : lseek(fd, 0, SEEK_END);
	ssize_t n_padded = n > n_old ? n : n_old;
	AUTO_FREE char *padded = NULL;

	if (n_old < 0)
		return -errno;
	padded = memset(xcalloc(n_padded + 1, 1), '\n', n_padded);
	errno = ENOSPC; /* A short write does not set errno. */
	if (pwrite(fd, padded, n_padded - n_old, n_old) != n_padded - n_old)
		return -errno;
	/* NOLINTNEXTLINE(bugprone-not-null-terminated-result): the empty lines follow */
	memcpy(padded, text, n);
	if (pwrite(fd, padded, n_padded, 0) != n_padded || ftruncate(fd, n) < 0)
		return -errno;
	return 0;
}

static int replace(const char *path, const char *hidden, const char *text)
{
	FILE *out = fopen(hidden, "we");
	bool is_whole = out && fputs(text, out) >= 0;

	if (!out || fclose(out) != 0 || !is_whole || rename(hidden, path) < 0)
		return -errno;
	return 0;
}

/* Replaces a file by way of the temporary file `hidden`, or else in place. If the first way fails, `hidden` stays. That
 * makes each later call write again even if the content is current, so a full disk is reported for as long as it
 * lasts. */
int folder_write(const char *folder, const char *name, const char *text)
{
	AUTO_FREE char *path = xasprintf("%s/%s", folder, name);
	AUTO_FREE char *hidden = xasprintf("%s/.%s", folder, name);
	bool is_current = has_content(path, text);
	int r = is_current && access(hidden, F_OK) < 0 ? 0 : replace(path, hidden, text);

	if (r == 0)
		return 0;
	shortage_note(SHORTAGE_DISK, "write to the disk of %s: %s", folder, strerror(-r));
	(void)!truncate(hidden, 0);
	return is_current || folder_overwrite(path, text) == 0 ? 0 : r;
}

static int write_list(const struct haproxy_settings *settings, const char *name, const char *text)
{
	AUTO_FREE char *folder = xasprintf("%s/maps", settings->folder);

	if (mkdir(folder, 0755) < 0 && errno != EEXIST)
		return -errno;
	return folder_write(folder, name, text);
}

int folder_write_lists(
	const struct haproxy_settings *settings, const struct pool *pool, const char *map)
{
	AUTO_FREE char *map_name = xasprintf("%s.map", pool->name);
	AUTO_FREE char *sites = haproxy_site_certificates(settings, pool);
	int r = pool->n_groups ? write_list(settings, map_name, map) : 0;

	if (r == 0 && pool_has_site_certificates(pool) && mkdir(sites, 0700) < 0 && errno != EEXIST)
		r = -errno;
	for (size_t i = 0; i < pool->haproxy->n_frontends && r == 0; i++) {
		AUTO_FREE char *name = NULL;
		AUTO_FREE char *list = haproxy_certificate_list(
			settings, pool, &pool->haproxy->frontends[i], &name);

		if (list)
			r = write_list(settings, name, list);
	}
	return r;
}

void folder_remove(const char *folder)
{
	DIR *dir = opendir(folder);
	struct dirent *e;

	while (dir && (e = readdir(dir)))
		if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
			unlinkat(dirfd(dir), e->d_name, 0);
	if (dir)
		closedir(dir);
	rmdir(folder);
}

/* Creates the folder for the sockets by which HAProxy connects to itself. An ACL lets the user haproxy enter it,
 * because neither vipd nor HAProxy has the capability to change a file's owner. */
int folder_make_hops(const char *folder)
{
	AUTO_FREE char *path = xasprintf("%s" DISPATCH_HOPS, folder),
		       *above = realpath(folder, NULL);
	const struct passwd *user = getpwnam("haproxy");
	const struct {
		uint32_t version;
		struct posix_acl_xattr_entry entries[5];
	} acl = {htole32(POSIX_ACL_XATTR_VERSION),
		{{htole16(ACL_USER_OBJ), htole16(ACL_READ | ACL_WRITE | ACL_EXECUTE)},
			{htole16(ACL_USER), htole16(ACL_EXECUTE), htole32(user ? user->pw_uid : 0)},
			{htole16(ACL_GROUP_OBJ)}, {htole16(ACL_MASK), htole16(ACL_EXECUTE)},
			{htole16(ACL_OTHER)}}};
	struct stat st;

	if (!user || !above)
		return -ENOENT;
	if (strlen(path) > HOPS_PATH_MAX)
		return -ENAMETOOLONG;
	for (; *above; *strrchr(above, '/') = '\0')
		if (stat(above, &st) < 0 || !(st.st_mode & S_IXOTH))
			return -EACCES;
	if ((mkdir(path, 0700) < 0 && errno != EEXIST) ||
		setxattr(path, "system.posix_acl_access", &acl, sizeof(acl), 0) < 0)
		return -errno;
	return 0;
}

/* Returns the configuration errors in HAProxy's output, one per line, without notices and warnings. HAProxy prints each
 * as "[ALERT] (1234) : config : parsing [FILE:7]: what is wrong". The caller frees the result. */
static char *alerts_of(const char *output)
{
	AUTO_FREE char *copy = xstrdup(output);
	char *rest = copy, *line, *text;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	while ((line = strsep(&rest, "\n"))) {
		const char *words = strstr(line, " : config : ");

		if (strncmp(line, "[ALERT]", 7) == 0 && words && !strstr(words, "rror(s) found in"))
			fprintf(out, "%s%s", ftell(out) ? "\n" : "",
				words + strlen(" : config : "));
	}
	fclose(out);
	return text;
}

/* Runs HAProxy under the Landlock rule set `rules`, or unconfined if `rules` is negative. Returns what program_run()
 * does, and replaces *output by all that HAProxy has written. */
static int run(int rules, const char *const *argv, char **output)
{
	AUTO_FREE char *out = NULL, *errors = NULL;
	int status = rules < 0 ? program_run(argv[0], argv, &out, &errors)
			       : landlock_run(rules, argv, &out, &errors);

	free(*output);
	*output = xasprintf("%s%s", str_or(errors, ""), str_or(out, ""));
	return status;
}

/* Returns whether the Landlock rules keep HAProxy from starting at all, for example because its libraries are in /opt.
 * The caller then does without the rules. This trial reads no configuration, so a crafted pool cannot cause that. */
static bool needs_other_files(const struct haproxy_settings *settings, int rules)
{
	const char *const argv[] = {settings->program, "-v", NULL};
	int status = landlock_run(rules, argv, NULL, NULL);

	return (status > 0 || status == -EACCES) && program_run(argv[0], argv, NULL, NULL) == 0;
}

static void log_unconfined(const struct haproxy_settings *settings, const char *why)
{
	static atomic_flag told = ATOMIC_FLAG_INIT;

	if (!settings->offline && !atomic_flag_test_and_set(&told))
		log_notice("ingress: HAProxy checks pools without Landlock: %s", why);
}

/* Lets HAProxy check the configuration in `folder`, under Landlock if possible. `rules` is the rule set, or the
 * negative errno of making it. The results are those of run(). */
static int run_check(
	const struct haproxy_settings *settings, int rules, const char *folder, char **output)
{
	const char *const argv[] = {settings->program, "-c", "-f", folder, NULL};
	int status;

	if (rules < 0 && shortage_is_error(-rules))
		return rules;
	if (rules < 0)
		log_unconfined(settings,
			rules == -EPERM ? "vipd's unit or container forbids its system calls"
					: "the kernel has none");
	status = run(rules, argv, output);
	if (rules < 0 || (status <= 0 && status != -EACCES) || strstr(*output, "[ALERT]") ||
		!needs_other_files(settings, rules))
		return status;
	log_unconfined(settings, "it needs files outside the system's folders to start");
	return run(-1, argv, output);
}

char *folder_check(const struct haproxy_settings *settings, const char *folder,
	const struct pool *const *pools, size_t n)
{
	AUTO_CLOSE int rules = confine_rules(settings, folder, pools, n);
	AUTO_FREE char *output = NULL;
	int status = run_check(settings, rules, folder, &output);
	char *alerts;

	if (status == 0)
		return NULL;
	if (status == -ENOENT)
		return xstrdup("HAProxy is not installed; install the package vipd-ingress");
	/* A configuration that makes HAProxy crash counts as refused. */
	if (status < 0 && status != -EINTR)
		return xasprintf(FOLDER_UNCHECKED "%s", strerror(-status));
	alerts = alerts_of(output);
	if (*alerts)
		return alerts;
	free(alerts);
	return STEAL(output);
}

static int write_alone(const struct haproxy_settings *settings, const struct pool *pool)
{
	AUTO_FREE char *global = haproxy_config_global(settings, NULL);
	AUTO_FREE char *shared = haproxy_config_shared(settings, &pool, 1);
	AUTO_FREE char *own = haproxy_config_pool(settings, pool, NULL);
	AUTO_FREE char *name = naming_file(pool->name, POOL_FILE_CONFIG);
	int r = folder_write(settings->folder, "global.cfg", global);

	if (r == 0)
		r = folder_write(settings->folder, "stats.cfg", shared);
	if (r == 0)
		r = folder_write(settings->folder, name, own);
	return r < 0 ? r : folder_write_lists(settings, pool, "");
}

char *folder_check_pool(const struct haproxy_settings *settings, const struct pool *pool)
{
	AUTO_FREE char *folder = xstrdup("/tmp/vipd-pool-XXXXXX"), *maps = NULL, *sites = NULL;
	struct haproxy_settings own = *settings;
	char *error;
	int r;

	if (!mkdtemp(folder))
		return xasprintf("%s: %s", folder, strerror(errno));
	own.folder = folder;
	own.without_copies = true;
	r = write_alone(&own, pool);
	if (r < 0)
		error = xasprintf("%s: %s", folder, strerror(-r));
	else
		error = folder_check(settings, folder, &pool, 1);
	maps = xasprintf("%s/maps", folder);
	sites = haproxy_site_certificates(&own, pool);
	folder_remove(maps);
	folder_remove(sites);
	folder_remove(folder);
	return error;
}

bool folder_takes_certificate(const struct haproxy_settings *settings, const char *text)
{
	AUTO_FREE char *folder = xstrdup("/tmp/vipd-certificate-XXXXXX"), *config = NULL,
		       *error = NULL;

	if (!mkdtemp(folder))
		return true;
	config = xasprintf("listen trial\n\tbind abns@vipd-trial ssl crt %s/trial.pem\n", folder);
	if (folder_write(folder, "trial.pem", text) == 0 &&
		folder_write(folder, "trial.cfg", config) == 0)
		error = folder_check(settings, folder, NULL, 0);
	folder_remove(folder);
	return !error || !strstr(error, "/trial.");
}
