/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tasks pass one by one, as texts, and only those that task_look() selects are read; those that the
 * last document had as well are found in the pool by a digest of their text. What else is wanted of a
 * document is little, and kept until its end: a task can come before the framework and the agent
 * that it names. Of a key that an object has twice the last counts.
 */
#include "agent/sources/mesos/mesos.h"

#include "agent/base/arena.h"
#include "agent/base/strset.h"
#include "agent/sources/mesos/element.h"
#include "agent/sources/mesos/json.h"
#include "agent/sources/mesos/place.h"
#include "agent/sources/mesos/task.h"
#include "agent/sources/mesos/task_pool.h"
#include "agent/table/reject.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* What is read of a document, wherever it stands. Other members are skipped, completed tasks among them. */
static const char *const element_keys[] = {"tasks", "launched_tasks", "unreachable_tasks", NULL};
static const char *const read_keys[] = {"id", "name", "principal", "hostname", "pid", "value",
	"frameworks", "framework_info", "executors", "slaves", "recovered_slaves", "agents",
	"recovered_agents", "agent_info", "get_state", "get_tasks", "get_frameworks", "get_agents",
	"get_agent", NULL};

struct task {
	const struct mesos_task *task; /* a reference; NULL: the state has it */
	uint32_t number;               /* of the element */
};

struct mesos_parser {
	struct json *document, *element;
	struct arena *arena;
	struct task_pool *pool;
	struct reject_list rejects;
	struct task_reader reader;
	bool is_first; /* the pool had no tasks, so none can be found */
	struct mesos_limits limits;
	crypto_generichash_state hash; /* of all that matters */
	size_t n_tasks, tasks_allocated;
	struct task *tasks;
	size_t n_tasks_seen;
	size_t n_unreachable, unreachable_allocated;
	struct unreachable_task *unreachable;
};

struct mesos_limits mesos_limits_complete(const struct mesos_limits *limits)
{
	static const struct mesos_limits usual = {.document = (size_t)1 << 30,
		.element = (size_t)4 << 20,
		.tasks = 1000000,
		.agents = 100000,
		.frameworks = 100000,
		.labels = 1000, /* more would not fit mesos_task's counts */
		.depth = 64};
	struct mesos_limits l = limits ? *limits : usual;

	l.document = l.document ? l.document : usual.document;
	l.element = l.element ? l.element : usual.element;
	l.tasks = l.tasks ? l.tasks : usual.tasks;
	l.agents = l.agents ? l.agents : usual.agents;
	l.frameworks = l.frameworks ? l.frameworks : usual.frameworks;
	l.labels = l.labels && l.labels < usual.labels ? l.labels : usual.labels;
	l.depth = l.depth ? l.depth : usual.depth;
	return l;
}

/* Each has up to 8: itself, and its ids and names in objects. The rest is for what is around them. */
size_t mesos_limits_values(const struct mesos_limits *limits)
{
	return 8 * (limits->agents + limits->frameworks) + 1000;
}

static int take_task(void *userdata, const struct json_element *e);

struct mesos_parser *mesos_parser_new(const struct mesos_limits *limits, struct task_pool *pool)
{
	struct mesos_parser *p = calloc(1, sizeof *p);

	if (!p)
		abort();
	p->limits = mesos_limits_complete(limits);
	p->document = json_new(&(struct json_options){.element_keys = element_keys,
		.read_keys = read_keys,
		.element_ready = take_task,
		.userdata = p,
		.depth = p->limits.depth,
		.element = p->limits.element,
		.values = mesos_limits_values(&p->limits)});
	p->element = json_new(&(struct json_options){.depth = p->limits.depth});
	crypto_generichash_init(&p->hash, NULL, 0, sizeof(struct digest));
	p->arena = arena_new();
	reject_list_init(&p->rejects, p->arena);
	p->pool = pool ? task_pool_ref(pool) : task_pool_new();
	p->is_first = task_pool_is_empty(p->pool);
	p->reader = (struct task_reader){.arena = arena_new(),
		.rejects = &p->rejects,
		.frameworks = task_pool_frameworks(p->pool),
		.agents = task_pool_agents(p->pool),
		.max_labels = p->limits.labels,
		.all = p->limits.all};
	return p;
}

