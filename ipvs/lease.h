/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * An address that one of several machines has at a time.
 *
 * The kernel removes it by itself after some seconds, unless the lease is prolonged. So it leaves a machine whose vipd is
 * gone for good, and a vipd that restarts finds it. That the address will end is also how vipd recognises it: the host's own
 * addresses stay.
 */
#include "model.h"

/* The index of the loopback link, in every network namespace. */
#define LEASE_LOOPBACK 1

struct lease_socket;

/* In the calling thread's network namespace. 0 or a negative errno. */
int lease_socket_open(struct lease_socket **ret);
struct lease_socket *lease_socket_free(struct lease_socket *s); /* takes NULL; returns NULL */

/* Readable when addresses of this host have changed. */
int lease_news_fd(const struct lease_socket *s);
/* Reads from it, without waiting. True: lease_find() may say something else now. */
bool lease_take_news(struct lease_socket *s);

struct lease_place {
	int link;   /* index of the link that has the address, or is in its network; 0: none */
	int near;   /* the same, but only by its network */
	bool held;  /* the link has it, by a lease */
	bool fixed; /* it is one of the host's own addresses */
};
int lease_find(struct lease_socket *s, const struct ip_addr *address, struct lease_place *ret);

/* Gives the link the address for so many seconds from now; 0 takes it away. 0 or a negative errno. */
[[nodiscard]] int lease_set(
	struct lease_socket *s, int link, const struct ip_addr *address, uint32_t seconds);

/* Sets the link's arp_announce to 2. Otherwise the kernel's ARP requests name a leased address as their sender, and so announce it. */
[[nodiscard]] int lease_limit_arp(struct lease_socket *s, int link);

/* Asks the link's network who has the address (ARP, neighbour solicitation). */
int lease_ask(struct lease_socket *s, int link, const struct ip_addr *address);
/* 1: another machine has answered, and *ret_mac is its link-layer address; 0: nobody has; or a negative errno. */
int lease_answer(
	struct lease_socket *s, int link, const struct ip_addr *address, uint8_t ret_mac[static 6]);
/* The kernel ignores answers for an IPv6 address that this host has. This socket gets them. Its descriptor, or a negative errno. */
int lease_listen6(void);
/* Whether it has got one since the last call. */
bool lease_heard6(int fd, const struct ip_addr *address);
/* Returns a socket for the questions of other machines about an address that the link has, or a negative errno. */
int lease_open_questions(int link, const struct ip_addr *address);
/* Reads one packet from it. Returns 1 if that asks for the address, 0 if it does not, or a negative errno. */
int lease_read_question(int fd, const struct ip_addr *address, struct ip_addr *ret_sender);
/* Tells the network that this machine has the address now (gratuitous ARP, unsolicited neighbour advertisement). */
int lease_announce(int link, const struct ip_addr *address);
