/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The running daemon, as those see it who answer questions about it. Only agent/daemon.c changes it.
 */
#include "agent/base/crashes.h"
#include "agent/cluster/facts/facts.h"
#include "agent/cluster/forget/forgetter.h"
#include "agent/dns/dcos_names.h"
#include "agent/dns/dns.h"
#include "agent/dns/name_check.h"
#include "agent/dns/resolved.h"
#include "agent/ingress/balancer.h"
#include "agent/ingress/census.h"
#include "agent/ingress/haproxy/sessions.h"
#include "agent/ingress/haproxy/statistics.h"
#include "agent/ingress/labels/expiry.h"
#include "agent/ingress/pool/selection.h"
#include "agent/ingress/pool/updates.h"
#include "agent/inspect/control.h"
#include "agent/inspect/meter.h"
#include "agent/inspect/totals.h"
#include "agent/kernel/forwarding.h"
#include "agent/kernel/remaining.h"
#include "agent/primary/keeper.h"
#include "agent/readiness/maintainer.h"
#include "agent/sources/intake.h"
#include "agent/sources/marathon/marathon.h"
#include "agent/sources/mesos/own_tasks.h"

struct daemon {
	struct config *config;
	sd_event *loop;
	nsec_t started;
	nsec_t longest_hold; /* of the loop, by one event */
	struct crashes crashes;
	struct node node;
	struct cluster *cluster;
	struct facts *facts;
	struct forgetter *forgetter;
	struct checker *checker;
	struct maintainer *maintainer;
	struct keeper *primaries;
	struct remaining *remaining;
	struct sessions *sessions;
	struct intake intake;         /* where the table comes from */
	struct forwarding forwarding; /* the kernel */
	struct dns *dns;
	int catch_error;        /* why `dns` has no queue of caught look-ups: a negative errno, or 0 */
	const char *not_caught; /* why look-ups are not caught; NULL: they are */
	struct name_check *name_check;
	struct missed *missed;
	struct dcos_names *dcos_names;
	struct resolved *resolved;   /* NULL: systemd-resolved is not told */
	uint64_t dns_version;        /* the forwarding_version() that it knows */
	uint64_t dns_lingering;      /* the lingering_version() that its zone has */
	bool dns_follows;            /* its zone is that of the table in force, and no preview */
	struct wanted *dns_wanted;   /* whose state it has borrowed; a reference */
	struct selection *selection; /* the tasks that pools want */
	struct balancer *balancer;   /* the pools that run here */
	struct statistics *haproxy;  /* what their HAProxy counts */
	struct expiry *holds;
	struct router_log *router_log;
	struct census *census;       /* how many nodes run each pool */
	struct sites *sites;         /* what the visitors of each site get */
	struct updates *updates;     /* of pools, made on this node */
	struct own_tasks *own_tasks; /* NULL: there are no masters */
	struct marathon *marathon;   /* service ports */
	struct watch *watch;
	struct timeline *timeline;
	struct teller *teller; /* of this node's problems */
	struct survey *survey;
	struct usage *usage;
	struct meter *meter;
	struct totals_teller *totals;
	struct control *control;
	struct control *http;    /* the port; NULL: none is wanted, or it cannot be had */
	int http_error;          /* why not: a negative errno; 0: it is not wanted */
	bool config_refused; /* by the last reload */
	struct endpoint http_at; /* where it is, or was tried last */
};
