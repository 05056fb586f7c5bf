/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/job.h"

#include <errno.h>
#include <pthread.h>

#include "agent/base/queue.h"
#include "agent/ingress/acme/hosts.h"
#include "agent/ingress/haproxy/binds.h"
#include "agent/ingress/haproxy/faults.h"
#include "agent/ingress/haproxy/folder.h"
#include "agent/ingress/haproxy/master.h"
#include "agent/ingress/haproxy/named_files.h"
#include "agent/ingress/haproxy/naming.h"
#include "agent/ingress/haproxy/own_certificates.h"
#include "agent/ingress/haproxy/reloads.h"
#include "agent/ingress/haproxy/runtime.h"
#include "agent/ingress/haproxy/served.h"
#include "agent/ingress/haproxy/site_guards.h"

/* Chooses a free port if *port is 0. The search starts at a hash of the pool's name and of `place`, the listener's
 * number. So the listener gets the same port after a restart, if that is free. */
static void choose_port(const struct haproxy_settings *s, const struct pool *p, const char *address,
	size_t place, int *port)
{
	unsigned int h = (unsigned int)place * 7919;

	for (const char *c = p->name; *c; c++)
		h = h * 31 + (uint8_t)*c;
	for (unsigned int i = 0; *port == 0 && i < 1000; i++) {
		/* These ports are below the kernel's range of ephemeral ports. */
		int candidate = 1025 + (int)((h + i) % 30000);

		if (binds_can_have(s, address, candidate))
			*port = candidate;
	}
}

static void choose_ports(const struct haproxy_settings *s, struct pool *p)
{
	struct pool_haproxy *h = p->haproxy;

	for (size_t i = 0; i < h->n_frontends; i++)
		choose_port(s, p, h->frontends[i].address, i + 1, &h->frontends[i].port);
	choose_port(s, p, h->stats->address, 0, &h->stats->port);
}

/* Parses a pool's definition, and chooses the ports that it leaves open. The text has been parsed before, so no error
 * is expected. */
static struct pool *parse(const struct haproxy_settings *s, const char *text, bool in_force)
{
	AUTO_FREE char *error = NULL;
	struct pool *p = pool_parse(text, strlen(text), &error);

	if (p && p->haproxy->stats->port)
		p->haproxy->stats->is_off = binds_lack_stats(s, p, in_force);
	if (p)
		choose_ports(s, p);
	return p;
}

/* Returns an error message if two pools need the same port, and otherwise NULL. Pools can share only the port for
 * statistics. The caller frees the result. */
static char *check_port_conflict(const struct pool *p, const struct pool *other)
{
	const struct pool_haproxy *a = p->haproxy, *b = other->haproxy;
	int port = 0;

	for (size_t i = 0; i < a->n_frontends; i++)
		for (size_t k = 0; k < b->n_frontends; k++)
			if (a->frontends[i].port == b->frontends[k].port &&
				pool_addresses_clash(
					a->frontends[i].address, b->frontends[k].address))
				port = a->frontends[i].port;
	if (pool_has_frontend_at(a, b->stats->port))
		port = b->stats->port;
	if (pool_has_frontend_at(b, a->stats->port))
		port = a->stats->port;
	return port ? xasprintf("port %d" POOL_PORT_TAKEN "%s", port, other->name) : NULL;
}

/* Returns why `p`, the new version of the pool `own`, cannot run here, or NULL. Its ports must not clash with `others`,
 * the job's earlier pools as they will run, nor with the running versions of the later pools. With `careful`, HAProxy
 * checks the pool, too. The caller frees the result. */
static char *check_next(const struct job *j, const struct pool_instance *own, const struct pool *p,
	struct pool *const *others, size_t n_others, bool careful)
{
	char *error = named_files_check(&j->settings, p);

	for (size_t i = 0; i < n_others && !error; i++)
		error = check_port_conflict(p, others[i]);
	for (const struct pool_instance *i = own + 1; i < j->instances + j->n && !error; i++) {
		struct pool *other = i->text ? parse(&j->settings, i->text, true) : NULL;

		error = other ? check_port_conflict(p, other) : NULL;
		pool_free(other);
	}
	for (size_t i = 0; i < j->n_ports && !error; i++)
		error = binds_spare_server(&j->settings, p, j->ports[i]);
	if (!error && careful)
		error = folder_check_pool(&j->settings, p);
	return error ? error : binds_check(&j->settings, p);
}

