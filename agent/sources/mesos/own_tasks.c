/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/mesos/own_tasks.h"

#include <inttypes.h>
#include <strings.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/state_file.h"
#include "agent/sources/mesos/element.h"
#include "agent/sources/mesos/request.h"
#include "agent/sources/mesos/task.h"

#define AGENT_PORT 5051
#define ASK_INTERVAL (2 * NSEC_PER_SEC)
/* The interval between requests once the Mesos agent has refused the login. It is long, because only the operator can
 * fix that. */
#define REFUSED_INTERVAL (60 * NSEC_PER_SEC)
/* When the master reports a change of a task, the agent is asked after this short delay, so that the agent's old answer
 * does not overrule the change. */
#define ASK_SOON (20 * NSEC_PER_MSEC)
/* How long the Mesos agent's last answer counts while requests fail. A restart of the agent takes less. */
#define WORD_LIFE (60 * NSEC_PER_SEC)

struct task {
	struct own_task known;
	/* The task's health according to the master: now, and when the Mesos agent last answered. */
	enum weight_reason reason, reason_then;
	/* The task's state in the agent's answer that is being read. */
	enum agent_word heard;
};

struct own_tasks {
	const struct config *config;
	const struct node *node;
	struct checker *checker;
	size_t n;
	struct task *list;      /* This node's tasks, sorted by id. */
	struct ip_addr address; /* The address of the Mesos agent that runs the tasks. */
	struct state_file *file;
	struct requester *requester;
	struct json *document, *element;
	sd_event_source *timer;
	/* Whether a request is under way, and whether a task's health has changed in the table since it began. */
	bool asking, outdated;
	nsec_t answered_at;
	char *url, *error;
};

static const struct state_format format = {.head = "vipd own-tasks 1",
	.has_checksum = true,
	.loss = "after a reboot, a task's container that is gone may get clients"};

static int cmp_task(const void *a, const void *b)
{
	return COMPARE(*(const uint32_t *)a, *(const uint32_t *)b);
}

static struct task *find(const struct own_tasks *o, uint32_t id)
{
	return array_find(o->list, o->n, sizeof(*o->list), &id, cmp_task);
}

/* Writes the state file if it has changed. It has a line "ID BOOT" for each task. BOOT is the host's boot id, or "-"
 * for a task from an earlier boot. */
static void save(struct own_tasks *o)
{
	char *text = NULL;
	size_t n;
	FILE *f = xopen_memstream(&text, &n);

	for (size_t i = 0; i < o->n; i++)
		fprintf(f, "%08" PRIx32 " %s\n", o->list[i].known.id,
			o->list[i].known.before_boot ? "-" : boot_id());
	fclose(f);
	state_file_update(o->file, text);
}

static void load(struct own_tasks *o)
{
	AUTO_CONTENT struct state_content c = {0};
	char id[9], boot[64];

	if (!state_file_read(o->file, &c))
		return;
	while (fscanf(c.stream, "%8s %63s", id, boot) == 2)
		*ARRAY_ADD(o->list, o->n) =
			(struct task){.known.id = (uint32_t)strtoul(id, NULL, 16),
				.known.before_boot = strcmp(boot, boot_id()) != 0};
	o->n = o->list ? array_sort_unique(o->list, o->n, sizeof(*o->list), cmp_task) : 0;
}

static void tell(struct own_tasks *o)
{
	AUTO_FREE struct own_task *told = NULL;
	size_t n = 0;

	for (size_t i = 0; i < o->n; i++) {
		struct task *t = &o->list[i];

		if (o->error &&
			(t->reason != t->reason_then || now_ns() > o->answered_at + WORD_LIFE))
			t->known.word = AGENT_UNASKED;
		if (t->known.word || t->known.before_boot)
			*ARRAY_ADD(told, n) = t->known;
	}
	checker_set_tasks(o->checker, told, n);
	save(o);
}

/* ---- asking the agent ---- */

static int take_task(void *userdata, const struct json_element *e)
{
	struct own_tasks *o = userdata;
	const struct json_value *v, *healthy;
	const char *state;
	struct task *t;

	if (e->n_bytes == 0 || json_read(o->element, e->bytes, e->n_bytes, &v) < 0)
		return 0;
	t = find(o, listener_task(str_or(element_id(json_member(v, "task_id")), "")));
	if (!t)
		return 0;
	state = str_or(json_text(json_member(v, "state")), "");
	healthy = json_member(task_newest_status(v), "healthy");
	if (strcmp(state, "TASK_KILLING") == 0)
		t->heard = AGENT_FAILS;
	else if (strcmp(state, "TASK_RUNNING") == 0 && !healthy)
		t->heard = AGENT_RUNS;
	else if (strcmp(state, "TASK_RUNNING") == 0)
		t->heard = healthy->kind == JSON_TRUE ? AGENT_PASSES : AGENT_FAILS;
	return 0;
}

static int on_body(void *userdata, const char *bytes, size_t n)
{
	struct own_tasks *o = userdata;

	/* A syntax error can be ignored here, because json_finish() reports it too. */
	(void)json_feed(o->document, bytes, n);
	return REQUEST_GO_ON;
}

/* Returns why the request to the agent has failed, or NULL if the answer is usable. */
static const char *find_error(struct own_tasks *o, const struct request_end *end)
{
	const struct json_value *v;

	if (end->outcome != REQUEST_WHOLE)
		return str_or(end->reason, "failed");
	if (json_finish(o->document, &v) < 0)
		return json_error(o->document);
	return json_member(v, "get_tasks") ? NULL : "the answer has no list of tasks";
}

