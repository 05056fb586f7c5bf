/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* vipctl: one table of commands (vipctl.c), one function each. */
#include <stdbool.h>
#include <string.h>

#define DEFAULT_SOCKET "/run/vipd/vipd.sock"

/* What stands before or among a command's own arguments, for all of them. */
struct options {
	const char *socket; /* --socket=PATH */
	bool json;          /* --json */
};

/* The value of --NAME=VALUE, and `bare` for --NAME alone; NULL for another word. */
static inline const char *option_value(const char *word, const char *name, const char *bare)
{
	size_t n = strlen(name);

	if (strncmp(word, name, n) != 0)
		return NULL;
	return word[n] == '=' ? word + n + 1 : word[n] ? NULL : bare;
}

/* One that a command has beside those: "--last=N" or "--once", and what it does. */
struct own_option {
	const char *form, *help;
	char letter; /* "-f FILE" means the same; 0: it has no short form */
};
#define OWN_OPTIONS_MAX 15

/* The help, the man page and the completion are of this table, or checked against it. */
struct command {
	const char *name, *arguments, *summary;
	const char *help;       /* lines for --help after the summary; NULL: none */
	int min_args, max_args; /* words without dashes */
	/* Exit status: 0 all well, 1 not (told), 2 usage. argv holds the arguments only, those that
	 * begin with a dash among them: run() parses them. */
	int (*run)(const struct options *o, int argc, char **argv);
	struct own_option own[OWN_OPTIONS_MAX]; /* ended by one without a form */
	unsigned int backend_options_at; /* where option_table comes among them; 0: nowhere */
};

/* vipctl_join.c: setting up a host */
int run_init(const struct options *o, int argc, char **argv);
int run_join(const struct options *o, int argc, char **argv);
int run_token(const struct options *o, int argc, char **argv);
/* vipctl_daemon.c: they ask the daemon */
int run_status(const struct options *o, int argc, char **argv);
int run_namespaces(const struct options *o, int argc, char **argv);
int run_vips(const struct options *o, int argc, char **argv);
int run_vip(const struct options *o, int argc, char **argv);
int run_backends(const struct options *o, int argc, char **argv);
int run_diff(const struct options *o, int argc, char **argv);
int run_flush(const struct options *o, int argc, char **argv);
int run_resume(const struct options *o, int argc, char **argv);
/* vipctl_overlay.c: the cluster */
int run_members(const struct options *o, int argc, char **argv);
int run_links(const struct options *o, int argc, char **argv);
int run_graph(const struct options *o, int argc, char **argv);
int run_keygen(const struct options *o, int argc, char **argv);
/* vipctl_goodbye.c */
int run_goodbye(const struct options *o, int argc, char **argv);
/* Who runs the command: "root@web1". Caller frees. */
char *operator_name(void);
/* vipctl_primary.c */
int run_primary(const struct options *o, int argc, char **argv);
/* vipctl_forget.c */
int run_forget(const struct options *o, int argc, char **argv);
/* vipctl_offer.c: this node's own services */
int run_offer(const struct options *o, int argc, char **argv);
int run_withdraw(const struct options *o, int argc, char **argv);
/* vipctl_tasks.c */
int run_tasks(const struct options *o, int argc, char **argv);
/* vipctl_watch.c */
int run_watch(const struct options *o, int argc, char **argv);
/* Prints a line about an event of the daemon; `dated`: with the date. */
struct json_object;
void show_event(struct json_object *event, bool dated);
/* vipctl_events.c */
int run_events(const struct options *o, int argc, char **argv);
/* vipctl_top.c */
int run_top(const struct options *o, int argc, char **argv);
int run_dashboard(const struct options *o, int argc, char **argv);
/* vipctl_drain.c */
int run_drain(const struct options *o, int argc, char **argv);
int run_undrain(const struct options *o, int argc, char **argv);
/* Seconds of "90s", "30m", "2h" or "1d". False if it is none. */
bool parse_time(const char *text, unsigned long *ret);
/* vipctl_wait.c */
int run_wait(const struct options *o, int argc, char **argv);
/* rollout/command.c */
int run_rollout(const struct options *o, int argc, char **argv);
/* vipctl_doctor.c */
int run_doctor(const struct options *o, int argc, char **argv);
/* vipctl_why.c */
int run_why(const struct options *o, int argc, char **argv);
/* vipctl_table.c: offline */
int run_table(const struct options *o, int argc, char **argv);
/* vipctl_renew.c */
int run_renew(const struct options *o, const char *host);
/* vipctl_expose.c */
int run_expose(const struct options *o, int argc, char **argv);
int run_unexpose(const struct options *o, int argc, char **argv);
/* `pool create --labels`; argv has the options. -1: they are others. */
int run_labels(const struct options *o, int argc, char **argv);
/* vipctl_pool.c */
/* Waits until the nodes that should run this version do, and tells what is missing. Returns the exit status. */
int confirm_pool(const struct options *o, struct json_object *written);
int run_pool(const struct options *o, int argc, char **argv);
