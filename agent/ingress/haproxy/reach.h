/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Where a name in HAProxy's configuration leads. HAProxy runs in the root folder. */
#include "agent/ingress/haproxy/haproxy_config.h"

enum reach {
	REACH_OPEN,    /* to a secret, to a file that the user haproxy may read, or to no file */
	REACH_FOLDER,  /* into HAProxy's own */
	REACH_PRIVATE, /* to any other file */
};

enum reach reach_of(const struct haproxy_settings *settings, const char *name);
