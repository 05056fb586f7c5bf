/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What to call the thing behind a backend. A service that a node offers has an id such as "redis@10.0.0.5". */
#include <stdbool.h>
#include <string.h>

#include "ipvs/model.h"

/* Nothing that protects others may depend on it: a framework can give a task such an id too. `id` may be NULL. */
static inline bool task_id_is_service(const char *id)
{
	const char *at = id ? strchr(id, '@') : NULL;
	struct ip_addr host;

	return at && ip_addr_parse(at + 1, &host) == 0;
}

static inline const char *task_id_noun(const char *id)
{
	return task_id_is_service(id) ? "service" : "task";
}
