/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/publish/publisher.h"

#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <sys/param.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/state_file.h"
#include "agent/cluster/publish/delivery.h"

#define SPREAD_PER_NODE (10 * NSEC_PER_MSEC)
/* A cluster gets the part of its spread beyond that of 100 nodes as its grace, up to a limit. */
#define SPREAD_OF_FEW (100 * SPREAD_PER_NODE)
#define GRACE_MAX (30 * NSEC_PER_SEC)

struct publisher {
	const struct config *config;
	const struct node *node;
	struct cluster *cluster;
	struct publisher_handler handler;
	struct publish *publish; /* NULL: the overlay was never on */
	struct state_file *term_file;
	uint64_t term_at_start;
	sd_event_source *timer;
	enum publish_mode mode; /* as the handler was told */
	const char *own;        /* in config */
	size_t n_neighbours;
	uint64_t neighbours[GOSSIP_NEIGHBOURS_MAX];
	bool draining;
	struct delivery delivery;
	sd_event_source *portion; /* on while the delivery is busy */
	bool confirmed;           /* the last version of the delivery is */
	struct version delivered;
};

/* ---- the greatest term, on disk ---- */

static const struct state_format term_format = {
	.loss = "only the neighbours remember the publisher's term"};

/* Digits that were cut off make the term smaller, which is still better than none. */
static void load_term(struct publisher *p)
{
	AUTO_FREE char *path = xasprintf("%s/term", p->config->state_dir);
	AUTO_CONTENT struct state_content c = {0};
	char end = 0;

	p->term_file = state_file_new(&term_format, path);
	if (state_file_read(p->term_file, &c) &&
		(sscanf(c.bytes, "%" SCNu64 "%c", &p->term_at_start, &end) != 2 || end != '\n'))
		state_file_set_aside(p->term_file);
}

/* ---- what the state machine wants ---- */

static void tell_mode(struct publisher *p)
{
	enum publish_mode before = p->mode;

	p->mode = publish_mode(p->publish);
	p->handler.mode(p->handler.userdata, p->mode, before);
}

/* A table of up to one portion reaches the handler at once. */
static void deliver(struct publisher *p)
{
	struct vip_table *table = delivery_step(&p->delivery, !p->config->ipv6, &p->delivered);

	if (table)
		p->handler.table(p->handler.userdata, table);
	if (p->confirmed && !delivery_is_busy(&p->delivery)) {
		p->confirmed = false;
		p->handler.confirmed(p->handler.userdata);
	}
	sd_event_source_set_enabled(
		p->portion, delivery_is_busy(&p->delivery) ? SD_EVENT_ON : SD_EVENT_OFF);
}

static int on_portion(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	deliver(userdata);
	return 0;
}

static void take_output(struct publisher *p, const struct peer_message *o)
{
	struct publish_status s;

	switch (o->kind) {
	case OUTPUT_TERM:
		publish_status(p->publish, &s);
		state_file_save(p->term_file, xasprintf("%" PRIu64 "\n", s.term));
		break;
	case OUTPUT_MODE:
		delivery_clear(&p->delivery); /* it must not replace a table that is polled later */
		p->confirmed = false;
		tell_mode(p);
		break;
	case PEER_MULTICAST:
	case PEER_REQUEST:
	case PEER_RESPONSE:
		cluster_send(p->cluster, o);
		break;
	case OUTPUT_TABLE:
		publish_status(p->publish, &s);
		delivery_add(&p->delivery, publish_copy(p->publish), &s.have);
		p->confirmed = false;
		deliver(p);
		break;
	case OUTPUT_CONFIRMED:
		p->confirmed = true;
		deliver(p);
		break;
	case OUTPUT_LEAD:
		p->handler.lead(p->handler.userdata);
		break;
	}
}

/* Handlers may call back into the state machine: what comes of that is taken in the same loop. */
static void drain(struct publisher *p)
{
	struct peer_message o;

	if (p->draining)
		return;
	p->draining = true;
	while (publish_pop(p->publish, &o))
		take_output(p, &o);
	p->draining = false;
	publish_set_grace(p->publish,
		MIN(MAX(publisher_spread(p), SPREAD_OF_FEW) - SPREAD_OF_FEW, GRACE_MAX));
	timer_at(p->timer, publish_deadline(p->publish));
}

static int on_timer(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct publisher *p = userdata;

	publish_tick(p->publish, now_ns());
	drain(p);
	return 0;
}

/* ---- in ---- */

static bool on_message(void *userdata, const struct peer_message *message)
{
	struct publisher *p = userdata;

	if (!p->publish)
		return false;
	publish_take(p->publish, now_ns(), message);
	drain(p);
	return true;
}

static void on_neighbours(void *userdata, const uint64_t *ids, size_t n)
{
	struct publisher *p = userdata;

	p->n_neighbours = n < GOSSIP_NEIGHBOURS_MAX ? n : GOSSIP_NEIGHBOURS_MAX;
	memcpy(p->neighbours, ids, p->n_neighbours * sizeof(*ids));
	if (!p->publish)
		return;
	publish_set_neighbours(p->publish, now_ns(), ids, n);
	drain(p);
}

