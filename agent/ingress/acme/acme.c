/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * When something has changed, step() looks at all sites (inventory.h). It takes certificates that others give and
 * gives away what others lack (sharing.h), and orders what nobody has.
 *
 * The order begins when all nodes of the pool answer. Then it does not matter which of them the authority asks.
 */
#include "agent/ingress/acme/acme.h"

#include <errno.h>
#include <json-c/json.h>
#include <limits.h>
#include <stdio.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/state_file.h"
#include "agent/ingress/acme/account.h"
#include "agent/ingress/acme/inventory.h"
#include "agent/ingress/acme/retry_after.h"
#include "agent/ingress/acme/order.h"
#include "agent/ingress/acme/renewals.h"
#include "agent/ingress/acme/sharing.h"

/* Changes that come together are taken together. */
#define GATHER (5 * NSEC_PER_MSEC)
/* A load balancer that does not answer challenges by then may be about to leave. */
#define ANSWER_MAX (15 * NSEC_PER_SEC)
/* After a failure vipd waits 1, 4, 16, 64 and then 256 minutes. Let's Encrypt allows 5 failures an hour for a host, */
#define PAUSE_MIN (60 * NSEC_PER_SEC)
#define PAUSES 4
/* and 300 orders in 3 hours. One owner gets at most half of them. The first try of a renewal does not wait for these limits. */
#define ORDERS_MAX 100
#define OWNER_ORDERS_MAX 50
#define ORDERS_TIME (3600 * NSEC_PER_SEC)
/* So many failures in a row wait for the authority's Retry-After only, if it sends one. Later ones wait for the pause, too. */
#define UNPAUSED_MAX 3
/* The clock can be set, so vipd looks at it every few minutes. */
#define LOOK_S 300
#define LOOK (LOOK_S * NSEC_PER_SEC)
/* Between two tries to write a certificate. */
#define WRITE_PAUSE (5 * NSEC_PER_SEC)
/* The digests of all hosts must fit into one document (sharing.h). */
#define HOSTS_MAX 7500
#define OWNER_HOSTS_MAX 2000
/* Of one pool, in the node's report. */
#define ERRORS_MAX 10

/* Who has published hosts. Owners take turns, so that the hosts of one cannot make the others wait. */
struct owner {
	char *name;
	unsigned int n_hosts;
	unsigned int n_orders; /* since acme.orders_since */
};

struct acme {
	sd_event *loop;
	const struct config *config;
	struct facts *facts;
	struct account account;
	struct inventory inventory;
	struct sharing *sharing;
	struct retry_afters holds;
	struct state_file *holds_file;
	size_t n_pools, n_owners;
	struct acme_pool *pools;
	struct owner *owners; /* sorted by name */
	json_object *renewals; /* this node's answers to the requests */
	bool unapplied;        /* HAProxy lacks some of the certificates */
	char *challenges, *answers; /* what HAProxy is to answer, and what it does */
	char *order;                /* host; NULL: none */
	nsec_t order_since;
	uint32_t order_renewal;  /* the request that it satisfies */
	struct process *process; /* the ACME client */
	unsigned int n_orders;   /* since then: */
	nsec_t orders_since;
	sd_event_source *timer;
	void (*changed)(void *userdata);
	void *userdata;
};

/* ---- owners ---- */

static int compare_owner(const void *owner, const void *name)
{
	return strcmp(((const struct owner *)owner)->name, name);
}

/* Adds it if it is new. Valid until another one is added. */
static struct owner *get_owner(struct acme *a, const char *name)
{
	size_t at =
		array_lower_bound(a->owners, a->n_owners, sizeof(*a->owners), name, compare_owner);

	if (at == a->n_owners || strcmp(a->owners[at].name, name) != 0)
		*ARRAY_INSERT(a->owners, a->n_owners, at) = (struct owner){.name = xstrdup(name)};
	return &a->owners[at];
}

static void forget_owners(struct acme *a)
{
	while (a->n_owners)
		free(a->owners[--a->n_owners].name);
	free(STEAL(a->owners));
}

/* ---- sites ---- */

static const struct retry_after *hold_of(const struct acme *a, const struct site *s)
{
	return retry_after_find(&a->holds, s->host, inventory_is_first(&a->inventory, s), inventory_now());
}