static void on_done(void *userdata, const struct request_end *end)
{
	struct own_tasks *o = userdata;
	const char *error = find_error(o, end);
	nsec_t interval = end->refused ? REFUSED_INTERVAL : ASK_INTERVAL;

	if (!error != !o->error)
		log_info("mesos agent: %s: %s", o->url, str_or(error, "answers again"));
	free(o->error);
	o->error = error ? xstrdup(error) : NULL;
	for (size_t i = 0; !error && i < o->n; i++) {
		struct task *t = &o->list[i];

		t->known.word = t->heard;
		/* A task that the agent runs is not from an earlier boot, even if its id is: a framework may use an id
		 * again. */
		t->known.before_boot &= !t->heard;
		if (!o->outdated)
			t->reason_then = t->reason;
	}
	if (!error)
		o->answered_at = now_ns();
	o->asking = false;
	timer_at(o->timer, now_ns() + (o->outdated ? ASK_SOON : interval));
	tell(o);
}

static void stop_asking(struct own_tasks *o)
{
	free(STEAL(o->url));
	free(STEAL(o->error));
	for (size_t i = 0; i < o->n; i++)
		o->list[i].known.word = AGENT_UNASKED;
	tell(o);
}

/* Asks the Mesos agent for its tasks. While the agent is stopped, any task can listen at its port. So credentials are
 * sent only if TLS verifies the agent, or the operator has configured its URL. */
static int on_timer(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct own_tasks *o = userdata;
	const struct config *c = o->config;
	bool named = strcmp(c->mesos_agent, "auto") != 0;
	bool tls = c->masters && c->masters[0] && strncasecmp(c->masters[0], "https:", 6) == 0;
	char at[ENDPOINT_STRLEN];

	if (o->n == 0 || strcmp(c->mesos_agent, "no") == 0) {
		stop_asking(o);
		return 0;
	}
	free(o->url);
	o->url = named ? xstrdup(c->mesos_agent)
		       : xasprintf("%s://%s", tls ? "https" : "http",
				 endpoint_format(&o->address, AGENT_PORT, at));
	for (size_t i = 0; i < o->n; i++)
		o->list[i].heard = AGENT_UNASKED;
	o->asking = true;
	o->outdated = false;
	json_restart(o->document);
	request_begin(o->requester, o->url,
		named || (tls && c->tls_verify) ? REQUEST_TASKS : REQUEST_TASKS_BARE, false);
	return 0;
}

/* ---- the table ---- */

struct listing {
	struct own_tasks *all;
	size_t n;
	struct task *list;
	/* The new table changes the health of a task that the Mesos agent has listed, so the agent is asked again. */
	bool has_news;
};

static void add_task(void *userdata, uint8_t protocol, const struct vip_backend *b)
{
	struct listing *l = userdata;
	uint32_t id = listener_task(b->task);
	const struct task *old = find(l->all, id);
	struct task *t;

	if (vip_backend_is_service(b, l->all->config->services_zone))
		return;
	t = ARRAY_ADD(l->list, l->n);
	*t = old ? *old : (struct task){.known.id = id};
	l->has_news |= t->known.word && t->reason != b->weight_reason;
	t->reason = b->weight_reason;
	l->all->address = b->agent;
}

void own_tasks_set_table(struct own_tasks *o, const struct vip_table *table)
{
	struct listing l = {o};

	if (!o || table->lacks & TABLE_TASKS)
		return;
	for (size_t i = 0; i < o->node->n_own; i++)
		readiness_each_backend(
			checker_readiness(o->checker), &o->node->own[i], add_task, &l);
	free(o->list);
	o->list = l.list;
	o->n = l.list ? array_sort_unique(l.list, l.n, sizeof(*l.list), cmp_task) : 0;
	o->outdated |= l.has_news;
	if (!o->asking && (l.has_news || (o->n && !timer_is_on(o->timer))))
		timer_at(o->timer, now_ns() + ASK_SOON);
	tell(o);
}

/* ---- reloading, creating and freeing ---- */

void own_tasks_reload(struct own_tasks *o)
{
	if (!o)
		return;
	request_drop(o->requester);
	o->asking = false;
	timer_at(o->timer, now_ns());
}

const char *own_tasks_get_agent(const struct own_tasks *o, const char **ret_error)
{
	*ret_error = o ? o->error : NULL;
	return o ? o->url : NULL;
}

struct own_tasks *own_tasks_new(sd_event *loop, const struct config *config,
	const struct node *node, struct checker *checker)
{
	static const char *const read_keys[] = {"get_tasks", NULL};
	static const char *const element_keys[] = {"launched_tasks", NULL};
	AUTO_FREE char *path = xasprintf("%s/own-tasks", config->state_dir);
	struct own_tasks *o;

	if (config->source_kind != SOURCE_MESOS)
		return NULL;
	o = xcalloc(1, sizeof(*o));
	*o = (struct own_tasks){.config = config,
		.node = node,
		.checker = checker,
		.file = state_file_new(&format, path),
		.document = json_new(&(struct json_options){read_keys, element_keys, take_task, o}),
		.element = json_new(&(struct json_options){0}),
		.timer = loop_timer(loop, on_timer, o)};
	if (requester_new(loop, config, &(struct request_handler){on_body, NULL, on_done, o},
		    &o->requester) < 0)
		return own_tasks_free(o);
	load(o);
	tell(o);
	return o;
}

struct own_tasks *own_tasks_free(struct own_tasks *o)
{
	if (!o)
		return NULL;
	requester_free(o->requester);
	sd_event_source_disable_unref(o->timer);
	json_free(o->document);
	json_free(o->element);
	state_file_free(o->file);
	free(o->list);
	free(o->url);
	free(o->error);
	free(o);
	return NULL;
}
