/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Decides by pool/rules.h which pools and pool addresses this node should have, and adds or removes them. */
#include "agent/ingress/balancer_state.h"

/* While a job runs, only the addresses change, and the list of instances stays as it is. */
void balancer_place(struct balancer *b);