/* Why it gets no new certificate; NULL: nothing is wrong. Caller frees. */
static char *error_of(const struct acme *a, const struct site *s)
{
	const struct retry_after *hold = a->holds.n && inventory_is_due(&a->inventory, s) ? hold_of(a, s) : NULL;

	if (hold)
		return retry_after_text(hold);
	return s->error ? xstrdup(s->error) : NULL;
}

void acme_pools_free(struct acme_pool *pools, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		free(pools[i].name);
		free(pools[i].hosts);
		free(pools[i].nodes);
		free(pools[i].left_out);
	}
	free(pools);
}

static bool equal_pools(const struct acme *a, const struct acme_pool *pools, size_t n)
{
	bool equal = a->n_pools == n;

	for (size_t i = 0; i < n && equal; i++)
		equal = strcmp(a->pools[i].name, pools[i].name) == 0 &&
			strcmp(a->pools[i].hosts, pools[i].hosts) == 0 &&
			a->pools[i].n_nodes == pools[i].n_nodes &&
			memcmp(a->pools[i].nodes, pools[i].nodes,
				pools[i].n_nodes * sizeof(uint64_t)) == 0;
	return equal;
}

static void set_owner(struct site *s, const struct owner *owner)
{
	free(s->owner);
	s->owner = xstrdup(owner->name);
}

/* Returns how many of the pool's hosts it has taken: at most `room`. */
static size_t want_hosts(struct acme *a, struct acme_pool *pool, size_t room)
{
	AUTO_FREE char *lines = xstrdup(pool->hosts);
	char *rest = lines, *line;
	size_t n = 0;

	while ((line = strsep(&rest, "\n"))) {
		const char *host = strsep(&line, " ");
		struct owner *owner = get_owner(a, str_or(line, ""));
		struct site *s = inventory_find(&a->inventory, host);

		if (s && s->pool && owner->n_orders < get_owner(a, s->owner)->n_orders)
			set_owner(s, owner); /* both have a path of this host */
		if (!certificate_is_host(host) || (s && s->pool))
			continue;
		if (n == room || owner->n_hosts == OWNER_HOSTS_MAX) {
			pool->left_out = pool->left_out ? pool->left_out : xstrdup(host);
			continue;
		}
		s = inventory_add(&a->inventory, host);
		s->pool = pool;
		set_owner(s, owner);
		owner->n_hosts++;
		n++;
	}
	return n;
}

void acme_set_pools(struct acme *a, struct acme_pool *pools, size_t n)
{
	size_t room = HOSTS_MAX;

	if (equal_pools(a, pools, n)) {
		acme_pools_free(pools, n);
		return;
	}
	for (size_t i = 0; i < a->inventory.n; i++)
		a->inventory.sites[i].pool = NULL;
	acme_pools_free(a->pools, a->n_pools);
	a->pools = pools;
	a->n_pools = n;
	for (size_t i = 0; i < a->n_owners; i++)
		a->owners[i].n_hosts = 0;
	for (size_t i = 0; i < n; i++)
		room -= want_hosts(a, &pools[i], room);
	inventory_remove_expired(&a->inventory);
	timer_at(a->timer, now_ns());
}

/* ---- orders ---- */

/* Notes that the current order has failed, and frees `error`. A later request to renew does not inherit the failure: it
 * gets an order of its own at once. */
static void fail(struct acme *a, const char *host, char *error)
{
	struct site *s = inventory_find(&a->inventory, host);

	if (!s) {
		free(error);
		return;
	}
	if (!s->error || strcmp(s->error, error) != 0)
		log_warning("ingress: no new certificate for %s: %s", host, error);
	if (a->order_renewal < s->requested) {
		free(error);
		return;
	}
	free(s->error);
	s->error = error;
	s->retry_at =
		now_ns() + (PAUSE_MIN << 2 * (s->n_failures < PAUSES ? s->n_failures : PAUSES));
	s->n_failures++;
	a->changed(a->userdata);
}

/* The authority has said when to come back. A second more, as the clock counts whole ones. */
static void hold_back(struct acme *a, const struct order_result *result)
{
	struct site *s = inventory_find(&a->inventory, a->order);
	int64_t seconds = (result->wait < RETRY_AFTER_MAX ? result->wait : RETRY_AFTER_MAX) + 1;

	retry_after_add(&a->holds, result->scope, result->error, seconds, inventory_now());
	if (*result->scope == '.') /* which does not hold for renewals */
		retry_after_add(&a->holds, a->order, result->error, seconds, inventory_now());
	state_file_save(a->holds_file, retry_after_format(&a->holds, a->inventory.authority));
	if (s && s->n_failures <= UNPAUSED_MAX)
		s->retry_at = 0;
}

