/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Shows who uses a VIP: the hosts of its clients, in the whole cluster, and the sites that lead to it. */
#include <json-c/json.h>
#include <stdbool.h>

/* Asks vipd, and adds its answer to `vip`, an element of /v1/table, under the key "clients". */
void vip_clients_add(const char *socket, json_object *vip);
/* Prints what vip_clients_add() has added, if anything. */
void vip_clients_show(json_object *vip);

/* Warns if a withdrawal on this host would leave the clients or sites of the VIP `name` without a backend. Call it before
 * the withdrawal. `takes_all` says that it removes all offers of this host, and not only one. */
void vip_clients_warn(const char *socket, const char *name, const char *protocol, bool takes_all);
