/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module decides what `expose`, `unexpose` and `pool create --labels` have to change in the
 * cluster's pools, or why they must refuse. An entrance is a host name or port by which outside
 * clients reach a VIP. The module is pure.
 *
 * A pool is a load balancer for outside clients: a part of HAProxy's configuration that some nodes run.
 */
#include "tools/vipctl/expose/exposure.h"

struct expose_request {
	enum { REQUEST_EXPOSE, REQUEST_UNEXPOSE, REQUEST_LABELS, REQUEST_PROXIES } action;
	struct entrance entrance;
	/* This is the VIP as the user typed it; entrance.vip may have its full name. */
	const char *typed_vip;
	/* The pool gets this address, which is already validated. With NULL it keeps its
	 * address. */
	const char *address;
	/* The pool gets this IPv6 address beside an IPv4 `address`. NULL changes nothing. */
	const char *address6;
	/* The pool trusts proxies in these networks. NULL changes nothing, and "" removes all. */
	const char *proxies;
	bool allows_all; /* With --allow=all, the entrance drops its list of allowed networks. */
	bool ends_login; /* With --login=none, the site no longer asks for a password. */
	/* With --certificate=auto, vipd orders a certificate in place of the operator's file. */
	bool orders_certificate;
	/* With --address=all, the entrance is no longer limited to certain addresses. */
	bool at_all_addresses;
	/* Services may open these ports of the pool by their labels. NULL changes nothing. */
	const char *ports;
	bool shared_hosts;
	bool marathon_lb; /* The user gave --marathon-lb, the old spelling of --labels. */
};

struct expose_plan {
	/* This text says why the command is refused, or is NULL. A refused plan must not be
	 * applied. */
	char *refusal;
	/* If this text is not NULL, the command is refused with it unless `old_vip` has a usable backend. */
	char *refusal_if_stopped;
	enum { PLAN_KEEP, PLAN_WRITE, PLAN_DELETE } step;
	char *pool;
	int64_t version; /* This is the pool's current version, or 0 for a new pool. */
	char *document;  /* PLAN_WRITE stores this as the pool's new document. */
	char *entrance;  /* This names the entrance that is replaced or removed, or is NULL. */
	/* The replaced or removed entrance has led to this VIP or redirect target. */
	char *old_vip;
	/* Before the change, requests for the host name go to this VIP. It may be NULL. */
	char *vip_so_far;
	/* These lines tell the user of side effects, such as dropped options. They may be NULL. */
	char *remarks;
	/* The command is refused only because its result exists already, as on a second run. */
	bool is_already_done;
};

/* `pools` is what GET /v1/pools answers. */
struct expose_plan expose_plan(const struct expose_request *r, json_object *pools);
void expose_plan_done(struct expose_plan *p);
