/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl pool renew orders a new certificate for a host name at once. */
#include "agent/base/util.h"
#include "answer.h"
#include "client.h"
#include "distance.h"
#include "vipctl.h"

#include <stdio.h>

/*
 * If no node has reacted to the request to renew within this time, none serves the host name. A node that serves it
 * reacts within milliseconds.
 */
#define SILENCE (3 * NSEC_PER_SEC)
/* How long to wait for the certificate. An ACME order takes some seconds, and may have to wait for another one. */
#define PATIENCE (90 * NSEC_PER_SEC)
#define INTERVAL_US 100000

static bool is_over(const struct options *o, json_object *state, nsec_t begun)
{
	if (get(state, "error"))
		return true;
	if (get_int(state, "waiting") > 0)
		return now_ns() > begun + PATIENCE;
	return get_int(state, "renewed") > 0 || distance_is_overdue(o->socket, begun + SILENCE);
}

/* Prints the result of the renewal, and returns the exit status. */
static int tell(const struct options *o, json_object *state)
{
	const char *host = get_text(state, "host", "?"), *error = get_text(state, "error", NULL);
	int64_t renewed = get_int(state, "renewed"), waiting = get_int(state, "waiting");

	if (o->json)
		print_json(state);
	if (error)
		fprintf(stderr, "vipctl: no new certificate for %s: %s\nvipd keeps trying.\n", host,
			error);
	else if (waiting > 0)
		fprintf(stderr,
			"vipctl: %" PRId64 " of %" PRId64
			" nodes have a new certificate for %s so far. vipd keeps trying.\n",
			renewed, renewed + waiting, host);
	else if (renewed == 0)
		fprintf(stderr,
			"vipctl: no node gets certificates for %s.\nA pool must serve it by HTTPS "
			"without a certificate of its own, on nodes with "
			"acme_accept_terms = yes.\n",
			host);
	else if (!o->json)
		printf("renewed %s on %" PRId64 " node%s\n", host, renewed, plural(renewed));
	return waiting > 0 || renewed == 0 ? STATUS_FAILED : 0;
}

int run_renew(const struct options *o, const char *host)
{
	AUTO_FREE char *escaped = client_escape(host);
	AUTO_FREE char *renew = xasprintf("/v1/renew?host=%s", escaped);
	AUTO_FREE char *look = xasprintf("/v1/renewal?host=%s", escaped);
	AUTO_JSON json_object *state = NULL;
	nsec_t begun = now_ns();
	int status = client_ask(o->socket, "POST", renew, &state);

	while (!status && !is_over(o, state, begun)) {
		json_object_put(STEAL(state));
		usleep(INTERVAL_US);
		status = client_ask(o->socket, "GET", look, &state);
	}
	if (!status) {
		disarm_answer(state);
		status = tell(o, state);
	}
	return status;
}
