/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* This module reads and hashes the password of `vipctl expose --login`. */
#include <stdbool.h>

struct arena;

/* Asks twice at the terminal, or else reads one line of standard input. On a mistake, prints it and returns NULL. */
const char *login_read_password(struct arena *arena, const char *user);
/* Returns a hash with a new salt. If the system cannot make one, prints that and returns NULL. */
const char *login_hash(struct arena *arena, const char *password);
bool login_fits(const char *password, const char *hash);
