/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Two requests: one reads the list of applications (on_list...), the other follows events (on_event...). An event only says
 * that it is time to read the list again, or that a deployment has succeeded.
 *
 * What Marathon does (LeaderProxyFilter, HttpEventStreamActor): a Marathon that does not lead passes requests for the list on
 * to the leader, and redirects those for events. While there is no leader it answers 502 or 503, and a new leader closes
 * event streams at once until it is ready. A stream can stay open and tell nothing, with heartbeats every 10 s, after its
 * Marathon has lost the lead.
 */
#include "agent/sources/marathon/marathon.h"

#include <pthread.h>
#include <stdio.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/sources/marathon/apps.h"
#include "agent/sources/mesos/request.h"

/* Between two readings of the list while there are events. */
#define READ_INTERVAL (30 * NSEC_PER_SEC)
/* Three heartbeats. */
#define SILENCE (30 * NSEC_PER_SEC)
/* One change makes several events. */
#define GATHER (50 * NSEC_PER_MSEC)
/* After a reading comes a pause: a second, or several times as long as the reading took. So an owner who changes an
 * application all the time does not keep Marathon busy. */
#define PAUSE NSEC_PER_SEC
#define PAUSE_FACTOR 4
/* Each document that is written is also saved, with all others. */
#define SHARE_PAUSE (50 * NSEC_PER_MSEC)
/* While no Marathon answers, no new task gets a result and no sick one recovers. After this time results do not count any more. */
#define RESULTS_LIFE (30 * NSEC_PER_SEC)
#define KEY "ports/"

struct marathon {
	const struct config *config;
	struct facts *facts;
	void (*changed)(void *userdata);
	void *userdata;
	struct apps *apps;
	pthread_mutex_t
		lock; /* of `apps`: the loop holds it to change them, other threads to look */
	bool on;

	struct requester *list;
	sd_event_source *read_timer;
	size_t server, n_tried; /* of config->marathon */
	bool reading;
	bool wanted; /* an event came since the reading began */
	bool told;   /* an event made it begin */
	nsec_t begun, read_again_at, rested_at; /* the last: after the pause that grows with a reading */

	struct requester *events;
	sd_event_source *silence;
	bool subscribing, subscribed;
	nsec_t heard, subscribe_at;
	size_t n_line;
	char line[256]; /* the beginning of the one that comes */
	bool is_success; /* The event that is being read is a deployment_success. */

	uint64_t unshared; /* buckets, a bit for each */
	uint64_t foreign;  /* those that another node has written */
	size_t n_too_long[APPS_BUCKETS]; /* the applications for which a bucket's document has no room */
	bool sharing;
	sd_event_source *share;

	char *url, *error;
	nsec_t last_answer, fails_since;
	uint64_t n_reads, n_failures;
};

static size_t n_servers(const struct marathon *m)
{
	size_t n = 0;

	while (m->config->marathon && m->config->marathon[n])
		n++;
	return n;
}

static void set_text(char **where, char *text)
{
	free(*where);
	*where = text;
}

/* ---- sharing ---- */

static void format_key(unsigned int bucket, char ret[static DOCUMENT_KEY_MAX + 1])
{
	snprintf(ret, DOCUMENT_KEY_MAX + 1, KEY "%u", bucket);
}

static void share_bucket(struct marathon *m, unsigned int bucket)
{
	static char text[DOCUMENT_BYTES_MAX];
	char key[DOCUMENT_KEY_MAX + 1];
	size_t n = apps_write(m->apps, bucket, text, sizeof(text), &m->n_too_long[bucket]), n_shared;
	const uint8_t *shared;
	int r;

	format_key(bucket, key);
	shared = facts_get(m->facts, DOCUMENT_OF_CLUSTER, key, &n_shared);
	if (n == n_shared && (n == 0 || memcmp(shared, text, n) == 0))
		return;
	m->sharing = true;
	r = facts_write(m->facts, key, facts_version(m->facts, key), (const uint8_t *)text, n);
	m->sharing = false;
	if (r < 0)
		log_debug("marathon: %s: %s", key, facts_error_text(r));
}

static int on_share(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct marathon *m = userdata;
	unsigned int bucket;

	if (!m->unshared)
		return 0;
	bucket = (unsigned int)__builtin_ctzll(m->unshared);
	m->unshared &= m->unshared - 1;
	share_bucket(m, bucket);
	timer_at(m->share, m->unshared ? now_ns() + SHARE_PAUSE : UINT64_MAX);
	return 0;
}

