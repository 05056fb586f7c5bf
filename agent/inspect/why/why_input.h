/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What the verdict needs of the running daemon, and what people call a VIP. */
#include "agent/inspect/daemon.h"
#include "agent/inspect/why/why.h"

/* "redis.marathon.l4lb.thisdcos.directory:6379", "1.2.3.4:5000"; caller frees. */
char *view_vip_text(const struct vip *vip);
/* The same without the names' common suffix: "redis.marathon:6379". */
char *view_vip_short_text(const struct vip *vip);
/* What decides about VIPs on this node, for standing_new(). `have` is what the kernel has; NULL: as far as vipd knows. */
struct why_input view_node(const struct daemon *d, const struct kernel_state *have);
