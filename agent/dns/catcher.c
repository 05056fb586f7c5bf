/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/dns/catcher.h"

#include <errno.h>

#include "agent/base/array.h"
#include "agent/base/dcos.h"
#include "agent/base/kept.h"
#include "agent/base/log.h"

/* The queries of one turn of the loop, and the most that are put off while vipd starts. */
#define BATCH 64
#define DEFERRED_MAX 16384

struct catcher {
	struct look_up_queue queue;
	sd_event_source *io;
	catcher_fn answer;
	void *userdata;
	uint64_t *n_unsent;
	bool was_dropped;
	size_t n_deferred;
	struct caught_query *deferred;
};

const char *catcher_choose(const struct config *config, struct look_ups *ret)
{
	memset(ret, 0, sizeof(*ret));
	if (!config->dns_catch)
		return "dns_catch = no";
	if (!config->dns_listen.n)
		return "dns_listen is empty";
	if (config->observe || !config->rules)
		return config->observe ? "kernel = none" : "rules = no";
	if (dcos_is_here() || access(DCOS_HOME, F_OK) == 0)
		return "dcos-net answers the names on DC/OS";
	(void)dns_zone_name(config->services_zone, (uint8_t *)ret->zones[ret->n_zones++]);
	for (size_t i = 0; config->source_kind != SOURCE_NONE && i < DNS_N_TASK_ZONES; i++)
		memcpy(ret->zones[ret->n_zones++], dns_task_zones[i].name, dns_task_zones[i].n);
	return NULL;
}

/* Returns false if the query is to be put off. */
static bool serve(struct catcher *c, const struct caught_query *query, bool may_defer)
{
	uint8_t answer[DNS_ANSWER_MAX];
	const size_t n = c->answer(c->userdata, query, may_defer, answer);
	const int r = n && n != DNS_LATER ? look_up_queue_answer(&c->queue, query, answer, n) : 0;

	*c->n_unsent += r < 0;
	if (r == -EPERM && !c->was_dropped)
		log_warning(
			"dns: the firewall drops vipd's answers to caught look-ups; let out UDP "
			"from port 53 to loopback and to the bridges of containers");
	c->was_dropped |= r == -EPERM;
	return n != DNS_LATER;
}

static int on_queries(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct catcher *c = userdata;
	struct caught_query query;
	const uint32_t before = c->queue.last;

	for (size_t i = 0; i < BATCH && look_up_queue_read(&c->queue, &query); i++)
		if (!serve(c, &query, c->n_deferred < DEFERRED_MAX))
			*ARRAY_ADD(c->deferred, c->n_deferred) = query;
	if (c->queue.last != before)
		look_up_queue_release(&c->queue);
	return 0;
}

void catcher_retry(struct catcher *c)
{
	if (!c)
		return;
	for (size_t i = c->n_deferred; i-- > 0;)
		if (serve(c, &c->deferred[i], true))
			c->deferred[i] = c->deferred[--c->n_deferred];
	if (!c->n_deferred)
		free(STEAL(c->deferred));
}

int catcher_new(
	sd_event *loop, catcher_fn answer, void *userdata, uint64_t *n_unsent, struct catcher **ret)
{
	const int kept = kept_take_unread(&(struct sockaddr){.sa_family = AF_NETLINK}, SOCK_RAW);
	struct catcher *c = xcalloc(1, sizeof(*c));
	int r = look_up_queue_open(&c->queue, kept);

	c->answer = answer;
	c->userdata = userdata;
	c->n_unsent = n_unsent;
	if (r >= 0)
		r = sd_event_add_io(loop, &c->io, c->queue.fd, EPOLLIN, on_queries, c);
	if (r >= 0 && kept < 0)
		kept_add(c->queue.fd);
	*ret = r < 0 ? catcher_free(c) : c;
	return r < 0 ? r : 0;
}

struct catcher *catcher_free(struct catcher *c)
{
	if (!c)
		return NULL;
	sd_event_source_disable_unref(c->io);
	look_up_queue_close(&c->queue);
	if (c->queue.fd >= 0)
		kept_close(c->queue.fd);
	free(c->deferred);
	free(c);
	return NULL;
}
