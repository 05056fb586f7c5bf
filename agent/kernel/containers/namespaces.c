/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A thread visits one namespace after the other (visit.h). pick() chooses the next one in this order:
 *
 *   namespaces with an earlier wanted state    mostly a few commands each
 *   namespaces of which nothing is known       new ones; all of them after a restart
 *   namespaces to be cleared
 *   audits, the most overdue one first         at intervals that limit the processor time
 *
 * Of two of the same kind, the one that has waited longer comes first. Thousands of VIPs come or go in several visits,
 * so that they do not delay small changes in other namespaces.
 *
 * The lock protects all of `struct namespaces`. The thread does not hold it during a visit; the event loop then reads
 * everything about the visited namespace, and changes only `leaving`.
 *
 * A namespace is cleared only some time after its file has gone (LINGER), and only if no other file names it by then.
 * So nothing happens to a namespace whose file is renamed or written again.
 */
#include "agent/kernel/containers/namespaces.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>

#include "agent/base/array.h"
#include "agent/base/log.h"

/* One of this many audits also compares destinations, by default every five minutes. It is much slower, because the
 * kernel lists them service by service. */
#define AUDITS_PER_FULL 20
/* After an audit that took t of processor time, the next one begins 49 t later: audits take at most 2 % of a core. */
#define AUDIT_PAUSE 49
/* From the end of a file until its namespace is cleared. */
#define LINGER (200 * NSEC_PER_MSEC)
/* Between two visits to a namespace that fails or has no address yet; doubles each time. */
#define RETRY_FIRST (500 * NSEC_PER_MSEC)
#define RETRY_LONGEST (60 * NSEC_PER_SEC)
/* Tries to clear a namespace. */
#define REMOVE_ATTEMPTS 4
/* Visits of the first kind in a row while others wait. */
#define QUICK_ROW 32

struct namespace
{
	char *name, *path;
	struct visit_memory memory;
	uint64_t generation; /* of the wanted state that it has reached; 0: none */
	bool leaving;        /* its file is gone */
	bool cleared;
	bool twin;             /* another file names the same namespace and takes care of it */
	unsigned int n_faults; /* visits in a row that could not open or read it */
	nsec_t wait_until;     /* no visit before, except audits */
	unsigned int n_retries;
	nsec_t retry_at; /* some commands failed; 0: none */
	nsec_t audit_at;
	unsigned int n_light;       /* audits since the last full one */
	struct namespace_view view; /* without name, path and state */
};

struct namespaces {
	struct namespaces_options options;
	struct registry *registry;
	pthread_t thread;
	bool running, stop;
	pthread_mutex_t lock;
	pthread_cond_t wake;
	struct netns_id host;
	size_t n_all;
	struct namespace **all;
	struct wanted *want, *want4; /* want4: its IPv4 part, made when first needed */
	uint64_t generation;
	bool flushing;
	bool told_permission;
	unsigned int quick_row;
	nsec_t audit_gate; /* no audit before */
	struct namespaces_stats stats;
};

enum task { TASK_CHANGE, TASK_AUDIT, TASK_REMOVE };

const char *namespace_state_text(enum namespace_state s)
{
	static const char *const texts[_NAMESPACE_STATE_N] = {
		[NAMESPACE_WAITING] = "waiting",
		[NAMESPACE_PROGRAMMED] = "programmed",
		[NAMESPACE_FAILING] = "failing",
		[NAMESPACE_TWIN] = "twin",
		[NAMESPACE_LEAVING] = "leaving",
		[NAMESPACE_CLEARED] = "cleared",
	};

	return texts[s];
}

static enum namespace_state state_of(const struct namespaces *n, const struct namespace *s)
{
	if (s->leaving)
		return NAMESPACE_LEAVING;
	if (s->n_faults || s->view.n_failing)
		return NAMESPACE_FAILING;
	if (s->twin)
		return NAMESPACE_TWIN;
	if (s->cleared)
		return NAMESPACE_CLEARED;
	return n->want && s->generation == n->generation ? NAMESPACE_PROGRAMMED : NAMESPACE_WAITING;
}

