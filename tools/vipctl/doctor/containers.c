/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A process counts as a container if it is in another network namespace, which has a link to the host's namespace and a
 * bridge of this host as its gateway. That finds the containers of every runtime without asking the runtime. A
 * container's name servers are in its own /etc/resolv.conf.
 */
#include "tools/vipctl/doctor/containers.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libmnl/libmnl.h>
#include <linux/net_namespace.h>
#include <linux/openat2.h>
#include <linux/rtnetlink.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "agent/base/array.h"
#include "agent/base/node.h"
#include "agent/base/text.h"
#include "ipvs/batch.h"
#include "tools/vipctl/doctor/facts.h"
#include "tools/vipctl/doctor/probe.h"

/*
 * Containers with the same bridge and name servers form a group. At most this many groups are tested, since each group
 * needs up to three sockets at once. Further containers are reported as unknown.
 */
#define GROUPS_MAX 200

struct search {
	const struct facts *f;
	struct containers *to;
	ino_t own; /* The inode of vipctl's own network namespace. */
	size_t n_seen;
	ino_t *seen;
	size_t n_pids;
	int *pids; /* One process of each container. */
};

/* ---- processes ---- */

/* Returns the content of /proc/PID/NAME, or NULL. The caller frees it. */
static char *read_proc(int pid, const char *name)
{
	AUTO_FREE char *path = xasprintf("/proc/%d/%s", pid, name);

	return file_content(path);
}

/*
 * Reads a regular file below the root directory of a process, or returns NULL. Symbolic links cannot lead out of that
 * root, and no device or pipe is opened. The caller frees the text.
 */