/* In a large cluster the publisher has time to restart, because so many polls would load the master. */
static void on_status(
	void *userdata, const struct overlay_node *node, enum gossip_status before, nsec_t since)
{
	struct publisher *p = userdata;

	if (!p->publish || node->status != GOSSIP_STATUS_AGENTLESS)
		return;
	publish_node_ended(p->publish, now_ns(), node->id, publisher_spread(p));
	drain(p);
}

nsec_t publisher_spread(const struct publisher *p)
{
	return liveness_count_all(cluster_liveness(p->cluster)) * SPREAD_PER_NODE;
}

bool publisher_lead(struct publisher *p, nsec_t proved, nsec_t slowness,
	const struct vip_table *table)
{
	bool use = true;

	if (!p->publish)
		return true;
	publish_set_slowness(p->publish, slowness);
	use = publish_lead(p->publish, now_ns(), proved, table);
	drain(p);
	return use;
}

void publisher_stop_leading(struct publisher *p)
{
	if (!p->publish)
		return;
	publish_stop_leading(p->publish, now_ns());
	drain(p);
}

void publisher_polled(struct publisher *p, nsec_t at)
{
	if (p->publish)
		publish_polled(p->publish, at);
}

/* ---- configuration and overlay ---- */

/* The master beside this vipd: said so, or one of the list that has an address of this node. */
static const char *find_own(const struct publisher *p)
{
	const struct config *c = p->config;

	if (strcmp(c->publish, "no") == 0 || c->source_kind != SOURCE_MESOS)
		return NULL;
	if (strcmp(c->publish, "auto") != 0)
		return c->publish;
	for (char **m = c->masters; m && *m; m++) {
		struct ip_addr a = config_master_address(*m);

		if (a.family && node_is_usable(&a) && node_owns(p->node, &a))
			return *m;
	}
	return NULL;
}

static bool believes(void *userdata, uint64_t node, bool speaks)
{
	const struct publisher *p = userdata;

	return cluster_is_master(p->cluster, node, speaks);
}

static void start(struct publisher *p)
{
	struct publish_options options = {
		.node = cluster_id(p->cluster),
		.term = p->term_at_start,
		.timeout = p->config->publisher_timeout,
		.believes = believes,
		.userdata = p,
	};

	if (!options.node || p->config->source_kind != SOURCE_MESOS)
		return;
	randombytes_buf(&options.seed, sizeof(options.seed));
	p->publish = publish_new(&options, now_ns());
}

void publisher_update(struct publisher *p)
{
	p->own = find_own(p);
	if (!p->publish)
		start(p);
	cluster_set_master(p->cluster, p->own != NULL);
	if (!p->publish)
		return;
	publish_set_may_lead(p->publish, now_ns(), p->own != NULL);
	publish_set_neighbours(p->publish, now_ns(), p->neighbours, p->n_neighbours);
	tell_mode(p); /* whom to poll depends on the own master too */
	drain(p);
}

static void on_opened(void *userdata)
{
	publisher_update(userdata);
}

/* ---- to look at, and life ---- */

enum publish_mode publisher_mode(const struct publisher *p)
{
	return p && p->publish ? p->mode : PUBLISH_POLLING;
}

const char *publisher_own_master(const struct publisher *p)
{
	return p && p->publish ? p->own : NULL;
}

struct version publisher_delivered(const struct publisher *p)
{
	return p->delivered;
}

bool publisher_is_busy(const struct publisher *p)
{
	return p && delivery_is_busy(&p->delivery);
}

bool publisher_status(struct publisher *p, struct publish_status *ret)
{
	if (!p || !p->publish)
		return false;
	publish_status(p->publish, ret);
	return true;
}

void publisher_new(sd_event *loop, const struct config *config, const struct node *node,
	struct cluster *cluster, const struct publisher_handler *handler, struct publisher **ret)
{
	struct publisher *p = xcalloc(1, sizeof(*p));
	const struct cluster_listener listener = {.opened = on_opened,
		.status = on_status,
		.neighbours = on_neighbours,
		.message = on_message,
		.userdata = p};

	p->config = config;
	p->node = node;
	p->cluster = cluster;
	p->handler = *handler;
	p->mode = PUBLISH_POLLING;
	load_term(p);
	p->timer = loop_timer(loop, on_timer, p);
	p->portion = loop_turn(loop, on_portion, p);
	*ret = p; /* its handler may want it at once */
	cluster_listen(cluster, &listener);
}

struct publisher *publisher_free(struct publisher *p)
{
	if (!p)
		return NULL;
	publish_free(p->publish);
	state_file_free(p->term_file);
	delivery_clear(&p->delivery);
	sd_event_source_disable_unref(p->portion);
	sd_event_source_disable_unref(p->timer);
	free(p);
	return NULL;
}