/* --- the list -------------------------------------------------------------- */

static void namespace_free(struct namespace *s)
{
	visit_forget(&s->memory);
	free(s->name);
	free(s->path);
	free(s);
}

static void drop(struct namespaces *n, struct namespace *s)
{
	size_t i = 0;

	while (n->all[i] != s)
		i++;
	ARRAY_REMOVE(n->all, n->n_all, i);
	namespace_free(s);
}

static void add(struct namespaces *n, const char *name, const char *path)
{
	struct namespace *s = xcalloc(1, sizeof(*s));

	s->name = xstrdup(name);
	s->path = xstrdup(path);
	*ARRAY_ADD(n->all, n->n_all) = s;
}

static void leave(struct namespaces *n, const char *name)
{
	for (size_t i = 0; i < n->n_all; i++) {
		struct namespace *s = n->all[i];

		if (s->leaving || strcmp(s->name, name) != 0)
			continue;
		s->leaving = true;
		s->n_faults = 0;
		s->wait_until = now_ns() + LINGER;
	}
}

static void on_set(void *userdata, const char *name, const char *path)
{
	struct namespaces *n = userdata;

	pthread_mutex_lock(&n->lock);
	leave(n, name);
	add(n, name, path);
	pthread_cond_signal(&n->wake);
	pthread_mutex_unlock(&n->lock);
	log_info("namespace %s: registered, %s", name, path);
}

static void on_removed(void *userdata, const char *name)
{
	struct namespaces *n = userdata;

	pthread_mutex_lock(&n->lock);
	leave(n, name);
	pthread_cond_signal(&n->wake);
	pthread_mutex_unlock(&n->lock);
	log_info("namespace %s: its file was removed", name);
}

/* --- what to do next ------------------------------------------------------- */

enum rank { RANK_QUICK, RANK_SLOW, RANK_REMOVE, RANK_AUDIT, RANK_NONE };

struct choice {
	struct namespace *namespace;
	enum rank rank;
	enum task task;
	nsec_t since;   /* of equal rank, the earliest is taken */
	nsec_t wake_at; /* when there will be something; UINT64_MAX: not by itself */
};

static void offer(struct choice *c, struct namespace *s, enum rank rank, enum task task, nsec_t due,
	nsec_t now)
{
	if (due > now) {
		if (due < c->wake_at)
			c->wake_at = due;
	} else if (rank < c->rank || (rank == c->rank && due < c->since)) {
		c->namespace = s;
		c->rank = rank;
		c->task = task;
		c->since = due;
	}
}

static void consider(const struct namespaces *n, struct namespace *s, struct choice *c, nsec_t now)
{
	enum rank quick = n->quick_row < QUICK_ROW ? RANK_QUICK : RANK_SLOW;
	/* Once the gate is open those that are due differ by how long they have been. */
	nsec_t audit_at =
		n->audit_gate > now && n->audit_gate > s->audit_at ? n->audit_gate : s->audit_at;

	if (s->leaving || (n->flushing && !s->cleared && !s->twin))
		offer(c, s, RANK_REMOVE, TASK_REMOVE, s->wait_until, now);
	else if (!n->want)
		return;
	else if (!s->twin && s->generation != n->generation)
		offer(c, s, s->memory.reached ? quick : RANK_SLOW, TASK_CHANGE, s->wait_until, now);
	else if (s->retry_at && s->retry_at < audit_at)
		offer(c, s, RANK_SLOW, TASK_CHANGE, s->retry_at, now);
	else
		offer(c, s, RANK_AUDIT, TASK_AUDIT, audit_at, now);
}

static struct choice pick(struct namespaces *n, nsec_t now)
{
	struct choice c = {.rank = RANK_NONE, .since = UINT64_MAX, .wake_at = UINT64_MAX};

	for (size_t i = 0; i < n->n_all; i++)
		consider(n, n->all[i], &c, now);
	n->quick_row = c.rank == RANK_QUICK ? n->quick_row + 1 : 0;
	return c;
}