static void take_order(struct acme *a, struct order_result *result)
{
	struct site *s = inventory_find(&a->inventory, a->order);
	struct validity v;
	const char *error;

	if (!result->text) {
		fail(a, a->order, xstrdup(result->error));
		if (result->wait > 0)
			hold_back(a, result);
		return;
	}
	error = certificate_read(result->text, a->order, &v);
	if (!error && validity_due(&v) <= inventory_now())
		error = "it expires too soon; check the clock of this node";
	if (error) {
		fail(a, a->order, xasprintf("the authority's certificate is of no use: %s", error));
	} else if (s) {
		log_notice("ingress: new certificate for %s", a->order);
		inventory_put(&a->inventory, s, &v, a->order_renewal, STEAL(result->text));
		a->changed(a->userdata);
	}
}

static void end_order(struct acme *a)
{
	a->process = process_free(a->process);
	free(a->order);
	a->order = NULL;
	timer_at(a->timer, now_ns());
}

static void on_order(void *userdata, const struct process_result *process)
{
	struct acme *a = userdata;
	struct order_result result = order_read(process);

	take_order(a, &result);
	order_result_done(&result);
	end_order(a);
}

static void start_order(struct acme *a)
{
	int r = order_start(a->loop, a->config, a->account.key_file, a->order, on_order, a, &a->process);

	if (r < 0) {
		fail(a, a->order,
			xasprintf("cannot run the ACME client: %s; install python3-acme",
				strerror(-r)));
		end_order(a);
	}
}

/* The site whose owner has had the fewest orders; NULL: nothing can be ordered now. */
static const struct site *next_site(struct acme *a)
{
	const struct site *best = NULL;
	unsigned int fewest = UINT_MAX;

	for (size_t i = 0; i < a->inventory.n; i++) {
		const struct site *s = &a->inventory.sites[i];
		unsigned int n;

		if (!inventory_is_due(&a->inventory, s) || s->retry_at > now_ns() ||
			!sharing_is_mine(a->sharing, s) || hold_of(a, s))
			continue;
		n = get_owner(a, s->owner)->n_orders;
		if ((inventory_is_first(&a->inventory, s) || s->n_failures) &&
			(n >= OWNER_ORDERS_MAX || a->n_orders >= ORDERS_MAX))
			continue;
		if (n < fewest || (n == fewest && s->n_failures < best->n_failures)) {
			best = s;
			fewest = n;
		}
	}
	return best;
}

static void choose_order(struct acme *a)
{
	const struct site *s;

	if (now_ns() >= a->orders_since + ORDERS_TIME) {
		a->orders_since = now_ns();
		a->n_orders = 0;
		forget_owners(a);
	}
	if (a->order || !(s = next_site(a)))
		return;
	a->order = xstrdup(s->host);
	a->order_since = now_ns();
	a->order_renewal = s->requested;
	a->n_orders++;
	get_owner(a, s->owner)->n_orders++;
}

/* ---- requests to renew ---- */

/* A new one ends the pause after failures, but no hold. */
static void take_request(void *userdata, const char *host, uint32_t number, size_t rank)
{
	struct acme *a = userdata;
	struct site *s = inventory_find(&a->inventory, host);

	if (!s || number <= s->requested)
		return;
	s->requested = number;
	s->retry_at = 0;
	s->n_failures = 0;
	free(STEAL(s->error));
	a->changed(a->userdata);
}

static void answer_request(void *userdata, const char *host, uint32_t number, size_t rank)
{
	struct acme *a = userdata;
	const struct site *s = rank < RENEWALS_ANSWERED ? inventory_find(&a->inventory, host) : NULL;
	AUTO_FREE char *error = s ? error_of(a, s) : NULL;

	if (s && s->pool)
		renewals_answer(a->renewals, host, number,
			!inventory_is_first(&a->inventory, s) && !inventory_is_outdated(&a->inventory, s) &&
				!s->unwritten && !a->unapplied,
			error);
}

static void tell_renewals(struct acme *a)
{
	const char *text = "";

	json_object_put(a->renewals);
	a->renewals = json_object_new_object();
	renewals_each(a->facts, answer_request, a);
	if (json_object_object_length(a->renewals))
		text = json_object_to_json_string_ext(a->renewals, JSON_C_TO_STRING_PLAIN);
	(void)facts_set(a->facts, RENEWALS_ANSWERS, (const uint8_t *)text, strlen(text));
}