/* Returns why HAProxy could no longer start with a running pool, such as a missing file, or NULL. An error of HAProxy's
 * check counts only if it cites the pool's own lines, because a full /tmp must not stop the pool. The caller frees the
 * result. */
static char *check_in_force(const struct job *j, const struct pool *p)
{
	AUTO_FREE char *error = folder_check_pool(&j->settings, p);

	if (error && naming_error_cites_pool(error, p->name))
		return STEAL(error);
	return binds_check(&j->settings, p);
}

/* Drops a pool with which HAProxy cannot or must not start any more. The pool then looks as if it had never started
 * here, so that another node runs it. Takes ownership of `error`. */
static void give_up(struct pool_instance *i, char *error)
{
	if (!i->next) {
		i->next = STEAL(i->text);
		i->next_version = i->version;
	}
	instance_set(&i->text, NULL);
	instance_set(&i->error, error);
	i->leave_at = 0;
}

/* Returns the version of a pool that HAProxy should run: the new one if it passes the checks, else the one in force.
 * Returns NULL if neither can run. The caller frees the result. */
static struct pool *prepare(struct job *j, struct pool_instance *i, struct pool *const *others,
	size_t n_others, bool careful)
{
	bool tries_next = i->next && !i->refusal && !i->held_back;
	struct pool *p = tries_next ? parse(&j->settings, i->next, false) : NULL;
	char *error = NULL;

	/* A pool that is leaving keeps its error, or the other nodes would think that this node has not tried it. */
	if (i->next && i->refusal)
		instance_set(&i->error, xstrdup(i->refusal));
	else if ((i->text && !i->leave_at) || i->next)
		instance_set(&i->error, p ? check_next(j, i, p, others, n_others, careful) : NULL);
	if (p && !i->error)
		return p;
	pool_free(p);
	p = i->text ? parse(&j->settings, i->text, true) : NULL;
	if (p && (careful || j->thorough))
		error = named_files_check(&j->settings, p);
	if (p && careful && !error)
		error = check_in_force(j, p);
	if (error) {
		give_up(i, error);
		return pool_free(p);
	}
	return p;
}

static json_object *ports_of(const struct pool *p)
{
	json_object *o = json_object_new_object();

	for (size_t i = 0; i < p->haproxy->n_frontends; i++) {
		AUTO_FREE char *name = pool_frontend_name(&p->haproxy->frontends[i]);

		json_object_object_add(o, name, json_object_new_int(p->haproxy->frontends[i].port));
	}
	if (!p->haproxy->stats->is_off)
		json_object_object_add(o, "stats", json_object_new_int(p->haproxy->stats->port));
	return o;
}

static bool is_proven(const struct job *j)
{
	for (size_t i = 0; i < j->n; i++)
		if (j->instances[i].next && !j->instances[i].proven)
			return false;
	return true;
}

static void apply(struct job *j, bool careful)
{
	AUTO_FREE struct pool **pools = xcalloc(j->n, sizeof(struct pool *));
	AUTO_FREE struct pool_instance **served = xcalloc(j->n, sizeof(*served));
	AUTO_FREE bool *leaving = xcalloc(j->n, sizeof(bool));
	struct haproxy_wish wish = {.tasks = j->tasks,
		.leaving = leaving,
		.memory = j->memory,
		.silent = j->silent,
		.thorough = j->thorough || careful,
		.proven = !careful && !j->previous_failed && is_proven(j)};

	for (size_t i = 0; i < j->n; i++) {
		struct pool *p = prepare(j, &j->instances[i], pools, wish.n_pools, careful);

		if (!p)
			continue;
		json_object_put(j->instances[i].ports);
		j->instances[i].ports = ports_of(p);
		j->instances[i].taken_stats_port =
			p->haproxy->stats->is_off ? p->haproxy->stats->port : 0;
		served[wish.n_pools] = &j->instances[i];
		leaving[wish.n_pools] = j->instances[i].leave_at || j->instances[i].stranded;
		pools[wish.n_pools++] = p;
	}
	wish.pools = (const struct pool *const *)pools;
	site_guards_follow(j->guards, wish.pools, wish.n_pools, j->tasks);
	haproxy_report_done(&j->report);
	j->report = haproxy_apply(&j->settings, &wish, j->may_reload);
	for (size_t i = 0; i < wish.n_pools; i++) {
		if (j->settings.certificates)
			instance_set(&served[i]->hosts, hosts_of_pool(pools[i], j->tasks));
		pool_free(pools[i]);
	}
}

