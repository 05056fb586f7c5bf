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

/* Which near backends a client prefers. The values go from the widest scope to the narrowest. */
enum prefer : uint8_t { PREFER_NONE, PREFER_ZONE, PREFER_HOST };

/* With `any`, all servers may pass their checks, and one at a time gets the connections. */
enum primary : uint8_t { PRIMARY_NO, PRIMARY_YES, PRIMARY_ANY };

/* A struct of zeros means that no option is set. */
struct backend_options {
	uint8_t weight; /* The default weight, 1, is stored as 0. */
	enum prefer prefer;
	enum primary primary;
	bool backup, affinity;
	/* The option "address" is set: the backend is not at the address of the node that offers it. */
	bool elsewhere;
	/* A service's host name for clients outside the cluster, or NULL. options_format() leaves it out. A Mesos task
	 * has a label instead. */
	const char *host;
	/* Which group of load balancers should publish the backend, followed by host names with paths: "external a.com/
	 * b.com/". After the group "traefik" come routers instead (traefik/router.h). */
	const char *routes;
};

extern const struct backend_options options_none;
/* Returns `o`, or the empty options if `o` is NULL. */
static inline const struct backend_options *options_or_none(const struct backend_options *o)
{
	return o ? o : &options_none;
}
/* `a` and `b` may be NULL, which equals the empty options. */
bool options_equal(const struct backend_options *a, const struct backend_options *b);
static inline bool options_are_set(const struct backend_options *o)
{
	return !options_equal(o, NULL);
}

/* The greatest length of the option `host`, without its NUL. */
#define OPTIONS_HOST_MAX 253
/* The load balancers (pools) of this group serve the names in the option `host`. */
#define OPTIONS_HOST_GROUP "external"
/* Returns whether `name` is a valid host name in lower case. */
bool options_is_host(const char *name);

/* Returns whether the backend asks the pools of OPTIONS_HOST_GROUP for a host name, by the option `host` or by a tag.
 * `o` may be NULL. */
bool options_have_host(const struct backend_options *o);

/* Returns the word of `routes` after the one at `at`, or NULL if there is none. A word ends at a space or at the NUL.
 * `at` may be NULL. */
const char *options_next_route(const char *at);

struct arena;
/* Copies the options into a table's arena. Returns NULL if none is set. */
const struct backend_options *options_keep(struct arena *arena, const struct backend_options *o);

enum option_type {
	/* The value is a byte: 0 for no, 1 for yes, and 2 for `words[0]` if the option has such a word. */
	OPTION_SWITCH,
	OPTION_NUMBER, /* The value is a uint8_t from 1 to `max`. The default, 1, is stored as 0. */
	OPTION_WORD,   /* The value is a byte with an index into `words`. */
	/* Each source reads and keeps the values of these two in its own way. */
	OPTION_ADDRESS,
	OPTION_HOST,
};

struct backend_option {
	const char *key;
	enum option_type type;
	size_t offset; /* The offset of the value in struct backend_options. */
	/* The option's syntax and description in the help of `vipctl offer`. */
	const char *form, *help;
	const char *wrong; /* The error message for a bad value. */
	/* The allowed words, ended by NULL. For OPTION_WORD, the first is the default. */
	const char *words[4];
	uint8_t max;
	/* Only service files may have the option. It needs a health check that vipd runs itself, which tags and labels
	 * cannot have. */
	bool files_only;
};

#define OPTION_TABLE_MAX 16
/* All options. Nodes send them to each other in this order. */
extern const struct backend_option option_table[];
extern const size_t n_option_table;

/* A bit for each row of option_table that `o` has set. Takes NULL. */
unsigned int options_used(const struct backend_options *o);
/* Returns the keys that a service file (`of_file`), or else a tag or label, can have, as a text like
 * "backup, weight and host". `prefix` is put before each key. Caller frees. */
char *options_keys(bool of_file, const char *prefix);
/* Returns the option with this key, or NULL. It finds only switches, numbers and words. In keys and in values, the case
 * of letters does not matter. */
const struct backend_option *options_find(const char *key);
/* Sets an option that options_find() has returned. Returns NULL, or a static text that says what is wrong with the
 * value. */
const char *options_set(
	struct backend_options *o, const struct backend_option *option, const char *value);

/* Writes the options as a text like "weight=2 backup=yes", and returns `buf`. */
const char *options_format(const struct backend_options *o, char buf[static OPTIONS_TEXT_MAX]);
/* Parses the text of options_format(). Any input is safe, and the words of later versions are skipped. */
struct backend_options options_parse(const char *text, size_t n);
