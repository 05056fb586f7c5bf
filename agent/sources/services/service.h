/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Services that a node offers itself. An operator writes them into files:
 *
 *	[redis]
 *	vip = redis:6379          ; or 10.200.0.1:6379
 *	port = 6379               ; on this node; the VIP's port if left out
 *	protocol = tcp            ; or udp
 *	check = http:/health      ; or tcp, grpc, a URL with another port, or a command; the port has to listen in any case
 *	check_interval = 30s      ; the pause after a check that has passed
 *	address = 10.0.0.50       ; if it is not this node's
 *	host = shop.example.com   ; for clients outside
 *	backup = if primary       ; the document says backup=yes unless the primary's check of this port fails
 *	weight = 2                ; and the other options of table/options.h
 *
 * and the node tells all others in a document of text, a line each. Readers skip lines that they do not know:
 *
 *	address 10.0.0.5
 *	address 2001:db8::5 spare	see node.is_address6_spare
 *	zone rack-1
 *	service tcp 6379 redis:6379 redis 1767225600
 *	at 10.0.0.50			these five belong to the service right before them
 *	with weight=2
 *	host shop.example.com
 *	v6				it needs the spare address
 *	sick				see offered.sick
 *
 * The number says when the file was written, in s since 1970. A service with a check has one more word for the last
 * result: "new", "never" (only failures), "ok" or "bad". Readers take "offer" for "service": state files up to 0.10.0
 * have that word.
 *
 * A service that tags offer (sources/local/) has the word "tagged", and more lines. Its last word can
 * also be "stop", or "wrong" if it only tells of a mistake. claims.h explains the last line:
 *
 *	tagged tcp 31000 web:80 web.1f2e3d4c 0 never
 *	by nomad/default allocation 1f2e3d4c-... of job web
 *	family 4
 *	routes external shop.example.com/
 *	why its check fails: alive
 *	fix what to do about a mistake
 *	routers router=shop priority=46 tls shop.example.com/api
 *	lease task			a program has chosen the port (enum lease_term)
 *	claim nomad/default web 1767225600 0
 *
 * `routes` has the names of vipd.host, and `routers` those of Traefik (traefik/router.h). If both are there, `routers`
 * counts. A mistake has those routers that lead to no backend.
 *
 * An instance that has crashed has the word "crashed". It has the line `why`, and a container `by`.
 * The result "stays" is for `outlasts_others`. A line "crash final" or "crash loops" tells enum crash_news.
 *
 * A container's last lines are these. With "admission", its result is not "ok", so readers that skip it send no client:
 *
 *	project green shop		Compose's project, and the label vipd.project
 *	admission held			or "undecided", or with "wrong" also "refused" (enum admission)
 *	image shop/web:1.4
 *
 * agent/base/ini.h has the syntax of the files. Pure.
 */
#include <stdbool.h>
#include <stdio.h>

#include "agent/sources/services/process.h"
#include "agent/table/notes.h"
#include "agent/table/options.h"
#include "agent/table/zones.h"

/* Services of one node, and the bytes of all their names and VIPs; so much fits into its document. */
#define SERVICES_MAX 500
#define SERVICES_TEXT_MAX 45000
/* Bytes of a section's name, and of a VIP's text. */
#define SERVICE_NAME_MAX 63
#define SERVICE_VIP_MAX 259 /* a DNS name, colon, port */

#define SERVICE_CHECK_MAX 1000
/* A check by gRPC is stored as this, and the name of gRPC's service, which has up to so many bytes. */
#define SERVICE_GRPC "grpc:"
#define SERVICE_GRPC_NAME_MAX 127
/* Bytes of the texts of a tagged service. */
#define SERVICE_OWNER_MAX 140
#define SERVICE_ORIGIN_MAX 400
#define SERVICE_ROUTES_MAX 1000
#define SERVICE_ROUTERS_MAX 4000
#define SERVICE_PROBLEM_MAX 200
#define SERVICE_IMAGE_MAX 120

