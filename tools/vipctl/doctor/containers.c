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
#include "agent/base/text.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/doctor/facts.h"
#include "tools/vipctl/doctor/probe.h"

/*
 * Containers with the same gateway and name servers form a group. At most this many groups are tested, since each group
 * needs up to three sockets at once. Further containers are reported as unknown.
 */
#define GROUPS_MAX 200
/* The address of Docker's built-in name server, which containers use on all networks but the default one. */
static const struct ip_addr docker_server = {AF_INET, {127, 0, 0, 11}};

struct search {
	const struct facts *f;
	struct containers *to;
	ino_t own;  /* The inode of vipctl's own network namespace. */
	int docker; /* The pid of dockerd, or 0 if none was found. */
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
	AUTO_CLOSE int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE);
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

	if (stat(path, &st) < 0)
		return;
	for (size_t i = 0; i < s->n_seen; i++)
		if (s->seen[i] == st.st_ino)
			return;
	name = read_proc(pid, "comm");
	if (st.st_ino == s->own) {
		if (name && strcmp(name, "dockerd\n") == 0)
			s->docker = pid;
		return;
	}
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

/*
 * Finds the gateway of the process's default route. Returns false unless that is the address of a bridge of this host.
 */
static bool find_gateway(const struct facts *f, int pid, struct ip_addr *ret)
{
	AUTO_FREE char *routes = read_proc(pid, "net/route");
	/* A default route has this destination in its second column. The gateway follows. */
	static const char mark[] = "\t00000000\t";

	for (const char *p = routes; p && (p = strchr(p, '\t')); p = strchr(p, '\n')) {
		struct ip_addr a = {.family = AF_INET};
		uint32_t word;

		if (strncmp(p, mark, strlen(mark)) != 0)
			continue;
		word = (uint32_t)strtoul(p + strlen(mark), NULL, 16);
		memcpy(a.bytes, &word, sizeof(word));
		for (size_t i = 0; i < f->firewall.n_bridges; i++)
			if (ip_addr_equal(&f->firewall.bridges[i].network.address, &a)) {
				*ret = a;
				return true;
			}
	}
	return false;
}

/* ---- the containers' name servers ---- */

/*
 * Adds the name server whose address is the first word of `text`. Docker writes "host(ADDRESS)" for a server that it
 * asks from the host's network namespace.
 */
static void add_server(struct container_group *g, const char *text)
{
	AUTO_FREE char *word = xstrndup(text, strcspn(text, " \t\n]"));
	struct container_server server = {.place = SERVER_ELSEWHERE};

	if (strncmp(word, "host(", 5) == 0)
		server.place = SERVER_HOST_RESOLVER;
	else if (ip_addr_parse(word, &server.address) < 0)
		return;
	if (g->n_servers < CONTAINER_SERVERS_MAX)
		g->servers[g->n_servers++] = server;
}

static void read_resolv_conf(const char *text, struct container_group *g)
{
	for (const char *line = text; line; line = strchr(line, '\n')) {
		line += *line == '\n';
		if (strncmp(line, "nameserver", 10) == 0)
			add_server(g, line + 10 + strspn(line + 10, " \t"));
	}
}

/* Returns the value if `word` is "OPTION=VALUE", or if the previous argument `before` is the option; otherwise NULL. */
static const char *option_value(const char *before, const char *word, const char *option)
{
	size_t n = strlen(option);

	if (before && strcmp(before, option) == 0)
		return word;
	return strncmp(word, option, n) == 0 && word[n] == '=' ? word + n + 1 : NULL;
}

/*
 * Adds the default name servers that dockerd gives its containers: those of --dns and daemon.json, or else the host's.
 */
static void read_docker_settings(int pid, struct container_group *g)
{
	AUTO_FREE char *path = xasprintf("/proc/%d/cmdline", pid), *word = NULL, *before = NULL;
	AUTO_FREE char *file = xstrdup("/etc/docker/daemon.json"), *text = NULL;
	FILE *words = fopen(path, "re");
	json_object *settings, *list;
	const char *value;

	for (size_t size = 0; words && getdelim(&word, &size, '\0', words) > 0 && word; size = 0) {
		if ((value = option_value(before, word, "--dns")))
			add_server(g, value);
		if ((value = option_value(before, word, "--config-file"))) {
			free(file);
			file = xstrdup(value);
		}
		free(before);
		before = STEAL(word);
	}
	if (words)
		fclose(words);
	text = read_inside(pid, file);
	settings = text ? json_tokener_parse(text) : NULL;
	list = get(settings, "dns");
	for (size_t i = 0; json_object_is_type(list, json_type_array) && i < get_length(list); i++)
		add_server(
			g, str_or(json_object_get_string(json_object_array_get_idx(list, i)), ""));
	json_object_put(settings);
	if (!g->n_servers)
		g->servers[g->n_servers++] =
			(struct container_server){.place = SERVER_HOST_RESOLVER};
}

