/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A node serves the operator's certificate files from copies (haproxy/own_certificates.h). The member "copies" of a
 * pool's report has the state of each: {"$SECRETS/shop.pem": "usable"}. A node that lacks a copy which another node has
 * ranks lower for the pool's address (rules.h).
 *
 * A new site's file reaches one node after the other, and that must not move the address. So the holder is excused for
 * a lack that began while it had the address. The module is pure, and takes NULL for copies that are not known.
 *
 * The files of a node that does not run the pool are not known. So the address does not return to
 * it for a certificate.
 *
 * The address also stays if the holder's copy expires, or if the holder's vipd restarts before the node with the file
 * is back.
 */
#include <json-c/json.h>
#include <stdbool.h>

enum copy_state {
	COPY_UNKNOWN, /* The report does not name the file. */
	COPY_USABLE,
	COPY_MISSING,   /* This node has no usable copy, and has heard of none elsewhere. */
	COPY_ELSEWHERE, /* This node has no usable copy, and another node has or had one. */
	COPY_EXCUSED,   /* The holder has no usable copy, but keeps its rank. */
};

enum copy_state copies_get(json_object *copies, const char *file);
void copies_set(json_object *copies, const char *file, enum copy_state state);
/* Returns whether the node is known to have no usable copy of the file. */
bool copies_lack(json_object *copies, const char *file);
bool copies_are_all_usable(json_object *copies);

/* Returns the copies that this node reports next; the caller releases them. `found` says which are usable now, `before`
 * is the last result, and `others` is an array with the copies of all other nodes, also of those that are down. */
json_object *copies_follow(
	json_object *found, json_object *before, json_object *others, bool holds_address);
/* Returns a file that `own` lacks without an excuse, and that `other` has; NULL if there is none. */
const char *copies_find_lack(json_object *own, json_object *other);
