/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The state file `closed-ports` lists the ports that Docker has chosen, and that the public interface closes. With it,
 * a vipd that starts after a flush of the rules closes them although Docker does not answer. Each line is the id of the
 * boot and a port, such as "tcp 0.0.0.0:32768". Ports of an earlier boot do not count, since Docker chooses new ones.
 */
#include "ipvs/nft_rules.h"

struct closed_ports;

/* Adds the file's ports to `ports->list`, which is from malloc(). */
struct closed_ports *closed_ports_new(const char *state_dir, struct nft_ports *ports);
/* Takes NULL; returns NULL. */
struct closed_ports *closed_ports_free(struct closed_ports *c);
/* Writes the file if the list has changed. */
void closed_ports_save(struct closed_ports *c, const struct nft_ports *ports);
