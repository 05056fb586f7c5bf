/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A record says by its members what it is:
 *
 *   subscribed.get_state      everything; what was known before is dropped
 *   task_added.task           a task, as in the state
 *   task_updated              the new state and status of a task, without its labels
 *   framework_added, _updated, _removed; agent_added, _removed
 *   anything else             (heartbeats, newer events) is of no interest
 *
 * A TASK_UPDATED names no labels, so the text of each task that may have some is kept, with its newest
 * statuses, and read anew after an update. Tasks that only wait to run are kept too, since their labels
 * never come again.
 *
 * There is no event for an agent that the master does not reach any more, only updates of its tasks:
 * TASK_UNREACHABLE, or TASK_LOST for frameworks that do not know that state. Such tasks are kept until the
 * agent is told to be removed.
 *
 * Tasks are taken in as they pass, all else when the record is complete. Nobody looks while a record is
 * under way.
 */
#include "agent/sources/mesos/stream.h"

#include "agent/base/arena.h"
#include "agent/base/util.h"
#include "agent/sources/mesos/place.h"
#include "agent/sources/mesos/task.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>

#define HASH_FUNCTION STRSET_UTHASH
#include <uthash.h>

/* Calls of mesos_stream_settle() that an agent waits for its tasks: one may come just after it. */
#define RETURN_TICKS 2
#define UNREACHABLE "TASK_UNREACHABLE"

static const char *const element_keys[] = {"tasks", "unreachable_tasks", "task", "status", NULL};
static const char *const read_keys[] = {"subscribed", "heartbeat_interval_seconds", "get_state",
	"get_tasks", "get_frameworks", "get_agents", "frameworks", "agents", "recovered_agents",
	"task_added", "task_updated", "framework_added", "framework_updated", "framework_removed",
	"agent_added", "agent_removed", "framework", "framework_id", "framework_info", "agent",
	"agent_id", "agent_info", "state", "id", "name", "principal", "hostname", "pid", "value",
	"domain", "fault_domain", "zone", NULL};

/* ---- the store ---- */

/* Of a TASK_UPDATED. */
struct status {
	char *text; /* NULL: none */
	double time;
};

/* A task with something like a VIP label. */
struct entry {
	UT_hash_handle hh;
	const struct mesos_task *task; /* NULL: none of its labels is of use */
	struct reject_list *rejects;   /* NULL: no complaints */
	bool counts;                   /* runs or is being killed */
	bool unreachable;              /* its agent is */
	char *text;                    /* as it was added */
	struct status running, other;  /* the newest of TASK_RUNNING, and of another state */
	size_t n_text;                 /* bytes of all three */
	uint32_t framework;            /* with the id, the key */
	char id[];
};

/* A framework or an agent. */
struct member {
	UT_hash_handle hh;
	char *id;
	char *name, *detail; /* a framework's name and principal; an agent's host name and pid */
	char *zone;          /* an agent's; NULL: none */
	bool recovered;      /* not heard of since the master took over */
	uint8_t returning; /* was recovered, and has registered: ticks until its tasks have come */
};

struct mesos_stream {
	struct task_reader reader;
	struct entry *tasks;
	struct member *agents, *frameworks;
	size_t n_text; /* bytes of all tasks' texts */
	size_t n_unlabelled;
	uint64_t n_state; /* bytes of the whole state */
	uint64_t heartbeat_ms, n_records;
	bool known;   /* the whole state has come */
	bool changed; /* something is new since it was taken */

	uint64_t n_bytes; /* before the record under way */
	unsigned int n_digits;
	uint64_t n_record, n_left; /* its length, and what of it is still to come */
	bool in_record;            /* else its length is being read */
	size_t n_told;             /* tasks of a whole state */
	bool anew;                 /* what was known before it has been dropped */
	char *status;              /* of a TASK_UPDATED under way; NULL: none */
	bool failed;
	char error[240];
};

__attribute__((format(printf, 2, 3))) static int fail(
	struct mesos_stream *s, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	vsnprintf(s->error, sizeof(s->error), format, args);
	va_end(args);
	s->failed = true;
	return -EBADMSG;
}

static struct member *member_find(struct member *list, const char *id)
{
	struct member *m = NULL;

	if (id)
		HASH_FIND_STR(list, id, m);
	return m;
}

static void member_remove(struct member **list, const char *id)
{
	struct member *m = member_find(*list, id);

	if (!m)
		return;
	HASH_DEL(*list, m);
	free(m->id);
	free(m->name);
	free(m->detail);
	free(m->zone);
	free(m);
}

