/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/acme/order.h"

#include <json-c/json.h>

#include "agent/base/items.h"
#include "agent/ingress/acme/certificate.h"

/* Debian's, which has python3-acme; another one may come first in PATH. */
#define PYTHON "/usr/bin/python3"
/* order.py gives up by itself a minute earlier. */
#define ORDER_MAX (300 * NSEC_PER_SEC)
/* Bytes of an error, which travels in documents of this node. */
#define ERROR_MAX 500

extern const char order_script[];

/* Secrets are in files, or in the output, which only vipd reads. */
int order_start(sd_event *loop, const struct config *config, const char *account, const char *host,
	void (*done)(void *userdata, const struct process_result *result), void *userdata,
	struct process **ret)
{
	const char *contact = strcmp(config->acme_contact, "-") == 0 ? "" : config->acme_contact;
	const char *const argv[] = {PYTHON, "-I", "-W", "ignore", "-", config->acme_directory, host,
		account, contact, config->acme_eab_file, NULL};
	const struct process_options options = {
		.argv = argv, .input = order_script, .time_limit = ORDER_MAX};

	return process_new(loop, &options, done, userdata, ret);
}

/* The authority chooses these words. Caller frees. */
static char *one_line(const char *text)
{
	char *line = xstrndup(text, ERROR_MAX);

	for (char *c = line; *c; c++)
		if (*c < ' ' || *c > '~')
			*c = ' ';
	return line;
}

/* Python's last line says why it has ended. Caller frees. */
static char *last_line(const char *errors)
{
	size_t end = strlen(errors), begin;
	AUTO_FREE char *line = NULL;

	while (end && errors[end - 1] == '\n')
		end--;
	for (begin = end; begin && errors[begin - 1] != '\n';)
		begin--;
	line = xstrndup(errors + begin, end - begin);
	return one_line(*line ? line : "the ACME client has failed");
}

struct order_result order_read(const struct process_result *process)
{
	json_object *o = process->status == 0 ? json_tokener_parse(process->output) : NULL;
	struct order_result result = {
		.wait = json_object_get_int64(json_object_object_get(o, "wait")),
		.scope = xstrdup(get_text(o, "scope", ""))};

	if (*get_text(o, "key", ""))
		result.text = certificate_join(get_text(o, "key", ""), get_text(o, "chain", ""));
	else if (*get_text(o, "error", ""))
		result.error = one_line(get_text(o, "error", ""));
	else
		result.error = last_line(process->errors);
	json_object_put(o);
	return result;
}

void order_result_done(struct order_result *result)
{
	free(result->text);
	free(result->error);
	free(result->scope);
	*result = (struct order_result){0};
}
