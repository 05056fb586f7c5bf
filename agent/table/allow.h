/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The operator's own rules about who may use which addresses and names (`allow` in vipd.conf):
 *
 *	framework marathon: 1.2.3.0/24, db.*
 *	principal ops: fd00:8::/64 | folder /prod: pay.marathon
 *	owner nomad/prod: db.vip.internal
 *
 * What a rule names is for those that a rule gives it to, and for nobody else. What no rule names is for everyone.
 * A rule for an owner of tags takes nothing from the operator's own files.
 */
#include "ipvs/model.h"

struct allow;

struct allow *allow_new(void);
struct allow *allow_free(struct allow *a); /* takes NULL; returns NULL */
/* Adds the rules of a text, separated by "|". 0, or -EINVAL with *ret_error (static text); then some may have been
 * added. */
int allow_parse(struct allow *a, const char *text, const char **ret_error);

/* Who asks. */
struct allow_claimant {
	const char *framework; /* name */
	const char *principal; /* "": none */
	const char *task; /* id; Marathon begins it with the app's folders: "prod_db_web.1f2e..." */
	const char *owner; /* of a service: "nomad/prod", or "" for a file; NULL: it is a task */
};

enum allow_verdict {
	ALLOW_OPEN, /* no rule names it */
	ALLOW_YES,  /* a rule gives it to the claimant */
	ALLOW_NO,   /* rules give it to others only */
};

/* About an IP VIP's address. `a` may be NULL: there are no rules. */
enum allow_verdict allow_address(
	const struct allow *a, const struct allow_claimant *who, const struct ip_addr *address);
/* About a name, "redis.marathon". */
enum allow_verdict allow_name(
	const struct allow *a, const struct allow_claimant *who, const char *name);
/* The first rule that may keep a host name from the claimant; NULL: none does. Names that end with `zone` are no host names. */
const char *allow_rule_against(
	const struct allow *a, const struct allow_claimant *who, const char *zone);
/* The first rule that names it, as "folder /prod: db.*"; NULL: none does. */
const char *allow_rule_of(const struct allow *a, const char *name);
