/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Words for the second ways to a VIP's backends (kernel/protection.h). */
#include "agent/inspect/why/why.h"

/* Puts "protected", and "protected_because", "corrected_because", "collisions" and "collisions_fix", which can be null. */
void why_put_ways(json_object *o, const struct why_input *in, const struct vip *vip);
/* Whether this host's programs use two ways to a backend of the VIP now, and vipd cannot protect them. */
bool why_ways_collide(const struct why_input *in, const struct service_key *vip);
