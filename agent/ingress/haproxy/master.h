/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Puts a folder of configuration files into force, through HAProxy's master process. It does not know what the files
 * mean. A *structure* is the digest of all in them that only a reload changes. HAProxy has it in a variable of its
 * environment, so vipd asks which one runs, and need not remember it.
 *
 * HAProxy reads FOLDER/config. FOLDER/old has the last files that ran, from the start of a reload until its result is
 * known. They return only if HAProxy refuses the new ones. While a reload is late, HAProxy may still be reading
 * FOLDER/config, so the caller must write no other structure.
 */
#include "agent/ingress/haproxy/cuts.h"
#include "agent/ingress/haproxy/haproxy_config.h"

/* A structure has 32 hexadecimal digits. */
#define STRUCTURE_STRLEN 33

/* What has become of a reload. */
enum attempt {
	ATTEMPT_NONE,
	ATTEMPT_SUCCEEDED,
	ATTEMPT_REFUSED,
	ATTEMPT_LATE, /* The reload has no result yet. */
};

bool master_runs_structure(const struct haproxy_settings *settings, const char *structure);
/* Returns whether HAProxy answers, now or after a reload that somebody else has begun. Takes seconds if it does not. */
bool master_wait(const struct haproxy_settings *settings);

/* Exchanges the folder `fresh` with FOLDER/config, for an HAProxy that does not run. Returns 0 or a negative errno. */
int master_prepare(const struct haproxy_settings *settings, const char *fresh);

struct reload_result {
	enum attempt attempt;
	char *error;  /* With ATTEMPT_NONE, this says why the reload has not begun. Caller frees. */
	size_t n_old; /* HAProxy had so many old processes before. */
};

/* Makes a running HAProxy reload with the files in the folder `fresh`, which have `structure`. Takes up to some seconds.
 * At the limit of old processes it first calls cuts_make_room(), unless `hung` is NULL. */
struct reload_result master_reload(const struct haproxy_settings *settings, const char *fresh,
	const char *structure, struct cuts_hung *hung);

/* A reload whose result master_reload() did not see, in this vipd or in an earlier one. */
struct late_reload {
	enum attempt attempt; /* ATTEMPT_NONE if there is no such reload. */
	char structure[STRUCTURE_STRLEN];
};

/* Finds out what has become of a late reload, and settles its files. It does nothing if HAProxy is `silent`. */
struct late_reload master_resume(const struct haproxy_settings *settings, bool silent);
