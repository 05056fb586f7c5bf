/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds hashes of passwords that HAProxy cannot use well. The module is pure.
 *
 * HAProxy passes a visitor's password to the system's crypt(), for each request, and compares the result with the hash.
 */
#include <stdbool.h>

#define PASSWORD_FIX "make a hash with mkpasswd -m sha-256"

/* Returns whether HAProxy would take long to compute the hash, even if no password can fit it. */
bool password_is_costly(const char *hash);
/* Returns what is wrong with the hash, as a sentence without its subject, or NULL if nothing is. */
const char *password_find_flaw(const char *hash);