/* --- what came of it ------------------------------------------------------- */

static nsec_t backoff(unsigned int n_times)
{
	nsec_t d = RETRY_FIRST;

	for (unsigned int i = 1; i < n_times && d < RETRY_LONGEST; i++)
		d *= 2;
	return d < RETRY_LONGEST ? d : RETRY_LONGEST;
}

static void set_problem(struct namespace *s, const char *problem)
{
	if (*problem && !*s->view.problem)
		log_warning("namespace %s (%s): %s; trying again", s->name, s->path, problem);
	else if (!*problem && *s->view.problem && !s->leaving)
		log_notice("namespace %s: works again", s->name);
	snprintf(s->view.problem, sizeof(s->view.problem), "%s", problem);
}

/* The namespace could not be opened or read. */
static void on_fault(struct namespaces *n, struct namespace *s, const char *problem, int error)
{
	s->n_faults++;
	s->wait_until = now_ns() + backoff(s->n_faults);
	s->generation = 0;
	s->twin = false;
	visit_forget(&s->memory);
	if (error == -EPERM && !n->told_permission) {
		n->told_permission = true;
		log_error("namespaces: vipd cannot enter network namespaces: it also needs "
			  "CAP_SYS_ADMIN");
	}
	set_problem(s, problem);
}

static void on_changed(struct namespaces *n, struct namespace *s, const struct visit *v)
{
	/* Without any address the container is still being made. */
	bool complete = !v->n_failing && (v->sources.v4.family || v->sources.v6.family);
	nsec_t now = now_ns();

	if (!s->audit_at && v->n_steps > 0) /* for the first time */
		log_info("namespace %s: programmed, %" PRIu64 " commands", s->name,
			s->view.n_steps + v->n_steps);
	if (!s->audit_at || v->was_read)
		s->audit_at = now + n->options.audit_interval;
	s->n_retries = complete ? 0 : s->n_retries + 1;
	s->retry_at = s->n_retries ? now + backoff(s->n_retries) : 0;
}

static void on_audited(struct namespaces *n, struct namespace *s, const struct visit *v, bool full)
{
	s->audit_at = now_ns() + n->options.audit_interval;
	/* Whoever changed this may also have changed what was not compared. */
	s->n_light = full ? 0 : v->n_repairs ? AUDITS_PER_FULL : s->n_light + 1;
	if (v->n_repairs)
		log_warning("namespace %s: differed from the table, repaired in %zu commands",
			s->name, v->n_repairs);
}

static void take_figures(struct namespaces *n, struct namespace *s, const struct visit *v)
{
	s->view.n_visits++;
	s->view.n_steps += v->n_steps;
	s->view.n_repairs += v->n_repairs;
	s->view.n_failing = v->n_failing;
	s->view.n_conflicts = v->n_conflicts;
	s->view.inode = v->id.inode;
	s->view.ipv6 = v->ipv6;
	s->view.sources = v->sources;
	n->stats.n_visits++;
	n->stats.n_steps += v->n_steps;
	n->stats.n_repairs += v->n_repairs;
}

/* --- the visits ------------------------------------------------------------ */

/* The IPv4 services of a wanted state. */
static struct kernel_state *only_ipv4(const struct kernel_state *from)
{
	struct kernel_state *to = kernel_state_new();
	const struct ip_addr none = {0};
	int r = to ? 0 : -ENOMEM;

	for (size_t i = 0; i < from->n_services && r >= 0; i++)
		if (from->services[i]->key.address.family == AF_INET)
			r = kernel_state_share_service(to, from->services[i]);
	if (r < 0 || kernel_state_complete(to, &none, &none) < 0)
		abort(); /* out of memory, as everywhere in agent/ */
	return to;
}

/* A reference to what a namespace should hold; NULL: nothing. */
static struct wanted *choose_wanted(struct namespaces *n, bool ipv6, uint64_t *ret_generation)
{
	struct wanted *all, *part;