/* A node that reads the ports itself only learns of applications that its Marathon has not told yet. */
static bool take_shared(struct marathon *m, unsigned int bucket)
{
	char key[DOCUMENT_KEY_MAX + 1];
	const uint8_t *text;
	bool changed;
	size_t n;

	format_key(bucket, key);
	text = facts_get(m->facts, DOCUMENT_OF_CLUSTER, key, &n);
	pthread_mutex_lock(&m->lock);
	changed = m->on ? apps_add(m->apps, bucket, text ? (const char *)text : "", n, false)
			: apps_read(m->apps, bucket, text ? (const char *)text : "", n);
	pthread_mutex_unlock(&m->lock);
	return changed;
}

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct marathon *m = userdata;
	unsigned int bucket;

	if (m->sharing || node != DOCUMENT_OF_CLUSTER || sscanf(key, KEY "%u", &bucket) != 1 ||
		bucket >= APPS_BUCKETS)
		return;
	/* If that is older than what this node has read, it is replaced after the next reading. */
	if (m->on)
		m->foreign |= UINT64_C(1) << bucket;
	if (take_shared(m, bucket))
		m->changed(m->userdata);
}

/* ---- the list of applications ---- */

static void read_at(struct marathon *m, nsec_t when)
{
	timer_at(m->read_timer, when > m->read_again_at ? when : m->read_again_at);
}

static void read_soon(struct marathon *m)
{
	if (!m->wanted && !m->reading)
		read_at(m, now_ns() + GATHER);
	m->wanted = true;
}

static void ask_server(struct marathon *m)
{
	apps_begin(m->apps, m->config->max_document);
	request_begin(m->list, m->config->marathon[m->server % n_servers(m)], REQUEST_APPS, true);
}

static void forget_results(struct marathon *m)
{
	pthread_mutex_lock(&m->lock);
	results_forget(apps_results(m->apps));
	pthread_mutex_unlock(&m->lock);
}

/* A change of the leader ends the events, or lets a request for the list fail. If that had another cause, the next result of
 * a readiness check ends the hold. */
static void hold_unready(struct marathon *m)
{
	pthread_mutex_lock(&m->lock);
	results_hold_unready(apps_results(m->apps));
	pthread_mutex_unlock(&m->lock);
}

static void trust_table(struct marathon *m, bool trust)
{
	pthread_mutex_lock(&m->lock);
	results_trust_table(apps_results(m->apps), trust);
	pthread_mutex_unlock(&m->lock);
}

static void take_changes(struct marathon *m);

static int on_read_timer(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct marathon *m = userdata;

	if (n_servers(m) == 0) { /* since a reload, perhaps */
		if (m->url)
			trust_table(m, false);
		forget_results(m);
		take_changes(m);
	}
	if (m->reading || n_servers(m) == 0)
		return 0;
	m->reading = true;
	m->told = m->wanted;
	m->wanted = false;
	m->n_tried = 0;
	m->begun = now_ns();
	ask_server(m);
	return 0;
}

static int on_list_bytes(void *userdata, const char *bytes, size_t n)
{
	struct marathon *m = userdata;

	pthread_mutex_lock(&m->lock);
	(void)apps_feed(m->apps, bytes, n); /* apps_finish() fails, too */
	pthread_mutex_unlock(&m->lock);
	return REQUEST_GO_ON;
}

static void lose_events(struct marathon *m, const char *reason);

static void take_changes(struct marathon *m)
{
	uint64_t changed = apps_take_changed(m->apps);
	bool results_changed = results_take_changed(apps_results(m->apps));

	m->unshared |= changed | m->foreign;
	m->foreign = 0;
	if (m->unshared)
		timer_at(m->share, now_ns());
	if (changed && m->subscribed && !m->told && !m->wanted)
		lose_events(m, "they did not tell of a change");
	if (changed || results_changed)
		m->changed(m->userdata);
}

static void subscribe(struct marathon *m);

static void reading_ended(struct marathon *m)
{
	nsec_t now = now_ns(), pause = PAUSE_FACTOR * (now - m->begun);

	m->reading = false;
	m->n_reads++;
	m->rested_at = now + pause;
	m->read_again_at = now + (pause > PAUSE ? pause : PAUSE);
	read_at(m, m->wanted || (!m->error && results_await_readiness(apps_results(m->apps)))
			   ? now + GATHER
			   : now + (m->subscribed ? READ_INTERVAL : m->config->poll_interval));
	take_changes(m);
}

