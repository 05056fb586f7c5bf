/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What `vipctl why` and `vipctl doctor` find: a list of sentences, each with its severity, what shows it, and how to fix
 * it. The daemon and vipctl both use it. As JSON:
 *
 *   {"check": "overlap", "severity": "error", "text": "...", "evidence": "..." or null, "fix": "..." or null}
 *
 * Without Mesos, a check that is named after a thing of Mesos also has a "title".
 */
#include <json-c/json.h>

enum severity {
	SEVERITY_OK,      /* checked, and fine */
	SEVERITY_NOTE,    /* good to know; nothing is wrong */
	SEVERITY_WARNING, /* works, but not always, or not as well as it could */
	SEVERITY_ERROR,   /* does not work, or is about to fail */
	_SEVERITY_N,
};

struct findings {
	json_object *list;
	const char *check; /* the one that runs */
	const char *title; /* what people see instead of its name; NULL: the name */
	enum severity worst;
};

void findings_init(struct findings *f);
void findings_done(struct findings *f);

const char *severity_name(enum severity s); /* "ok", "note", "warning", "error" */

/* Adds a sentence without its full stop. `evidence` and `fix` may be NULL, and are copied. */
__attribute__((format(printf, 5, 6))) void findings_add(struct findings *f, enum severity s,
	const char *evidence, const char *fix, const char *format, ...);
/* How many have this severity; *ret_first (may be NULL) is the first of them, or NULL. */
size_t findings_count(const struct findings *f, enum severity s, json_object **ret_first);
