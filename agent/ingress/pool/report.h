/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A report is what a node tells the others about its pools, the load balancers in its HAProxy. It is a JSON object:
 *
 *	{"role": "slave_public", "address": "10.0.0.11", "external": "54.173.77.146", "networks": ["10.0.0.0/24"],
 *	 "pools": {"NAME": {"state": "runs", "version": 3, "next": 4, "error": null, "ports": {"FRONTEND": 80},
 *	                    "holds": "10.0.0.50", "address_error": "another machine has it: 02:42:0a:00:00:09"}}}
 *
 * "version" is the pool's version in force. "next" is a version that is not in force yet, and "error" says why. The
 * following members of a pool are missing if all is well:
 *
 *	"failing"       some of the servers that HAProxy cannot reach from this node: ["10.0.0.5:31000"]
 *	"unreached"     those that seem to work, and have long got no connection, with their hosts: {"10.0.0.5:80": "10.0.0.5"}
 *	"down"          backends and applications without a server that works: {"web": "the name db has no address"}
 *	"unchecked"     the same for those whose first checks have not ended
 *	"incomplete"    true: there are more of these than a report has room for
 *	"closed"        applications whose port HAProxy cannot open: {"/my/app:0": "port 10000 (user root has it)"}
 *	"certificates"  which host has no new certificate, and why
 *	"certificate_errors"  the same for up to 10 hosts: {"example.com": "WHY"}
 *	"unfit"         certificates of the operator's that clients would refuse: {"/etc/vipd/secrets/shop.pem": "WHY"}
 *	"expiring"      the same for those that they will soon refuse
 *	"all_down"      true: some backend is "down", and no other has a server that works
 *	"only_errors"   backends whose servers are up, and whose requests all get a 5xx: {"NAME": true}
 *	"no_carrier"    true: the interface of the pool's address has none; without an address, the node's public one
 *	"no_gateway"    true: the gateway on the interface of the pool's address has stopped answering
 *	"old_processes" how many of HAProxy's processes from before a reload still have connections
 *	"no_authority"  true: the node orders no certificates, so $AUTOCERT is self-signed
 *
 * "sites" has the certificate of each host name with TLS: {"example.com": {"issuer": "NAME", "expires": SECONDS SINCE 1970}}; null:
 * it is not known. Releases up to 0.5.0 do not say it. Those after 0.7.0 add its fingerprint as "sha256".
 *
 * "copies" says which of the operator's certificate files the node can use (copies.h). Releases up to 0.7.0 do not say it.
 *
 * "selects_vips": true, beside "role", says that the node can run a pool whose services name VIPs.
 * "own" has the addresses of the host itself, without those of pools. Releases up to 0.4.0 do not say it.
 * "drained": true, beside "role", says that an operator has drained the whole node.
 * "ready", beside "role", says whether it has heard the others, and its HAProxy is not late. Releases up to 0.5.0 do not say it, and
 * know no ranks (rules.h). For their sake two ranks have the state "failed", with "rank": "lacks-port" or "hangs".
 * A node that is offline has the rank "hangs", which 0.6.0 knows, and "offline": true.
 * "uplinks", beside "role", has the state of the interface for each pool's address: {"10.0.0.50": "answers"}, or "unproven",
 * "silent", "unsteady" or "no-carrier". Releases up to 0.6.0 do not say it.
 *
 * "holds" is the pool's own address, if this node has it. "address_error" says why the node lacks an address that it
 * should have, why its address_command fails or is held back, or that its uplink fails. A node with that command has
 * "0.0.0.0/0" and "::/0" among its "networks". "holds_since" is when the node first announced the address, in ms since
 * 1970, or 0 before that.
 * "holds6", "holds6_since" and "address6_error" are the same for the pool's `address6`.
 * "clients_since" is when the first client came to either address. Releases up to 0.3.0 say none of these times.
 */
#include <json-c/json.h>

#include "agent/ingress/pool/rules.h"
#include "ipvs/model.h"

