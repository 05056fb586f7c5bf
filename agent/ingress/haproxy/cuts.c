/* SPDX-License-Identifier: GPL-2.0-or-later */
/* After a reload, an old HAProxy process refuses "shutdown sessions server", because its backends are stopped. So this
 * module lists the sessions, and ends them one by one. */
#include "agent/ingress/haproxy/cuts.h"

#include <errno.h>
#include <stdio.h>

#include "agent/base/util.h"
#include "agent/ingress/haproxy/runtime.h"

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

static bool end_sessions(const char *master, long pid, const char *plan)
{
	AUTO_FREE char *sessions = ask_process(master, pid, "show sess"), *commands = NULL;
	bool listed = sessions && strstr(sessions, " proto=");
	char *rest = sessions, *line;
	size_t n;
	FILE *out = open_memstream(&commands, &n);

	while ((line = strsep(&rest, "\n")))
		if (is_planned(plan, line))
			fprintf(out, "@!%ld shutdown session %.*s\n", pid, (int)strcspn(line, ":"),
				line);
	fclose(out);
	return runtime_tell(master, commands) == 0 && listed;
}

/* Ends the sessions that one old HAProxy process has with servers that clients must leave. A server's name can stand
 * for another address in each process, so the process is asked for its own list. Returns false if the caller should try
 * again. */
static bool cut_in_process(
	const char *master, long pid, const struct slots *wanted, const struct slot_group *dead)
{
	AUTO_FREE char *state = ask_process(master, pid, "show servers state");
	bool hangs = !state && errno == EAGAIN;
	struct slots *have = state ? slots_parse(state, "") : NULL;
	AUTO_FREE char *plan = have ? slots_plan_cuts(have, wanted, dead) : NULL;

	slots_free(have);
	if (!plan)
		return hangs;
	return !*plan || end_sessions(master, pid, plan);
}

bool cuts_in_old_processes(
	const char *master, const struct slots *wanted, const struct slot_group *dead)
{
	AUTO_FREE char *processes = runtime_ask(master, "show proc");
	bool done = processes ? *processes != '\0' : errno == EAGAIN;
	char *rest = processes ? strstr(processes, "# old workers") : NULL, *line;

	while ((line = strsep(&rest, "\n")))
		if (strstr(line, " worker "))
			done &= cut_in_process(master, strtol(line, NULL, 10), wanted, dead);
	return done;
}
