/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What an owner can say about a backend beside where it is (docs/reference/options.md). Files, labels, documents and records all
 * spell options alike, as "weight=2". A new one needs a member of the struct, a row of option_table, and docs. Pure.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "ipvs/model.h"

#define OPTIONS_WEIGHT_MAX 100
/* The longest text of options_format(), with its NUL. */
#define OPTIONS_TEXT_MAX 120

/* From the widest to the narrowest. */
enum prefer { PREFER_NONE, PREFER_ZONE, PREFER_HOST };

/* With `any`, all servers may pass their checks, and one at a time gets the connections. */
enum primary { PRIMARY_NO, PRIMARY_YES, PRIMARY_ANY };

/* All zero: no options. */
struct backend_options {
	uint8_t weight;  /* 0: 1 */
	uint8_t prefer;  /* enum prefer */
	uint8_t primary; /* enum primary */
	bool backup, affinity;
	bool elsewhere; /* "address": it is not at the address of the node that offers it */
	/* Of a service: its name for clients outside; NULL: none. Not in options_format(). A task has a label instead. */
	const char *host;
	/* The group of pools, and what they serve: "external a.com/ b.com/", or "traefik" and routers (traefik/router.h). */
	const char *routes;
};

extern const struct backend_options options_none;
/* The options of a backend that has `o`, which may be NULL. */
static inline const struct backend_options *options_or_none(const struct backend_options *o)
{
	return o ? o : &options_none;
}
/* Both may be NULL. */
bool options_equal(const struct backend_options *a, const struct backend_options *b);
static inline bool options_are_set(const struct backend_options *o)
{
	return !options_equal(o, NULL);
}

/* Of a name for clients outside, without its NUL. */
#define OPTIONS_HOST_MAX 253
/* The group of the pools that serve such names. */
#define OPTIONS_HOST_GROUP "external"
/* Whether it is such a name, in lower case. */
bool options_is_host(const char *name);

/* Whether it asks that group for a name, by the option or by a tag. Takes NULL. */
bool options_have_host(const struct backend_options *o);

/* The word after this one in `routes`, up to a space or the end; NULL: there is none. Takes NULL. */
const char *options_next_route(const char *at);

struct arena;
/* A copy for a table; NULL if none is set. */
const struct backend_options *options_keep(struct arena *arena, const struct backend_options *o);

/* A node of version 0.1.0 must not use such a backend: it would write to a replica, or connect to the wrong host. */
static inline bool options_hide_backend(const struct backend_options *o)
{
	return o && (o->primary || o->elsewhere);
}

enum option_type {
	OPTION_SWITCH, /* a byte: no, yes, or else `words[0]`, if there is one */
	OPTION_NUMBER, /* a uint8_t from 1 to `max`; 1 is the default, and is kept as 0 */
	OPTION_WORD,   /* a byte: its place among `words` */
	/* Each source reads and keeps the values of these two in its own way. */
	OPTION_ADDRESS,
	OPTION_HOST,
};

struct backend_option {
	const char *key;
	enum option_type type;
	size_t offset;           /* in struct backend_options */
	const char *form, *help; /* for `vipctl offer` */
	const char *wrong;       /* what is said about a bad number or word */
	const char *words[4];    /* the first is the default; NULL ends them */
	uint8_t max;
	bool files_only; /* it needs a check of vipd's own, which tags and labels cannot have */
};

#define OPTION_TABLE_MAX 16
/* Documents and records have the options in this order. */
extern const struct backend_option option_table[];
extern const size_t n_option_table;

/* A bit for each row of option_table that `o` has set. Takes NULL. */
unsigned int options_used(const struct backend_options *o);
/* "backup, weight and host", each after `prefix`: the keys that a file, or else a tag or label can have. Caller frees. */
char *options_keys(bool of_file, const char *prefix);
/* The switch, number or word with this key; NULL: there is none. Here and in values the case of letters does not matter. */
const struct backend_option *options_find(const char *key);
/* Sets such a one. NULL, or what is wrong with the value (static text). */
const char *options_set(
	struct backend_options *o, const struct backend_option *option, const char *value);

/* "weight=2 backup=yes". Returns `buf`. */
const char *options_format(const struct backend_options *o, char buf[static OPTIONS_TEXT_MAX]);
/* The reverse. Survives any bytes, and skips the words of later versions. */
struct backend_options options_parse(const char *text, size_t n);
