/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Asking other machines, each for a few seconds at most: their ports, the masters' clocks, names. */
#include <stdbool.h>
#include <sys/socket.h>

#include "tools/vipctl/doctor/facts.h"

/* Tries all at once, and fills in how each answered. */
void probe_dial(struct peer *peers, size_t n);
/* Asks each for its /health, for the Date of the answer above all. */
void probe_masters(struct master *masters, size_t n);
/* Asks for the name's address: vipd's own server, this machine's resolver, and each server of /etc/resolv.conf. */
void probe_name(struct name_facts *name);
/* Looks the name up by all that nsswitch.conf lists, such as /etc/hosts. NAME_SILENT: no answer in time. */
enum name_answer probe_as_program(struct name_facts *name, int wait_ms);
/* Whether vipd is in another network namespace, so that look-ups from here say nothing. `names` is of /v1/doctor. */
bool probe_is_elsewhere(json_object *names);

struct server_question {
	struct ip_addr server;
	int pid; /* from whose network namespace it is asked; 0: from this one */
	enum server_answer *answer;
	enum name_reply *reply; /* This may be NULL. It tells a denial from a refusal. */
};

/* Asks all at once for the same name. */
void probe_servers(const struct name_facts *name, const struct server_question *list, size_t n);
/* The MTU of the path to this address, as far as the kernel knows; 0: there is none. Sends nothing. */
int probe_mtu(const struct ip_addr *address);
