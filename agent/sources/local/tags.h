/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What the tags of Nomad and Consul and the labels of containers mean (docs/reference/options.md). Tenants write them, so a tag cannot
 * name an address or a command, and a mistake concerns only its own service. Pure.
 */
#include "agent/sources/local/driver.h"
#include "agent/table/selector.h"

/* VIPs of one instance. */
#define TAGS_VIPS_MAX 16

struct instance_port {
	const char *address; /* on this node; "": all of them */
	uint16_t outer;      /* at that address */
	uint16_t inner;      /* as the program knows it */
	uint8_t protocol;    /* 0: not known */
	bool fixed;          /* `inner` is the same for all instances */
};

/* Whether the last result of an instance's checks holds, because they have said nothing since (holds.h). */
enum hold {
	HOLD_NONE,
	HOLD_FULL,
	HOLD_UNCLEAR,     /* one may have failed, so equal backends are preferred */
	HOLD_LAST_RESORT, /* they have run out of time, so it is used only if nothing is better */
};

/* One running copy of a service. */
struct instance {
	const char *owner;   /* as in struct offered */
	const char *origin;  /* the same */
	const char *name;    /* differs from those of the node's other instances */
	const char *service; /* the name that all copies have */
	size_t n_tags, n_ports;
	const struct task_label *tags;
	const struct instance_port *ports;
	struct container_port container;   /* that has the inner ports; without `port` */
	bool has_all_ports;                /* a container in the host's network */
	const char *no_port, *no_port_fix; /* why a port is not among them, and what to do */
	const char *provider;              /* what Traefik calls the program: "consulcatalog" */
	uint16_t
		lowest_port; /* of a container, published or not: Traefik's choice. 0: it has none */
	bool shares_ports;   /* with other containers, whose they may be */
	bool is_container;   /* it has more ports than it publishes */
	enum offered_state state;
	const char *problem; /* why it is in that state; may be NULL */
	enum hold hold;
	int weight; /* unless a tag says it; 0: not said */
};

/* Splits an array of "key=value". */
void tags_from_list(struct reading *r, json_object *list, struct instance *i);
/* Whether they ask for anything. */
bool tags_ask(const struct instance *i);
/* The same, or `offer_all` does. */
bool tags_matter(const struct reading *r, const struct instance *i);
/* Adds the instance's services, and its mistakes. */
void tags_offer(struct reading *r, const struct instance *i);

/* The id in a service's origin, which is fit for a URL. */
const char *tags_id(struct reading *r, const struct offered *o);
/* Adds the services that the last reading had of this allocation, container or service. */
void tags_keep(struct reading *r, const char *id);
/* A text as a part of a URL. */
const char *tags_escape(struct reading *r, const char *text);
