/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Runs gossip/ on port 61420 with sockets, encryption and a thread of its own, so that neither a large document nor a
 * lock in the kernel delays a ping. The thread and the daemon share only bounded queues.
 */
#include <systemd/sd-event.h>

#include "agent/base/node.h"
#include "agent/cluster/overlay/failures.h"
#include "agent/cluster/overlay/identity.h"
#include "agent/cluster/overlay/keys.h"
#include "agent/cluster/peer.h"
#include "gossip/gossip.h"

#define OVERLAY_PORT 61420
/* Addresses of a node that its metadata can name. */
#define OVERLAY_ADDRESSES_MAX 16
/* Bytes of a host's name, as in Linux. */
#define OVERLAY_NAME_MAX 64

struct overlay;

/* The route by which a node has chosen its address. */
struct overlay_route {
	struct ip_addr to, source;
};

/* What the overlay has to know of the world, and may change. */
struct overlay_view {
	/* Other nodes can read these in this node's metadata. */
	size_t n_own;
	struct ip_addr own[OVERLAY_ADDRESSES_MAX]; /* all addresses of this node */
	char name[OVERLAY_NAME_MAX + 1];           /* of the host */
	bool master;                               /* a Mesos master runs here */
	bool leaving;                              /* the host is shutting down */
	bool for_good;                             /* that shutdown is its last */
	/* Whom to join through. */
	size_t n_contacts;
	struct gossip_addr contacts[GOSSIP_CONTACTS_MAX];
	/* Hosts whose answer proves that this node's own path works. */
	size_t n_witnesses;
	struct gossip_addr witnesses[GOSSIP_WITNESSES_MAX];
	/* While the kernel has another source for it, the node is about to move, and greets nobody. May be all zeros. */
	struct overlay_route route;
};

struct overlay_options {
	struct keys keys;
	const char *cluster; /* its name */
	struct identity identity;
	struct ip_addr address, address6; /* of this node; AF_UNSPEC: do not use that family */
	uint16_t port;
	unsigned int minority_permille;
	nsec_t forget_after;
	struct overlay_view view;
};

/* What the overlay knows about a node. */
struct overlay_node {
	uint64_t id, incarnation, accuser;
	enum gossip_status status;
	nsec_t silent; /* when the last path to it was lost; 0 if up */
	nsec_t told;   /* when the overlay's thread said so */
	nsec_t answered; /* when its vipd last answered a ping, although it is not up; 0: it has not */
	/* DOWN: when this node saw the steps to that verdict (gossip.h); 0: it did not */
	nsec_t missed, probed, severed;
	bool by_majority; /* DOWN: most nodes are known to see the same */
	size_t n_addresses;
	struct ip_addr addresses[OVERLAY_ADDRESSES_MAX];
	char name[OVERLAY_NAME_MAX + 1]; /* of its host; "" if not known */
	char version[24]; /* of its vipd; "" if not known */
	bool master;      /* a Mesos master runs on it */
	bool leaving;     /* it has said goodbye: its host is shutting down, or off */
	bool for_good;    /* with that goodbye, it has asked to be forgotten */
	bool left;        /* it has been away for so long that only its own vipd brings it back */
	bool lapsed;      /* a host that answers without its vipd may be another machine */
};

struct overlay_handler {
	/* A node's status, addresses or incarnation have changed. */
	void (*node)(void *userdata, const struct overlay_node *node);
	void (*forgotten)(void *userdata, uint64_t id);
	void (*self)(void *userdata, enum gossip_self self);
	/* Other nodes know a later start of this node's id, and refuse this one. */
	void (*conflict)(void *userdata, uint64_t incarnation, const struct ip_addr *address);
	/* From another node's vipd. Never what it said before it was restarted. */
	void (*message)(void *userdata, const struct peer_message *message);
	/* The nodes to which requests can be sent have changed. One whose link was replaced goes and comes, because messages
	 * may be lost. */
	void (*neighbours)(void *userdata, const uint64_t *ids, size_t n);
	/* No path leads to this node, but its vipd has answered a ping in time. */
	void (*answered)(void *userdata, uint64_t id);
	void *userdata;
};

