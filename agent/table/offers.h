/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What sources say, and tables are made of. An offer says: this backend serves this virtual address. Whatever a source reads,
 * labels or files, becomes offers, and nothing behind the table knows where they came from.
 *
 * There are as many offers as backends, all at once, and sorted they stand in quite another order than they came. So an
 * offer is small, and yet has what sorting needs: looking that up, all over the memory, would take longer.
 */
#include "agent/base/strset.h"
#include "agent/table/allow.h"
#include "agent/table/notes.h"
#include "agent/table/options.h"
#include "agent/table/refusal.h"
#include "agent/table/reject.h"
#include "agent/table/zones.h"
#include "ipvs/model.h"

/* Why a backend has its weight. */
enum weight_reason : uint8_t {
	WEIGHT_HEALTHY,   /* 1: runs and is not known to be unhealthy */
	WEIGHT_UNHEALTHY, /* 0, as the others: its health check says so */
	WEIGHT_NO_RESULT, /* it declares a health check, which has no result yet */
	WEIGHT_KILLING,   /* it is being killed */
};

/* All services that nodes offer have the zone as their framework's name. Those of files have it as the id too, and those of
 * tags have "ZONE/OWNER". Returns that owner, "" for files, or NULL if it is no such id. */
const char *offers_owner_in(const char *framework_id, const char *zone);

struct offering_framework {
	const char *name, *id;
	const char *principal; /* "": none */
	bool of_services;
};

/* Who offers: a task. */
struct offerer {
	const char *task;            /* its id */
	const struct ip_addr *agent; /* the node it runs on; lives as long as the offers */
	uint32_t framework;          /* index in offers.frameworks */
	uint32_t since;              /* as owner_claim.since */
	bool by_marathon, checked, unconfirmed, failing, remembered; /* as in struct vip_backend */
	const struct backend_options
		*options; /* as in struct vip_backend; offers_add_by() copies them */
	const struct backend_notes *notes; /* likewise */
};

struct offer {
	uint64_t order; /* for the table: as much of the key's order as fits */
	struct service_key
		key; /* of a named VIP: with the address' family only, until names are allocated */
	struct ip_addr address;       /* of the backend, as reached from other nodes */
	struct ip_addr local_address; /* and as reached on its own node */
	uint16_t port, local_port;
	uint8_t weight;
	enum weight_reason weight_reason;
	enum refusal refused; /* for the table, as the next */
	bool given;      /* by an `allow` rule */
	uint32_t name;   /* number in offers.names, or OFFER_NO_NAME */
	uint32_t by;     /* index in offers.by */
};
#define OFFER_NO_NAME UINT32_MAX

/* A task that may run although its agent is not registered. */
struct unreachable_task {
	const char *framework_id, *task;
};

/* Routers of a service that lead to no backend. They keep other routers from serving their pages. Routes
 * without a router are host names that the owner has. */
struct idle_routers {
	const char *task, *framework_id;
	const char *text; /* as router_format() writes them */
	const char *middlewares; /* that the service defines (traefik/definitions.h); NULL: none */
	const char *crashed;     /* its option `routes` if it has crashed; else NULL */
};

struct owners_basis;

struct offers {
	struct arena *arena;        /* of all texts that the table keeps */
	struct arena *scratch;      /* of the rest */
	struct owners_basis *basis; /* NULL: these offers are a world of their own */
	uint64_t now;               /* s since 1970, if there is a basis */
	struct strset names;        /* "redis.marathon" */
	const char **wishes;        /* for vip.wish, by number of name; NULL: there are none */
	struct strset framework_ids;
	struct offering_framework *frameworks; /* by number of id */
	size_t n;
	struct offer *list;
	size_t n_by;
	struct offerer *by;
	struct reject_list rejects;
	size_t n_idle;
	struct idle_routers *idle;
	/* The agents' addresses; AF_UNSPEC: not known. Those of `returning` have just registered, and their tasks may
	 * still be missing. `recovered` are known to the master only from before. */
	size_t n_agents, n_returning, n_recovered, n_unreachable;
	struct ip_addr *agents, *returning, *recovered;
	struct unreachable_task *unreachable;
	size_t n_zones;
	struct node_zone *zones; /* of two for one address the first counts */
	size_t n_backends;
	struct ip_addr *backends; /* addresses of backends that other sources have */
	const char
		*master; /* a new id each time that it starts; "" where the document does not say */
	size_t n_tasks_seen, n_tasks; /* all that run; those that can be placed */
	uint64_t n_bytes;
	uint8_t digest[16]; /* of all that this was made of; zeroed: none */
};

/* `basis` is taken over, and may be NULL. */
struct offers *offers_new(struct owners_basis *basis, uint64_t now);
struct offers *offers_free(struct offers *o); /* takes NULL; returns NULL */

/* Texts are copied. Returns the index of the framework with this id. */
uint32_t offers_add_framework(struct offers *o, const struct offering_framework *f);
/* Another node that runs what is offered. */
void offers_add_agent(struct offers *o, const struct ip_addr *address);
void offers_add_zone(struct offers *o, const struct ip_addr *node, const char *zone);
/* Its texts must be in o->arena. */
void offers_add_idle(struct offers *o, const struct idle_routers *routers);
/* Returns the index. */
uint32_t offers_add_by(struct offers *o, const struct offerer *by);
/* What the operator's rules say of a name, or with NULL of an address, for who is `by`. */
enum allow_verdict offers_ask(const struct offers *o, const struct offerer *by, const char *name,
	const struct ip_addr *address);
/* Asks the operator's rules whether an offer may have its name or address, and notes the answer in it. False if they keep
 * the name for others: then it is rejected, with the label's key and value, and not to be added. */
bool offers_allow(struct offers *o, struct offer *offer, const char *key, const char *value);
void offers_add(struct offers *o, const struct offer *offer);
