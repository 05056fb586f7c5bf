/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/dns/catcher.h"

#include <errno.h>
#include <stdatomic.h>
#include <sys/eventfd.h>

#include "agent/base/array.h"
#include "agent/base/dcos.h"
#include "agent/base/kept.h"

/* The most queries that are put off while vipd starts. */
#define DEFERRED_MAX 16384
/* The firewall is tested for so many servers in each round of this length. */
#define TESTS_MAX 4
#define TEST_ROUND NSEC_PER_SEC
/* It counts as blocking after so many failed tests for one server, since a very busy kernel can fail one. That lasts
 * until a test passes, or for longer than name_check.h takes to look a name up again. */
#define FAILURES_MIN 3
#define BLOCK_LASTS (90 * NSEC_PER_SEC)

struct catcher {
	struct look_up_queue queue;
	sd_event_source *io;
	catcher_fn answer;
	void *userdata;
	uint64_t *n_unsent;
	size_t n_deferred;
	struct caught_query *deferred;
	int alarm;
	atomic_bool wants_disguise, is_disguised;
	/* The servers that were tested in the current round. */
	struct ip_addr tested[TESTS_MAX];
	size_t n_tested;
	nsec_t round_ends;
	/* The server of the last failed test, and the failures since it has last passed one. */
	struct ip_addr blocked;
	unsigned int n_failures;
	_Atomic nsec_t blocked_until;
	/* The interface by which the firewall has last refused to let out an answer to a container. */
	unsigned int refused_link;
	_Atomic nsec_t refused_until;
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

static void test_firewall(struct catcher *c, const struct caught_query *query)
{
	const struct ip_addr *server = &query->server.address;
	const nsec_t now = now_ns();

	if (now >= c->round_ends) {
		c->round_ends = now + TEST_ROUND;
		c->n_tested = 0;
	}
	if (c->n_tested == TESTS_MAX || addresses_include(c->tested, c->n_tested, server))
		return;
	c->tested[c->n_tested++] = *server;
	if (!look_up_queue_is_dropped(&c->queue, query)) {
		if (ip_addr_equal(server, &c->blocked))
			c->blocked_until = c->n_failures = 0;
	} else if (!atomic_exchange(&c->wants_disguise, true)) {
		(void)eventfd_write(c->alarm, 1);
	} else {
		c->blocked = *server;
		if (++c->n_failures >= FAILURES_MIN)
			c->blocked_until = now + BLOCK_LASTS;
	}
}

static bool awaits_disguise(const struct catcher *c)
{
	return c->wants_disguise && !c->is_disguised;
}

bool catcher_wants_disguise(const struct catcher *c)
{
	return c->wants_disguise;
}

void catcher_set_disguised(struct catcher *c)
{
	c->is_disguised = true;
}

bool catcher_is_blocked(const struct catcher *c)
{
	return now_ns() < c->blocked_until || now_ns() < c->refused_until;
}

/* Returns false if the query is to be put off. */
static bool serve(struct catcher *c, const struct caught_query *query, bool may_defer)
{
	uint8_t answer[DNS_ANSWER_MAX];
	size_t n;
	int r;

	if (query->is_own && !awaits_disguise(c))
		test_firewall(c, query);
	if (query->is_own && awaits_disguise(c) && may_defer)
		return false;
	n = c->answer(c->userdata, query, may_defer, answer);
	r = n && n != DNS_LATER ? look_up_queue_answer(&c->queue, query, answer, n) : 0;
	*c->n_unsent += r < 0;
	if (r == -EPERM && !query->is_own) {
		c->refused_link = query->link;
		c->refused_until = now_ns() + BLOCK_LASTS;
	} else if (r == 0 && query->link == c->refused_link) {
		c->refused_until = 0;
	}
	return n != DNS_LATER;
}

static int on_queries(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct catcher *c = userdata;
	struct caught_query queries[CAUGHT_BATCH];
	const uint32_t before = c->queue.last;
	const size_t n = look_up_queue_read(&c->queue, queries);

	for (size_t i = 0; i < n; i++)
		if (!serve(c, &queries[i], c->n_deferred < DEFERRED_MAX))
			*ARRAY_ADD(c->deferred, c->n_deferred) = queries[i];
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

int catcher_new(sd_event *loop, catcher_fn answer, void *userdata, uint64_t *n_unsent, int alarm,
	struct catcher **ret)
{
	const int kept = kept_take_unread(&(struct sockaddr){.sa_family = AF_NETLINK}, SOCK_RAW);
	struct catcher *c = xcalloc(1, sizeof(*c));
	int r = look_up_queue_open(&c->queue, kept);

	c->answer = answer;
	c->userdata = userdata;
	c->n_unsent = n_unsent;
	c->alarm = alarm;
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
