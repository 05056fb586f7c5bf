/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Services that a node offers itself. An operator writes them into files:
 *
 *	[redis]
 *	vip = redis:6379          ; or 10.200.0.1:6379
 *	port = 6379               ; on this node; the VIP's port if left out
 *	protocol = tcp            ; or udp
 *	check = http:/health      ; or tcp, or a command; the port has to listen in any case
 *
 * and the node tells all others in a document of text, a line each. Readers skip lines that they do not know:
 *
 *	address 10.0.0.5
 *	service tcp 6379 redis:6379 redis 1767225600
 *
 * The number says when the file was written, in s since 1970.
 *
 * Pure.
 */
#include <stdbool.h>
#include <stdio.h>

#include "ipvs/model.h"

/* Services of one node, and the bytes of all their names and VIPs; so much fits into its document. */
#define SERVICES_MAX 500
#define SERVICES_TEXT_MAX 45000
/* Bytes of a section's name, and of a VIP's text. */
#define SERVICE_NAME_MAX 63
#define SERVICE_VIP_MAX 259 /* a DNS name, colon, port */

#define SERVICE_CHECK_MAX 1000

struct offered {
	char name[SERVICE_NAME_MAX + 1]; /* the section's */
	char vip[SERVICE_VIP_MAX + 1];   /* as a VIP label's value: "redis:6379" */
	uint16_t port;
	uint8_t protocol; /* IPPROTO_TCP, IPPROTO_UDP */
	uint64_t since;   /* as in struct offered_file */
	unsigned int line;
	char *check; /* NULL: none. Only its own node knows it. Owned by the list. */
};

/* What one node offers. */
struct offered_list {
	struct ip_addr address, address6; /* AF_UNSPEC: none */
	size_t n, n_text;
	struct offered *list; /* owned */
};
void offered_done(struct offered_list *l);
/* Adds one, and takes over its texts. False: the list is full. */
bool offered_add(struct offered_list *l, const struct offered *o);

/* The id that a service has as a task, such as "redis@10.0.0.5"; the caller frees. */
char *offered_task(const struct offered_list *node, const char *name);

struct offered_file {
	FILE *file;
	const char *path;
	bool trusted;   /* only root could write it, so it may have commands */
	uint64_t since; /* s since 1970 when it was written; 0: not known */
	/* Whether a host has this address, so that no VIP can; NULL: not known. */
	bool (*is_host)(void *userdata, const struct ip_addr *address);
	void *userdata;
};
/* Adds the services of a file. Every problem is written to `errors` as "FILE:LINE: what", and costs only its own
 * section. Returns the number of problems. */
size_t offered_read(struct offered_list *to, const struct offered_file *file, FILE *errors);

/* The document; the caller frees. */
char *offered_to_text(const struct offered_list *l);
/* Survives any bytes. */
void offered_from_text(struct offered_list *ret, const void *text, size_t n);
