/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The table that was in force when vipd stopped, as a file in the state directory. The next vipd needs it only for the
 * backends of agents that the master has no contact with (vip_keep.h). Errors are logged.
 */
#include "agent/table/vip_table.h"

void last_table_save(const char *state_dir, const struct vip_table *t);
/* NULL: there is none, or it is too old. */
struct vip_table *last_table_load(const char *state_dir, bool no_ipv6);
/* Call this once a newer table is in force. */
void last_table_remove(const char *state_dir);
