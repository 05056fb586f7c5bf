/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Asks the kernel's connection tracking where a DNAT rule has sent one of vipd's own connections.
 *
 * If vipd's test connection ends at another address than the container runtime has named, vipd believes the connection.
 * So it follows a container that has several networks, or that has restarted while its runtime does not answer.
 */
#include "ipvs/model.h"

/* Returns the socket `kernel` for nat_find_target(), or a negative errno. Keep it open: closing it waits for whatever
 * other programs do in nftables. */
int nat_open(void);
/* `fd` is a socket with a local address that has sent a packet to `to`. Returns where DNAT has sent that packet
 * instead. The result is all zeros if the packet went to `to` or to an address that IPVS cannot use, or if the kernel
 * does not tell. */
struct service_key nat_find_target(int kernel, int fd, const struct service_key *to);
