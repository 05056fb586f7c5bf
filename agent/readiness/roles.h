/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Combines the options of a VIP's backends, and chooses the backend of a VIP with the option `primary`. Such a VIP
 * leads to only one server of a database (docs/reference/options.md). Pure. */
#include "agent/readiness/judge.h"

/* The options that hold for a VIP as a whole. Where its backends disagree, the safe side counts. */
struct vip_options {
	bool primary;  /* At least one backend has the option `primary`. */
	bool backup;   /* At least one backend has the option `backup`. */
	bool affinity; /* At least one backend has the option `affinity`. */
	/* The option `prefer` keeps clients on their own host or in their zone. This is the least strict value that a
	 * backend has. */
	enum prefer prefer;
	/* The name of an option in which the backends disagree; NULL if they agree. */
	const char *disputed;
};
/* Combines the options of a VIP's backends. It ignores those that have crashed, or were refused the VIP's address. */
struct vip_options vip_options_of(const struct vip *vip);

/* Decides in `j` what each server of a VIP with `primary` gets, from the server's role and from what speaks against it.
 * For such a VIP, this replaces the choice by rank (rule 3 of rules.h). */
void roles_follow_primary(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options, struct judgement *j);
