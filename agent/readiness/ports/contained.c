/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/ports/contained.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "agent/base/array.h"

/*
 * The pause between two scans of /proc for a container's missing UDP port grows with the time since the port was last
 * seen, from SCAN_SHORTEST to SCAN_LONGEST. Within that limit it is at least SCAN_IDLE times as long as a scan takes.
 */
#define SCAN_SHORTEST (200 * NSEC_PER_MSEC)
#define SCAN_LONGEST (30 * NSEC_PER_SEC)
#define SCAN_IDLE 200
/*
 * How many bytes of /proc/PID/net/udp are read. It is one page, because the kernel can skip a socket between two pages.
 */
#define ONE_PASS 4096
#define LINE_SIZE 256
/* The most lines that are read of a container's routing table, which is huge if the container is a router. */
#define ROUTE_LINES_MAX 2000

struct container_view {
	int pid;
	ino_t id;
	size_t n_addresses;
	struct ip_addr *addresses; /* The container's own addresses, sorted. */
	nsec_t read_at;
	bool is_whole; /* `ports` is the complete list of the container's open UDP ports. */
	size_t n_ports;
	uint16_t *ports;
};

/* Returns "/proc/PID/net/NAME". The caller frees it. */
static char *path_of(int pid, const char *name)
{
	return xasprintf("/proc/%d/net/%s", pid, name);
}

/*
 * Returns an id of the process's network namespace, or 0 if the process has ended. The id is the inode of net/udp,
 * which each namespace has for itself. Unlike ns/net, that file needs no right to trace the process.
 */
static ino_t namespace_of(int pid)
{
	AUTO_FREE char *path = path_of(pid, "udp");
	struct stat st;

	return stat(path, &st) == 0 ? st.st_ino : 0;
}

/*
 * Adds the container's own addresses from the file `name` in /proc/PID/net. In fib_trie, a line like "|-- 172.17.0.2"
 * is followed by "/32 host LOCAL". In if_inet6, a line begins with the address as 32 hex digits.
 */
static void read_addresses(struct container_view *v, const char *name)
{
	AUTO_FREE char *path = path_of(v->pid, name);
	char line[LINE_SIZE], text[IP_ADDR_STRLEN] = "";
	FILE *f = fopen(path, "re");
	struct ip_addr a;

	for (int i = 0; f && i < ROUTE_LINES_MAX && fgets(line, sizeof(line), f); i++) {
		if (strspn(line, "0123456789abcdef") == 32)
			snprintf(text, sizeof(text), "%.4s:%.4s:%.4s:%.4s:%.4s:%.4s:%.4s:%.4s",
				line, line + 4, line + 8, line + 12, line + 16, line + 20,
				line + 24, line + 28);
		else if (sscanf(line, " |-- %15s", text) == 1 || !strstr(line, "/32 host LOCAL"))
			continue;
		if (ip_addr_parse(text, &a) == 0)
			*ARRAY_ADD(v->addresses, v->n_addresses) = a;
	}
	if (f)
		fclose(f);
}

static void add_container(struct contained *c, int pid, ino_t id)
{
	struct container_view v = {.pid = pid, .id = id};

	for (size_t i = 0; i < c->n; i++)
		if (c->list[i].id == id)
			return;
	read_addresses(&v, "fib_trie");
	read_addresses(&v, "if_inet6");
	v.n_addresses = v.n_addresses ? addresses_sort(v.addresses, v.n_addresses) : 0;
	*ARRAY_ADD(c->list, c->n) = v;
}

void contained_done(struct contained *c)
{
	for (size_t i = 0; i < c->n; i++) {
		free(c->list[i].addresses);
		free(c->list[i].ports);
	}
	free(c->list);
	*c = (struct contained){0};
}

static void scan(struct contained *c, nsec_t now)
{
	const ino_t own = namespace_of(getpid());
	const nsec_t begun = now_ns();
	DIR *dir = opendir("/proc");

	contained_done(c);
	c->is_whole = dir != NULL;
	for (const struct dirent *e; dir && (e = readdir(dir));) {
		int pid = (int)strtol(e->d_name, NULL, 10);
		ino_t id = pid > 0 ? namespace_of(pid) : 0;

		if (id && id != own)
			add_container(c, pid, id);
	}
	if (dir)
		closedir(dir);
	c->scanned_at = now;
	c->scan_took = now_ns() - begun;
}

/* Returns the container that has the address, or NULL if none or several have it. */
static struct container_view *find(const struct contained *c, const struct ip_addr *address)
{
	struct container_view *found = NULL;
	size_t n = 0;

	for (size_t i = 0; i < c->n; i++)
		if (addresses_have(c->list[i].addresses, c->list[i].n_addresses, address)) {
			found = &c->list[i];
			n++;
		}
	return n == 1 ? found : NULL;
}

/*
 * Adds the local ports from /proc/PID/net/udp or udp6, whose lines begin like "53: 00000000:0035". Returns false if the
 * list may be incomplete. A missing file is no error, because a kernel without IPv6 has no udp6.
 */
static bool read_ports(struct container_view *v, const char *name)
{
	AUTO_FREE char *path = path_of(v->pid, name);
	AUTO_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC);
	char text[ONE_PASS + 1] = "", port[5];
	ssize_t n;

	if (fd < 0)
		return errno == ENOENT;
	n = read(fd, text, ONE_PASS);
	for (char *rest = text; rest;)
		if (sscanf(strsep(&rest, "\n"), "%*[^:]:%*[^:]:%4s", port) == 1)
			*ARRAY_ADD(v->ports, v->n_ports) = (uint16_t)strtoul(port, NULL, 16);
	return n > 0 && n < ONE_PASS - LINE_SIZE;
}

static bool has_port(struct container_view *v, uint16_t port, nsec_t now)
{
	if (v->read_at != now) {
		v->read_at = now;
		free(STEAL(v->ports));
		v->n_ports = 0;
		v->is_whole = read_ports(v, "udp");
		v->is_whole &= read_ports(v, "udp6") && namespace_of(v->pid) == v->id;
	}
	for (size_t i = 0; i < v->n_ports; i++)
		if (v->ports[i] == port)
			return true;
	return false;
}

static bool has_ended(const struct contained *c, ino_t id, const struct ip_addr *address)
{
	for (size_t i = 0; i < c->n; i++)
		if (c->list[i].id == id ||
			addresses_have(c->list[i].addresses, c->list[i].n_addresses, address))
			return false;
	return c->is_whole;
}

bool contained_has_closed(
	struct contained *c, struct contained_port *p, const struct service_key *at, nsec_t now)
{
	nsec_t pause = MAX(MAX((now - p->since) / 2, SCAN_SHORTEST), SCAN_IDLE * c->scan_took);
	struct container_view *v = find(c, &at->address);

	if (!(v && has_port(v, at->port, now)) && now - c->scanned_at >= MIN(pause, SCAN_LONGEST)) {
		scan(c, now);
		v = find(c, &at->address);
	}
	if (v && has_port(v, at->port, now)) {
		*p = (struct contained_port){.since = now, .open_in = v->id, .open_at = *at};
		return false;
	}
	if (!service_key_equal(at, &p->open_at))
		return false;
	if (v && namespace_of(v->pid) == v->id) {
		p->closed = v->is_whole && v->id == p->open_in;
		return p->closed;
	}
	if (!v)
		p->closed = has_ended(c, p->open_in, &at->address);
	/* The container has ended. Keep the pause between scans short, because only a scan finds its successor. */
	if (p->closed)
		p->since = now;
	return p->closed;
}