struct mesos_parser *mesos_parser_free(struct mesos_parser *p)
{
	if (!p)
		return NULL;
	json_free(p->document);
	json_free(p->element);
	reject_list_done(&p->rejects);
	task_reader_done(&p->reader);
	arena_free(p->reader.arena);
	for (size_t i = 0; i < p->n_tasks; i++)
		if (p->tasks[i].task)
			task_pool_release(p->pool, p->tasks[i].task);
	task_pool_unref(p->pool);
	free(p->tasks);
	free(p->unreachable);
	arena_free(p->arena);
	free(p);
	return NULL;
}

const char *mesos_parser_error(const struct mesos_parser *p)
{
	return json_error(p->document);
}

uint64_t mesos_parser_position(const struct mesos_parser *p)
{
	return json_position(p->document);
}

int mesos_parser_feed(struct mesos_parser *p, const void *bytes, size_t n_bytes)
{
	uint64_t position = json_position(p->document);

	if (n_bytes > p->limits.document - position)
		return json_fail_at(p->document, position, "the document has more than %zu bytes",
			p->limits.document);
	return json_feed(p->document, bytes, n_bytes);
}

/* ---- tasks, as they pass ---- */

static void digest_add(struct mesos_parser *p, const void *bytes, size_t n)
{
	crypto_generichash_update(&p->hash, bytes, n);
}

static void reject_too_large(struct mesos_parser *p, const struct json_element *e)
{
	reject_add(&p->rejects, &(struct rejection){.reason = REJECT_TOO_LARGE},
		"the task at byte %llu is too large", (unsigned long long)e->begin);
}

/* Reads a task, or finds it as read before. Only a task about which there was nothing to complain is kept
 * for later, or the complaints would be lost. */
static int read_task(
	struct mesos_parser *p, const struct json_element *e, const struct mesos_task **ret)
{
	struct digest digest = task_pool_digest(p->pool, e->bytes, e->n_bytes);
	size_t n_complaints = p->rejects.n_all;
	const struct json_value *v;
	struct mesos_task task;
	int what;

	digest_add(p, &digest, sizeof digest);
	*ret = p->is_first ? NULL : task_pool_find(p->pool, &digest);
	if (*ret)
		return TASK_READ_KEEP;
	if (json_read(p->element, e->bytes, e->n_bytes, &v) < 0) {
		if (!json_has_too_many(p->element))
			return json_fail_inside(p->document, e, p->element);
		reject_too_large(p, e);
		return TASK_READ_COUNT;
	}
	arena_reset(p->reader.arena);
	what = task_read(&p->reader, v, NULL, &task);
	if (what == TASK_READ_KEEP)
		*ret = task_pool_add(
			p->pool, p->rejects.n_all == n_complaints ? &digest : NULL, &task);
	return what;
}

static int keep_task(
	struct mesos_parser *p, const struct json_element *e, const struct mesos_task *task)
{
	if (p->n_tasks == p->limits.tasks) {
		task_pool_release(p->pool, task);
		return json_fail_at(
			p->document, e->begin, "more than %zu tasks with VIPs", p->limits.tasks);
	}
	if (p->n_tasks == p->tasks_allocated) {
		p->tasks_allocated = p->tasks_allocated ? 2 * p->tasks_allocated : 16;
		p->tasks = reallocarray(p->tasks, p->tasks_allocated, sizeof *p->tasks);
		if (!p->tasks)
			abort();
	}
	p->tasks[p->n_tasks++] = (struct task){task, e->number};
	return 0;
}

/* A task of an agent that does not answer the master: only its ids matter, since what else the document says
 * of it lacks the agent's address. */
static int take_unreachable(struct mesos_parser *p, const struct json_element *e)
{
	const struct json_value *v;
	struct digest digest;
	const char *id, *framework;

	if (!e->n_bytes || task_look(e->bytes, e->n_bytes, p->limits.all) != TASK_READ_KEEP ||
		p->n_unreachable == p->limits.tasks)
		return 0;
	if (json_read(p->element, e->bytes, e->n_bytes, &v) < 0)
		return json_has_too_many(p->element) ? 0
						     : json_fail_inside(p->document, e, p->element);
	id = element_id(json_member(v, "id"));
	id = id ? id : element_id(json_member(v, "task_id"));
	framework = element_id(json_member(v, "framework_id"));
	if (!id || !framework)
		return 0;
	digest = task_pool_digest(p->pool, e->bytes, e->n_bytes);
	digest_add(p, &digest, sizeof digest);
	if (p->n_unreachable == p->unreachable_allocated) {
		p->unreachable_allocated = 2 * p->unreachable_allocated + 16;
		p->unreachable = reallocarray(
			p->unreachable, p->unreachable_allocated, sizeof *p->unreachable);
		if (!p->unreachable)
			abort();
	}
	p->unreachable[p->n_unreachable++] = (struct unreachable_task){
		arena_strdup(p->arena, framework), arena_strdup(p->arena, id)};
	return 0;
}

