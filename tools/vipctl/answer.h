/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Reading the daemon's JSON answers: what is missing is NULL, 0 or false, never a crash. */
#include <inttypes.h>
#include <json-c/json.h>
#include <stdbool.h>

#include "agent/base/items.h"
#include "agent/inspect/put.h"
#include "columns.h"
#include "ipvs/model.h"

/* Exit statuses. */
#define STATUS_FAILED 1
#define STATUS_USAGE 2

json_object *get(json_object *o, const char *key);
int64_t get_int(json_object *o, const char *key);
double get_seconds(json_object *o, const char *key);
bool get_bool(json_object *o, const char *key);
/* The address by which a node is known: its "address", or without IPv4 its "address6". */
const char *get_main_address(json_object *node, const char *fallback);
/* Writes a backend's "address" and "port" as "1.2.3.4:80" or "[fd01::1]:80", and returns buf. */
const char *get_endpoint(json_object *backend, char buf[static ENDPOINT_STRLEN]);

/* Takes what could drive a terminal out of all texts in it: they are other people's. */
void disarm_answer(json_object *o);
/* Prints a document as it came, indented. */
void print_json(json_object *o);

/* "1 VIP", "3 VIPs": a number of the answer with its word. Returns buf. */
const char *count_of(json_object *o, const char *key, const char *word, char buf[static 48]);
/* The same for other texts: what follows the word. */
static inline const char *plural(int64_t n)
{
	return n == 1 ? "" : "s";
}

/* How the daemon learns of changes from its source: ", subscribed to its events", ", polled", or "" for a file. */
const char *source_way(json_object *source);

/* The elements of an array; 0 for what is none. */
size_t get_length(json_object *list);
/* Adds "1.2.3.4:80" or "[fd01::1]:80". */
void add_endpoint(struct columns *c, const char *address, int64_t port);
/* How much of a VIP's text "redis.marathon.l4lb.thisdcos.directory:6379" is its short name, and
 * what follows the suffix: ":6379" ("" if the whole text is short already). */
int short_name(const char *vip);
const char *after_suffix(const char *vip);

/* Whether an answer with a "source", such as that of /v1/status, is of a vipd that has only services. */
bool is_without_mesos(json_object *answer);

/* Of a VIP: "ok", "failing", ...; or "draining" for one that has left the table. */
const char *get_standing(json_object *vip);
/* 0 if nothing is wrong with it; greater, the worse it is. */
int standing_rank(json_object *vip);
enum style standing_style(json_object *vip);