static void reading_succeeded(struct marathon *m, const char *url)
{
	if (m->error)
		log_notice("marathon: answers again: %s", url);
	set_text(&m->error, NULL);
	set_text(&m->url, xstrdup(url));
	m->last_answer = now_ns();
	trust_table(m, true);
	reading_ended(m);
	subscribe(m);
}

static void reading_failed(struct marathon *m, char *reason)
{
	m->n_failures++;
	if (!m->error) {
		log_warning("marathon: %s; the service ports stay as they are", reason);
		m->fails_since = now_ns();
	}
	if (now_ns() >= m->fails_since + RESULTS_LIFE) {
		trust_table(m, false);
		forget_results(m);
	}
	set_text(&m->error, reason);
	reading_ended(m);
}

static bool finish_list(struct marathon *m)
{
	int r;

	pthread_mutex_lock(&m->lock);
	r = apps_finish(m->apps, now_ns() / NSEC_PER_SEC);
	pthread_mutex_unlock(&m->lock);
	return r == 0;
}

static void on_list_done(void *userdata, const struct request_end *end)
{
	struct marathon *m = userdata;
	bool whole = end->outcome == REQUEST_WHOLE;
	const char *reason;

	if (whole && finish_list(m)) {
		reading_succeeded(m, end->url);
		return;
	}
	reason = whole ? apps_error(m->apps) : str_or(end->reason, "failed");
	hold_unready(m);
	m->server++;
	if (++m->n_tried < n_servers(m)) {
		log_debug("marathon: %s: %s; asking the next one", end->url, reason);
		ask_server(m);
	} else {
		reading_failed(m, xasprintf("%s: %s", end->url, reason));
	}
}

/* ---- events ---- */

static void subscribe(struct marathon *m)
{
	nsec_t now = now_ns();

	if (!m->on || m->subscribing || now < m->subscribe_at)
		return;
	m->subscribing = true;
	m->heard = now;
	m->n_line = 0;
	timer_at(m->silence, now + SILENCE);
	request_begin(
		m->events, m->config->marathon[m->server % n_servers(m)], REQUEST_EVENTS, true);
}

static void unsubscribe(struct marathon *m)
{
	request_drop(m->events);
	timer_at(m->silence, UINT64_MAX);
	m->subscribing = m->subscribed = false;
}

/* Something may have changed meanwhile. */
static void lose_events(struct marathon *m, const char *reason)
{
	bool missed = m->subscribed;

	log_debug("marathon: no events: %s", reason);
	unsubscribe(m);
	m->subscribe_at = now_ns() + m->config->poll_interval;
	if (missed)
		read_soon(m);
}

/* The event's data has the deployment's id at its beginning, and again in its plan. The plan can be long, so the rest is
 * not kept for a JSON parser. */
static void take_success(struct marathon *m)
{
	const char *key = strstr(m->line, "\"id\"");
	char id[64];

	if (!key || sscanf(key, "\"id\" : \"%63[^\"]", id) != 1)
		return;
	pthread_mutex_lock(&m->lock);
	results_take_success(apps_results(m->apps), id);
	pthread_mutex_unlock(&m->lock);
}

static void take_line(struct marathon *m)
{
	m->line[m->n_line] = '\0';
	m->n_line = 0;
	if (!str_starts_with(m->line, "event: ")) {
		if (m->is_success)
			take_success(m);
		return;
	}
	m->is_success = strstr(m->line, "deployment_success");
	if (strstr(m->line, "api_post_event") || strstr(m->line, "group_change_success") ||
		strstr(m->line, "health_status_changed_event"))
		read_soon(m);
}

static int on_event_bytes(void *userdata, const char *bytes, size_t n)
{
	struct marathon *m = userdata;

	m->heard = now_ns();
	if (!m->subscribed) { /* and what changed before is not told */
		m->subscribed = true;
		read_soon(m);
	}
	for (size_t i = 0; i < n; i++) {
		if (bytes[i] == '\n')
			take_line(m);
		else if (m->n_line < sizeof(m->line) - 1)
			m->line[m->n_line++] = bytes[i];
	}
	return REQUEST_GO_ON;
}

static void on_events_done(void *userdata, const struct request_end *end)
{
	struct marathon *m = userdata;

	if (m->subscribed)
		hold_unready(m);
	lose_events(m, str_or(end->reason, "the stream has ended"));
}

