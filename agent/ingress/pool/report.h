/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A report is what a node tells the others about its pools, the load balancers in its HAProxy. It is a JSON object:
 *
 *	{"role": "slave_public", "address": "10.0.0.11", "external": "54.173.77.146", "networks": ["10.0.0.0/24"],
 *	 "pools": {"NAME": {"state": "runs", "version": 3, "next": 4, "error": null, "ports": {"FRONTEND": 80},
 *	                    "holds": "10.0.0.50", "address_error": "another machine has it: 02:42:0a:00:00:09"}}}
 *
 * Only report.c spells the keys. All other code uses the structs below, whose fields are named after the keys. A member
 * that is missing, or has the wrong JSON type, is read as NULL or 0. Flags are sent only if they are true.
 *
 * A field of type json_object is a list, or a map whose keys are data, such as the names of backends.
 */
#include <json-c/json.h>

#include "agent/ingress/pool/rules.h"
#include "ipvs/model.h"

/* The most "sites" that a report lists for each pool. Their certificates are read every few seconds, and this many fill
 * almost half of a report. */
#define REPORT_SITES_MAX 200
/* The middle of the error "port 80 is that of pool NAME", for a port that another pool has. */
#define POOL_PORT_TAKEN " is that of pool "
/* The start of the error for an address at which another machine answers. Its MAC address follows. */
#define POOL_ADDRESS_TAKEN "another machine has it: "
/* The start of that error if the machine is a node that counts as down. Its name follows. */
#define POOL_ADDRESS_BEYOND "a node that is cut off still has it: "
/* The words for pool_report.taken_stats_port. They follow the name of a node, and take the port. */
#define POOL_STATS_TAKEN "has no statistics and no health URL: it leaves port %d to another program"

enum pool_state {
	POOL_STATE_UNKNOWN, /* The report has a state that this release does not know. */
	POOL_STATE_STARTS,
	POOL_STATE_RUNS,
	/* The node is giving the pool up, but serves it for some more seconds. */
	POOL_STATE_LEAVES,
	POOL_STATE_FAILED,
};

/* Each constant stands for the field of struct pool_faults with the same name. */
enum pool_fault {
	POOL_FAULT_FAILING,
	POOL_FAULT_DOWN,
	POOL_FAULT_UNCHECKED,
	POOL_FAULT_CLOSED,
	POOL_FAULT_INCOMPLETE,
	POOL_FAULT_ALL_DOWN,
	POOL_FAULT_UNREACHED,
	POOL_FAULT_UNFIT,
	POOL_FAULT_EXPIRING,
	_POOL_FAULT_N,
};

/* What is wrong with a pool's servers and certificate files on one node. All fields are zero if all is well. */
struct pool_faults {
	/* Some of the servers that HAProxy cannot reach from the node: ["10.0.0.5:31000"]. */
	json_object *failing;
	/* Backends and applications without a server that works: {"web": "the name db has no address"}. */
	json_object *down;
	/* Backends and applications whose first checks have not ended: {"web": "WHY"}. */
	json_object *unchecked;
	/* Applications whose port HAProxy cannot open: {"/my/app:0": "port 10000 (user root has it)"}. */
	json_object *closed;
	bool incomplete; /* There are more faults than a report has room for. */
	bool all_down;   /* Some backend is down, and no other has a server that works. */
	/* Servers that seem to work, but have long got no connection, with their hosts: {"10.0.0.5:80": "10.0.0.5"}. */
	json_object *unreached;
	/* The operator's certificates that clients would refuse, by file or host name:
	 * {"/etc/vipd/secrets/shop.pem": "WHY"}. */
	json_object *unfit;
	/* The operator's certificates that clients will soon refuse, in the format of `unfit`. */
	json_object *expiring;
	/* The kinds in the order in which pool_faults_add() first got them. The JSON has them in this order. */
	enum pool_fault order[_POOL_FAULT_N];
	size_t n_order;
};
/* Records a fault, and copies the strings. A map needs `name` and `text`, the list `failing` only `name`, and a flag
 * neither. Returns false, and records nothing, if the map or list has `max` entries already. */
bool pool_faults_add(struct pool_faults *f, enum pool_fault kind, const char *name,
	const char *text, size_t max);
/* Frees what pool_faults_add() has recorded. Do not call it for the faults in a struct pool_report. */
void pool_faults_done(struct pool_faults *f);

