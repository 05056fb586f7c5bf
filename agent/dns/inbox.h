/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Reads datagrams, and leaves them in their socket until they are answered. systemd keeps the socket, so the next vipd
 * reads what this one has not finished. A client may get an answer twice, and ignores the second.
 *
 * The socket stays readable meanwhile, so watch it with EPOLLET.
 */
#include <stdbool.h>
#include <sys/socket.h>

struct inbox {
	int fd;
	bool holds;    /* false: reading takes the datagrams out */
	size_t n_held; /* read, and still in the socket */
};

/* As recvmmsg(), without waiting. Begin with an inbox that has only its `fd`. */
int inbox_read(struct inbox *box, struct mmsghdr *messages, unsigned int n);
/* Takes all that was read out of the socket. */
void inbox_release(struct inbox *box);
/* Whether to release even unanswered datagrams, so that new ones have room. */
bool inbox_is_crowded(const struct inbox *box);
/* Leaves what is held to the next reader. It does not close the socket. */
void inbox_done(struct inbox *box);
