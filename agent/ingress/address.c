/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * An address that is wanted here goes through these states:
 *
 *	ASKING --(nobody answers)--> HELD
 *	ASKING --(a machine answers)--> WAITING --(after a moment)--> ASKING
 *	HELD --(it is no longer on its link)--> ASKING
 *
 * The kernel removes a held address by itself, unless vipd prolongs it (ipvs/lease.h).
 *
 * To have an address harms nobody, but to announce it takes the clients away from any other node. A node that was away cannot
 * know whether another one has taken over. So it announces nothing until it has heard the others, and the node that keeps the
 * address announces it again afterwards.
 *
 * With an `address_command` the addresses float: a provider sends them to one node. Then there is nobody to ask, and to announce
 * means to run that command. The host may have such an address for good; if it is in none of its networks, the loopback link gets it.
 */
#include "agent/ingress/address.h"

#include <errno.h>
#include <net/if.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/cluster/health.h"
#include "agent/ingress/askers.h"
#include "agent/ingress/first_client.h"
#include "agent/ingress/pool/report.h"
#include "agent/ingress/provider.h"
#include "agent/readiness/ports/diag.h"
#include "ipvs/fib.h"
#include "ipvs/gateway.h"
#include "ipvs/lease.h"

/* The lease that a stopping vipd leaves behind, in seconds. It is long enough for a restart. */
#define LEASE_STOPPED 5
#define PROLONG NSEC_PER_SEC

/* Questions can be lost, so they come at least so often. The last one comes less than the second time before the end. */
#define ASK_GAP_MAX ASKERS_GAP
#define ASK_GAP_LAST (3 * NSEC_PER_MSEC)
/* From a question that was answered to the next, and how many answers are no accident: a node that starts says late what it has. */
#define WAIT ASKERS_GAP
#define ANSWERS 5
/* An announcement can be lost, too: this many come soon after one another, and for IPv4 later ones seldom. */
#define ANNOUNCEMENTS 4
#define ANNOUNCE_AGAIN (250 * NSEC_PER_MSEC)
#define ANNOUNCE_LATER (10 * NSEC_PER_SEC)
/* Nodes that start a new pool together all take its address. By then they know of each other, and only one calls the provider. */
#define CALL_FIRST (300 * NSEC_PER_MSEC)
/* A command that has failed runs again after the first time, then after twice as long, up to the second. Providers limit requests. */
#define CALL_AGAIN NSEC_PER_SEC
#define CALL_AGAIN_MAX (32 * NSEC_PER_SEC)
/* After a success. A node that this one never hears of again may have called the provider. */
#define CALL_LATER (300 * NSEC_PER_SEC)
/* This node's network is not as it should be; it may change. */
#define RETRY (2 * NSEC_PER_SEC)
/* A program that configures a link changes several addresses. They are taken together. */
#define GATHER (100 * NSEC_PER_MSEC)
/* So many addresses beside a floating one are tried to find the route to it. */
#define ADJACENT 16

enum state {
	ASKING,
	WAITING,
	HELD,
};

struct claim {
	struct ip_addr address;
	enum state state;
	int link;
	bool wanted;
	bool adopted;   /* it is kept, but not taken */
	bool has;       /* HELD, or it is being put back: the address does not move for that */
	bool fixed;     /* it floats, and is one of the host's own */
	struct provider_call *call; /* NULL: none runs */
	nsec_t call_gap;            /* after the last failure; 0: the last call has succeeded */
	struct address_rivals rivals;
	uint64_t since, clients_since; /* addresses_since(), addresses_clients_since() */
	struct first_client *first; /* NULL: it awaits none */
	struct gateway *gateway;    /* of is_connected(); may be NULL */
	nsec_t asked_at, ask_gap;   /* of inquire(); no gap: it is not asking */
	int answers6;               /* lease_listen6(), while it asks; negative: none */
	nsec_t unanswered;          /* for how long it has asked, without the last gap */
	struct askers *askers;      /* of addresses_listen(); may be NULL */
	unsigned int n_answers;
	unsigned int n_to_send; /* announcements */
	nsec_t announce_at;
	nsec_t held_at; /* when it was prolonged last */
	nsec_t next; /* when there is something to do */
	char *problem;
};

struct addresses {
	const char *command;         /* NULL: no address floats */
	struct lease_socket *socket; /* NULL: not needed yet */
	bool sysctls;
	sd_event_source *timer, *watch;
	void (*changed)(void *userdata);
	void *userdata;
	size_t n;
	struct claim *list;
};

