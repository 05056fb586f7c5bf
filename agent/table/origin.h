/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Says where a service comes from that tags of Nomad, Consul or Docker offer. Pure.
 *
 * Nodes send and store the description of an instance as text, so its forms must stay as they are. Only this module
 * writes them and takes them apart:
 *
 *     allocation ID of job JOB
 *     registration ID in Consul
 *     container ID (started TIME)
 */
#include <stdbool.h>
#include <stddef.h>

/* The objection to a container that a rollout holds out. */
#define ORIGIN_HELD "it is ready, and waits for the other containers of its rollout"

/* All fields are NULL for a backend that no tag offers. */
struct service_origin {
	const char *instance; /* The description of the instance, in one of the forms above. */
	const char *owner;    /* Who has written the tags, such as "nomad/default". */
	/* Why Nomad, Consul or Docker holds the service back; NULL if it does not. */
	const char *objection;
	/* A container's project in Compose, and its image. Nodes with 0.11.0 tell neither. */
	const char *project, *image;
	bool shares; /* The container has the label vipd.project. */
};

struct arena;

/* These three return the description of an instance, in the arena. `id` must have no spaces. */
const char *origin_describe_allocation(struct arena *arena, const char *id, const char *job);
const char *origin_describe_registration(struct arena *arena, const char *id);
/* `started` is a time as in RFC 3339. It tells the runs of one container apart. */
const char *origin_describe_container(struct arena *arena, const char *id, const char *started);

/* The parts of a description. They point into its text. */
struct origin_parts {
	const char *id; /* The id has `n_id` bytes, and no NUL after them. It may be empty. */
	size_t n_id;
	const char *job; /* Nomad's job; NULL if the description names none. */
};
/* Takes a description apart. `instance` may be NULL, cut short, or any text that another node has sent. */
struct origin_parts origin_split(const char *instance);
/* Returns where a text has the description of a container, in brackets; NULL if it has none. */
const char *origin_find_container(const char *text);

/* Returns the origin for people, as "INSTANCE, owner OWNER: OBJECTION", or NULL if it is empty. Caller frees. */
char *origin_format(const struct service_origin *o);
bool origin_equal(const struct service_origin *a, const struct service_origin *b);
struct service_origin origin_copy(struct arena *arena, const struct service_origin *o);
