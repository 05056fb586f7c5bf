/* SPDX-License-Identifier: GPL-2.0-or-later */
/* The program: command line and exit status. The daemon itself is daemon.c. */
#include <curl/curl.h>
#include <errno.h>
#include <net/if.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>

#include "agent/base/disarm.h"
#include "agent/base/log.h"
#include "agent/base/version.h"
#include "agent/daemon.h"
#include "agent/dns/catcher.h"
#include "agent/kernel/forwarding.h"
#include "agent/sources/services/files.h"

enum mode { MODE_RUN, MODE_CHECK, MODE_EARLY, MODE_FLUSH };

struct command_line {
	int argc;
	char **argv;
	const char *path; /* of the configuration file */
	bool path_given;
	enum mode mode;
};

static void usage(FILE *out)
{
	fprintf(out,
		"Usage: vipd [OPTION]...\n"
		"A load balancer on every host: gives the services of a cluster names and virtual\n"
		"addresses (VIPs), and programs this host's kernel (IPVS) for them.\n"
		"vipctl init and vipctl join set it up.\n\n"
		"  -c, --config=FILE                  configuration file [" CONFIG_DEFAULT_PATH
		"]\n"
		"      --check-config                 check the configuration and the service "
		"files, "
		"print all settings, and exit\n"
		"      --early                        for the boot: make known VIPs unreachable "
		"until vipd runs, and exit\n"
		"      --example-config               print an example configuration and exit\n"
		"      --flush                        remove everything that vipd made from the "
		"kernel, and exit\n"
		"  -h, --help                         show this help and exit\n"
		"  -V, --version                      show the version and exit\n\n"
		"Every setting of the file is an option, too. The option wins over the file:\n");
	config_help(out);
}

/* The value of the option at *i, which may stand in the next word; NULL (told) if missing. */
static const char *option_value(const struct command_line *cl, int *i, const char *equals)
{
	if (equals)
		return equals + 1;
	if (*i + 1 < cl->argc)
		return cl->argv[++*i];
	fprintf(stderr, "vipd: %s needs a value\n", cl->argv[*i]);
	return NULL;
}

/* Takes the option at *i as a key of the configuration. `config` may be NULL: then it is only
 * checked to be one. */
static int key_option(const struct command_line *cl, int *i, struct config *config, FILE *errors)
{
	const char *arg = cl->argv[*i];
	const char *equals = strchr(arg, '='), *value;
	AUTO_FREE char *key = NULL;

	if (strncmp(arg, "--", 2) != 0) {
		fprintf(errors, "%s: unknown argument\n", arg);
		return -EINVAL;
	}
	key = equals ? xstrndup(arg + 2, (size_t)(equals - arg - 2)) : xstrdup(arg + 2);
	if (!config_has(key)) {
		fprintf(errors, "--%s: no such option\n", key);
		return -EINVAL;
	}
	value = option_value(cl, i, equals);
	if (!value)
		return -EINVAL;
	return config ? config_set(config, key, value, errors) : 0;
}

/* True if the word at *i is an option of the program itself; *ret_exit is then >= 0 if it ends
 * here with this status. */
static bool program_option(struct command_line *cl, int *i, int *ret_exit)
{
	const char *arg = cl->argv[*i];

	*ret_exit = -1;
	if (strcmp(arg, "-h") == 0 || strcmp(arg, "--help") == 0) {
		usage(stdout);
		*ret_exit = 0;
	} else if (strcmp(arg, "-V") == 0 || strcmp(arg, "--version") == 0) {
		printf("vipd %s\n", version_text);
		*ret_exit = 0;
	} else if (strcmp(arg, "--example-config") == 0) {
		config_example(stdout);
		*ret_exit = 0;
	} else if (strcmp(arg, "--check-config") == 0) {
		cl->mode = MODE_CHECK;
	} else if (strcmp(arg, "--early") == 0) {
		cl->mode = MODE_EARLY;
	} else if (strcmp(arg, "--flush") == 0) {
		cl->mode = MODE_FLUSH;
	} else if (strcmp(arg, "-c") == 0 || strcmp(arg, "--config") == 0 ||
		   strncmp(arg, "--config=", 9) == 0) {
		cl->path = option_value(cl, i, strchr(arg, '='));
		cl->path_given = true;
		if (!cl->path)
			*ret_exit = 2;
	} else {
		return false;
	}
	return true;
}

/* -1 to go on, else the exit status. */
static int parse_program_options(struct command_line *cl)
{
	int status;

	for (int i = 1; i < cl->argc; i++) {
		if (program_option(cl, &i, &status)) {
			if (status >= 0)
				return status;
		} else if (key_option(cl, &i, NULL, stderr) < 0) {
			fprintf(stderr, "Try 'vipd --help'.\n");
			return 2;
		}
	}
	return -1;
}

/* File, then command line. Fits daemon_options.load_config. */
static struct config *load(void *userdata, FILE *errors)
{
	struct command_line *cl = userdata;
	struct config *c = config_new();
	bool there = cl->path_given || access(cl->path, F_OK) == 0;
	int r = 0, ignored;

	if (there)
		r = config_read_file(c, cl->path, errors);
	for (int i = 1; i < cl->argc; i++)
		if (!program_option(cl, &i, &ignored) && key_option(cl, &i, c, errors) < 0)
			r = -EINVAL;
	if (r == 0 && cl->mode != MODE_FLUSH)
		r = config_check(c, errors);
	/* A node that knows neither masters nor other nodes has nothing to do. */
	if (r == 0 && cl->mode != MODE_FLUSH && !there && c->source_kind == SOURCE_NONE &&
		!c->contacts.n) {
		fprintf(errors,
			"%s does not exist; vipctl init or vipctl join writes it, and vipd "
			"--example-config prints one to start from\n",
			cl->path);
		r = -EINVAL;
	}
	return r < 0 ? config_free(c) : c;
}