/* What a service's check has said. */
enum offered_state {
	OFFERED_UNCHECKED,    /* it has none */
	OFFERED_UNTRIED,      /* nothing yet */
	OFFERED_NEVER_PASSED, /* only failures */
	OFFERED_PASSES,
	OFFERED_FAILS, /* after it had passed */
	/* Only of tagged services. These pass if they have no check, and have never passed if one says no. */
	OFFERED_STOPPING,
	OFFERED_MISTAKEN, /* it is no service; `vip` and `problem` tell of a tag */
	/* A container or a unit has crashed (losses.h). It gets no connections. */
	OFFERED_CRASHED,
};

/* Whether this node offers a container that asks for a name. */
enum admission : uint8_t {
	ADMISSION_OFFERED,
	ADMISSION_UNDECIDED, /* Another project may have the name (projects.h). */
	ADMISSION_REFUSED,   /* Another project had it. */
	ADMISSION_HELD,      /* It is well, but a rollout holds it out (withheld.h). */
};

/* Where a check asks a port that is not the service's. */
enum check_host {
	CHECK_HOST_BACKEND, /* at the backend's address */
	CHECK_HOST_IPV6,    /* at this node's IPv6 address */
	CHECK_HOST_ANY, /* at this node's loopback addresses; if they refuse, at the backend's */
};

/* All zero: the service's own. */
struct check_port {
	uint16_t number;
	enum check_host host;
};

/* For how long a port that a program has chosen stays with its service (leases.h). */
enum lease_term {
	LEASE_NONE, /* The user has chosen the port, or vipd cannot tell who has. */
	/* Nomad keeps the port over restarts of the task, and chooses at random. */
	LEASE_TASK,
	/* Docker with live-restore keeps the port over its own restart. After a boot it hands out the same numbers again. */
	LEASE_BOOT,
	LEASE_DAEMON, /* Docker hands out the same numbers again after each of its restarts. */
};

/* The length of the short form of a container's id. */
#define LEASE_ID_MAX 12

/* Only its `term` is known to other nodes. */
struct lease {
	enum lease_term term;
	/* The container that has the port, and the runtime's number for its first process; empty and 0 if not known. */
	char container[LEASE_ID_MAX + 1];
	int told_pid;
	bool unheard; /* The program does not confirm the service now, so this is its last word. */
	/* What vipd has found out itself, for the state file. */
	struct process process;
	bool ended; /* The service gets no connections. */
};

/* In place of offered.standby_socket: an earlier release took the server for a standby, and did not note its socket. */
#define OFFERED_SOME_SOCKET UINT64_MAX

