/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* These functions ask vipd about what the user of `vipctl expose` may not expect, and print it to stderr. */
#include "tools/vipctl/expose/exposure.h"
#include "tools/vipctl/vipctl.h"

/* Prints which traffic and options of the entrance's VIP do not reach outside clients. */
void remark_left_out(const struct options *o, const struct entrance *e);
/* Prints why the VIP does not work, with the fix. Returns false, and prints nothing, if vipd knows of no such cause. */
bool remark_cause(const struct options *o, const char *vip);
