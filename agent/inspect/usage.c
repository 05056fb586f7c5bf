/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/usage.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/inspect/daemon.h"

#define QUESTIONS "client-questions"
#define ANSWERS "client-answers"

/* Answers take milliseconds in a LAN. This time is enough for several hops between continents. */
#define ANSWER_TIME NSEC_PER_SEC
/* Every answer goes to all nodes. So only in a cluster up to this size do nodes answer that they have no connections,
 * which saves the wait for ANSWER_TIME. */
#define SMALL_CLUSTER 32
/* In a larger one, a result is reused for this long per node. So a repeated command sends each node at most 50 answers
 * per second. */
#define REUSE_PER_NODE (20 * NSEC_PER_MSEC)
/* A node keeps at most this many answers, and each only until it writes one that is ANSWER_KEPT newer. */
#define ANSWERS_MAX 256
#define ANSWER_KEPT (5 * ANSWER_TIME)

struct question {
	uint64_t id;
	struct service_key vip;
	nsec_t deadline;
	usage_done_fn done;
	void *userdata;
};

struct reply {
	uint64_t id;
	nsec_t at;
	struct client_host count;
};

struct usage {
	const struct daemon *d;
	sd_event_source *timer;
	size_t n_questions, n_answers;
	struct question *questions; /* This node asks these; the oldest comes first. */
	struct reply *answers;      /* It has given these; the oldest comes first. */
	struct {
		struct service_key vip;
		nsec_t reuse_until;
		size_t n;
		struct client_host *list;
	} last;
};

/* ---- this node's connections ---- */

const struct service_key *usage_twin(const struct daemon *d, const struct service_key *vip)
{
	const struct vip *found = d->intake.table ? vip_table_find(d->intake.table, vip) : NULL;
	const struct vip *twin = found ? families_twin(&d->forwarding.families, found) : NULL;

	return twin ? &twin->key : NULL;
}

static void count_service(
	struct reconcile *r, const struct service_key *key, struct client_host *to)
{
	const struct service *svc;

	(void)reconcile_observe(r, key, 1); /* If it fails, the counts of the last audit stay. */
	svc = kernel_state_find(reconcile_have(r), key);
	for (size_t i = 0; svc && i < svc->n_destinations; i++) {
		to->n_active += svc->destinations[i].n_active;
		to->n_inactive += svc->destinations[i].n_inactive;
	}
}

static struct client_host count_own(const struct daemon *d, const struct service_key *vip)
{
	struct client_host own = {*node_main_address(&d->node), true};
	const struct service_key *twin = usage_twin(d, vip);

	count_service(d->forwarding.reconcile, vip, &own);
	if (twin)
		count_service(d->forwarding.reconcile, twin, &own);
	return own;
}

/* ---- documents ---- */

static size_t count_nodes(const struct usage *u)
{
	return liveness_count_all(cluster_liveness(u->d->cluster));
}

static void write_document(
	const struct usage *u, const char *key, void (*put)(const struct usage *u, FILE *f))
{
	AUTO_FREE char *text = NULL;
	size_t n;
	FILE *f = xopen_memstream(&text, &n);
	int r;

	put(u, f);
	fclose(f);
	r = facts_set(u->d->facts, key, (const uint8_t *)text, n);
	if (r < 0)
		log_debug("cannot write the document %s: %s", key, facts_error_text(r));
}

static void put_questions(const struct usage *u, FILE *f)
{
	char address[IP_ADDR_STRLEN];

	for (size_t i = 0; i < u->n_questions; i++) {
		const struct question *q = &u->questions[i];

		fprintf(f, "%" PRIx64 " %u %s %u\n", q->id, q->vip.protocol,
			ip_addr_format(&q->vip.address, address), q->vip.port);
	}
}

static void put_answers(const struct usage *u, FILE *f)
{
	for (size_t i = 0; i < u->n_answers; i++)
		fprintf(f, "%" PRIx64 " %" PRIu64 " %" PRIu64 "\n", u->answers[i].id,
			u->answers[i].count.n_active, u->answers[i].count.n_inactive);
}

/* ---- answering ---- */

static bool read_question(const char *line, struct question *ret)
{
	char address[IP_ADDR_STRLEN];

	return sscanf(line, "%" SCNx64 " %" SCNu8 " %45s %" SCNu16, &ret->id, &ret->vip.protocol,
		       address, &ret->vip.port) == 4 &&
	       ip_addr_parse(address, &ret->vip.address) == 0;
}

static void answer(struct usage *u, const struct question *q)
{
	struct reply a = {q->id, now_ns()};

	for (size_t i = 0; i < u->n_answers; i++)
		if (u->answers[i].id == q->id)
			return;
	a.count = count_own(u->d, &q->vip);
	if (!a.count.n_active && !a.count.n_inactive && count_nodes(u) > SMALL_CLUSTER)
		return;
	while (u->n_answers && (u->n_answers == ANSWERS_MAX || u->answers->at + ANSWER_KEPT < a.at))
		ARRAY_REMOVE(u->answers, u->n_answers, 0);
	*ARRAY_ADD(u->answers, u->n_answers) = a;
}

