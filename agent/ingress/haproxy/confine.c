/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/confine.h"

#include <dirent.h>
#include <glob.h>

#include "agent/base/landlock.h"
#include "agent/base/util.h"
#include "agent/ingress/haproxy/named_files.h"

/* These glob patterns match the files that HAProxy and its libraries read with any configuration. They do not cover all
 * of /usr, because /usr/local/etc can have secrets. */
static const char *const system_files[] = {
	"{,/usr,/usr/local}/{bin,sbin,lib,lib64,libexec,share}",
	"/etc/{ld.so.cache,ld.so.preload,localtime,nsswitch.conf,passwd,group}",
	"/etc/{hosts,host.conf,gai.conf,resolv.conf,services}",
	"/etc/{ssl,pki/tls}/{*.cnf,openssl.d,cert.pem}",
	"/etc/{crypto-policies,pki/ca-trust}",
	"/dev/{null,random,urandom}",
	"/proc/sys/{crypto,fs/nr_open}",
	"/sys/devices/system/{cpu,node}",
};

/* Lets HAProxy read `path`, and the targets of the symbolic links up to `depth` levels below it. `rules` is a Landlock
 * rule set. */
static void allow_with_links(int rules, const char *path, int depth)
{
	DIR *dir = depth ? opendir(path) : NULL;

	landlock_allow(rules, path);
	for (const struct dirent *e; dir && (e = readdir(dir));) {
		AUTO_FREE char *below = xasprintf("%s/%s", path, e->d_name);

		if (e->d_type != DT_REG && !str_equal(e->d_name, ".") &&
			!str_equal(e->d_name, ".."))
			allow_with_links(rules, below, depth - 1);
	}
	if (dir)
		closedir(dir);
}

/* Lets HAProxy read the file `name`, unless it is a folder. A folder can have private files, and a configuration often
 * has "/" as a URL's path. `rules` points to a Landlock rule set. */
static void allow_file(void *rules, const char *name)
{
	AUTO_FREE char *path = xasprintf("%s%s", *name == '/' ? "" : "/", name);
	struct stat st;

	if (stat(path, &st) == 0 && !S_ISDIR(st.st_mode))
		landlock_allow(*(int *)rules, path);
}

static void allow_system(int rules)
{
	for (size_t i = 0; i < ARRAY_SIZE(system_files); i++) {
		glob_t found = {0};

		(void)glob(system_files[i], GLOB_BRACE, NULL, &found);
		for (size_t k = 0; k < found.gl_pathc; k++)
			landlock_allow(rules, found.gl_pathv[k]);
		globfree(&found);
	}
	allow_with_links(rules, "/etc/ssl/certs", 1);
	allow_with_links(rules, "/etc/pki/tls/certs", 1);
}

/* Allows access to `program` wherever posix_spawnp() may find it: at its absolute path, or else in each folder of PATH. */
static void allow_program(int rules, const char *program)
{
	AUTO_FREE char *folders = xstrdup(*program == '/' ? "" : str_or(getenv("PATH"), ""));

	for (char *rest = folders; rest;) {
		AUTO_FREE char *path = xasprintf("%s/%s", strsep(&rest, ":"), program);

		allow_file(&rules, path);
	}
}

int confine_rules(const struct haproxy_settings *settings, const char *folder,
	const struct pool *const *pools, size_t n)
{
	int rules = landlock_new();

	if (rules < 0)
		return rules;
	allow_system(rules);
	allow_program(rules, settings->program);
	landlock_allow(rules, folder);
	allow_with_links(rules, settings->folder, 1);
	/* An entry in the folder of secrets can itself be a folder of certificates, so symbolic links are followed two
	 * levels down. */
	allow_with_links(rules, settings->secrets, 2);
	for (size_t i = 0; i < n; i++)
		named_files_each(settings, pools[i], allow_file, &rules);
	return rules;
}
