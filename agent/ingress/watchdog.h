/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * While vipd hangs, HAProxy goes on sending clients to a server that may have stopped being the primary. So a node whose pools
 * lead to a primary asks systemd to replace a hanging vipd sooner than its unit says. Other nodes keep the longer time, because a
 * host that was paused looks the same. Without systemd's watchdog this does nothing.
 */
#include <stdbool.h>
#include <systemd/sd-event.h>

struct watchdog;

struct watchdog *watchdog_new(sd_event *loop);
struct watchdog *watchdog_free(struct watchdog *w); /* takes NULL; returns NULL */
void watchdog_set_short(struct watchdog *w, bool is_short);
