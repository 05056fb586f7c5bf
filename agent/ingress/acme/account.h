/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* This node's account at certificate authorities, as it is kept in the folder `acme` of `state_dir`. */
#include "agent/ingress/acme/certificate.h"

struct account {
	char *folder;
	char *key_file;
	char *thumbprint; /* The account's part of the answer to each challenge. */
	/* The authority that was set when this folder was first used. */
	char first_authority[AUTHORITY_STRLEN];
};

/* Reads the account, or makes it and waits until it is on the disk. `authority` is the one that is set now. Returns
 * false if that fails, and logs why. Call account_done() in either case. */
bool account_open(struct account *a, const char *state_dir, const char *authority);
void account_done(struct account *a);
