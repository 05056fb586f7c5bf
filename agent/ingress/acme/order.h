/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* One order of a certificate: runs the ACME client (order.py) beside the event loop, and reads what it says. */
#include "agent/base/process.h"
#include "agent/config.h"

/* The system's Python has the package python3-acme. Another Python may come first in PATH. */
#define ORDER_PYTHON "/usr/bin/python3"

/* Starts the ACME client for `host`, and calls `done` when it has ended. `account` is the file with the account's key.
 * Returns 0 or a negative errno. */
int order_start(sd_event *loop, const struct config *config, const char *account, const char *host,
	void (*done)(void *userdata, const struct process_result *result), void *userdata,
	struct process **ret);

struct order_result {
	/* The private key and the chain of certificates in one text; NULL if the order has failed. */
	char *text;
	char *error; /* Why the order has failed, in one line. */
	/* How many seconds the authority wants no further order (its Retry-After); 0 if it did not say. */
	int64_t wait;
	char *scope; /* The host names to which `wait` applies, in the format of retry_after.h. */
};
struct order_result order_read(const struct process_result *process);
void order_result_done(struct order_result *result);