/* Opens the port and starts the thread. 0 or a negative errno; *ret_what (static text) says what failed. */
int overlay_new(sd_event *loop, const struct overlay_options *options,
	const struct overlay_handler *handler, struct overlay **ret, const char **ret_what);
/* Stops the thread. Takes NULL; returns NULL. */
struct overlay *overlay_free(struct overlay *o);

void overlay_set_keys(struct overlay *o, const struct keys *keys);
void overlay_set_view(struct overlay *o, const struct overlay_view *view);
/* Forgets a node up to this incarnation whenever no path leads to it, until overlay_readmit(). */
void overlay_forget(struct overlay *o, uint64_t id, uint64_t incarnation);
void overlay_readmit(struct overlay *o, uint64_t id);
void overlay_vouch(struct overlay *o, uint64_t id, bool vouched); /* as gossip_vouch() */

struct overlay_transport_stats {
	uint64_t packets_in, packets_out, bytes_in, bytes_out; /* datagrams, with all heads */
	uint64_t links_bytes_in, links_bytes_out;              /* payload of TCP */
	uint64_t send_errors, links_refused, handshakes_failed;
	uint64_t forged, replayed, malformed, unknown_key, challenges;
	uint64_t events_dropped;         /* and told again later */
	uint64_t bulk_dropped;           /* messages between daemons */
	uint64_t multicasts_delayed;     /* gossip had no room for them at first */
	uint64_t floods;                 /* seconds with more datagrams than a cluster sends */
	uint64_t probes_not_asked;       /* no descriptor or port was left */
	uint64_t accepts_paused;         /* no descriptor was left for a link */
	int receive_buffer, send_buffer; /* bytes, as the kernel granted them */
	nsec_t longest_turn;             /* of the thread's loop */
};

#define OVERLAY_DESCRIBED_MAX 200

/* Which members a snapshot has. A description takes a kilobyte, an entry of the roster 32 bytes. */
struct overlay_question {
	bool list_all; /* otherwise the roster has only the neighbours */
	bool describe_all;
	size_t n_ids; /* to be described otherwise */
	uint64_t ids[OVERLAY_DESCRIBED_MAX];
};

struct roster_entry {
	uint64_t id;
	struct gossip_addr address;
	enum gossip_status status;
};

struct overlay_snapshot {
	struct overlay_question question;
	uint64_t number; /* of the request */
	struct gossip_stats stats;
	struct overlay_transport_stats transport;
	struct failures failures;
	size_t n_roster;
	struct roster_entry *roster;
	size_t n_members;              /* that are described */
	struct gossip_member *members; /* `metadata` is not valid */
	struct overlay_node *nodes;    /* beside each member */
	size_t n_neighbours;
	struct gossip_neighbour neighbours[GOSSIP_NEIGHBOURS_MAX * 4];
	size_t n_stuck;
	struct ip_addr stuck[GOSSIP_NEIGHBOURS_MAX]; /* peers that acknowledge nothing by TCP */
	bool is_connected; /* to another node's port; the link may not have greeted yet */
	uint64_t id, incarnation;
};

/* Sends a message of at most PEER_MESSAGE_MAX bytes. A multicast reaches all nodes even if some links fail. A request
 * or response is lost if the neighbour has gone or is overloaded, and any message is lost while the thread is: who
 * waits for an answer needs a time-out. */
void overlay_send(struct overlay *o, const struct peer_message *message);

/* What the thread knows now. Waits some milliseconds for it; NULL if it does not answer. */
struct overlay_snapshot *overlay_snapshot(struct overlay *o, const struct overlay_question *question);
struct overlay_snapshot *overlay_snapshot_free(struct overlay_snapshot *s);

struct gossip_addr overlay_address(const struct ip_addr *a, uint16_t port);
struct ip_addr overlay_ip(const struct gossip_addr *a);