	pthread_mutex_lock(&n->lock);
	all = wanted_ref(n->want);
	part = wanted_ref(n->want4);
	*ret_generation = n->generation;
	pthread_mutex_unlock(&n->lock);
	if (!all || ipv6) {
		wanted_unref(part);
		return all;
	}
	if (!part) {
		part = wanted_new(only_ipv4(all->state));
		pthread_mutex_lock(&n->lock);
		if (n->generation == *ret_generation)
			n->want4 = wanted_ref(part);
		pthread_mutex_unlock(&n->lock);
	}
	wanted_unref(all);
	return part;
}

/* Whether another file names the same namespace and takes care of it. Call this with the lock held. */
static bool is_twin(struct namespaces *n, struct namespace *s, const struct netns_id *id)
{
	const struct namespace *other = NULL;

	for (size_t i = 0; i < n->n_all && !other; i++)
		if (n->all[i] != s && !n->all[i]->leaving && !n->all[i]->twin &&
			netns_id_same(&n->all[i]->memory.id, id))
			other = n->all[i];
	if (other && !s->twin)
		log_info("namespace %s: is the same as that of %s", s->name, other->name);
	s->twin = other != NULL;
	if (s->twin) {
		visit_forget(&s->memory);
		s->memory.id = *id;
		s->generation = 0;
		s->n_faults = 0;
		s->audit_at = now_ns() + n->options.audit_interval;
	}
	return s->twin;
}

/* 0; 1 if there is nothing to do in there; or a negative errno. */
static int go_in(struct namespaces *n, struct namespace *s, struct visit *v)
{
	int r = visit_open(v, s->path);
	bool twin;

	if (r < 0)
		return r;
	if (netns_id_same(&v->id, &n->host)) {
		snprintf(v->problem, sizeof(v->problem),
			"is the host's own network namespace, which is not a container's");
		return -EINVAL;
	}
	pthread_mutex_lock(&n->lock);
	twin = is_twin(n, s, &v->id);
	pthread_mutex_unlock(&n->lock);
	return twin ? 1 : visit_enter(v);
}

static void work(struct namespaces *n, struct namespace *s, enum task task)
{
	struct visit v = {
		.device = n->options.device,
		.tickler = n->options.tickler,
		.sysctls = n->options.sysctls,
		.idle_timeout = n->options.idle_timeout,
		.memory = &s->memory,
	};
	bool full = s->n_light + 1 >= AUDITS_PER_FULL;
	uint64_t generation = 0;
	struct wanted *want = NULL;
	int r = go_in(n, s, &v);

	/* Nodes and namespaces do not all begin with the same destination. */
	v.seed = n->options.seed ^ v.id.inode * 0x9e3779b97f4a7c15;
	if (r == 0) {
		want = choose_wanted(n, v.ipv6, &generation);
		if (!want)
			r = 1; /* flushed meanwhile */
	}
	if (r == 0 && task == TASK_AUDIT && s->memory.reached == want)
		r = visit_audit(&v, want, full);
	else if (r == 0) {
		task = TASK_CHANGE;
		r = visit_change(&v, want);
	}
	visit_close(&v);
	wanted_unref(want);

	pthread_mutex_lock(&n->lock);
	if (r < 0) {
		on_fault(n, s, v.problem, r);
	} else if (r == 0) {
		if (task == TASK_AUDIT)
			on_audited(n, s, &v, full);
		else if (!v.unfinished)
			on_changed(n, s, &v);
		s->cleared = false;
		s->n_faults = 0;
		s->generation = v.unfinished ? 0 : generation;
		if (!s->leaving)
			s->wait_until = now_ns(); /* the others come first */
		n->stats.n_audits += task == TASK_AUDIT;
		set_problem(s, v.problem);
	}
	take_figures(n, s, &v);
	pthread_mutex_unlock(&n->lock);
}

/* Whether a namespace must not be cleared: it is the host's or a new one at the old path, or another file names it.
 * That file then takes care of it. */
