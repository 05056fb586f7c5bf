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
#include "agent/base/strset.h"
#include "agent/sources/mesos/element.h"
#include "agent/sources/mesos/json.h"
#include "agent/sources/mesos/place.h"
#include "agent/sources/mesos/task.h"
#include "agent/sources/mesos/task_pool.h"
#include "agent/table/reject.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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
	NULL};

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

struct agent {
	UT_hash_handle hh;
	uint32_t id;
	bool recovered;    /* not heard of since the master took over */
	uint8_t returning; /* was recovered, and has registered: ticks until its tasks have come */
	char *hostname, *pid;
};

struct framework {
	UT_hash_handle hh;
	uint32_t id;
	char *name, *principal;
};

struct mesos_stream {
	struct mesos_limits limits;
	struct json *record, *element;
	struct task_pool *pool;
	struct task_reader reader;
	struct reject_list rejects; /* of the task that is being read */
	struct entry *tasks;
	struct agent *agents;
	struct framework *frameworks;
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

static void *must(void *p)
{
	if (!p)
		abort();
	return p;
}

static void rejects_free(struct reject_list *rejects)
{
	if (!rejects)
		return;
	arena_free(rejects->arena);
	reject_list_done(rejects);
	free(rejects);
}

static void entry_remove(struct mesos_stream *s, struct entry *e)
{
	HASH_DEL(s->tasks, e);
	if (e->task)
		task_pool_release(s->pool, e->task);
	rejects_free(e->rejects);
	s->n_text -= e->n_text;
	free(e->text);
	free(e->running.text);
	free(e->other.text);
	free(e);
}

static void agent_remove(struct mesos_stream *s, struct agent *a)
{
	HASH_DEL(s->agents, a);
	free(a->hostname);
	free(a->pid);
	free(a);
}

static void framework_remove(struct mesos_stream *s, struct framework *f)
{
	HASH_DEL(s->frameworks, f);
	free(f->name);
	free(f->principal);
	free(f);
}

static void forget_all(struct mesos_stream *s)
{
	struct entry *e, *next_e;
	struct agent *a, *next_a;
	struct framework *f, *next_f;

	HASH_ITER (hh, s->tasks, e, next_e)
		entry_remove(s, e);
	HASH_ITER (hh, s->agents, a, next_a)
		agent_remove(s, a);
	HASH_ITER (hh, s->frameworks, f, next_f)
		framework_remove(s, f);
	s->n_unlabelled = 0;
	s->known = false;
}

static char *copy_text(const char *text, size_t n)
{
	char *copy = must(malloc(n + 1));

	memcpy(copy, text, n);
	copy[n] = '\0';
	return copy;
}

/* The key is the framework's number followed by the task's id, as they stand in an entry. */
static size_t key_length(const char *id)
{
	return sizeof(uint32_t) + strlen(id);
}

static struct entry *entry_new(uint32_t framework, const char *id)
{
	struct entry *e = must(calloc(1, sizeof(*e) + strlen(id) + 1));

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

static struct reject_list *copy_complaints(const struct reject_list *from)
{
	struct reject_list *copy;

	if (!from->n_all)
		return NULL;
	copy = must(calloc(1, sizeof(*copy)));
	reject_list_init(copy, arena_new());
	reject_copy(copy, from->list, from->n);
	memcpy(copy->n_rejected, from->n_rejected, sizeof(from->n_rejected));
	return copy;
}

/* As task_read(), of a text. */
static int read_task(struct mesos_stream *s, const char *text, size_t n, const char *state,
	struct mesos_task *ret)
{
	const struct json_value *v;

	*ret = (struct mesos_task){0};
	arena_reset(s->reader.arena);
	reject_list_done(&s->rejects);
	reject_list_init(&s->rejects, s->reader.arena);
	if (json_read(s->element, text, n, &v) == 0)
		return task_read(&s->reader, v, state, ret);
	if (json_has_too_many(s->element))
		return TASK_READ_SKIP;
	return fail(s, "a task: %s", json_error(s->element));
}

/* Keeps what has been read of a task in place of what was. */
static void entry_fill(
	struct mesos_stream *s, struct entry *e, int what, const struct mesos_task *task)
{
	if (e->task)
		task_pool_release(s->pool, e->task);
	rejects_free(e->rejects);
	e->task = what == TASK_READ_KEEP ? task_pool_add(s->pool, NULL, task) : NULL;
	e->rejects = copy_complaints(&s->rejects);
	e->counts = !task->waiting;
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
	if (HASH_COUNT(s->tasks) >= s->limits.tasks)
		return fail(s, "more than %zu tasks with VIPs", s->limits.tasks);
	if (n > s->limits.document - s->n_text)
		return fail(s, "the tasks have more than %zu bytes", s->limits.document);
	e = entry_new(task.framework, task.id);
	e->text = copy_text(text, n);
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

static struct agent *find_agent(struct mesos_stream *s, uint32_t id)
{
	struct agent *a;