static void look_at(struct addresses *a, nsec_t when);

/* ---- steps ---- */

static void say(struct addresses *a, struct claim *c, char *problem)
{
	char text[IP_ADDR_STRLEN];
	bool same = strcmp(str_or(problem, ""), str_or(c->problem, "")) == 0;

	free(c->problem);
	c->problem = problem;
	if (same)
		return;
	if (problem)
		log_warning("ingress: address %s: %s", ip_addr_format(&c->address, text), problem);
	a->changed(a->userdata);
}

static void lose(struct addresses *a, struct claim *c)
{
	char text[IP_ADDR_STRLEN];

	if (!c->has)
		return;
	log_warning("ingress: this node no longer has the address %s",
		ip_addr_format(&c->address, text));
	c->has = false;
	c->since = c->clients_since = 0;
	c->first = first_client_free(c->first);
	c->call = provider_call_free(c->call);
	a->changed(a->userdata);
}

/* A link that is being configured gets one more try before the address counts as lost. */
static void put_off(struct addresses *a, struct claim *c, char *problem)
{
	c->state = WAITING;
	c->next = now_ns() + RETRY;
	if (c->has && now_ns() < c->held_at + PROLONG + RETRY / 2) {
		free(problem);
		return;
	}
	lose(a, c);
	say(a, c, problem);
}

static void fail(struct addresses *a, struct claim *c, const char *what, int error)
{
	put_off(a, c, xasprintf("%s: %s", what, strerror(-error)));
}

static void send_announcement(struct claim *c)
{
	char text[IP_ADDR_STRLEN];
	int r = c->fixed || c->link == LEASE_LOOPBACK ? 0 : lease_announce(c->link, &c->address);

	if (r < 0 && c->n_to_send == ANNOUNCEMENTS)
		log_warning("ingress: address %s: cannot announce it: %s",
			ip_addr_format(&c->address, text), strerror(-r));
	c->n_to_send--;
	c->ask_gap = 0;
}

static void on_news(void *userdata)
{
	look_at(userdata, now_ns());
}

static void note_time(struct addresses *a, uint64_t *time)
{
	if (*time)
		return;
	*time = wall_us() / 1000;
	a->changed(a->userdata);
}

/* A node that is split off announces to nobody. Only the provider's answer, or a client, shows that clients come here now. */
static void note_announced(struct addresses *a, struct claim *c)
{
	if (!a->command && !c->clients_since && !c->first)
		c->first = first_client_new(
			sd_event_source_get_event(a->timer), &c->address, on_news, a);
	if (!c->first)
		note_time(a, &c->clients_since);
	note_time(a, &c->since);
}

/* While two nodes have the address, a client can stray. */
static void take_client(struct addresses *a, struct claim *c)
{
	if (!c->first || !first_client_has_come(c->first))
		return;
	c->first = first_client_free(c->first);
	if (!c->rivals.contested)
		note_time(a, &c->clients_since);
}

/* When the next announcement may be made; UINT64_MAX: not as things are. */
static nsec_t announcement_due(const struct claim *c)
{
	if (c->rivals.contested || c->rivals.restrained || c->call)
		return UINT64_MAX;
	return c->announce_at > c->rivals.known_at ? c->announce_at : c->rivals.known_at;
}

static void take_call(struct addresses *a, struct claim *c)
{
	char text[IP_ADDR_STRLEN];
	const char *error;
	nsec_t again;

	if (!c->call || !provider_call_has_ended(c->call))
		return;
	error = provider_call_error(c->call);
	if (!error) {
		if (!c->since || c->problem)
			log_notice("ingress: address %s: address_command has succeeded",
				ip_addr_format(&c->address, text));
		c->call_gap = 0;
		c->n_to_send = ANNOUNCEMENTS;
		note_announced(a, c);
	} else if (c->call_gap < CALL_AGAIN_MAX) {
		c->call_gap = c->call_gap ? 2 * c->call_gap : CALL_AGAIN;
	}
	again = now_ns() + (error ? c->call_gap : CALL_LATER);
	c->announce_at = again < c->announce_at ? again : c->announce_at;
	say(a, c, error ? xstrdup(error) : NULL);
	c->call = provider_call_free(c->call);
}

static void stop_listening(struct claim *c)
{
	if (c->answers6 >= 0)
		close(c->answers6);
	c->answers6 = -1;
}

