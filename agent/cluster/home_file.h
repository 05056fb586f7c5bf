/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The state file `link` keeps the node's home over a restart: the address and the interface by which the node reaches
 * its cluster. After its head, the file has one line with the fields of struct node_home: "ADDRESS TOWARD|- LINK". */
#include "agent/base/node.h"
#include "agent/base/state_file.h"

struct state_file *home_file_new(const char *state_dir);
struct node_home home_file_read(struct state_file *f);
/* Saves the node's present home, `now`, if it differs from the earlier one, `before`. */
void home_file_update(
	struct state_file *f, const struct node_home *before, const struct node_home *now);