	HASH_FIND(hh, s->agents, &id, sizeof(id), a);
	return a;
}

/* Whether the master only lost touch with the task's agent. */
static bool is_out_of_reach(const char *state, const struct json_value *status)
{
	const char *reason = json_text(json_member(status, "reason"));

	return strcmp(state, UNREACHABLE) == 0 ||
	       (strcmp(state, "TASK_LOST") == 0 && reason &&
		       strcmp(reason, "REASON_AGENT_REMOVED") == 0);
}

/* The agent is not registered any more. */
static void lose_agent(struct mesos_stream *s, const struct entry *e)
{
	struct agent *a = e->task ? find_agent(s, e->task->agent) : NULL;

	if (a)
		agent_remove(s, a);
}

static int update_entry(struct mesos_stream *s, struct entry *e, const char *state)
{
	const char *running = e->running.text, *other = e->other.text;
	struct mesos_task task;
	char *text;
	int n = asprintf(&text, "[%s%s%s%s%s]", e->text, running ? "," : "", running ? running : "",
		other ? "," : "", other ? other : "");
	int what;

	if (n < 0)
		abort();
	what = read_task(s, text, (size_t)n, state, &task);
	if (what > 0)
		entry_fill(s, e, what, &task);
	free(text);
	return what < 0 ? what : 0;
}

/* Of a task without labels nothing is known, and nothing needs to be. */
static int update_task(struct mesos_stream *s, const struct json_value *event)
{
	const char *framework = element_id(json_member(event, "framework_id"));
	const char *state = element_id(json_member(event, "state")), *id = NULL;
	const struct json_value *status;
	struct entry *e;

	if (s->status && json_read(s->element, s->status, strlen(s->status), &status) == 0)
		id = element_id(json_member(status, "task_id"));
	if (!framework || !state || !id)
		return fail(s, "TASK_UPDATED without framework, task or state");
	e = entry_find(s, strset_number(task_pool_frameworks(s->pool), framework), id);
	if (!e)
		return 0;
	e->unreachable = is_out_of_reach(state, status);
	if (e->unreachable) {
		lose_agent(s, e);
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
	struct element_framework read = element_read_framework(v);
	uint32_t id = strset_number(task_pool_frameworks(s->pool), read.id);
	struct framework *f;

	if (!read.id || !read.name)
		return 0;
	HASH_FIND(hh, s->frameworks, &id, sizeof(id), f);
	if (f)
		framework_remove(s, f);
	if (HASH_COUNT(s->frameworks) >= s->limits.frameworks)
		return fail(s, "more than %zu frameworks", s->limits.frameworks);
	f = must(calloc(1, sizeof(*f)));
	f->id = id;
	f->name = copy_text(read.name, strlen(read.name));
	f->principal = read.principal ? copy_text(read.principal, strlen(read.principal)) : NULL;
	HASH_ADD(hh, s->frameworks, id, sizeof(f->id), f);
	return 0;
}

/* Its tasks have ended, or will never be told of again. */
static void forget_framework(struct mesos_stream *s, const struct json_value *v)
{
	uint32_t id = strset_number(task_pool_frameworks(s->pool), element_read_framework(v).id);
	struct framework *f;
	struct entry *e, *next;

	HASH_FIND(hh, s->frameworks, &id, sizeof(id), f);
	if (f)
		framework_remove(s, f);
	HASH_ITER (hh, s->tasks, e, next)
		if (e->framework == id)
			entry_remove(s, e);
}

static int store_agent(struct mesos_stream *s, const struct json_value *v, bool recovered)
{
	struct element_agent read = element_read_agent(v);
	const char *hostname = read.hostname ? read.hostname : "", *pid = read.pid ? read.pid : "";
	uint8_t returning;
	struct agent *a;

	if (!read.id)
		return 0;
	a = find_agent(s, strset_number(task_pool_agents(s->pool), read.id));
	if (a && recovered && !a->recovered)
		return 0; /* in both lists of a state: it has registered */
	returning = a && a->recovered && !recovered ? RETURN_TICKS : 0;
	if (a)
		agent_remove(s, a);
	if (HASH_COUNT(s->agents) >= s->limits.agents)
		return fail(s, "more than %zu agents", s->limits.agents);
	a = must(calloc(1, sizeof(*a)));
	a->id = strset_number(task_pool_agents(s->pool), read.id);
	a->recovered = recovered;
	a->returning = returning;
	a->hostname = copy_text(hostname, strlen(hostname));
	a->pid = copy_text(pid, strlen(pid));
	HASH_ADD(hh, s->agents, id, sizeof(a->id), a);
	return 0;
}

/* Its tasks have been told to be lost, which for once is meant. */
static void forget_agent(struct mesos_stream *s, const struct json_value *v)
{
	uint32_t id = strset_number(task_pool_agents(s->pool), element_id(v));
	struct agent *a = find_agent(s, id);
	struct entry *e, *next;

	if (a)
		agent_remove(s, a);
	if (id == MESOS_NO_ID)
		return;
	HASH_ITER (hh, s->tasks, e, next)
		if (e->unreachable && e->task && e->task->agent == id)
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
		s->status = copy_text(e->bytes, e->n_bytes);
		return 0;
	}
	what = task_look(e->bytes, e->n_bytes, s->limits.all);
	s->n_unlabelled += what == TASK_READ_COUNT;
	return what == TASK_READ_KEEP && store_task(s, e->bytes, e->n_bytes,
						 unreachable ? UNREACHABLE : NULL) < 0
		       ? json_fail_at(s->record, e->begin, "%s", s->error)
		       : 0;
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
	forget_framework(
		s, json_member(json_member(record, "framework_removed"), "framework_info"));
	forget_agent(s, json_member(json_member(record, "agent_removed"), "agent_id"));
	return 0;
}

/* ---- framing ---- */

static int fail_in_record(struct mesos_stream *s)
{
	return fail(s, "record %" PRIu64 " at byte %" PRIu64 ": %s", s->n_records + 1, s->n_bytes,
		json_error(s->record));
}

static int end_record(struct mesos_stream *s)
{
	const struct json_value *record;

	if (json_finish(s->record, &record) < 0)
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
	if (c >= '0' && c <= '9' && s->n_record <= s->limits.document) {
		s->n_record = s->n_record * 10 + (uint64_t)(c - '0');
		s->n_digits++;
		return 0;
	}
	if (c != '\n' || !s->n_digits || s->n_record > s->limits.document)
		return fail(s, "record %" PRIu64 ": its length is %s", s->n_records + 1,
			s->n_record > s->limits.document ? "over the limit" : "no number");
	s->n_left = s->n_record;
	s->in_record = true;
	json_restart(s->record);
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
		if (json_feed(s->record, p, n) < 0) {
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

static void add_agents(struct mesos_stream *s, struct placer *p)
{
	for (const struct agent *a = s->agents; a; a = a->hh.next) {
		struct element_agent agent = {
			.id = p->agent_ids->strings[a->id], .hostname = a->hostname, .pid = a->pid};

		placer_add_agent(p, &agent, a->recovered)->returning = a->returning > 0;
	}
}

static void add_frameworks(struct mesos_stream *s, struct placer *p)
{
	for (const struct framework *f = s->frameworks; f; f = f->hh.next)
		placer_add_framework(
			p, &(struct element_framework){.id = p->framework_ids->strings[f->id],
				   .name = f->name,
				   .principal = f->principal});
}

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
	if (e->rejects) {
		reject_copy(p->rejects, e->rejects->list, e->rejects->n);
		for (size_t i = 0; i < _REJECT_N; i++)
			p->rejects->n_rejected[i] += e->rejects->n_rejected[i];
	}
	if (e->task && placer_add_task(p, e->task, e->framework))
		task_pool_hold(e->task);
}

struct mesos_state *mesos_stream_state(struct mesos_stream *s)
{
	size_t n_tasks = HASH_COUNT(s->tasks);
	struct reject_list rejects;
	struct mesos_state *state;
	struct placer placer;

	reject_list_init(&rejects, arena_new());
	placer_init(&placer, s->pool, &rejects, HASH_COUNT(s->frameworks), HASH_COUNT(s->agents),
		n_tasks);
	state = placer.state;
	state->n_bytes = s->n_state;
	state->n_tasks_seen = s->n_unlabelled;
	state->unreachable = arena_alloc(state->arena, n_tasks * sizeof(*state->unreachable));
	add_agents(s, &placer);
	add_frameworks(s, &placer);
	for (const struct entry *e = s->tasks; e; e = e->hh.next)
		add_entry(&placer, e);
	s->changed = false;
	placer_finish(&placer);
	reject_list_done(&rejects);
	return state;
}

/* ---- life ---- */

struct mesos_stream *mesos_stream_new(const struct mesos_limits *limits)
{
	struct mesos_stream *s = must(calloc(1, sizeof(*s)));

	s->limits = mesos_limits_complete(limits);
	s->record = json_new(&(struct json_options){.element_keys = element_keys,
		.read_keys = read_keys,
		.element_ready = take_element,
		.userdata = s,
		.depth = s->limits.depth,
		.element = s->limits.element,
		.values = mesos_limits_values(&s->limits)});
	s->element = json_new(&(struct json_options){.depth = s->limits.depth});
	s->pool = task_pool_new();
	s->reader = (struct task_reader){.arena = arena_new(),
		.rejects = &s->rejects,
		.frameworks = task_pool_frameworks(s->pool),
		.agents = task_pool_agents(s->pool),
		.max_labels = s->limits.labels,
		.all = s->limits.all,
		.keep_waiting = true};
	return s;
}

struct mesos_stream *mesos_stream_free(struct mesos_stream *s)
{
	if (!s)
		return NULL;
	forget_all(s);
	free(s->status);
	json_free(s->record);
	json_free(s->element);
	reject_list_done(&s->rejects);
	task_reader_done(&s->reader);
	arena_free(s->reader.arena);
	task_pool_unref(s->pool);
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
	for (const struct agent *a = s->agents; a; a = a->hh.next)
		if (a->returning)
			return false;
	return true;
}

void mesos_stream_settle(struct mesos_stream *s)
{
	for (struct agent *a = s->agents; a; a = a->hh.next)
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
