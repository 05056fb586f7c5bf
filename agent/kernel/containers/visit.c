/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A namespace that has reached a wanted state holds exactly that. So the next change starts from that state, and
 * nothing has to be read: it costs only its own commands. If a command fails, the assumption was wrong, and the
 * namespace is read.
 *
 * A plan is applied as a whole, not in portions. If thousands of VIPs come or go, it leads only to the next stage.
 */
#include "agent/kernel/containers/visit.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <linux/nsfs.h>
#include <sched.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "agent/base/node.h"
#include "agent/kernel/audit.h"
#include "agent/kernel/commands.h"
#include "agent/kernel/cut/at_once.h"
#include "agent/kernel/sticky.h"
#include "agent/kernel/sysctl.h"
#include "ipvs/netns.h"

#ifndef SO_NETNS_COOKIE
#define SO_NETNS_COOKIE 71
#endif

bool netns_id_same(const struct netns_id *a, const struct netns_id *b)
{
	return a->inode && a->inode == b->inode && a->device == b->device;
}

void visit_forget(struct visit_memory *m)
{
	wanted_unref(m->reached);
	*m = (struct visit_memory){0};
}

static int fail(struct visit *v, const char *what, int error)
{
	snprintf(v->problem, sizeof(v->problem), "%s: %s", what, strerror(-error));
	return error;
}

static int refuse(struct visit *v, const char *why)
{
	snprintf(v->problem, sizeof(v->problem), "%s", why);
	return -EINVAL;
}

/* --- going in -------------------------------------------------------------- */

/* The path of an open file. With it, what is opened is what was checked, even if the original path has changed. */
static void own_path(int fd, char buf[static 64])
{
	snprintf(buf, 64, "/proc/self/fd/%d", fd);
}

/* Checks the file with O_PATH first, which has no effect on a device or a pipe. */
static int open_quietly(struct visit *v, const char *path)
{
	struct statfs fs;
	struct stat st;
	char self[64];
	AUTO_CLOSE int fd = open(path, O_PATH | O_CLOEXEC);

	if (fd < 0)
		return fail(v, "cannot be opened", -errno);
	if (fstatfs(fd, &fs) < 0 || fstat(fd, &st) < 0)
		return fail(v, "cannot be opened", -errno);
	if (fs.f_type != NSFS_MAGIC)
		return refuse(v, "is not a network namespace");
	v->id = (struct netns_id){.device = st.st_dev, .inode = st.st_ino};
	own_path(fd, self);
	v->fd = open(self, O_RDONLY | O_CLOEXEC);
	return v->fd < 0 ? fail(v, "cannot be opened", -errno) : 0;
}

int visit_open(struct visit *v, const char *path)
{
	int r;

	commands_set_namespace(path);
	v->fd = -1;
	r = open_quietly(v, path);
	if (r < 0)
		return r;
	if (ioctl(v->fd, NS_GET_NSTYPE) != CLONE_NEWNET)
		return refuse(v, "is a namespace, but none of the network");
	return 0;
}

static uint64_t read_cookie(void)
{
	AUTO_CLOSE int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	uint64_t cookie = 0;
	socklen_t n = sizeof(cookie);

	if (fd < 0 || getsockopt(fd, SOL_SOCKET, SO_NETNS_COOKIE, &cookie, &n) < 0)
		return 0;
	return cookie;
}

/* 1, 0, or -1 if there is no such setting. */
static int read_disable_ipv6(const char *link)
{
	AUTO_FREE char *path = xasprintf("/proc/sys/net/ipv6/conf/%s/disable_ipv6", link);
	AUTO_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC);
	char c;

	return fd >= 0 && read(fd, &c, 1) == 1 ? c == '1' : -1;
}

/* In containers IPv6 is often off. Then the kernel refuses IPv6 routes on vipd's link, which has the settings of all
 * new links. */
static bool can_ipv6(const char *device)
{
	int off = read_disable_ipv6(device);

	if (off < 0)
		off = read_disable_ipv6("default");
	return off == 0;
}

/* The kernel computes rates for all objects of all namespaces every 2 s. Nobody reads them in a container; the
 * counters do not need this. */
static const struct sysctl no_rates = {.name = "net.ipv4.vs.run_estimation", .value = 0};

static void set_sysctl(const struct sysctl *s)
{
	int now = sysctl_read(s);

	if (now >= 0 && now != s->value)
		(void)sysctl_write(s);
}

