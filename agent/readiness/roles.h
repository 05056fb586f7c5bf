/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The judge's rules for the options `backup`, `prefer` and `primary` (docs/reference/options.md). Pure. */
#include "agent/readiness/judge.h"

/* The options that hold for a VIP as a whole. Where its backends disagree, the safe side counts. */
struct vip_options {
	bool primary;       /* if any has it */
	bool affinity;      /* if any has it */
	enum prefer prefer; /* the widest */
	/* An option in which they disagree; NULL: none. */
	const char *disputed;
};
/* Backends that are refused have no say. */
struct vip_options vip_options_of(const struct vip *vip);

/* A step of judge_vip(), before weak reasons count. True if no other backend works, and a backup does. */
bool roles_rest_backups(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options, struct judgement *j);
/* The last step of judge_vip() before the weights. */
void roles_rest_far(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options, enum prefer prefer, struct judgement *j);
/* In its place, for a VIP with `primary`: turns each server's role into its ruling. */
void roles_follow_primary(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options, struct judgement *j);
