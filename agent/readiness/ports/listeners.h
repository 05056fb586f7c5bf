/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Whether this node's own backends listen, as its kernel knows it. Mesos says that a task runs as soon as its process
 * is started. It may listen much later, at another port, or never.
 *
 * vipd notices that a new backend begins to listen within some 20 ms, and later within 200 ms. It notices within a
 * millisecond that one stops. Backends in containers share 50 handshakes per second, so with many it takes longer.
 *
 * A backend about which vipd cannot find out counts as listening, such as a container's UDP port that it has never
 * seen open. The exception is a task from before the host's boot (checker.c).
 *
 * Docker and Podman 5 publish a port before its container can be reached. vipd keeps clients away
 * meanwhile, for up to 30 s. It recognises Podman by the socket's control group, which needs cgroup
 * v2 and Linux 5.8.
 */
#include <systemd/sd-event.h>

#include "agent/base/util.h"
#include "ipvs/model.h"

/* A backend of this node, as in struct vip_backend. */
struct own_backend {
	uint8_t protocol;
	struct ip_addr address, local_address; /* as others reach it, and as this node does */
	uint16_t port, local_port;
	const char *task; /* id */
	/* A service: it is checked where others reach it, and its local form follows what that shows. */
	bool follows;
	struct ip_addr
		container; /* to which a proxy at its port passes connections on; AF_UNSPEC: not known */
	uint16_t container_port;
};

enum listening {
	LISTENING_UNKNOWN, /* vipd cannot find out: counts as listening */
	LISTENING_YES,
	LISTENING_NO,
	LISTENING_FULL, /* its accept queue has been full for a second */
};

struct listener {
	uint8_t protocol;
	struct ip_addr address; /* as others reach it */
	uint16_t port;
	uint32_t task; /* listener_task() */
	enum listening state;
	int64_t since; /* of the state: ns of the wall clock, to show */
	uint8_t loopback; /* AF_INET, AF_INET6: it listens on that loopback address only; else 0 */
	bool silent;      /* of a probe: its last handshakes got no answer */
	bool diverted;    /* a DNAT rule leads from this node's port to it */
	bool mapped; /* and nothing else does: no socket is there, or none that gets a client further */
	struct service_key target; /* of that rule; zero: there is none, or it is not known */
};

struct listeners;

/* The next multiple of `period` after `now`. Regular looks at ports come at these times, so that one wake-up serves all. */
static inline nsec_t listeners_next_round(nsec_t now, nsec_t period)
{
	return now - now % period + period;
}

/* A number for a task's id, the same on all nodes. */
uint32_t listener_task(const char *id);
/* Order: protocol, address, port. */
int listener_cmp(const struct listener *a, const struct listener *b);

/* changed() is called from the loop after something in the list has changed; never from within the
 * functions below. If the kernel cannot be asked, the log says so once. `state_dir`: NULL to store nothing. */
struct listeners *listeners_new(
	sd_event *loop, const char *state_dir, void (*changed)(void *userdata), void *userdata);
struct listeners *listeners_free(struct listeners *l); /* takes NULL; returns NULL */

/* Sets this node's backends. The list may contain one several times. What is known of a backend stays if its task is
 * the same. */
void listeners_watch(struct listeners *l, const struct own_backend *list, size_t n);
/* The backends of which something is known; sorted. A new one mostly is when listeners_watch() returns, otherwise
 * after its first handshake. Valid until the next call or turn of the loop. */
const struct listener *listeners_list(const struct listeners *l, size_t *ret_n);
/* The element of that list with this address, port and protocol; NULL: none. */
const struct listener *listeners_find(const struct listeners *l, const struct service_key *key);
/* When the kernel showed a listener with an empty accept queue at this port; 0: its last answer was another, or it was not asked. */
nsec_t listeners_idle_at(const struct listeners *l, const struct service_key *key);
/* 127.0.0.1 or ::1 if a backend's port is open only there, which is the most common mistake of tasks. Otherwise
 * AF_UNSPEC. */
struct ip_addr listeners_find_loopback(
	const struct listeners *l, uint8_t protocol, const struct ip_addr *address, uint16_t port);
