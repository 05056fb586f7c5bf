/* SPDX-License-Identifier: GPL-2.0-or-later */
/* After a reload, an old HAProxy process refuses "shutdown sessions server", because its backends are stopped. So this
 * module lists the sessions, and ends them one by one. */
#include "agent/ingress/haproxy/cuts.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/util.h"
#include "agent/ingress/haproxy/reloads.h"
#include "agent/ingress/haproxy/runtime.h"

#define MASTER_PID 0 /* This stands for the master process itself. */

struct hung_process {
	long pid;
	int fd; /* The socket with the open question, or a negative errno. */
};

static int ping(const char *master, long pid)
{
	AUTO_FREE char *line = xasprintf("@!%ld " RUNTIME_PING, pid);

	return runtime_begin(master, pid == MASTER_PID ? "show proc" : line);
}

static void add_hung(struct cuts_hung *hung, const char *master, long pid)
{
	*ARRAY_ADD(hung->list, hung->n) = (struct hung_process){pid, ping(master, pid)};
}

static bool is_hung(const struct cuts_hung *hung, long pid)
{
	for (size_t i = 0; i < hung->n; i++)
		if (hung->list[i].pid == pid)
			return true;
	return false;
}

/* EAGAIN means that the master's queue of connections is full, so the question is still to be asked. */
static bool still_hangs(struct hung_process *p, const char *master)
{
	if (p->fd == -EAGAIN)
		p->fd = ping(master, p->pid);
	if (p->fd < 0)
		return p->fd == -EAGAIN;
	return poll(&(struct pollfd){p->fd, POLLIN}, 1, 0) <= 0;
}

bool cuts_hung_have_woken(struct cuts_hung *hung, const char *master)
{
	size_t n_before = hung->n;

	hung->n = 0;
	for (size_t i = 0; i < n_before; i++)
		if (still_hangs(&hung->list[i], master))
			hung->list[hung->n++] = hung->list[i];
		else if (hung->list[i].fd >= 0)
			close(hung->list[i].fd);
	return hung->n < n_before;
}

void cuts_hung_done(struct cuts_hung *hung)
{
	for (size_t i = 0; i < hung->n; i++)
		if (hung->list[i].fd >= 0)
			close(hung->list[i].fd);
	free(hung->list);
	*hung = (struct cuts_hung){0};
}

static char *ask_process(const char *master, long pid, const char *question)
{
	AUTO_FREE char *line = xasprintf("@!%ld %s", pid, question);

	return runtime_ask(master, line);
}

/* Returns whether a command in `plan` names the session's server as BACKEND/SERVER. `session` is a line of HAProxy's
 * "show sess": "0x55d7586bd620: proto=tcpv4 ... be=lb.db srv=service1-1 ...". */
static bool is_planned(const char *plan, const char *session)
{
	const char *backend = strstr(session, " be="), *server = strstr(session, " srv=");
	AUTO_FREE char *name = NULL;

	if (!backend || !server)
		return false;
	backend += strlen(" be=");
	server += strlen(" srv=");
	name = xasprintf(" %.*s/%.*s\n", (int)strcspn(backend, " "), backend,
		(int)strcspn(server, " "), server);
	return strstr(plan, name) != NULL;
}

/* The list of sessions also has vipd's own question. */
static bool is_of_client(const char *session)
{
	return strstr(session, " fe=") && !strstr(session, " fe=GLOBAL ");
}

/* Returns the commands that end the sessions in `plan`, or with NULL those of all clients. It destroys `sessions`, the answer to
 * "show sess", which may be NULL. Caller frees. */
static char *plan_shutdowns(long pid, char *sessions, const char *plan, size_t *ret_n)
{
	char *commands, *line;
	size_t n_bytes;
	FILE *out = xopen_memstream(&commands, &n_bytes);

	*ret_n = 0;
	while ((line = strsep(&sessions, "\n")))
		if (plan ? is_planned(plan, line) : is_of_client(line)) {
			fprintf(out, "@!%ld shutdown session %.*s\n", pid, (int)strcspn(line, ":"),
				line);
			++*ret_n;
		}
	fclose(out);
	return commands;
}

