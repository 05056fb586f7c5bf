/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Asking the daemon: HTTP over its control socket. */
#include <json-c/json.h>
#include <stdbool.h>

/* Sends METHOD PATH to the daemon at `socket`. On success *ret is the parsed answer (caller puts it) and 0 is returned.
 * Otherwise a sentence is written to stderr, and the exit status returned: 2 if vipd does not answer, 1 if it answers with an
 * error. If the answer says that a change is not on the disk, a warning is written to stderr. */
int client_ask(const char *socket, const char *method, const char *path, json_object **ret);
/* The same in silence. Returns 0 or a negative errno: -ECONNREFUSED if no vipd runs, -EREMOTEIO if it answers with an
 * error. */
int client_try(const char *socket, const char *method, const char *path, json_object **ret);
/* As client_try(), with a body. */
int client_try_send(const char *socket, const char *method, const char *path, const char *body,
	json_object **ret);

/* As client_ask() for a GET whose answer is an array, but hands over one element at a time, and then puts it. A long array
 * needs no more memory than a short one. With `quiet` it returns as client_try(). */
int client_each(const char *socket, const char *path, bool quiet,
	void (*each)(void *userdata, json_object *element), void *userdata);

/* The answer to a GET of `route` with `query` escaped behind it; NULL: there is none, and nothing is told. Caller puts it. */
json_object *client_get(const char *socket, const char *route, const char *query);

/* As client_ask(), with a body. */
int client_send(const char *socket, const char *method, const char *path, const char *body,
	json_object **ret);

/* As client_send(), for a change that names the version it replaces: -ESTALE, in silence, if there is another one by now. */
int client_change(const char *socket, const char *method, const char *path, const char *body,
	json_object **ret);

/* From now on, each request gives up after so long. */
void client_limit_wait(long ms);

/* Writes the sentence for a daemon that does not run, and returns the exit status. */
int client_tell_absent(const char *socket);

/* For paths: `text` as the value of an argument. Caller frees. */
char *client_escape(const char *text);

/* Asks for lines that come as things happen, and hands each (without its end) to `line`, which
 * returns false to stop. Returns when the daemon or `line` has ended it: 0, or a negative errno as
 * above, without a word on stderr. */
int client_stream(const char *socket, const char *path, bool (*line)(void *userdata, char *line),
	void *userdata);