static bool is_spared(struct namespaces *n, struct namespace *s, const struct netns_id *id)
{
	bool spared = netns_id_same(id, &n->host) ||
		      (s->memory.id.inode && !netns_id_same(id, &s->memory.id));

	pthread_mutex_lock(&n->lock);
	for (size_t i = 0; i < n->n_all && s->leaving && !spared; i++) {
		struct namespace *other = n->all[i];

		spared = other != s && !other->leaving && netns_id_same(&other->memory.id, id);
		if (spared && !s->twin)
			other->twin = false;
	}
	pthread_mutex_unlock(&n->lock);
	return spared;
}

/* 0 also if the namespace is gone. */
static int clear(struct namespaces *n, struct namespace *s, struct visit *v)
{
	if (visit_open(v, s->path) < 0 || is_spared(n, s, &v->id)) {
		v->problem[0] = '\0';
		return 0;
	}
	return visit_enter(v) < 0 ? -EIO : visit_remove(v);
}

static void on_cleared(struct namespaces *n, struct namespace *s)
{
	if (s->leaving) {
		n->stats.n_removed++;
		drop(n, s);
		return;
	}
	s->cleared = true;
	s->generation = 0;
	s->n_faults = 0;
	s->wait_until = 0;
	visit_forget(&s->memory);
}

static void remove_from(struct namespaces *n, struct namespace *s)
{
	struct visit v = {
		.device = n->options.device, .tickler = n->options.tickler, .memory = &s->memory};
	int r = clear(n, s, &v);

	visit_close(&v);
	pthread_mutex_lock(&n->lock);
	take_figures(n, s, &v);
	if (r < 0) {
		s->n_faults++;
		s->wait_until = now_ns() + backoff(s->n_faults);
		set_problem(s, v.problem);
	}
	if (r < 0 && s->n_faults >= REMOVE_ATTEMPTS)
		log_warning(
			"namespace %s: cannot remove the VIPs, giving up: %s", s->name, v.problem);
	if (r == 0 || s->n_faults >= REMOVE_ATTEMPTS)
		on_cleared(n, s);
	pthread_mutex_unlock(&n->lock);
}

/* Call this with the lock held. It is released during the visit. */
static void visit_one(struct namespaces *n, const struct choice *c)
{
	struct namespace *s = c->namespace;
	nsec_t begun = now_ns(), used = thread_time_ns(), took;

	n->stats.busy_since = begun;
	pthread_mutex_unlock(&n->lock);
	if (c->task == TASK_REMOVE)
		remove_from(n, s);
	else
		work(n, s, c->task);
	pthread_mutex_lock(&n->lock);
	took = now_ns() - begun; /* after TASK_REMOVE, `s` may have been freed */
	n->stats.busy += took;
	n->stats.busy_since = 0;
	if (c->task == TASK_AUDIT)
		n->audit_gate = now_ns() + AUDIT_PAUSE * (thread_time_ns() - used);
	if (c->task != TASK_REMOVE) {
		s->view.last_visit = begun;
		s->view.last_duration = took;
	}
}

static void sleep_until(struct namespaces *n, nsec_t when)
{
	const struct timespec ts = {
		.tv_sec = (time_t)(when / NSEC_PER_SEC),
		.tv_nsec = (long)(when % NSEC_PER_SEC),
	};

	if (when == UINT64_MAX)
		pthread_cond_wait(&n->wake, &n->lock);
	else
		pthread_cond_clockwait(&n->wake, &n->lock, CLOCK_MONOTONIC, &ts);
}

static void *thread_main(void *userdata)
{
	struct namespaces *n = userdata;

	pthread_mutex_lock(&n->lock);
	while (!n->stop) {
		struct choice c = pick(n, now_ns());

		if (c.namespace)
			visit_one(n, &c);
		else
			sleep_until(n, c.wake_at);
	}
	pthread_mutex_unlock(&n->lock);
	return NULL;
}

/* --- the loop's side ------------------------------------------------------- */

