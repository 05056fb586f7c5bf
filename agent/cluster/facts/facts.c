/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/facts/facts.h"

#include <assert.h>
#include <errno.h>
#include <sodium.h>
#include <stdio.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/cluster/facts/shared.h"

/* Between two calls of exchange_sweep(). The first one comes this long after the overlay was opened. */
#define SWEEP (600 * NSEC_PER_SEC)

struct facts {
	struct cluster *cluster;
	size_t n_listeners;
	struct {
		void (*changed)(void *userdata, uint64_t node, const char *key);
		void *userdata;
	} listeners[FACTS_LISTENERS_MAX];
	struct facts_keeper keeper;
	bool compared; /* the keeper was told */
	struct exchange *exchange;
	sd_event_source *timer;
	bool draining;
	nsec_t sweep_at;
	struct state_file *file; /* of the whole cluster's documents; NULL: they are not kept */
};

/* ---- what the state machine wants ---- */

/* The content stays out of the log: it may have a check's output, a pool's passwords or a certificate's key. */
static void log_document(const struct facts *f, uint64_t node, const char *key)
{
	const struct liveness *l = cluster_liveness(f->cluster);
	const struct overlay_node *author = liveness_get(l, node);
	const struct document *d = facts_find(f, node, key);
	char name[HOST_STRLEN] = "the cluster";

	if (author && author->n_addresses)
		liveness_name(l, &author->addresses[0], 0, name);
	else if (node != DOCUMENT_OF_CLUSTER)
		snprintf(name, sizeof(name), "node %016llx", (unsigned long long)node);
	if (d)
		log_debug("document %s of %s: version %llu.%llu, %u bytes", key, name,
			(unsigned long long)d->head.incarnation, (unsigned long long)d->head.counter, d->n);
	else
		log_debug("document %s of %s: forgotten", key, name);
}

/* Listeners may set documents. This loop then takes the messages about them, too. */
static void drain(struct facts *f)
{
	struct peer_message o;
	bool news = false;

	if (f->draining)
		return;
	f->draining = true;
	while (exchange_pop(f->exchange, &o)) {
		if (o.kind == EXCHANGE_CHANGED && log_shows_debug() && o.peer != cluster_id(f->cluster))
			log_document(f, o.peer, (const char *)o.bytes);
		news |= o.kind == EXCHANGE_CHANGED && o.peer == DOCUMENT_OF_CLUSTER;
		for (size_t i = 0; o.kind == EXCHANGE_CHANGED && i < f->n_listeners; i++)
			f->listeners[i].changed(
				f->listeners[i].userdata, o.peer, (const char *)o.bytes);
		if (o.kind != EXCHANGE_CHANGED)
			cluster_send(f->cluster, &o);
	}
	f->draining = false;
	if (news && f->file)
		state_file_save(f->file, shared_copy(f->exchange));
	timer_at(f->timer, exchange_deadline(f->exchange));
}

static bool knows(void *userdata, uint64_t node)
{
	const struct facts *f = userdata;

	return liveness_get(cluster_liveness(f->cluster), node) ||
	       (f->keeper.keeps && f->keeper.keeps(f->keeper.userdata, node));
}

static void sweep(struct facts *f, nsec_t now)
{
	if (now < f->sweep_at || !cluster_id(f->cluster))
		return;
	f->sweep_at = now + SWEEP;
	exchange_sweep(f->exchange, now, knows, f);
}

static int on_timer(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct facts *f = userdata;

	exchange_tick(f->exchange, now_ns());
	sweep(f, now_ns());
	drain(f);
	return 0;
}

/* ---- documents ---- */

int facts_set(struct facts *f, const char *key, const uint8_t *bytes, size_t n)
{
	int r = exchange_set(f->exchange, now_ns(), key, bytes, n);

	drain(f);
	return r;
}

const struct document *facts_find(const struct facts *f, uint64_t node, const char *key)
{
	return documents_find(exchange_documents(f->exchange), node, key);
}

void facts_restore(struct facts *f, struct document *d)
{
	exchange_restore(f->exchange, now_ns(), d);
	drain(f);
}

void facts_set_keeper(struct facts *f, const struct facts_keeper *keeper)
{
	f->keeper = *keeper;
}

const uint8_t *facts_get(const struct facts *f, uint64_t node, const char *key, size_t *ret_n)
{
	const struct document *d = facts_find(f, node, key);

	*ret_n = d ? d->n : 0;
	return d && d->n ? d->bytes : NULL;
}

char *facts_get_text(const struct facts *f, uint64_t node, const char *key)
{
	size_t n = 0;
	const uint8_t *bytes = facts_get(f, node, key, &n);

	return bytes ? xstrndup((const char *)bytes, n) : NULL;
}

void facts_refuse(struct facts *f, const struct exchange_life *list, size_t n)
{
	exchange_refuse(f->exchange, now_ns(), list, n);
	drain(f);
}