/* One service, as a file, a tag, a document or the state file tells it. This node's own have a record (instance.h). */
struct offered {
	char name[SERVICE_NAME_MAX + 1]; /* the section's */
	char vip[SERVICE_VIP_MAX + 1];   /* as a VIP label's value: "redis:6379" */
	uint16_t port;
	uint8_t protocol; /* IPPROTO_TCP, IPPROTO_UDP */
	uint64_t since;   /* as in struct offered_file */
	enum offered_state state;
	struct ip_addr address; /* AF_UNSPEC: the node's */
	struct backend_options options;
	struct primary_words words; /* words.h */
	char host[OPTIONS_HOST_MAX + 1]; /* its name for clients outside; "": none */
	/* Of a tagged service; otherwise NULL. Owned by the list. */
	char *owner;    /* "nomad/NAMESPACE", "consul", "docker" */
	char *origin;   /* describes its instance (table/origin.h) */
	char *routes;   /* as in struct backend_options; NULL: none */
	char *routers;  /* the same without the group, as router_format() writes them */
	char *middlewares; /* that its instance defines (traefik/definitions.h); only one of its services has them */
	char *fix;      /* of a mistake; NULL: nothing to say */
	char *problem;  /* why it is in its state; NULL: nothing to say */
	/* A container's project in Compose, the one that its label vipd.project names, and its image. Each may be NULL. */
	char *project, *joins, *image;
	enum admission admission;
	uint8_t family; /* its port is open only in this one; 0: in both */
	/* It listens at its node's spare IPv6 address, and not at the IPv4 address. Its line is not counted in
	 * SERVICES_TEXT_MAX, so over 450 such services with the longest texts would not fit into the document. */
	bool listens_only6;
	bool sick; /* Its check fails, and the server itself has said that it does not serve. */
	struct lease lease;
	/* It has crashed, and is listed beside other backends, too. A primary's offer is not, since it lacks its options. */
	bool outlasts_others;
	enum crash_news crash;
	/* Only its own node knows the rest. */
	bool follows_crash; /* as in struct run_report */
	uint64_t file; /* a hash of the path */
	unsigned int line;
	char *unit;     /* The systemd unit that has offered it, or NULL. Owned by the list. */
	uint64_t stamp; /* With `unit`: a number that changes each time that the unit offers it. */
	bool unclear; /* its pass only holds (sources/local/holds.h), and its check may have failed */
	bool slow;    /* as in struct checked */
	bool kept;   /* its section has a mistake, and this is the last good version */
	char *check; /* NULL: none. Owned by the list. */
	struct check_port check_port;
	uint64_t check_interval; /* the pause after a pass, in nanoseconds; 0: the default */
	/* The socket with which its check has passed last; 0: none. */
	uint64_t listener;
	uint64_t standby_socket; /* of a primary: as in struct primary_watch */
	bool backup_if_primary; /* offered_set_backups() sets options.backup */
	struct container_port container;
	struct service_key targets
		[2]; /* where a DNAT rule leads from its port, in IPv4 and IPv6; zero: nowhere */
};

enum run_state : uint8_t {
	RUN_MAY_START,
	RUN_STARTED,
	RUN_ENDED, /* The runtime has not told yet how. */
	RUN_CRASHED,
	RUN_GONE, /* The unit was stopped, or another instance has replaced this one. It is left out. */
};

/* What systemd or Docker says about the present run of a unit or container. */
struct run_report {
	enum run_state state;
	bool follows_crash;  /* The run before this one has crashed. */
	bool is_final;       /* Nothing will start it again. */
	bool is_activating;  /* It starts, or waits for its restart. Only systemd tells these two. */
	uint32_t n_restarts;
	uint64_t ended;      /* In microseconds since 1970; 0 if that is not known. */
	char why[SERVICE_PROBLEM_MAX + 1];
};

/* A container that has instances, but is no longer listed as running. */
struct ending {
	char id[LEASE_ID_MAX + 1];
	struct run_report run;
};

struct claim {
	char *owner, *what;    /* owned by the list */
	uint64_t since, ended; /* ended: when its last service on this node did; 0: it has one */
};

/* What one node offers. */
struct offered_room {
	size_t n, n_text;
};

struct offered_list {
	struct ip_addr address, address6; /* AF_UNSPEC: none */
	bool is_address6_spare;           /* as in struct node */
	char zone[ZONE_NAME_MAX + 1];     /* the node's; "": none */
	size_t n, n_text;
	struct offered *list; /* owned */
	size_t n_mistaken;    /* of `n` */
	size_t n_claims;
	struct claim *claims;
	size_t n_endings;
	struct ending *endings; /* Only a reading of tags has them. */
	struct offered_room old; /* what the sections need that the last reading had, too */
	bool pushes_out; /* one of them has found no room */
};
void offered_done(struct offered_list *l);
/* Leaves what it says about the node, and its claims. */
void offered_drop_services(struct offered_list *l);
/* Adds one, and takes over its texts. False: the list is full. */
bool offered_add(struct offered_list *l, const struct offered *o);
/* The same, but it copies the texts. */
bool offered_add_copy(struct offered_list *l, const struct offered *o);
/* Returns a copy that has texts of its own. */
struct offered offered_copy(const struct offered *o);
void offered_free_texts(struct offered *o);
/* Whether both want the same name or address, port and protocol, however these are spelled. */
bool offered_have_same_vip(const struct offered *a, const struct offered *b);
/* Whether its check passes, if it has one, and it is not known to end. */
static inline bool offered_is_well(const struct offered *o)
{
	return o->state == OFFERED_UNCHECKED || o->state == OFFERED_PASSES;
}
/* Copies the texts. There is always room for the claims of the list's services. */
bool offered_add_claim(struct offered_list *l, const struct claim *c);

