/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What `vipctl why` tries itself, as a client would. `o` is one object of the daemon's answer. */
#include "agent/inspect/findings.h"

/* If all else is well with a URL, only a request shows whether the application answers. */
void why_try_request(json_object *o, struct findings *found);
