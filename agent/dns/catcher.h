/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Answers the look-ups that the kernel has caught on their way to other name servers (ipvs/look_ups.h). systemd keeps
 * the queue's socket, so they wait there during a restart. A client repeats one that a vipd has read and not answered.
 */
#include <systemd/sd-event.h>

#include "agent/config.h"
#include "agent/dns/dns_message.h"
#include "ipvs/look_up_queue.h"
#include "ipvs/look_ups.h"

/* Sets `ret` to the zones whose look-ups this node is to catch. Returns NULL, or in a few words why there are none. */
const char *catcher_choose(const struct config *config, struct look_ups *ret);

/* Writes the answer, and returns what dns_answer() does. It may return DNS_LATER only if `may_defer` is set. */
typedef size_t (*catcher_fn)(void *userdata, const struct caught_query *query, bool may_defer,
	uint8_t answer[static DNS_ANSWER_MAX]);

struct catcher;

/* `n_unsent` counts the answers that the kernel does not take. Returns 0 or a negative errno. */
int catcher_new(sd_event *loop, catcher_fn answer, void *userdata, uint64_t *n_unsent,
	struct catcher **ret);
struct catcher *catcher_free(struct catcher *c); /* takes NULL; returns NULL */
/* Tries the queries again that were put off. `c` may be NULL. */
void catcher_retry(struct catcher *c);
