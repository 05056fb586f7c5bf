/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Notices that the programs of this host no longer get the addresses of VIPs.
 *
 * It looks up the name of vipd's name server through glibc: when the first VIP with a name appears, when resolv.conf or
 * nsswitch.conf changes, after a registration with systemd-resolved, and at regular times. It also reads /etc/hosts.
 * Failures are a problem only after a look-up has worked, because a host may never use names.
 *
 * It does not see look-ups that an overloaded or restarting resolver drops. A vipd that starts with
 * a broken resolv.conf does not know that names have resolved before, so only `why` and `doctor`
 * report that.
 */
#include <systemd/sd-event.h>

#include "agent/dns/dns.h"
#include "agent/dns/resolved.h"

/* The messages that the daemon and `vipctl why` share. The %s in NAMES_FAIL is `file` of struct name_state. */
#define NAMES_FAIL "names of VIPs do not resolve on this node any more: %s does not lead to vipd"
#define NAMES_FAIL_FIX                                                            \
	"undo the last change of that file, or start the resolver that it names " \
	"(docs/operate/resolvers.md)"
/* `vipctl doctor` shares these, too. The %s is the name server that does not know vipd's zones. */
#define SOME_LOOK_UPS_FAIL                                                                   \
	"some look-ups of VIPs' names fail: /etc/resolv.conf has `options rotate`, and its " \
	"server %s does not know these names"
#define SOME_LOOK_UPS_FIX "remove `rotate` or that server from /etc/resolv.conf"
#define SOME_PROGRAMS_FAIL                                                                     \
	"programs with their own resolver, such as static Go, musl and gRPC, do not find the " \
	"names of VIPs: the server %s of /etc/resolv.conf does not know them"
#define SOME_PROGRAMS_FIX \
	"let /etc/resolv.conf name only a resolver that asks vipd (docs/operate/resolvers.md)"
#define ANSWERS_DROPPED \
	"look-ups of VIPs' names fail on this node: its firewall drops vipd's answers"
#define ANSWERS_DROPPED_FIX \
	"let the firewall pass UDP from port 53 to loopback and the bridges of containers"
#define HOSTS_ENTRY_FIX "remove the name from that line"

/* A name in /etc/hosts that is in one of vipd's zones. */
struct hosts_entry {
	char *name;
	struct ip_addr address;
	bool is_wrong; /* A VIP has this name, but another address. */
	char *text;    /* The message to show if `is_wrong` is set. */
};

struct name_state {
	bool have_resolved; /* A look-up has succeeded at some time since vipd started. */
	bool fail;          /* The last few look-ups have all failed. */
	bool works;         /* The last look-up has succeeded. */
	/* Programs ask a systemd-resolved with which vipd cannot register, and names do not resolve in another way. */
	bool is_unregistered;
	bool servers_have_led_here; /* A server of /etc/resolv.conf has given vipd's address at some time. */
	/* Names fail for only some programs or look-ups, or else the text is empty. That is a problem only with
	 * `is_problem`: on a host that was always so, nobody has set the names up. */
	struct {
		char text[256];
		const char *fix;
		bool is_problem;
	} partial;
	/* The file that probably causes a failure: /etc/resolv.conf or /etc/nsswitch.conf. */
	const char *file;
	size_t n_entries;
	struct hosts_entry *entries;
};

/* `config`, `node`, `dns` and `resolved` must outlive the result. `resolved` may be NULL. */
struct name_check *name_check_new(sd_event *loop, const struct config *config,
	const struct node *node, struct dns *dns, const struct resolved *resolved);
struct name_check *name_check_free(struct name_check *c); /* takes NULL; returns NULL */
/* Notices changed files, and starts a look-up if one is due. Call it about once a second; it waits for nothing. */
const struct name_state *name_check_update(struct name_check *c);
