/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Why links to other nodes could not be opened: the last failure for each address that this node has called. Its size is
 * fixed, and a caller without the key adds nothing to it. Pure: times are arguments.
 */
#include "agent/base/util.h"
#include "ipvs/model.h"

/* The ways in which a call can fail. The later a value is in this list, the more it says about why a node cannot
 * join. */
enum failure {
	FAILURE_NONE,
	FAILURE_REFUSED,       /* The other host's kernel has refused the connection. */
	FAILURE_UNREACHABLE,   /* No route leads there, or an ICMP error has come back. */
	FAILURE_SILENT,        /* The SYN has got no answer. */
	FAILURE_STALLED,       /* TCP has connected, but this node's greeting has got no answer. */
	FAILURE_OTHER_PROGRAM, /* The answer was not the greeting of a vipd. */
	FAILURE_SAME_ID,       /* The other side has this node's id. */
	/* The other side has closed the connection after the greeting. A vipd gives no reason to a caller that has not
	 * proved that it has the key. */
	FAILURE_REJECTED,
	/* The next two are reasons for a rejection. This node learns them from the other side's greeting, if that side
	 * calls this node, too. */
	FAILURE_OTHER_CLUSTER,
	FAILURE_OTHER_KEY,
	_FAILURE_N,
};

/* The most failed calls that are kept, which is as many as there can be contacts. The oldest is dropped first. */
#define FAILURES_MAX 64
/* Within FAILURES_LOG_TIME, the log names at most FAILURES_LOGGED nodes that have rejected this one, and as many that
 * this one has rejected. It names each only once. */
#define FAILURES_LOGGED 16
#define FAILURES_LOG_TIME (300 * NSEC_PER_SEC)

struct failed_call {
	struct ip_addr address;
	enum failure failure;
	nsec_t at;
};

struct logged_address {
	struct ip_addr address;
	nsec_t until;
};

/* The failed calls, and the addresses that the log has named. Initialize it with zeros. */
struct failures {
	struct failed_call calls[FAILURES_MAX];
	struct logged_address logged_out[FAILURES_LOGGED], logged_in[FAILURES_LOGGED];
};

/* Notes how this node's call to `to` has ended; FAILURE_NONE means success. Returns true if a rejection should be
 * logged. */
bool failures_note_out(
	struct failures *f, const struct ip_addr *to, enum failure failure, nsec_t now);
/* Notes that this node has rejected a caller for FAILURE_OTHER_KEY or FAILURE_OTHER_CLUSTER. Returns true if that
 * should be logged. */
bool failures_note_in(
	struct failures *f, const struct ip_addr *from, enum failure failure, nsec_t now);
/* Returns the noted failure that says most about why this node cannot join, or FAILURE_NONE if there is none. */
enum failure failures_clearest(const struct failures *f);
