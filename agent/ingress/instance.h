/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* An instance is a pool that runs on this node, or should. */
#include "agent/base/util.h"
#include "agent/ingress/pool/pool.h"
#include "agent/ingress/pool/report.h"

struct instance {
	char *name;
	char *text;                     /* the document in force; NULL: none yet */
	char *next;                     /* the one to be tried; NULL: none */
	uint64_t version, next_version; /* of both; 0: not known */
	char *error; /* why `next` is not in force, or HAProxy does not run; NULL: all is well */
	json_object *ports;     /* by frontend; NULL: not known yet */
	json_object *faults;    /* faults.h; NULL: not known */
	struct ip_addr address; /* the pool's own; AF_UNSPEC: none */
	struct ip_addr served;  /* the one that this node may have: HAProxy answers there */
	struct ip_addr address6, served6; /* the same for its second address */
	nsec_t leave_at;                  /* it ends then; 0: it stays */
	nsec_t failed_at;                 /* when it could not start last; 0: it did */
	char *refusal; /* why HAProxy did not start with `next`; NULL: it may be tried */
	nsec_t refused_at;
	bool held_back;         /* by the job at hand, which tries another pool's `next` alone */
	bool wanted;            /* by the update at hand */
	bool relieved;          /* as in struct place */
	bool stranded;          /* stranded.h */
	bool proven;            /* HAProxy has accepted `next` on another node */
	bool awaits;            /* other nodes are about to start it */
	nsec_t await_until;     /* so long its first certificates wait for them; 0: no more */
	char *hosts;            /* that need a certificate, one a line; NULL: not known yet */
	char *vips;             /* vips_of_pool() of its latest document */
	unsigned int publishes; /* vips_are_published_by() that */
	struct router_policy routers; /* likewise; owns its texts */
};

void instance_done(struct instance *i);
/* Notes which VIPs and host names the latest document wants. */
void instance_take_vips(struct instance *i, const struct pool *p);
/* What a job needs of it; the job finds out the rest anew. */
struct instance instance_copy(const struct instance *i);
/* Its part of this node's report (report.h), but for the pool's address and certificates. `runs`: clients can use it. */
json_object *instance_report(const struct instance *i, bool runs);

/* Frees a text of an instance, and puts another one in its place. */
static inline void instance_set(char **text, char *fresh)
{
	free(*text);
	*text = fresh;
}
