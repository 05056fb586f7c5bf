/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Nomad, Consul and Docker on this node, as far as vipd.conf names them. Hands their services to services.h. */
#include "agent/base/host_ports.h"
#include "agent/sources/services/services.h"

struct locals;

/* Those that `config` names, for services_new(). */
struct programs locals_programs(const struct config *config);
/* All that it is handed must outlive it. ports_read() is called when locals_ports() may have changed. */
struct locals *locals_new(sd_event *loop, const struct config *config, struct services *services,
	void (*ports_read)(void *userdata), void *userdata);
struct locals *locals_free(struct locals *l); /* takes NULL; returns NULL */
/* This node has other addresses or another configuration; call it after services_update(). */
void locals_update(struct locals *l);
/* As Docker has last told them. Valid until the loop goes on. */
const struct host_ports *locals_ports(const struct locals *l);

struct local_status {
	const char *name;
	/* "ok", "away", "starting", "stopping", "no leader", "refused", "no token", "failing" */
	const char *state;
	size_t n_services;
	const char *problem, *fix; /* sentences; NULL: all is well */
};

/* Returns their number. Valid until the loop goes on. */
size_t locals_status(const struct locals *l, struct local_status ret[static LOCALS_MAX]);
