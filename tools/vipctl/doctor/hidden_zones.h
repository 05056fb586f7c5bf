/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * vipd answers for all of services_zone. So it hides a zone of the host's name servers that has this name, or lies below
 * it. This module asks those servers for the SOA record of each name that may be such a zone.
 *
 * Nobody can list the zones below a name. The candidates are the domains that the host itself uses, and their parents. No
 * name of a service is sent. Only an SOA in the answer counts: one that comes with a denial is a parent's, or made up.
 *
 * The queries bypass vipd's rules, which needs root. A resolver on this host cannot bypass them, so what lies behind it
 * stays unseen. Only systemd-resolved tells which servers it asks.
 */
#include <arpa/nameser.h>

#include "agent/base/util.h"
#include "ipvs/model.h"

struct facts;

/* At most so many names are asked for, at so many servers. */
#define ZONE_CANDIDATES_MAX 8
#define ZONE_SERVERS_MAX 8

struct zone_candidates {
	size_t n;
	char names[ZONE_CANDIDATES_MAX][NS_MAXCDNAME + 1]; /* The first is services_zone itself. */
};

struct hidden_zone {
	char name[NS_MAXCDNAME + 1]; /* The name is empty if no zone is hidden. */
	struct ip_addr server;
};

/* Queries that are under way. Initialize it with zeros. */
struct zone_search {
	struct zone_candidates candidates;
	size_t n_servers;
	struct ip_addr servers[ZONE_SERVERS_MAX];
	int sockets[ZONE_SERVERS_MAX];
	nsec_t deadline;
};

/* Sends the queries, and does not wait. It uses the texts, the configuration and the table in `f`. */
void zone_search_begin(struct zone_search *s, const struct facts *f);
/* Returns the first candidate that a server has. It waits only for what is left of a short time since the beginning. */
struct hidden_zone zone_search_end(struct zone_search *s);

/* The remaining functions are pure. */
struct zone_candidates zone_candidates_find(const struct facts *f);
/* Returns whether this DNS message answers with the SOA of `zone`, and that is neither a vipd's nor one of the empty zones
 * that resolvers have built in. */
bool zone_is_real(const uint8_t *message, size_t n, const char *zone);