static int take_task(void *userdata, const struct json_element *e)
{
	struct mesos_parser *p = userdata;
	const struct mesos_task *task = NULL;
	int what;

	if (strcmp(e->key, "unreachable_tasks") == 0)
		return take_unreachable(p, e);
	if (e->too_large)
		reject_too_large(p, e);
	else if (!e->n_bytes || *e->bytes != '{')
		reject_add(&p->rejects, &(struct rejection){.reason = REJECT_MALFORMED},
			"the task at byte %llu is not an object", (unsigned long long)e->begin);
	if (!e->n_bytes || *e->bytes != '{')
		return 0;
	what = task_look(e->bytes, e->n_bytes, p->limits.all);
	if (what == TASK_READ_KEEP)
		what = read_task(p, e, &task);
	p->n_tasks_seen += what == TASK_READ_COUNT || task;
	return task ? keep_task(p, e, task) : what < 0 ? what : 0;
}

/* How many of the first `number` elements were kept. */
static size_t kept_before(const struct mesos_parser *p, uint32_t number)
{
	size_t first = 0, end = p->n_tasks;

	while (first < end) {
		size_t middle = (first + end) / 2;

		if (p->tasks[middle].number < number)
			first = middle + 1;
		else
			end = middle;
	}
	return first;
}

/* ---- putting it together ---- */

/* What a document says beside its tasks, whichever of the three shapes it has. */
struct outline {
	const struct json_value *frameworks, *agents, *recovered;
	const struct json_value *self;             /* an agent's own document: that agent */
	const struct json_value *tasks, *launched; /* not in frameworks */
	const char *master;                        /* its id; NULL: not said */
};

static bool is_array(const struct json_value *v)
{
	return v && v->kind == JSON_ARRAY;
}

/* A master calls itself by the same members as an agent, but its pid begins otherwise. */
static bool is_agent(const struct json_value *root)
{
	struct element_agent self = element_read_agent(root);

	return self.id && (self.hostname || self.pid) &&
	       !(self.pid && strncmp(self.pid, "master@", 7) == 0);
}

/* False if the document has none of the shapes. */
static bool read_outline(const struct json_value *root, struct outline *ret)
{
	const struct json_value *state = json_member(root, "get_state"),
				*tasks = json_member(state, "get_tasks");
	const struct json_value *agents = json_member(state, "get_agents"),
				*self = json_member(state, "get_agent");

	if (tasks && tasks->kind == JSON_OBJECT) {
		*ret = (struct outline){.frameworks = json_member(
						json_member(state, "get_frameworks"), "frameworks"),
			.agents = json_member(agents, "agents"),
			.recovered = json_member(agents, "recovered_agents"),
			.self = self ? self : json_member(root, "get_agent"),
			.tasks = json_member(tasks, "tasks"),
			.launched = json_member(tasks, "launched_tasks")};
		return true;
	}
	*ret = (struct outline){.frameworks = json_member(root, "frameworks"),
		.agents = json_member(root, "slaves"),
		.recovered = json_member(root, "recovered_slaves")};
	if (!ret->agents && is_agent(root))
		ret->self = root;
	else
		ret->master = element_id(json_member(root, "id"));
	return is_array(ret->frameworks) && (is_array(ret->agents) || ret->self);
}

/* The tasks that stood in an array. Of two with one id the one placed later counts. `enclosing` is the framework
 * in which the array stands, if in any. */
static void place_tasks(struct mesos_parser *p, struct placer *to, const struct json_value *list,
	uint32_t enclosing)
{
	size_t end = is_array(list) ? kept_before(p, list->elements.end) : 0;

	for (size_t i = end ? kept_before(p, list->elements.begin) : 0; i < end; i++) {
		const struct mesos_task *task = p->tasks[i].task;

		if (placer_add_task(
			    to, task, task->framework == MESOS_NO_ID ? enclosing : task->framework))
			p->tasks[i].task = NULL;
	}
}

static void place_all(struct mesos_parser *p, struct placer *to, const struct outline *o)
{
	JSON_EACH (f, o->frameworks) {
		uint32_t id = strset_number(p->reader.frameworks, element_read_framework(f).id);

		place_tasks(p, to, json_member(f, "tasks"), id);
		JSON_EACH (executor, json_member(f, "executors"))
			place_tasks(p, to, json_member(executor, "tasks"), id);
	}
	place_tasks(p, to, o->launched, MESOS_NO_ID); /* the list of older agents */
	place_tasks(p, to, o->tasks, MESOS_NO_ID);
}

