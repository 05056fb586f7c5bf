/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Datagrams are read with MSG_PEEK, so that they stay in the socket until they are answered. The socket's peek
 * offset (SO_PEEK_OFF in socket(7)) counts the bytes that were read but not removed. Every call has MSG_TRUNC, so
 * that the offset moves by whole datagrams.
 *
 * If a new vipd finds an offset above 0, the previous one has crashed. One of the unanswered datagrams may have
 * caused the crash, and must not crash every later vipd, too. So these datagrams are removed as they are read.
 */
#include "agent/dns/inbox.h"

#include <linux/sock_diag.h>
#include <stdint.h>
#include <sys/param.h>

#define RELEASE_BATCH 64
/* Queries that were read but not yet removed may fill 1/HELD_SHARE of the socket's buffer, which is about 1,300
 * queries. The share is small because the kernel walks over all of them at each read. */
#define HELD_SHARE 8

static bool reset_offset(int fd)
{
	return setsockopt(fd, SOL_SOCKET, SO_PEEK_OFF, &(int){0}, sizeof(int)) == 0;
}

static bool has_offset(int fd)
{
	int offset = 0;

	(void)getsockopt(fd, SOL_SOCKET, SO_PEEK_OFF, &offset, &(socklen_t){sizeof(offset)});
	return offset > 0;
}

int inbox_read(struct inbox *box, struct mmsghdr *messages, unsigned int n)
{
	int r;

	if (!box->holds)
		box->holds = !has_offset(box->fd) && reset_offset(box->fd);
	r = recvmmsg(
		box->fd, messages, n, MSG_DONTWAIT | MSG_TRUNC | (box->holds ? MSG_PEEK : 0), NULL);
	for (int i = 0; i < r; i++) {
		struct mmsghdr *m = &messages[i];

		m->msg_len = (unsigned int)MIN(m->msg_len, m->msg_hdr.msg_iov->iov_len);
		box->n_held += box->holds;
	}
	return r;
}

void inbox_release(struct inbox *box)
{
	struct mmsghdr nowhere[RELEASE_BATCH] = {0};

	while (box->n_held > 0) {
		int r = recvmmsg(box->fd, nowhere, (unsigned int)MIN(box->n_held, RELEASE_BATCH),
			MSG_DONTWAIT | MSG_TRUNC, NULL);

		box->n_held = r > 0 ? box->n_held - (size_t)r : 0;
	}
}

bool inbox_is_crowded(const struct inbox *box)
{
	uint32_t info[SK_MEMINFO_VARS];

	return getsockopt(box->fd, SOL_SOCKET, SO_MEMINFO, info, &(socklen_t){sizeof(info)}) < 0 ||
	       info[SK_MEMINFO_RMEM_ALLOC] > info[SK_MEMINFO_RCVBUF] / HELD_SHARE;
}

void inbox_done(struct inbox *box)
{
	if (box->holds)
		(void)reset_offset(box->fd);
	*box = (struct inbox){.fd = -1};
}
