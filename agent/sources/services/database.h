/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The checks of databases that come with vipd, as a service file names them: "postgres", or "postgres /etc/vipd/other.conf".
 *
 * vipd stores such a check in the form of a command: "/built-in/postgres /etc/vipd/other.conf". No program has that
 * path, so the check fails if an earlier release finds it in the state file. That release would take any other unknown
 * word for the check `tcp`, which a standby passes.
 *
 * Pure.
 *
 * A check cannot tell a wrong port in its file, or a TLS file that is rejected, from a broken
 * server. If it cannot log in, a server at another `address` or behind DNAT fails, because no
 * socket shows that it has not restarted.
 *
 * A full Redis with TLS looks like a proxy in front of a dead one. Only the clients' sockets on
 * this host tell them apart. So it fails in a container, at another `address`, or if redis-cli
 * needs over 0.8 s; and a proxy that keeps some old connections passes.
 */
#include <stdbool.h>

#define DATABASE_NAMES "postgres, patroni, redis, sentinel, mariadb, mysql, galera"
/* A check's message begins with this text if the check has no result because its login or its file is wrong. */
#define DATABASE_NO_LOGIN "no login: "

struct database {
	const char *name;
	/* vipd stays logged in to the server (session.h), and repeats the check's query at this interval. It keeps the
	 * cost below 0.5 % of a core, and leaves the reply time to arrive before the next check is due. */
	unsigned int ask_every_ms;
	/* The keys that the check's file may have, each with a space before and after it. */
	const char *keys;
	/* The program that the check asks chooses the primary itself, as Patroni does. */
	bool is_arbiter;
};

/* Returns whether the value of the key `check` begins with one of DATABASE_NAMES. */
bool database_is_named(const char *value);
/* Turns a value like "postgres FILE" into the form "/built-in/postgres FILE". Caller frees. Returns NULL if the name is
 * followed by anything but a full path. */
char *database_check(const char *value);
/* Returns the database of a check in the form "/built-in/...", or NULL for any other check and for NULL. *ret_file
 * points to the file's path in `check`, and is empty if there is none. */
const struct database *database_of(const char *check, const char **ret_file);
