/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Watches how this node's own TCP backends treat their clients, which is called their conduct (outlier.h). The evidence
 * comes from the node's kernel.
 *
 * The kernel reports each closed socket. A program in a deadlock closes none, so vipd also lists the sockets whose
 * clients have given up (walker.h).
 *
 * For a backend in a container, the observer sees only the connections that end, and only if the table has the
 * container's address.
 *
 * The state file `queues` has the accept queues that stand still, so that a restart of vipd sends no client back to a program
 * that hangs. A line is "BOOT ADDRESS PORT TASK LENGTH SINCE SEEN", with monotonic times in ns.
 *
 * A restart forgets all other failures, so such a backend gets clients until vipd notices them again.
 */
#include "agent/readiness/outlier/clients.h"
#include "agent/readiness/ports/listeners.h"
#include "agent/readiness/ports/ports.h"

struct node;
struct observer;

/* What this node reports to the others about a backend; struct port_word explains the fields. A struct of zeros reports
 * nothing. */
struct observation {
	enum conduct conduct;
	enum queue_time queue;
	bool strangers;
	size_t n_peers;
	/* The clients' addresses whose requests have failed, from outlier_peers(). */
	struct ip_addr peers[CLIENTS_MAX];
};

/* `node` and `listeners` must outlive the result. changed() is called from the loop after some backend's observation has changed. */
struct observer *observer_new(sd_event *loop, const struct node *node,
	const struct listeners *listeners, const char *state_dir, void (*changed)(void *userdata),
	void *userdata);
struct observer *observer_free(struct observer *o); /* takes NULL; returns NULL */

/* Sets the backends to watch. What is known about a backend stays if its task is the same. */
void observer_watch(struct observer *o, const struct own_backend *list, size_t n);
struct observation observer_get(const struct observer *o, const struct own_backend *b);