json_object *acme_answers(const struct acme *a)
{
	return a->renewals;
}

/* ---- all together ---- */

static struct ordering own_part(const struct acme *a)
{
	return (struct ordering){a->order, a->account.thumbprint, a->answers};
}

/* When the next certificate is due, or may be ordered again. */
static nsec_t next_time(const struct acme *a)
{
	nsec_t now = now_ns(), next = now + LOOK;

	for (size_t i = 0; i < a->inventory.n; i++) {
		const struct site *s = &a->inventory.sites[i];
		int64_t seconds = validity_due(&s->validity) - inventory_now();
		nsec_t at = s->retry_at;

		if (seconds > 0 && !inventory_is_outdated(&a->inventory, s))
			at = now + (seconds < LOOK_S ? (nsec_t)seconds : LOOK_S) * NSEC_PER_SEC;

		if (s->pool && at > now && at < next)
			next = at;
	}
	for (size_t i = 0; i < a->holds.n; i++) {
		int64_t seconds = a->holds.list[i].until - inventory_now();

		if (seconds > 0 && now + (nsec_t)seconds * NSEC_PER_SEC < next)
			next = now + (nsec_t)seconds * NSEC_PER_SEC;
	}
	if (a->order && !a->process && a->order_since + ANSWER_MAX < next)
		next = a->order_since + ANSWER_MAX;
	return next;
}

static int step(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct acme *a = userdata;
	AUTO_FREE char *before = a->challenges;

	renewals_each(a->facts, take_request, a);
	sharing_begin(a->sharing, a->pools, a->n_pools);
	if (sharing_take(a->sharing))
		a->changed(a->userdata);
	sharing_give(a->sharing);
	choose_order(a);
	a->challenges = sharing_challenges(a->sharing, own_part(a));
	if (strcmp(before, a->challenges) != 0)
		a->changed(a->userdata);
	if (a->order && !a->process &&
		(sharing_is_answered(a->sharing, own_part(a)) || now_ns() >= a->order_since + ANSWER_MAX))
		start_order(a);
	sharing_end(a->sharing, own_part(a));
	tell_renewals(a);
	timer_at(a->timer, next_time(a));
	return 0;
}

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct acme *a = userdata;

	if (strcmp(key, RENEWALS_REQUESTS) == 0)
		timer_at(a->timer, now_ns());
	else if (sharing_is_document(key))
		for (size_t i = 0; i < a->n_pools; i++)
			for (size_t k = 0; k < a->pools[i].n_nodes; k++)
				if (a->pools[i].nodes[k] == node)
					timer_at(a->timer, now_ns() + GATHER);
}

/* ---- HAProxy ---- */

struct acme_news acme_take(struct acme *a)
{
	struct acme_news news = {.challenges = xstrdup(a->challenges)};

	for (size_t i = 0; i < a->inventory.n; i++) {
		const struct site *s = &a->inventory.sites[i];

		if (s->unwritten && s->write_at <= now_ns())
			*ARRAY_ADD(news.list, news.n) = (struct certificate_text){
				certificate_file(s->host, &s->validity, &s->origin), xstrdup(s->unwritten)};
	}
	return news;
}

void acme_news_done(struct acme_news *news)
{
	for (size_t i = 0; i < news->n; i++) {
		free(news->list[i].file);
		free(news->list[i].text);
	}
	free(news->list);
	free(news->challenges);
	*news = (struct acme_news){0};
}

static struct site *site_of(const struct acme *a, const struct certificate_text *c)
{
	struct validity v;
	struct origin origin;
	AUTO_FREE char *host = certificate_file_read(c->file, &v, &origin);

	return host ? inventory_find(&a->inventory, host) : NULL;
}

/* The certificate stays in memory: to order it again would spend the authority's limit. */
static void fail_to_write(const struct acme *a, struct site *s, int error)
{
	free(s->error);
	s->error = xasprintf("%s: %s", a->inventory.folder, strerror(-error));
	if (!s->write_at)
		log_warning("ingress: cannot write the new certificate for %s: %s; trying again", s->host,
			s->error);
	s->write_at = now_ns() + WRITE_PAUSE;
}

