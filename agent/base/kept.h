/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Listening sockets that survive a restart. systemd keeps a copy of each (its file descriptor store), so that no
 * other process can take the port, and passes them to the next start. `systemctl stop` closes them. Without systemd
 * these are ordinary sockets. Other threads than that of the event loop may only add and close sockets.
 */
#include <sys/socket.h>

/* Takes the sockets from systemd. Call this before anything opens a descriptor. */
void kept_begin(void);
/* The socket of an earlier start that is bound to this address, or -1. Datagrams that wait in it are dropped. */
int kept_take(const struct sockaddr *address, int type);
/* The same with these datagrams. */
int kept_take_unread(const struct sockaddr *address, int type);
/* Gives systemd a copy of a socket. */
void kept_add(int fd);
/* Closes a socket; and systemd's copy, too, unless kept_end() was called. */
void kept_close(int fd);
/* Closes the sockets that nobody has taken, because the configuration has changed. */
void kept_drop_rest(void);
/* vipd ends: from now on kept_close() keeps the copies for the next start. */
void kept_end(void);
