/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The rules by which a backend of HAProxy runs Traefik's middlewares (traefik/middleware.h). Several routers can lead to
 * one backend, so it finds a request's router again by the longest of its own routes.
 *
 * The rules change with a reload. While that is put off (reloads.h), a backend runs those that it has. None of them is
 * meant to keep visitors out.
 */
#include <json-c/json.h>
#include <stdio.h>

/* Writes the rules for the member WISH_ROUTERS of a backend's options (labels/wish.h). Any value is safe: requests that
 * would need a wrong middleware get the status 503. */
void middlewares_put(FILE *out, json_object *routers);
