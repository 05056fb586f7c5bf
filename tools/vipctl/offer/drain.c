/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/offer/drain.h"

#include <stdio.h>
#include <unistd.h>

#include "agent/base/util.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/client.h"
#include "tools/vipctl/drain_count.h"

/*
 * `vipctl withdraw` drains a service before it removes it, which ends the drain. In case the command dies in between,
 * the drain expires this many seconds after the command's longest wait.
 */
#define DRAIN_MARGIN 5
/* The longest wait for vipd to notice that a service is withdrawn. */
#define NOTICE_TIME NSEC_PER_SEC
#define NOTICE_EVERY_US 20000

static bool is_backend(const struct offer_drain *d, json_object *b)
{
	char text[ENDPOINT_STRLEN];

	return strcmp(get_endpoint(b, text), d->backend) == 0;
}

/* The progress of a backend's drain, over all its VIPs. All fields are false if vipd does not answer. */
struct progress {
	json_object *drain; /* The drain that lists the backend, or NULL. Owned. */
	bool moved;
	/* The backend still has connections. VIPs with no other backend do not count, as they keep sending new ones. */
	bool connected;
};

static void progress_done(struct progress *p)
{
	json_object_put(p->drain);
}

/* Asks vipd how far the backend's drain has got. All drains are searched, since one of the whole node may list it. */
static struct progress ask_progress(const struct offer_drain *d)
{
	struct progress p = {0};
	AUTO_JSON json_object *drains = client_get(d->socket, "/v1/drains", "");

	FOR_ITEMS (drain, drains)
		FOR_ITEMS (b, get(drain, "backends")) {
			if (!is_backend(d, b))
				continue;
			p.drain = p.drain ?: json_object_get(drain);
			p.moved |= !get_bool(b, "used");
			p.connected |= !get_bool(b, "used") && get_int(b, "connections") > 0;
		}
	return p;
}

/*
 * Tells vipd to drain the service. Returns its backend as "ADDRESS:PORT", which the caller frees, or NULL on failure.
 */
static char *order_drain(const char *socket, const struct offered *service, unsigned long seconds)
{
	char text[ENDPOINT_STRLEN];
	AUTO_FREE char *target = NULL, *path = NULL;
	/*
	 * Ask for the status first. That request times out soon, so a systemd unit does not wait for a vipd that hangs.
	 */
	AUTO_JSON json_object *status = client_get(socket, "/v1/status", ""), *answer = NULL;

	if (service->address.family)
		endpoint_format(&service->address, service->port, text);
	else
		snprintf(text, sizeof(text), ":%u", service->port);
	target = client_escape(text);
	path = xasprintf("/v1/drain?q=%s&by=withdraw&for=%lu", target, seconds + DRAIN_MARGIN);
	if (!status || client_try(socket, "POST", path, &answer) < 0)
		return NULL;
	return xstrdup(get_text(answer, "backend", ""));
}

struct offer_drain offer_drain_begin(
	const char *socket, const struct offered *service, unsigned long seconds)
{
	struct offer_drain d = {.socket = socket, .backend = order_drain(socket, service, seconds)};
	nsec_t begun = now_ns();

	if (!d.backend)
		fprintf(stderr,
			"vipctl: warning: vipd does not answer, or does not know %s; withdrawing "
			"it "
			"without a drain\n",
			service->vip);
	while (d.backend && now_ns() - begun < seconds * NSEC_PER_SEC) {
		CLEANUP(progress_done) struct progress p = ask_progress(&d);

		if (!p.moved || (!p.connected && drain_is_counted(socket, p.drain)))
			break;
		drain_pause(p.drain);
	}
	return d;
}

void offer_drain_end(struct offer_drain *d)
{
	nsec_t end = now_ns() + NOTICE_TIME;

	/*
	 * Wait until vipd has noticed the withdrawal. A service that is offered again before that would stay drained.
	 */
	while (d->backend && now_ns() < end) {
		CLEANUP(progress_done) struct progress p = ask_progress(d);

		if (!p.drain)
			break;
		usleep(NOTICE_EVERY_US);
	}
	free(STEAL(d->backend));
}
