/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Asks the kernel's connection tracking where a DNAT rule has sent one of vipd's own connections.
 *
 * If the check ends at another address than the runtime has named, vipd believes the check. So it follows a container that has
 * several networks, or that has restarted while its runtime does not answer.
 */
#include "ipvs/model.h"

/* A socket for the questions, or -1. Keep it: closing it waits for whatever other programs do in nftables. */
int nat_open(void);
/* `fd` has an address of its own, and has sent a packet to `to`. Returns where that went instead; all zero if it went to `to` or to an
 * address that IPVS cannot use, or if the kernel does not tell. */
struct service_key nat_find_target(int kernel, int fd, const struct service_key *to);
