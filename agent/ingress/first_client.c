/* SPDX-License-Identifier: GPL-2.0-or-later */
/* A raw socket gets a copy of each TCP packet to the watched address. Unlike polling the kernel's list of sockets, that
 * misses no short connection. */
#include "agent/ingress/first_client.h"

#include <unistd.h>

#include "agent/base/loop.h"
#include "agent/base/sockaddr.h"
#include "agent/base/util.h"

/* At most this many packets are discarded from a new raw socket. That is more than its receive buffer holds. */
#define STRAY_MAX 1024

struct first_client {
	struct ip_addr address;
	/* This watches the raw socket, and is NULL once the first client has come. */
	sd_event_source *watch;
	void (*seen)(void *userdata);
	void *userdata;
};

static int on_packet(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct first_client *f = userdata;
	struct sockaddr_storage from;
	socklen_t size = sizeof(from);
	struct ip_addr source;

	if (recvfrom(fd, NULL, 0, 0, (struct sockaddr *)&from, &size) < 0)
		return 0;
	source = sockaddr_address((struct sockaddr *)&from);
	/* A packet from the address itself comes from a program on this host, not from a client. */
	if (ip_addr_equal(&source, &f->address))
		return 0;
	f->watch = sd_event_source_disable_unref(f->watch);
	f->seen(f->userdata);
	return 0;
}

struct first_client *first_client_new(
	sd_event *loop, const struct ip_addr *address, void (*seen)(void *userdata), void *userdata)
{
	struct sockaddr_storage own;
	socklen_t size = sockaddr_make(address, 0, &own);
	int fd = socket(address->family, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, IPPROTO_TCP);
	struct first_client *f;

	if (fd < 0)
		return NULL;
	if (bind(fd, (struct sockaddr *)&own, size) < 0) {
		close(fd);
		return NULL;
	}
	/* Discard what arrived before bind(), when the socket still got the packets for all addresses. */
	for (int i = 0; i < STRAY_MAX && recv(fd, NULL, 0, 0) >= 0; i++)
		continue;
	f = xcalloc(1, sizeof(*f));
	*f = (struct first_client){*address, loop_watch(loop, fd, on_packet, f), seen, userdata};
	sd_event_source_set_io_fd_own(f->watch, true);
	return f;
}

bool first_client_has_come(const struct first_client *f)
{
	return !f->watch;
}

struct first_client *first_client_free(struct first_client *f)
{
	if (f)
		sd_event_source_disable_unref(f->watch);
	free(f);
	return NULL;
}
