/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Notices that another node's vipd wants an address that this host has.
 *
 * That vipd is beyond a split of the network, so only its questions by ARP or neighbour solicitation arrive here. Their
 * sender says little: IPv6 uses a link-local address, and a vipd that has started in the split knows no other node. So
 * their rhythm counts. A vipd repeats its question every ASKERS_GAP for as long as it gets an answer. A visitor or a
 * router remembers the answer, and without one it asks only once a second.
 *
 * Any other program that asks in that rhythm is taken for a vipd. A vipd is missed while more than ASKERS_MAX machines
 * ask within a moment.
 */
#include <systemd/sd-event.h>

#include "agent/base/util.h"
#include "ipvs/model.h"

/* The time from a question of vipd that was answered to its next one. All nodes must agree on it. */
#define ASKERS_GAP (250 * NSEC_PER_MSEC)
#define ASKERS_MAX 64

struct askers;

/* Listens on the interface with the index `link`, and calls `seen` once. Returns NULL if the kernel refuses the
 * socket. */
struct askers *askers_new(sd_event *loop, int link, const struct ip_addr *address,
	void (*seen)(void *userdata), void *userdata);
bool askers_include_vipd(const struct askers *a);
struct askers *askers_free(struct askers *a); /* takes NULL; returns NULL */