/* -EINPROGRESS: the answer is due after `gap`. */
static int send_question(struct addresses *a, struct claim *c, nsec_t gap)
{
	int r;

	if (c->answers6 < 0 && c->state == HELD && c->address.family == AF_INET6) {
		c->answers6 = lease_listen6();
		if (c->answers6 < 0)
			return c->answers6;
	}
	r = lease_ask(a->socket, c->link, &c->address);
	if (r < 0)
		return r;
	c->asked_at = now_ns();
	c->ask_gap = gap;
	return -EINPROGRESS;
}

static int set_lease(struct addresses *a, const struct claim *c, uint32_t seconds)
{
	char text[IP_ADDR_STRLEN];

	log_debug("kernel command: address %s on link %d, for %u s",
		ip_addr_format(&c->address, text), c->link, seconds);
	return lease_set(a->socket, c->link, &c->address, seconds);
}

/* Whether another machine has the address: as lease_answer(), or -EINPROGRESS until the next call, which is due after ask_gap.
 * A split can end at any moment, so the last gaps between the questions halve. A late answer to any of them counts. */
static int inquire(struct addresses *a, struct claim *c, struct address_wait wait, bool was_answered,
	uint8_t ret_mac[static 6])
{
	nsec_t gap = c->ask_gap, now = now_ns(), left;
	int r = 0;

	if (now < c->asked_at + gap)
		return -EINPROGRESS;
	c->ask_gap = 0;
	/* A host that has stood still has heard nothing meanwhile. */
	c->unanswered = gap && now < c->asked_at + gap + HEALTH_STOOD_STILL ? c->unanswered + gap : 0;
	if (gap)
		r = lease_answer(a->socket, c->link, &c->address, ret_mac);
	else
		stop_listening(c);
	if (r == 0 && c->answers6 >= 0)
		r = lease_heard6(c->answers6, &c->address);
	left = pool_rules_ask_for(wait, c->unanswered, was_answered, now);
	if (r == 0 && left >= ASK_GAP_LAST)
		return send_question(a, c, MIN(left / 2, ASK_GAP_MAX));
	stop_listening(c);
	return r;
}

/* This node may have been cut off without knowing it yet, and the network heals before the overlay does. So before it repeats an
 * announcement, it asks again. */
static bool may_take_clients(struct addresses *a, struct claim *c, nsec_t now)
{
	uint8_t mac[6];
	bool asks = !a->command && c->n_to_send < ANNOUNCEMENTS;
	int r = asks ? inquire(a, c, (struct address_wait){0}, true, mac) : 0;

	if (r != 0 && r != -EINPROGRESS) {
		c->n_to_send = 0;
		c->announce_at = now + PROLONG;
	}
	return r == 0;
}

static void announce(struct addresses *a, struct claim *c)
{
	if (a->command) {
		c->announce_at = UINT64_MAX;
		c->call = provider_call_new(
			sd_event_source_get_event(a->timer), a->command, &c->address, on_news, a);
		take_call(a, c);
		return;
	}
	/* IPv6 needs no later ones: neighbours correct a wrong entry within a minute. */
	c->announce_at = c->address.family == AF_INET6 ? UINT64_MAX : now_ns() + ANNOUNCE_LATER;
	c->n_to_send += !c->n_to_send;
	note_announced(a, c);
}

/* Takes the address, or goes on with it. */
static void hold(struct addresses *a, struct claim *c)
{
	char text[IP_ADDR_STRLEN];
	nsec_t now = now_ns();
	int r = c->fixed ? 0 : set_lease(a, c, ADDRESS_LEASE_S);

	if (r < 0) {
		fail(a, c, "cannot take it", r);
		return;
	}
	if (c->state != HELD && a->sysctls && !a->command && c->address.family == AF_INET)
		r = lease_limit_arp(a->socket, c->link);
	if (r < 0)
		log_warning("ingress: address %s: cannot set arp_announce of its link to 2: %s",
			ip_addr_format(&c->address, text), strerror(-r));
	take_call(a, c);
	take_client(a, c);
	/* vipd or its host has stood still, so what it knows of the others is old. */
	if (c->has && now > c->held_at + 2 * PROLONG && c->announce_at < now + ADDRESS_HEARD)
		c->announce_at = now + ADDRESS_HEARD;
	c->state = HELD;
	c->gateway = gateway_free(c->gateway);
	c->held_at = now;
	if (!c->has) {
		log_notice("ingress: this node has the address %s",
			ip_addr_format(&c->address, text));
		c->has = true;
		c->announce_at = a->command ? now + CALL_FIRST : 0;
		free(STEAL(c->problem));
		a->changed(a->userdata);
	}
	if (announcement_due(c) <= now)
		announce(a, c);
	if (c->n_to_send && may_take_clients(a, c, now))
		send_announcement(c);
	if (c->ask_gap)
		c->next = c->asked_at + c->ask_gap;
	else
		c->next = now + (c->n_to_send ? ANNOUNCE_AGAIN : PROLONG);
	if (announcement_due(c) < c->next)
		c->next = announcement_due(c);
}

