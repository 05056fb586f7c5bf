/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The state file `closed-ports` lists the ports that Docker has chosen, and that the public interface closes. With it,
 * a vipd that starts after a flush of the rules closes them although Docker does not answer. Each line is the id of the
 * boot and a port, such as "tcp 0.0.0.0:32768". Ports of an earlier boot do not count, since Docker chooses new ones.
 */
#include "agent/base/state_file.h"
#include "ipvs/nft_rules.h"

/* Adds the file's ports to `ports->list`, which is from malloc(). The caller frees the file. */
struct state_file *closed_ports_open(const char *state_dir, struct nft_ports *ports);
/* Writes the file if the list has changed. */
void closed_ports_save(struct state_file *file, const struct nft_ports *ports);
