/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The token of a DC/OS service account, and when to log in for a new one: after half of its time, when a server refuses
 * it, and when the account's file changes. While logins fail, the old token is used. request.c does the HTTP.
 *
 * A login that is under way at a reload goes on with the old account. A secret that DC/OS has made for a service
 * account has the format of the account's file.
 */
#include "agent/base/util.h"
#include "agent/sources/mesos/service_account.h"

struct login;

struct login *login_new(void);
struct login *login_free(struct login *l); /* takes NULL; returns NULL */

/* Reads the account's file, and returns whether it is time to log in. If so, post *ret, pass the answer to
 * login_take(), and call login_end(). *ret is valid until then, and this function must not be called meanwhile. */
bool login_begin(struct login *l, const char *path, const struct login_request **ret);
/* Takes the next bytes of the server's answer. Returns false if the answer is too long. */
bool login_take(struct login *l, const char *bytes, size_t n);
/* Ends a login. If the server has answered, `status` is the HTTP status and `failure` is NULL. Otherwise `failure` says
 * why it has not. */
void login_end(struct login *l, long status, const char *failure);

/* Returns the "Authorization: ..." line to send. NULL: there is no token, and login_error() says why. */
const char *login_line(const struct login *l);
/* Returns why the last login has failed, or NULL if it has not. */
const char *login_error(const struct login *l);
/* Returns whether the token is still valid, so that a request need not wait for a login that is under way. */
bool login_is_valid(const struct login *l);
/* Call login_accepted() when a server has accepted the token, and login_refused() when it has answered 401. */
void login_accepted(struct login *l);
void login_refused(struct login *l);
