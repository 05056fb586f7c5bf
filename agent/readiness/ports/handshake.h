/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds out whether a port accepts TCP connections, without making one: the handshake is not completed, so the
 * application never sees it.
 */
#include <systemd/sd-event.h>

#include "agent/base/util.h"
#include "ipvs/model.h"

enum handshake_result {
	HANDSHAKE_ANSWERED,
	HANDSHAKE_REFUSED, /* by its host */
	HANDSHAKE_SILENT,  /* dropped: the accept queue is full, a firewall, no such host */
	HANDSHAKE_NO_ROUTE,
	HANDSHAKE_FAILED, /* not tried: no descriptor, no memory */
};

struct handshake;

/* Clients get neither kind of source port. A firewall without state may admit answers only to high ones. */
enum handshake_from { HANDSHAKE_FROM_LOW, HANDSHAKE_FROM_HIGH };

/* `socket` has the connection's addresses, and is closed after the call; -1 if it was not tried. */
typedef void handshake_done(void *userdata, enum handshake_result result, int socket);

/* Calls done() exactly once, unless it is cancelled. If the result is known at once, as mostly on the same machine,
 * this happens before the function returns, and it returns NULL. */
struct handshake *handshake_start(sd_event *loop, const struct ip_addr *address, uint16_t port,
	enum handshake_from from, nsec_t patience, handshake_done *done, void *userdata);
struct handshake *handshake_cancel(struct handshake *h); /* takes NULL; returns NULL */
/* For a caller with its own socket, before connect(): the handshake stays incomplete if the caller closes the socket
 * within 200 ms of the answer. 0, or -errno with errno set. */
int handshake_prepare(int fd);
/* Whether it is one of HANDSHAKE_FROM_LOW. The others are those of is_check_port(). */
bool handshake_has_port(uint16_t port);
