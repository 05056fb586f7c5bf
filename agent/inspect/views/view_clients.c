/* SPDX-License-Identifier: GPL-2.0-or-later */
/* GET /v1/clients?address=ADDRESS&port=PORT&protocol=udp: the hosts and the sites that use a VIP. */
#include "agent/inspect/put.h"
#include "agent/inspect/sites/sites.h"
#include "agent/inspect/usage.h"
#include "agent/inspect/views/view.h"

struct waiter {
	const struct daemon *d;
	struct control_promise *promise;
	json_object *answer;
};

static bool leads_to(const struct site *site, const struct service_key *vip)
{
	for (const struct site_target *t = site->targets; t && vip; t = t->next)
		if (service_key_equal(&t->service, vip))
			return true;
	return false;
}

static json_object *list_sites(const struct daemon *d, const struct service_key *vip)
{
	const struct service_key *twin = usage_twin(d, vip);
	json_object *names = json_object_new_array();
	size_t n;
	const struct site_standing *list = sites_get(d->sites, &n);

	for (size_t i = 0; i < n; i++)
		if (leads_to(list[i].site, vip) || leads_to(list[i].site, twin))
			put_append(names, list[i].site->name);
	return names;
}

static void on_counted(void *userdata, const struct client_host *list, size_t n)
{
	AUTO_FREE struct waiter *w = userdata;
	json_object *hosts = json_object_new_array(), *unknown = json_object_new_array();
	char name[HOST_STRLEN];

	for (size_t i = 0; i < n; i++) {
		json_object *o = json_object_new_object();

		put_string(o, "host",
			liveness_name(cluster_liveness(w->d->cluster), &list[i].address, 0, name));
		put_address(o, "address", &list[i].address);
		if (list[i].is_counted) {
			put_int(o, "active", list[i].n_active);
			put_int(o, "inactive", list[i].n_inactive);
		}
		json_object_array_add(list[i].is_counted ? hosts : unknown, o);
	}
	json_object_object_add(w->answer, "hosts", hosts);
	json_object_object_add(w->answer, "not_counted", unknown);
	control_fulfil(w->promise, 200, put_to_text(w->answer));
}

void view_clients(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	bool is_udp = str_equal(control_argument(request, "protocol"), "udp");
	struct service_key vip = {.protocol = is_udp ? IPPROTO_UDP : IPPROTO_TCP};
	struct waiter *w;
	uint64_t port;

	if (ip_addr_parse(str_or(control_argument(request, "address"), ""), &vip.address) < 0 ||
		!control_number(request, "port", 0, &port) || !port || port > UINT16_MAX) {
		reply->status = 400;
		reply->body = put_error("this needs the address and the port of a VIP");
		return;
	}
	vip.port = (uint16_t)port;
	w = xcalloc(1, sizeof(*w));
	*w = (struct waiter){d, control_promise(request), json_object_new_object()};
	json_object_object_add(w->answer, "sites", list_sites(d, &vip));
	reply->promised = true;
	usage_ask(d->usage, &vip, on_counted, w);
}
