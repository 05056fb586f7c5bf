/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The services that nodes offer themselves, as a source (table/source.h): tells the other nodes what this one offers
 * (own.h), and collects what they offer (hosts.h). No server, no leader: every node makes the same offers of the same
 * documents.
 *
 * It is complete when this node has all documents of a neighbour, or has nobody to join. Until then the documents in the
 * file `known-services` count. They are exchanged like any others, so the newest version wins, whichever disk it is on.
 */
#include <systemd/sd-event.h>

#include "agent/cluster/facts/facts.h"
#include "agent/sources/services/checks.h"
#include "agent/sources/services/files.h"
#include "agent/sources/services/own.h"
#include "agent/table/source.h"

struct services;

struct services_handler {
	void (*checked)(void *userdata); /* a health check of this node may have another result */
	void *userdata;
};

/* All that it is handed must outlive it. 0 or a negative errno. */
int services_new(sd_event *loop, const struct config *config, const struct node *node,
	struct cluster *cluster, struct facts *facts, struct programs programs,
	const struct services_handler *handler, struct services **ret);
struct services *services_free(struct services *s); /* takes NULL; returns NULL */

struct source *services_source(struct services *s);
/* Reads this node's files: at the start, and when it has other addresses or another configuration. */
void services_update(struct services *s);
/* Looks whether this node still waits for others. */
void services_check_complete(struct services *s);

/* Replaces this node's services that tags offer. */
void services_set_tagged(struct services *s, const struct offered_list *const *lists, size_t n);
/* As projects_decide(). After a start, it waits a few seconds for the services of the other nodes. */
bool services_decide_projects(struct services *s, const struct offered_list *reading);
const struct projects *services_projects(const struct services *s);
/* Holds a container out for so many microseconds from the next reading on; 0 lets it go. */
void services_hold(struct services *s, const char *id, uint64_t duration);
const struct withheld *services_withheld(const struct services *s);
/* As own_services_follow_ports(). */
void services_follow_ports(
	struct services *s, const struct listeners *ports, const struct target_finder *finder);

/* Valid until the loop goes on, or one of them changes. */
const struct offered_list *services_own(const struct services *s);
const struct instances *services_instances(const struct services *s);
/* As own_services_deliver(). */
void services_deliver(struct services *s, struct instance *in, struct instance_event e);

/* How many services are offered, by this node and by all. */
size_t services_count(const struct services *s, size_t *ret_own);
/* What is wrong in this node's files; and how many services stay in their last good version because of it. */
const struct mistakes *services_mistakes(const struct services *s);
size_t services_count_kept(const struct services *s);
/* As hosts_list_remembered(), once these nodes have had time to start. */
struct ip_addr *services_list_remembered(const struct services *s, size_t *ret_n);
/* See hosts_find_remembered(). */
const struct document_head *services_find_remembered(
	const struct services *s, const struct ip_addr *address);

/* As checks_list(), and then the tagged services whose last result only holds (sources/local/holds.h), or whose
 * lease has ended (leases.h). */
struct check_result *services_checks(const struct services *s, size_t *ret_n);
/* What the check of a backend on any node says; NULL: nothing is known. The caller frees. */
char *services_problem(const struct services *s, const struct vip_backend *b);
/* The same with what a check by HTTP has asked. Only a `trusted` reader gets what a command or another program has written. */
char *services_answer(const struct services *s, const struct vip_backend *b, bool trusted);
