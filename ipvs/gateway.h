/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Checks whether an interface's IPv4 gateway answers ARP. If it does, this host is still in its network, even if no
 * other node answers. */
#include <stdbool.h>

struct gateway;

/* The routes whose gateway counts. */
enum gateway_routes { GATEWAY_OF_ANY_ROUTE, GATEWAY_OF_DEFAULT_ROUTE };

/* `link` is the interface's index. Returns NULL if no such route of the main table has a gateway there, or if the kernel
 * refuses the socket. */
struct gateway *gateway_new(int link, enum gateway_routes routes);
/* Returns whether the gateway has answered since the last call, and asks it again. The new request is a broadcast only
 * if there was no answer. */
bool gateway_answers(struct gateway *g);
/* Reads the routes, and returns false if the interface has another gateway or another address by now. */
bool gateway_is_current(const struct gateway *g);
struct gateway *gateway_free(struct gateway *g); /* takes NULL; returns NULL */
