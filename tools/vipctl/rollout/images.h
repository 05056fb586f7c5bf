/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* A rollout gets its images before the plan, which must know their volumes, and whether their tags have moved. */
#include "tools/vipctl/rollout/rollout.h"

/* Sets r->images for the chosen services. With `fetches`, it first pulls and builds what `docker compose up` would. */
bool images_get(struct rollout *r, bool fetches);
