/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Runs the check of a database once, as vipd does, and prints its answer and its text:
 *
 *	run-check CHECK PORT primary|reads here|elsewhere ADDRESS...
 */
#include <signal.h>
#include <stdio.h>

#include "agent/sources/services/attempt.h"
#include "agent/sources/services/database.h"

static void on_done(void *userdata, struct attempt_result *r)
{
	static const char *const words[] = {[ANSWER_BROKEN] = "broken",
		[ANSWER_PASSES] = "passes",
		[ANSWER_STANDBY] = "standby",
		[ANSWER_DETACHED] = "detached",
		[ANSWER_UNSURE] = "unsure",
		[ANSWER_UNASKED] = "unasked"};

	printf("%s: %s%s%s\n", words[r->answer], r->is_full ? "[full] " : "",
		r->is_deposed ? "[deposed] " : "", str_or(r->problem, ""));
	sd_event_exit(userdata, 0);
}

int main(int argc, char **argv)
{
	AUTO_FREE char *check = argc > 5 && argc < 8 ? database_check(argv[1]) : NULL;
	CLEANUP(sd_event_unrefp) sd_event *loop = NULL;
	struct attempt_target t = {0};
	sigset_t child;

	if (!check || sd_event_new(&loop) < 0)
		return 2;
	sigemptyset(&child);
	sigaddset(&child, SIGCHLD);
	sigprocmask(SIG_BLOCK, &child, NULL);
	t.port = (uint16_t)strtoul(argv[2], NULL, 10);
	t.primary = strcmp(argv[3], "primary") == 0;
	t.elsewhere = strcmp(argv[4], "elsewhere") == 0;
	for (int i = 5; i < argc; i++)
		if (ip_addr_parse(argv[i], &t.addresses[t.n_addresses++]) < 0)
			return 2;
	(void)attempt_start(loop, check, &t, on_done, loop);
	return sd_event_loop(loop) < 0;
}
