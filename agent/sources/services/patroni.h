/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The check `patroni`: one request to Patroni's REST API. Patroni closes each connection, so it has no session. */
#include "agent/sources/services/database_input.h"

struct patroni_call;
/* `problem` is NULL exactly with ANSWER_PASSES, and lasts as long as the call. It must not free the call. */
typedef void patroni_done(
	void *userdata, enum answer answer, const char *problem, struct position position);

/* Calls done() once, from the loop, unless the call is freed first. It has no time limit. */
struct patroni_call *patroni_call_new(
	sd_event *loop, const struct database_input *in, patroni_done *done, void *userdata);
struct patroni_call *patroni_call_free(struct patroni_call *c); /* takes NULL; returns NULL */
