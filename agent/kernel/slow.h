/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Keeps connections from queueing at a slow backend. The module is pure.
 *
 * For IPVS, 256 connections that have ended in the last two minutes weigh as much as an open one. A slow backend has
 * ended fewer than the others, so IPVS lets it have more open ones. This module lowers its weight until the ended
 * connections that it lacks, its *gap*, give it no advantage. It raises no weight, since a backend with many ended
 * connections may only be quick to fail.
 *
 * A healthy backend with more idle connections than the others has the same counters, and needs its advantage. So each
 * case begins with a *probe*: a few seconds with the low weight. A slow backend works off its queue meanwhile. The
 * connections that stay open may be idle, and the backend keeps the advantage that makes up for these.
 */
#include "ipvs/model.h"
#include "ipvs/traffic.h"

struct slow_backend;

/* The backends of one service that have a gap. All zeros is an empty list. */
struct slow_backends {
	size_t n;
	struct slow_backend *list; /* The list is sorted. */
	double usual_open; /* The other backends have this many open connections for each unit of weight. */
};

void slow_backends_done(struct slow_backends *s);
/* Returns whether the service is busy enough for any backend to have a gap. */
bool slow_backends_are_possible(const struct service_traffic *counted);
/* Takes in a new reading of the counters. `svc` is the wanted service. Returns whether a weight is to change. */
bool slow_backends_observe(
	struct slow_backends *s, const struct service *svc, const struct service_traffic *counted);
/* Returns whether some backend has a lowered weight. */
bool slow_backends_are_steered(const struct slow_backends *s);
/* Returns the factor for a destination's weight, from 0 to 1. */
double slow_backends_factor(const struct slow_backends *s, const struct destination *d);