/* Returns whether the pool's new version was in the last configuration that HAProxy got. */
static bool is_tried(const struct pool_instance *i)
{
	return i->next && !i->error && !i->held_back;
}

static void blame(struct job *j, struct pool_instance *i)
{
	if (!is_tried(i))
		give_up(i, xstrdup(j->report.error));
	instance_set(&i->refusal, xstrdup(j->report.error));
	i->refused_at = now_ns();
}

/* Returns the pool whose configuration file HAProxy's error message cites, or NULL. */
static struct pool_instance *find_named(const struct job *j)
{
	for (struct pool_instance *i = j->instances; i < j->instances + j->n; i++)
		if ((i->text || is_tried(i)) && naming_error_cites_pool(j->report.error, i->name))
			return i;
	return NULL;
}

/* Chooses what to leave out after HAProxy has refused a configuration. Of several new versions of pools, all but the
 * first are held back. If there is only one new version, it is marked as refused. If there is none, the pool that the
 * error cites is given up. Returns false if nothing is left to blame. */
static bool narrow_down(struct job *j)
{
	struct pool_instance *suspect = NULL;
	bool several = false;

	for (struct pool_instance *i = j->instances; i < j->instances + j->n; i++) {
		if (!is_tried(i))
			continue;
		i->held_back = suspect != NULL;
		several |= i->held_back;
		if (!suspect)
			suspect = i;
	}
	if (!suspect)
		suspect = find_named(j);
	if (suspect && !several)
		blame(j, suspect);
	return suspect != NULL;
}

/* Finds the pools that make HAProxy refuse its configuration. Pools can clash with each other, and HAProxy finds some
 * mistakes only when it starts. So new versions of pools are tried one at a time, before any running pool is given up.
 * The first job after the end of the reload tries the versions that were held back. */
static void find_culprits(struct job *j)
{
	while (j->report.refused && narrow_down(j))
		apply(j, true);
}

/* Writes the ACME certificates and challenges, which must exist before HAProxy reads its configuration. Also finds out
 * whether HAProxy can open port 80 to answer the challenges. */
static void prepare_certificates(struct job *j)
{
	if (!j->settings.certificates)
		return;
	j->settings.can_have_80 = binds_can_have(&j->settings, "0.0.0.0", 80);
	j->settings.can_have_80_of_6 = binds_can_have(&j->settings, "::", 80);
	j->write_error =
		certificates_write(&j->settings, j->news.list, j->news.n, j->news.challenges);
}

/* Returns how many old HAProxy processes still run after reloads. Returns 0 if this job has reloaded HAProxy, because
 * there is always an old process then, mostly just for a moment. */
static size_t count_old_processes(const struct job *j)
{
	AUTO_FREE char *processes =
		j->report.reloaded ? NULL : runtime_glance(j->settings.master, "show proc");

	return processes ? reloads_count_old(processes) : 0;
}

/* Returns whether a `server` line that the operator wrote into the pool names a healthy server on another host. Such a
 * server on this host mostly just shows an outage page, so it does not count as a sign that this node can serve
 * visitors. */
static bool has_remote_raw_server(const struct job *j, const char *pool, const struct slots *have)
{
	AUTO_FREE char *prefix = xasprintf("%s.", pool);

	for (size_t i = 0; i < have->n_raw; i++) {
		const struct raw_server *s = &have->raw[i];

		if (str_starts_with(s->backend, prefix) &&
			faults_raw_server_works(s, j->own, j->n_own))
			return true;
	}
	return false;
}

