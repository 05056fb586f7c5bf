/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/kept.h"

#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <systemd/sd-daemon.h>

#include "agent/base/sockaddr.h"
#include "agent/base/util.h"

/* The overlay has four sockets, HTTP one, and DNS one and two for each address. As FileDescriptorStoreMax= of the unit. */
#define KEPT_MAX 64
/* Old datagrams in a socket, which are dropped. */
#define STALE_MAX 100000

static int handed[KEPT_MAX];
static int n_handed;
static bool ending;

void kept_begin(void)
{
	int n = sd_listen_fds(1);

	for (int i = 0; i < n; i++)
		if (n_handed < KEPT_MAX)
			handed[n_handed++] = SD_LISTEN_FDS_START + i;
		else
			close(SD_LISTEN_FDS_START + i);
}

static bool is_bound_to(int fd, const struct sockaddr *address, int type)
{
	struct sockaddr_storage own = {0};
	socklen_t len = sizeof(own), type_len = sizeof(int);
	int own_type = 0;
	struct ip_addr a, b = sockaddr_address(address);

	if (getsockname(fd, (struct sockaddr *)&own, &len) < 0 ||
		getsockopt(fd, SOL_SOCKET, SO_TYPE, &own_type, &type_len) < 0)
		return false;
	a = sockaddr_address((struct sockaddr *)&own);
	return own_type == type && own.ss_family == address->sa_family && ip_addr_equal(&a, &b) &&
	       sockaddr_port((struct sockaddr *)&own) == sockaddr_port(address);
}

int kept_take_unread(const struct sockaddr *address, int type)
{
	for (int i = 0; i < n_handed; i++) {
		int fd = handed[i];

		if (!is_bound_to(fd, address, type))
			continue;
		handed[i] = handed[--n_handed];
		return fd;
	}
	return -1;
}

int kept_take(const struct sockaddr *address, int type)
{
	int fd = kept_take_unread(address, type);
	char byte;

	for (int k = 0; fd >= 0 && type == SOCK_DGRAM && k < STALE_MAX &&
			recv(fd, &byte, 1, MSG_DONTWAIT) >= 0;)
		k++;
	return fd;
}

/* "tcp 10.0.0.1 61420": a name for systemd, without colons. */
static char *name_of(int fd)
{
	struct sockaddr_storage own = {0};
	socklen_t len = sizeof(own), type_len = sizeof(int);
	char text[IP_ADDR_STRLEN] = "";
	struct ip_addr a;
	int type = 0;

	getsockname(fd, (struct sockaddr *)&own, &len);
	getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &type_len);
	a = sockaddr_address((struct sockaddr *)&own);
	if (a.family)
		ip_addr_format(&a, text);
	for (char *p = text; *p; p++)
		if (*p == ':')
			*p = '_';
	return xasprintf("%s %s %u", type == SOCK_DGRAM ? "udp" : "tcp", text,
		sockaddr_port((struct sockaddr *)&own));
}

void kept_add(int fd)
{
	AUTO_FREE char *name = name_of(fd);
	AUTO_FREE char *text = xasprintf("FDSTORE=1\nFDPOLL=0\nFDNAME=%s", name);

	(void)sd_pid_notify_with_fds(0, 0, text, &fd, 1);
}

static void forget(int fd)
{
	AUTO_FREE char *name = name_of(fd);

	(void)sd_notifyf(0, "FDSTOREREMOVE=1\nFDNAME=%s", name);
}

void kept_close(int fd)
{
	if (!ending)
		forget(fd);
	close(fd);
}

void kept_drop_rest(void)
{
	while (n_handed > 0)
		kept_close(handed[--n_handed]);
}

void kept_end(void)
{
	ending = true;
}