static inline bool offered_is_empty(const struct offered_list *l)
{
	return !l->n && !l->n_claims && !*l->zone;
}

/* The next of its routes, up to a space or the end; `at` NULL: the first. NULL: there are no more. */
const char *offered_next_route(const struct offered *o, const char *at);
/* The programs on this node whose tags vipd reads. */
#define LOCALS_MAX 3
struct programs {
	size_t n;
	struct program {
		const char *name;
		bool outlasts_reboot; /* as in struct driver */
	} list[LOCALS_MAX];
};

/* Whether tags of this program offer it: "nomad". */
bool offered_is_from(const struct offered *o, const char *program);
/* Whether clients can reach it only by IPv6. */
bool offered_needs_ipv6(const struct offered *o);
bool offered_has_checks(const struct offered_list *l);
bool offered_has_addresses(const struct offered_list *l);

/* Whether a service has `backup = if primary`, and the list has no primary at its port. */
bool offered_lacks_primary(const struct offered_list *l, const struct offered *o);
/* Turns each `backup = if primary` into yes or no, by the states of the checks. Without a result it is yes.
 * A barred primary fails there, and so do a standby that is behind or astray, and a server that may lack data. */
void offered_set_backups(struct offered_list *l);

/* The id that a service has as a task, such as "redis@10.0.0.5"; the caller frees. */
char *offered_task(const struct offered_list *node, const char *name);

struct offered_file {
	const char *text; /* from text_read() */
	const char *path;
	const char *zone; /* of the services' names; NULL: not known */
	bool trusted;     /* only root could write it, so it may have commands */
	uint64_t since;   /* s since 1970 when it was written; 0: not known */
	/* Whether a host has this address, so that no VIP can; NULL: not known. */
	bool (*is_host)(void *userdata, const struct ip_addr *address);
	void *userdata;
	const struct offered_list *before; /* the services of the last reading; NULL: none */
	const struct offered_list *all; /* those of all files, to find primaries; NULL: not known */
	struct offered_room reserved; /* for the sections that `before` has */
	FILE *remarks; /* gets lines "FILE:LINE: what" about what is taken, but is in doubt; or NULL */
};
/* Adds the services of a file. Every problem is written to `errors` as "FILE:LINE: what", and concerns only its own
 * section: that stays as it was `before`, or is left out. Returns the number of problems. */
size_t offered_read(struct offered_list *to, const struct offered_file *file, FILE *errors);

/* Adds the services of `before` (may be NULL) that came from a file that cannot be read; `path` NULL: from any file. */
void offered_keep(struct offered_list *to, const struct offered_list *before, const char *path);

/* The document, with as many lines "project", "why", "fix" and "image" as fit; the caller frees. */
char *offered_to_text(const struct offered_list *l);
/* Survives any bytes. */
void offered_from_text(struct offered_list *ret, const void *text, size_t n);

/* The same with what only this node knows, for its own disk and table. After each service:
 *
 *	from FILE [CHECK]
 *	container 172.17.0.2 80		these two for each family in which there is one
 *	target 172.17.0.2 80
 *	asks host 8008 CHECK		a check of another port; it replaces the one above
 *	backup if primary
 *	listener 4097
 *	standby 4097
 *	interval 30000000000
 *	process 4711 123456 0		of a lease: the process's number and start, and whether the lease has ended
 */
char *offered_to_state(const struct offered_list *l);
void offered_from_state(struct offered_list *ret, const char *text);