/* The certificate with which a node serves one host name. */
struct site_certificate {
	const char *issuer;
	int64_t expires; /* The time is in seconds since 1970. */
	const char *sha256;
	/* The name comes from vipd.host, and the node sends its clients to HTTPS. */
	bool redirects;
	/* The name's own file is reported as `unfit`, but only because it is not for another site that uses it. */
	bool file_fits;
};
/* Reads a value of the map pool_report.sites. `json` may be NULL, and must outlive the result. */
struct site_certificate site_certificate_read(json_object *json);
/* Returns whether the certificate has not expired, and is not self-signed. */
bool site_certificate_is_valid(const struct site_certificate *c);
/* Returns a value for the map pool_report.sites. The caller releases it. */
json_object *site_certificate_write(const struct site_certificate *c);

/* A node's HAProxy has got a status of 5xx from this server in the last five minutes. */
struct server_errors {
	const char *backend, *server; /* They look like "web" and "10.0.0.5:31000". */
	const char *host;             /* People call the server's host by this name. */
	uint64_t n_errors, n_answers; /* The answers include the errors. */
	uint64_t
		n_of_backend; /* The answers of all the backend's servers; 0 if they are not known. */
	bool fails_alone; /* Most of its latest answers were errors, while another server works. */
	bool is_lowered;  /* So it gets fewer requests (haproxy/guard_errors.h). */
};
#define SERVER_ERRORS_LOWERED "; it gets few requests, as most of its latest answers were 5xx"
/* Returns whether they are worth a warning. Most sites have a few. */
bool server_errors_are_many(const struct server_errors *e);
/* Reads an item of pool_report.server_errors, which must outlive the result. No text of the result is NULL. */
struct server_errors server_errors_read(json_object *json);
/* Returns such an item. The caller releases it. */
json_object *server_errors_write(const struct server_errors *e);
/* Returns a sentence without a full stop about what HAProxy on `node` has counted. Caller frees. */
char *server_errors_say(const struct server_errors *e, const char *node);

/* A pool can have two addresses of its own. These are their keys in the pool's document: "address" and "address6". */
#define POOL_N_ADDRESSES 2
extern const char *const pool_address_names[POOL_N_ADDRESSES];

/* What a node reports about one of a pool's own addresses. The keys are "holds", "holds_since" and "address_error" for
 * the first address, and "holds6", "holds6_since" and "address6_error" for the second. */
struct address_report {
	/* The address if the node has it. Otherwise the family is AF_UNSPEC. */
	struct ip_addr holds;
	/* When the node first announced the address, in ms since 1970, or 0 before that. */
	uint64_t since;
	/* Why the node lacks an address that it should have, why its address_command fails or is held back, or that its
	 * uplink fails. */
	const char *error;
};

/* What one node reports about one pool. The struct owns nothing. */
struct pool_report {
	/* The object that was read, which also has the members that this release does not know. To pass a report on,
	 * copy this object. It is NULL if the node does not have the pool. */
	json_object *json;
	/* SERVING_PARTLY and SERVING_HANGS are sent as the "state" "failed", with the "rank" "lacks-port" or "hangs"
	 * (rules.h). A pool that only lacks a port has POOL_STATE_RUNS here all the same. */
	enum pool_state state;
	enum serving serving;
	const char *state_name; /* The "state" as it was sent, to show to people. */
	uint64_t version;       /* The pool's version in force. */
	/* `next` is a version that is not in force yet, and `error` says why. */
	bool has_next;
	uint64_t next;
	const char *error;
	json_object *ports; /* The port of each frontend: {"FRONTEND": 80}. */
	/* The pool runs without this port for statistics, because another program has had it. It is 0 otherwise. */
	int taken_stats_port;
	/* Visitors cannot reach the node at the pool's address, or it is walled off from the servers. Such a node has the
	 * rank "hangs". */
	bool offline;
	/* Which of the operator's certificate files the node can use (copies.h). */
	json_object *copies;
	struct pool_faults faults;
	/* The certificate of each host name with TLS, for site_certificate_read(); null if it is not known. */
	json_object *sites;
	/* Some host names have no room in `sites`, and all of these have a valid certificate. */
	bool other_sites_valid;
	/* How many of HAProxy's processes from before a reload still have connections. */
	uint64_t old_processes;
	bool no_authority; /* The node orders no certificates, so $AUTOCERT is self-signed. */
	const char *certificates; /* One host that gets no new certificate: "example.com: WHY". */
	/* Up to 10 hosts that get no new certificate: {"example.com": "WHY"}. */
	json_object *certificate_errors;
	struct address_report addresses[POOL_N_ADDRESSES];
	/* The node answers for the pool's `address` with this MAC address. */
	const char *holds_mac;
	/* The name of a node beyond a split that answers ARP for the pool's `address`. This says nothing of `address6`.
	 * 0.11.0 does not send it. */
	const char *holder_beyond;
	/* The node refuses clients from outside at the pool's internal frontends (haproxy/inside.h). */
	bool refuses_others;
	/* The interface of the pool's address has no carrier. Without an address, the node's public interface counts. */
	bool no_carrier;
	/* The gateway on the interface of the pool's address has stopped answering. */
	bool no_gateway;
	/* Backends whose servers are up, and whose requests all get a 5xx: {"NAME": true}. */
	json_object *only_errors;
	/* The servers with the most recent errors, for server_errors_read(). */
	json_object *server_errors;
	/* {BACKEND: {SERVER: ms}} for the slowest servers that have answered in the last five minutes. */
	json_object *answer_times;
	/* Why the node should not have the pool's address. It is sent in place of addresses[0].error, and read as that. */
	const char *hindrance;
	/* When the first client came to either address, in ms since 1970. It is sent with addresses[0].holds. */
	uint64_t clients_since;
};
/* Reads one pool's object of a report, or an instance in the answer to GET /v1/pools. `json` may be NULL, and must
 * outlive the result. */
