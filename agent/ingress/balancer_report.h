/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Makes the report in which this node tells the other nodes about its pools (pool/report.h). */
#include "agent/ingress/balancer_state.h"

/* Makes the report, keeps it in `b->report`, and sends it. */
void balancer_tell(struct balancer *b);