static void find_faults(struct job *j)
{
	size_t n_old = count_old_processes(j);
	bool changed = j->report.reloaded || j->report.n_commands;
	struct slots *fresh = changed ? runtime_read_slots(j->settings.socket, "") : NULL;
	const struct slots *have = fresh ? fresh : j->report.had;

	for (struct pool_instance *i = j->instances; i < j->instances + j->n; i++) {
		AUTO_FREE char *error = NULL;
		struct pool *p = i->text ? pool_parse(i->text, strlen(i->text), &error) : NULL;

		if (p) {
			i->faults = faults_find(
				j->settings.folder, p, have, j->tasks, j->own, j->n_own);
			i->has_raw_server = has_remote_raw_server(j, p->name, have);
			unreached_update(&i->unreached, p->name, have, j->tasks, now_ns());
			unreached_report(&i->unreached, &i->faults);
			own_certificates_report(&j->settings, p, &i->faults);
			i->copies = own_certificates_copies(&j->settings, p, &i->faults);
			i->sites = own_certificates_of_sites(
				&j->settings, p, j->tasks, &i->other_sites_valid);
			own_certificates_mark_fitting(&j->settings, p, &i->faults, i->sites);
			i->n_old_processes = n_old;
		}
		pool_free(p);
	}
	slots_free(fresh);
}

static bool has_primary(const struct job *j, const struct pool *p, const char *backend)
{
	for (size_t i = 0; backend && i < p->haproxy->n_backends; i++) {
		const struct pool_backend *b = &p->haproxy->backends[i];

		for (size_t k = 0; k < b->n_services && strcmp(b->name, backend) == 0; k++) {
			AUTO_FREE char *name = haproxy_group_name(p, b, k);
			const struct slot_group *g = slots_find(j->tasks, name);

			if (g && g->primary)
				return true;
		}
	}
	return false;
}

/* Returns whether the frontend leads to a primary, the one server of a database that takes writes. vipd cannot see that
 * if the pool uses a DNS name. So a frontend also counts if it has the port of such a database on this host. */
static bool leads_to_primary(
	const struct job *j, const struct pool *p, const struct pool_frontend *f)
{
	bool leads = f->link && has_primary(j, p, f->link->default_backend);

	for (size_t i = 0; f->link && i < f->link->n_routes; i++)
		leads |= has_primary(j, p, f->link->routes[i].backend);
	for (size_t i = 0; i < j->n_ports; i++)
		leads |= j->ports[i] == f->port;
	return leads;
}

/* Notes in `at` whether another program listens at the pool's address, at a port that only the pool's failed next
 * version needs. */
static void find_taken_ports(const struct job *j, const struct pool_instance *i,
	const struct pool *in_force, struct served_at *at)
{
	AUTO_FREE char *error = NULL;
	struct pool *next = NULL;
	char address[IP_ADDR_STRLEN];

	if (at->address.family && i->next && i->error)
		next = pool_parse(i->next, strlen(i->next), &error);
	at->lacks_port = at->lacks_primary_port = false;
	ip_addr_format(&at->address, address);
	for (size_t k = 0; next && k < next->haproxy->n_frontends; k++) {
		const struct pool_frontend *f = &next->haproxy->frontends[k];

		if (!f->port || !pool_addresses_clash(f->address, address) ||
			pool_has_frontend_at(in_force->haproxy, f->port) ||
			!binds_is_taken(address, f->port))
			continue;
		at->lacks_port = true;
		at->lacks_primary_port |= leads_to_primary(j, next, f);
	}
	pool_free(next);
}

/* Notes at which addresses HAProxy serves the pool. If HAProxy did not answer this job, the addresses stay as they
 * were; pulse.c finds out whether HAProxy has ended. */
static void find_served(const struct job *j, struct pool_instance *i)
{
	AUTO_FREE char *error = NULL;
	struct pool *p =
		i->text && i->address.family ? pool_parse(i->text, strlen(i->text), &error) : NULL;

	if (!p) {
		i->served = i->served6 = (struct served_at){0};
		return;
	}
	if (j->report.runs) {
		i->served.address = p->address;
		i->served6.address = p->address6;
	}
	find_taken_ports(j, i, p, &i->served);
	find_taken_ports(j, i, p, &i->served6);
	pool_free(p);
}

/* After a failure, waits for HAProxy, and tries again if HAProxy had not answered. Somebody else may be reloading it,
 * and meanwhile its ports would seem to be another program's. */
static void retry_after_reload(struct job *j)
{
	bool troubled = j->report.outcome == HAPROXY_ABSENT || j->report.outcome == HAPROXY_FAILED;

	if (j->serves_address && troubled && master_wait(&j->settings) && !j->report.runs)
		apply(j, false);
}

/* Returns whether a reload may still be under way. */
static bool awaits_reload(const struct job *j)
{
	return (j->report.late && !j->report.refused) || j->report.outcome == HAPROXY_SILENT;
}

