/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Sums up what the nodes of a pool report about the answers of one site's servers: their errors, and their times. Pure. */
#include "agent/inspect/sites/verdict.h"

struct site_errors {
	/* "33 % errors in the last 5 min: host2 (10.0.0.12:80) gave ...". It is NULL while they are few. */
	const char *text;
	/* The server that mostly fails now while another one works, as "10.0.0.12:80"; NULL if there is none. */
	const char *failing;
	bool is_lowered; /* That server gets fewer requests. */
};
struct site_errors site_find_errors(const struct site_input *in, const struct site *site);

/* Returns [{"server", "host", "seconds"}] for the servers that have answered, the slowest first. The caller releases it. */
json_object *site_list_times(const struct site_input *in, const struct site *site);
