/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Whether a server in a container has closed its UDP port. No packet tells that without reaching the server, but /proc shows the
 * addresses and sockets of each process's network namespace.
 *
 * A missing socket alone proves nothing: a virtual machine or NAT may be behind the address. So a port counts as closed only in a
 * container in which it was open, or if that container has ended and no other one has its address.
 */
#include "agent/base/util.h"
#include "ipvs/model.h"

/* All zero at first. */
struct contained {
	size_t n;
	struct container_view *list;
	bool is_whole; /* the last scan has worked */
	nsec_t scanned_at, scan_took;
};

/* One for each port. Set `since`, and leave the rest zero. */
struct contained_port {
	nsec_t since;
	ino_t open_in; /* the container that had it open */
	struct service_key open_at;
	bool closed; /* the last answer */
};

void contained_done(struct contained *c);
/* False if it is open, or if that is not known. Calls with one `now` share what they read. */
bool contained_has_closed(
	struct contained *c, struct contained_port *p, const struct service_key *at, nsec_t now);
