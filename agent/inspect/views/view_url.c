/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * `why` for a URL. Before the request is followed, this node tries its port on all nodes that run a pool with this port: whether
 * HAProxy runs, has the port and can be reached is seen best by a connection.
 */
#include "agent/inspect/pool_list.h"
#include "agent/inspect/put.h"
#include "agent/inspect/views/view.h"
#include "agent/inspect/why/why.h"
#include "agent/readiness/ports/handshake.h"
#include "gossip/gossip.h"

/* Nodes that are tried. */
#define TRIALS_MAX 100

struct question {
	struct daemon *daemon;
	struct control_promise *promise;
	char *url;
	struct pool_list pools;
	size_t n_trials, n_waiting;
};

struct trial {
	struct question *question;
	struct listed_instance *instance;
};

/* The last one answers. */
static void end_trial(struct question *q)
{
	struct why_input in;

	if (--q->n_waiting)
		return;
	in = view_node(q->daemon, NULL);
	in.query = q->url;
	in.zone = q->daemon->config->services_zone;
	in.trusted = true;
	in.sites = q->daemon->sites;
	in.slowed = balancer_slowed(q->daemon->balancer);
	in.left_out = left_out_get(q->daemon);
	in.pools = q->pools;
	control_fulfil(q->promise, 200, put_to_text(why_trace_url(&in)));
	left_out_done(&in.left_out);
	pool_list_done(&q->pools);
	free(q->url);
	free(q);
}

static void on_result(void *userdata, enum handshake_result result, int socket)
{
	static const enum port_test outcomes[] = {[HANDSHAKE_ANSWERED] = PORT_TEST_ACCEPTED,
		[HANDSHAKE_REFUSED] = PORT_TEST_REFUSED,
		[HANDSHAKE_SILENT] = PORT_TEST_TIMED_OUT,
		[HANDSHAKE_NO_ROUTE] = PORT_TEST_NONE,
		[HANDSHAKE_FAILED] = PORT_TEST_NONE};
	struct trial *t = userdata;

	t->instance->port_test = outcomes[result];
	end_trial(t->question);
	free(t);
}

static bool has_port(const struct listed_instance *instance, int port)
{
	if (!instance->report.ports)
		return false;
	json_object_object_foreach(instance->report.ports, name, number)
	{
		(void)name;
		if (json_object_get_int(number) == port)
			return true;
	}
	return false;
}

/* Where a node has this port. A frontend with an address of its own is only on the node that has that address. False: it
 * is not known to be there. */
static bool find_listener(
	const struct pool *pool, const struct listed_instance *instance, int port, struct ip_addr *ret)
{
	static const uint8_t any[16];
	bool elsewhere = false;

	if (!instance->address.family)
		return false;
	*ret = instance->address;
	for (size_t i = 0; i < pool->haproxy->n_frontends; i++) {
		const struct pool_frontend *f = &pool->haproxy->frontends[i];
		struct ip_addr bound;

		if (f->port != port)
			continue;
		if (ip_addr_parse(f->address, &bound) < 0 || ip_addr_equal(&bound, ret) ||
			memcmp(bound.bytes, any, ip_addr_len(bound.family)) == 0)
			return true;
		if (listed_instance_holds(instance, &bound)) {
			*ret = bound;
			return true;
		}
		elsewhere = true;
	}
	return !elsewhere;
}

static void try_instance(struct question *q, const struct pool *pool, struct listed_instance *instance, int port)
{
	struct ip_addr address;
	struct trial *t;

	if (q->n_trials == TRIALS_MAX || !has_port(instance, port) ||
		!find_listener(pool, instance, port, &address))
		return;
	t = xcalloc(1, sizeof(*t));
	*t = (struct trial){q, instance};
	q->n_trials++;
	q->n_waiting++;
	handshake_start(q->daemon->loop, &address, (uint16_t)port, HANDSHAKE_FROM_LOW, GOSSIP_ANSWER_TIME,
		on_result, t);
}

void view_why_url(struct daemon *d, const struct control_request *request,
	struct control_reply *reply, const char *url)
{
	struct question *q = xcalloc(1, sizeof(*q));
	int port = why_url_port(url);

	*q = (struct question){.daemon = d,
		.promise = control_promise(request),
		.url = xstrdup(url),
		.pools = pool_list_get(d),
		.n_waiting = 1};
	reply->promised = true;
	for (size_t i = 0; port && i < q->pools.n; i++) {
		struct listed_pool *p = &q->pools.pools[i];

		for (size_t k = 0; k < p->n_instances; k++)
			try_instance(q, p->pool, &p->instances[k], port);
	}
	end_trial(q);
}
