/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module looks a name of vipd up from inside this host's containers. check_containers.c turns
 * the results into findings.
 */
#include "agent/dns/name_servers.h"

enum server_answer {
	SERVER_NOT_ASKED,
	SERVER_RIGHT,
	SERVER_IGNORANT, /* The server answers, but not with the name's address. */
	SERVER_SILENT,   /* The server does not answer, or nothing listens on its port. */
};

struct guest_bridge;

/* A group has the containers with the same bridge and the same name servers. */
struct container_group {
	size_t n_containers;
	int pid; /* This process runs in the group's first container. */
	const struct guest_bridge *bridge;
	/* Why vipd's rules may miss the look-ups of these containers; NULL if they catch them. */
	const char *not_caught;
	struct name_servers servers;
	enum server_answer answers[NAME_SERVERS_MAX];
};

struct containers {
	/* No containers can be found, because this user may not inspect others' processes. */
	bool hidden;
	size_t n;
	struct container_group *groups;
	/* This many containers have vipd's zone in their search list and the option `ndots:0`. The first has this process. */
	size_t n_searching_last;
	int searching_last;
};

struct facts;

/* Finds the containers and asks their servers. `f` must already have the host's addresses, its
 * bridges and the name to look up. A query that vipd may not catch goes only to this host. */
void containers_read(const struct facts *f, struct containers *ret);