static struct member *member_set(
	struct member **list, const char *id, const char *name, const char *detail)
{
	struct member *m = xcalloc(1, sizeof(*m));

	member_remove(list, id);
	m->id = xstrdup(id);
	m->name = xstrdup(name ?: "");
	m->detail = xstrdup(detail ?: "");
	HASH_ADD_KEYPTR(hh, *list, m->id, strlen(id), m);
	return m;
}

/* Drops what was read of its text. */
static void entry_clear(struct mesos_stream *s, struct entry *e)
{
	if (e->task)
		task_pool_release(s->reader.pool, STEAL(e->task));
	if (e->rejects)
		arena_free(STEAL(e->rejects)->arena);
}

static void entry_remove(struct mesos_stream *s, struct entry *e)
{
	HASH_DEL(s->tasks, e);
	entry_clear(s, e);
	s->n_text -= e->n_text;
	free(e->text);
	free(e->running.text);
	free(e->other.text);
	free(e);
}

static void forget_all(struct mesos_stream *s)
{
	while (s->tasks)
		entry_remove(s, s->tasks);
	while (s->agents)
		member_remove(&s->agents, s->agents->id);
	while (s->frameworks)
		member_remove(&s->frameworks, s->frameworks->id);
	s->n_unlabelled = 0;
	s->known = false;
}

/* The key is the framework's number followed by the task's id, as they stand in an entry. */
static size_t key_length(const char *id)
{
	return sizeof(uint32_t) + strlen(id);
}

static struct entry *entry_new(uint32_t framework, const char *id)
{
	struct entry *e = xcalloc(1, sizeof(*e) + strlen(id) + 1);

	e->framework = framework;
	memcpy(e->id, id, strlen(id) + 1);
	return e;
}

static struct entry *entry_find(struct mesos_stream *s, uint32_t framework, const char *id)
{
	struct entry *key = entry_new(framework, id), *found;

	HASH_FIND(hh, s->tasks, &key->framework, key_length(id), found);
	free(key);
	return found;
}

/* ---- tasks ---- */

static int read_task(struct mesos_stream *s, const char *text, size_t n, const char *state,
	struct mesos_task *ret)
{
	int what = task_read(&s->reader, text, n, state, ret);

	if (what < 0 && !json_has_too_many(s->reader.element))
		return fail(s, "a task: %s", json_error(s->reader.element));
	return what < 0 ? TASK_READ_SKIP : what;
}

/* Keeps what has just been read of a task. */
static void entry_fill(struct mesos_stream *s, struct entry *e, int what, struct mesos_task *task)
{
	entry_clear(s, e);
	e->task = what == TASK_READ_KEEP ? task_pool_add(s->reader.pool, NULL, task) : NULL;
	e->counts = !task->waiting;
	if (s->reader.rejects.n_all) {
		const struct reject_list empty = {.arena = arena_new()};

		e->rejects = arena_copy(empty.arena, &empty, sizeof(empty));
		reject_add_all(e->rejects, &s->reader.rejects);
	}
}

/* A new task, in place of one of its id. `state` as for task_read(). */
static int store_task(struct mesos_stream *s, const char *text, size_t n, const char *state)
{
	struct mesos_task task;
	struct entry *e;
	int what = read_task(s, text, n, state, &task);

	if (what < 0 || what == TASK_READ_SKIP || !task.id)
		return what < 0 ? what : 0;
	e = entry_find(s, task.framework, task.id);
	if (e)
		entry_remove(s, e);
	if (HASH_COUNT(s->tasks) >= s->reader.limits.tasks)
		return fail(s, "more than %zu tasks with VIPs", s->reader.limits.tasks);
	if (n > s->reader.limits.document - s->n_text)
		return fail(s, "the tasks have more than %zu bytes", s->reader.limits.document);
	e = entry_new(task.framework, task.id);
	e->text = xstrndup(text, n);
	e->n_text = n;
	s->n_text += n;
	e->unreachable = state != NULL;
	entry_fill(s, e, what, &task);
	HASH_ADD(hh, s->tasks, framework, key_length(task.id), e);
	return 0;
}