static char *say_mac(const char *before, const uint8_t mac[static 6])
{
	return xasprintf("%s%02x:%02x:%02x:%02x:%02x:%02x", before, mac[0], mac[1], mac[2], mac[3],
		mac[4], mac[5]);
}

static void ask(struct addresses *a, struct claim *c)
{
	uint8_t mac[6] = {0};
	int r = inquire(a, c, c->rivals.wait, c->n_answers > 0, mac);

	if (r == -EINPROGRESS) {
		c->next = c->asked_at + c->ask_gap;
	} else if (r < 0) {
		fail(a, c, "cannot ask who has it", r);
	} else if (r > 0) {
		c->state = WAITING;
		c->next = c->asked_at + WAIT;
		addresses_reset(a, &c->address);
		lose(a, c);
		/* A node that only takes the address back must stop asking before the holder lets it go. */
		if (++c->n_answers == 1)
			a->changed(a->userdata);
		if (c->n_answers >= ANSWERS)
			say(a, c, say_mac(POOL_ADDRESS_TAKEN, mac));
	} else {
		/* No other machine has it, so an announcement takes no clients away. */
		c->n_to_send = ANNOUNCEMENTS;
		hold(a, c);
		if (c->state == HELD)
			note_announced(a, c);
	}
}

/* A node that reaches no other one may be the last that lives. If its own cable is cut instead, silence proves nothing. */
static bool is_connected(struct claim *c)
{
	if (!c->rivals.alone)
		return true;
	if (!c->gateway)
		c->gateway = gateway_new(c->link, GATEWAY_OF_ANY_ROUTE);
	c->next = now_ns() + WAIT;
	return c->gateway && gateway_answers(c->gateway);
}

static void begin(struct addresses *a, struct claim *c)
{
	struct lease_place place;
	int r = lease_find(a->socket, &c->address, &place);

	if (r < 0) {
		fail(a, c, "cannot read this node's addresses", r);
		return;
	}
	c->state = ASKING;
	c->ask_gap = 0;
	c->link = a->command && !place.link ? LEASE_LOOPBACK : place.link;
	c->fixed = a->command && place.fixed;
	c->next = now_ns() + RETRY;
	if (place.held || c->fixed || (a->command && !c->adopted))
		hold(a, c);
	else if (place.fixed)
		put_off(a, c, xstrdup("this node has it as an address of its own"));
	else if (c->rivals.owned)
		put_off(a, c, xstrdup("another node has it as an address of its own (if that is gone: vipctl forget)"));
	else if (!c->link)
		put_off(a, c, xstrdup("no link of this node is in its network"));
	else if (!c->adopted && (c->has || is_connected(c)))
		ask(a, c);
}

/* In doubt it is not. */
static bool is_lost(struct addresses *a, const struct claim *c, struct lease_place *place)
{
	*place = (struct lease_place){0};
	return lease_find(a->socket, &c->address, place) == 0 &&
	       !(c->fixed ? place->fixed : place->held);
}

/* While vipd or its host stood still, another node may have taken the address. */
static void prolong(struct addresses *a, struct claim *c)
{
	char text[IP_ADDR_STRLEN];
	struct lease_place place;

	if (!is_lost(a, c, &place)) {
		/* Its network was missing for a moment. IPv6 answers neighbours only on the link that has the address. */
		if (c->link == LEASE_LOOPBACK && place.held && place.near > LEASE_LOOPBACK) {
			(void)set_lease(a, c, 0);
			c->link = place.near;
		}
		hold(a, c);
		return;
	}
	log_warning("ingress: the address %s is gone from its link: vipd has stood still, or "
		    "another program has removed it",
		ip_addr_format(&c->address, text));
	c->adopted = false;
	c->n_answers = 0;
	begin(a, c);
}

static void arm(struct addresses *a)
{
	nsec_t next = UINT64_MAX;

	for (size_t i = 0; i < a->n; i++)
		next = a->list[i].next < next ? a->list[i].next : next;
	timer_at(a->timer, next);
}