static int on_silence(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct marathon *m = userdata;

	if (now_ns() >= m->heard + SILENCE)
		lose_events(m, "the stream is silent");
	else
		timer_at(m->silence, m->heard + SILENCE);
	return 0;
}

/* ---- for others ---- */

static void stop(struct marathon *m)
{
	request_drop(m->list);
	unsubscribe(m);
	timer_at(m->read_timer, UINT64_MAX);
	m->reading = m->wanted = false;
	set_text(&m->error, NULL);
}

void marathon_follow(struct marathon *m, enum publish_mode mode)
{
	bool on = mode == PUBLISH_LEADING || mode == PUBLISH_POLLING;

	if (mode == PUBLISH_FOLLOWING || (mode == PUBLISH_LEADING && n_servers(m) == 0))
		trust_table(m, !on);
	/* Marathon kills an old task as soon as its successor is ready. */
	if (on && m->on && !m->reading && results_await_readiness(apps_results(m->apps)))
		timer_at(m->read_timer, m->rested_at);
	if (on == m->on)
		return;
	m->on = on;
	m->unshared = m->foreign = 0;
	forget_results(m);
	if (on)
		timer_at(m->read_timer, now_ns());
	else
		stop(m);
}

void marathon_reload(struct marathon *m)
{
	if (!m->on)
		return;
	stop(m);
	m->subscribe_at = 0;
	timer_at(m->read_timer, now_ns());
}

uint16_t marathon_service_port(struct marathon *m, const char *app, size_t index)
{
	uint16_t port;

	pthread_mutex_lock(&m->lock);
	port = apps_port(m->apps, app, index);
	pthread_mutex_unlock(&m->lock);
	return port;
}

struct port_check marathon_check(struct marathon *m, const char *app, size_t index)
{
	struct port_check check;

	pthread_mutex_lock(&m->lock);
	check = apps_check(m->apps, app, index);
	pthread_mutex_unlock(&m->lock);
	return check;
}

enum weight_reason marathon_health(
	struct marathon *m, const char *app, const char *task, enum weight_reason last)
{
	enum weight_reason reason;

	pthread_mutex_lock(&m->lock);
	reason = results_get(apps_results(m->apps), app, task, last);
	pthread_mutex_unlock(&m->lock);
	return reason;
}

void marathon_status(const struct marathon *m, struct marathon_status *ret)
{
	*ret = (struct marathon_status){.follows = m->on && n_servers(m) > 0,
		.subscribed = m->subscribed,
		.n_apps = apps_count(m->apps),
		.url = m->url,
		.error = m->error,
		.last_answer = m->last_answer,
		.n_reads = m->n_reads,
		.n_failures = m->n_failures,
		.left_out = apps_left_out(m->apps)};
	for (unsigned int i = 0; i < APPS_BUCKETS; i++)
		ret->n_not_shared += m->n_too_long[i];
}

int marathon_new(sd_event *loop, const struct config *config, struct facts *facts,
	void (*changed)(void *userdata), void *userdata, struct marathon **ret)
{
	struct marathon *m = xcalloc(1, sizeof(*m));
	const struct request_handler list = {
		.body = on_list_bytes, .done = on_list_done, .userdata = m};
	const struct request_handler events = {
		.body = on_event_bytes, .done = on_events_done, .userdata = m};
	int r;

	m->config = config;
	m->facts = facts;
	m->changed = changed;
	m->userdata = userdata;
	m->apps = apps_new();
	pthread_mutex_init(&m->lock, NULL);
	trust_table(m, n_servers(m) > 0);
	m->read_timer = loop_timer(loop, on_read_timer, m);
	m->silence = loop_timer(loop, on_silence, m);
	m->share = loop_timer(loop, on_share, m);
	r = requester_new(loop, config, &list, &m->list);
	if (r >= 0)
		r = requester_new(loop, config, &events, &m->events);
	if (r < 0) {
		marathon_free(m);
		return r;
	}
	for (unsigned int i = 0; i < APPS_BUCKETS; i++)
		(void)take_shared(m, i);
	facts_listen(facts, on_fact, m);
	*ret = m;
	return 0;
}

struct marathon *marathon_free(struct marathon *m)
{
	if (!m)
		return NULL;
	requester_free(m->list);
	requester_free(m->events);
	sd_event_source_disable_unref(m->read_timer);
	sd_event_source_disable_unref(m->silence);
	sd_event_source_disable_unref(m->share);
	apps_free(m->apps);
	pthread_mutex_destroy(&m->lock);
	free(m->url);
	free(m->error);
	free(m);
	return NULL;
}