/*
 * Replaces the group's name servers by those to which Docker's built-in server forwards. Newer versions of Docker list
 * them in a comment in resolv.conf (`conf`). For older ones, dockerd's settings are read.
 */
static void read_docker_servers(const struct search *s, const char *conf, struct container_group *g)
{
	static const char mark[] = "# ExtServers: [";
	const char *p = strstr(conf, mark);

	g->by_docker = true;
	g->n_servers = 0;
	if (!p && s->docker)
		read_docker_settings(s->docker, g);
	for (p = p ? p + strlen(mark) : ""; *p && !strchr("]\n", *p); p += strspn(p, " ")) {
		add_server(g, p);
		p += strcspn(p, " ]\n");
	}
}

static bool is_loopback(const struct ip_addr *a)
{
	static const struct ip_addr six = {AF_INET6, {[15] = 1}};

	return a->family == AF_INET ? a->bytes[0] == 127 : ip_addr_equal(a, &six);
}

/* Returns whether the container runs a name server of its own: a UDP socket at port 53. */
static bool has_own_server(int pid)
{
	AUTO_FREE char *four = read_proc(pid, "net/udp"), *six = read_proc(pid, "net/udp6");

	return strstr(str_or(four, ""), ":0035 0000") || strstr(str_or(six, ""), ":0035 0000");
}

static enum server_place place_of(const struct facts *f, int pid, const struct ip_addr *a)
{
	struct container_group host = {0};

	if (is_loopback(a))
		return has_own_server(pid) ? SERVER_IN_CONTAINER : SERVER_LOOPBACK;
	for (size_t i = 0; i < f->n_addresses; i++)
		if (ip_addr_equal(&f->addresses[i], a))
			return SERVER_ON_HOST;
	for (size_t i = 0; i < f->firewall.n_bridges; i++)
		if (prefix_covers(&f->firewall.bridges[i].network, a))
			return SERVER_IN_CONTAINER;
	read_resolv_conf(f->texts[FACT_RESOLV_CONF], &host);
	/*
	 * A server from the host's resolv.conf is assumed to answer as the host's resolver does. That does not hold if
	 * the host first asks a local resolver, which may know more names.
	 */
	for (size_t i = 0; i < host.n_servers && !is_loopback(&host.servers[0].address); i++)
		if (ip_addr_equal(&host.servers[i].address, a))
			return SERVER_HOST_RESOLVER;
	return SERVER_ELSEWHERE;
}

static bool is_alike(const struct container_group *a, const struct container_group *b)
{
	if (!ip_addr_equal(&a->gateway, &b->gateway) || a->by_docker != b->by_docker ||
		a->n_servers != b->n_servers)
		return false;
	for (size_t i = 0; i < a->n_servers; i++)
		if (!ip_addr_equal(&a->servers[i].address, &b->servers[i].address) ||
			a->servers[i].place != b->servers[i].place)
			return false;
	return true;
}

static void add_container(const struct search *s, int pid)
{
	struct container_group g = {.n_containers = 1, .pid = pid};
	struct containers *c = s->to;
	AUTO_FREE char *conf = NULL;

	if (!find_gateway(s->f, pid, &g.gateway))
		return;
	conf = c->n < GROUPS_MAX ? read_inside(pid, "/etc/resolv.conf") : NULL;
	read_resolv_conf(conf, &g);
	if (conf && g.n_servers && ip_addr_equal(&g.servers[0].address, &docker_server))
		read_docker_servers(s, conf, &g);
	for (size_t i = 0; i < g.n_servers; i++)
		if (g.servers[i].place != SERVER_HOST_RESOLVER)
			g.servers[i].place = place_of(s->f, pid, &g.servers[i].address);
	for (size_t i = 0; i < c->n; i++)
		if (is_alike(&c->groups[i], &g)) {
			c->groups[i].n_containers++;
			return;
		}
	*ARRAY_ADD(c->groups, c->n) = g;
}

/* ---- querying the name servers ---- */

static void ask_servers(const struct facts *f, struct containers *c, bool as_host)
{
	AUTO_FREE struct server_question *list = NULL;
	size_t n = 0;

	for (size_t i = 0; i < c->n; i++)
		for (size_t k = 0; k < c->groups[i].n_servers; k++) {
			struct container_server *s = &c->groups[i].servers[k];

			if (s->place != SERVER_ON_HOST || (as_host && s->answer != SERVER_SILENT &&
								  s->answer != SERVER_CLOSED))
				continue;
			*ARRAY_ADD(list, n) = (struct server_question){.server = s->address,
				.pid = as_host ? 0 : c->groups[i].pid,
				.answer = as_host ? &s->to_host : &s->answer};
		}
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
	if (!f->name.name)
		return;
	ask_servers(f, ret, false);
	ask_servers(f, ret, true);
}