/* At all addresses, then at the latest. */
static void look_at(struct addresses *a, nsec_t when)
{
	for (size_t i = 0; i < a->n; i++)
		if (a->list[i].next > when)
			a->list[i].next = when;
	arm(a);
}

static int on_links(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct addresses *a = userdata;

	if (lease_take_news(a->socket))
		look_at(a, now_ns() + GATHER);
	return 0;
}

static int open_socket(struct addresses *a)
{
	int r = lease_socket_open(&a->socket);

	if (r == 0)
		a->watch = loop_watch(
			sd_event_source_get_event(a->timer), lease_news_fd(a->socket), on_links, a);
	return r;
}

static void step(struct addresses *a, struct claim *c)
{
	int r = a->socket ? 0 : open_socket(a);

	if (r < 0)
		fail(a, c, "netlink", r);
	else if (c->state == HELD)
		prolong(a, c);
	else if (c->state == ASKING && c->ask_gap)
		ask(a, c);
	else
		begin(a, c);
}

/* ---- the list ---- */

static struct claim *find(const struct addresses *a, const struct ip_addr *address)
{
	for (size_t i = 0; i < a->n; i++)
		if (ip_addr_equal(&a->list[i].address, address))
			return &a->list[i];
	return NULL;
}

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct addresses *a = userdata;

	for (size_t i = 0; i < a->n; i++)
		if (a->list[i].next <= now_ns())
			step(a, &a->list[i]);
	arm(a);
	return 0;
}

static struct claim *add(struct addresses *a, const struct ip_addr *address)
{
	struct claim *c = ARRAY_ADD(a->list, a->n);

	*c = (struct claim){.address = *address, .answers6 = -1, .rivals.known_at = UINT64_MAX};
	return c;
}

static void claim_clear(struct claim *c)
{
	provider_call_free(c->call);
	first_client_free(c->first);
	gateway_free(c->gateway);
	stop_listening(c);
	askers_free(c->askers);
	free(c->problem);
}

void addresses_adopt(struct addresses *a, const struct ip_addr *address)
{
	struct claim *c = find(a, address) ? NULL : add(a, address);

	if (!c)
		return;
	c->adopted = true;
	step(a, c);
	arm(a);
}

void addresses_begin(struct addresses *a)
{
	for (size_t i = 0; i < a->n; i++)
		a->list[i].wanted = false;
}

/* Clients may have gone to a node that had the address meanwhile. It can give it up before this one has heard of it. */
static void announce_again(struct claim *c, const struct address_rivals *now)
{
	if (c->rivals.contested && !now->contested) {
		c->announce_at = 0;
		c->n_to_send = now->known_at <= now_ns() ? ANNOUNCEMENTS : 0;
		c->ask_gap = 0;
	} else if (c->rivals.known_at != now->known_at || c->rivals.back_at < now->back_at) {
		c->announce_at = now->back_at + ADDRESS_HEARD;
	} else {
		return;
	}
	c->next = c->state == HELD ? 0 : c->next;
}

void addresses_want(
	struct addresses *a, const struct ip_addr *address, const struct address_rivals *rivals)
{
	struct claim *c = find(a, address);

	if (!c)
		c = add(a, address);
	if (c->has)
		announce_again(c, rivals);
	else if (rivals->alone && !c->rivals.alone)
		c->ask_gap = 0; /* it begins anew, with the gateway */
	c->rivals = *rivals;
	c->wanted = true;
	c->adopted = false;
}

void addresses_listen(struct addresses *a, const struct ip_addr *address, bool on)
{
	struct claim *c = find(a, address);

	if (!on)
		c->askers = askers_free(c->askers);
	else if (!c->askers)
		c->askers = askers_new(sd_event_source_get_event(a->timer), c->link, address,
			a->changed, a->userdata);
}

bool addresses_is_asked(const struct addresses *a, const struct ip_addr *address)
{
	const struct claim *c = find(a, address);

	return c && c->askers && askers_include_vipd(c->askers);
}

bool addresses_is_answered(const struct addresses *a, const struct ip_addr *address)
{
	const struct claim *c = find(a, address);

	return c && !c->has && c->n_answers;
}

/* The route to an address that this host has is local, so an adjacent address stands in. */
static int find_routed_interface(const struct ip_addr *address)
{
	for (uint8_t i = 1; i <= ADJACENT; i++) {
		struct ip_addr adjacent = *address;
		struct fib_route route;

		adjacent.bytes[ip_addr_len(address->family) - 1] ^= i;
		if (fib_look_up(NULL, &adjacent, 1, &route) == 0 && route.link > LEASE_LOOPBACK)
			return route.link;
	}
	return 0;
}

