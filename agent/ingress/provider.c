/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/provider.h"

#include <ctype.h>
#include <errno.h>
#include <libgen.h>
#include <sys/stat.h>

#include "agent/base/disarm.h"
#include "agent/base/process.h"

/* The operator's address_command is killed after this time. A hosting provider's tool waits until the address has
 * moved, which can take many seconds. */
#define TIME_LIMIT (60 * NSEC_PER_SEC)
/* At most this many bytes of the command's error output are kept, because they go to all nodes in this node's
 * report. */
#define ERROR_MAX 200

struct provider_call {
	struct process *process;
	bool has_ended;
	char *error;
	void (*ended)(void *userdata);
	void *userdata;
};

/* Returns the last line of `text` that is not empty, shortened and disarmed. The caller frees the result. */
static char *last_line(const char *text)
{
	size_t end = strlen(text), start;

	while (end && isspace((unsigned char)text[end - 1]))
		end--;
	for (start = end; start && text[start - 1] != '\n';)
		start--;
	return disarm(xstrndup(text + start, end - start < ERROR_MAX ? end - start : ERROR_MAX));
}

static void on_end(void *userdata, const struct process_result *result)
{
	struct provider_call *c = userdata;
	AUTO_FREE char *words = last_line(result->errors);

	if (result->status > 0)
		c->error = xasprintf("address_command has ended with %d%s%s", result->status,
			*words ? ": " : "", words);
	else if (result->status < 0)
		c->error = xasprintf("address_command was killed%s%s", *words ? ": " : "", words);
	c->has_ended = true;
	c->ended(c->userdata);
}

/* The command runs as root, so only root may be able to write it and its folder. Returns an error message, which the
 * caller frees, or NULL if the command is safe. */
static char *check_command(const char *command)
{
	AUTO_FREE char *copy = xstrdup(command);
	const char *paths[] = {command, dirname(copy)};
	struct stat st;

	for (size_t i = 0; i < ARRAY_SIZE(paths); i++) {
		if (stat(paths[i], &st) < 0)
			return xasprintf("address_command: %s: %s", paths[i], strerror(errno));
		if (!only_root_writes(&st))
			return xasprintf("address_command: only root may write %s", paths[i]);
	}
	return NULL;
}

struct provider_call *provider_call_new(sd_event *loop, const char *command,
	const struct ip_addr *address, void (*ended)(void *userdata), void *userdata)
{
	struct provider_call *c = xcalloc(1, sizeof(*c));
	char text[IP_ADDR_STRLEN];
	const char *argv[] = {command, ip_addr_format(address, text), NULL};
	const struct process_options options = {.argv = argv, .time_limit = TIME_LIMIT};
	int r;

	*c = (struct provider_call){
		.error = check_command(command), .ended = ended, .userdata = userdata};
	r = c->error ? 0 : process_new(loop, &options, on_end, c, &c->process);
	if (r < 0)
		c->error = xasprintf("address_command: %s: %s", command, strerror(-r));
	c->has_ended = c->error != NULL;
	return c;
}

struct provider_call *provider_call_free(struct provider_call *c)
{
	if (!c)
		return NULL;
	process_free(c->process);
	free(c->error);
	free(c);
	return NULL;
}

bool provider_call_has_ended(const struct provider_call *c)
{
	return c->has_ended;
}

const char *provider_call_error(const struct provider_call *c)
{
	return c->error;
}
