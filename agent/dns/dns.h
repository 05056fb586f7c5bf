/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The DNS server: UDP and TCP sockets around dns_message.h. It has its own thread, so that no client waits while the
 * main loop takes a large table. The main loop tells it which names exist, and which addresses are forwarded.
 *
 * systemd holds the ports over a restart or a crash, and a query by UDP stays there until it is answered. TCP connections end
 * with the process. A stop gives their look-ups another 0.5 s; one that waits for a name is reset, as are all at a crash.
 *
 * While the whole process is frozen, look-ups on this host can fail until systemd's watchdog
 * replaces it.
 */
#include <systemd/sd-event.h>

#include "agent/config.h"
#include "agent/dns/dns_message.h"

struct dns;
struct look_ups;

struct dns_stats {
	struct dns_counts udp, tcp;
	uint64_t n_lost;      /* UDP queries that came while the socket's buffer was full */
	uint64_t n_unsent;    /* UDP answers that the kernel did not take */
	uint64_t n_accepted;  /* TCP clients, ever */
	uint64_t n_displaced; /* of them, those cut off because more came than are served at once */
	uint64_t n_timed_out; /* and those that were idle or too slow */
	uint64_t n_malformed; /* and those that sent a frame that cannot be a query */
	size_t n_clients;     /* TCP clients now */
};

/* One address that is to be listened on. */
struct dns_listener_view {
	struct endpoint endpoint;
	const char *error; /* NULL: it is listened on. */
};

/* `zone` is that of services that nodes offer: "vip.internal". Listens nowhere yet. 0 or a negative errno. */
int dns_new(const char *zone, struct dns **ret);
struct dns *dns_free(struct dns *d); /* takes NULL; returns NULL */

/* Listens on these from now on, port 53 unless they have another; those that stay the same are not
 * touched. An address that cannot be listened on is no failure: it is logged, shown and tried again. */
void dns_listen(struct dns *d, const struct endpoints *listen);
/* Also answers the look-ups that the kernel catches (catcher.h). Call it before dns_listen(). `loop` calls
 * `on_new_needs` when dns_add_needs() has something new to say. 0 or a negative errno. */
int dns_catch(struct dns *d, sd_event *loop, void (*on_new_needs)(void *userdata), void *userdata);
/* Adds what the server needs of the rules that catch look-ups. */
void dns_add_needs(struct dns *d, struct look_ups *l);
/* Says whether these rules are in force. After dns_catch(), the server takes port 53 of its default address only once it
 * has heard that they are not. */
void dns_set_caught(struct dns *d, const struct look_ups *l, bool is_caught);
bool dns_is_caught(const struct dns *d);
/* Returns whether the host's firewall drops the answers to caught look-ups. */
bool dns_is_blocked(const struct dns *d);
/* Sets the name servers that pass vipd's zones on to it, by TCP too. Only their clients get truncated answers. */
void dns_set_forwarders(struct dns *d, const struct ip_addr *list, size_t n);
/* Until this is called, a query waits for its answer if that would be SERVFAIL or NXDOMAIN (startup.h). */
void dns_set_started(struct dns *d);
/* Answers with these names from now on. Before the first call nothing is known: SERVFAIL. */
void dns_set_names(struct dns *d, const struct dns_names *names);
/* Only these addresses are given out from now on; takes the sorted list over. NULL: VIPs are not programmed at all.
 * Then every answer is SERVFAIL, so that resolvers ask others. */
void dns_set_reachable(struct dns *d, struct ip_addr *list, size_t n);
/* SRV records list the destinations of this wanted state from now on. It must stay as it is until the next call has
 * returned. NULL: they are not known, SERVFAIL. */
void dns_set_backends(struct dns *d, const struct kernel_state *wanted);
/* The names for all instances list the backends of this table from now on. It takes a share of the table. */
void dns_set_table(struct dns *d, const struct vip_table *table);

/* The server counts the look-ups of these names. The main loop says which they are. */
struct gone_names *dns_gone_names(const struct dns *d);
struct dns_stats dns_stats(struct dns *d);
/* What is answered from. NULL: no table is known yet, or nothing is programmed. */
const struct dns_zone *dns_get_zone(const struct dns *d);
/* All that are wanted. Caller frees. */
struct dns_listener_view *dns_listeners(struct dns *d, size_t *ret_n);
