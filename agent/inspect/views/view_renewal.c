/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * POST /v1/renew?host=HOST asks the nodes that serve the host name to order a new certificate. It answers like the
 * GET.
 *
 * GET /v1/renewal?host=HOST describes the last such request: its number, how many nodes have renewed the
 * certificate, how many still wait, and why.
 */
#include <ctype.h>

#include "agent/ingress/acme/acme.h"
#include "agent/ingress/acme/certificate.h"
#include "agent/ingress/acme/renewals.h"
#include "agent/inspect/put.h"
#include "agent/inspect/views/view.h"

/* Returns the request's argument "host" in lower case, which the caller frees. If that is no valid host name, writes
 * an error to `reply` and returns NULL. */
static char *host_of(const struct control_request *request, struct control_reply *reply)
{
	AUTO_FREE char *host = xstrdup(str_or(control_argument(request, "host"), ""));

	for (char *c = host; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	if (certificate_is_host(host))
		return STEAL(host);
	reply->status = 400;
	reply->body = put_error("give a host name such as shop.example.com, not a pool or a URL");
	return NULL;
}

void view_renewal(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	const struct acme *acme = balancer_acme(d->balancer);
	AUTO_FREE char *host = host_of(request, reply);
	struct renewal_state state;
	json_object *o;

	if (!host)
		return;
	state = renewals_state(d->facts, d->cluster, acme ? acme_answers(acme) : NULL, host);
	o = json_object_new_object();
	put_string(o, "host", host);
	put_int(o, "request", state.number);
	put_int(o, "renewed", state.n_done);
	put_int(o, "waiting", state.n_waiting);
	put_string(o, "error", state.error);
	free(state.error);
	reply->body = put_to_text(o);
}

void view_renew(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	AUTO_FREE char *host = host_of(request, reply);
	int64_t r = host ? renewals_ask(d->facts, host) : 0;

	if (r < 0) {
		reply->status = 500;
		reply->body = put_error(facts_error_text((int)r));
	} else if (host) {
		view_renewal(d, request, reply);
	}
}