void acme_written(struct acme *a, const struct acme_news *news, int error)
{
	for (size_t i = 0; i < news->n; i++) {
		struct site *s = site_of(a, &news->list[i]);

		if (!s || !str_equal(s->unwritten, news->list[i].text))
			continue;
		timer_at(a->timer, now_ns());
		if (error < 0) {
			fail_to_write(a, s, error);
			continue;
		}
		if (s->write_at)
			free(STEAL(s->error));
		free(STEAL(s->unwritten));
		s->n_failures = 0;
		a->unapplied = true;
	}
}

void acme_applied(struct acme *a, const struct acme_news *news)
{
	if (!a->unapplied && strcmp(a->answers, news->challenges) == 0)
		return;
	a->unapplied = false;
	free(a->answers);
	a->answers = xstrdup(news->challenges);
	timer_at(a->timer, now_ns());
}

/* error_of(), if the site is of this pool. */
static char *error_in_pool(const struct acme *a, const struct site *s, const char *pool)
{
	bool ours = s->pool && (s->error || a->holds.n) && strcmp(s->pool->name, pool) == 0;

	return ours ? error_of(a, s) : NULL;
}

json_object *acme_errors(const struct acme *a, const char *pool)
{
	json_object *o = json_object_new_object();

	for (size_t i = 0; i < a->inventory.n && json_object_object_length(o) < ERRORS_MAX; i++) {
		AUTO_FREE char *error = error_in_pool(a, &a->inventory.sites[i], pool);

		if (error && *error)
			json_object_object_add(o, a->inventory.sites[i].host, json_object_new_string(error));
	}
	return o;
}

char *acme_error(const struct acme *a, const char *pool)
{
	for (size_t i = 0; i < a->inventory.n; i++) {
		const struct site *s = &a->inventory.sites[i];
		AUTO_FREE char *error = error_in_pool(a, s, pool);

		if (error)
			return xasprintf("%s: %s", s->host, error);
	}
	for (size_t i = 0; i < a->n_pools; i++)
		if (a->pools[i].left_out && strcmp(a->pools[i].name, pool) == 0)
			return xasprintf(
				"%s: too many host names (%d for one owner, %d in all)",
				a->pools[i].left_out, OWNER_HOSTS_MAX, HOSTS_MAX);
	return NULL;
}

/* ---- life ---- */

static void load_holds(struct acme *a)
{
	static const struct state_format format = {
		.loss = "a restart forgets how long the authority wants vipd to wait"};
	AUTO_FREE char *path = xasprintf("%s/holds", a->account.folder);
	AUTO_CONTENT struct state_content c = {0};

	a->holds_file = state_file_new(&format, path);
	if (state_file_read(a->holds_file, &c) &&
		!retry_after_parse(&a->holds, c.bytes, a->inventory.authority, inventory_now())) {
		state_file_set_aside(a->holds_file);
		state_file_save(a->holds_file, retry_after_format(&a->holds, a->inventory.authority));
	}
}

struct acme *acme_new(sd_event *loop, const struct config *config, struct cluster *cluster,
	struct facts *facts, const char *folder, void (*changed)(void *userdata), void *userdata)
{
	struct acme *a;

	if (!config->acme_accept_terms)
		return NULL;
	a = xcalloc(1, sizeof(*a));
	*a = (struct acme){.loop = loop,
		.config = config,
		.facts = facts,
		.inventory.folder = xstrdup(folder),
		.challenges = xstrdup(""),
		.answers = xstrdup(""),
		.changed = changed,
		.userdata = userdata};
	a->timer = loop_timer(loop, step, a);
	certificate_authority(config->acme_directory, a->inventory.authority);
	if (!account_open(&a->account, config->state_dir, a->inventory.authority))
		return acme_free(a);
	memcpy(a->inventory.first_authority, a->account.first_authority, AUTHORITY_STRLEN);
	a->sharing = sharing_new(cluster, facts, &a->inventory);
	inventory_load(&a->inventory);
	load_holds(a);
	facts_listen(facts, on_fact, a);
	timer_at(a->timer, now_ns()); /* others know its authority before it runs a pool */
	return a;
}

struct acme *acme_free(struct acme *a)
{
	if (!a)
		return NULL;
	process_free(a->process);
	acme_pools_free(a->pools, a->n_pools);
	forget_owners(a);
	sharing_free(a->sharing);
	inventory_done(&a->inventory);
	account_done(&a->account);
	sd_event_source_disable_unref(a->timer);
	state_file_free(a->holds_file);
	retry_after_done(&a->holds);
	json_object_put(a->renewals);
	free(a->challenges);
	free(a->answers);
	free(a->order);
	free(a);
	return NULL;
}