int addresses_find_uplink(struct addresses *a, const struct ip_addr *address)
{
	struct lease_place place;

	if ((!a->socket && open_socket(a) < 0) || lease_find(a->socket, address, &place) < 0)
		return 0;
	if (place.link > LEASE_LOOPBACK)
		return place.link;
	return a->command ? find_routed_interface(address) : 0;
}

/* On the loopback link the lease runs out: clients come here until the provider has moved the address. */
static void give_up(struct addresses *a, const struct claim *c)
{
	char text[IP_ADDR_STRLEN];
	bool stays = c->fixed || (a->command && c->link == LEASE_LOOPBACK);
	int r = stays || !c->link ? 0 : set_lease(a, c, 0);

	ip_addr_format(&c->address, text);
	if (r < 0)
		log_warning("ingress: address %s: cannot give it up: %s", text, strerror(-r));
	else
		log_notice("ingress: this node no longer has the address %s", text);
}

void addresses_end(struct addresses *a)
{
	size_t n = 0;
	bool changed = false;

	for (size_t i = 0; i < a->n; i++) {
		struct claim *c = &a->list[i];

		if (c->wanted) {
			a->list[n++] = *c;
			continue;
		}
		if (c->has)
			give_up(a, c);
		changed |= c->has || c->problem;
		claim_clear(c);
	}
	a->n = n;
	arm(a);
	if (changed)
		a->changed(a->userdata);
}

/* Clients of a floating address come here until the provider has moved it. */
void addresses_reset(const struct addresses *a, const struct ip_addr *address)
{
	char text[IP_ADDR_STRLEN];
	int r = !a->command && addresses_has(a, address) ? diag_reset(address) : 0;

	if (r < 0)
		log_warning("ingress: address %s: cannot reset its connections: %s",
			ip_addr_format(address, text), strerror(-r));
}

bool addresses_is_fixed(struct addresses *a, const struct ip_addr *address)
{
	struct lease_place place;

	return (a->socket || open_socket(a) == 0) && lease_find(a->socket, address, &place) == 0 &&
	       place.fixed;
}

bool addresses_has(const struct addresses *a, const struct ip_addr *address)
{
	const struct claim *c = find(a, address);

	return c && c->has;
}

uint64_t addresses_since(const struct addresses *a, const struct ip_addr *address)
{
	const struct claim *c = find(a, address);

	return c ? c->since : 0;
}

uint64_t addresses_clients_since(const struct addresses *a, const struct ip_addr *address)
{
	const struct claim *c = find(a, address);

	return c ? c->clients_since : 0;
}

char *addresses_mac(const struct addresses *a, const struct ip_addr *address)
{
	const struct claim *c = find(a, address);
	AUTO_CLOSE int fd = c && c->has ? socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
	struct ifreq request = {0};

	if (fd < 0 || !if_indextoname((unsigned int)c->link, request.ifr_name) ||
		ioctl(fd, SIOCGIFHWADDR, &request) < 0)
		return NULL;
	return say_mac("", (const uint8_t *)request.ifr_hwaddr.sa_data);
}

const char *addresses_problem(const struct addresses *a, const struct ip_addr *address)
{
	const struct claim *c = find(a, address);

	return c ? c->problem : NULL;
}

/* ---- life ---- */

struct addresses *addresses_new(sd_event *loop, const char *command, bool sysctls,
	void (*changed)(void *userdata), void *userdata)
{
	struct addresses *a = xcalloc(1, sizeof(*a));

	a->command = *command ? command : NULL;
	a->sysctls = sysctls;
	a->changed = changed;
	a->userdata = userdata;
	a->timer = loop_timer(loop, on_time, a);
	return a;
}

void addresses_keep(struct addresses *a)
{
	struct lease_place place;

	for (size_t i = 0; i < a->n; i++)
		if (a->list[i].state == HELD && !a->list[i].fixed &&
			!is_lost(a, &a->list[i], &place))
			(void)set_lease(a, &a->list[i], LEASE_STOPPED);
}

struct addresses *addresses_free(struct addresses *a)
{
	if (!a)
		return NULL;
	addresses_keep(a);
	for (size_t i = 0; i < a->n; i++)
		claim_clear(&a->list[i]);
	free(a->list);
	sd_event_source_disable_unref(a->watch);
	lease_socket_free(a->socket);
	sd_event_source_disable_unref(a->timer);
	free(a);
	return NULL;
}
