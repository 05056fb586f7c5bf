/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/rollout/traffic.h"

#include <errno.h>

#include "tools/vipctl/answer.h"
#include "tools/vipctl/client.h"
#include "tools/vipctl/drain_count.h"

/* After a kill, a hold ends within HOLD_SECONDS, and a drain within DRAIN_SECONDS. The drain must outlast the stops. */
constexpr int HOLD_SECONDS = 60;
constexpr int DRAIN_SECONDS = 600;
constexpr nsec_t RENEW_EVERY = 10 * NSEC_PER_SEC;
constexpr useconds_t RETRY_EVERY_US = 100'000;

#define DRAINER "rollout"

int traffic_connect(struct rollout *r)
{
	AUTO_JSON json_object *answer = nullptr;
	const int status = client_ask(r->options->socket, "GET", "/v1/rollout", &answer);

	if (status)
		return status;
	r->docker_socket = arena_strdup(r->arena, text_at(answer, "docker"));
	if (*r->docker_socket)
		return 0;
	fputs("vipctl: vipd does not read Docker on this host; run vipctl join --docker\n", stderr);
	return STATUS_USAGE;
}

void traffic_describe(const struct rollout *r, struct containers *all)
{
	AUTO_JSON json_object *answer =
		client_get(r->options->socket, "/v1/rollout?project=", r->project);

	if (answer)
		containers_take_offers(all, get(answer, "offers"));
}

/* Sends a request until vipd answers it. Returns as client_try(). */
static int insist(const struct rollout *r, const char *method, const char *path, const char *body)
{
	const nsec_t end = now_ns() + TRAFFIC_PATIENCE;

	for (;; usleep(RETRY_EVERY_US)) {
		AUTO_JSON json_object *answer = nullptr;
		const int error = client_try_send(r->options->socket, method, path, body, &answer);

		if (!error || error == -EREMOTEIO || now_ns() > end)
			return error;
	}
}

bool traffic_give_up(struct rollout *r)
{
	return rollout_fail(r, "vipd does not answer at %s", r->options->socket);
}

/* ---- holds ---- */

static int send_holds(struct rollout *r, int seconds, bool insists)
{
	AUTO_FREE char *path = xasprintf("/v1/rollout/hold?for=%d", seconds), *ids = nullptr;
	AUTO_JSON json_object *answer = nullptr;
	size_t n;
	FILE *f = xopen_memstream(&ids, &n);

	FOR_ITEMS (id, r->held)
		fprintf(f, "%s\n", json_object_get_string(id));
	fclose(f);
	r->hold_renewed = now_ns();
	if (!n)
		return 0;
	return insists ? insist(r, "PUT", path, ids)
		       : client_try_send(r->options->socket, "PUT", path, ids, &answer);
}

bool traffic_hold(struct rollout *r, container_filter filter)
{
	EACH_CONTAINER (c, &r->now)
		if (filter(r, c))
			put_append(r->held, c->id);
	return send_holds(r, HOLD_SECONDS, true) == 0 || traffic_give_up(r);
}

void traffic_renew_holds(struct rollout *r)
{
	if (now_ns() > r->hold_renewed + RENEW_EVERY)
		(void)send_holds(r, HOLD_SECONDS, false);
}

bool traffic_release(struct rollout *r)
{
	if (send_holds(r, 0, true) < 0)
		return traffic_give_up(r);
	json_object_put(r->held);
	r->held = json_object_new_array();
	return true;
}

/* ---- drains ---- */

/* vipd refuses a backend that has left meanwhile, which needs neither command. */
static bool order(
	struct rollout *r, container_filter filter, const char *command, const char *drainer)
{
	EACH_CONTAINER (c, &r->now)
		FOR_ITEMS (offer, container_runs(c) && filter(r, c) ? c->offers : nullptr) {
			AUTO_FREE char *backend = client_escape(text_at(offer, "backend"));
			AUTO_FREE char *path = xasprintf("/v1/%s?q=%s&by=" DRAINER "&for=%d",
				command, backend, DRAIN_SECONDS);
			int error;

			if (!*backend || strcmp(text_at(offer, "drained_by"), drainer) != 0)
				continue;
			error = insist(r, "POST", path, nullptr);
			if (error && error != -EREMOTEIO)
				return traffic_give_up(r);
		}
	return true;
}

bool traffic_drain(struct rollout *r, container_filter filter)
{
	return order(r, filter, "drain", DRAINER) && order(r, filter, "drain", "");
}

bool traffic_undrain(struct rollout *r, container_filter filter)
{
	return order(r, filter, "undrain", DRAINER);
}

static bool is_chosen(const struct rollout *r, container_filter filter, json_object *backend)
{
	char text[ENDPOINT_STRLEN];

	get_endpoint(backend, text);
	EACH_CONTAINER (c, &r->now)
		FOR_ITEMS (offer, c->offers)
			if (strcmp(text_at(offer, "backend"), text) == 0 && filter(r, c))
				return true;
	return false;
}

/* A VIP that has no other backend goes on using a drained one, so its connections are not waited for. */
int64_t traffic_count(const struct rollout *r, container_filter filter)
{
	AUTO_JSON json_object *drains = client_get(r->options->socket, "/v1/drains", "");
	int64_t n = 0;

	FOR_ITEMS (drain, drains)
		FOR_ITEMS (backend, get(drain, "backends")) {
			if (get_bool(backend, "used") || !is_chosen(r, filter, backend))
				continue;
			if (!drain_is_counted(r->options->socket, drain))
				return -1;
			n += get_int(backend, "connections");
		}
	return drains ? n : -1;
}

/* ---- events ---- */

static const char *add_vips(const struct rollout *r, const struct containers *all,
	const struct service_plan *s, const char *list)
{
	EACH_CONTAINER (c, all)
		FOR_ITEMS (offer, strcmp(c->service, s->name) == 0 ? c->offers : nullptr) {
			const char *vip = arena_printf(r->arena, ", %s", text_at(offer, "vip"));

			if (get(offer, "backend") && !strstr(list, vip))
				list = arena_printf(r->arena, "%s%s", list, vip);
		}
	return list;
}

/* The detail has the service's VIPs, so that `vipctl events VIP` finds the event. */
void traffic_tell(const struct rollout *r, const struct service_plan *s, const char *text)
{
	const char *name = arena_printf(r->arena, "%s/%s", r->project, s->name);
	AUTO_FREE char *subject = client_escape(name);
	AUTO_FREE char *detail =
		client_escape(add_vips(r, &r->now, s, add_vips(r, &r->before, s, name)));
	AUTO_JSON json_object *answer = nullptr;

	(void)client_try_send(r->options->socket, "PUT",
		arena_printf(r->arena, "/v1/rollout/event?subject=%s&detail=%s", subject, detail),
		text, &answer);
}
