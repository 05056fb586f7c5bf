/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A name with the option `primary` leads only to the primary server of a database. This module
 * describes what is wrong with such a name, for its standing and for `vipctl primary`.
 */
#include "agent/inspect/standing/why_input.h"

struct primary_trouble {
	/* This is the id of the kind of problem, or NULL if nothing is wrong. */
	const char *id;
	/* The text is printed after the VIP's name: "has several primaries: ...". */
	char *text;
	char *fix;       /* The fix tells the operator how to end the trouble. */
	bool is_warning; /* The name works despite the trouble. */
	/* The quote has the output of the check behind the trouble, or is NULL. It may have a secret. */
	char *quote;
};
void primary_trouble_done(struct primary_trouble *t);

/* Describes what is wrong in the report. If in->trusted is set, the text may quote the output of
 * a health check. */
struct primary_trouble why_primary_trouble(
	const struct why_input *in, const struct primary_report *r);
/* Returns why a server must not become the name's primary, or NULL if it may. */
const char *why_primary_bar(enum primary_standing standing);

/* A database can have a second name for reads. This returns why its backend `b` gets no reads
 * although its check may pass, or NULL if nothing is against the backend. */
const char *why_primary_withholds(const struct why_input *in, const struct vip_backend *b);
