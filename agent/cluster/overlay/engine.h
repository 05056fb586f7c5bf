/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What the files of the overlay's thread share. All of this runs in that thread.
 *
 *	overlay_thread.c   the event loop, and the queues to and from the daemon
 *	datagrams.c        UDP
 *	links.c            TCP connections that carry links
 *	probes.c           checks whether a host's kernel answers
 *	forgotten.c        keeps out the nodes that operators have forgotten
 *	restored.c         notices that the machine may have been restored with its memory
 *	sockets.c          sockets and addresses, and what errors say about this node's own path
 *	metadata.c         what a node says about itself, as bytes
 */
#include "agent/cluster/overlay/overlay_thread.h"
#include "agent/cluster/overlay/seal.h"

#define TIMER_ACCURACY 500 /* us */

/* Datagrams come first and the clock last. After many datagrams all others have their turn. */
enum {
	PRIORITY_DATAGRAM = -20,
	PRIORITY_LINK = -10,
	PRIORITY_TIMER = 10,
	PRIORITY_DATAGRAM_REST = 20,
};

struct link;
struct probe;

struct forgotten_node {
	uint64_t id, incarnation;
};

struct restored {
	nsec_t checked; /* the last look at the clocks; 0: none yet */
	uint64_t checked_wall_us;
	nsec_t sleep;            /* from the last turn to the timer */
	nsec_t next_for_unheard; /* Until then, restored_note_unheard() does nothing. */
};

struct engine {
	struct overlay_queues queues;
	sd_event *loop;
	sd_event_source *post, *timer, *commands, *bulk;
	struct gossip *gossip;
	struct peer_message *refused; /* a multicast for which gossip had no room; NULL: none */
	struct queue *delayed;        /* those that wait behind it */
	nsec_t turned_at;             /* the end of the last turn */
	unsigned int n_since_turn;    /* events of the loop */
	struct seal *seal;
	struct restored restored;
	/* IPv4 and IPv6 */
	struct gossip_addr self[2]; /* family 0: not by that family */
	struct overlay_route route;
	int udp[2], tcp[2];         /* -1: none */
	sd_event_source *udp_io[2], *tcp_io[2];
	struct link *links; /* the oldest first */
	nsec_t links_watched;
	struct probe *probes;
	size_t n_probes;
	bool local_ok, stop, retell;
	unsigned int n_local_errors;
	bool ahead;    /* real-time priority */
	nsec_t second; /* in which n_second datagrams came */
	uint64_t n_second, n_calm;
	sd_event_source *accept_again;
	struct overlay_transport_stats stats;
	struct failures failures;
	uint64_t id, incarnation;
	size_t n_neighbours; /* that the daemon knows of */
	uint64_t neighbours[GOSSIP_NEIGHBOURS_MAX];
	nsec_t newest_link; /* of theirs */
	size_t n_forgotten;
	struct forgotten_node *forgotten;
	nsec_t forgotten_check; /* the next one */
};

/* --- overlay_thread.c -------------------------------------------------------- */

/* A line for the log, through the queue. `level`: as syslog(3). */
__attribute__((format(printf, 3, 4))) void engine_say(
	struct engine *e, int level, const char *format, ...);
/* Ends the process if gossip is out of memory, its only fault. */
void engine_must(int r);
/* Switches between real-time and normal priority, if that is allowed. */
void engine_set_ahead(struct engine *e, bool ahead);

/* --- datagrams.c; i: 0 IPv4, 1 IPv6 ------------------------------------------ */

/* 0 or a negative errno. */
int datagrams_open(struct engine *e, int i);
void datagrams_send(struct engine *e, const struct gossip_effect *effect);

/* --- links.c ----------------------------------------------------------------- */

int links_init(struct engine *e);
/* Accepts connections from now on. 0 or a negative errno. */
int links_listen(struct engine *e, int i);
void links_done(struct engine *e); /* ends all, without telling gossip */
/* Effects of gossip. gossip learns the result. */
void links_open(struct engine *e, const struct gossip_effect *effect);
void links_send(struct engine *e, const struct gossip_effect *effect);
void links_close(struct engine *e, const struct gossip_effect *effect);
void links_abort(struct engine *e, const struct gossip_effect *effect);
/* Writes what links_send() has collected. False if there was nothing. */
bool links_flush(struct engine *e);
/* Ends the links of keys that were removed from the key file. */
void links_end_stale(struct engine *e);
/* Encrypts nothing more for the present links, and lets gossip replace them. */
void links_renew(struct engine *e);
/* Tells gossip which links wait for acknowledgements. For every turn. */
void links_watch(struct engine *e);
void links_describe(const struct engine *e, struct overlay_snapshot *s);

/* --- probes.c ---------------------------------------------------------------- */

void probes_start(struct engine *e, const struct gossip_effect *effect);
void probes_done(struct engine *e);

/* --- forgotten.c ------------------------------------------------------------- */

void forgotten_add(struct engine *e, uint64_t id, uint64_t incarnation);
void forgotten_remove(struct engine *e, uint64_t id);
/* Lets gossip forget those that it knows. For every turn. */
void forgotten_check(struct engine *e);

/* --- restored.c -------------------------------------------------------------- */

/* Renews the boot nonce and the links if the clocks have leapt. For every event, before it is handled. */
void restored_check_clocks(struct engine *e, nsec_t now);
/* A neighbour gets no datagram of ours. It may drop them as replays, so this renews the boot nonce. */
void restored_note_unheard(struct engine *e);

/* --- sockets.c --------------------------------------------------------------- */

socklen_t sockets_to_sockaddr(const struct gossip_addr *a, struct sockaddr_storage *ret);
struct gossip_addr sockets_from_sockaddr(const struct sockaddr_storage *ss); /* family 0: another */
/* A TCP socket from our own address, on its way to `to`. A descriptor or a negative errno. */
int sockets_dial(const struct engine *e, const struct gossip_addr *to);
/* A socket of this type on our address and port. A descriptor or a negative errno. */
int sockets_listen(const struct gossip_addr *a, int type);

/* A packet was sent (0), or could not be sent (errno). */
void path_used(struct engine *e, int error);
/* True for errors whose cause is this node, not the other one. */
bool path_is_broken_by(int error);