static void add_agent(struct placer *to, const struct json_value *v, bool recovered)
{
	struct element_agent a = element_read_agent(v);

	placer_add_agent(to, &a, recovered);
}

static void add_all(struct placer *to, const struct outline *o)
{
	JSON_EACH (v, o->frameworks) {
		struct element_framework f = element_read_framework(v);

		placer_add_framework(to, &f);
	}
	JSON_EACH (a, o->agents)
		add_agent(to, a, false);
	if (o->self) {
		add_agent(to, o->self, false);
		to->self = to->state->n_agents == 1 ? to->state->agents : NULL;
	}
	JSON_EACH (a, o->recovered)
		add_agent(to, a, true);
}

static size_t length(const struct json_value *list)
{
	size_t n = 0;

	JSON_EACH (v, list)
		n++;
	return n;
}

/* All that matters of a document: the tasks that were read have been added as they passed. */
static struct digest make_digest(struct mesos_parser *p, const struct json_value *root)
{
	size_t counts[] = {p->n_tasks_seen, p->n_unreachable, p->rejects.n_all};
	struct digest digest;

	for (const struct json_value *v = root, *end = json_next(root); v < end; v++) {
		uint32_t head[] = {v->kind, v->n_key, v->n};

		digest_add(p, head, sizeof head);
		digest_add(p, v->key, v->n_key);
		if (v->kind == JSON_ARRAY)
			digest_add(p, (size_t[]){kept_before(p, v->elements.end)}, sizeof(size_t));
		else if (v->kind != JSON_OBJECT && v->text)
			digest_add(p, v->text, v->n);
	}
	digest_add(p, counts, sizeof counts);
	crypto_generichash_final(&p->hash, digest.bytes, sizeof digest.bytes);
	return digest;
}

/* A digest of zeros is none, even were it one. */
static bool is_known(const struct digest *digest, const uint8_t *known)
{
	static const struct digest none;

	return known && memcmp(known, none.bytes, sizeof none) != 0 &&
	       memcmp(known, digest->bytes, sizeof none) == 0;
}

static struct mesos_state *make_state(struct mesos_parser *p, const struct outline *o)
{
	struct placer placer;
	struct mesos_state *s;

	placer_init(&placer, p->pool, &p->rejects, length(o->frameworks),
		length(o->agents) + length(o->recovered) + 1, p->n_tasks);
	add_all(&placer, o);
	place_all(p, &placer, o);
	s = placer_finish(&placer);
	p->arena = NULL; /* it is the state's now */
	s->master = arena_strdup(s->arena, o->master ? o->master : "");
	s->n_tasks_seen = p->n_tasks_seen;
	s->n_unreachable = p->n_unreachable;
	s->unreachable = arena_alloc(s->arena, p->n_unreachable * sizeof *s->unreachable);
	if (p->n_unreachable)
		memcpy(s->unreachable, p->unreachable, p->n_unreachable * sizeof *s->unreachable);
	s->n_bytes = json_position(p->document);
	return s;
}

int mesos_parser_finish(struct mesos_parser *p, const uint8_t known[16], struct mesos_state **ret)
{
	const struct json_value *root;
	struct outline o;
	struct digest digest;

	if (json_finish(p->document, &root) < 0)
		return -EBADMSG;
	if (!read_outline(root, &o))
		return json_fail_at(p->document, json_position(p->document),
			"neither a master's or agent's /state nor an answer to GET_STATE");
	if (length(o.agents) + length(o.recovered) > p->limits.agents)
		return json_fail_at(p->document, json_position(p->document), "more than %zu agents",
			p->limits.agents);
	if (length(o.frameworks) > p->limits.frameworks)
		return json_fail_at(p->document, json_position(p->document),
			"more than %zu frameworks", p->limits.frameworks);
	digest = make_digest(p, root);
	if (is_known(&digest, known))
		return MESOS_UNCHANGED;
	*ret = make_state(p, &o);
	memcpy((*ret)->digest, digest.bytes, sizeof digest);
	return 0;
}

struct mesos_state *mesos_state_free(struct mesos_state *s)
{
	if (!s)
		return NULL;
	for (size_t i = 0; i < s->n_tasks; i++)
		task_pool_release(s->pool, s->tasks[i].task);
	task_pool_unref(s->pool);
	arena_free(s->arena);
	free(s);
	return NULL;
}