/* Keeps the status that has come, unless one of its kind is newer. */
static void keep_status(struct mesos_stream *s, struct entry *e, const char *state, double time)
{
	struct status *status = strcmp(state, "TASK_RUNNING") == 0 ? &e->running : &e->other;
	size_t n_old = status->text ? strlen(status->text) : 0, n = strlen(s->status);

	if (status->text && status->time > time)
		return;
	free(status->text);
	*status = (struct status){s->status, time};
	s->status = NULL;
	e->n_text += n - n_old;
	s->n_text += n - n_old;
}

/* Whether the master only lost touch with the task's agent. */
static bool is_out_of_reach(const char *state, const struct json_value *status)
{
	const char *reason = json_text(json_member(status, "reason"));

	return strcmp(state, UNREACHABLE) == 0 ||
	       (strcmp(state, "TASK_LOST") == 0 && reason &&
		       strcmp(reason, "REASON_AGENT_REMOVED") == 0);
}

static int update_entry(struct mesos_stream *s, struct entry *e, const char *state)
{
	AUTO_FREE char *text = xasprintf(
		"[%s,%s,%s]", e->text, e->running.text ?: "null", e->other.text ?: "null");
	struct mesos_task task;
	int what = read_task(s, text, strlen(text), state, &task);

	if (what > 0)
		entry_fill(s, e, what, &task);
	return what < 0 ? what : 0;
}

/* Of a task without labels nothing is known, and nothing needs to be. */
static int update_task(struct mesos_stream *s, const struct json_value *event)
{
	const char *framework = element_id(json_member(event, "framework_id"));
	const char *state = element_id(json_member(event, "state")), *id = NULL;
	const struct json_value *status;
	struct entry *e;

	if (s->status && json_read(s->reader.element, s->status, strlen(s->status), &status) == 0)
		id = element_id(json_member(status, "task_id"));
	if (!framework || !state || !id)
		return fail(s, "TASK_UPDATED without framework, task or state");
	e = entry_find(s, strset_number(&s->reader.pool->frameworks, framework), id);
	if (!e)
		return 0;
	e->unreachable = is_out_of_reach(state, status);
	if (e->unreachable) {
		if (e->task && e->task->agent != MESOS_NO_ID) /* it is not registered any more */
			member_remove(&s->agents, s->reader.pool->agents.strings[e->task->agent]);
		state = UNREACHABLE;
	}
	if (task_state_is_final(state)) {
		entry_remove(s, e);
		return 0;
	}
	keep_status(s, e, state, json_number(json_member(status, "timestamp"), -INFINITY));
	return update_entry(s, e, state);
}

/* ---- frameworks and agents ---- */

static int store_framework(struct mesos_stream *s, const struct json_value *v)
{
	struct offering_framework f = element_read_framework(v);
	size_t max = s->reader.limits.frameworks;

	if (f.id && f.name)
		member_set(&s->frameworks, f.id, f.name, f.principal);
	return HASH_COUNT(s->frameworks) > max ? fail(s, "more than %zu frameworks", max) : 0;
}

static int store_agent(struct mesos_stream *s, const struct json_value *v, bool recovered)
{
	struct element_agent read = element_read_agent(v);
	struct member *a = member_find(s->agents, read.id);
	bool was_recovered = a && a->recovered;
	size_t max = s->reader.limits.agents;

	if (!read.id || (a && recovered && !was_recovered)) /* in both lists: it has registered */
		return 0;
	a = member_set(&s->agents, read.id, read.hostname, read.pid);
	a->zone = read.zone ? xstrdup(read.zone) : NULL;
	a->recovered = recovered;
	a->returning = was_recovered && !recovered ? RETURN_TICKS : 0;
	return HASH_COUNT(s->agents) > max ? fail(s, "more than %zu agents", max) : 0;
}

/* A framework goes with all its tasks, and an agent with the unreachable ones. Either id may be NULL. */
static void forget(struct mesos_stream *s, const char *framework, const char *agent)
{
	uint32_t f = strset_number(&s->reader.pool->frameworks, framework);
	uint32_t a = strset_number(&s->reader.pool->agents, agent);
	struct entry *e, *next;

	if (!framework && !agent)
		return;
	member_remove(&s->frameworks, framework);
	member_remove(&s->agents, agent);
	HASH_ITER (hh, s->tasks, e, next)
		if (framework ? e->framework == f
			      : e->unreachable && e->task && e->task->agent == a)
			entry_remove(s, e);
}

/* ---- a record's parts ---- */

