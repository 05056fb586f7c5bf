/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Asks systemd whether a unit has crashed. Without an answer, it has not. */
#include <stdbool.h>

/* Returns whether the unit has crashed, or was stopped and should have withdrawn `vip`. `unit` is a whole name, such as
 * "app@8080.service". */
bool offer_unit_has_ended(const char *unit, const char *vip);
/* For a `withdraw` in the ExecStop or ExecStopPost of `unit`, as offer_unit() names it. Returns the unit whose crash is
 * the cause: this one, or one that it is bound to. Returns NULL for an orderly stop. Caller frees. */
char *offer_find_crash(const char *unit);