/* Without those for masquerading, which containers do not have. */
static void set_sysctls(void)
{
	for (size_t i = 0; i < n_sysctls; i++)
		if (!sysctls[i].if_masquerade)
			set_sysctl(&sysctls[i]);
	set_sysctl(&no_rates);
	if (sysctl_reuse_is_default())
		(void)sysctl_write(&sysctl_reuse);
}

struct entry {
	struct visit *visit;
	const char *what;
};

/* Runs in a thread that is in the namespace. */
static int inside(void *userdata)
{
	struct entry *e = userdata;
	struct visit *v = e->visit;
	const struct kernel_options options = {.device = v->device};
	struct node node = {0};
	int r;

	e->what = "its kernel part cannot be opened";
	r = kernel_open(&options, &v->kernel, &e->what);
	if (r < 0)
		return r;
	e->what = "its addresses cannot be read";
	r = node_update(&node, &(struct node_hints){0});
	v->sources =
		(struct plan_sources){.v4 = node.address, .v6 = node.address6, .mtu = node.mtu};
	node_done(&node);
	v->ipv6 = can_ipv6(v->device);
	v->id.cookie = read_cookie();
	if (!v->memory->settings_done && v->sysctls)
		set_sysctls();
	if (!v->memory->settings_done)
		(void)idle_timeout_set(v->idle_timeout, NULL);
	return r < 0 ? r : 0;
}

int visit_enter(struct visit *v)
{
	struct entry e = {.visit = v, .what = "cannot be entered"};
	char path[64];
	int r;

	own_path(v->fd, path);
	r = netns_call(path, inside, &e);
	if (r < 0)
		return fail(v, e.what, r);
	if (!netns_id_same(&v->id, &v->memory->id) || v->id.cookie != v->memory->id.cookie)
		visit_forget(v->memory); /* it is another one by now */
	v->memory->id = v->id;
	v->memory->settings_done = true;
	return 0;
}

void visit_close(struct visit *v)
{
	commands_set_namespace(NULL);
	order_queue_done(&v->unordered);
	v->kernel = kernel_free(v->kernel);
	cleanup_close(&v->fd);
	v->fd = -1;
}

/* --- in there -------------------------------------------------------------- */

static void make_plan(struct visit *v, struct plan *p, const struct kernel_state *have,
	const struct kernel_state *want, const struct plan_sources *have_sources,
	bool services_only)
{
	const struct plan_options options = {
		.seed = v->seed,
		.have_sources = have_sources,
		.want_sources = &v->sources,
		.skip_destinations = services_only,
	};

	if (plan_make(p, have, want, &options) < 0)
		abort(); /* out of memory, as everywhere in agent/ */
	v->rests = sticky_filter_plan(p, v->kernel, have, want);
	order_queue_add_planned(&v->unordered, have, p);
}

static int put_in_order(struct visit *v, const struct kernel_state *want)
{
	int r = 0;

	while (r == 0 && v->unordered.n > 0)
		r = order_next(&v->unordered, v->kernel, want, v->seed);
	return r < 0 ? fail(v, "the backends of a VIP cannot be put in order", r) : 0;
}

static int apply_part(void *visit, const struct plan *p)
{
	struct visit *v = visit;
	char text[STEP_STRLEN];
	struct step_error error;
	size_t n_failing = 0;
	int r;

	v->n_steps += p->n_steps;
	r = commands_apply(v->kernel, p->steps, p->n_steps, &error, 1, &n_failing);
	if (r < 0)
		return fail(v, "a batch of commands was not answered", r);
	if (n_failing > 0 && v->n_failing == 0)
		fail(v, step_format(&p->steps[error.index], text), error.error);
	v->n_failing += n_failing;
	return 0;
}

static int apply(struct visit *v, const struct plan *p, const struct kernel_state *want)
{
	char path[64];
	const struct cut_at_once how = {v->tickler, v->kernel, path, apply_part, v};
	int r;

	own_path(v->fd, path);
	v->n_failing = 0;
	v->problem[0] = '\0';
	r = cut_at_once(&how, p);
	return r < 0 ? r : put_in_order(v, want);
}

/* Reads the namespace and plans from there. Without `full`, destinations of services that exist are not compared. 0
 * or a negative errno. */
static int look(struct visit *v, const struct kernel_state *want, bool full, struct plan *p)
{
	unsigned int parts = full ? KERNEL_ALL : KERNEL_ALL & ~(unsigned int)KERNEL_DESTINATIONS;
	struct kernel_state *have;
	int r = kernel_read_parts(v->kernel, parts, &have);

	if (r < 0)
		return fail(v, "it cannot be read", r);
	make_plan(v, p, have, want, NULL, !full);
	if (full)
		order_queue_add_misplaced(&v->unordered, have, want, v->seed);
	kernel_state_free(have);
	return 0;
}

