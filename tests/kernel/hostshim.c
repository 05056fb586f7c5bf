/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * For LD_PRELOAD under vipd: faults of a host that a namespace cannot have by itself.
 *
 *   HOSTSHIM_CLOCK=N    the time of day is N seconds ahead
 *   HOSTSHIM_NO_DUMMY=1 the kernel lacks the module dummy: it is asked for a kind of link that does not exist
 *   HOSTSHIM_IPSET=N    the kernel refuses each protocol of ipset above N; Linux before 5.0 has 6. This is only for vipd's
 *                       own requests, because libipset asks the kernel for its protocol
 */
#include <linux/netfilter/ipset/ip_set.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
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

/* Every kernel refuses the protocol 0, with the error that an old one has for a new protocol. */
static void limit_ipset_protocol(int fd, void *bytes, size_t n, long newest)
{
	struct ipset_request {
		struct nlmsghdr header;
		struct nfgenmsg netfilter;
		struct nlattr first;
		unsigned char protocol;
	} *request = bytes;
	int family = 0, protocol = 0;
	socklen_t size = sizeof(int);

	getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &family, &size);
	getsockopt(fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &size);
	if (family == AF_NETLINK && protocol == NETLINK_NETFILTER && n >= sizeof(*request) &&
		NFNL_SUBSYS_ID(request->header.nlmsg_type) == NFNL_SUBSYS_IPSET &&
		request->first.nla_type == IPSET_ATTR_PROTOCOL && request->protocol > newest)
		request->protocol = 0;
}

ssize_t send(int fd, const void *bytes, size_t n, int flags)
{
	const char *newest = getenv("HOSTSHIM_IPSET");

	if (newest)
		limit_ipset_protocol(fd, (void *)bytes, n, strtol(newest, NULL, 10));
	return sendto(fd, bytes, n, flags, NULL, 0);
}
