/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * For LD_PRELOAD under vipd: faults of a host that a namespace cannot have by itself.
 *
 *   HOSTSHIM_CLOCK=N    the time of day is N seconds ahead
 *   HOSTSHIM_NO_DUMMY=1 the kernel lacks the module dummy: it is asked for a kind of link that does not exist
 */
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *ret)
{
	int r = (int)syscall(SYS_clock_gettime, clock, ret);

	if (r == 0 && clock == CLOCK_REALTIME)
		ret->tv_sec += strtol(getenv("HOSTSHIM_CLOCK") ?: "0", NULL, 10);
	return r;
}

time_t time(time_t *ret)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	if (ret)
		*ret = now.tv_sec;
	return now.tv_sec;
}

ssize_t sendto(
	int fd, const void *bytes, size_t n, int flags, const struct sockaddr *to, socklen_t to_len)
{
	char *kind =
		getenv("HOSTSHIM_NO_DUMMY") ? memmem(bytes, n, "dummy", sizeof("dummy")) : NULL;

	if (kind && (!to || to->sa_family == AF_NETLINK))
		*kind = 'x';
	return syscall(SYS_sendto, fd, bytes, n, flags, to, to_len);
}

ssize_t send(int fd, const void *bytes, size_t n, int flags)
{
	return sendto(fd, bytes, n, flags, NULL, 0);
}