/* 1 if a service file has a mistake. vipd starts all the same, which it does not with status 2. */
static int check_service_files(const struct config *config)
{
	struct offered_list list = {0};
	struct mistakes mistakes = {0};
	int status;

	service_files_read(config, &(struct offered_file){0}, &list, &mistakes);
	for (size_t i = 0; i < mistakes.n; i++)
		fprintf(stderr, "%s\n", mistakes.list[i].text);
	for (size_t i = 0; i < mistakes.n_remarks; i++)
		fprintf(stderr, "%s\n", mistakes.remarks[i]);
	status = mistakes.n > 0;
	mistakes_done(&mistakes);
	offered_done(&list);
	return status;
}

/* Only the machine's own user namespace maps all user IDs. */
static bool is_in_user_namespace(void)
{
	AUTO_FREE char *map = file_content("/proc/self/uid_map");

	return map && !strstr(map, " 4294967295");
}

static int run(struct command_line *cl, struct config *config)
{
	const struct daemon_options options = {config, load, cl};
	bool needs_ipvs = !config->observe;
	int r;

	/* The unit sets the same mask. The documents of pools hold hashes of passwords. */
	umask(0077);
	if (curl_global_init(CURL_GLOBAL_DEFAULT) != 0)
		return 1;
	r = daemon_run(&options);
	curl_global_cleanup();
	if (r < 0 && needs_ipvs && is_in_user_namespace()) {
		log_error("this is an unprivileged container, in which the kernel refuses IPVS; "
			  "use a privileged one, or set kernel = none to only offer services");
		return 2; /* systemd does not try again */
	}
	return r < 0 ? 1 : r;
}

/* How long the containers' namespaces may take altogether. */
#define FLUSH_PATIENCE (30 * NSEC_PER_SEC)

static int flush_namespaces(sd_event *loop, const struct config *config, struct tickler *tickler)
{
	const struct namespaces_options options = {
		.directory = config->cni_dir, .device = config->device, .tickler = tickler};
	const struct timespec pause = {.tv_nsec = 5 * NSEC_PER_MSEC};
	struct namespaces *n = NULL;
	nsec_t begun = now_ns();
	int r = *config->cni_dir ? namespaces_new(loop, &options, &n) : 0;

	if (n)
		namespaces_flush(n);
	while (n && !namespaces_flushed(n) && now_ns() - begun < FLUSH_PATIENCE)
		nanosleep(&pause, NULL);
	if (n && !namespaces_flushed(n))
		r = -ETIMEDOUT;
	namespaces_free(n);
	return r;
}

/* Without a daemon: reads what is there and removes what is vipd's. */
static int flush(const struct config *config)
{
	struct kernel_options options = {.device = config->device};
	struct reconcile_handler handler = {0};
	struct reconcile *reconcile = NULL;
	const char *what = "kernel";
	sd_event *loop = NULL;
	sigset_t set;
	int r = sd_event_default(&loop);

	sigemptyset(&set);
	sigaddset(&set, SIGCHLD); /* or sd-event cannot wait for processes */
	sigprocmask(SIG_BLOCK, &set, NULL);

	if (r >= 0)
		r = reconcile_new(loop, &options, 0, NULL, &handler, &reconcile, &what);
	if (r >= 0)
		r = reconcile_start_cutting(reconcile, loop);
	if (r >= 0)
		r = flush_kernel(reconcile, NULL);
	if (r >= 0)
		r = fallbacks_flush();
	if (r >= 0)
		r = former_flush(&(struct former){0}, config->state_dir);
	if (r >= 0) {
		what = config->cni_dir;
		r = flush_namespaces(loop, config, reconcile_tickler(reconcile));
	}
	if (r < 0)
		log_error("flush: %s: %s", what, strerror(-r));
	reconcile_free(reconcile);
	sd_event_unref(loop);
	return r < 0;
}

static int bar_vips(const struct config *config)
{
	int r = config->observe ? 0 : former_bar_all(config->state_dir);
	struct look_ups look_ups;

	/* An upgrade runs this again. vipd's link shows that, and the running vipd may not read the queue. */
	if (!if_nametoindex(config->device) && !catcher_choose(config, &look_ups))
		ruleset_hold_look_ups(&look_ups);
	if (r < 0)
		log_error("cannot make the known VIPs unreachable: %s; until vipd runs, their "
			  "packets go to the default gateway",
			strerror(-r));
	return r < 0;
}

int main(int argc, char **argv)
{
	struct command_line cl = {.argc = argc, .argv = argv, .path = CONFIG_DEFAULT_PATH};
	struct config *config;
	static struct disarmer of_stderr, of_stdout;
	int status;

	stderr = disarm_stream(stderr, &of_stderr);
	status = parse_program_options(&cl);
	if (status >= 0)
		return status;
	config = load(&cl, stderr);
	if (!config)
		return 2;
	log_set_level(config->log_level);
	switch (cl.mode) {
	case MODE_CHECK:
		if (isatty(STDOUT_FILENO)) /* programs need the exact values */
			stdout = disarm_stream(stdout, &of_stdout);
		config_print(config, stdout);
		status = check_service_files(config);
		break;
	case MODE_EARLY:
		status = bar_vips(config);
		break;
	case MODE_FLUSH:
		status = flush(config);
		break;
	case MODE_RUN:
		status = run(&cl, config);
		break;
	}
	config_free(config);
	return status;
}
