/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
#include <stdbool.h>
#include <stdint.h>

/* Who listens at this TCP port, at whatever address: "user www-data, nginx.service". NULL: nobody, or the kernel does not say. Can
 * take some milliseconds. Caller frees. */
char *port_owner(uint16_t port);
/* Whether root listens at this TCP port, in a control group in which the program podman runs. As slow, on hosts with Podman. */
bool port_owner_is_podman(uint16_t port);
