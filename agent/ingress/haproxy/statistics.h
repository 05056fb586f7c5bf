/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What this node's HAProxy counts, per backend of a pool and per server. It is asked every few seconds, by a socket that never makes
 * the loop wait.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <systemd/sd-event.h>

#include "agent/ingress/haproxy/answer_window.h"
#include "agent/ingress/haproxy/guard.h"
#include "agent/ingress/haproxy/slots.h"

struct server_statistics {
	char name[32]; /* HAProxy calls the server so, as in "service1-2". */
	struct ip_addr address;
	uint16_t port;
	struct answer_window answers;
};

struct backend_statistics {
	char *pool, *backend;
	uint64_t n_sessions;           /* now */
	uint64_t n_requests, n_errors; /* since HAProxy has reloaded; connections, if it is TCP */
	uint64_t n_servers;            /* that are up */
	uint64_t n_5xx, n_below_5xx;   /* answers by HTTP, since HAProxy has reloaded */
	uint64_t n_4xx;                /* This is a part of `n_below_5xx`. */
	/* The answers of 5xx since the last other one, in how many samples they came, and how many have had none since. */
	struct error_run {
		uint64_t n_answers, n_samples, n_quiet;
	} run;
	/* A backend with a login has this run instead. An answer of 4xx does not end it, since HAProxy counts its own 401. */
	struct error_run run_with_login;
	/* These are the servers that speak HTTP and are not switched off. */
	size_t n_listed;
	struct server_statistics *listed;
};

/* Backends that are shown; the others are left out. */
#define STATISTICS_MAX 1000

struct statistics;

/* `socket` is HAProxy's runtime socket, and is copied. 0 or a negative errno. */
int statistics_new(sd_event *loop, const char *socket, struct statistics **ret);
struct statistics *statistics_free(struct statistics *s); /* takes NULL; returns NULL */
/* As HAProxy lists them; none if it does not run. Valid until the loop goes on. */
const struct backend_statistics *statistics_get(const struct statistics *s, size_t *ret_n);

/* Reads one line of HAProxy's answer, and changes it. False: it is about no backend of a pool. The strings are those of
 * the line. Pure. */
bool statistics_parse(char *line, struct backend_statistics *ret);
/* Sets both runs of `b`, from the same backend's last sample. Pure. */
void statistics_follow(struct backend_statistics *b, const struct backend_statistics *last);
/* Whether it has servers, and yet has answered only with 5xx for a while. */
bool statistics_has_only_errors(const struct backend_statistics *b, bool has_login);

/* This command lists the servers (4) of all proxies, except those that are down or switched off. */
#define STATISTICS_OF_SERVERS "show stat -1 4 -1 up"
/* Reads one line of that command's answer, and changes it. If the line is about a slot that takes new requests, returns the
 * name of its group, its endpoint and its counters. Otherwise returns NULL. Caller frees. Pure. */
char *statistics_parse_server(char *line, struct slot *ret_slot, struct guard_reading *ret_reading);
