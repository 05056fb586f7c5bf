/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What database.sh gets to know: where the server is, and the lines of the check's file. All of it goes by the environment,
 * which only root can read and the shell never interprets. The head of the script lists the variables.
 */
#include "agent/base/process.h"
#include "agent/sources/services/attempt.h"

struct database_input {
	size_t n;
	char **environment; /* The variables as "NAME=value", followed by NULL. */
	/* A checksum of the variables. A server can be behind several VIPs, and it leaves out the variables in which
	 * these differ. */
	uint64_t digest;
	/* The port of this host that the check would ask, if the server has no socket there. A NAT rule may still lead
	 * to a container. It is all zero in other cases. */
	struct service_key without_socket;
};

/* Makes the input for a check that database_of() knows, and reads the check's file anew. Returns NULL, or a message
 * that says what is wrong with the file and how to fix it. The caller frees the message, which quotes nothing from the
 * file. *ret needs database_input_done() in both cases. With an empty `session`, the script runs the check once.
 * Otherwise it starts a client that stays logged in; pass `client` of a struct evidence_question for that. */
char *database_input_make(struct database_input *ret, const char *check,
	const struct attempt_target *target, const char *session);
void database_input_done(struct database_input *in);
/* Returns the value of a variable, or "" if it is not set. */
const char *database_input_get(const struct database_input *in, const char *name);
/* Returns the options that run database.sh with this input. */
struct process_options database_input_process(const struct database_input *in, nsec_t time_limit);

/* Reads the login file of an HTTP check, which has the same syntax as a database's. Sets *ret_header to the
 * Authorization line, with its CR LF. Returns NULL, or what is wrong with the file. Caller frees both. */
char *database_input_http_login(const char *path, char **ret_header);
