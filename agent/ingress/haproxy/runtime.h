/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Talking to a running HAProxy, which answers within milliseconds. */
#include "agent/ingress/haproxy/slots.h"

/* What HAProxy answers at this socket to one line of commands; NULL: it does not answer, and errno says why.
 * Caller frees. */
char *runtime_ask(const char *socket, const char *line);
/* Does the same, but gives up when HAProxy is silent for a second. */
char *runtime_ask_briefly(const char *socket, const char *line);
/* Likewise for a short answer that only people need. It waits for a tenth of a second at most. */
char *runtime_glance(const char *socket, const char *line);
/* Whether HAProxy is known to have ended. One that is only slow still has its socket. Does not wait. */
bool runtime_has_ended(const char *socket);
/* Asks a question, and does not wait. Returns a non-blocking socket for the answer, or a negative errno. */
int runtime_begin(const char *socket, const char *line);
/* Does the same with RUNTIME_PING, which has a short answer. */
#define RUNTIME_PING "show cli level"
int runtime_ping(const char *socket);
/* Sends commands, one a line, that need no answer. 0 or a negative errno. */
int runtime_tell(const char *socket, const char *commands);
/* Returns HAProxy's answer to "show map", or NULL if it does not answer or has not loaded that map. Caller frees. */
char *runtime_read_map(const char *socket, const char *path);
/* The slots of a backend as HAProxy has them, or of all backends (""); NULL as above, or if there is no such backend. */
struct slots *runtime_read_slots(const char *socket, const char *backend);
