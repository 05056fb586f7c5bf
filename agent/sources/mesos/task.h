/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * One task, from its tokens to what matters of it to a VIP. Reads both spellings: that of
 * /state and that of the v1 API.
 */
#include "agent/sources/mesos/json.h"
#include "agent/sources/mesos/ports.h"
#include "agent/sources/mesos/task_pool.h"

/* What polled documents and streams of events both need to read tasks. */
struct task_reader {
	struct mesos_limits limits;
	struct json *document, *element;
	struct task_pool *pool;
	bool keep_waiting; /* tasks that may come to run are read too */
	/* The task at hand. */
	struct arena *arena;
	struct reject_list rejects;
	struct port_set *ports;
	const char *id, *framework_id;
	size_t n_labels;
	bool too_large;
};

/* `split` has the keys and the callback for the document. `limits` and `pool` are as for mesos_parser_new(). */
void task_reader_init(struct task_reader *r, struct json_options split,
	const struct mesos_limits *limits, struct task_pool *pool);
void task_reader_done(struct task_reader *r);

enum {
	TASK_READ_KEEP = 1,  /* has VIP labels, and runs, is being killed, or waits: *ret is set */
	TASK_READ_COUNT = 2, /* runs or is being killed */
	TASK_READ_SKIP = 3,
};

/* Which of the above a task may be, by its text: this selects the tasks that are read at all, so whatever
 * a consumer of tasks wants beside VIP labels must be looked for here. */
int task_look(const char *bytes, size_t n_bytes, bool all);
/* One of the above, or -EBADMSG with the error in r->element. The text is a task, or an array of a task and later
 * statuses of it; `state` is its state if that is not the task's own. r->rejects says what is wrong with the task.
 * Unless it is to be skipped, ret->id and the numbers of its framework and agent are set if it has any. All is valid
 * until the next call. */
int task_read(struct task_reader *r, const char *text, size_t n, const char *state,
	struct mesos_task *ret);
/* The status of a task with the greatest timestamp; NULL: it has none. */
const struct json_value *task_newest_status(const struct json_value *task);
/* True for states from which a task never returns. */
bool task_state_is_final(const char *state);