struct pool_report pool_report_read(json_object *json);
/* Returns one pool's object for a report, which shares the lists and maps of `p`. The state that is sent follows from
 * `serving`, unless `state` is POOL_STATE_LEAVES. The caller releases the object. */
json_object *pool_report_write(const struct pool_report *p);
/* Returns a message like "backend web on 10.0.0.1: WHY" for the first backend that is down. Returns NULL if none is, or
 * if the pool does not run. Caller frees. */
char *pool_report_outage(const struct pool_report *p, const char *node);

/* Returns whether the report tells the state of the certificate for this host name with TLS. */
bool pool_report_covers_site(const struct pool_report *p, const char *host);

/* Returns what `unfit` says about "$SECRETS/FILE". Returns NULL if it says nothing, or if `file` is NULL. */
const char *pool_faults_of_file(const struct pool_faults *faults, const char *file);
/* Returns whether the certificate file of the site `host` is good for that site, although it is reported as unfit. */
bool pool_report_file_fits(const struct pool_report *p, const char *host);
/* Returns why the node has no usable copy of "$SECRETS/FILE". Returns NULL if it has one, if it does not say, or if
 * `file` is NULL. */
const char *pool_report_lack(const struct pool_report *p, const char *file);

/* What one node reports about itself and all its pools. */
struct node_report {
	uint64_t node;
	json_object *json; /* The report that was read, which owns the fields below. */
	const char *role, *address, *external; /* Each string is empty if the report lacks it. */
	/* The addresses of the host itself, without those of pools: ["10.0.0.11"]. */
	json_object *own;
	/* The node is ready if it has heard the others, and its HAProxy is not late. */
	bool ready;
	bool drained; /* An operator has drained the whole node. */
	/* The node's networks: ["10.0.0.0/24"]. A node with an address_command adds "0.0.0.0/0" and "::/0". */
	json_object *networks;
	/* The state of the interface for each pool's address: {"10.0.0.50": "answers"}, or "unproven", "silent",
	 * "unsteady" or "no-carrier". */
	json_object *uplinks;
	json_object *pools; /* Each pool's object by its name, for pool_report_read(). */
	/* The incarnation of the vipd that sent the report, a number that grows with each start. It is 0 in this node's
	 * own report. */
	uint64_t incarnation;
};

/* Reads a node's report, and takes ownership of `json`. Another node may send anything, so members of the wrong JSON
 * type are removed. */
struct node_report report_read(uint64_t node, json_object *json);
void report_done(struct node_report *r);
/* Returns a node's report as JSON, which shares the lists and maps of `r`. The caller releases the object. */
json_object *report_write(const struct node_report *r);
/* Shortens a report to at most `max` bytes of text. It removes "answer_times" and "server_errors", the valid "sites", the other "sites" and
 * "copies" first, and then the lists of faults, beginning with the pool whose report is longest. */
void report_shorten(json_object *json, size_t max);
/* Returns the part of a node's report about one pool. The result is valid as long as `r`, which may be NULL. */
struct pool_report report_pool(const struct node_report *r, const char *pool);
/* Returns whether the node is in the network of an address. */
bool report_is_near(const struct node_report *r, const struct ip_addr *address);
/* Adds an entry to a map for node_report.uplinks. */
void report_put_uplink(
	json_object *uplinks, const struct ip_addr *address, enum uplink_state state);
enum uplink_state report_uplink(const struct node_report *r, const struct ip_addr *address);
/* Returns the names of the node's pools that still serve, but are about to end. The caller releases the array. */
json_object *report_leaving(const struct node_report *r);
