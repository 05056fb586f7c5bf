/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module sends one request as a client would, to see whether the application answers. A
 * port that accepts connections proves little.
 */
#include "agent/base/util.h"

struct trial_request {
	const char *url;
	/* The request goes to this endpoint, such as "10.0.0.11:443", whatever DNS says. */
	const char *endpoint;
	/* The request calls gRPC's health service. A server without that service answers, too. */
	bool grpc;
	/* The trial keeps cookies and follows redirects within the site, but connects only to
	 * the endpoint's address. The URL must have the endpoint's port. */
	bool as_browser;
	/* This time is added to the timeout, for distant nodes (distance.h). */
	nsec_t allowance;
	const char *user, *password; /* The request logs in with these, unless one is NULL. */
};

enum trial_outcome {
	TRIAL_ANSWERED, /* The application has answered, and no outcome below applies. */
	/* HAProxy denies this node access, so nothing is known about the application. */
	TRIAL_REFUSED,
	TRIAL_LOGIN,     /* HAProxy asks for a password, so the application has got no request. */
	TRIAL_UNREACHED, /* No connection could be made. */
	TRIAL_FAILED,
	/* The remaining outcomes occur only with `as_browser`. */
	TRIAL_SERVER_ERROR, /* The application answers with status 500 or above. */
	TRIAL_CIRCLE,       /* The application's redirects do not end. */
};

/* Sends the request. It and each redirect can take 5 s plus the allowance. *ret_text says what
 * has happened, such as "status 200"; the caller frees it. */
enum trial_outcome trial_request_send(const struct trial_request *r, char **ret_text);
