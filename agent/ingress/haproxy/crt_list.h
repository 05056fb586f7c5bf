/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Decides which of the operator's certificates each host name of a pool gets, and writes that as a `crt-list`. Left alone, HAProxy
 * would prefer any ECDSA certificate that matches, then an exact name, then the first file, and would not look at dates. Pure.
 *
 * Certificates from the ACME authority are not in the list. They come and go often, and HAProxy does not start if a
 * list names a missing file. Each is an ECDSA certificate for one exact name, so it wins whenever the list has no line
 * for that name.
 *
 * The list cannot name its files if `ingress_dir` has a blank or a square bracket. HAProxy then
 * chooses by itself.
 *
 * While a name waits for its first ordered certificate, another site's file with that exact name serves it; the ordered
 * one then costs a reload.
 */
#include <json-c/json.h>

#include "agent/ingress/haproxy/haproxy_config.h"

/* Adds vipd's copy of an operator's certificate (own_certificates.h) to the index `copies`, under each name in the
 * certificate: {"*.example.com": {"PATH": EXPIRES}}. `text` is the content of the file `path`. */
void crt_list_add_copy(json_object *copies, const char *path, const char *text);
/* Returns whether one of the copies is for this host, and has not expired. Times are seconds since 1970. */
bool crt_list_covers(json_object *copies, const char *host, int64_t now);

/* Returns the text of the pool's crt-list. It leaves out the keys of `ordered`, which are the hosts that get a
 * certificate from the authority. Caller frees. */
char *crt_list_format(const struct haproxy_settings *settings, const struct pool *p,
	json_object *copies, json_object *ordered, int64_t now);
/* Returns `list` without the lines that name the file `path`. Caller frees. */
char *crt_list_without(const char *list, const char *path);
/* Returns which file each host name has in a crt-list: {"*.example.com": "PATH"}. The caller releases the object. */
json_object *crt_list_parse(const char *list);
