/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The kernel lists its listening sockets with their user and their control group. The group has the name of the systemd unit, or
 * of the container. To look for the process instead would need more privileges than vipd has.
 */
#include "agent/readiness/ports/port_owner.h"

#include <fcntl.h>
#include <fts.h>
#include <linux/inet_diag.h>
#include <linux/magic.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <netinet/in.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "agent/base/util.h"
#include "agent/readiness/ports/diag.h"

/* Where version 2 of control groups is, beside version 1 or alone. */
static const char *const cgroup_paths[] = {"/sys/fs/cgroup/unified", "/sys/fs/cgroup"};
/* It exists once root has run Podman. */
#define PODMAN_STATE "/run/libpod"
/* include/net/tcp_states.h */
enum { STATE_LISTEN = 10 };

struct owner {
	bool found;
	uint32_t uid;
	uint64_t cgroup; /* its inode; 0: not known */
};

/* The first socket of the answer counts. */
static int take_socket(void *userdata, const struct nlmsghdr *h)
{
	struct owner *ret = userdata;
	const struct inet_diag_msg *m = NLMSG_DATA(h);
	const struct rtattr *a = (const struct rtattr *)(m + 1);
	int n = (int)(h->nlmsg_len - NLMSG_LENGTH(sizeof(*m)));

	if (ret->found || n < 0)
		return 0;
	ret->found = true;
	ret->uid = m->idiag_uid;
	for (; RTA_OK(a, n); a = RTA_NEXT(a, n))
		if (a->rta_type == INET_DIAG_CGROUP_ID && RTA_PAYLOAD(a) == sizeof(ret->cgroup))
			memcpy(&ret->cgroup, RTA_DATA(a), sizeof(ret->cgroup));
	return 0;
}

/* Its folder; NULL: it is not there, or it is the root. Caller frees. */
static char *find_cgroup_in(const char *path, uint64_t id)
{
	char *const paths[] = {(char *)(uintptr_t)path, NULL};
	FTS *walk = NULL;
	FTSENT *e;
	struct statfs fs;
	char *name = NULL;

	if (statfs(path, &fs) == 0 && fs.f_type == CGROUP2_SUPER_MAGIC)
		walk = fts_open(paths, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
	while (walk && !name && (e = fts_read(walk)))
		if (e->fts_info == FTS_D && e->fts_level > 0 && e->fts_statp->st_ino == id)
			name = xstrdup(e->fts_path);
	if (walk)
		fts_close(walk);
	return name;
}

static char *find_cgroup(uint64_t id)
{
	char *folder = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(cgroup_paths) && !folder; i++)
		folder = find_cgroup_in(cgroup_paths[i], id);
	return folder;
}

static bool is_podman(long pid)
{
	AUTO_FREE char *path = xasprintf("/proc/%ld/comm", pid);
	AUTO_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC);
	char name[32] = "";

	return fd >= 0 && read(fd, name, sizeof(name) - 1) > 0 && strcmp(name, "podman\n") == 0;
}

static bool has_podman(const char *cgroup)
{
	AUTO_FREE char *path = xasprintf("%s/cgroup.procs", cgroup);
	FILE *f = fopen(path, "re");
	bool found = false;

	if (!f)
		return false;
	for (char line[32]; !found && fgets(line, sizeof(line), f);)
		found = is_podman(strtol(line, NULL, 10));
	fclose(f);
	return found;
}

bool port_owner_is_podman(uint16_t port)
{
	struct owner o = {0};
	AUTO_FREE char *cgroup = NULL;

	if (access(PODMAN_STATE, F_OK) == 0)
		(void)diag_dump(IPPROTO_TCP, 1 << STATE_LISTEN, port, take_socket, &o);
	if (o.found && o.uid == 0)
		cgroup = find_cgroup(o.cgroup);
	return cgroup && has_podman(cgroup);
}

char *port_owner(uint16_t port)
{
	struct owner o = {0};
	AUTO_FREE char *cgroup = NULL;
	struct passwd entry, *user = NULL;
	char buffer[4096], *who;

	(void)diag_dump(IPPROTO_TCP, 1 << STATE_LISTEN, port, take_socket, &o);
	if (!o.found)
		return NULL;
	cgroup = find_cgroup(o.cgroup);
	(void)getpwuid_r(o.uid, &entry, buffer, sizeof(buffer), &user);
	who = user ? xasprintf("user %s", user->pw_name) : xasprintf("user %u", o.uid);
	if (cgroup) {
		char *both = xasprintf("%s, %s", who, strrchr(cgroup, '/') + 1);

		free(who);
		return both;
	}
	return who;
}
