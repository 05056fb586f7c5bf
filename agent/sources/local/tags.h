/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What the tags of Nomad and Consul and the labels of containers mean (docs/reference/tags.md). Tenants write them, so a tag cannot
 * name an address or a command, and a mistake concerns only its own service. Pure.
 */
#include "agent/sources/local/driver.h"
#include "agent/table/selector.h"

/* The most VIPs that one instance can have. */
#define TAGS_VIPS_MAX 16

struct instance_port {
	/* The address of this node at which the port is open; empty for all addresses. */
	const char *address;
	uint16_t outer; /* The port's number at `address`. */
	/* The port's number as the service itself sees it, as inside its container. */
	uint16_t inner;
	uint8_t protocol;     /* The protocol is 0 if it is not known. */
	bool fixed;           /* `inner` is the same for all instances of the service. */
	enum lease_term term; /* Whether the program has chosen `outer`, and for how long. */
};

/* Says whether the last result of an instance's checks still counts while they give no new one (holds.h). */
enum hold {
	HOLD_NONE,
	HOLD_FULL,
	HOLD_UNCLEAR, /* A check may have failed, so equal backends are preferred. */
	/* The checks have timed out, so the instance is used only if no backend is better. */
	HOLD_LAST_RESORT,
};

/* One running copy of a service. */
struct tagged {
	const char *owner; /* Who has written the tags, such as "nomad/default". */
	/* Tells people where the instance comes from, such as "allocation ID of job web". */
	const char *origin;
	const char *name;    /* The name is unique among the node's instances. */
	const char *service; /* The name that all copies of the service share. */
	size_t n_tags, n_ports;
	const struct task_label *tags;
	const struct instance_port *ports;
	/* The addresses of the container that has the inner ports. Its `port` is not set. */
	struct container_port container;
	/* The id of that container, and the runtime's number for its first process; NULL and 0 if not known. */
	const char *container_id;
	int container_pid;
	const char *project, *image; /* Those of a container; each may be NULL or empty. */
	/* When the container was created, in microseconds since 1970; 0 if that is not known. */
	uint64_t created;
	bool is_held; /* A rollout holds the container out. */
	/* The instance is a container in the host's network, so it needs to publish no port. */
	bool has_all_ports;
	/* The messages for a wanted port that is not in `ports`: why it is missing, and what to do. */
	const char *no_port, *no_port_fix;
	/* Traefik's name for the program that has the instance, such as "consulcatalog". */
	const char *provider;
	/* A container's lowest port, published or not, which Traefik uses by default; 0 if it has none. */
	uint16_t lowest_port;
	/* The container shares its network with others, so the ports may be theirs. */
	bool shares_ports;
	/* The instance is a container, and so may have more ports than it publishes. */
	bool is_container;
	enum offered_state state;
	const char *problem; /* Why the instance has this `state`. It may be NULL. */
	enum hold hold;
	bool follows_crash; /* As in struct run_report. */
	int weight; /* The weight to use unless a tag sets one; 0 if the program gives none. */
};

/* Sets the instance's tags from a JSON array of "key=value" strings. */
void tags_from_list(struct reading *r, json_object *list, struct tagged *i);
/* Returns whether the instance has a tag for vipd, or one for a router or a middleware of Traefik. */
bool tags_ask(const struct tagged *i);
/* Returns whether vipd must look at the instance: tags_ask() holds, or the setting `offer_all` is on. */
bool tags_matter(const struct reading *r, const struct tagged *i);
/* Adds the instance's services, and the mistakes in its tags, to the reading's result. */
void tags_offer(struct reading *r, const struct tagged *i);

/* Returns the id of the allocation, container or service in `o->origin`. It can be used in a URL as it is. */
const char *tags_id(struct reading *r, const struct offered *o);
/* Adds the services that the last reading had of this allocation, container or service. */
void tags_keep(struct reading *r, const char *id);
/* Returns `text` with percent-encoding, for use in a URL. */
const char *tags_escape(struct reading *r, const char *text);