static bool end_sessions(const char *master, long pid, const char *plan)
{
	AUTO_FREE char *sessions = ask_process(master, pid, "show sess");
	bool listed = sessions && strstr(sessions, " proto=");
	size_t n;
	AUTO_FREE char *commands = plan_shutdowns(pid, sessions, plan, &n);

	return runtime_tell(master, commands) == 0 && listed;
}

/* Ends the sessions that one old HAProxy process has with servers that clients must leave. A server's name can stand
 * for another address in each process, so the process is asked for its own list. Returns false if the caller should try
 * again. */
static bool cut_in_process(const char *master, long pid, const struct slots *wanted,
	const struct slot_group *dead, struct cuts_hung *hung)
{
	AUTO_FREE char *state = ask_process(master, pid, "show servers state");
	bool hangs = !state && errno == EAGAIN;
	struct slots *have = state ? slots_parse(state, "") : NULL;
	AUTO_FREE char *plan = have ? slots_plan_cuts(have, wanted, dead) : NULL;

	slots_free(have);
	if (hangs)
		add_hung(hung, master, pid);
	if (!plan)
		return hangs;
	return !*plan || end_sessions(master, pid, plan);
}

bool cuts_in_old_processes(const char *master, const struct slots *wanted,
	const struct slot_group *dead, struct cuts_hung *hung)
{
	AUTO_FREE char *processes = NULL;
	char *rest, *line;
	bool done;

	if (is_hung(hung, MASTER_PID))
		return true;
	processes = runtime_ask(master, "show proc");
	if (!processes && errno == EAGAIN) {
		add_hung(hung, master, MASTER_PID);
		return true;
	}
	done = processes && *processes;
	rest = processes ? strstr(processes, "# old workers") : NULL;
	while ((line = strsep(&rest, "\n"))) {
		long pid = strtol(line, NULL, 10);

		if (strstr(line, " worker ") && !is_hung(hung, pid))
			done &= cut_in_process(master, pid, wanted, dead, hung);
	}
	return done;
}

/* Returns the commands that end an old process, and their number. A reload waits for this, so the process gets little time. */
static char *plan_end(const char *master, long pid, struct cuts_hung *hung, size_t *ret_n)
{
	AUTO_FREE char *question = xasprintf("@!%ld show sess", pid), *sessions = NULL;

	if (!is_hung(hung, pid)) {
		sessions = runtime_ask_briefly(master, question);
		if (!sessions && errno == EAGAIN)
			add_hung(hung, master, pid);
	}
	return plan_shutdowns(pid, sessions, NULL, ret_n);
}

void cuts_make_room(const char *master, struct cuts_hung *hung)
{
	AUTO_FREE char *processes = runtime_ask_briefly(master, "show proc"), *chosen = NULL;
	size_t n_aged, fewest = SIZE_MAX;
	AUTO_FREE struct haproxy_process *aged = reloads_find_aged(str_or(processes, ""), &n_aged);
	long pid = 0;

	for (size_t i = 0; i < n_aged && fewest > 1; i++) {
		size_t n;
		AUTO_FREE char *commands = plan_end(master, aged[i].pid, hung, &n);

		if (n == 0 || n >= fewest) /* Without sessions, no command would end it. */
			continue;
		free(chosen);
		chosen = STEAL(commands);
		fewest = n;
		pid = aged[i].pid;
	}
	if (chosen && runtime_tell(master, chosen) == 0)
		log_warning("ingress: HAProxy has %zu old processes and must reload; ended the %zu "
			    "connection%s of process %ld, which had the fewest",
			reloads_count_old(processes), fewest, fewest == 1 ? "" : "s", pid);
}
