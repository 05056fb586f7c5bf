/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/reach.h"

#include <endian.h>
#include <grp.h>
#include <limits.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <pwd.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "agent/base/util.h"

/* A path is refused if its existing folders take more than this many bytes. Near PATH_MAX, HAProxy could open a file
 * that vipd fails to examine. */
#define FOLDERS_MAX (PATH_MAX / 2)

struct user {
	uid_t id;
	int n_groups; /* This is 0 if the user does not exist. */
	gid_t groups[64];
};

/* Returns the id and the groups of the user haproxy. If the look-up fails, as it does without a free file descriptor,
 * the previous result is returned. */
static const struct user *find_user(void)
{
	static _Thread_local struct user user = {.id = (uid_t)-1};
	struct user now = {.n_groups = ARRAY_SIZE(now.groups)};
	struct passwd entry, *found = NULL;
	char texts[4096];

	(void)getpwnam_r("haproxy", &entry, texts, sizeof(texts), &found);
	if (found && getgrouplist("haproxy", found->pw_gid, now.groups, &now.n_groups) > 0) {
		now.id = found->pw_uid;
		user = now;
	}
	return &user;
}

static bool is_member(const struct user *u, gid_t group)
{
	for (int i = 0; i < u->n_groups; i++)
		if (u->groups[i] == group)
			return true;
	return false;
}

/* Returns the user's rwx permissions for a file in the lowest three bits, by the rules of acl(5). With an ACL, the
 * mode's group bits are the ACL's mask. Linux ignores an ACL whose mask is 0. */
static unsigned int rights_of(const struct user *u, const char *path, const struct stat *st)
{
	struct {
		uint32_t version;
		struct posix_acl_xattr_entry entries[64];
	} acl;
	bool has_mask = st->st_mode & S_IRWXG;
	ssize_t size = has_mask ? getxattr(path, "system.posix_acl_access", &acl, sizeof(acl)) : 0;
	bool by_group = is_member(u, st->st_gid);
	unsigned int rights = size > 0 ? 0 : S_IRWXO;

	if (st->st_uid == u->id)
		return st->st_mode >> 6;
	for (ssize_t i = 0; i < size / (ssize_t)sizeof(*acl.entries); i++) {
		const struct posix_acl_xattr_entry *e = &acl.entries[i];
		uint16_t tag = le16toh(e->e_tag);
		uint32_t id = tag == ACL_GROUP_OBJ ? st->st_gid : le32toh(e->e_id);

		if (tag == ACL_USER && id == u->id)
			return le16toh(e->e_perm) & st->st_mode >> 3;
		if ((tag == ACL_GROUP || tag == ACL_GROUP_OBJ) && is_member(u, id)) {
			by_group = true;
			rights |= le16toh(e->e_perm);
		}
	}
	return by_group ? rights & st->st_mode >> 3 : st->st_mode;
}

/* Returns whether the user haproxy may read the file, and enter all folders above it. `path` must have no symbolic
 * links, and is overwritten. */
static bool may_read(char *path)
{
	const struct user *u = find_user();
	struct stat st;

	for (unsigned int right = S_IROTH; *path; *strrchr(path, '/') = '\0', right = S_IXOTH)
		if (stat(path, &st) == 0 && !(rights_of(u, path, &st) & right))
			return false;
	return true;
}

static bool is_in(const char *path, const char *folder)
{
	AUTO_FREE char *real = realpath(folder, NULL);

	return real && str_starts_with(path, real) && strchr("/", path[strlen(real)]);
}

/* Returns whether the file `name` is open to a pool's configuration, private, or in vipd's folder for HAProxy. The path
 * is resolved one component at a time, because HAProxy's sandbox sees other files than vipd. A path through /proc, or
 * through a folder that is missing here and back by "..", can lead elsewhere there. */
enum reach reach_of(const struct haproxy_settings *settings, const char *name)
{
	AUTO_FREE char *steps = xstrdup(name), *at = xstrdup("/");
	struct stat st;

	for (char *rest = steps; rest;) {
		AUTO_FREE char *next = xasprintf("%s/%s", at, strsep(&rest, "/"));
		bool climbs = rest && (strstr(rest, "../") || str_ends_with(rest, ".."));
		bool at_root = str_equal(at, "/");

		free(at);
		at = realpath(next, NULL);
		if (!at)
			return climbs && !at_root ? REACH_PRIVATE : REACH_OPEN;
		if (!climbs && is_in(at, settings->secrets))
			return REACH_OPEN;
		if (!climbs && is_in(at, settings->folder))
			return REACH_FOLDER;
		if (rest && (rest - steps > FOLDERS_MAX || is_in(at, "/proc")))
			return REACH_PRIVATE;
	}
	if (stat(at, &st) < 0 || S_ISDIR(st.st_mode) || S_ISSOCK(st.st_mode) || may_read(at))
		return REACH_OPEN;
	return REACH_PRIVATE;
}