static int take_element(void *userdata, const struct json_element *e)
{
	struct mesos_stream *s = userdata;
	bool unreachable = strcmp(e->key, "unreachable_tasks") == 0;
	int what;

	s->n_told += strcmp(e->key, "tasks") == 0;
	if (!s->anew && (s->n_told || unreachable)) {
		forget_all(s);
		s->anew = true;
	}
	if (!e->n_bytes || *e->bytes != '{')
		return 0;
	if (strcmp(e->key, "status") == 0) {
		free(s->status);
		s->status = xstrndup(e->bytes, e->n_bytes);
		return 0;
	}
	what = task_look(e->bytes, e->n_bytes, s->reader.limits.all);
	s->n_unlabelled += what == TASK_READ_COUNT;
	if (what == TASK_READ_KEEP)
		what = store_task(s, e->bytes, e->n_bytes, unreachable ? UNREACHABLE : NULL);
	return what < 0 ? json_fail_at(s->reader.document, e->begin, "%s", s->error) : 0;
}

/* What a whole state has beside its tasks. */
static int take_state(
	struct mesos_stream *s, const struct json_value *subscribed, const struct json_value *tasks)
{
	const struct json_value *state = json_member(subscribed, "get_state");
	const struct json_value *agents = json_member(state, "get_agents");
	double seconds = json_number(json_member(subscribed, "heartbeat_interval_seconds"), 0);

	if (s->n_told != (tasks ? tasks->elements.end - tasks->elements.begin : 0))
		return fail(s, "a list of tasks is there twice");
	if (!s->anew)
		forget_all(s);
	s->heartbeat_ms = seconds > 0 && seconds < 86400 ? (uint64_t)(seconds * 1000) : 0;
	s->n_state = s->n_record;
	s->known = s->changed = true;
	JSON_EACH (f, json_member(json_member(state, "get_frameworks"), "frameworks"))
		if (store_framework(s, f) < 0)
			return -EBADMSG;
	JSON_EACH (a, json_member(agents, "agents"))
		if (store_agent(s, a, false) < 0)
			return -EBADMSG;
	JSON_EACH (a, json_member(agents, "recovered_agents"))
		if (store_agent(s, a, true) < 0)
			return -EBADMSG;
	return 0;
}

/* The record is complete. Only those of its members that matter have been read. */
static int take_record(struct mesos_stream *s, const struct json_value *record)
{
	const struct json_value *subscribed = json_member(record, "subscribed"), *event;
	const struct json_value *tasks =
		json_member(json_member(subscribed, "get_state"), "get_tasks");

	if (tasks && tasks->kind == JSON_OBJECT)
		return take_state(s, subscribed, json_member(tasks, "tasks"));
	if (!s->known)
		return fail(s, "the first record is not a whole state");
	s->changed |= record->n > 0;
	event = json_member(record, "task_updated");
	if (event)
		return update_task(s, event);
	event = json_member(record, "framework_added");
	event = event ? event : json_member(record, "framework_updated");
	if (event)
		return store_framework(s, json_member(event, "framework"));
	event = json_member(record, "agent_added");
	if (event)
		return store_agent(s, json_member(event, "agent"), false);
	forget(s, element_read_framework(json_member(record, "framework_removed")).id,
		element_id(json_member(json_member(record, "agent_removed"), "agent_id")));
	return 0;
}

/* ---- framing ---- */

static int fail_in_record(struct mesos_stream *s)
{
	return fail(s, "record %" PRIu64 " at byte %" PRIu64 ": %s", s->n_records + 1, s->n_bytes,
		json_error(s->reader.document));
}

static int end_record(struct mesos_stream *s)
{
	const struct json_value *record;

	if (json_finish(s->reader.document, &record) < 0)
		return fail_in_record(s);
	if (take_record(s, record) < 0)
		return -EBADMSG;
	free(s->status);
	s->status = NULL;
	s->n_told = 0;
	s->anew = false;
	s->in_record = false;
	s->n_records++;
	s->n_bytes += s->n_record;
	s->n_record = s->n_digits = 0;
	return 0;
}

/* One byte of a record's length: decimal digits, then a line's end. */
static int take_length(struct mesos_stream *s, char c)
{
	s->n_bytes++;
	if (c >= '0' && c <= '9' && s->n_record <= s->reader.limits.document) {
		s->n_record = s->n_record * 10 + (uint64_t)(c - '0');
		s->n_digits++;
		return 0;
	}
	if (c != '\n' || !s->n_digits || s->n_record > s->reader.limits.document)
		return fail(s, "record %" PRIu64 ": its length is %s", s->n_records + 1,
			s->n_record > s->reader.limits.document ? "over the limit" : "no number");
	s->n_left = s->n_record;
	s->in_record = true;
	json_restart(s->reader.document);
	return s->n_left ? 0 : end_record(s);
}

