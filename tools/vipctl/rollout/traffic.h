/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What a rollout asks of vipd: who works, and who is to get clients. */
#include "tools/vipctl/rollout/rollout.h"

/* vipd may restart during a rollout, so it gets this long to answer. */
constexpr nsec_t TRAFFIC_PATIENCE = 30 * NSEC_PER_SEC;
/* Fails the rollout because it has not. */
bool traffic_give_up(struct rollout *r);

/* Sets r->docker_socket. Returns 0, or the exit status after it has told why not. */
int traffic_connect(struct rollout *r);
/* Adds what vipd knows to the containers. If it does not answer, `has_offers` stays false. */
void traffic_describe(const struct rollout *r, struct containers *all);

/* Holds the chosen containers out, also those that have not started yet. */
bool traffic_hold(struct rollout *r, container_filter filter);
/* Call this at least every few seconds while containers are held. */
void traffic_renew_holds(struct rollout *r);
/* Lets all held containers have clients. */
bool traffic_release(struct rollout *r);

/* Drains the backends of the chosen containers, except those that are drained already. */
bool traffic_drain(struct rollout *r, container_filter filter);
/* Ends the drains that a rollout has begun. Those of an operator stay. */
bool traffic_undrain(struct rollout *r, container_filter filter);
/* Returns the number of connections that the chosen, drained containers have on all hosts, or -1 if that is not known yet. */
int64_t traffic_count(const struct rollout *r, container_filter filter);

/* Adds an event about a service to vipd's history. */
void traffic_tell(const struct rollout *r, const struct service_plan *s, const char *text);
