/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * One request to a Mesos master, an agent or a Marathon at a time, by libcurl on the event loop: its URL, its TLS, its
 * credentials and its redirects.
 *
 * Credentials go to the servers of the configuration and to nobody else: a redirect is followed
 * by a request of its own, which carries them only if scheme, host and port are those of one
 * of the masters, or of one Marathon (or of the one asked). The file that holds them is read anew for each request.
 *
 * With a service account, each requester logs in by itself (login.h). A request waits for that only if there is no valid token.
 */
#include <systemd/sd-event.h>

#include "agent/config.h"

struct requester;

enum request_kind {
	REQUEST_STATE,     /* GET /state */
	REQUEST_GET_STATE, /* POST /api/v1, GET_STATE */
	REQUEST_SUBSCRIBE, /* POST /api/v1, SUBSCRIBE: has no end of its own, so no time limit */
	REQUEST_HEALTH,    /* GET /health: any master answers it, and logs nothing */
	REQUEST_LEADS,     /* GET /slaves, of none: the least that only the leader answers */
	/* of an agent */
	REQUEST_TASKS,      /* POST /api/v1, GET_TASKS */
	REQUEST_TASKS_BARE, /* the same without credentials */
	/* of a Marathon */
	REQUEST_APPS,   /* GET /v2/apps */
	REQUEST_EVENTS, /* GET /v2/events, of changes of applications: no end either */
};

enum request_outcome {
	REQUEST_WHOLE,     /* 200, and the body is complete */
	REQUEST_ELSEWHERE, /* not to be followed, a redirect; or 503, nobody leads */
	REQUEST_FAILED,
};

struct request_end {
	enum request_outcome outcome;
	const char *reason; /* unless whole: a sentence */
	const char *url;    /* the last that was asked, without credentials */
	const char *fix;    /* static text; NULL: the cause is not known well enough */
	bool refused;       /* the status is 401 or 403 */
	bool answered;      /* there is a status */
};

/* What request_handler.body() returns. */
enum {
	REQUEST_GO_ON,
	REQUEST_WAIT, /* nothing was taken: once more after request_resume() */
};

struct request_handler {
	/* The next bytes of a 200's body, decompressed. */
	int (*body)(void *userdata, const char *bytes, size_t n);
	/* It is about to connect to this address. False: not now, the request fails. May be NULL. */
	bool (*connecting)(void *userdata, const struct ip_addr *address);
	/* The request is over, and gone. Another may be begun. */
	void (*done)(void *userdata, const struct request_end *end);
	void *userdata;
};

/* `config` must outlive it; what is reloadable is read anew at each request. */
int requester_new(sd_event *loop, const struct config *config,
	const struct request_handler *handler, struct requester **ret);
struct requester *requester_free(struct requester *r); /* takes NULL; returns NULL */
/* Asks the server at this base URL; there must be no request under way. */
void request_begin(
	struct requester *r, const char *base, enum request_kind kind, bool follow_redirects);
/* The same, to the server at which the request of `other` is now. It gets credentials only if that request may. */
void request_begin_beside(struct requester *r, const struct requester *other, enum request_kind kind);
/* Whether the request is at the server of this URL now. */
bool request_is_at(const struct requester *r, const char *url);
/* Drops the request under way, if there is one; done() is not called. */
void request_drop(struct requester *r);
/* What is asked now, after redirects; without credentials. */
const char *request_url(const struct requester *r);
/* Ends a REQUEST_WAIT, if there is one. */
void request_resume(struct requester *r);