/* Makes HAProxy run the job's pools. The first try applies all pools at once. If that fails, each pool is checked
 * alone, so that a bad one does not stop the others. If HAProxy still refuses them together, find_culprits() searches
 * on. */
static void change_haproxy(struct job *j)
{
	if (j->settings.hop == HOP_BOTH && !binds_need_abstract_hop(&j->settings))
		j->settings.hop = HOP_FILE;
	prepare_certificates(j);
	apply(j, false);
	retry_after_reload(j);
	/* A second try would only repeat a late reload, and lose its result. */
	if (j->report.outcome == HAPROXY_FAILED && !j->report.late)
		apply(j, true);
	if (j->report.refused)
		find_culprits(j);
	if (j->settings.certificates && j->report.runs)
		j->answers_challenges = certificates_follow(&j->settings, j->news.challenges,
			j->report.outcome == HAPROXY_WAITS || j->report.late);
	for (size_t i = 0; i < j->n; i++) {
		struct pool_instance *instance = &j->instances[i];

		if (is_tried(instance) && j->report.outcome == HAPROXY_DONE) {
			instance_set(&instance->text, STEAL(instance->next));
			instance->version = instance->next_version;
		}
		if (instance->held_back && awaits_reload(j)) {
			instance->held_back = false;
			instance->stays_back = true;
		}
		find_served(j, instance);
	}
	if (j->report.thorough && j->report.had)
		find_faults(j);
	site_guards_end_job(j->guards, &j->settings, j->report.runs);
}

static void find_leftovers(struct job *j)
{
	struct slots *running = runtime_read_slots(j->settings.socket, "");

	for (const struct pool_instance *i = j->instances; i < j->instances + j->n; i++) {
		AUTO_FREE char *error = NULL;
		struct pool *p = pool_parse(i->text, strlen(i->text), &error);

		if (p)
			pool_leftovers_adopt(
				j->leftovers, p, served_read(&j->settings, p, running));
	}
	slots_free(running);
}

struct worker {
	pthread_t thread;
	struct queue *todo, *done;
	struct job last; /* Queueing this dummy job tells the thread to end. */
};

/* Runs the guards of the sites until a job comes. */
static struct job *await_job(struct worker *w, struct site_guards *guards)
{
	struct job *j = NULL;

	while (!j) {
		if (now_ns() >= site_guards_due(guards))
			site_guards_read(guards);
		j = queue_wait(w->todo, site_guards_due(guards));
	}
	return j;
}

static void *work(void *userdata)
{
	struct worker *w = userdata;
	struct site_guards *guards = site_guards_new();
	struct job *j;

	while ((j = await_job(w, guards)) != &w->last) {
		j->guards = guards;
		if (j->leftovers)
			find_leftovers(j);
		else
			change_haproxy(j);
		queue_push(w->done, j);
	}
	site_guards_free(guards);
	return NULL;
}

static void drop_worker(struct worker *w)
{
	queue_free(w->todo, free);
	queue_free(w->done, free);
	free(w);
}

int worker_new(struct worker **ret)
{
	struct worker *w = xcalloc(1, sizeof(*w));
	int r;

	w->todo = queue_new(1);
	w->done = queue_new(1);
	r = w->todo && w->done ? -pthread_create(&w->thread, NULL, work, w) : -EMFILE;
	if (r < 0)
		drop_worker(w);
	else
		*ret = w;
	return r;
}

struct worker *worker_free(struct worker *w)
{
	if (!w)
		return NULL;
	queue_push(w->todo, &w->last);
	pthread_join(w->thread, NULL);
	drop_worker(w);
	return NULL;
}

void worker_start(struct worker *w, struct job *j)
{
	queue_push(w->todo, j);
}

int worker_fd(const struct worker *w)
{
	return queue_fd(w->done);
}

bool worker_wait(struct worker *w, nsec_t until)
{
	return queue_wait(w->done, until) != NULL;
}

void job_free(struct job *j)
{
	for (size_t i = 0; i < j->n; i++)
		instance_done(&j->instances[i]);
	free(j->instances);
	free(j->ports);
	free(j->own);
	slots_free(j->tasks);
	pool_leftovers_free(j->leftovers);
	acme_news_done(&j->news);
	haproxy_report_done(&j->report);
	free(j);
}