static void answer_node(struct usage *u, uint64_t node)
{
	AUTO_FREE char *text = facts_get_text(u->d->facts, node, QUESTIONS);
	char *rest = text;

	for (size_t i = 0; rest && i < ANSWERS_MAX; i++) {
		struct question q = {0};

		if (read_question(strsep(&rest, "\n"), &q))
			answer(u, &q);
	}
	write_document(u, ANSWERS, put_answers);
}

/* ---- asking ---- */

static struct client_host read_answer(
	const struct usage *u, const struct overlay_node *node, uint64_t id)
{
	AUTO_FREE char *text = facts_get_text(u->d->facts, node->id, ANSWERS);

	for (char *rest = text; rest;) {
		struct client_host h = {node->addresses[0], true};
		uint64_t its_id;

		if (sscanf(strsep(&rest, "\n"), "%" SCNx64 " %" SCNu64 " %" SCNu64, &its_id,
			    &h.n_active, &h.n_inactive) == 3 &&
			its_id == id)
			return h;
	}
	return (struct client_host){node->addresses[0],
		node->status == GOSSIP_STATUS_UP && count_nodes(u) > SMALL_CLUSTER};
}

/* A host whose vipd does not answer goes on forwarding, so it may have clients. */
static bool may_have_clients(const struct usage *u, const struct overlay_node *n)
{
	return n->id != cluster_id(u->d->cluster) && n->n_addresses &&
	       n->status != GOSSIP_STATUS_DOWN &&
	       !liveness_is_replaced(cluster_liveness(u->d->cluster), n);
}

static bool is_due(const struct usage *u, const struct question *q)
{
	const struct liveness *l = cluster_liveness(u->d->cluster);

	if (now_ns() >= q->deadline)
		return true;
	if (count_nodes(u) > SMALL_CLUSTER)
		return false;
	for (const struct overlay_node *n = NULL; (n = liveness_next(l, n));)
		if (n->status == GOSSIP_STATUS_UP && may_have_clients(u, n) &&
			!read_answer(u, n, q->id).is_counted)
			return false;
	return true;
}

static int compare_hosts(const void *pa, const void *pb)
{
	const struct client_host *a = pa, *b = pb;
	int r = COMPARE(b->n_active, a->n_active) ?: COMPARE(b->n_inactive, a->n_inactive);

	return r ?: ip_addr_cmp(&a->address, &b->address);
}

static void add_host(struct usage *u, struct client_host h)
{
	if (h.n_active || h.n_inactive || !h.is_counted)
		*ARRAY_ADD(u->last.list, u->last.n) = h;
}

static void finish(struct usage *u, const struct question *q)
{
	const struct liveness *l = cluster_liveness(u->d->cluster);
	size_t n_nodes = count_nodes(u);

	free(STEAL(u->last.list));
	u->last.n = 0;
	u->last.vip = q->vip;
	u->last.reuse_until = n_nodes > SMALL_CLUSTER ? now_ns() + n_nodes * REUSE_PER_NODE : 0;
	add_host(u, count_own(u->d, &q->vip));
	for (const struct overlay_node *n = NULL; (n = liveness_next(l, n));)
		if (may_have_clients(u, n))
			add_host(u, read_answer(u, n, q->id));
	if (u->last.n)
		qsort(u->last.list, u->last.n, sizeof(*u->last.list), compare_hosts);
	q->done(q->userdata, u->last.list, u->last.n);
}

static void finish_due(struct usage *u)
{
	for (size_t i = 0; i < u->n_questions;) {
		const struct question q = u->questions[i];

		if (!is_due(u, &q)) {
			i++;
			continue;
		}
		ARRAY_REMOVE(u->questions, u->n_questions, i);
		finish(u, &q);
	}
	write_document(u, QUESTIONS, put_questions);
	timer_at(u->timer, u->n_questions ? u->questions->deadline : UINT64_MAX);
}

void usage_ask(struct usage *u, const struct service_key *vip, usage_done_fn done, void *userdata)
{
	struct question q = {0, *vip, now_ns() + ANSWER_TIME, done, userdata};

	if (now_ns() < u->last.reuse_until && service_key_equal(vip, &u->last.vip)) {
		done(userdata, u->last.list, u->last.n);
		return;
	}
	randombytes_buf(&q.id, sizeof(q.id));
	*ARRAY_ADD(u->questions, u->n_questions) = q;
	finish_due(u);
}

/* ---- life ---- */

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct usage *u = userdata;

	if (strcmp(key, QUESTIONS) == 0)
		answer_node(u, node);
	else if (u->n_questions && strcmp(key, ANSWERS) == 0)
		finish_due(u);
}

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	finish_due(userdata);
	return 0;
}

struct usage *usage_new(const struct daemon *d)
{
	struct usage *u = xcalloc(1, sizeof(*u));

	u->d = d;
	u->timer = loop_timer(d->loop, on_time, u);
	facts_listen(d->facts, on_fact, u);
	return u;
}

struct usage *usage_free(struct usage *u)
{
	if (!u)
		return NULL;
	for (size_t i = 0; i < u->n_questions; i++)
		finish(u, &u->questions[i]);
	sd_event_source_disable_unref(u->timer);
	free(u->questions);
	free(u->answers);
	free(u->last.list);
	free(u);
	return NULL;
}
