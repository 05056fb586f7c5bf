/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/cut/tickler.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/param.h>
#include <time.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "ipvs/tickle.h"

/*
 * The delay before the first attempt to reset connections. A reset needs their IPVS and conntrack entries to be gone,
 * and IPVS removes these only a timer tick after their destination is deleted.
 */
#define FIRST_ROUND (40 * NSEC_PER_MSEC)
/*
 * The time between two rounds of tickles, the TCP segments with a wrong sequence number that provoke a reset. A socket
 * answers only one such segment in 500 ms (net.ipv4.tcp_invalid_ratelimit).
 */
#define NEXT_ROUND (600 * NSEC_PER_MSEC)
/*
 * How many times vipd tries to provoke the reset of each connection. Once is not enough: a packet may get lost, and
 * before Linux 5.9 the client's first answer only removes the connection's entry from IPVS.
 */
#define ROUNDS 3
/* The thread handles BURST connections at once, and begins a burst every NEXT_BURST: at most 64,000 per second. */
#define BURST 64
#define NEXT_BURST NSEC_PER_MSEC
/* At most this many connections may wait to be reset; they take 43 MB. */
#define WAITING_MAX 524288
/*
 * The limit for open jobs. Each resets a list of connections, and holds up to four sockets. Beyond the limit,
 * tickler_add_now() queues no job for a container's network namespace, and sends a single round of segments from the
 * calling thread.
 */
#define JOBS_MAX 128

struct job {
	struct listing connections;
	struct tickle sockets;
	bool clients; /* Segments go to the clients, too, and not only to the backends. */
	unsigned int round;
	size_t next;        /* The index of the next connection to handle in this round. */
	nsec_t due, begun;  /* When the next burst is due, and when the current round began. */
	struct queue *done; /* This queue gets `token` when the job ends. It may be NULL. */
	void *token;
};

struct tickler {
	pthread_t thread;
	struct queue *todo;
	struct job last; /* A sentinel: pushing its address to `todo` ends the thread. */
	_Atomic uint64_t n_given;
	atomic_size_t n_waiting, n_open;
	/* Only the tickler's thread uses the remaining fields. */
	size_t n_jobs;
	struct job **jobs;
	uint64_t random;
};

static void sleep_until(nsec_t when)
{
	const struct timespec ts = {(time_t)(when / NSEC_PER_SEC), (long)(when % NSEC_PER_SEC)};

	clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &ts, NULL);
}

static void job_end(struct tickler *t, struct job *j)
{
	t->n_waiting -= j->connections.n;
	t->n_open--;
	tickle_close(&j->sockets);
	if (j->done)
		queue_push(j->done, j->token);
	free(j->connections.list);
	free(j);
}

/* --- the thread ------------------------------------------------------------- */

/*
 * Sends the segments that provoke a reset for the job's next BURST connections. Errors are ignored, because sending to
 * a host that is dead or has no route is expected to fail.
 */
static void send_burst(struct tickler *t, struct job *j)
{
	size_t end = MIN(j->next + BURST, j->connections.n);

	if (j->next == 0)
		j->begun = now_ns();
	for (; j->next < end; j->next++) {
		const struct vip_connection *c = &j->connections.list[j->next];
		uint32_t number = (uint32_t)random_next(&t->random);

		if (j->clients)
			(void)tickle_client(&j->sockets, c, number);
		(void)tickle_backend(&j->sockets, c, number);
	}
	j->due = now_ns();
	if (j->next < j->connections.n)
		return;
	j->next = 0;
	j->round++;
	j->due = MAX(j->due, j->begun + NEXT_ROUND);
}

/* Returns the index of the job that is due first, or 0 if there is no job. */
static size_t most_urgent(const struct tickler *t)
{
	size_t best = 0;

	for (size_t i = 1; i < t->n_jobs; i++)
		if (t->jobs[i]->due < t->jobs[best]->due)
			best = i;
	return best;
}

static void finish_first_rounds(struct tickler *t)
{
	for (size_t i = 0; i < t->n_jobs; i++) {
		struct job *j = t->jobs[i];

		while (j->round == 0) {
			sleep_until(j->due + NEXT_BURST);
			send_burst(t, j);
		}
		job_end(t, j);
	}
}

static void *thread_main(void *userdata)
{
	struct tickler *t = userdata;
	nsec_t gate = 0; /* The earliest time for the next burst of any job. */

	for (;;) {
		size_t i = most_urgent(t);
		nsec_t due = t->n_jobs ? MAX(t->jobs[i]->due, gate) : UINT64_MAX;
		struct job *fresh = queue_wait(t->todo, due);

		if (fresh == &t->last)
			break;
		if (fresh)
			*ARRAY_ADD(t->jobs, t->n_jobs) = fresh;
		if (now_ns() < due)
			continue;
		gate = now_ns() + NEXT_BURST;
		send_burst(t, t->jobs[i]);
		if (t->jobs[i]->round == ROUNDS) {
			job_end(t, t->jobs[i]);
			ARRAY_REMOVE(t->jobs, t->n_jobs, i);
		}
	}
	finish_first_rounds(t);
	return NULL;
}