/* The most "sites" that a report lists for each pool. Their certificates are read every few seconds, and this many fill
 * almost half of a report. */
#define REPORT_SITES_MAX 200
/* The middle of the error "port 80 is that of pool NAME", for a port that another pool has. */
#define POOL_PORT_TAKEN " is that of pool "

/* The JSON keys for one address of a pool. `document` is the key in the pool's document; the others are keys in a
 * report. */
struct address_keys {
	const char *document, *holds, *since, *error;
};
/* Element 0 has the keys for the pool's `address`, and element 1 those for its `address6`. */
extern const struct address_keys report_address_keys[2];

enum pool_state {
	POOL_STATE_UNKNOWN, /* The report has a state that this release does not know. */
	POOL_STATE_STARTS,
	POOL_STATE_RUNS,
	/* The node is giving the pool up, but serves it for some more seconds. */
	POOL_STATE_LEAVES,
	POOL_STATE_FAILED,
};
#define POOL_RANK_LACKS_PORT "lacks-port"
#define POOL_RANK_HANGS "hangs"
/* Adds the member "state" to a pool's report, and "rank" if the state needs one. */
void pool_report_put_state(json_object *to, enum serving serving, bool leaves);

/* What one node reports about one pool. A string is NULL if the report lacks that member. */
struct pool_report {
	/* The pool's JSON object, which owns the strings and also has the members that this release does not know. It
	 * is NULL if the node does not have the pool. */
	json_object *json;
	/* A pool that only lacks a port has POOL_STATE_RUNS here, although its JSON says "failed". */
	enum pool_state state;
	enum serving serving;
	uint64_t version, next;
	const char *error, *certificates;
	json_object *down;   /* The backends without a working server; NULL if there are none. */
	json_object *copies; /* The states of copies.h; NULL if the node does not report them. */
	/* The pool's address if the node has it. Otherwise the family is AF_UNSPEC. */
	struct ip_addr holds;
	uint64_t clients_since;
};
/* Reads one pool's object of a report. `json` may be NULL, and must outlive the result. */
struct pool_report pool_report_read(json_object *json);
/* Returns a message like "backend web on 10.0.0.1: WHY" for the first backend that is down. Returns NULL if none is, or
 * if the pool does not run. Caller frees. */
char *pool_report_outage(const struct pool_report *p, const char *node);

/* Returns why the node has no usable copy of "$SECRETS/FILE". Returns NULL if it has one, if it does not say, or if
 * `file` is NULL. */
const char *pool_report_lack(const struct pool_report *p, const char *file);

struct node_report {
	uint64_t node;
	json_object *json;                     /* The whole report, which owns the strings below. */
	const char *role, *address, *external; /* Each string is empty if the report lacks it. */
	bool drained;
	/* The incarnation of the vipd that sent the report, a number that grows with each start. It is 0 in this node's
	 * own report. */
	uint64_t incarnation;
};

/* Reads a node's report, and takes ownership of `json`. Another node may send anything, so members of the wrong JSON
 * type are removed. */
struct node_report report_read(uint64_t node, json_object *json);
void report_done(struct node_report *r);
/* Shortens a report to at most `max` bytes of text. It removes "sites" and "copies" first, and then the lists of faults,
 * beginning with the pool whose report is longest. */
void report_shorten(json_object *json, size_t max);
/* Returns the part of a node's report about one pool. The result is valid as long as `r`, which may be NULL. */
struct pool_report report_pool(const struct node_report *r, const char *pool);
/* Returns whether the node is in the network of an address. */
bool report_is_near(const struct node_report *r, const struct ip_addr *address);
void report_put_uplink(json_object *to, const struct ip_addr *address, enum uplink_state state);
enum uplink_state report_uplink(const struct node_report *r, const struct ip_addr *address);
/* Returns the names of the node's pools that still serve, but are about to end. The caller releases the array. */
json_object *report_leaving(const struct node_report *r);