static char *read_inside(int pid, const char *name)
{
	AUTO_FREE char *root = xasprintf("/proc/%d/root", pid), *again = NULL, *error = NULL;
	struct open_how how = {.flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_IN_ROOT};
	AUTO_CLOSE int dir = open(root, O_PATH | O_CLOEXEC);
	AUTO_CLOSE int found = (int)syscall(SYS_openat2, dir, name, &how, sizeof(how));
	AUTO_CLOSE int fd = -1;
	struct stat st;

	if (found < 0 || fstat(found, &st) < 0 || !S_ISREG(st.st_mode))
		return NULL;
	again = xasprintf("/proc/self/fd/%d", found);
	fd = open(again, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	return fd < 0 ? NULL : text_read(fd, TEXT_FILE_MAX, &error);
}

static int on_nsid(const struct nlmsghdr *h, void *userdata)
{
	const struct nlattr *a = mnl_nlmsg_get_payload_offset(h, sizeof(struct rtgenmsg));

	*(bool *)userdata =
		mnl_attr_get_type(a) == NETNSA_NSID && (int32_t)mnl_attr_get_u32(a) >= 0;
	return MNL_CB_STOP;
}

/*
 * Returns whether the process's network namespace has an id (nsid) in ours. The kernel assigns one when a link, such as
 * a veth pair, leads there. This test leaves out containers within containers.
 */
static bool is_linked(int pid)
{
	AUTO_CLOSE int fd = batch_socket(NETLINK_ROUTE, 0, 0);
	_Alignas(struct nlmsghdr) char buf[256] = {0};
	struct nlmsghdr *h = mnl_nlmsg_put_header(buf);
	bool linked = false;
	ssize_t n;

	h->nlmsg_type = RTM_GETNSID;
	h->nlmsg_flags = NLM_F_REQUEST;
	mnl_nlmsg_put_extra_header(h, sizeof(struct rtgenmsg));
	mnl_attr_put_u32(h, NETNSA_PID, (uint32_t)pid);
	if (fd >= 0 && send(fd, h, h->nlmsg_len, 0) > 0 && (n = recv(fd, buf, sizeof(buf), 0)) > 0)
		mnl_cb_run(buf, (size_t)n, 0, 0, on_nsid, &linked);
	return linked;
}

static void look_at_process(struct search *s, int pid)
{
	AUTO_FREE char *path = xasprintf("/proc/%d/ns/net", pid), *name = NULL;
	struct stat st;

	if (stat(path, &st) < 0 || st.st_ino == s->own)
		return;
	for (size_t i = 0; i < s->n_seen; i++)
		if (s->seen[i] == st.st_ino)
			return;
	name = read_proc(pid, "comm");
	/* Skip a pod's placeholder process. It only holds the namespace; the real containers have the resolv.conf. */
	if (!name || strcmp(name, "pause\n") == 0 || strcmp(name, "catatonit\n") == 0)
		return;
	*ARRAY_ADD(s->seen, s->n_seen) = st.st_ino;
	if (is_linked(pid))
		*ARRAY_ADD(s->pids, s->n_pids) = pid;
}

static void find_processes(struct search *s)
{
	DIR *dir = opendir("/proc");

	for (const struct dirent *e; dir && (e = readdir(dir));) {
		long pid = strtol(e->d_name, NULL, 10);

		if (pid > 0)
			look_at_process(s, (int)pid);
	}
	if (dir)
		closedir(dir);
}

/* ---- the containers' networks and name servers ---- */

/* Returns the bridge of this host whose network has the IPv4 address, or NULL. */
static const struct guest_bridge *find_bridge(const struct facts *f, uint32_t address)
{
	struct ip_addr a = {.family = AF_INET};

	memcpy(a.bytes, &address, sizeof(address));
	for (size_t i = 0; i < f->firewall.n_bridges; i++)
		if (prefix_covers(&f->firewall.bridges[i].network, &a))
			return &f->firewall.bridges[i];
	return NULL;
}

/*
 * Sets the group's bridge to that of the default route. vipd catches all look-ups of a container only if each of its
 * routes leads to a bridge that the rules cover: another one, as by macvlan, may lead straight to the name server.
 */
static void read_routes(const struct facts *f, struct container_group *g)
{
	AUTO_FREE char *routes = read_proc(g->pid, "net/route");
	char *rest = routes;

	(void)strsep(&rest, "\n"); /* The first line has the headings. */
	for (char *p; rest && (p = strchr(strsep(&rest, "\n"), '\t'));) {
		uint32_t destination = (uint32_t)strtoul(p, &p, 16);
		uint32_t gateway = (uint32_t)strtoul(p, NULL, 16);
		const struct guest_bridge *b = find_bridge(f, gateway ? gateway : destination);

		if (!destination && !g->bridge)
			g->bridge = b;
		if (!b || !node_is_guest_bridge(b->name))
			g->not_caught = "its network is not behind a known runtime's bridge";
	}
}

/* An older Docker gives a default route also to a container on an internal network, which is to reach no VIP. */
static bool is_isolated(const struct facts *f, const struct guest_bridge *b)
{
	AUTO_FREE char *rule = xasprintf(" -i %s -j DROP\n", b->name);

	return strstr(str_or(f->firewall.iptables, ""), rule);
}

static bool is_alike(const struct container_group *a, const struct container_group *b)
{
	if (a->bridge != b->bridge || a->not_caught != b->not_caught ||
		a->servers.n != b->servers.n || a->servers.by_tcp != b->servers.by_tcp)
		return false;
	for (size_t i = 0; i < a->servers.n; i++)
		if (!ip_addr_equal(&a->servers.addresses[i], &b->servers.addresses[i]))
			return false;
	return true;
}

static void add_container(const struct search *s, int pid)
{
	struct container_group g = {.n_containers = 1, .pid = pid};
	struct containers *c = s->to;
	AUTO_FREE char *conf = NULL;

	read_routes(s->f, &g);
	if (!g.bridge || is_isolated(s->f, g.bridge))
		return;
	conf = c->n < GROUPS_MAX ? read_inside(pid, "/etc/resolv.conf") : NULL;
	g.servers = name_servers_parse(conf);
	if (g.servers.searches_last &&
		resolv_conf_searches(conf, facts_config(s->f, "services_zone", "vip.internal")) &&
		!c->n_searching_last++)
		c->searching_last = pid;
	if (g.servers.by_tcp)
		g.not_caught = "it has `options use-vc`";
	if (!s->f->name.is_caught)
		g.not_caught = s->f->name.not_caught;
	for (size_t i = 0; i < c->n; i++)
		if (is_alike(&c->groups[i], &g)) {
			c->groups[i].n_containers++;
			return;
		}
	*ARRAY_ADD(c->groups, c->n) = g;
}

/*
 * Returns whether the query stays on this host, and shows what the container's programs get. A server on the container's
 * loopback, such as Docker's 127.0.0.11, may forward it. Only the routes of IPv4 are known.
 */
static bool may_ask(const struct facts *f, const struct container_group *g, size_t server)
{
	const struct ip_addr *a = &g->servers.addresses[server];

	if (g->servers.by_tcp)
		return false;
	if (a->family == AF_INET)
		return !g->not_caught || (a->bytes[0] != 127 && facts_is_own(f, a));
	return a->bytes[0] != 0 && a->bytes[0] != 0xfe && facts_is_own(f, a); /* ::1, fe80:: */
}

static void ask_servers(const struct facts *f, struct containers *c)
{
	AUTO_FREE struct server_question *list = NULL;
	size_t n = 0;

	for (struct container_group *g = c->groups; g < c->groups + c->n; g++)
		for (size_t i = 0; i < g->servers.n; i++)
			if (may_ask(f, g, i))
				*ARRAY_ADD(list, n) = (struct server_question){
					g->servers.addresses[i], g->pid, &g->answers[i]};
	probe_servers(&f->name, list, n);
}

void containers_read(const struct facts *f, struct containers *ret)
{
	struct search s = {.f = f, .to = ret};
	struct stat st;

	*ret = (struct containers){0};
	if (!f->firewall.n_bridges)
		return;
	if (!f->is_root || stat("/proc/self/ns/net", &st) < 0) {
		ret->hidden = true;
		return;
	}
	s.own = st.st_ino;
	find_processes(&s);
	for (size_t i = 0; i < s.n_pids; i++)
		add_container(&s, s.pids[i]);
	free(s.seen);
	free(s.pids);
	if (f->name.name && ret->n)
		ask_servers(f, ret);
}
