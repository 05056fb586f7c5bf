/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Runs another program beside the event loop. Its input, output and time are bounded. The loop waits only for the fork.
 */
#include <systemd/sd-event.h>

#include "agent/base/util.h"

struct process;

struct process_result {
	int status;         /* exit status; -1: killed, or its output was too long */
	const char *output; /* stdout */
	size_t n_output;    /* the bytes of stdout, which may have NULs */
	const char *errors; /* for people: stderr, "timed out", or that the output was too long */
	bool timed_out;     /* the program has reached its time limit, and was killed */
	bool starved;       /* it has failed, and a shell has said that it cannot fork */
};

struct process_options {
	const char *const *argv;
	const char *input;              /* copied; NULL: none */
	const char *const *environment; /* NULL: vipd's */
	nsec_t time_limit;              /* then it is killed, with all that it has started */
	bool unprivileged;              /* it gets no capabilities, or else is not started */
	bool ends_children;             /* what it has started is killed when it ends */
	int channel;                    /* a descriptor that the program gets as number 3; 0: none */
	/* Standard output and errors go to one pipe, and the result's `output` has only the first and last 4 KiB. The result
	 * comes when the program's children have closed the pipe, too. */
	bool abridges;
};

/* Calls `done` exactly once, later, from the loop, unless freed before. 0 or a negative errno. Notes a shortage
 * (shortage.h). */
int process_new(sd_event *loop, const struct process_options *options,
	void (*done)(void *userdata, const struct process_result *result), void *userdata,
	struct process **ret);
/* Kills it if it still runs, and waits for its end. Takes NULL; returns NULL. */
struct process *process_free(struct process *p);