/* --- functions that other threads call -------------------------------------- */

static size_t count_certain(const struct listing *l)
{
	size_t n = 0;

	for (size_t i = 0; i < l->n; i++)
		n += !l->list[i].surplus && !l->list[i].handshake;
	return n;
}

static void log_cut(const struct listing *l, int error)
{
	const struct vip_connection *a = &l->list[0], *z = &l->list[l->n - 1];
	bool more = tcp_end_cmp(&a->vip, &z->vip) || tcp_end_cmp(&a->backend, &z->backend);
	char vip[ENDPOINT_STRLEN], backend[ENDPOINT_STRLEN];

	endpoint_format(&a->vip.address, a->vip.port, vip);
	endpoint_format(&a->backend.address, a->backend.port, backend);
	if (error < 0)
		log_warning("cut: cannot reset %zu connections of %s -> %s%s: %s; their ends learn "
			    "of the cut when they send",
			l->n, vip, backend, more ? ", ..." : "", strerror(-error));
	else
		log_info("cut: resetting %s%zu connection%s of %s -> %s%s",
			count_certain(l) < l->n ? "up to " : "", l->n, l->n == 1 ? "" : "s", vip,
			backend, more ? ", ..." : "");
}

/*
 * Makes a job that resets the connections in `l`, and takes ownership of them. If the sockets cannot be opened or too
 * many connections wait, the job is returned as finished. `again` means that the resets are repeated for backends whose
 * host was down the first time.
 */
static struct job *job_new(struct tickler *t, struct listing *l, bool again)
{
	struct job *j = xcalloc(1, sizeof(*j));
	int r = tickle_open(&j->sockets, l->tracked);

	t->n_open++;
	t->n_waiting += l->n;
	if (t->n_waiting > WAITING_MAX)
		r = -ENOBUFS;
	if (again && r == 0)
		log_info("cut: telling hosts that are back of %zu connections that have ended",
			l->n);
	else
		log_cut(l, r);
	t->n_given += r < 0 || again ? 0 : count_certain(l);
	j->connections = *l;
	j->round = r < 0 ? ROUNDS : 0;
	j->due = now_ns() + FIRST_ROUND;
	*l = (struct listing){0};
	return j;
}

static void submit(struct tickler *t, struct job *j)
{
	if (j->round == ROUNDS)
		job_end(t, j);
	else
		queue_push(t->todo, j);
}

void tickler_add(struct tickler *t, struct listing *l, struct queue *done, void *token)
{
	struct job *j = job_new(t, l, false);

	j->clients = true;
	j->done = done;
	j->token = token;
	submit(t, j);
}

void tickler_add_late(struct tickler *t, struct listing *l)
{
	submit(t, job_new(t, l, true));
}

void tickler_add_now(struct tickler *t, struct listing *l, bool vips_stay)
{
	struct job *j = job_new(t, l, false);
	bool only_now = t->n_open > JOBS_MAX;
	uint64_t random = now_ns();

	/*
	 * If the clients get only this one segment to provoke a reset, wait until IPVS has removed the connections'
	 * entries. While an entry exists, IPVS drops the client's answer if connections are tracked, so no reset would
	 * follow.
	 */
	if (only_now || (j->connections.tracked && !vips_stay))
		sleep_until(j->due);
	for (size_t i = 0; j->round == 0 && i < j->connections.n; i++) {
		uint32_t number = (uint32_t)random_next(&random);

		(void)tickle_client(&j->sockets, &j->connections.list[i], number);
		if (only_now)
			(void)tickle_backend(&j->sockets, &j->connections.list[i], number);
	}
	j->clients = vips_stay;
	if (only_now)
		j->round = ROUNDS;
	submit(t, j);
}

uint64_t tickler_count(const struct tickler *t)
{
	return t->n_given;
}

struct tickler *tickler_new(void)
{
	struct tickler *t = xcalloc(1, sizeof(*t));

	t->random = wall_us();
	t->todo = queue_new(SIZE_MAX);
	if (t->todo && pthread_create(&t->thread, NULL, thread_main, t) == 0)
		return t;
	queue_free(t->todo, free);
	free(t);
	return NULL;
}

struct tickler *tickler_free(struct tickler *t)
{
	if (!t)
		return NULL;
	queue_push(t->todo, &t->last);
	pthread_join(t->thread, NULL);
	queue_free(t->todo, free);
	free(t->jobs);
	free(t);
	return NULL;
}