static void set_want(struct namespaces *n, struct wanted *want, bool flushing)
{
	struct wanted *old, *old4;

	pthread_mutex_lock(&n->lock);
	old = n->want;
	old4 = STEAL(n->want4);
	n->want = wanted_ref(want);
	n->generation++;
	n->flushing = flushing;
	pthread_cond_signal(&n->wake);
	pthread_mutex_unlock(&n->lock);
	wanted_unref(old);
	wanted_unref(old4);
}

void namespaces_want(struct namespaces *n, struct wanted *want)
{
	set_want(n, want, false);
}

void namespaces_flush(struct namespaces *n)
{
	set_want(n, NULL, true);
}

void namespaces_rescan(struct namespaces *n)
{
	registry_rescan(n->registry);
}

const struct registry *namespaces_registry(const struct namespaces *n)
{
	return n->registry;
}

bool namespaces_flushed(struct namespaces *n)
{
	bool all = true;

	pthread_mutex_lock(&n->lock);
	for (size_t i = 0; i < n->n_all; i++)
		all &= n->all[i]->cleared || n->all[i]->twin;
	pthread_mutex_unlock(&n->lock);
	return all;
}

size_t namespaces_list(struct namespaces *n, struct namespace_view **ret)
{
	size_t n_all;

	pthread_mutex_lock(&n->lock);
	n_all = n->n_all;
	*ret = xcalloc(n_all, sizeof(**ret));
	for (size_t i = 0; i < n_all; i++) {
		(*ret)[i] = n->all[i]->view;
		(*ret)[i].name = xstrdup(n->all[i]->name);
		(*ret)[i].path = xstrdup(n->all[i]->path);
		(*ret)[i].state = state_of(n, n->all[i]);
	}
	pthread_mutex_unlock(&n->lock);
	return n_all;
}

void namespace_views_free(struct namespace_view *views, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		free(views[i].name);
		free(views[i].path);
	}
	free(views);
}

struct namespaces_stats namespaces_stats(struct namespaces *n)
{
	struct namespaces_stats s;

	pthread_mutex_lock(&n->lock);
	s = n->stats;
	s.n_registered = n->n_all;
	for (size_t i = 0; i < n->n_all; i++) {
		enum namespace_state state = state_of(n, n->all[i]);
		nsec_t last = n->all[i]->view.last_visit;

		s.n_by_state[state]++;
		if (state == NAMESPACE_PROGRAMMED && (!s.oldest_visit || last < s.oldest_visit))
			s.oldest_visit = last;
	}
	pthread_mutex_unlock(&n->lock);
	return s;
}

int namespaces_new(
	sd_event *loop, const struct namespaces_options *options, struct namespaces **ret)
{
	struct registry_handler handler = {on_set, on_removed, NULL};
	struct namespaces *n = xcalloc(1, sizeof(*n));
	struct stat st;
	int r;

	n->options = *options;
	handler.userdata = n;
	pthread_mutex_init(&n->lock, NULL);
	pthread_cond_init(&n->wake, NULL);
	if (stat("/proc/self/ns/net", &st) == 0)
		n->host = (struct netns_id){.device = st.st_dev, .inode = st.st_ino};
	r = registry_new(loop, options->directory, &handler, &n->registry);
	if (r >= 0) {
		r = -pthread_create(&n->thread, NULL, thread_main, n);
		n->running = r == 0;
	}
	if (r < 0) {
		namespaces_free(n);
		return r;
	}
	*ret = n;
	return 0;
}

struct namespaces *namespaces_free(struct namespaces *n)
{
	if (!n)
		return NULL;
	registry_free(n->registry);
	pthread_mutex_lock(&n->lock);
	n->stop = true;
	pthread_cond_signal(&n->wake);
	pthread_mutex_unlock(&n->lock);
	if (n->running)
		pthread_join(n->thread, NULL);
	for (size_t i = 0; i < n->n_all; i++)
		namespace_free(n->all[i]);
	free(n->all);
	wanted_unref(n->want);
	wanted_unref(n->want4);
	pthread_cond_destroy(&n->wake);
	pthread_mutex_destroy(&n->lock);
	free(n);
	return NULL;
}