int facts_write(struct facts *f, const char *key, uint64_t replaces, const uint8_t *bytes, size_t n)
{
	int r = exchange_write(f->exchange, now_ns(), key, replaces, bytes, n);

	drain(f);
	return r;
}

const char *facts_error_text(int r)
{
	_Static_assert(DOCUMENT_BYTES_MAX == 64000 && DOCUMENTS_OF_NODE_MAX == 32 &&
			       DOCUMENTS_MAX == 131072 && DOCUMENTS_BYTES_MAX == 256 << 20,
		"the texts below");
	switch (-r) {
	case E2BIG:
		return "it needs more than the 64,000 bytes that nodes can share in one document";
	case ENOSPC:
		return "the nodes share too many documents (at most 32 of one node, and 131,072 or "
		       "256 MiB in all)";
	case ESTALE:
		return "another node has just changed the same data; try again";
	default:
		return strerror(-r);
	}
}

uint64_t facts_version(const struct facts *f, const char *key)
{
	const struct document *d =
		documents_find(exchange_documents(f->exchange), DOCUMENT_OF_CLUSTER, key);

	return d ? d->head.counter : 0;
}

void facts_each(const struct facts *f, void (*each)(void *userdata, const struct document *d),
	void *userdata)
{
	for (unsigned int bucket = 0; bucket < DOCUMENTS_BUCKETS; bucket++) {
		size_t n;
		const struct document *const *list =
			documents_bucket(exchange_documents(f->exchange), bucket, &n);

		for (size_t i = 0; i < n; i++)
			each(userdata, list[i]);
	}
}

void facts_keep(struct facts *f, const char *path)
{
	AUTO_CONTENT struct state_content c = {0};

	f->file = state_file_new(&shared_format, path);
	if (state_file_read(f->file, &c) && shared_load(f->exchange, now_ns(), c.stream) < 0) {
		state_file_set_aside_later(f->file);
		state_file_save(f->file, shared_copy(f->exchange));
	}
	drain(f);
}

struct state_file *facts_file(const struct facts *f)
{
	return f->file;
}

/* ---- what the overlay says ---- */

static bool on_message(void *userdata, const struct peer_message *message)
{
	struct facts *f = userdata;
	struct exchange_status s;

	if (message->n == 0 || message->bytes[0] != EXCHANGE_FORMAT ||
		(message->n > 1 && message->bytes[1] >= EXCHANGE_KINDS_END))
		return false;
	exchange_take(f->exchange, now_ns(), message);
	drain(f);
	exchange_status(f->exchange, &s);
	if (s.compared && !f->compared && f->keeper.compared) {
		f->compared = true;
		f->keeper.compared(f->keeper.userdata);
	}
	return true;
}

static void on_neighbours(void *userdata, const uint64_t *ids, size_t n)
{
	struct facts *f = userdata;

	exchange_set_neighbours(f->exchange, now_ns(), ids, n);
	drain(f);
}

static void on_forgotten(void *userdata, uint64_t node)
{
	struct facts *f = userdata;

	exchange_forget(f->exchange, now_ns(), node);
	drain(f);
}

static void on_status(
	void *userdata, const struct overlay_node *node, enum gossip_status before, nsec_t since)
{
	struct facts *f = userdata;

	if (node->status == GOSSIP_STATUS_UP || liveness_only_host_answers(node->status))
		exchange_returned(f->exchange, node->id);
}

static void on_opened(void *userdata)
{
	struct facts *f = userdata;

	f->sweep_at = now_ns() + SWEEP;
	exchange_set_self(
		f->exchange, now_ns(), cluster_id(f->cluster), cluster_incarnation(f->cluster));
	drain(f);
}

bool facts_status(const struct facts *f, struct exchange_status *ret)
{
	if (!f || !cluster_id(f->cluster))
		return false;
	exchange_status(f->exchange, ret);
	return true;
}

/* ---- life ---- */

void facts_listen(struct facts *f, void (*changed)(void *userdata, uint64_t node, const char *key),
	void *userdata)
{
	assert(f->n_listeners < FACTS_LISTENERS_MAX);
	f->listeners[f->n_listeners].changed = changed;
	f->listeners[f->n_listeners++].userdata = userdata;
}

struct facts *facts_new(sd_event *loop, struct cluster *cluster)
{
	struct facts *f = xcalloc(1, sizeof(*f));
	const struct cluster_listener listener = {.opened = on_opened,
		.status = on_status,
		.forgotten = on_forgotten,
		.neighbours = on_neighbours,
		.message = on_message,
		.userdata = f};
	uint64_t seed;

	randombytes_buf(&seed, sizeof(seed));
	f->cluster = cluster;
	f->exchange = exchange_new(seed, now_ns());
	f->timer = loop_timer(loop, on_timer, f);
	cluster_listen(cluster, &listener);
	return f;
}

struct facts *facts_free(struct facts *f)
{
	if (!f)
		return NULL;
	exchange_free(f->exchange);
	sd_event_source_disable_unref(f->timer);
	state_file_free(f->file);
	free(f);
	return NULL;
}
