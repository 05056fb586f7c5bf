/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/answer.h"
#include "tools/vipctl/distance.h"
#include "tools/vipctl/expose/exposure.h"
#include "tools/vipctl/trial_request.h"
#include "tools/vipctl/why/trials.h"

void why_try_request(const char *socket, json_object *o, struct findings *found)
{
	json_object *r = get(o, "request");
	AUTO_FREE char *port = join_endpoint(get_text(r, "address", ""), (int)get_int(r, "port"));
	struct trial_request request = {get_text(r, "url", NULL), port, get_bool(r, "grpc"),
		.as_browser = !get_bool(r, "grpc")};
	AUTO_FREE char *text = NULL;
	enum trial_outcome outcome;

	if (!request.url || !get_bool(o, "ok") || found->worst == SEVERITY_ERROR)
		return;
	request.allowance = distance_allowance(socket);
	outcome = trial_request_send(&request, &text);
	found->check = "answer";
	if (outcome == TRIAL_ANSWERED)
		findings_add(found, SEVERITY_OK, NULL, NULL, "a request by %s gets %s", port, text);
	else if (outcome == TRIAL_LOGIN)
		findings_add(found, SEVERITY_NOTE, NULL, NULL,
			"the site asks for a password, so vipctl has not seen the backend's "
			"answer; curl -u USER shows it");
	else if (outcome == TRIAL_REFUSED)
		findings_add(found, SEVERITY_WARNING, NULL, "try it from a client that may use it",
			"it is not known whether the backend answers (%s)", text);
	else if (outcome == TRIAL_UNREACHED)
		findings_add(found, SEVERITY_ERROR, NULL,
			"check the firewalls and the routes on the way to that address",
			"this host gets no connection to %s (%s)", port, text);
	else if (outcome == TRIAL_SERVER_ERROR)
		findings_add(found, SEVERITY_ERROR, NULL, "look at the application's log",
			"the application answers with %s", text);
	else if (outcome == TRIAL_CIRCLE)
		findings_add(found, SEVERITY_ERROR, NULL,
			"if the application redirects to HTTPS, let it trust the header "
			"X-Forwarded-Proto. Behind a load balancer that ends TLS, " FIX_PROXIES,
			"the site redirects in a circle (%s)", text);
	else
		findings_add(found, SEVERITY_ERROR, NULL,
			"see whether the backend hangs, or speaks HTTPS or gRPC; HAProxy's log has "
			"the request: journalctl -u vipd-ingress",
			"the backend does not answer a request by %s (%s)", port, text);
}
