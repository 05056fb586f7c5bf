/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Knows whether an IPsec policy may apply to packets to VIPs. IPVS applies no policy, so they then need the chain
 * `reroute` (ipvs/nft_rules.h). Each outgoing packet passes that chain, so no other host gets it.
 *
 * The kernel reports a new policy at once, and packets to VIPs follow it a few milliseconds later than direct ones. One
 * that comes while vipd is stopped applies when vipd starts.
 */
#include <stdbool.h>
#include <systemd/sd-event.h>

/* Set the first three fields, and then call ipsec_watch(). */
struct ipsec {
	sd_event *loop;
	/* This is called when a report of the kernel has set `applies`. */
	void (*found)(void *userdata);
	void *userdata;
	bool applies;        /* The node has a policy for TCP or UDP. */
	sd_event_source *io; /* The kernel's reports; NULL if there are none. */
};

void ipsec_watch(struct ipsec *i);
/* Reads the policies. Only this call clears `applies`, so policies that come and go do not change the rules each
 * time. */
void ipsec_check(struct ipsec *i);
void ipsec_done(struct ipsec *i);