static void reached(struct visit *v, struct wanted *want)
{
	struct wanted *old = v->memory->reached;

	v->memory->reached =
		want && !v->n_failing && !v->n_conflicts && !v->rests ? wanted_ref(want) : NULL;
	v->memory->sources = v->sources;
	wanted_unref(old);
}

/* Whether another program has made a service that the plan would add. Then the plan must not be applied: it adds
 * the port entry first, and vipd would take the service for its own from then on. Also true if the kernel does not say. */
static bool meets_others(struct visit *v, const struct plan *p)
{
	AUTO_FREE struct service_key *keys = xcalloc(p->n_steps, sizeof(*keys));
	struct kernel_state *found;
	size_t n = 0;
	bool any;

	for (size_t i = 0; i < p->n_steps; i++)
		if (p->steps[i].kind == STEP_SERVICE_ADD)
			keys[n++] = p->steps[i].key;
	if (n == 0)
		return false;
	if (kernel_read_services(v->kernel, keys, n, &found) < 0)
		return true;
	any = found->n_services > 0;
	kernel_state_free(found);
	return any;
}

/* Plans from the state that the namespace has reached. False if it must be read. */
static bool change_from_reached(struct visit *v, struct wanted *want)
{
	struct visit_memory *m = v->memory;
	struct wanted *stage = wanted_stage(want, m->reached->state, false);
	struct plan p = {0};
	bool done;

	make_plan(v, &p, m->reached->state, stage->state, &m->sources, false);
	done = !meets_others(v, &p) && apply(v, &p, stage->state) == 0 && !v->n_failing;
	plan_done(&p);
	reached(v, done ? stage : NULL);
	v->unfinished = stage != want;
	wanted_unref(stage);
	return done;
}

static int change_from_reading(struct visit *v, struct wanted *want, bool in_stages)
{
	struct kernel_state *have;
	struct wanted *stage;
	struct plan p = {0};
	int r = kernel_read(v->kernel, &have);

	if (r < 0)
		return fail(v, "it cannot be read", r);
	v->was_read = true;
	stage = in_stages ? wanted_stage(want, have, true) : wanted_ref(want);
	make_plan(v, &p, have, stage->state, NULL, false);
	kernel_state_free(have);
	v->n_conflicts = p.n_conflicts;
	r = apply(v, &p, stage->state);
	plan_done(&p);
	reached(v, r == 0 ? stage : NULL);
	v->unfinished = stage != want;
	wanted_unref(stage);
	return r;
}

int visit_change(struct visit *v, struct wanted *want)
{
	if (v->memory->reached && change_from_reached(v, want))
		return 0;
	if (change_from_reading(v, want, true) == 0 && !v->n_failing)
		return 0;
	/* Without stages, or a command that always fails would keep the later VIPs out. */
	return change_from_reading(v, want, false);
}

int visit_audit(struct visit *v, struct wanted *want, bool full)
{
	struct plan first = {0}, second = {0};
	size_t n_seen;
	int r = look(v, want->state, full, &first);

	if (r < 0 || first.n_steps + first.n_conflicts + v->rests == 0) {
		plan_done(&first);
		return r < 0 ? r : put_in_order(v, want->state);
	}
	reached(v, NULL);
	/* A dump may lack entries. What two dumps lack is missing. */
	if (!full)
		r = look(v, want->state, true, &first);
	if (r == 0)
		r = look(v, want->state, true, &second);
	if (r == 0) {
		n_seen = second.n_steps;
		audit_keep_confirmed(&second, &first);
		v->n_conflicts = second.n_conflicts;
		r = apply(v, &second, want->state);
	}
	if (r == 0) {
		v->n_repairs = second.n_steps - v->n_failing;
		if (second.n_steps == n_seen)
			reached(v, want); /* otherwise the next change reads the namespace */
	}
	plan_done(&first);
	plan_done(&second);
	return r;
}

int visit_remove(struct visit *v)
{
	struct kernel_state *nothing = kernel_state_new();
	struct plan p = {0};
	int r = nothing ? look(v, nothing, true, &p) : -ENOMEM;

	reached(v, NULL);
	if (r == 0)
		r = apply(v, &p, nothing);
	plan_done(&p);
	kernel_state_free(nothing);
	if (r < 0 || v->n_failing)
		return r < 0 ? r : -EIO;
	r = kernel_remove_frame(v->kernel);
	return r < 0 ? fail(v, "link and sets cannot be removed", r) : 0;
}
