/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Resolves two settings to addresses: `masters`, which names the Mesos masters, and `contacts`, the nodes through which
 * this one joins its cluster. A master's host name stands for its first address, and a contact's for all of them. Names
 * are looked up again every minute. A name that resolves to a loopback address is this host: Debian gives a host's own
 * name 127.0.1.1.
 */
#include <systemd/sd-event.h>

#include "agent/base/resolve.h"
#include "agent/config.h"

/* Other modules may read this struct. It changes only in contacts_update(). */
struct contacts {
	struct resolver *resolver; /* If the resolver is NULL, names are not looked up. */
	size_t n_masters;
	struct ip_addr *masters;
	size_t n;
	struct endpoint *list; /* The addresses and ports of the contacts. */
	char *unresolved; /* The first contact's name that has not resolved; NULL if all have. */
};

/* `ready` is called when a look-up has ended. */
void contacts_init(
	struct contacts *c, sd_event *loop, void (*ready)(void *userdata), void *userdata);
void contacts_done(struct contacts *c);
/* Updates the addresses from the configuration and from the look-ups that have ended. Returns whether `list` has
 * changed. */
bool contacts_update(struct contacts *c, const struct config *config);
