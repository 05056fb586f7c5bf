/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "xfrm.h"

#include "batch.h"

#include <errno.h>
#include <libmnl/libmnl.h>
#include <linux/xfrm.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct reader {
	xfrm_fn fn;
	void *userdata;
};

/*
 * Returns whether the module xfrm_user is loaded, without opening an XFRM socket, which would load it. The module has a
 * netlink socket of its own, and the second column of /proc/net/netlink is each socket's protocol.
 */
static bool is_loaded(void)
{
	FILE *f = fopen("/proc/thread-self/net/netlink", "re");
	bool found = false;
	char line[256];

	if (!f)
		return false;
	while (!found && fgets(line, sizeof(line), f))
		found = strtol(line + strcspn(line, " "), NULL, 10) == NETLINK_XFRM;
	fclose(f);
	return found;
}

static struct ip_addr to_address(uint8_t family, const xfrm_address_t *bytes)
{
	struct ip_addr a = {family};

	memcpy(a.bytes, bytes, ip_addr_len(family));
	return a;
}

static int on_policy(void *userdata, const struct nlmsghdr *message)
{
	const struct reader *r = userdata;
	struct xfrm_userpolicy_info info;
	struct xfrm_policy policy;
	const struct nlattr *a;

	if (mnl_nlmsg_get_payload_len(message) < sizeof(info))
		return -EBADMSG;
	/* Copy the struct, because it has 64-bit fields and netlink aligns its payload to only 4 bytes. */
	memcpy(&info, mnl_nlmsg_get_payload(message), sizeof(info));
	if (info.dir != XFRM_POLICY_OUT)
		return 0;
	policy = (struct xfrm_policy){
		.source = to_address((uint8_t)info.sel.family, &info.sel.saddr),
		.destination = to_address((uint8_t)info.sel.family, &info.sel.daddr),
		.source_length = info.sel.prefixlen_s,
		.destination_length = info.sel.prefixlen_d,
		.protocol = info.sel.proto,
		.priority = info.priority,
		.blocks = info.action == XFRM_POLICY_BLOCK,
		.is_narrow = info.sel.sport_mask || info.sel.dport_mask};
	mnl_attr_for_each(a, message, sizeof(info))
	{
		uint16_t type = mnl_attr_get_type(a);

		if (type == XFRMA_IF_ID && mnl_attr_get_u32(a))
			return 0;
		/* The first 32 bits of XFRMA_MARK are the mark's value. */
		policy.is_narrow |= type == XFRMA_MARK && mnl_attr_get_u32(a);
		policy.transforms |= type == XFRMA_TMPL && info.action == XFRM_POLICY_ALLOW;
	}
	r->fn(r->userdata, &policy);
	return 0;
}

int xfrm_each_policy(xfrm_fn fn, void *userdata)
{
	const struct nlmsghdr request = {
		NLMSG_HDRLEN, XFRM_MSG_GETPOLICY, NLM_F_REQUEST | NLM_F_DUMP};
	struct batch b;
	int r;

	if (!is_loaded())
		return 0;
	r = batch_open(&b, NETLINK_XFRM, 1);
	if (r < 0)
		return r;
	r = batch_request(&b, &request, on_policy, &(struct reader){fn, userdata});
	batch_done(&b);
	return r;
}

int xfrm_watch(void)
{
	return batch_socket(NETLINK_XFRM, SOCK_NONBLOCK, 1U << (XFRMNLGRP_POLICY - 1));
}
