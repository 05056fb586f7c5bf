/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* With --json, a command that fails without an answer prints {"ok": false, "error": TEXT}. TEXT is what it has written to
 * standard error, where people still see it. */

void json_errors_begin(void);
void json_errors_end(int status);
