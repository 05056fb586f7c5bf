/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The services of this node. It follows the files, takes what tags offer, and connects the instances (instance.h) with
 * their checks, leases and units. The file `own-services` in the state directory keeps for the next vipd the last good
 * version of each section, the last result of each check, and the tagged services. Those end with a reboot if their
 * program gives them new ports then.
 */
#include <systemd/sd-event.h>

#include "agent/cluster/cluster.h"
#include "agent/readiness/ports/listeners.h"
#include "agent/sources/services/checks.h"
#include "agent/sources/services/files.h"
#include "agent/sources/services/hosts.h"
#include "agent/sources/services/projects.h"
#include "agent/sources/services/withheld.h"

struct own_services;

/* changed() is called whenever the list, a check's result or a problem may have changed. All arguments must outlive the
 * result. Returns 0 or a negative errno. */
int own_services_new(sd_event *loop, const struct config *config, const struct node *node,
	struct cluster *cluster, const struct hosts *hosts, struct programs programs,
	void (*changed)(void *userdata), void *userdata, struct own_services **ret);
struct own_services *own_services_free(struct own_services *o); /* takes NULL; returns NULL */

/* Reads the files: at the start, and when this node has other addresses or another configuration. */
void own_services_update(struct own_services *o);

/* Replaces all services that come from the tags of Nomad, Consul and Docker. */
void own_services_set_tagged(
	struct own_services *o, const struct offered_list *const *lists, size_t n);

/* Delivers an event whose only effect can be EFFECT_TELL. */
void own_services_deliver(struct own_services *o, struct instance *in, struct instance_event e);

struct target_finder {
	/* Sets *ret to where a DNAT rule leads from a port of this node, or to zeros if no rule does. Returns false if
	 * that is not known yet. */
	bool (*find)(void *userdata, const struct service_key *port, struct service_key *ret);
	void *userdata;
};
/* Call this when one of this host's ports may have changed. It tells the checks and the leases, and updates each
 * service's DNAT targets (offered.targets). These are kept over a restart, but not over a reboot. */
void own_services_follow_ports(
	struct own_services *o, const struct listeners *ports, const struct target_finder *finder);

/* Returns this node's services with the states of their checks; those from files come first. The list is valid until
 * the next change. */
const struct offered_list *own_services_list(const struct own_services *o);
const struct instances *own_services_instances(const struct own_services *o);
/* Returns whether the list is complete. After a start without the state file, vipd does not know which checks passed
 * before. The result is then false until each check has run once and the tagged services are set. */
bool own_services_are_known(const struct own_services *o);
/* Changes of these two are saved at the next own_services_set_tagged(). */
struct projects *own_services_projects(struct own_services *o);
struct withheld *own_services_withheld(struct own_services *o);
const struct checks *own_services_checks(const struct own_services *o);
const struct mistakes *own_services_mistakes(const struct own_services *o);
