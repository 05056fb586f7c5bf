/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Answers the look-ups that the kernel has caught on their way to other name servers (ipvs/look_ups.h). systemd keeps
 * the queue's socket, so they wait there during a restart. A client repeats one that a vipd has read and not answered.
 *
 * An answer to one of the host's programs comes by loopback with the server's address, which some firewalls drop. The rules
 * that disguise it cost every packet some time. So a host gets them only when a test has shown that it needs them, and
 * keeps them until vipd starts again. The test precedes an answer, once a second for each server that programs ask.
 * So for up to a second after such a firewall has come, an answer can be lost, and its client asks again.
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

/* `n_unsent` counts the answers that the kernel does not take. It writes to the eventfd `alarm` when
 * catcher_wants_disguise() becomes true. Returns 0 or a negative errno. */
int catcher_new(sd_event *loop, catcher_fn answer, void *userdata, uint64_t *n_unsent, int alarm,
	struct catcher **ret);
struct catcher *catcher_free(struct catcher *c); /* takes NULL; returns NULL */
/* Tries the queries again that were put off. `c` may be NULL. */
void catcher_retry(struct catcher *c);

/* Any thread may call the next three. The host's queries are put off from the moment at which the catcher wants the
 * disguise until it hears that the rules were written, or could not be. Call catcher_retry() then. */
bool catcher_wants_disguise(const struct catcher *c);
void catcher_set_disguised(struct catcher *c);
/* Returns whether the firewall has lately dropped answers in spite of the disguise, or those to containers. */
bool catcher_is_blocked(const struct catcher *c);
