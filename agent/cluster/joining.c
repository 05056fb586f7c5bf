/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/joining.h"

/* The message about a failed join names at most this many addresses, and only counts the rest. */
#define NAMED_MAX 3

static const struct {
	const char *name, *advice;
} off_causes[] = {
	[OVERLAY_OFF_NO_KEY] = {"no-key", "; " JOIN_KEY_FIX},
	[OVERLAY_OFF_BAD_KEY_FILE] = {"bad-key-file", "; remove the key file, then " JOIN_KEY_FIX},
	[OVERLAY_OFF_PORT_TAKEN] = {"port-taken", ""}, /* The error text has the advice already. */
	[OVERLAY_OFF_ERROR] = {"overlay-off", "; vipctl doctor checks this node's network"},
};

static const struct {
	const char *name, *what, *advice;
	bool names_port;
} failure_causes[_FAILURE_N] = {
	[FAILURE_REFUSED] = {"no-vipd", "no vipd listens",
		"run vipctl join there, or start vipd with the key, or correct `contacts`; a "
		"firewall that rejects connections looks the same",
		true},
	[FAILURE_UNREACHABLE] = {"unreachable", "unreachable",
		"start the host, or check the routes and open the port for TCP and UDP in the "
		"firewalls",
		true},
	[FAILURE_SILENT] = {"no-answer", "no answer",
		"open it for TCP and UDP in the firewalls, or start the host", true},
	[FAILURE_STALLED] = {"stalled", "a program listens, but does not answer",
		"check there that it is vipd, and that it gets CPU time", true},
	[FAILURE_OTHER_PROGRAM] = {"other-program", "a program that is no vipd answers",
		"correct `contacts` or `overlay_port`; or stop it, unless it is dcos-net", true},
	[FAILURE_SAME_ID] = {"same-id", "the same id as this node, because a state_dir was copied",
		"remove the file `node` from the copy, and restart vipd there"},
	[FAILURE_REJECTED] = {"rejected",
		"this node is rejected, probably for another key or cluster name",
		"the log there says which; make the key file and `cluster` the same on both"},
	[FAILURE_OTHER_CLUSTER] = {"other-cluster", "another cluster name",
		"set the same `cluster` on both nodes, and restart vipd"},
	[FAILURE_OTHER_KEY] = {"other-key", "another key",
		"if a node has missed a change of the key, copy the key file to it, then: "
		"systemctl "
		"reload vipd. If one was rebuilt, run vipctl join --force - there, and only "
		"there"},
};

nsec_t joining_deadline(const struct joining *j)
{
	return j->since + JOIN_TIME + (j->answered ? JOIN_TIME_ANSWERED : 0);
}

enum join_state joining_state(const struct joining *j, nsec_t now)
{
	if (j->joined)
		return JOIN_JOINED;
	if (!j->has_peers)
		return JOIN_ALONE;
	return now < joining_deadline(j) ? JOIN_JOINING : JOIN_FAILED;
}

const char *join_state_text(enum join_state state)
{
	static const char *const texts[] = {
		[JOIN_ALONE] = "alone",
		[JOIN_JOINING] = "joining",
		[JOIN_FAILED] = "not-joined",
		[JOIN_JOINED] = "joined",
	};

	return texts[state];
}

/*
 * Lists the addresses to which connecting ended with `failure`: "10.0.0.1, 10.0.0.2, 10.0.0.3 and 2 more". Caller
 * frees.
 */
static char *name_addresses(const struct failures *f, enum failure failure)
{
	AUTO_FREE char *names = xstrdup("");
	char address[IP_ADDR_STRLEN];
	size_t n = 0;

	for (size_t i = 0; i < FAILURES_MAX; i++) {
		char *before = names;

		if (f->calls[i].failure != failure || n++ >= NAMED_MAX)
			continue;
		names = xasprintf("%s%s%s", before, *before ? ", " : "",
			ip_addr_format(&f->calls[i].address, address));
		free(before);
	}
	return n > NAMED_MAX ? xasprintf("%s and %zu more", names, n - NAMED_MAX) : STEAL(names);
}

struct join_cause joining_cause(enum overlay_off off, const char *off_text,
	const struct failures *failures, unsigned int port)
{
	enum failure failure = failures ? failures_clearest(failures) : FAILURE_NONE;
	AUTO_FREE char *names = NULL, *where = NULL;

	if (off != OVERLAY_ON)
		return (struct join_cause){off_causes[off].name,
			xasprintf("%s%s", off_text, off_causes[off].advice),
			off == OVERLAY_OFF_ERROR};
	if (failure == FAILURE_NONE)
		return (struct join_cause){
			"unknown", xstrdup("no other node has answered; run vipctl doctor"), true};
	names = name_addresses(failures, failure);
	where = failure_causes[failure].names_port ? xasprintf(" on port %u", port) : xstrdup("");
	return (struct join_cause){failure_causes[failure].name,
		xasprintf("%s: %s%s; %s", names, failure_causes[failure].what, where,
			failure_causes[failure].advice),
		failure == FAILURE_SILENT || failure == FAILURE_UNREACHABLE};
}
