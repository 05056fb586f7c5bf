/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module reads from this host's files which cluster it belongs to, and lets it leave that
 * cluster. Every failure is printed on standard error.
 */
#include <json-c/json.h>

#include "agent/config.h"
#include "tools/vipctl/setup/token.h"

struct membership {
	struct keys keys; /* There are no keys if the key file is missing or unusable. */
	char *key_error;  /* This text says why an existing key file is unusable, or is NULL. */
	/* This is the text of the state file that lists the known nodes, or "". */
	char *members;
	/* `vipctl init` created the cluster on this host, so a second `init --force` keeps it. */
	bool is_first_host;
};

void membership_read(struct membership *m, const struct config *config);
void membership_done(struct membership *m);

bool membership_remembers(const struct membership *m, const char *contacts);
/* Returns whether the token is for this host's cluster. It is if both share a key, or if the
 * host has lost its key but remembers one of the token's contacts. */
bool membership_fits(const struct membership *m, const struct token *t);
/* Writes the key file, after renaming an unusable one. Set `begins` if the key starts a new
 * cluster. */
[[nodiscard]] bool membership_write_key(const struct membership *m, const struct config *config,
	const struct keys *keys, bool begins);

/* Drains this host, stops vipd, and removes the cluster's VIPs from the kernel. Then it moves
 * the key and all that vipd knows of the cluster into a new folder, because another cluster must
 * not get these pools and certificates. `status` is the running vipd's status, or NULL. Returns
 * the folder, which the caller frees, or NULL on failure. */
char *membership_leave(const struct config *config, const char *socket, json_object *status);