int mesos_stream_feed(struct mesos_stream *s, const void *bytes, size_t n_bytes)
{
	const char *p = bytes, *end = p + n_bytes;

	while (!s->failed && p < end) {
		size_t n = (size_t)(end - p);

		if (!s->in_record) {
			take_length(s, *p++);
			continue;
		}
		if (n > s->n_left)
			n = (size_t)s->n_left;
		if (json_feed(s->reader.document, p, n) < 0) {
			fail_in_record(s);
			continue;
		}
		p += n;
		s->n_left -= n;
		if (!s->n_left)
			end_record(s);
	}
	return s->failed ? -EBADMSG : 0;
}

/* ---- the state ---- */

/* Tasks come back before their agent. */
static bool may_run_unplaced(const struct placer *p, const struct entry *e)
{
	return e->unreachable || (e->counts && e->task && e->task->agent != MESOS_NO_ID &&
					 !p->agents[e->task->agent]);
}

static void add_entry(struct placer *p, const struct entry *e)
{
	struct mesos_state *state = p->state;

	if (e->framework != MESOS_NO_ID && may_run_unplaced(p, e))
		state->unreachable[state->n_unreachable++] = (struct unreachable_task){
			p->framework_ids->strings[e->framework], arena_strdup(state->arena, e->id)};
	state->n_tasks_seen += e->counts;
	if (!e->counts)
		return;
	if (e->rejects)
		reject_add_all(&state->rejects, e->rejects);
	if (e->task && placer_add_task(p, e->task, e->framework))
		task_pool_hold(e->task);
}

struct mesos_state *mesos_stream_state(struct mesos_stream *s)
{
	size_t n_tasks = HASH_COUNT(s->tasks);
	struct mesos_state *state;
	struct placer placer;

	placer_init(&placer, s->reader.pool, arena_new(), HASH_COUNT(s->frameworks),
		HASH_COUNT(s->agents), n_tasks);
	state = placer.state;
	state->n_bytes = s->n_state;
	state->n_tasks_seen = s->n_unlabelled;
	state->unreachable = arena_array(state->arena, n_tasks, sizeof(*state->unreachable));
	for (const struct member *a = s->agents; a; a = a->hh.next) {
		const struct element_agent agent = {a->id, a->name, a->detail, a->zone};

		placer_add_agent(&placer, agent, a->recovered)->returning = a->returning > 0;
	}
	for (const struct member *f = s->frameworks; f; f = f->hh.next)
		placer_add_framework(
			&placer, (struct offering_framework){f->name, f->id, f->detail});
	for (const struct entry *e = s->tasks; e; e = e->hh.next)
		add_entry(&placer, e);
	s->changed = false;
	return placer_finish(&placer);
}

/* ---- life ---- */

struct mesos_stream *mesos_stream_new(const struct mesos_limits *limits)
{
	struct mesos_stream *s = xcalloc(1, sizeof(*s));
	const struct json_options split = {read_keys, element_keys, take_element, s};

	task_reader_init(&s->reader, split, limits, NULL);
	s->reader.keep_waiting = true;
	return s;
}

struct mesos_stream *mesos_stream_free(struct mesos_stream *s)
{
	if (!s)
		return NULL;
	forget_all(s);
	free(s->status);
	task_reader_done(&s->reader);
	free(s);
	return NULL;
}

const char *mesos_stream_error(const struct mesos_stream *s)
{
	return s->error;
}

bool mesos_stream_changed(const struct mesos_stream *s)
{
	return s->known && s->changed && !s->in_record && !s->failed;
}

bool mesos_stream_is_settled(const struct mesos_stream *s)
{
	for (const struct member *a = s->agents; a; a = a->hh.next)
		if (a->returning)
			return false;
	return true;
}

void mesos_stream_settle(struct mesos_stream *s)
{
	for (struct member *a = s->agents; a; a = a->hh.next)
		if (a->returning && --a->returning == 0)
			s->changed = true;
}

uint64_t mesos_stream_heartbeat_ms(const struct mesos_stream *s)
{
	return s->heartbeat_ms;
}

uint64_t mesos_stream_n_records(const struct mesos_stream *s)
{
	return s->n_records;
}
